//! Validates introductions (the server's instructions for reaching a peer) and manages the path to
//! each peer.
//!
//! The agent keeps one [`PathAgent`] per peer. This module passes introductions, connectivity
//! checks and timeouts to these state machines and acts on their outputs.
//!
//! Each introduction carries a *ticket*: the keys and candidates for one hole punching attempt.
//! Without a ticket, nothing is sent to a peer. Each ticket is single-use and must be accompanied
//! by a peer certificate signed with the cluster key.

use std::net::SocketAddr;

use meetpoint_proto::access::Permit;
use meetpoint_proto::certificate::CertificateError;
use meetpoint_proto::name::folded_name;
use meetpoint_proto::pass::PeerClaims;
use meetpoint_proto::wire::{
    Candidate, CandidateKind, CertificateText, ClientMessage, Introduction, MAX_RELAY_CANDIDATES,
    MEMBER_RELAY_IP, Refusal, RevocationText, TicketOutcome,
};
use meetpoint_proto::{
    Capability, Certificate, Code, NatBehavior, NodeId, NodeName, Revocation, SortedSet, TicketId, addr,
};
use web_time::{Duration, Instant};

use super::verification::Verified;
use super::{Agent, Timer};
use crate::api::{Base, CandidatePair, Event, Output, PathKind, Socket};
use crate::path::{
    self, Context, Input, Output as PathOutput, PathAgent, Plan, Reason, TicketKeys, TicketParams,
};
use crate::stun::{Datagram, Key};

/// The delay before retrying a request that failed because the peer's certificate was expired or
/// not yet valid. The delay gives both nodes time to obtain new certificates.
const CERTIFICATE_RETRY_DELAY_MS: u64 = 1_000;

/// A peer that this node has been introduced to.
#[derive(Debug)]
pub(super) struct Peer {
    /// The peer's verified name, or else the name in its certificate.
    pub(super) name: NodeName,
    /// The peer's identity, if this node has verified it and it has not expired.
    pub(super) verified: Option<Box<Verified>>,
    pub(super) capabilities: Vec<Capability>,
    /// The peer's protocol revision, or 0 if it is unknown.
    pub(super) revision: u16,
    /// Whether the peer has stayed online since its introduction. After a peer leaves, another node
    /// may take its name.
    pub(super) is_present: bool,
    /// When the peer's latest certificate expires, as a Unix timestamp in seconds.
    member_until_unix_s: u64,
    /// When the last introduction arrived that this node had not requested.
    pub(super) last_request: Option<Instant>,
    pub(super) permit: Permit,
    pub(super) path: PathAgent,
}

impl Peer {
    /// Returns whether the peer has an open, direct path.
    pub(super) fn is_direct(&self) -> bool {
        self.path.kind() == Some(PathKind::Direct)
    }
}

impl Agent {
    /// Handles an introduction. If it is valid, hole punching starts. Otherwise, the error is
    /// reported to the corresponding connect requests.
    pub(super) fn on_introduction(&mut self, now: Instant, introduction: Introduction) {
        match self.accept_introduction(now, &introduction) {
            Ok((certificate, claims)) => self.start_ticket(now, introduction, &certificate, claims),
            Err(refusal) => {
                self.env.counters.tickets_refused += 1;

                if matches!(refusal.code, Code::MaxPeers | Code::TooManyIntroductions | Code::UntrustedPeer) {
                    self.decline(introduction.ticket, refusal.code);
                } else if refusal.retry_after_ms.is_some() {
                    // The certificate was outside its validity period.
                    self.control.check_clock(&mut self.env, now);
                }

                for number in introduction.requests {
                    self.connect_failed(now, number, refusal.clone());
                }
            }
        }
    }

    /// Validates an introduction before any part of it is used, and returns the peer's certificate.
    /// If this node has verified the peer, the certificate contains the verified name.
    pub(super) fn accept_introduction(
        &mut self,
        now: Instant,
        introduction: &Introduction,
    ) -> Result<(Certificate, Option<PeerClaims>), Refusal> {
        let mut certificate = self.verify_peer(now, &introduction.certificate)?;
        self.check_permit(introduction)?;

        let claims = self.verify_introduced(now, introduction)?;
        if let Some(claims) = &claims {
            certificate.name = claims.name.clone();
        }

        self.take_ticket(now, &certificate.node, introduction.ticket)?;
        Ok((certificate, claims))
    }

    /// Returns the peer with this name or ID if it has an open path. A name only matches while the
    /// peer is online.
    pub(super) fn find_open_path(&self, name_or_id: &str) -> Option<NodeId> {
        if let Ok(id) = name_or_id.parse() {
            return self.peers.get(&id)?.path.is_open().then_some(id);
        }

        let name = folded_name(name_or_id);
        let named = (name.clone(), NodeId::from_bytes([0; 32]))..=(name, NodeId::from_bytes([u8::MAX; 32]));
        self.peer_names
            .range(named)
            .map(|(_, id)| *id)
            .find(|id| self.peers.get(id).is_some_and(|peer| peer.is_present && peer.path.is_open()))
    }

    /// Verifies that a certificate belongs to another current member of this node's cluster.
    pub(super) fn verify_peer(&self, now: Instant, text: &CertificateText) -> Result<Certificate, Refusal> {
        let bad_certificate =
            |detail: &dyn std::fmt::Display| Refusal::new(Code::BadCertificate).detail(detail);
        let Some(membership) = &self.membership else {
            return Err(bad_certificate(&"this node has not joined the cluster yet"));
        };

        let verified = Certificate::verify(text, &membership.cluster_key, membership.clock.unix_s(now));
        let certificate = verified.map_err(|error| match error {
            // The server's clock may have changed, in which case both nodes get new certificates.
            CertificateError::Expired { .. } | CertificateError::NotYetValid { .. } => {
                bad_certificate(&error).retry_after_ms(CERTIFICATE_RETRY_DELAY_MS)
            }
            _ => bad_certificate(&error),
        })?;

        if certificate.cluster != self.env.config.cluster {
            return Err(bad_certificate(&"the peer belongs to a different cluster"));
        }
        if certificate.node == self.id {
            return Err(Refusal::new(Code::SelfConnect));
        }
        if self.revocations.covers(&certificate.node, certificate.not_after_unix_s) {
            return Err(bad_certificate(&"the peer was removed from the cluster"));
        }

        Ok(certificate)
    }

    /// Starts hole punching with an accepted ticket.
    pub(super) fn start_ticket(
        &mut self,
        now: Instant,
        introduction: Introduction,
        certificate: &Certificate,
        claims: Option<PeerClaims>,
    ) {
        let permit = self.permit_after(&introduction);
        let ticket = introduction.ticket;
        let channel_params = self.channel_params(certificate.node, &introduction);

        for number in self.requests.mismatched(&introduction.requests, certificate) {
            self.fail_request(now, number, self.wrong_peer());
        }
        let since = self.requests.answer(now, &introduction.requests, ticket, certificate).unwrap_or(now);

        let introduced = TicketParams {
            keys: TicketKeys {
                ticket,
                send: Key::of_ticket(&introduction.send_key),
                recv: Key::of_ticket(&introduction.recv_key),
            },
            candidates: introduction.candidates,
            own: introduction.own.map(NatBehavior::for_planning),
            peer: introduction.peer.map(NatBehavior::for_planning),
            window: introduction.window,
            start_in: Duration::from_millis(introduction.start_in_ms.into()),
            expires_in: Duration::from_millis(introduction.expires_in_ms.into()),
            is_active: introduction.active,
            is_probe: introduction.probe,
            is_requested: !introduction.requests.is_empty(),
            since,
        };

        let id = certificate.node;
        let peer = self.peers.get_or_insert_with(id, || Peer {
            name: certificate.name.clone(),
            verified: None,
            capabilities: Vec::new(),
            revision: 0,
            is_present: true,
            member_until_unix_s: 0,
            last_request: None,
            permit: Permit::default(),
            path: PathAgent::new(self.id, id),
        });
        peer.is_present = true;
        peer.revision = introduction.peer_revision.unwrap_or_default();
        peer.capabilities.clone_from(&certificate.capabilities);
        peer.member_until_unix_s = peer.member_until_unix_s.max(certificate.not_after_unix_s);
        if !introduced.is_requested {
            peer.last_request = Some(now);
        }

        self.rename_peer(id, &certificate.name);
        if let Some(claims) = claims {
            self.set_claims(now, id, claims);
        }

        self.set_permit(now, id, permit);
        self.feed_path(now, id, Input::Introduced(Box::new(introduced)));
        if let Some(params) = channel_params {
            self.feed_path(now, id, Input::ChannelParams(params));
        }
    }

    /// Sets the name under which a peer is found.
    pub(super) fn rename_peer(&mut self, id: NodeId, name: &NodeName) {
        let Some(peer) = self.peers.get_mut(&id) else { return };

        if peer.name != *name {
            self.env.event(Event::PeerRenamed(id));
            self.peer_names.remove(&(folded_name(peer.name.as_str()), id));
            peer.name = name.clone();
        }
        self.peer_names.insert((folded_name(name.as_str()), id));
    }

    /// Adds candidates that arrive while a ticket is active. Only relayed addresses can arrive
    /// after the introduction, so other kinds are ignored.
    pub(super) fn on_late_candidates(&mut self, now: Instant, ticket: TicketId, candidates: &[Candidate]) {
        let Some(peer) = self.tickets.peer(&ticket) else { return };

        let remotes: Vec<SocketAddr> = candidates
            .iter()
            .take(MAX_RELAY_CANDIDATES)
            .filter(|candidate| candidate.kind == CandidateKind::Relay)
            .map(|candidate| addr::unmap(candidate.addr))
            .collect();

        self.feed_path(now, peer, Input::Relayed { ticket, remotes: &remotes });
    }

    /// Routes an incoming connectivity check to the sending peer's path. Checks that cannot be
    /// authenticated are dropped.
    pub(super) fn handle_check(&mut self, now: Instant, pair: CandidatePair, check: &Datagram<'_>) {
        let may_respond = matches!(pair.base, Base::Carrier(_) | Base::DataChannel(_))
            || (matches!(pair.base, Base::Relay(_)) && pair.remote.ip() == MEMBER_RELAY_IP)
            || self.network.may_answer(pair.remote);

        if may_respond && let Some((peer, ticket)) = self.authenticate_check(check) {
            self.feed_path(now, peer, Input::Check { pair, ticket, check });
        } else {
            self.env.counters.checks_refused += 1;
        }
    }

    /// Routes a signal for a data channel to the sending peer's path.
    pub(super) fn handle_signal(&mut self, now: Instant, pair: CandidatePair, message: &Datagram<'_>) {
        let may_respond = pair.base != Base::Main || self.network.may_answer(pair.remote);

        if may_respond && let Some((peer, ticket)) = self.authenticate_check(message) {
            self.feed_path(now, peer, Input::Signal { pair, ticket, message });
        }
    }

    /// Returns the peer that sent a check, and the ticket that authenticates it.
    fn authenticate_check(&self, check: &Datagram<'_>) -> Option<(NodeId, TicketId)> {
        // A short username contains only a prefix of the sender's ID, so several peers can match.
        let senders = path::senders(&self.id, check.username()?)?;
        self.peers.range(senders).find_map(|(id, peer)| Some((*id, peer.path.authenticate(check)?)))
    }

    /// Routes a check response to the path that sent the check.
    pub(super) fn handle_check_response(
        &mut self,
        now: Instant,
        pair: CandidatePair,
        response: &Datagram<'_>,
    ) {
        match self.budget.sent.get(&response.id()) {
            Some(sent) if self.peers.contains_key(&sent.peer) => {
                self.feed_path(now, sent.peer, Input::CheckResponse { pair, response });
            }
            _ => self.env.counters.unsolicited += 1,
        }
    }

    /// Passes an input to a peer's path and carries out the resulting outputs.
    pub(super) fn feed_path(&mut self, now: Instant, peer: NodeId, input: Input<'_>) {
        self.with_path(now, peer, |path, cx| path.handle(now, cx, input));
    }

    /// Records that a peer's data is arriving. This is frequent, so it bypasses [`Self::feed_path`].
    pub(super) fn on_peer_data(&mut self, now: Instant, peer: NodeId) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.path.on_data(now);
        }
    }

    /// Passes an input to every path.
    pub(super) fn feed_paths(&mut self, now: Instant, input: impl Fn() -> Input<'static>) {
        let peers: Vec<NodeId> = self.peers.keys().copied().collect();
        for peer in peers {
            self.feed_path(now, peer, input());
        }
    }

    /// Returns the peers that have an open path.
    pub(super) fn peers_to_reintroduce(&self) -> Vec<NodeId> {
        let connected = self.peers.iter().filter(|(_, peer)| peer.path.is_open());
        connected.map(|(id, _)| *id).collect()
    }

    /// Handles the expired timers of a peer's path.
    pub(super) fn run_path(&mut self, now: Instant, peer: NodeId) {
        self.with_path(now, peer, |path, cx| path.handle_timeout(now, cx));
        self.close_sockets(now);
    }

    /// Calls `run` on a peer's path, then drains the path's outputs and updates its timer.
    fn with_path(&mut self, now: Instant, peer: NodeId, run: impl FnOnce(&mut PathAgent, &mut Context<'_>)) {
        self.budget.scale(self.peers.len());
        let has_choice = self.has_relay_choice();
        let is_repair_queued = self.is_reintroduction_queued(peer);
        let Some(Peer { path, .. }) = self.peers.get_mut(&peer) else { return };

        let mut cx = Context {
            keepalive: self.env.keepalive.interval(),
            rng: &mut self.env.rng,
            counters: &mut self.env.counters,
            budget: &mut self.budget,
            network: &self.network,
            allocations: self.relays.allocations(),
            has_choice,
            is_repair_queued,
            stream_lag: self.env.health.stream_delay(now).lag(),
            concurrent_attempts: self.tickets.active_count().max(self.requests.in_flight_count()),
            is_awaited: self.stranded.contains(&peer) || self.repairs.contains_key(&peer),
            is_observed: [false, true].map(|ipv6| self.nat.is_observed(ipv6)),
        };
        run(path, &mut cx);

        // Handling an output can re-enter this function and remove the peer, so look it up again on
        // every iteration.
        while let Some(output) = self.peers.get_mut(&peer).and_then(|peer| peer.path.poll_output()) {
            self.handle_path_output(now, peer, output);
        }

        self.retire_if_finished(now, peer);

        let deadline = self.peers.get(&peer).and_then(|peer| peer.path.poll_timeout());
        self.timers.set(Timer::Path(peer), deadline);
    }

    /// Releases the resources of a finished path. The peer is removed unless the path may revive.
    fn retire_if_finished(&mut self, now: Instant, id: NodeId) {
        let Some(peer) = self.peers.get_mut(&id).filter(|peer| peer.path.is_finished()) else {
            self.lost.remove(&id);
            return;
        };

        let was_lost = self.lost.contains(&id);
        if !peer.path.may_revive() {
            self.peer_names.remove(&(folded_name(peer.name.as_str()), id));
            self.budget.sockets.set_used(id, SortedSet::default());
            self.relays.release(now, id);
            self.peers.remove(&id);
            self.lost.remove(&id);
        } else if self.lost.insert(id) {
            peer.path.await_revival(now, self.id);
        }

        if !was_lost {
            self.cancel_reintroduction(id);
        }
    }

    /// Carries out one output of a peer's path.
    fn handle_path_output(&mut self, now: Instant, peer: NodeId, output: PathOutput) {
        match output {
            PathOutput::Transmit { pair, .. } if self.exceeds_relay_quota(&peer, pair) => {}
            PathOutput::Transmit { pair, payload, ttl } => self.transmit_on_pair(now, pair, payload, ttl),
            PathOutput::Permit { allocation, remotes } => {
                self.relays.for_allocation(allocation).permit(now, &mut self.env, allocation, &remotes);
            }
            PathOutput::Bind { pair, allows_head_start } => {
                self.bind_channel(now, peer, pair, allows_head_start);
            }
            PathOutput::OpenSockets { first, count, ipv6 } => {
                // A process may only have enough file descriptors for one block of sockets.
                self.close_sockets(now);
                self.env.push(Output::OpenSockets { first, count, ipv6 });
            }
            PathOutput::DataChannel { id, command } => {
                self.env.push(Output::DataChannel { peer, id, command });
            }
            PathOutput::Path(path) => self.env.push(Output::Path { peer, path }),
            PathOutput::Recovered => self.env.push(Output::PathRecovered { peer }),
            PathOutput::AcceptFrom(pair) => self.env.push(Output::Hear { peer, pair }),
            PathOutput::Lost { is_held } => {
                // The most likely cause is a NAT restart, so refresh the node's server-observed
                // address before requesting a new introduction.
                self.nat.suspect(now);
                self.relays.probe(now, &mut self.env);
                if is_held {
                    self.schedule_repair(now, peer);
                }
            }
            PathOutput::Reached => self.finish_requests(now, peer),
            PathOutput::MappingRefreshed => {
                let interval = self.env.keepalive.interval();
                self.nat.refresh_before_next_check(now, interval);
            }
            PathOutput::Observe { since } => {
                match since {
                    Some(since) => self.nat.refresh_if_older_than(now, since),
                    None => self.nat.suspect(now),
                }
                self.on_path_suspect(now, peer);
            }
            PathOutput::Observed { seen, is_new } => {
                self.nat.compare_with_server(now, seen);
                if is_new && self.nat.record_new_flow(seen.mapped) {
                    self.send_candidates();
                }
            }
            PathOutput::Allocate => self.ensure_relay(now),
            PathOutput::StreamDemand => self.replace_relays(now),
            PathOutput::RelayDemand => self.ensure_chosen_relays(now, peer),
            PathOutput::Relayed { relays, failed } => {
                if self.server_chooses_relays() {
                    self.env.send(ClientMessage::Relayed { peer, relays, failed });
                }
            }
            PathOutput::BlackHole(drops) => {
                if self.server_accepts_new_types() {
                    self.env.send(ClientMessage::BlackHole { peer, drops });
                }
            }
            PathOutput::Introduce(Reason::Roam) => self.request_reintroduction(now, peer),
            PathOutput::Introduce(Reason::Upgrade) => self.upgrade(now, peer),
            PathOutput::Unsolicited { ticket, from } => {
                // The path only knows about packets sent for this ticket. An earlier packet to the
                // same address could have created a NAT mapping, in which case the check was not
                // really unsolicited.
                if addr::is_public(from) && !self.env.may_have_sent(now, from) {
                    self.env.send(ClientMessage::Unsolicited { ticket });
                }
            }
            PathOutput::Outcome { ticket, outcome, rtt } => self.report_outcome(ticket, outcome, rtt),
            PathOutput::TicketEnded { ticket, plan } => self.on_ticket_ended(now, ticket, plan),
            PathOutput::Starved(ticket) => self.on_ticket_starved(now, ticket),
            PathOutput::PortsUsed => self.nat.start(&mut self.env, &self.network, now),
            PathOutput::Unused => self.release(now, peer),
        }
    }

    /// Cleans up after a finished ticket: fails any requests still waiting on it and closes its
    /// unused sockets.
    fn on_ticket_ended(&mut self, now: Instant, ticket: TicketId, plan: Plan) {
        let started_at = self.tickets.finish(&ticket);
        let was_overloaded = started_at.is_some_and(|at| self.env.health.has_lagged_since(at));

        for number in self.requests.of_ticket(ticket) {
            let request = self.requests.get(number);
            if request.is_some_and(|request| request.purpose.is_optional()) {
                // The path or the relay schedules the next attempt itself.
                self.requests.take(number);
            } else if was_overloaded {
                self.retry_after_overload(now, number);
            } else {
                self.fail_request(now, number, Refusal::new(Code::NoPath).detail(plan));
            }
        }

        self.close_sockets(now);
    }

    /// Sends a check or a check response on a candidate pair.
    fn transmit_on_pair(&mut self, now: Instant, pair: CandidatePair, payload: Vec<u8>, ttl: Option<u8>) {
        match pair.base {
            Base::Main => self.env.transmit(now, Socket::Main, pair.remote, payload, ttl),
            Base::Extra(number) => {
                self.env.transmit(now, Socket::Extra(number), pair.remote, payload, ttl);
            }
            Base::Relay(id) => {
                self.relays.for_allocation(id).send(now, &mut self.env, id, pair.remote, &payload);
            }
            Base::DataChannel(id) => {
                self.env.transmit(now, Socket::DataChannel(id), pair.remote, payload, ttl);
            }
            Base::Carrier(carrier) => {
                self.env.transmit(now, Socket::Carrier(carrier), pair.remote, payload, ttl);
            }
        }
    }

    /// Reports a ticket's outcome to the server, if this node is connected to one.
    fn report_outcome(&mut self, ticket: TicketId, outcome: TicketOutcome, rtt: Option<Duration>) {
        if self.control.is_member() {
            let rtt_us = rtt.map(|rtt| u32::try_from(rtt.as_micros()).unwrap_or(u32::MAX));
            self.env.send(ClientMessage::TicketResult { ticket, outcome, rtt_us });
        }
    }

    /// Handles the driver's report that it has opened `count` of the requested sockets.
    pub(super) fn on_sockets_opened(&mut self, now: Instant, first: u16, count: u16) {
        for (ticket, peer) in self.budget.sockets.on_opened(first, count) {
            self.feed_path(now, peer, Input::SocketsOpened { ticket, first, count });
        }
    }

    /// Closes the extra sockets that neither port guessing nor a path needs.
    pub(super) fn close_sockets(&mut self, now: Instant) {
        if let Some(keep) = self.budget.sockets.close_unused(now) {
            self.env.push(Output::CloseSockets { keep });
        }
        self.timers.set(Timer::Sockets, self.budget.sockets.poll_timeout());
    }

    /// Closes the path to a peer that the application no longer uses and stops trying to restore
    /// it.
    pub(super) fn release(&mut self, now: Instant, peer: NodeId) {
        if self.repairs.remove(&peer).is_some() {
            self.timers.set(Timer::Repair(peer), None);
        }
        for number in self.requests.of_agent(peer) {
            self.drop_request(number);
        }

        let was_open = self.peers.get(&peer).is_some_and(|peer| peer.path.is_open());
        // A full node needs the room immediately, so it also cancels the remaining tickets.
        let input = if was_open && self.is_full() { Input::Revoked } else { Input::Release };
        self.feed_path(now, peer, input);
        if was_open && self.server_accepts_new_types() {
            self.env.send(ClientMessage::PathEnded { peer });
        }

        self.close_sockets(now);
    }

    /// Handles the revocation of a peer's membership by canceling its tickets and closing its path.
    pub(super) fn on_peer_revoked(&mut self, now: Instant, text: &RevocationText) {
        let Some(membership) = &self.membership else { return };

        let revocation = Revocation::verify(text, &self.env.config.cluster, &membership.cluster_key)
            .filter(|revocation| revocation.node != self.id);
        let Some(Revocation { node: peer, until_unix_s }) = revocation else {
            self.env.counters.control_refused += 1;
            return;
        };

        let now_unix_s = membership.clock.unix_s(now);
        if self.revocations.insert(peer, until_unix_s) {
            self.env.event(Event::PeerRemoved(peer));
        }
        self.revocations.evict(now_unix_s, self.env.max_peers);

        // A peer with a newer certificate has rejoined since the revocation and keeps its path.
        if self.peers.get(&peer).is_some_and(|peer| peer.member_until_unix_s <= until_unix_s) {
            self.feed_path(now, peer, Input::Revoked);
            self.release(now, peer);
        }
    }
}
