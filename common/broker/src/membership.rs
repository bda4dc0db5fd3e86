//! Handles the renewal and expiry of membership certificates, and the removal of nodes.
//!
//! A session only lasts as long as the node's certificate, so nodes renew their certificates while
//! they are online. Removing a node does not invalidate its certificate, so the broker also sends
//! the node's peers a signed revocation.
//!
//! The submodules handle related tasks:
//!
//! * `directory` distributes the list of a cluster's online nodes.
//! * `listings` filters that list for each member if the cluster has access rules.
//! * `removals` notifies members that a node was removed.
//! * `announcements` tracks nodes that are online without a control connection.
//! * `health_reports` merges the reports of members about each other.

pub(crate) mod announcements;
mod directory;
pub(crate) mod health_reports;
mod listings;
mod removals;

use std::time::{Duration, Instant};

use meetpoint_proto::wire::{Refusal, Renewal, RevocationText, ServerMessage};
use meetpoint_proto::{Certificate, ClusterName, Code, NodeId, Revocation};

use crate::Broker;
use crate::api::{ConnId, Output, StunCredential};
use crate::state::{Denial, Timer};

/// Caps the certificate lifetime used to set the expiry timer. Adding an unbounded duration to an
/// `Instant` could overflow.
const MAX_LIFETIME_S: u64 = 365 * 24 * 60 * 60;

impl Broker {
    /// Asks the registry to renew a member's certificate. Does nothing if a renewal is already in
    /// flight, or if this is a foreign server.
    pub(crate) fn renew(&mut self, conn: ConnId) {
        if self.pass_end(conn).is_some() {
            // A node that joined with a pass (JWT) can only extend its membership with a new pass.
            return;
        }

        let Some(presence) = self.presence(conn).filter(|presence| !presence.certificate.is_renewing())
        else {
            return;
        };
        let id = presence.id;
        let cluster = presence.cluster.clone();
        let node = presence.node;
        if self.clusters.get(&cluster).is_none_or(|cluster| cluster.config.home.is_some()) {
            return;
        }

        if let Some(presence) = self.presence_mut(conn) {
            presence.certificate.begin_renewal();
        }
        self.outputs.push_back(Output::Renew { conn, presence: id, cluster, node });
    }

    /// Issues a new certificate and sends it to the member once the registry has approved the
    /// renewal.
    pub(crate) fn complete_renewal(
        &mut self,
        now: Instant,
        conn: ConnId,
        not_after_unix_s: u64,
        credential: Option<StunCredential>,
    ) {
        let now_unix_s = self.unix_ms(now) / 1000;
        if not_after_unix_s <= now_unix_s {
            // The new expiry time is already in the past, which has two possible causes. If the
            // clock jumped while the request was in flight, another request has already been sent.
            // If the node's pass has expired, the session must be closed.
            if self.pass_end(conn).is_some() {
                self.membership_due(now, conn);
            }
            return;
        }

        let Some(presence) = self.presence(conn) else { return };
        // Revision 0 nodes do not update their clock from a renewed certificate.
        let must_rejoin = presence.certificate.is_outdated() && presence.identity.revision() == 0;
        let Some(cluster) = self.clusters.get(&presence.cluster) else { return };
        let certificate = Certificate {
            cluster: presence.cluster.clone(),
            node: presence.node,
            name: presence.name.clone(),
            not_before_unix_s: now_unix_s,
            not_after_unix_s,
            capabilities: presence.certificate.capabilities().to_vec(),
        }
        .sign(&cluster.config.key);
        let stun = self.stun_access(conn, cluster, credential, presence.is_page());
        let renewal = Renewal { certificate: certificate.clone(), stun };

        if let Some(presence) = self.presence_mut(conn) {
            presence.certificate.complete_renewal(certificate);
        }
        self.set_membership_timer(now, conn, not_after_unix_s);
        self.send(conn, ServerMessage::Certificate(Box::new(renewal)));
        self.record(conn);
        self.refresh_member_relay(now, conn);

        if must_rejoin {
            self.rejoin(now, conn);
        }
    }

    /// Handles a failed certificate renewal.
    pub(crate) fn handle_renewal_failure(&mut self, now: Instant, conn: ConnId, code: Code) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.certificate.cancel_renewal();
        let is_outdated = presence.certificate.is_outdated();

        if code == Code::Removed {
            self.refuse(now, conn, Refusal::new(Code::Removed));
        } else if is_outdated {
            self.rejoin(now, conn);
        }
    }

    /// Schedules the session to close when the certificate or the pass expires, whichever comes
    /// first.
    pub(crate) fn set_membership_timer(&mut self, now: Instant, conn: ConnId, until_unix_s: u64) {
        let until_unix_s = until_unix_s.min(self.pass_end(conn).unwrap_or(u64::MAX));
        let remaining_s = until_unix_s.saturating_sub(self.unix_ms(now) / 1000).min(MAX_LIFETIME_S);
        self.timers.set(Timer::Certificate(conn), Some(now + Duration::from_secs(remaining_s)));
    }

    /// Removes a node from the cluster. This closes its session, rejects its future joins, and
    /// notifies the members that may have a path to it.
    pub(crate) fn revoke(&mut self, now: Instant, name: &ClusterName, node: NodeId, until_unix_s: u64) {
        let Some(cluster) = self.clusters.get(name) else { return };

        // Members only accept revocations that are signed with the cluster key, which a foreign
        // server does not have.
        let is_home = cluster.config.home.is_none();
        let text = is_home.then(|| Revocation { node, until_unix_s }.sign(name, &cluster.config.key));
        self.record_revocation(now, name, (node, until_unix_s), text);
    }

    /// Records a revocation that a foreign server has received from the home server.
    pub(crate) fn handle_home_revocation(&mut self, now: Instant, name: &ClusterName, text: RevocationText) {
        let Some(cluster) = self.clusters.get(name).filter(|cluster| cluster.config.home.is_some()) else {
            return;
        };

        let node = text.id;
        let until_unix_s = text.until_unix_s;
        let is_known = cluster.revoked.get(&node).is_some_and(|known_s| until_unix_s <= *known_s);
        if !is_known && self.unix_ms(now) / 1000 < until_unix_s {
            self.record_revocation(now, name, (node, until_unix_s), Some(text));
        }
    }

    /// Stores a revocation and closes the node's session. If `text` contains the signed revocation,
    /// it is also sent to the affected members.
    fn record_revocation(
        &mut self,
        now: Instant,
        name: &ClusterName,
        (node, until_unix_s): (NodeId, u64),
        text: Option<RevocationText>,
    ) {
        // Replace any earlier revocation of the same node.
        self.lift_revocation(name, &node);
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        if cluster.revoked.len() >= self.limits.revocations {
            cluster.forget_first_revocation();
        }
        cluster.revoked.insert(node, until_unix_s);
        cluster.revocations.insert((until_unix_s, node), text.clone());

        let conn = cluster.members.get(&node).copied();
        // Collect the peers that are watching this node first, because closing its session may
        // clear that list.
        let peers = cluster.access.watchers(node);
        let is_revoked = |conn: &ConnId| {
            let presence = self.presence(*conn);
            let cluster = self.clusters.get(name);
            presence.zip(cluster).is_some_and(|(presence, cluster)| {
                cluster.is_revoked(&node, presence.certificate.not_after_unix_s())
            })
        };
        if let Some(conn) = conn.filter(is_revoked) {
            self.refuse(now, conn, Refusal::new(Code::Removed));
        }
        self.drop_announcement(now, name, &node, false);

        let (Some(text), Some(cluster)) = (text, self.clusters.get(name)) else { return };
        let message = ServerMessage::Revoked(text);
        let has_rules = cluster.access.rules.is_some();
        let has_permits = has_rules || cluster.access.absent.contains_key(&node);
        if has_rules {
            for conn in cluster.access.watchers(node) {
                self.outputs.push_back(Output::Send { conn, message: message.clone() });
            }
        } else {
            self.spread_removal(now, name, node, peers);
        }
        if has_permits {
            self.deny_absent(now, name, node, Denial::Revoked);
        }
    }

    /// Allows a removed node to join again.
    ///
    /// Peers that have already received the revocation keep it until their own next join, so they
    /// continue to reject the node's old certificates.
    pub(crate) fn lift_revocation(&mut self, cluster: &ClusterName, node: &NodeId) {
        let Some(cluster) = self.clusters.get_mut(cluster) else { return };
        if let Some(until_s) = cluster.revoked.remove(node) {
            cluster.revocations.remove(&(until_s, *node));
        }
    }

    /// Makes a renamed member rejoin, so that it receives a certificate with its new name. Its
    /// paths to peers are not affected.
    pub(crate) fn handle_rename(&mut self, now: Instant, cluster: &ClusterName, node: &NodeId) {
        if let Some(&conn) = self.clusters.get(cluster).and_then(|cluster| cluster.members.get(node)) {
            self.close(now, conn, Refusal::new(Code::Renamed));
        }
    }

    /// Closes a node's session without removing the node from the cluster.
    pub(crate) fn end_presence(&mut self, now: Instant, cluster: &ClusterName, node: &NodeId) {
        let member = self.clusters.get(cluster).and_then(|cluster| cluster.members.get(node));
        if let Some(&conn) = member {
            self.close(now, conn, Refusal::new(Code::SessionRevoked));
        }

        self.drop_announcement(now, cluster, node, false);
    }
}
