//! Lets a publicly reachable node act as an *introducer*, which helps its peers connect to each
//! other during a server outage.
//!
//! A peer that uses the introducer is called a *guest*. To become one, it must prove ownership of
//! its key and present a valid membership certificate. The introducer wraps a [`Broker`] in which
//! each guest is a member. The broker tracks sessions, names and pending requests, and limits the
//! number of concurrent connection attempts.
//!
//! Guests do not trust the introducer to tell them where to send packets (see
//! [`meetpoint_proto::meet`]). Instead, each guest signs its own connection details, and the
//! introducer forwards them to the other guest. The receiving guest verifies the signature; the
//! introducer does not.
//!
//! The node's agent (`meetpoint-agent`) decides whether the node may act as an introducer.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ed25519_dalek::SigningKey;
use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::meet::{GuestMessage, Half, IntroducerMessage, MAX_HALF_CANDIDATES, Meeting};
use meetpoint_proto::rate::FixedWindow;
use meetpoint_proto::wire::{CertificateText, ClientMessage, Introduction, Refusal, ServerMessage};
use meetpoint_proto::{
    Certificate, ClusterName, ClusterNetwork, Code, EffectiveNetwork, NodeId, PublicKey, TicketId,
};

use crate::api::{ClusterConfig, ConnId, Disconnect, Event, Input, Output};
use crate::source::same_site;
use crate::{Broker, Limits};

/// Guests at the same time. About 4 KB each.
const MAX_GUESTS: usize = 256;
/// Messages of one guest within [`RATE_WINDOW`]. An introduction takes two.
const MAX_MESSAGES: u32 = 64;
/// Connect requests of one guest within [`RATE_WINDOW`]. Each may make two nodes punch.
const MAX_CONNECT_REQUESTS: u32 = 16;
const RATE_WINDOW: Duration = Duration::from_secs(60);

/// The limits of the broker.
fn limits() -> Limits {
    Limits {
        connections: MAX_GUESTS,
        requests_per_presence: 16,
        tickets_per_asker: 8,
        tickets_per_target: 16,
        // Guests report nothing, and their halves must not pass after the expiry.
        late_report_timeout: Duration::ZERO,
        ..Limits::default()
    }
}

/// The cluster's state that an introducer needs.
#[derive(Debug, Clone)]
pub struct IntroducerConfig {
    /// The introducer's cluster, which is effectively PUBLIC.
    pub cluster: ClusterName,
    /// The public key that verifies certificates.
    pub cluster_key: PublicKey,
    /// The removed nodes, and when the last certificate of each ends, in seconds since 1970.
    pub revoked: Vec<(NodeId, u64)>,
    /// The server's clock, in milliseconds since 1970.
    pub now_unix_ms: u64,
}

/// An input of an [`Introducer`]. A guest is named by the key that its connection has proven.
#[derive(Debug)]
pub enum IntroducerInput {
    /// A peer has opened a connection, which replaces its older one.
    Opened {
        /// The peer.
        peer: NodeId,
        /// The source address of its path.
        observed: SocketAddr,
    },
    /// A guest has sent a message.
    Message {
        /// The peer.
        peer: NodeId,
        /// The message.
        message: GuestMessage,
    },
    /// A guest's connection has ended.
    Closed {
        /// The peer.
        peer: NodeId,
    },
}

/// An output of an [`Introducer`].
#[derive(Debug)]
pub enum IntroducerOutput {
    /// Send a message to a guest.
    Send {
        /// The guest.
        peer: NodeId,
        /// The message.
        message: IntroducerMessage,
    },
    /// Close a guest's connection.
    Close {
        /// The guest.
        peer: NodeId,
    },
}

/// Monotonic counters of an [`Introducer`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct IntroducerCounters {
    /// Introductions.
    pub introductions: u64,
    /// Halves that were passed on.
    pub halves: u64,
    /// Guests without a valid certificate.
    pub guests_refused: u64,
    /// Halves that do not belong to a ticket of the guest, or have addresses that are not the guest's.
    pub halves_refused: u64,
    /// Guests that were closed because they sent too much, or because there were too many, and requests beyond the limit.
    pub limited: u64,
}

#[derive(Debug)]
struct IntroducerClient {
    conn: ConnId,
    observed: SocketAddr,
}

/// One guest's rate limits. They are kept when the connection ends, so that a new connection gets no new budget.
#[derive(Debug)]
struct GuestRates {
    messages: FixedWindow,
    connect_requests: FixedWindow,
}

impl GuestRates {
    const UNUSED: Self = Self {
        messages: FixedWindow::new(MAX_MESSAGES, RATE_WINDOW),
        connect_requests: FixedWindow::new(MAX_CONNECT_REQUESTS, RATE_WINDOW),
    };
}

/// The state machine of a node that introduces its peers to each other while no server can be reached.
#[derive(Debug)]
pub struct Introducer {
    config: IntroducerConfig,
    born: Instant,
    broker: Broker,
    guests: BTreeMap<NodeId, IntroducerClient>,
    rates: BTreeMap<NodeId, GuestRates>,
    peers: BTreeMap<ConnId, NodeId>,
    next_conn: u64,
    /// The two nodes of each running ticket, and whether each has sent its half.
    tickets: BTreeMap<TicketId, BTreeMap<NodeId, bool>>,
    counters: IntroducerCounters,
    outputs: VecDeque<IntroducerOutput>,
}

impl Introducer {
    /// An introducer without guests. The ids of its tickets follow from `seed`.
    #[must_use]
    pub fn new(now: Instant, config: IntroducerConfig, seed: [u8; 32]) -> Self {
        let mut broker = Broker::new(limits(), seed);
        broker.handle(now, Input::Wall { unix_ms: config.now_unix_ms });
        broker.handle(now, Input::Cluster(cluster(&config, &seed)));
        Self {
            config,
            born: now,
            broker,
            guests: BTreeMap::new(),
            rates: BTreeMap::new(),
            peers: BTreeMap::new(),
            next_conn: 0,
            tickets: BTreeMap::new(),
            counters: IntroducerCounters::default(),
            outputs: VecDeque::new(),
        }
    }

    /// Takes an input. Then poll the outputs.
    pub fn handle(&mut self, now: Instant, input: IntroducerInput) {
        match input {
            IntroducerInput::Opened { peer, observed } => self.opened(now, peer, observed),
            IntroducerInput::Message { peer, message } => self.message(now, peer, message),
            IntroducerInput::Closed { peer } => self.forget(now, &peer),
        }
        self.drain();
    }

    /// Handles expired timers.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.broker.handle_timeout(now);
        self.drain();
    }

    /// When [`Introducer::handle_timeout`] is next due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.broker.poll_timeout()
    }

    /// The next output.
    pub fn poll_output(&mut self) -> Option<IntroducerOutput> {
        self.outputs.pop_front()
    }

    /// True if the introducer has no guest.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.guests.is_empty()
    }

    /// The counts so far.
    #[must_use]
    pub fn counters(&self) -> &IntroducerCounters {
        &self.counters
    }

    fn opened(&mut self, now: Instant, peer: NodeId, observed: SocketAddr) {
        self.forget(now, &peer);
        if self.guests.len() >= MAX_GUESTS {
            self.counters.limited += 1;
            return self.outputs.push_back(IntroducerOutput::Close { peer });
        }
        let conn = ConnId(self.next_conn);
        self.next_conn += 1;
        let observed = addr::unmap(observed);
        self.rates.retain(|_, rates| rates.messages.is_open(now));
        self.guests.insert(peer, IntroducerClient { conn, observed });
        self.peers.insert(conn, peer);
    }

    fn forget(&mut self, now: Instant, peer: &NodeId) {
        let Some(guest) = self.guests.remove(peer) else { return };
        self.peers.remove(&guest.conn);
        self.broker.handle(now, Input::Closed { conn: guest.conn, cause: Disconnect::Unknown });
    }

    fn close(&mut self, now: Instant, peer: NodeId) {
        self.forget(now, &peer);
        self.outputs.push_back(IntroducerOutput::Close { peer });
    }

    fn message(&mut self, now: Instant, peer: NodeId, message: GuestMessage) {
        let Some(conn) = self.guests.get(&peer).map(|guest| guest.conn) else { return };
        let rates = self.rates.entry(peer).or_insert(GuestRates::UNUSED);
        // Both windows begin with the same message, so they also end together.
        rates.connect_requests.advance(now);
        let is_connect = matches!(message, GuestMessage::Connect { .. });
        let asks_too_much = is_connect && rates.connect_requests.take(now).is_err();
        if rates.messages.take(now).is_err() {
            self.counters.limited += 1;
            return self.close(now, peer);
        }
        match message {
            GuestMessage::Hello { certificate } => self.hello(now, peer, *certificate),
            GuestMessage::Connect { request, .. } if asks_too_much => {
                self.counters.limited += 1;
                self.refuse(peer, request, Refusal::new(Code::TooManyIntroductions));
            }
            GuestMessage::Connect { request, peer: wanted } => {
                self.forward_to_broker(
                    now,
                    conn,
                    ClientMessage::Connect { request, peer: wanted, wait: true, traceparent: None },
                );
            }
            GuestMessage::Cancel { request } => {
                self.forward_to_broker(now, conn, ClientMessage::CancelConnect { request });
            }
            GuestMessage::Half(half) => self.half(peer, half),
            GuestMessage::Unknown => {}
        }
    }

    /// Passes a message to the broker if the guest is a member. Otherwise the broker would close the connection.
    fn forward_to_broker(&mut self, now: Instant, conn: ConnId, message: ClientMessage) {
        if self.broker.member(conn).is_some() {
            self.broker.handle(now, Input::Message { conn, message });
        }
    }

    fn refuse(&mut self, peer: NodeId, request: u32, refusal: Refusal) {
        let message = IntroducerMessage::Refused { request, refusal };
        self.outputs.push_back(IntroducerOutput::Send { peer, message });
    }

    fn hello(&mut self, now: Instant, peer: NodeId, text: CertificateText) {
        let Some(guest) = self.guests.get(&peer) else { return };
        let (conn, source) = (guest.conn, guest.observed);
        let member = self.verify(now, peer, &text);
        let Some(member) = member.filter(|_| self.broker.member(conn).is_none()) else {
            self.counters.guests_refused += 1;
            return self.close(now, peer);
        };
        let (member, certificate) = (Box::new(member), Box::new(text));
        self.broker.handle(now, Input::Proven { conn, source, member, certificate });
    }

    /// The guest's certificate, if it is valid and the guest's own.
    fn verify(&self, now: Instant, peer: NodeId, text: &CertificateText) -> Option<Certificate> {
        let age_ms = u64::try_from(now.saturating_duration_since(self.born).as_millis()).unwrap_or(u64::MAX);
        let now_unix_s = self.config.now_unix_ms.saturating_add(age_ms) / 1000;
        let verified = Certificate::verify(text, &self.config.cluster_key, now_unix_s).ok();
        let is_revoked = |member: &Certificate| {
            let revocation = self.config.revoked.iter().find(|(node, _)| *node == member.node);
            revocation.is_some_and(|(_, until_unix_s)| member.not_after_unix_s <= *until_unix_s)
        };
        let is_its = |member: &Certificate| {
            member.cluster == self.config.cluster && member.node == peer && !is_revoked(member)
        };
        verified.filter(is_its)
    }

    /// Passes a half on to the other node of its ticket, once.
    fn half(&mut self, peer: NodeId, half: Box<Half>) {
        let is_good = self.is_in_order(&peer, &half);
        let ends = self.tickets.get_mut(&half.ticket).filter(|_| is_good);
        let signed = ends.and_then(|ends| ends.get_mut(&peer)).filter(|signed| !**signed);
        let Some(signed) = signed else {
            self.counters.halves_refused += 1;
            return;
        };
        *signed = true;
        self.counters.halves += 1;
        let to = half.to;
        self.outputs.push_back(IntroducerOutput::Send { peer: to, message: IntroducerMessage::Half(half) });
    }

    /// Checks what only this node can check: whether the candidates are the guest's own. The two guests check the rest.
    fn is_in_order(&self, peer: &NodeId, half: &Half) -> bool {
        let ends = self.tickets.get(&half.ticket);
        let are_ends = ends.is_some_and(|ends| ends.contains_key(peer) && ends.contains_key(&half.to));
        let (Some(from), Some(to)) = (self.guests.get(peer), self.guests.get(&half.to)) else { return false };
        if !are_ends || half.from != *peer || half.to == *peer || half.candidates.len() > MAX_HALF_CANDIDATES
        {
            return false;
        }
        let is_near = same_site(from.observed.ip(), to.observed.ip());
        let is_its = |candidate: &SocketAddr| {
            let candidate = addr::unmap(*candidate);
            let is_private = addr::classify(candidate.ip()) == AddressClass::Private;
            candidate.port() != 0 && (candidate.ip() == from.observed.ip() || (is_near && is_private))
        };
        half.candidates.iter().all(is_its)
    }

    /// Turns the broker's outputs into an introducer's.
    fn drain(&mut self) {
        while let Some(output) = self.broker.poll_output() {
            match output {
                Output::Send { conn, message: ServerMessage::Introduction(introduction) } => {
                    self.introduce(conn, *introduction);
                }
                Output::Send { conn, message: ServerMessage::ConnectFailed { request, refusal } } => {
                    if let Some(peer) = self.peers.get(&conn) {
                        self.refuse(*peer, request, refusal);
                    }
                }
                // Guests have no registry, so nobody knows the names of absent nodes.
                Output::Search { conn, request, .. } => {
                    self.broker.reject_absent_peer(conn, request, Refusal::new(Code::PeerOffline));
                }
                Output::Event(Event::Introduced { ticket, from, to, .. }) => {
                    self.counters.introductions += 1;
                    self.tickets.entry(ticket).or_insert_with(|| [(from, false), (to, false)].into());
                }
                Output::Event(Event::TicketEnded { ticket, .. }) => {
                    self.tickets.remove(&ticket);
                }
                Output::Close { conn } => {
                    if let Some(peer) = self.peers.remove(&conn) {
                        self.guests.remove(&peer);
                        self.outputs.push_back(IntroducerOutput::Close { peer });
                    }
                }
                // Guests are not pinged and get no class.
                _ => {}
            }
        }
    }

    fn introduce(&mut self, conn: ConnId, introduction: Introduction) {
        let Some(&peer) = self.peers.get(&conn) else { return };
        let Introduction { requests, ticket, certificate, .. } = introduction;
        let (Some(guest), Some(other)) = (self.guests.get(&peer), self.guests.get(&certificate.node_id))
        else {
            return;
        };
        let near = same_site(guest.observed.ip(), other.observed.ip());
        let meeting = Meeting { requests, ticket, certificate, observed: guest.observed, near };
        let message = IntroducerMessage::Meeting(Box::new(meeting));
        self.outputs.push_back(IntroducerOutput::Send { peer, message });
    }
}

/// The cluster for the broker, which serves it as a foreign server does. Guests get no welcome, so the signing key is never
/// used.
fn cluster(config: &IntroducerConfig, seed: &[u8; 32]) -> ClusterConfig {
    ClusterConfig {
        name: config.cluster.clone(),
        kind: ClusterNetwork::Dynamic,
        effective: EffectiveNetwork::Public,
        key: SigningKey::from_bytes(seed),
        home: Some(config.cluster_key),
        open_join: false,
        admit_relayed: false,
        origins: Vec::new(),
        stun: Vec::new(),
    }
}
