//! Membership certificates that are renewed or end, and removed nodes.

use std::time::{Duration, Instant};

use meetpoint_proto::wire::{Refusal, Renewal, RevocationText, ServerMessage};
use meetpoint_proto::{Certificate, ClusterName, Code, NodeId, Revocation};

use crate::Broker;
use crate::api::{ConnId, Output, StunCredential};
use crate::state::Timer;

/// A longer lifetime counts as a year, so that the deadline can be represented.
const MAX_LIFETIME_S: u64 = 365 * 24 * 60 * 60;

impl Broker {
    /// Asks the registry for a new certificate, one request at a time. A foreign server makes none.
    pub(crate) fn renew(&mut self, conn: ConnId) {
        if self.pass_end(conn).is_some() {
            // Only the next pass prolongs this membership.
            return;
        }
        let Some(presence) = self.presence(conn).filter(|presence| !presence.renewing) else { return };
        let (id, cluster, node) = (presence.id, presence.cluster.clone(), presence.node);
        if self.clusters.get(&cluster).is_none_or(|cluster| cluster.config.home.is_some()) {
            return;
        }
        if let Some(presence) = self.presence_mut(conn) {
            presence.renewing = true;
        }
        self.outputs.push_back(Output::Renew { conn, presence: id, cluster, node });
    }

    pub(crate) fn renewed(
        &mut self,
        now: Instant,
        conn: ConnId,
        not_after_unix_s: u64,
        credential: Option<StunCredential>,
    ) {
        let now_unix_s = self.unix_ms(now) / 1000;
        if not_after_unix_s <= now_unix_s {
            // The clock was set while the registry was asked, so it is asked again. A pass that has ended meanwhile ends the presence.
            if self.pass_end(conn).is_some() {
                self.membership_due(now, conn);
            }
            return;
        }
        let Some(presence) = self.presence(conn) else { return };
        // A node of revision 0 does not take the server's time from a renewed certificate.
        let has_to_rejoin = presence.is_outdated && presence.revision == 0;
        let Some(cluster) = self.clusters.get(&presence.cluster) else { return };
        let certificate = Certificate {
            cluster: presence.cluster.clone(),
            node: presence.node,
            name: presence.name.clone(),
            not_before_unix_s: now_unix_s,
            not_after_unix_s,
            capabilities: presence.capabilities.clone(),
        }
        .sign(&cluster.config.key);
        let stun = self.stun_access(conn, cluster, credential);
        let renewal = Renewal { certificate: certificate.clone(), stun };
        if let Some(presence) = self.presence_mut(conn) {
            (presence.renewing, presence.is_outdated) = (false, false);
            presence.certificate = certificate;
        }
        self.set_membership_timer(now, conn, not_after_unix_s);
        self.send(conn, ServerMessage::Certificate(Box::new(renewal)));
        self.record(conn);
        if has_to_rejoin {
            self.rejoin(now, conn);
        }
    }

    pub(crate) fn not_renewed(&mut self, now: Instant, conn: ConnId, code: Code) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.renewing = false;
        let is_outdated = presence.is_outdated;
        if code == Code::Removed {
            self.refuse(now, conn, Refusal::new(Code::Removed));
        } else if is_outdated {
            self.rejoin(now, conn);
        }
    }

    /// The presence ends with the certificate or the pass.
    pub(crate) fn set_membership_timer(&mut self, now: Instant, conn: ConnId, until_unix_s: u64) {
        let until_unix_s = until_unix_s.min(self.pass_end(conn).unwrap_or(u64::MAX));
        let left_s = until_unix_s.saturating_sub(self.unix_ms(now) / 1000).min(MAX_LIFETIME_S);
        self.timers.set(Timer::Certificate(conn), Some(now + Duration::from_secs(left_s)));
    }

    /// Ends a removed node's presence, refuses the node from now on, and tells the members that may have paths to it.
    pub(crate) fn revoke(&mut self, now: Instant, name: &ClusterName, node: NodeId, until_unix_s: u64) {
        let Some(cluster) = self.clusters.get(name) else { return };
        // Members accept only revocations that the cluster's key has signed.
        let is_home = cluster.config.home.is_none();
        let text = is_home.then(|| Revocation { node, until_unix_s }.sign(name, &cluster.config.key));
        self.note_revocation(now, name, (node, until_unix_s), text);
    }

    /// Notes a removal at a foreign server, by a revocation that the home server has signed.
    pub(crate) fn foreign_revocation(&mut self, now: Instant, name: &ClusterName, text: RevocationText) {
        let Some(cluster) = self.clusters.get(name).filter(|cluster| cluster.config.home.is_some()) else {
            return;
        };
        let (node, until_unix_s) = (text.id, text.until_unix_s);
        let is_known = cluster.revoked.get(&node).is_some_and(|known_s| until_unix_s <= *known_s);
        if !is_known && self.unix_ms(now) / 1000 < until_unix_s {
            self.note_revocation(now, name, (node, until_unix_s), Some(text));
        }
    }

    fn note_revocation(
        &mut self,
        now: Instant,
        name: &ClusterName,
        (node, until_unix_s): (NodeId, u64),
        text: Option<RevocationText>,
    ) {
        self.restore(name, &node);
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        if cluster.revoked.len() >= self.limits.revocations {
            cluster.forget_first_revocation();
        }
        cluster.revoked.insert(node, until_unix_s);
        cluster.revocations.insert((until_unix_s, node), text.clone());
        let conn = cluster.members.get(&node).copied();
        // The end of the presence may end the watches.
        let peers = cluster.access.watchers(node);
        let is_covered = |conn: &ConnId| {
            let presence = self.presence(*conn);
            let cluster = self.clusters.get(name);
            presence.zip(cluster).is_some_and(|(presence, cluster)| {
                cluster.is_revoked(&node, presence.certificate.not_after_unix_s)
            })
        };
        if let Some(conn) = conn.filter(is_covered) {
            self.refuse(now, conn, Refusal::new(Code::Removed));
        }
        self.drop_announcement(now, name, &node, false);
        let (Some(text), Some(cluster)) = (text, self.clusters.get(name)) else { return };
        let message = ServerMessage::Revoked(text);
        let has_rules = cluster.access.rules.is_some();
        let has_permits = has_rules || cluster.access.absent.contains_key(&node);
        if has_rules {
            let told = cluster.access.watchers(node);
            self.outputs.extend(told.into_iter().map(|conn| Output::Send { conn, message: message.clone() }));
        } else {
            self.spread_removal(now, name, node, peers);
        }
        if has_permits {
            self.deny_absent(now, name, node);
        }
    }

    /// Lets a removed node come back. Members that know the revocation refuse certificates from before it until they join
    /// anew.
    pub(crate) fn restore(&mut self, cluster: &ClusterName, node: &NodeId) {
        let Some(cluster) = self.clusters.get_mut(cluster) else { return };
        if let Some(until_s) = cluster.revoked.remove(node) {
            cluster.revocations.remove(&(until_s, *node));
        }
    }

    /// Has a member join anew, by which it gets its new name. Its paths stay.
    pub(crate) fn renamed(&mut self, now: Instant, cluster: &ClusterName, node: &NodeId) {
        if let Some(&conn) = self.clusters.get(cluster).and_then(|cluster| cluster.members.get(node)) {
            self.close(now, conn, Refusal::new(Code::Renamed));
        }
    }

    pub(crate) fn end_presence(&mut self, now: Instant, cluster: &ClusterName, node: &NodeId) {
        let member = self.clusters.get(cluster).and_then(|cluster| cluster.members.get(node));
        if let Some(&conn) = member {
            self.close(now, conn, Refusal::new(Code::SessionRevoked));
        }
        self.drop_announcement(now, cluster, node, false);
    }
}
