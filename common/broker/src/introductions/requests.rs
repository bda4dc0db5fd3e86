//! Handles connect requests, from a node's `connect` message until the two nodes are introduced or
//! the request fails.
//!
//! A request cannot always be completed immediately. If the peer is offline and the `wait` flag is
//! set, the request is parked until the peer joins. A request is also parked briefly if either node
//! does not have a usable address yet. Parked requests are retried on every event that could
//! unblock them, such as a join or a new observed or relayed address.
//!
//! If the peer is offline and `wait` is not set, the broker looks up the name in the registry to
//! distinguish a typo from an offline node. This lookup is skipped in clusters with access rules,
//! where offline, forbidden and unknown peers must all produce the same error.

use std::time::{Duration, Instant};

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::wire::{Refusal, ServerMessage};
use meetpoint_proto::{ClusterName, Code, EffectiveNetwork, NodeId};

use crate::api::{ConnId, Limit, Output};
use crate::introductions::introduce::Cause;
use crate::state::{Presence, Request, Timer};
use crate::{Broker, millis};

/// The maximum length of a peer's name or ID in a request. IDs are 52 characters long, and names
/// are at most 63.
const MAX_PEER_LEN: usize = 64;
/// The number of requests that a member may have pending even if the shared limit is reached.
const RESERVED_REQUESTS: usize = 64;
/// The number of round trips it takes a node without UDP to create a relay allocation over a
/// proxied WebSocket.
const ALLOCATION_ROUND_TRIPS: u32 = 10;

/// The reason a request cannot be completed right now.
enum ResolveError {
    /// The peer is offline, unknown or hidden from the requester.
    Unavailable,
    /// One of the two nodes has no candidates yet.
    NoCandidates,
    /// The request must be rejected with this error code.
    Rejected(Code),
    /// The node on this connection has reached a limit.
    Limited(ConnId, Limit),
}

impl Broker {
    /// Handles a member's `connect` message.
    pub(crate) fn connect(&mut self, now: Instant, conn: ConnId, request: u32, params: Request) {
        // A request replaces an earlier one with the same number.
        self.remove_request(conn, request);

        let has_budget = self.request_count < self.limits.requests;
        let max_requests = if has_budget { self.limits.requests_per_presence } else { RESERVED_REQUESTS };
        let Some(presence) = self.presence_mut(conn) else { return };

        if params.peer.len() > MAX_PEER_LEN {
            return self.fail_request(conn, request, Code::UnknownPeer);
        }
        if presence.introductions.requests().len() >= max_requests {
            return self.reject_at_limit(conn, request, conn, Limit::ConnectRequests);
        }

        presence.introductions.add_request(request, params);
        self.request_count += 1;
        self.try_introduce(now, conn, request);
    }

    /// Cancels a pending request without sending a response.
    pub(crate) fn cancel(&mut self, conn: ConnId, request: u32) {
        self.remove_request(conn, request);
    }

    pub(crate) fn request(&self, conn: ConnId, request: u32) -> Option<&Request> {
        self.presence(conn)?.introductions.requests().get(&request)
    }

    /// Introduces the two nodes if possible. Otherwise, queues, parks or rejects the request.
    pub(crate) fn try_introduce(&mut self, now: Instant, conn: ConnId, request: u32) {
        let Some(pending @ Request { place: None, .. }) = self.request(conn, request) else { return };
        let peer = pending.peer.clone();
        let wait = pending.wait;

        match self.resolve_target(now, conn, &peer) {
            Ok(target) => {
                if self.wait_for_turn(now, conn, request, target) {
                    return;
                }

                self.remove_request(conn, request);
                self.introduce(now, conn, target, Cause::Request(request));
            }
            Err(ResolveError::Unavailable) if wait => self.park(conn, request, &peer),
            Err(ResolveError::Unavailable) if self.has_rules(conn) => {
                self.reject_without_disclosure(now, conn, request, &peer);
            }
            Err(ResolveError::Unavailable) => self.search_registry(conn, request, peer),
            Err(ResolveError::Rejected(code)) => self.fail_request(conn, request, code),
            Err(ResolveError::Limited(full, limit)) => self.reject_at_limit(conn, request, full, limit),
            Err(ResolveError::NoCandidates) => {
                if let Some(target) = self.cluster_of(conn).and_then(|cluster| cluster.find(&peer)) {
                    self.wake(now, target);
                    self.prepare_member_relay(now, [conn, target]);
                }
                self.notify_wanted(now, conn, &peer);

                self.park(conn, request, &peer);
                let timeout = self.candidate_timeout(conn, &peer);
                self.timers.set(Timer::Request(conn, request), Some(now + timeout));
            }
        }
    }

    /// Returns how long a request waits for candidates. The timeout is extended if either node is
    /// on a high-latency link.
    fn candidate_timeout(&self, conn: ConnId, peer: &str) -> Duration {
        let rtt = |conn: ConnId| self.presence(conn).and_then(|presence| presence.liveness.rtt());
        let target = self.cluster_of(conn).and_then(|cluster| cluster.find(peer));
        let max_rtt = rtt(conn).max(target.and_then(rtt)).unwrap_or_default();

        self.limits.candidate_timeout.max(max_rtt * ALLOCATION_ROUND_TRIPS)
    }

    /// Returns the peer's connection if the two nodes can be introduced now.
    fn resolve_target(&self, now: Instant, conn: ConnId, peer: &str) -> Result<ConnId, ResolveError> {
        let requester = self.presence(conn).ok_or(ResolveError::Unavailable)?;
        let cluster = self.clusters.get(&requester.cluster).ok_or(ResolveError::Unavailable)?;
        let target_conn = cluster.find(peer).ok_or(ResolveError::Unavailable)?;
        if target_conn == conn {
            return Err(ResolveError::Rejected(Code::SelfConnect));
        }
        let target = self.presence(target_conn).ok_or(ResolveError::Unavailable)?;

        // Older builds, which send no instance ID, reject an introduction unless the peer's name
        // exactly matches the requested name, including case.
        let differs_in_case = is_same_name(peer, target.name.as_str()) && peer != target.name.as_str();
        if (requester.identity.instance().is_none() && differs_in_case) || !cluster.may_ask(requester, target)
        {
            return Err(ResolveError::Unavailable);
        }

        if !cluster.has_watch_for(requester, target) {
            return Err(ResolveError::Limited(conn, Limit::Permits));
        }
        if !cluster.has_watch_for(target, requester) {
            return Err(ResolveError::Limited(target_conn, Limit::Permits));
        }
        if !self.has_ticket_capacity(requester, target) {
            return Err(ResolveError::Limited(conn, Limit::ConnectionAttempts));
        }

        let effective = cluster.config.effective;
        if !self.has_address_for(now, effective, requester, target)
            || !self.has_address_for(now, effective, target, requester)
        {
            return Err(ResolveError::NoCandidates);
        }

        Ok(target_conn)
    }

    /// Sends `wanted` to a member that has no candidates yet, indicating that a peer is trying to
    /// connect.
    ///
    /// The member then creates an allocation over TCP or TLS immediately, instead of waiting until
    /// it is certain that UDP is blocked.
    fn notify_wanted(&mut self, now: Instant, requester_conn: ConnId, peer: &str) {
        let Some(requester) = self.presence(requester_conn) else { return };
        let Some(cluster) = self.clusters.get(&requester.cluster) else { return };
        let Some(target_conn) = cluster.find(peer) else { return };
        let Some(target) = self.presence(target_conn) else { return };

        let effective = cluster.config.effective;
        let has_stream_relay = self.relays(target_conn).any(|relay| relay.tcp.or(relay.tls).is_some())
            || cluster.member_relay().is_some();
        if effective != EffectiveNetwork::Public || !(has_stream_relay || target.is_page()) {
            return;
        }

        let was_just_notified = target.liveness.was_wanted_within(now, self.limits.candidate_timeout);
        if was_just_notified || self.has_address_for(now, effective, target, requester) {
            return;
        }

        if let Some(target) = self.presence_mut(target_conn) {
            target.liveness.note_wanted(now);
        }
        self.send(target_conn, ServerMessage::Wanted);
        self.send_ping(now, target_conn);
    }

    /// Queries the registry for a node with this name or ID. The request is parked in the meantime,
    /// so it still succeeds if the peer joins before the registry responds.
    fn search_registry(&mut self, conn: ConnId, request: u32, peer: String) {
        let Some(presence) = self.presence(conn) else { return };
        let cluster = presence.cluster.clone();

        self.park(conn, request, &peer);
        self.outputs.push_back(Output::Search { conn, request, cluster, peer });
    }

    /// Rejects a request without revealing whether the peer is offline or forbidden.
    ///
    /// If the requester has just resumed its session after a leader change, or the peer's
    /// connection was interrupted, the request first waits for the peer to reconnect.
    fn reject_without_disclosure(&mut self, now: Instant, conn: ConnId, request: u32, peer: &str) {
        let is_returning = self.presence(conn).is_some_and(|presence| presence.access.is_returning);
        let watched = self.watched_peer(conn, peer);
        let may_wait = is_returning || self.cut_off_until(conn, watched).is_some();

        if may_wait && self.await_return(now, conn, request, watched) {
            self.park(conn, request, peer);
        } else {
            self.fail_request(conn, request, self.unavailable_code(conn, peer));
        }
    }

    /// Returns the error code for an unavailable peer. With access rules, a peer is only reported
    /// as offline if the requester already knows that it exists.
    fn unavailable_code(&self, conn: ConnId, peer: &str) -> Code {
        let is_known = !self.has_rules(conn) || self.watched_peer(conn, peer).is_some();
        if is_known { Code::PeerOffline } else { Code::UnknownPeer }
    }

    /// Parses `peer` as a node ID, and returns it if the member at `conn` is watching that node.
    fn watched_peer(&self, conn: ConnId, peer: &str) -> Option<NodeId> {
        let node: NodeId = peer.parse().ok()?;
        self.presence(conn)?.access.watched.contains_key(&node).then_some(node)
    }

    /// Handles the result of a registry lookup. It only applies if the peer has not joined meanwhile.
    pub(crate) fn handle_absent_peer(
        &mut self,
        now: Instant,
        conn: ConnId,
        request: u32,
        registered: Option<NodeId>,
        refusal: Refusal,
    ) {
        let Some(Request { peer, place: None, .. }) = self.request(conn, request) else { return };

        if !matches!(self.resolve_target(now, conn, peer), Err(ResolveError::Unavailable)) {
            self.try_introduce(now, conn, request);
        } else if registered.is_none() || !self.await_return(now, conn, request, registered) {
            self.reject_absent_peer(conn, request, refusal);
        }
    }

    /// Rejects a request for a peer that is unknown or offline.
    pub(crate) fn reject_absent_peer(&mut self, conn: ConnId, request: u32, refusal: Refusal) {
        if !self.remove_request(conn, request) {
            return;
        }

        // Access rules may have been added to the cluster during the lookup.
        let refusal = if self.has_rules(conn) { Refusal::new(Code::UnknownPeer) } else { refusal };
        self.send(conn, ServerMessage::ConnectFailed { request, refusal });
    }

    /// Registers a request to be retried when its peer joins or gets new candidates.
    fn park(&mut self, conn: ConnId, request: u32, peer: &str) {
        let Some(presence) = self.presence(conn) else { return };
        let cluster = presence.cluster.clone();

        if let Some(cluster) = self.clusters.get_mut(&cluster) {
            cluster.wait_for(peer, (conn, request));
        }
    }

    /// Handles the timeout of a request that was waiting for candidates or for its peer to
    /// reconnect.
    pub(crate) fn request_timeout(&mut self, now: Instant, conn: ConnId, request: u32) {
        let Some(Request { peer, wait, place: None, .. }) = self.request(conn, request) else { return };

        match self.resolve_target(now, conn, peer) {
            Ok(_) | Err(ResolveError::Limited(..)) => self.try_introduce(now, conn, request),
            Err(ResolveError::Unavailable) if !wait => {
                let code = self.unavailable_code(conn, peer);
                self.fail_request(conn, request, code);
            }
            // The peer may be recovering from an outage. Keep waiting until it either responds or
            // is disconnected by the keepalive timeout.
            Err(ResolveError::NoCandidates) if self.is_unresponsive(conn, peer) => {
                let timeout = self.candidate_timeout(conn, peer);
                self.timers.set(Timer::Request(conn, request), Some(now + timeout));
            }
            _ => {
                let refusal = self.no_candidates_error(now, conn, peer);
                self.reject_request(conn, request, refusal);
            }
        }
    }

    /// Builds a `no_candidates` error. If only one of the nodes has no address, the hint identifies
    /// that node.
    fn no_candidates_error(&self, now: Instant, conn: ConnId, peer: &str) -> Refusal {
        let refusal = Refusal::new(Code::NoCandidates);
        let target = self.cluster_of(conn).and_then(|cluster| self.presence(cluster.find(peer)?));
        if target.is_some_and(|target| target.access.is_over_relay_quota && self.may_know(conn, &target.node))
        {
            let hint = "the peer cannot be reached directly, and its owner's daily relay quota is used up; \
                        wait until midnight UTC, or ask the operator to raise the quota";
            return Refusal { hint: hint.to_owned(), ..refusal };
        }

        if let Some(hint) = self.page_connect_hint(now, conn, peer) {
            return Refusal { hint, ..refusal };
        }

        let Some(node) = self.only_node_without_address(now, conn, peer) else { return refusal };

        let has_relay = self.relays(conn).any(|relay| !relay.ips.is_empty());
        let alternative = if has_relay { "make sure the node can reach the relay" } else { "start a relay" };
        let hint = format!(
            "the server has not observed an address for {}; allow UDP from that node to the server's STUN \
             port, or {alternative}",
            node.name
        );

        Refusal { hint, ..refusal }
    }

    /// If exactly one of the two nodes has no address, returns that node.
    fn only_node_without_address(&self, now: Instant, conn: ConnId, peer: &str) -> Option<&Presence> {
        let cluster = self.cluster_of(conn)?;
        let requester = self.presence(conn)?;
        let target = self.presence(cluster.find(peer)?)?;
        if !cluster.may_ask(requester, target) {
            return None;
        }

        let effective = cluster.config.effective;
        let requester_has_address = self.has_address_for(now, effective, requester, target);
        let target_has_address = self.has_address_for(now, effective, target, requester);

        match (requester_has_address, target_has_address) {
            (true, false) => Some(target),
            (false, true) => Some(requester),
            _ => None,
        }
    }

    /// Returns whether the peer was sent `wanted` and has not responded to the accompanying ping.
    fn is_unresponsive(&self, conn: ConnId, peer: &str) -> bool {
        let target = self.cluster_of(conn).and_then(|cluster| self.presence(cluster.find(peer)?));
        target.is_some_and(|target| target.liveness.is_unresponsive())
    }

    /// Rejects a request with the default error for `code`.
    fn fail_request(&mut self, conn: ConnId, request: u32, code: Code) {
        self.reject_request(conn, request, Refusal::new(code));
    }

    /// Rejects a request because the node at `full` has reached a limit.
    fn reject_at_limit(&mut self, conn: ConnId, request: u32, full: ConnId, limit: Limit) {
        // After one ticket lifetime, all currently active tickets will have expired.
        let refusal = Refusal::new(Code::TooManyIntroductions)
            .detail(format_args!("the server's `{}` limit was reached", limit.as_str()))
            .retry_after_ms(millis(self.limits.ticket_lifetime));

        self.report_limit(full, limit);
        self.reject_request(conn, request, refusal);
    }

    /// Removes a request and sends the error to the requester.
    fn reject_request(&mut self, conn: ConnId, request: u32, refusal: Refusal) {
        self.remove_request(conn, request);
        self.send(conn, ServerMessage::ConnectFailed { request, refusal });
    }

    /// Removes a request and cancels its timer. Returns `false` if the request does not exist.
    fn remove_request(&mut self, conn: ConnId, request: u32) -> bool {
        let Some(presence) = self.presence_mut(conn) else { return false };
        let Some(pending) = presence.introductions.remove_request(request) else { return false };

        let cluster = presence.cluster.clone();
        self.release_request(&cluster, conn, request, &pending);
        true
    }

    /// Removes all references to a request that is no longer pending.
    pub(crate) fn release_request(
        &mut self,
        cluster: &ClusterName,
        conn: ConnId,
        request: u32,
        pending: &Request,
    ) {
        self.request_count = self.request_count.saturating_sub(1);
        self.timers.set(Timer::Request(conn, request), None);

        if let Some(place) = pending.place {
            self.turns.queued.remove(&(place, conn, request));
        }
        if let Some(cluster) = self.clusters.get_mut(cluster) {
            cluster.stop_waiting(&pending.peer, (conn, request));
        }
    }

    /// Retries the requests that were waiting for a member's candidates when the member lost its
    /// connection. From this point on, those requests wait for the member to reconnect.
    pub(crate) fn retry_waiting_for_absent(&mut self, now: Instant, presence: &Presence) {
        for (requester, request) in self.waiting_for(presence) {
            self.timers.set(Timer::Request(requester, request), None);
            self.try_introduce(now, requester, request);
        }
    }

    /// Returns the parked requests that refer to a member by name or by ID.
    pub(crate) fn waiting_for(&self, presence: &Presence) -> Vec<(ConnId, u32)> {
        let Some(cluster) = self.clusters.get(&presence.cluster) else { return Vec::new() };
        cluster.waiting_for(presence).flatten().copied().collect()
    }
}
