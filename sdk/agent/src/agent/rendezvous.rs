//! Connects to peers while the server is offline, by having a mutual peer make the introduction.
//!
//! [`meetpoint_proto::meet`] describes the protocol and its trust model. This module implements the
//! *guest* role: the node asking to be introduced. The guest connects to a few peers that may act
//! as introducers and sends them its connect requests. Hole punching requires a *ticket*: a set of
//! keys and candidate addresses that the server normally issues. Here, each of the two nodes
//! contributes and signs its own part of the ticket. Once a node has both parts, it proceeds as if
//! the server had issued the ticket.
//!
//! This module is inactive while the control connection is open.

use std::net::SocketAddr;

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::meet::{
    AgreementSecret, GuestMessage, HALF_LIFETIME_MS, Half, IntroducerMessage, MAX_HALF_CANDIDATES, Meeting,
};
use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::wire::{Candidate, CandidateKind, CertificateText, Introduction};
use meetpoint_proto::{
    ClusterName, EffectiveNetwork, NetworkClass, NodeId, PublicKey, Signature, SortedMap, TicketId,
};
use web_time::{Duration, Instant};

use super::{Agent, Peer, Timer};
use crate::api::Output;
use crate::env::millis;

/// Introducers at once. More would hardly know other peers, and each costs a connection.
const MAX_INTRODUCERS: usize = 4;
/// Delay from the loss of the server to the first search for introducers. A server that restarts is back by then.
const FIRST_SEARCH_DELAY: Duration = Duration::from_secs(1);
/// How often the node looks for peers that could introduce it.
const SEARCH_INTERVAL: Duration = Duration::from_secs(2);
/// Delay before a peer that does not introduce is asked again.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// Halves that this node has sent and whose other half has not arrived.
const MAX_MEETINGS: usize = 32;
/// The maximum number of ticket halves that this node signs within [`RATE_WINDOW`], per introducer and per peer. The punch of
/// each is bounded like any other; this bounds how many there are.
const MAX_HALVES: u32 = 32;
const MAX_HALVES_PER_PEER: u32 = 8;
const RATE_WINDOW: Duration = Duration::from_secs(60);
/// Peers whose class is remembered; a server announces 100.
const MAX_CLASSES: usize = 1_024;

/// The cluster's state that a node needs to introduce its peers.
#[derive(Debug, Clone)]
pub struct Serving {
    /// The node's cluster, which is effectively PUBLIC.
    pub cluster: ClusterName,
    /// The public key that verifies certificates.
    pub cluster_key: PublicKey,
    /// Removed members, and until when their certificates may hold, in seconds since 1970.
    pub revoked: Vec<(NodeId, u64)>,
    /// The server's clock, in milliseconds since 1970.
    pub now_unix_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Opening,
    Open,
    Resting { until: Instant },
}

/// A half that this node has sent, while it waits for the other half.
#[derive(Debug)]
struct Given {
    introducer: NodeId,
    requests: Vec<u32>,
    certificate: CertificateText,
    secret: AgreementSecret,
    half: Half,
    until: Instant,
}

/// This node's introducers, and the introductions that it has asked them for.
#[derive(Debug, Default)]
pub(super) struct Rendezvous {
    introducers: SortedMap<NodeId, State>,
    /// Whether anybody can reach a peer, as the server has said.
    classes: SortedMap<NodeId, NetworkClass>,
    /// This node's class, as the server has said.
    own_class: Option<NetworkClass>,
    observed: Option<SocketAddr>,
    given: SortedMap<TicketId, Given>,
    by_introducer: SortedMap<NodeId, FixedWindow>,
    by_peer: SortedMap<NodeId, FixedWindow>,
}

impl Rendezvous {
    pub(super) fn classified(&mut self, class: NetworkClass, observed: Option<SocketAddr>) {
        self.own_class = Some(class);
        self.observed = observed.map(addr::unmap).or(self.observed);
    }

    /// Forgets the node's class after a move: the proof was for the old network.
    pub(super) fn moved(&mut self) {
        self.own_class = None;
    }

    pub(super) fn peer_classified(&mut self, peer: NodeId, class: Option<NetworkClass>) {
        let Some(class) = class else { return };
        if self.classes.len() >= MAX_CLASSES && !self.classes.contains_key(&peer) {
            self.classes.pop_first();
        }
        self.classes.insert(peer, class);
    }

    fn open(&self) -> Vec<NodeId> {
        let open = self.introducers.iter().filter(|(_, state)| **state == State::Open);
        open.map(|(peer, _)| *peer).collect()
    }
}

/// Counts a half for `node`. Returns `false` if it has had `max` in its window. Drops the entries whose window has ended.
fn spend(table: &mut SortedMap<NodeId, FixedWindow>, now: Instant, node: NodeId, max: u32) -> bool {
    table.retain(|_, window| window.is_open(now));
    table.get_or_insert(node, FixedWindow::new(max, RATE_WINDOW)).take(now).is_ok()
}

/// Returns whether a node of this class introduces its peers.
///
/// A public address is enough, because a server with one address cannot prove reachability. A guest
/// only asks peers to which it has a direct path, and need not trust them.
fn may_introduce(class: NetworkClass) -> bool {
    class.is_public_and_reachable() || class == NetworkClass::PublicUndefined
}

impl Agent {
    /// The state that this node needs to introduce its peers. `None` unless the node has a public
    /// address or is publicly reachable, and the cluster is effectively PUBLIC.
    #[must_use]
    pub fn serving(&self, now: Instant) -> Option<Serving> {
        let membership = self.membership.as_ref().filter(|_| !self.needs_home())?;
        let is_public = membership.effective == EffectiveNetwork::Public && !self.env.is_private_only();
        self.rendezvous.own_class.filter(|class| is_public && may_introduce(*class))?;

        Some(Serving {
            cluster: self.env.config.cluster.clone(),
            cluster_key: membership.cluster_key,
            revoked: self.revocations.to_vec(),
            now_unix_ms: membership.clock.unix_ms(now),
        })
    }

    /// The server is gone.
    pub(super) fn server_lost(&mut self, now: Instant) {
        self.timers.set(Timer::Introducers, Some(now + FIRST_SEARCH_DELAY));
    }

    /// Closes all introducers: the server is there again, or the cluster is effectively PRIVATE now.
    pub(super) fn end_introducers(&mut self) {
        self.timers.set(Timer::Introducers, None);
        self.rendezvous.given.clear();
        for (peer, state) in std::mem::take(&mut self.rendezvous.introducers) {
            if !matches!(state, State::Resting { .. }) {
                self.env.push(Output::CloseIntroducer { peer });
            }
        }
    }

    /// Opens connections to peers that may introduce this node, as far as there are none.
    pub(super) fn look_for_introducers(&mut self, now: Instant) {
        let is_private = self.network.reach().is_none_or(|reach| reach.private_only);
        if self.control.is_member() || is_private || self.needs_home() {
            return self.end_introducers();
        }
        self.timers.set(Timer::Introducers, Some(now + SEARCH_INTERVAL));
        self.rendezvous.given.retain(|_, given| now < given.until);
        let is_direct = |peer: &NodeId| self.peers.get(peer).is_some_and(Peer::is_direct);
        let is_over = |peer: &NodeId, state: &State| match state {
            State::Opening | State::Open => !is_direct(peer),
            State::Resting { until } => now >= *until,
        };
        let introducers = self.rendezvous.introducers.iter();
        let over: Vec<(NodeId, State)> = introducers
            .filter(|(peer, state)| is_over(peer, state))
            .map(|(peer, state)| (*peer, *state))
            .collect();
        // Peers that the server has classified as reachable come first.
        let class = |peer: &NodeId| self.rendezvous.classes.get(peer).copied();
        let peers = self.peers.keys().filter(|peer| {
            is_direct(peer)
                && class(peer).is_none_or(may_introduce)
                && !self.rendezvous.introducers.contains_key(*peer)
        });
        let (reachable, others): (Vec<NodeId>, Vec<NodeId>) =
            peers.copied().partition(|peer| class(peer).is_some_and(NetworkClass::is_public_and_reachable));
        for (peer, state) in over {
            self.rendezvous.introducers.remove(&peer);
            if !matches!(state, State::Resting { .. }) {
                self.env.push(Output::CloseIntroducer { peer });
            }
        }
        let is_asked = |state: &&State| !matches!(state, State::Resting { .. });
        let asked = self.rendezvous.introducers.values().filter(is_asked).count();
        for peer in reachable.into_iter().chain(others).take(MAX_INTRODUCERS.saturating_sub(asked)) {
            self.rendezvous.introducers.insert(peer, State::Opening);
            self.env.push(Output::OpenIntroducer { peer });
        }
    }

    /// The connection to a peer is open, or could not be opened, or has ended.
    pub(super) fn introducer_opened(&mut self, now: Instant, peer: NodeId, is_open: bool) {
        let Some(state) = self.rendezvous.introducers.get_mut(&peer) else { return };
        if !is_open {
            *state = State::Resting { until: now + RETRY_DELAY };
            return;
        }
        let Some(membership) = self.membership.as_ref().filter(|_| *state == State::Opening) else { return };
        *state = State::Open;
        let certificate = Box::new(membership.certificate.clone());
        self.send_to_introducer(peer, GuestMessage::Hello { certificate });
        for number in self.requests.unanswered() {
            self.ask_introducer(peer, number);
        }
    }

    fn send_to_introducer(&mut self, peer: NodeId, message: GuestMessage) {
        self.env.push(Output::ToIntroducer { peer, message });
    }

    fn ask_introducer(&mut self, introducer: NodeId, number: u32) {
        let Some(request) = self.requests.get(number) else { return };
        let message = GuestMessage::Connect { request: number, peer: request.peer().to_owned() };
        self.send_to_introducer(introducer, message);
    }

    /// Asks all introducers for the peer of a request.
    pub(super) fn ask_introducers(&mut self, number: u32) {
        for introducer in self.rendezvous.open() {
            self.ask_introducer(introducer, number);
        }
    }

    /// Cancels a request at the introducers.
    pub(super) fn withdraw_request(&mut self, number: u32) {
        for introducer in self.rendezvous.open() {
            self.send_to_introducer(introducer, GuestMessage::Cancel { request: number });
        }
    }

    pub(super) fn introducer_said(&mut self, now: Instant, introducer: NodeId, message: IntroducerMessage) {
        if self.rendezvous.introducers.get(&introducer) != Some(&State::Open) || self.control.is_member() {
            return;
        }
        match message {
            IntroducerMessage::Meeting(meeting) => {
                if self.give_half(now, introducer, *meeting).is_none() {
                    self.env.counters.meetings_refused += 1;
                }
            }
            IntroducerMessage::Half(half) => {
                if self.take_half(now, introducer, &half).is_none() {
                    self.env.counters.halves_refused += 1;
                }
            }
            // The request stays open: another one may introduce the two, and the server when it is back.
            IntroducerMessage::Refused { .. } | IntroducerMessage::Unknown => {}
        }
    }

    /// Signs this node's half of a ticket, if the proposal makes sense. Nothing is sent to the peer by this.
    fn give_half(&mut self, now: Instant, introducer: NodeId, meeting: Meeting) -> Option<()> {
        let mut peer = self.verify_peer(now, &meeting.certificate).ok()?;
        if let Some(verifier) = &self.env.verifier {
            peer.name = verifier.verify(now, peer.node, None).ok()?.name;
        }

        let is_fresh =
            !self.tickets.is_used(&meeting.ticket) && !self.rendezvous.given.contains_key(&meeting.ticket);
        if !is_fresh {
            return None;
        }
        let in_budget = spend(&mut self.rendezvous.by_introducer, now, introducer, MAX_HALVES)
            & spend(&mut self.rendezvous.by_peer, now, peer.node, MAX_HALVES_PER_PEER);
        let has_room = self.rendezvous.given.len() < MAX_MEETINGS;
        if !(in_budget && has_room) {
            return None;
        }
        let candidates = self.half_candidates(&meeting)?;
        let membership = self.membership.as_ref()?;
        let is_meant = |number: &u32| {
            self.requests.get(*number).is_some_and(|request| request.means(&peer.node, &peer.name))
        };
        let requests: Vec<u32> = meeting.requests.into_iter().filter(is_meant).collect();
        let not_after_unix_ms = membership.clock.unix_ms(now).saturating_add(HALF_LIFETIME_MS);
        let secret = AgreementSecret::from_random(self.env.random());
        let half = Half {
            ticket: meeting.ticket,
            introducer,
            from: self.id,
            to: peer.node,
            asks: !requests.is_empty(),
            key: secret.key(),
            candidates,
            not_after_unix_ms,
            signature: Signature::from_bytes([0; Signature::LEN]),
        };
        let half = half.signed(&self.env.config.cluster, &self.env.config.key);
        let message = GuestMessage::Half(Box::new(half.clone()));
        let until = now + Duration::from_millis(HALF_LIFETIME_MS);
        let certificate = meeting.certificate;
        let given = Given { introducer, requests, certificate, secret, half, until };
        self.rendezvous.given.insert(meeting.ticket, given);
        self.send_to_introducer(introducer, message);
        Some(())
    }

    /// This node's candidates for a half: the address that the introducer observes, if the server has observed the same IP address
    /// or the machine itself has it; the router's port mappings there; and the local addresses, for a peer that may share its link.
    fn half_candidates(&self, meeting: &Meeting) -> Option<Vec<SocketAddr>> {
        let observed = addr::unmap(meeting.observed);
        let is_known = self.network.has_ip(observed.ip())
            || self.membership.as_ref().is_some_and(|membership| membership.observed == observed.ip())
            || self.rendezvous.observed.is_some_and(|known| known.ip() == observed.ip());
        let is_public = addr::classify(observed.ip()) == AddressClass::Public && observed.port() != 0;
        if !is_public || !is_known {
            return None;
        }
        let mapped = self.nat.forwarded().chain(self.env.config.node_addr);
        let mut candidates = vec![observed];
        candidates.extend(mapped.filter(|mapped| mapped.ip() == observed.ip() && *mapped != observed));
        if meeting.near {
            let hosts = self.host_candidates();
            let is_private = |host: &SocketAddr| addr::classify(host.ip()) == AddressClass::Private;
            candidates.extend(hosts.into_iter().filter(is_private));
        }
        candidates.truncate(MAX_HALF_CANDIDATES);
        Some(candidates)
    }

    /// The other end has signed too: from here on this is a ticket like the server's.
    fn take_half(&mut self, now: Instant, introducer: NodeId, half: &Half) -> Option<()> {
        let now_unix_ms = self.membership.as_ref()?.clock.unix_ms(now);
        let given = self.rendezvous.given.get(&half.ticket)?;
        let peer = given.certificate.node_id;
        let is_for_this = given.introducer == introducer
            && (half.introducer, half.from, half.to) == (introducer, peer, self.id)
            && half.candidates.len() <= MAX_HALF_CANDIDATES;
        let is_asked = given.half.asks || half.asks;
        let is_fresh = half.is_fresh(now_unix_ms) && now < given.until;
        let is_signed = half.is_signed(&self.env.config.cluster);
        if !(is_for_this && is_asked && is_fresh && is_signed) {
            return None;
        }
        let (send_key, recv_key) = given.secret.agree(&given.half, half)?;
        let given = self.rendezvous.given.remove(&half.ticket)?;
        let candidate = |addr: &SocketAddr| Candidate { kind: CandidateKind::Srflx, addr: *addr };
        self.env.counters.meetings += 1;
        let introduction = Introduction {
            requests: given.requests,
            ticket: half.ticket,
            certificate: given.certificate,
            candidates: half.candidates.iter().map(candidate).collect(),
            send_key,
            recv_key,
            start_in_ms: 0,
            expires_in_ms: u32::try_from(millis(given.until.saturating_duration_since(now))).ok()?,
            active: true,
            own: None,
            peer: None,
            window: None,
            peer_rtt_ms: None,
            probe: false,
            traceparent: None,
            permit: None,
            page: None,
            peer_revision: None,
        };
        self.introduced_by_peer(now, introduction);
        Some(())
    }

    fn introduced_by_peer(&mut self, now: Instant, introduction: Introduction) {
        match self.accept_introduction(now, &introduction) {
            Ok((peer, claims)) => self.start_ticket(now, introduction, &peer, claims),
            // The requests stay open.
            Err(_) => self.env.counters.tickets_refused += 1,
        }
    }
}
