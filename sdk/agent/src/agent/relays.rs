//! Connects the node's relay allocations to the rest of the agent.
//!
//! This module determines which relays are needed by the node's paths and pending connect requests,
//! passes that information to the state machine in `crate::relay`, and applies the resulting events
//! to the paths. It also dispatches the connectivity checks that arrive through an allocation.

use std::net::SocketAddr;

use meetpoint_proto::{Mapping, NodeId, SortedMap};
use web_time::Instant;

use super::{Agent, Peer};
use crate::api::{AllocationId, Base, CandidatePair, Output, Socket, StreamId};
use crate::path::{self, PathAgent};
use crate::relay::{self, Demand, RelayEvent, RelaySet, Relays, Use};
use crate::requests::Purpose;
use crate::stun::{Class, Datagram, Method};

impl Agent {
    /// Runs `action` on the relay state machine, then processes the resulting events.
    pub(super) fn with_relays(
        &mut self,
        now: Instant,
        action: impl FnOnce(&mut RelaySet, &mut relay::Context<'_>),
    ) {
        let mut cx = relay::Context {
            env: &mut self.env,
            network: &self.network,
            cached_credential: &|server| self.nat.cached_credential(server),
        };

        action(&mut self.relays, &mut cx);
        self.drain_relays(now);
    }

    /// Processes all pending allocation events.
    fn drain_relays(&mut self, now: Instant) {
        while let Some(event) = self.relays.poll_event() {
            match event {
                RelayEvent::Granted(id) => {
                    self.send_candidates();
                    self.feed_paths(now, || path::Input::Allocated(id));
                    self.replace_relays(now);
                }
                RelayEvent::Restored => self.resend_repair_requests(now),
                RelayEvent::Kept(id) => {
                    for peer in self.peers_with_path(|path| path.depends_on(id)) {
                        self.cancel_reintroduction(peer);
                    }
                }
                RelayEvent::Moved(id) => self.feed_paths(now, || path::Input::AllocationMoved(id)),
                RelayEvent::Lost(id) => self.feed_paths(now, || path::Input::AllocationLost(id)),
                RelayEvent::Channel { pair, channel } => {
                    self.env.push(Output::Channel { pair, channel });

                    let is_bound = channel.is_some();
                    let users = &mut self.relays.users;
                    let peers = if is_bound { users.of(pair).to_vec() } else { users.remove_pair(pair) };
                    for peer in peers {
                        self.feed_path(now, peer, path::Input::Channel { pair, is_bound });
                    }
                }
                RelayEvent::RateLimited { pair, limit } => self.on_rate_limit_notice(now, pair, limit),
                RelayEvent::Unreachable => {
                    if self.relays.home.server().is_some_and(|relay| self.sites.mark_unreachable(relay)) {
                        self.choose_relay();
                        self.ensure_home_relay(now);
                    }
                }
                RelayEvent::Refused => self.try_next_relay(now),
                RelayEvent::Candidates => self.send_candidates(),
                RelayEvent::Leave { id, all } => self.leave_allocation(now, id, all),
            }
        }
    }

    /// Introduces the peers that use an allocation again, so that they move to its successor.
    fn leave_allocation(&mut self, now: Instant, id: AllocationId, all: bool) {
        // Collect the peers first, while their paths still use the allocation.
        let peers = self.peers_with_path(|path| if all { path.uses(id) } else { path.depends_on(id) });
        if all {
            self.feed_paths(now, || path::Input::AllocationLost(id));
        }

        let is_urgent = self.relays.for_allocation(id).is_silent(id);
        for peer in peers {
            if is_urgent {
                self.request_reintroduction(now, peer);
            } else {
                self.request_in_background(now, Purpose::Handover(peer));
            }
        }
    }

    /// Switches to the next relay after the home (default) relay rejects an allocation.
    ///
    /// The node cannot rely on the server to mark the relay as closed. The server does so after a
    /// delay, and not at all if the relay still has room for other nodes.
    fn try_next_relay(&mut self, now: Instant) {
        let Some(key) = self.relays.home.key() else { return };
        if self.sites.handle_relay_full(now, key, &self.relay_list.closed) {
            self.choose_relay();
            self.ensure_home_relay(now);
        }
    }

    /// Requests an allocation at a relay that has just become the home relay.
    fn ensure_home_relay(&mut self, now: Instant) {
        if self.is_idle() {
            self.with_relays(now, |relays, cx| relays.home.ensure_allocation(now, cx));
        } else {
            self.ensure_relay(now);
        }
    }

    /// Requests new tickets for the paths that are being repaired.
    pub(super) fn resend_repair_requests(&mut self, now: Instant) {
        let repairs =
            self.requests.detach(|request| matches!(request.purpose, Purpose::Repair(_) | Purpose::Roam(_)));
        for number in repairs {
            self.send_request(now, number);
        }
    }

    /// Returns whether the node has no peers and is not trying to reach any.
    fn is_idle(&self) -> bool {
        self.peers.is_empty()
            && self.requests.is_empty()
            && self.repairs.is_empty()
            && self.stranded.is_empty()
    }

    /// Returns the peers whose path satisfies `predicate`.
    fn peers_with_path(&self, predicate: impl Fn(&PathAgent) -> bool) -> Vec<NodeId> {
        self.peers.iter().filter(|(_, peer)| predicate(&peer.path)).map(|(peer, _)| *peer).collect()
    }

    fn needs_relay(&self) -> bool {
        self.relay_demand(&self.relays.home).is_any
    }

    /// Computes how paths and requests depend on the allocations at one relay.
    fn relay_demand(&self, relays: &Relays) -> Demand {
        let mut uses = SortedMap::default();
        for id in relays.ids() {
            for Peer { path, .. } in self.peers.values().filter(|peer| peer.path.uses(id)) {
                let usage = if path.depends_on(id) { Use::Needed } else { Use::Replaceable };
                let strongest = uses.get_or_insert(id, usage);
                *strongest = usage.max(*strongest);
            }

            // An allocation over UDP is not kept for lost paths, because it blocks the socket.
            if relays.is_stream(id) && self.peers.values().any(|peer| peer.path.may_revive_through(id)) {
                uses.insert(id, Use::Needed);
            }
        }

        let is_chosen =
            |path: &PathAgent| relays.key().is_some_and(|key| path.chosen_relays().contains(&key));
        let mut paths =
            self.peers.values().map(|peer| &peer.path).filter(|path| relays.is_home() || is_chosen(path));
        let needs_stream = paths.clone().any(PathAgent::needs_stream);

        let has_waiting_requests =
            relays.is_home() && !(self.requests.is_empty() && self.stranded.is_empty());
        let wants_this_relay = |path: &PathAgent| {
            (relays.is_home() && path.needs_allocation()) || relays.key().is_some_and(|key| path.seeks(key))
        };
        let is_any = needs_stream || has_waiting_requests || paths.any(wants_this_relay);

        Demand {
            is_any: is_any || (!relays.is_home() && !uses.is_empty()),
            is_idle: self.is_idle(),
            needs_stream,
            has_queued_handovers: self.requests.has_queued_handovers(),
            uses,
        }
    }

    /// Runs `action` on each relay with its current demand, then drops unused relays.
    fn for_each_relay(
        &mut self,
        now: Instant,
        action: &dyn Fn(&mut Relays, &mut relay::Context<'_>, &Demand),
    ) {
        let demands: Vec<Demand> = self.relays.all().map(|relays| self.relay_demand(relays)).collect();
        self.with_relays(now, |set, cx| {
            for (relays, demand) in set.all_mut().zip(&demands) {
                action(relays, cx, demand);
            }
            set.sweep(now, cx.env, &demands);
        });
    }

    /// Ensures that there is a working allocation, because a path may have to be relayed.
    pub(super) fn ensure_relay(&mut self, now: Instant) {
        self.relays.home.mark_needed();
        self.with_relays(now, |relays, cx| {
            for relay in relays.all_mut() {
                relay.verify(now, cx.env);
            }
            relays.home.ensure_allocation(now, cx);
        });
    }

    /// Prepares the relay fallback for a path that may have failed.
    ///
    /// If the path is idle, the node just sets a deadline for the pending STUN request.
    pub(super) fn on_path_suspect(&mut self, now: Instant, peer: NodeId) {
        if self.peers.get(&peer).is_some_and(|peer| peer.path.is_busy(now)) {
            self.ensure_relay(now);
            self.control.probe(&mut self.env, now);
        } else if self.nat.has_pending_request(now) {
            self.relays.home.suspect_udp(now);
        }
    }

    /// Requests allocations at the relays chosen for a peer.
    pub(super) fn ensure_chosen_relays(&mut self, now: Instant, peer: NodeId) {
        let chosen = self.peers.get(&peer).into_iter().flat_map(|peer| peer.path.chosen_relays());
        let servers =
            chosen.filter_map(|key| self.sites.relays.iter().find(|relay| relay.key() == Some(*key)));

        for server in servers.cloned().collect::<Vec<relay::Server>>() {
            self.with_relays(now, |relays, cx| relays.ensure_allocation(now, cx, &server));

            // If the relay is down, a control connection to the same host may be dead too.
            if self.is_at_control_address(&server) && self.lacks_pair_through(peer, &server) {
                self.control.probe(&mut self.env, now);
            }
        }
    }

    /// Returns whether the relay shares an IP address with the node's rendezvous server.
    fn is_at_control_address(&self, relay: &relay::Server) -> bool {
        self.membership.as_ref().is_some_and(|membership| relay.is_at(membership.server))
    }

    /// Returns whether the path to `peer` is still trying to establish a pair through `relay`.
    fn lacks_pair_through(&self, peer: NodeId, relay: &relay::Server) -> bool {
        let mut sought = self.peers.get(&peer).into_iter().flat_map(|peer| peer.path.sought_relays());
        sought.any(|key| Some(key) == relay.key())
    }

    /// Handles the expired timers of all relays.
    pub(super) fn run_relays(&mut self, now: Instant) {
        // Computing the demand visits every peer, which is too slow for each channel's timer.
        if self.peers.is_empty() || self.relays.is_decision_due(now) {
            self.for_each_relay(now, &|relays, cx, demand| relays.handle_timeout(now, cx, demand));
        } else {
            self.with_relays(now, |relays, cx| relays.run_clients(now, cx.env));
        }
    }

    /// Advances the replacement of outdated allocations at all relays.
    pub(super) fn replace_relays(&mut self, now: Instant) {
        self.for_each_relay(now, &|relays, cx, demand| relays.replace(now, cx, demand));
    }

    /// Selects the home relay, which new pairs use.
    pub(super) fn choose_relay(&mut self) {
        let home = self.sites.relay(self.nat.server(), &self.relay_list.closed, &self.survey);
        self.relays.set_servers(home, &self.sites.relays);
    }

    /// Handles a UDP response from a STUN server. It is ignored while the home relay's own STUN
    /// server is unresponsive.
    pub(super) fn on_udp_response(&mut self, now: Instant) {
        let stun_servers = self.relays.home.server().into_iter().flat_map(|relay| &relay.stun);
        // `Some(false)` means that at least one server was queried and none has responded.
        let any_responds = stun_servers.filter_map(|server| self.nat.is_responsive(server.primary)).max();
        if any_responds == Some(false) {
            return;
        }

        let is_needed = self.needs_relay();
        let was_blocked = self.relays.is_udp_blocked();
        self.with_relays(now, |relays, cx| relays.on_udp_response(now, cx, is_needed));

        if was_blocked && is_needed {
            self.replace_relays(now);
        }
    }

    /// Passes the result of NAT discovery to the home relay.
    pub(super) fn on_mapping_discovered(&mut self, now: Instant, mapping: Mapping) {
        self.with_relays(now, |relays, cx| relays.home.on_mapping_discovered(now, cx, mapping));
    }

    /// Handles a new NAT mapping. The allocations move to it if any path is relayed, or if the node
    /// is likely to need them.
    pub(super) fn migrate_allocations(&mut self, now: Instant) {
        let is_relayed = self.peers.values().any(|peer| peer.path.is_relayed());
        self.for_each_relay(now, &|relays, cx, _| relays.migrate(now, cx, is_relayed));
    }

    /// Releases all allocations.
    pub(super) fn end_relays(&mut self, now: Instant) {
        self.survey.reset(&mut self.env);
        self.for_each_relay(now, &|relays, cx, _| relays.end_all(now, cx.env));
    }

    /// Handles a stream to a relay that has opened (`is_open`), failed to open, or closed.
    pub(super) fn on_stream_changed(&mut self, now: Instant, stream: StreamId, is_open: bool) {
        self.survey.stream_changed(now, &mut self.env, stream, is_open);
        self.for_each_relay(now, &|relays, cx, _| {
            if is_open {
                relays.stream_opened(now, cx.env, stream);
            } else {
                relays.stream_closed(now, cx.env, stream);
            }
        });
    }

    /// Handles a TURN response or indication from a relay.
    pub(super) fn on_turn_message(
        &mut self,
        now: Instant,
        from: (Socket, SocketAddr),
        datagram: &Datagram<'_>,
    ) {
        let (socket, source) = from;
        let relayed = self.relays.at(socket, source).handle(now, &mut self.env, from, datagram);
        self.drain_relays(now);

        if let Some((pair, data)) = relayed {
            self.on_relayed_data(now, pair, data);
        }
    }

    /// Handles a connectivity check, or a response to one, that arrived through an allocation.
    ///
    /// Application data only ends up here if it arrives before its channel is bound. It is dropped,
    /// which is equivalent to ordinary packet loss.
    pub(super) fn on_relayed_data(&mut self, now: Instant, pair: CandidatePair, data: &[u8]) {
        let datagram = Datagram::parse(data).filter(|datagram| datagram.method() == Some(Method::Binding));
        let Some(datagram) = datagram else {
            self.env.counters.malformed += 1;
            return;
        };

        match datagram.class() {
            Class::Request => self.handle_check(now, pair, &datagram),
            Class::Success | Class::Error => {
                self.record_relay_progress(now, pair, &datagram);
                self.handle_check_response(now, pair, &datagram);
            }
            Class::Indication => self.handle_signal(now, pair, &datagram),
        }
    }

    /// Notes that an allocation works, if the response is for a check that was sent through it.
    fn record_relay_progress(&mut self, now: Instant, pair: CandidatePair, response: &Datagram<'_>) {
        if let Base::Relay(id) = pair.base
            && let Some(sent) = self.budget.sent.get(&response.id()).filter(|sent| sent.to == pair)
        {
            let rtt = now.saturating_duration_since(sent.at);
            self.with_relays(now, |relays, cx| {
                relays.for_allocation(id).on_check_response(now, cx.env, id, rtt);
            });
        }
    }
}
