//! Tracks the node's access control state: its per-peer permissions, its pass (the JWT it joined
//! with) and its rooms (named groups of nodes).
//!
//! A *permit* is the set of permissions that the access rules grant between this node and one peer.
//! The agent only tracks permits; the driver enforces them on each connection.

use meetpoint_proto::access::{Attributes, Permit};
use meetpoint_proto::wire::{
    ClientMessage, Introduction, PEERS_PER_MESSAGE, Refusal, TAKES_PERMITS, TAKES_RESUMPTION,
};
use meetpoint_proto::{Code, NodeId};
use web_time::Instant;

use super::Agent;
use crate::api::Output;
use crate::path;

impl Agent {
    /// What this node and a peer may do at each other.
    #[must_use]
    pub fn peer_permit(&self, peer: &NodeId) -> Permit {
        self.permit_or_default(self.peers.get(peer).map(|peer| &peer.permit))
    }

    /// Whether only the home server may admit and introduce this node, because of access rules or a pass.
    #[must_use]
    pub fn needs_home(&self) -> bool {
        self.env.needs_home()
    }

    /// Whether the cluster has access rules, as its home server has last said.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        self.env.has_rules
    }

    fn permit_or_default(&self, permit: Option<&Permit>) -> Permit {
        match permit {
            Some(permit) => permit.clone(),
            None if self.env.has_rules => Permit::default(),
            None => Permit::unlimited(Attributes::default()),
        }
    }

    /// The permit that holds after an introduction. Only the home server can change it.
    pub(super) fn permit_after(&self, introduction: &Introduction) -> Permit {
        if self.control.is_at_home() {
            self.permit_or_default(introduction.permit.as_deref())
        } else {
            self.peer_permit(&introduction.certificate.node_id)
        }
    }

    pub(super) fn check_permit(&self, introduction: &Introduction) -> Result<(), Refusal> {
        if self.permit_after(introduction).is_denial() {
            Err(Refusal::new(Code::AccessDenied))
        } else {
            Ok(())
        }
    }

    /// Replaces a permit. The shell is told also without a path, because connections may wait for one.
    pub(super) fn set_permit(&mut self, now: Instant, peer: NodeId, permit: Permit) {
        let permit = self.verified_permit(&peer, permit);
        let is_denial = permit.is_denial();
        self.uses_permits |= permit != Permit::unlimited(Attributes::default());
        if let Some(known) = self.peers.get_mut(&peer) {
            known.permit = permit.clone();
        }
        if self.uses_permits {
            self.env.push(Output::Permit { peer, permit: Box::new(permit) });
        }
        if is_denial {
            self.feed_path(now, peer, path::Input::Revoked);
            self.release(now, peer);
        }
    }

    /// A presence has begun, and its server knows neither this node's rooms nor its paths.
    pub(super) fn restore_access(&mut self, now: Instant) {
        // The server repeats its notice if the quota is still exhausted.
        self.set_relay_quota(now, false);

        let has_peers = !self.peers.is_empty() || !self.repairs.is_empty();
        if has_peers && self.membership.as_ref().is_some_and(|server| server.revision >= TAKES_RESUMPTION) {
            // A large cluster tells of removals only those nodes that have peers. An earlier server ignores the message, but a later one
            // may have resumed its presence.
            self.env.send(ClientMessage::WatchPermits { peers: Vec::new() });
        }
        let Some(membership) = self.membership.as_ref().filter(|_| self.control.is_at_home()) else { return };
        // Rooms come first, because permits depend on them.
        self.rooms.set_server(&mut self.env, Some(membership.revision >= TAKES_PERMITS));
        self.watch_all_permits();
        self.plan_pass(now);
    }

    /// The server has certified the node, and so accepted its pass.
    pub(super) fn plan_pass(&mut self, now: Instant) {
        let Some(membership) = &self.membership else { return };
        let rest_s = membership.certificate.not_after_unix_s.saturating_sub(membership.clock.unix_s(now));
        self.control.pass_accepted(&mut self.env, now, rest_s);
        self.rooms.pass_settled(&mut self.env);
    }

    pub(super) fn set_has_rules(&mut self, now: Instant, has_rules: bool) {
        self.uses_permits |= has_rules;
        if std::mem::replace(&mut self.env.has_rules, has_rules) != has_rules {
            self.env.push(Output::Rules(has_rules));
            self.look_for_detours(now);
        }
    }

    /// Asks for the permits of all peers with a path, or with a lost one that is still needed.
    pub(super) fn watch_all_permits(&mut self) {
        let lost = self.repairs.keys().filter(|peer| !self.peers.contains_key(*peer));
        let peers: Vec<NodeId> = self.peers.keys().chain(lost).copied().collect();
        let is_supported = self.membership.as_ref().is_some_and(|server| server.revision >= TAKES_PERMITS);
        if self.uses_permits && is_supported && self.control.is_at_home() {
            for peers in peers.chunks(PEERS_PER_MESSAGE) {
                self.env.send(ClientMessage::WatchPermits { peers: peers.to_vec() });
            }
        }
    }
}
