//! The node's peers: handles introductions, and carries out the outputs of their paths.
//!
//! Nothing is sent to a peer without a ticket. A ticket counts once, and only with a certificate by the cluster's key.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::access::Permit;
use meetpoint_proto::certificate::CertificateError;
use meetpoint_proto::name::means_node;
use meetpoint_proto::wire::{
    Candidate, CandidateKind, CertificateText, ClientMessage, Introduction, MAX_RELAY_CANDIDATES, Refusal,
    RevocationText, TicketOutcome,
};
use meetpoint_proto::{Capability, Certificate, Code, NodeId, NodeName, Revocation, TicketId, addr};

use super::{Agent, Timer};
use crate::api::{Base, CandidatePair, Event, Output, PathKind, Socket};
use crate::path::{self, Context, Input, Introduced, PathAgent, Reason, TicketKeys};
use crate::requests::Purpose;
use crate::small::{SmallMap, SmallSet};
use crate::stun::{Datagram, Key};

/// Peers with a path or a ticket.
pub(super) const MAX_PEERS: usize = 1_024;
/// Tickets at once.
const MAX_TICKETS: usize = 256;
/// Tickets remembered as used. Older ones have long expired.
const MAX_USED_TICKETS: usize = 4_096;
/// Removed peers remembered; beyond it the one whose last certificate ends first is forgotten.
const MAX_REVOKED_PEERS: usize = 1_024;
/// Peers that a node asks to be introduced to at once after it has moved; the server limits how many it would grant.
const MAX_REINTRODUCTIONS: usize = 32;
/// Delay before a request is repeated whose certificate was expired or not yet valid. By then both nodes have new certificates.
const CERTIFICATE_RETRY_DELAY_MS: u64 = 1_000;

/// A peer that this node was introduced to.
#[derive(Debug)]
pub(super) struct Peer {
    /// The name in the peer's certificate.
    pub(super) name: NodeName,
    pub(super) capabilities: Vec<Capability>,
    /// The name still stands for this peer: it has not left since it was introduced. Another node may have taken the name
    /// of one that left.
    pub(super) is_present: bool,
    /// When the peer's newest certificate expires, in seconds since 1970.
    member_until_unix_s: u64,
    /// When the peer was last introduced without a request of this node.
    pub(super) last_request: Option<Instant>,
    pub(super) permit: Permit,
    pub(super) path: PathAgent,
}

impl Peer {
    /// True if the text is the peer's id, or a name that stands for it.
    pub(super) fn answers_to(&self, id: &NodeId, text: &str) -> bool {
        means_node(text, id, self.name.as_str()) && (self.is_present || text.parse::<NodeId>().is_ok())
    }

    pub(super) fn is_direct(&self) -> bool {
        self.path.kind() == Some(PathKind::Direct)
    }
}

/// The running tickets, and the ids of used ones.
#[derive(Debug, Default)]
pub(super) struct Tickets {
    running: SmallMap<TicketId, NodeId>,
    used: BTreeSet<TicketId>,
    order: VecDeque<TicketId>,
}

impl Tickets {
    pub(super) fn are_running(&self) -> bool {
        !self.running.is_empty()
    }

    pub(super) fn is_running_for(&self, peer: &NodeId) -> bool {
        self.running.values().any(|other| other == peer)
    }

    pub(super) fn is_used(&self, ticket: &TicketId) -> bool {
        self.used.contains(ticket)
    }

    /// Marks a ticket as used.
    ///
    /// # Errors
    /// The reason why the ticket is refused. The state is unchanged then.
    fn take(&mut self, peer: &NodeId, ticket: TicketId) -> Result<(), Refusal> {
        if self.running.len() >= MAX_TICKETS {
            return Err(Refusal::new(Code::TooManyIntroductions));
        }
        if !self.used.insert(ticket) {
            return Err(Refusal::new(Code::NoPath).detail("this ticket has already been used"));
        }
        self.running.insert(ticket, *peer);
        self.order.push_back(ticket);
        if self.order.len() > MAX_USED_TICKETS
            && let Some(oldest) = self.order.pop_front()
        {
            self.used.remove(&oldest);
        }
        Ok(())
    }
}

impl Agent {
    pub(super) fn introduced(&mut self, now: Instant, introduction: Introduction) {
        match self.accept(now, &introduction) {
            Ok(peer) => self.start_ticket(now, introduction, &peer),
            Err(refusal) => {
                self.env.counters.tickets_refused += 1;
                if refusal.retry_after_ms.is_some() {
                    self.control.check_clock(&mut self.env, now);
                }
                for number in introduction.requests {
                    self.connect_failed(now, number, refusal.clone());
                }
            }
        }
    }

    /// Checks everything about an introduction before anything of it is used.
    fn accept(&mut self, now: Instant, introduction: &Introduction) -> Result<Certificate, Refusal> {
        let peer = self.verify_peer(now, &introduction.certificate)?;
        self.check_permit(introduction)?;
        self.take_ticket(&peer.node, introduction.ticket)?;
        Ok(peer)
    }

    /// Marks a ticket as used, if there is room for one more with this peer.
    pub(super) fn take_ticket(&mut self, peer: &NodeId, ticket: TicketId) -> Result<(), Refusal> {
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(peer) {
            return Err(Refusal::new(Code::TooManyIntroductions));
        }
        self.tickets.take(peer, ticket)
    }

    pub(super) fn verify_peer(&self, now: Instant, text: &CertificateText) -> Result<Certificate, Refusal> {
        let refused = |detail: &dyn std::fmt::Display| Refusal::new(Code::BadCertificate).detail(detail);
        let Some(membership) = &self.membership else {
            return Err(refused(&"this node is not a cluster member"));
        };
        let peer = Certificate::verify(text, &membership.cluster_key, membership.clock.unix_s(now)).map_err(
            |error| match error {
                // The server's clock may have been set, and both nodes get new certificates.
                CertificateError::Expired { .. } | CertificateError::NotYetValid { .. } => {
                    refused(&error).retry_after_ms(CERTIFICATE_RETRY_DELAY_MS)
                }
                _ => refused(&error),
            },
        )?;
        if peer.cluster != self.env.config.cluster {
            return Err(refused(&"the peer is a member of another cluster"));
        }
        if peer.node == self.id {
            return Err(Refusal::new(Code::SelfConnect));
        }
        if self.is_revoked(&peer.node, peer.not_after_unix_s) {
            return Err(refused(&"the peer was removed from the cluster"));
        }
        Ok(peer)
    }

    /// Starts hole punching under an accepted ticket.
    pub(super) fn start_ticket(
        &mut self,
        now: Instant,
        introduction: Introduction,
        certificate: &Certificate,
    ) {
        let permit = self.permit_after(&introduction);
        let (ticket, requests) = (introduction.ticket, &introduction.requests);
        for number in self.requests.strays(requests, certificate) {
            let refusal = Refusal::new(Code::BadCertificate)
                .detail("the server introduced a different node than the one requested");
            self.fail_request(now, number, refusal);
        }
        let since = self.requests.answer(requests, ticket, certificate).unwrap_or(now);
        let introduced = Introduced {
            keys: TicketKeys {
                ticket,
                send: Key::of_ticket(&introduction.send_key),
                recv: Key::of_ticket(&introduction.recv_key),
            },
            candidates: introduction.candidates,
            own: introduction.own,
            peer: introduction.peer,
            window: introduction.window,
            start_in: Duration::from_millis(introduction.start_in_ms.into()),
            expires_in: Duration::from_millis(introduction.expires_in_ms.into()),
            is_active: introduction.active,
            is_probe: introduction.probe,
            is_asked: !introduction.requests.is_empty(),
            since,
        };
        let id = certificate.node;
        let peer = self.peers.entry(id).or_insert_with(|| Peer {
            name: certificate.name.clone(),
            capabilities: Vec::new(),
            is_present: true,
            member_until_unix_s: 0,
            last_request: None,
            permit: Permit::default(),
            path: PathAgent::new(self.id, id),
        });
        if peer.name != certificate.name {
            self.env.event(Event::PeerRenamed(id));
        }
        (peer.name, peer.is_present) = (certificate.name.clone(), true);
        peer.capabilities.clone_from(&certificate.capabilities);
        peer.member_until_unix_s = peer.member_until_unix_s.max(certificate.not_after_unix_s);
        if !introduced.is_asked {
            peer.last_request = Some(now);
        }
        self.set_permit(now, id, permit);
        self.feed_path(now, id, Input::Introduced(Box::new(introduced)));
    }

    /// The peer of a running ticket has relayed addresses that it did not have before. Nothing else becomes known late.
    pub(super) fn more_candidates(&mut self, now: Instant, ticket: TicketId, candidates: &[Candidate]) {
        let Some(&peer) = self.tickets.running.get(&ticket) else { return };
        let candidates = candidates.iter().take(MAX_RELAY_CANDIDATES);
        let relayed = candidates.filter(|candidate| candidate.kind == CandidateKind::Relay);
        let remotes: Vec<SocketAddr> = relayed.map(|candidate| addr::unmap(candidate.addr)).collect();
        self.feed_path(now, peer, Input::Relayed { ticket, remotes: &remotes });
    }

    /// Passes a check to the path of the peer that sent it, if this node has such a path.
    pub(super) fn check(&mut self, now: Instant, pair: CandidatePair, check: &Datagram<'_>) {
        let senders = || path::senders(&self.id, check.username()?);
        let of_peer = |(id, peer): (&NodeId, &Peer)| Some((*id, peer.path.authenticate(check)?));
        let may_answer = matches!(pair.base, Base::Carrier(_)) || self.network.may_answer(pair.remote);
        let senders = senders().filter(|_| may_answer);
        match senders.and_then(|senders| self.peers.range(senders).find_map(of_peer)) {
            Some((peer, ticket)) => self.feed_path(now, peer, Input::Check { pair, ticket, check }),
            None => self.env.counters.checks_refused += 1,
        }
    }

    /// Passes the answer to a check to the path that sent the check.
    pub(super) fn check_answered(&mut self, now: Instant, pair: CandidatePair, answer: &Datagram<'_>) {
        let sent = self.budget.sent.get(&answer.id());
        match sent.map(|sent| sent.peer).filter(|peer| self.peers.contains_key(peer)) {
            Some(peer) => self.feed_path(now, peer, Input::CheckResponse { pair, answer }),
            None => self.env.counters.unsolicited += 1,
        }
    }

    /// Gives a path an input, and carries out its outputs.
    pub(super) fn feed_path(&mut self, now: Instant, peer: NodeId, input: Input<'_>) {
        self.with_path(now, peer, |path, cx| path.handle(now, cx, input));
    }

    /// Gives all paths an input.
    pub(super) fn feed_paths(&mut self, now: Instant, input: impl Fn() -> Input<'static>) {
        for peer in self.peers.keys().copied().collect::<Vec<NodeId>>() {
            self.feed_path(now, peer, input());
        }
    }

    /// Peers with a path, as many as a node asks to be introduced to at once after it has moved.
    pub(super) fn reached_peers(&self) -> Vec<NodeId> {
        let reached = self.peers.iter().filter(|(_, peer)| peer.path.is_open());
        reached.map(|(id, _)| *id).take(MAX_REINTRODUCTIONS).collect()
    }

    pub(super) fn run_path(&mut self, now: Instant, peer: NodeId) {
        self.with_path(now, peer, |path, cx| path.handle_timeout(now, cx));
        self.close_sockets(now);
    }

    fn with_path(&mut self, now: Instant, peer: NodeId, run: impl FnOnce(&mut PathAgent, &mut Context<'_>)) {
        let has_choice = self.has_relay_choice();
        let Some(Peer { path, .. }) = self.peers.get_mut(&peer) else { return };
        let mut cx = Context {
            keepalive: self.env.keepalive.interval(),
            rng: &mut self.env.rng,
            counters: &mut self.env.counters,
            budget: &mut self.budget,
            network: &self.network,
            allocations: self.relays.allocations(),
            has_choice,
            is_observed: [false, true].map(|ipv6| self.nat.is_observed(ipv6)),
        };
        run(path, &mut cx);
        while let Some(output) = self.peers.get_mut(&peer).and_then(|peer| peer.path.poll_output()) {
            self.path_said(now, peer, output);
        }
        let deadline = self.peers.get(&peer).and_then(|peer| peer.path.poll_timeout());
        self.timers.set(Timer::Path(peer), deadline);
        if self.peers.get(&peer).is_some_and(|peer| peer.path.is_over()) {
            self.peers.remove(&peer);
            for number in self.requests.of_roaming(peer) {
                self.drop_request(number);
            }
        }
    }

    fn path_said(&mut self, now: Instant, peer: NodeId, output: path::Output) {
        use path::Output as Said;
        match output {
            Said::Transmit { pair, payload, ttl } => self.transmit_by(now, pair, payload, ttl),
            Said::Permit { allocation, remotes } => {
                self.relays.of(allocation).permit(now, &mut self.env, allocation, &remotes);
            }
            Said::Bind(pair) => {
                self.relays.all_mut().for_each(|relays| relays.bind(now, &mut self.env, pair));
            }
            Said::OpenSockets { first, count, ipv6 } => self.open_sockets(first, count, ipv6),
            Said::Path(path) => self.env.push(Output::Path { peer, path }),
            Said::Hear(pair) => self.env.push(Output::Hear { peer, pair }),
            Said::Lost { is_held } => {
                // A NAT that restarted is the likeliest cause, and the server should know first.
                self.nat.suspect(now);
                self.relays.probe(now, &mut self.env);
                if is_held {
                    self.schedule_repair(now, peer);
                }
            }
            Said::Reached => self.finish_requests(now, peer),
            Said::KeptAlive => {
                let interval = self.env.keepalive.interval();
                self.nat.look_before_next_check(now, interval);
            }
            Said::Observe { since } => {
                match since {
                    Some(since) => self.nat.suspect_unseen(now, since),
                    None => self.nat.suspect(now),
                }
                self.path_in_doubt(now, peer);
            }
            Said::Allocate => self.want_relay(now),
            Said::StreamDemand => self.replace_relays(now),
            Said::RelayDemand => self.want_chosen_relays(now, peer),
            Said::Relayed { relays, failed } => {
                if self.server_chooses_relays() {
                    self.env.send(ClientMessage::Relayed { peer, relays, failed });
                }
            }
            Said::BlackHole(drops) => {
                if self.reads_new_types() {
                    self.env.send(ClientMessage::BlackHole { peer, drops });
                }
            }
            Said::Introduce(Reason::Roam) => self.ask_anew(now, peer),
            Said::Introduce(Reason::Upgrade) => self.upgrade(now, peer),
            Said::Unsolicited { ticket, from } => {
                // Only the node itself can know that it had sent nothing there before this ticket either.
                if !self.env.may_have_sent(now, from) {
                    self.env.send(ClientMessage::Unsolicited { ticket });
                }
            }
            Said::Outcome { ticket, outcome, rtt } => self.report_result(ticket, outcome, rtt),
            Said::Over { ticket, plan } => {
                self.tickets.running.remove(&ticket);
                for number in self.requests.of_ticket(ticket) {
                    let request = self.requests.get(number);
                    if request.is_some_and(|request| matches!(request.purpose, Purpose::Upgrade(_))) {
                        // The path tries again by itself.
                        self.requests.take(number);
                    } else {
                        self.fail_request(now, number, Refusal::new(Code::NoPath).detail(plan));
                    }
                }
                self.close_sockets(now);
                self.await_sockets();
            }
            Said::PortsUsed => self.nat.start(&mut self.env, &self.network, now),
            Said::Unused => self.release(now, peer),
        }
    }

    /// Sends a check or an answer to one.
    fn transmit_by(&mut self, now: Instant, pair: CandidatePair, payload: Vec<u8>, ttl: Option<u8>) {
        match pair.base {
            Base::Main => self.env.transmit(now, Socket::Main, pair.remote, payload, ttl),
            Base::Extra(number) => {
                self.env.transmit(now, Socket::Extra(number), pair.remote, payload, ttl);
            }
            Base::Relay(id) => self.relays.of(id).send(now, &mut self.env, id, pair.remote, &payload),
            Base::Carrier(carrier) => {
                self.env.transmit(now, Socket::Carrier(carrier), pair.remote, payload, ttl);
            }
        }
    }

    fn report_result(&mut self, ticket: TicketId, outcome: TicketOutcome, rtt: Option<Duration>) {
        if self.control.is_member() {
            let rtt_us = rtt.map(|rtt| u32::try_from(rtt.as_micros()).unwrap_or(u32::MAX));
            self.env.send(ClientMessage::TicketResult { ticket, outcome, rtt_us });
        }
    }

    /// Opens the sockets from which ports are guessed. A process has enough descriptors for one ticket at a time.
    fn open_sockets(&mut self, first: u16, count: u16, ipv6: bool) {
        let mut used = self.used_sockets();
        used.extend((0..count).map(|number| first.wrapping_add(number)));
        if let Some(keep) = self.budget.sockets.close_others(&used) {
            self.env.push(Output::CloseSockets { keep });
        }
        self.await_sockets();
        if count > 0 {
            self.env.push(Output::OpenSockets { first, count, ipv6 });
        }
    }

    /// The shell has opened `count` of the requested sockets.
    pub(super) fn sockets_opened(&mut self, now: Instant, first: u16, count: u16) {
        if let Some((peer, ticket)) = self.budget.sockets.guessing() {
            self.feed_path(now, peer, Input::SocketsOpened { ticket, first, count });
        }
    }

    fn await_sockets(&mut self) {
        self.timers.set(Timer::Sockets, self.budget.sockets.poll_timeout());
    }

    /// Closes the extra sockets that no path uses.
    pub(super) fn close_sockets(&mut self, now: Instant) {
        if self.budget.sockets.may_close(now) {
            let used = self.used_sockets();
            if let Some(keep) = self.budget.sockets.close_others(&used) {
                self.env.push(Output::CloseSockets { keep });
            }
        }
    }

    fn used_sockets(&self) -> SmallSet<u16> {
        self.peers.values().flat_map(|peer| peer.path.extra_sockets()).collect()
    }

    /// The application no longer uses a peer.
    pub(super) fn release(&mut self, now: Instant, peer: NodeId) {
        if self.repairs.remove(&peer).is_some() {
            self.timers.set(Timer::Repair(peer), None);
        }
        for number in self.requests.of_agent(peer) {
            self.drop_request(number);
        }
        let was_open = self.peers.get(&peer).is_some_and(|peer| peer.path.is_open());
        self.feed_path(now, peer, Input::Release);
        if was_open && self.reads_new_types() {
            self.env.send(ClientMessage::PathEnded { peer });
        }
        self.close_sockets(now);
    }

    /// Handles the revocation of a peer's membership: its tickets and its path end.
    pub(super) fn peer_revoked(&mut self, now: Instant, text: &RevocationText) {
        let Some(membership) = &self.membership else { return };
        let verified = Revocation::verify(text, &self.env.config.cluster, &membership.cluster_key);
        let Some(Revocation { node: peer, until_unix_s }) = verified.filter(|told| told.node != self.id)
        else {
            self.env.counters.control_refused += 1;
            return;
        };
        let known = self.revoked.entry(peer).or_default();
        if until_unix_s > *known {
            *known = until_unix_s;
            self.env.event(Event::PeerRemoved(peer));
        }
        if self.revoked.len() > MAX_REVOKED_PEERS
            && let Some((&first, _)) = self.revoked.iter().min_by_key(|(_, until)| **until)
        {
            self.revoked.remove(&first);
        }
        if self.peers.get(&peer).is_some_and(|peer| peer.member_until_unix_s <= until_unix_s) {
            self.feed_path(now, peer, Input::Revoked);
            self.release(now, peer);
        }
    }

    /// A certificate that ends later than the last one before the removal was made after it: the peer
    /// is a member again.
    fn is_revoked(&self, peer: &NodeId, not_after_unix_s: u64) -> bool {
        self.revoked.get(peer).is_some_and(|until_unix_s| not_after_unix_s <= *until_unix_s)
    }
}
