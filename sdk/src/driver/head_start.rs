//! Lets QUIC handshakes begin before their path is verified, where the agent allows it.

use meetpoint_agent::CandidatePair;
use meetpoint_proto::NodeId;
use meetpoint_proto::name::means_node;
use tokio::sync::oneshot;

use super::Driver;
use crate::api::command::HeadStart;
use crate::clock;
use crate::socket::mux::Evidence;
use crate::socket::paths::Route;

/// The maximum number of `connect` calls that wait for a head start. Further calls get none.
const MAX_HEAD_START_CALLERS: usize = 64;

/// The `connect` calls that could use a head start, each with the name or ID of its peer.
#[derive(Default)]
pub(super) struct HeadStartCallers(Vec<(String, oneshot::Sender<HeadStart>)>);

impl HeadStartCallers {
    /// Adds a call, unless [`MAX_HEAD_START_CALLERS`] are already waiting.
    pub(super) fn add(&mut self, name_or_id: &str, caller: oneshot::Sender<HeadStart>) {
        self.0.retain(|(_, caller)| !caller.is_closed());

        if self.0.len() < MAX_HEAD_START_CALLERS {
            self.0.push((name_or_id.to_owned(), caller));
        }
    }
}

impl Driver {
    /// Starts a handshake, or prepares to respond to one, after a check has arrived on `pair`.
    pub(super) fn head_start_after_check(&mut self, peer: NodeId, pair: CandidatePair) {
        let Some(route) = self.parts.mux.paths().route_for(pair) else { return };

        if self.parts.agent.head_start_rtt(&peer, pair).is_some() {
            self.parts.mux.confirm_head_start(&peer, route);
            self.give_head_start(peer, pair, route, Evidence::Check);
        }

        // A peer has only one head start, and a waiting `connect` call may still need it.
        let now = clock::now();
        if self.parts.agent.may_respond_early(&peer, pair)
            && self.waiting_caller(&peer).is_none()
            && !self.parts.is_relay_only
            && self.parts.mux.begin_head_start(now, &peer, route, Evidence::Check)
        {
            self.parts.mux.accept_client_hello(now, &peer, route);
        }
    }

    /// Lets one waiting `connect` call start its handshake on `route`, which belongs to `pair`.
    pub(super) fn give_head_start(
        &mut self,
        peer: NodeId,
        pair: CandidatePair,
        route: Route,
        evidence: Evidence,
    ) {
        let agent = &self.parts.agent;
        let Some(rtt) = agent.head_start_rtt(&peer, pair) else { return };

        if let Some(index) = self.waiting_caller(&peer)
            && !self.parts.is_relay_only
            && self.parts.mux.begin_head_start(clock::now(), &peer, route, evidence)
        {
            let (_, caller) = self.head_starts.0.remove(index);
            let needs_one_packet = agent.needs_short_hello(&peer, pair);

            // The call may have been cancelled just now.
            let _ = caller.send(HeadStart { peer, permit: agent.peer_permit(&peer), rtt, needs_one_packet });
        }
    }

    /// Returns the position of a `connect` call that waits for `peer` and has had no head start.
    fn waiting_caller(&self, peer: &NodeId) -> Option<usize> {
        let name = self.parts.agent.peer_name(peer)?;

        self.head_starts.0.iter().position(|(name_or_id, caller)| {
            !caller.is_closed() && means_node(name_or_id, peer, name.as_str())
        })
    }
}
