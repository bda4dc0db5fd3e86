//! Handles user lockouts and the renewal and expiry of passes (the JWTs that nodes can join with).

use std::time::Instant;

use meetpoint_proto::access::MAX_PASS_BYTES;
use meetpoint_proto::wire::{Pass, Refusal, ServerMessage};
use meetpoint_proto::{ClusterName, Code, NodeId};

use crate::api::{ConnId, Output};
use crate::state::Denial;
use crate::{Broker, millis};

/// The retry delay for a pass that comes while the registry checks another.
const BUSY_RETRY_MS: u64 = 1_000;

pub(crate) fn check_length(pass: &Pass) -> Result<(), Refusal> {
    if pass.0.len() > MAX_PASS_BYTES {
        return Err(Refusal::new(Code::BadPass)
            .detail(format!("the pass is too large (limit {MAX_PASS_BYTES} bytes)")));
    }
    Ok(())
}

impl Broker {
    pub(crate) fn next_pass(&mut self, now: Instant, conn: ConnId, pass: Pass) {
        if let Err(refusal) = self.ask_pass(now, conn, pass) {
            self.send(conn, ServerMessage::PassRefused(refusal));
        }
    }

    fn ask_pass(&mut self, now: Instant, conn: ConnId, pass: Pass) -> Result<(), Refusal> {
        let Some(presence) = self.presence_mut(conn) else { return Ok(()) };
        check_length(&pass)?;
        if presence.access.authorization.pass.is_none() {
            return Err(Refusal::new(Code::BadPass)
                .detail("cannot renew the pass because the node joined without one"));
        }
        let limited = |ms| Refusal::new(Code::RateLimited).retry_after_ms(ms);
        if presence.certificate.is_renewing() {
            return Err(limited(BUSY_RETRY_MS));
        }
        presence.access.passes.take(now).map_err(|next| limited(millis(next - now)))?;
        presence.certificate.begin_renewal();
        let cluster = presence.cluster.clone();
        let output = Output::RenewPass { conn, cluster, node: presence.node, presence: presence.id, pass };
        self.outputs.push_back(output);
        Ok(())
    }

    pub(crate) fn pass_refused(&mut self, conn: ConnId, refusal: Refusal) {
        if let Some(presence) = self.presence_mut(conn) {
            presence.certificate.cancel_renewal();
            self.send(conn, ServerMessage::PassRefused(refusal));
        }
    }

    /// The end of a member's pass, in seconds since 1970.
    pub(crate) fn pass_end(&self, conn: ConnId) -> Option<u64> {
        Some(self.presence(conn)?.access.authorization.pass.as_ref()?.until_unix_s)
    }

    /// Ends a presence whose certificate or pass has run out.
    pub(crate) fn membership_due(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        if self.pass_end(conn).is_some_and(|end| end <= presence.certificate.not_after_unix_s()) {
            let name = presence.cluster.clone();
            let node = presence.node;
            self.expel(now, &name, node, Code::PassExpired);
        } else {
            self.close(now, conn, Refusal::new(Code::CertificateExpired));
        }
    }

    pub(crate) fn lock_out(&mut self, now: Instant, name: &ClusterName, owner: &str) {
        let Some(cluster) = self.clusters.get(name) else { return };
        let access = &cluster.access;
        let present = access.owned_by(Some(owner)).iter().filter_map(|conn| Some(self.presence(*conn)?.node));
        let absent = access.absent.iter().filter_map(|(node, absent)| {
            (absent.authorization.as_ref()?.owner() == Some(owner)).then_some(*node)
        });
        let nodes: Vec<NodeId> = present.chain(absent).collect();
        // A peer that this broker has never seen may be the owner's.
        let unknown = access.watches.iter().filter(|(peer, _)| self.authorization(cluster, peer).is_none());
        for (peer, conn) in unknown.copied().collect::<Vec<_>>() {
            self.deny(now, conn, peer, Denial::Revoked);
        }
        for node in nodes {
            self.expel(now, name, node, Code::LockedOut);
        }
    }

    /// Ends a node's presence, permits and allocations, without a grace period.
    pub(crate) fn expel(&mut self, now: Instant, name: &ClusterName, node: NodeId, code: Code) {
        let Some(cluster) = self.clusters.get(name) else { return };
        let conn = cluster.members.get(&node).copied();
        let present = conn.and_then(|conn| Some(self.presence(conn)?.id));
        if let Some(presence) = present.or_else(|| cluster.access.absent.get(&node)?.presence) {
            self.outputs.push_back(Output::EndAllocations { cluster: name.clone(), presence });
        }

        let denial = if code == Code::PassExpired { Denial::Lapsed } else { Denial::Revoked };
        if let Some(conn) = conn {
            for peer in self.watched_by(conn) {
                self.deny(now, conn, peer, denial);
            }
            if code == Code::PassExpired {
                self.close(now, conn, Refusal::new(code));
            } else {
                self.refuse(now, conn, Refusal::new(code));
            }
        }
        self.drop_announcement(now, name, &node, false);
        self.deny_absent(now, name, node, denial);
    }
}
