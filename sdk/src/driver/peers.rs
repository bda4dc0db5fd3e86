//! Requests, installs and releases the paths to peers.

use std::net::SocketAddr;

use meetpoint_agent::{Base, CandidatePair, Input, Limit};
use meetpoint_proto::NodeId;
use meetpoint_proto::wire::Refusal;
use web_time::Instant;

use super::Driver;
use super::connects::Target;
use super::idle::Idle;
use crate::api::command::ConnectReply;
use crate::api::path_info::PathInfo;
use crate::api::shared::{Identity, Unused};
use crate::clock;

impl Driver {
    /// Requests a path to a peer on behalf of one or more `connect` calls.
    pub(super) fn connect(&mut self, name_or_id: String, wait: bool, callers: Vec<ConnectReply>) {
        let now = clock::now();
        self.collect_idle_paths(now);
        while let Some(idle) = self.idle.pop_outdated(now, &name_or_id) {
            self.release(idle);
        }

        let id = self.parts.shared.find_peer(&name_or_id).map(|peer| peer.id);
        let target = Target { id, name_or_id, wait };
        if let Some(request) = self.connects.add(now, &target, callers) {
            self.feed(Input::Connect { request, peer: target.name_or_id, wait });
        }
    }

    pub(super) fn connect_ended(&mut self, request: u32, result: Result<NodeId, Refusal>) {
        let Some(mut request) = self.connects.take(request) else { return };
        let retrying = result.as_ref().err().map(|refusal| request.take_retryable_callers(refusal));
        if let Some(callers) = retrying.filter(|callers| !callers.is_empty()) {
            self.connect(request.target.name_or_id.clone(), request.target.wait, callers);
        }

        let result = result.map(|peer| (peer, self.parts.shared.use_peer(peer)));
        for caller in request.into_callers() {
            // If all callers have cancelled, the result is dropped, which releases the path.
            let _ = caller.send(result.clone());
        }
    }

    /// Installs, replaces or removes the path to a peer.
    pub(super) fn set_path(&mut self, peer: NodeId, path: Option<meetpoint_agent::Path>) {
        let Some(path) = path else {
            tracing::trace!(%peer, "path lost");
            self.parts.allowlist.revoke(&peer);
            self.parts.mux.paths().remove(&peer);
            self.forget_later(clock::now(), peer);
            return self.parts.shared.lose_path(&peer);
        };

        tracing::trace!(%peer, remote = %path.pair.remote, kind = ?path.kind, "path changed");
        let extra = match path.pair.base {
            Base::Extra(number) => Some(number),
            Base::Main | Base::Relay(_) | Base::Carrier(_) | Base::DataChannel(_) => None,
        };
        self.parts.mux.punch_sockets().carry(path.pair.remote, extra);
        self.accept_from(peer, path.pair);
        self.parts.mux.paths().set_rtt(&peer, path.rtt);

        if self.parts.shared.path(&peer).is_none() {
            self.expect_claim(clock::now(), peer);
        }

        // Publish the path before setting the route, which wakes connections that read the path.
        let name = self.parts.agent.peer_name(&peer).map(ToString::to_string);
        let capabilities = self.parts.agent.peer_capabilities(&peer).iter().map(ToString::to_string);
        let identity =
            Identity { name: name.unwrap_or_default().into(), capabilities: capabilities.collect() };

        let mut info = PathInfo::from(path);
        if let Some(carrier) = info.detour.and_then(|detour| self.parts.shared.path(&detour.through)) {
            info.remote = carrier.borrow().remote;
        }
        if let Base::DataChannel(id) = path.pair.base {
            let hidden = SocketAddr::from(([0; 4], 0));
            info.remote = self.parts.mux.data_channels().remote_addr(id).unwrap_or(hidden);
        }

        let permit = self.parts.agent.peer_permit(&peer);
        self.parts.shared.set_path(peer, identity, permit, info, self.parts.agent.black_hole(&peer));
        if let Err(error) = self.parts.mux.paths().set(&peer, path.pair) {
            self.parts.shared.forget_path(&peer);
            tracing::warn!(%peer, remote = %path.pair.remote, %error, "failed to set path to peer");
        } else {
            self.pathless.set(peer, None);
        }

        self.parts.quic.review_early_handshake(clock::now(), &peer);
        self.parts.mux.end_head_start(&peer);
        self.parts.mux.release_early_packets(clock::now());
    }

    /// Allows the peer to connect, and accepts its packets on `pair`.
    pub(super) fn accept_from(&mut self, peer: NodeId, pair: CandidatePair) {
        if self.parts.shared.path(&peer).is_none() {
            let now = clock::now();
            self.forget_later(now, peer);
            self.make_room_for_peer(now);
        }

        // The agent has verified a new pass, or it would not accept the peer.
        if self.parts.mux.paths().has_expired(&peer) || self.parts.mux.paths().has_lapsed(&peer) {
            self.parts.mux.paths().set_departure(&peer, None);
        }

        if !self.parts.allowlist.admit(peer) {
            return self.parts.mux.limits.reached(Limit::Peers);
        }
        if let Err(error) = self.parts.mux.paths().accept_from(&peer, pair) {
            tracing::warn!(%peer, remote = %pair.remote, %error, "failed to add peer address");
        }
    }

    /// Releases an idle path, unless it is in use again or the peer is about to use it.
    pub(super) fn release(&mut self, Idle { peer, since }: Idle) {
        let is_requested = self.parts.agent.last_connect_request(&peer).is_some_and(|at| at > since);
        if !self.parts.shared.unused(&peer) {
            return;
        }

        self.feed(Input::Stranded { peer, is_stranded: false });
        if is_requested {
            self.expect_claim(clock::now(), peer);
        } else {
            self.unclaimed.set(peer, None);
            self.feed(Input::Release { peer });
        }
    }

    pub(super) fn add_idle_path(&mut self, now: Instant, unused: &Unused) {
        let name = self.parts.shared.peer_name(&unused.peer);
        self.idle.add(now, unused, name.as_deref());
    }

    pub(super) fn collect_idle_paths(&mut self, now: Instant) {
        while let Some(unused) = self.parts.application.try_next_unused() {
            self.add_idle_path(now, &unused);
        }
    }

    /// Makes the next connect to a peer that has left or restarted request a new introduction.
    pub(super) fn outdate(&mut self, peer: &NodeId) {
        self.collect_idle_paths(clock::now());
        self.idle.outdate(peer);
        self.connects.mark_outdated(peer);
    }
}
