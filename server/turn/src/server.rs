//! The server's state machine, with its input and output methods, its clock and its output queue.
//!
//! Responses are built in [`crate::binding`] and [`crate::relay`].

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use meetpoint_stun::{Payload, Writer, is_channel_data};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng;

use crate::attr;
use crate::auth::Authenticator;
use crate::binding::classic;
use crate::budget::Budgets;
use crate::config::{Config, ConfigError, ListenerId};
use crate::counters::Counters;
use crate::credentials::SecretId;
use crate::dial_back::{DialBacks, Probe, is_one_host};
use crate::failed_logins::FailedLogins;
use crate::five_tuple::FiveTuple;
use crate::io::{Input, Output};
use crate::listeners::Listeners;
use crate::message::{ALLOCATE, BINDING, Class, Message, ParseError, SEND, TransactionId};
use crate::postponed::PostponedRequests;
use crate::refusals::{RefusalReason, RefusalRecorder, Refusals};
use crate::relay::{
    AllocationInfo, AllocationTable, Allowance, Due, Icmp, OffloadId, OffloadTraffic, Relay, RelayId,
    ShardMessage, is_turn_request,
};
use crate::response::{Request, TurnError};
use crate::restrictions::{GuestRestrictions, Restrictions};
use crate::shared::{ShardId, Shared};

/// Outputs that wait for the shell. A batch of 512 datagrams fits, each with a response and an observation. A shell that
/// leaves more waiting has stopped sending; requests are then dropped.
pub const MAX_OUTPUTS: usize = 1024;
/// Outputs that one datagram can cause.
const OUTPUTS_PER_DATAGRAM: usize = 2;
/// Timers handled in one call, so that a thousand allocations that end together do not delay the packets of others.
const MAX_TIMEOUTS_AT_ONCE: usize = 256;

/// The wall time at a moment of the steady clock, from which later wall times are computed.
#[derive(Clone, Copy)]
struct WallClock {
    at: Instant,
    unix_ms: u64,
}

/// The STUN and TURN server as a pure state machine. The [crate's documentation](crate) describes how to drive it.
pub struct StunServer {
    pub(crate) listeners: Listeners,
    pub(crate) auth: Authenticator,
    pub(crate) restrictions: Arc<Restrictions>,
    pub(crate) guests: GuestRestrictions,
    pub(crate) budgets: Budgets,
    pub(crate) counters: Counters,
    pub(crate) refusals: RefusalRecorder,
    pub(crate) failed_logins: FailedLogins,
    /// The allocations, if the server relays.
    pub(crate) relay: Option<AllocationTable>,
    pub(crate) random: ChaCha20Rng,
    pub(crate) postponed: PostponedRequests,
    accepts_turn_over_udp: bool,
    dial_backs: DialBacks,
    wall: Option<WallClock>,
    outputs: VecDeque<Output>,
}

impl StunServer {
    /// Makes a server of one shard. All its random numbers (nonce key, hash keys, transaction ids) come from `seed`, so
    /// servers with the same seed accept each other's nonces.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn new(config: Config, seed: [u8; 32]) -> Result<Self, ConfigError> {
        let shared = Shared::lone(&config, seed)?;
        Self::shard(config, &shared, ShardId(0))
    }

    /// Makes one shard of a server. There has to be one for each id below [`Shared::shards`], all with the configuration
    /// that `shared` was made with.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn shard(config: Config, shared: &Shared, id: ShardId) -> Result<Self, ConfigError> {
        shared.check(&config, id)?;
        let relay = config.relay.as_ref().zip(shared.relay());
        Ok(Self {
            relay: relay.map(|(config, relay)| AllocationTable::new(config, shared, relay, id)),
            listeners: Listeners::new(&config.listeners, &config.streams)?,
            auth: Authenticator::new(config.realm, config.secrets, shared.nonce_key()),
            restrictions: Arc::default(),
            guests: GuestRestrictions::default(),
            budgets: Budgets::new(shared.clone()),
            counters: Counters::default(),
            refusals: RefusalRecorder::default(),
            failed_logins: FailedLogins::default(),
            postponed: PostponedRequests::default(),
            accepts_turn_over_udp: true,
            dial_backs: DialBacks::default(),
            random: shared.random(id),
            wall: None,
            outputs: VecDeque::with_capacity(MAX_OUTPUTS),
        })
    }

    /// Sets whether TURN requests are accepted over UDP, which is the default. If not, they are
    /// dropped as if UDP were blocked. Binding requests are not affected.
    pub const fn set_turn_over_udp(&mut self, is_accepted: bool) {
        self.accepts_turn_over_udp = is_accepted;
    }

    /// Handles an input. Its effects are queued for [`Self::poll_output`].
    pub fn handle(&mut self, now: Instant, input: Input<'_>) {
        match input {
            Input::Datagram { listener, local, source, payload } => {
                if let Some(relay) = self.datagram(now, listener, local, source, payload) {
                    self.push_relay(&relay);
                }
            }
            Input::Relayed { at, peer, payload } => {
                if let Some(relay) = self.relayed(now, at, peer, payload) {
                    self.push_relay(&relay);
                }
            }
            Input::RelayOpened { id } => self.handle_relay_opened(now, id),
            Input::OutOfDescriptors { id } => self.handle_out_of_descriptors(now, id),
            Input::RelayFailed { id, is_port_taken } => self.handle_relay_failed(now, id, is_port_taken),
            Input::OffloadStopped { id, traffic } => {
                if let Some(relay) = &mut self.relay {
                    relay.offload_stopped(now, id, traffic, &mut self.counters);
                }
            }
            Input::EndAllocation(id) => {
                let is_ended = self.relay.as_mut().is_some_and(|relay| relay.end(id));
                self.counters.relay.ended += u64::from(is_ended);
            }
            Input::Disconnected { listener, source } => {
                let tuple = FiveTuple { listener, local: None, client: source };
                let is_ended = self.relay.as_mut().is_some_and(|relay| relay.disconnected(tuple));
                self.counters.relay.ended += u64::from(is_ended);
            }
            Input::Icmp { at, peer, kind, code, data } => {
                self.icmp(now, at, Icmp { peer, kind, code, data });
            }
            Input::Introduced { a, b, until } => {
                if let Some(relay) = &mut self.relay {
                    self.counters.relay.evicted_pairs += relay.introduce(now, a, b, until);
                }
            }
            Input::Parted { node } => {
                if let Some(relay) = &mut self.relay {
                    relay.part(node);
                }
            }
            Input::Policy(policy) => {
                if let Some(relay) = &mut self.relay {
                    relay.set_policy(*policy);
                }
            }
            Input::Addresses(addresses) => {
                self.listeners.set_addrs(&addresses.listeners);
                if let Some(relay) = &mut self.relay {
                    relay.set_addresses(&addresses);
                }
            }
            Input::FromShard(message) => self.shard_message(now, message),
            Input::Wall { unix_ms } => self.wall = Some(WallClock { at: now, unix_ms }),
            Input::DialBack { to, nonce } => self.dial_back(now, to, nonce),
            Input::Secrets(secrets) => self.set_secrets(secrets),
            Input::Users(users) => self.set_users(&users),
            Input::Restrictions(restrictions) => {
                self.restrictions = restrictions;
                self.enforce_restrictions(now);
            }
            Input::Removed { node } => self.remove_node(node),
        }
    }

    /// Handles the timers that are due. To be called at the time of [`Self::poll_timeout`]; a call that is early or late does no harm.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.handle_relay_timeout(now);
        while let Some((tuple, request)) = self.postponed.pop_due(now) {
            self.request(now, tuple, &request, Message::parse(&request));
        }

        while self.outputs.len() < MAX_OUTPUTS {
            let Some(probe) = self.dial_backs.next_due(now) else {
                return;
            };
            self.send_probe(probe);
        }
    }

    /// Ends expired allocations, permissions and channels, and continues to open sockets for allocations that wait for one.
    fn handle_relay_timeout(&mut self, now: Instant) {
        for _ in 0..MAX_TIMEOUTS_AT_ONCE {
            let due = self.relay.as_mut().and_then(|relay| relay.handle_timeout(now));
            match due {
                None => return,
                Some(Due::Pruned) => {}
                Some(Due::Ended) => self.counters.relay.ended += 1,
                Some(Due::Refused(allocation)) => {
                    self.reject_allocate(&allocation, TurnError::InsufficientCapacity);
                }
                Some(Due::Open(key)) => self.open_sockets(now, key),
            }
        }
    }

    /// When [`Self::handle_timeout`] is due next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let relay = self.relay.as_ref().and_then(AllocationTable::poll_timeout);
        [self.dial_backs.poll_timeout(), self.postponed.poll_timeout(), relay].into_iter().flatten().min()
    }

    /// The next output, oldest first. Call it until it returns `None`.
    pub fn poll_output(&mut self) -> Option<Output> {
        // Sockets first: a client sends to its relayed address as soon as it knows it.
        let order = self.relay.as_mut().and_then(|relay| relay.poll_order(&mut self.counters.relay.ended));
        order.or_else(|| self.outputs.pop_front())
    }

    /// All allocations, in no particular order.
    pub fn allocations(&self, now: Instant) -> impl Iterator<Item = AllocationInfo<'_>> {
        self.relay.iter().flat_map(move |relay| relay.allocations(now))
    }

    /// How many allocations, relay sockets, reservations and relay timers there are.
    #[must_use]
    pub fn relay_sizes(&self) -> [usize; 4] {
        self.relay.as_ref().map_or([0; 4], AllocationTable::sizes)
    }

    /// How many pairs of introduced nodes are stored. Some of them may have expired.
    #[must_use]
    pub fn introduced_pairs(&self) -> usize {
        self.relay.as_ref().map_or(0, AllocationTable::introduced_pairs)
    }

    /// The counters since the start.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Returns the rejected requests and dropped packets. If a guest is given, only those of its
    /// clients are included.
    #[must_use]
    pub fn refusals(&self, guest: Option<SecretId>) -> Refusals {
        let mut refusals = Refusals::default();
        self.refusals.add_to(&mut refusals, guest);
        if let Some(relay) = &self.relay {
            relay.drops.add_to(&mut refusals, guest);
        }
        refusals
    }

    /// Returns the failed logins since the last call.
    pub fn take_failed_logins(&mut self) -> FailedLogins {
        std::mem::take(&mut self.failed_logins)
    }

    /// Takes a datagram that arrived at a listener, like [`Input::Datagram`]. A packet to relay is returned, and the caller sends
    /// it: so it is neither copied nor allocated here.
    ///
    /// A datagram that is not a request to this server is dropped without a response (RFC 8489, section 6.3), and so are requests
    /// with a method that it does not have.
    #[must_use = "the caller must send the returned packet"]
    pub fn datagram<'a>(
        &mut self,
        now: Instant,
        listener: ListenerId,
        local: Option<IpAddr>,
        source: SocketAddr,
        payload: &'a [u8],
    ) -> Option<Relay<'a>> {
        self.counters.datagrams_in += 1;
        self.counters.bytes_in += payload.len() as u64;
        let tuple = FiveTuple { listener, local, client: source };
        if let Some(relay) = &mut self.relay
            && payload.first().is_some_and(|first| is_channel_data(*first))
        {
            return relay.channel_data(now, tuple, payload, &mut self.counters.relay);
        }
        if let Some(relay) = &mut self.relay
            && relay.is_trunk_packet(payload)
        {
            return relay.receive_from_trunk(now, source, payload, &mut self.counters.relay);
        }

        let message = Message::parse(payload);
        if let (Ok(message), Some(relay)) = (&message, &mut self.relay)
            && (message.class(), message.method()) == (Class::Indication, SEND)
        {
            return relay.send(now, tuple, message, &mut self.counters.relay);
        }
        self.request(now, tuple, payload, message);
        None
    }

    /// Takes a datagram that arrived at a relay socket, like [`Input::Relayed`], and returns what is to be relayed as
    /// [`Self::datagram`] does.
    #[must_use = "the caller must send the returned packet"]
    pub fn relayed<'a>(
        &mut self,
        now: Instant,
        at: RelayId,
        peer: SocketAddr,
        payload: &'a [u8],
    ) -> Option<Relay<'a>> {
        let relay = self.relay.as_mut()?;
        relay.relay_from_peer(now, at, peer, payload, &mut self.counters.relay)
    }

    /// Counts all that the shell has relayed for an offload so far, and returns what it may relay. `None` is followed by an
    /// [`Output::StopOffload`].
    #[must_use = "the caller must apply the returned allowance to the offload"]
    pub fn renew_offload(
        &mut self,
        now: Instant,
        id: OffloadId,
        traffic: OffloadTraffic,
    ) -> Option<Allowance> {
        self.relay.as_mut()?.renew_offload(now, id, traffic, &mut self.counters)
    }

    fn icmp(&mut self, now: Instant, at: RelayId, icmp: Icmp) {
        let Some(relay) = &mut self.relay else { return };
        if let Some((tuple, writer)) = relay.icmp(now, at, icmp, &mut self.counters.relay) {
            self.transmit(tuple, writer.finish());
        }
    }

    /// Copies a packet to relay into the output queue.
    pub(crate) fn push_relay(&mut self, relay: &Relay<'_>) {
        let mut copy = Payload::new();
        match relay {
            Relay::ToPeer { from, to, payload, dont_fragment } => {
                copy.push(payload);
                let (from, to, dont_fragment) = (*from, *to, *dont_fragment);
                self.push(Output::TransmitRelayed { from, to, payload: copy, dont_fragment });
            }
            Relay::ToClient { listener, local, to, head, payload, tail } => {
                for part in [&**head, payload, tail] {
                    copy.push(part);
                }
                self.push(Output::Transmit { listener: *listener, local: *local, to: *to, payload: copy });
            }
            Relay::ToShard { shard, from, holder, to, payload } => {
                copy.push(payload);
                let message = ShardMessage::datagram(*from, *holder, *to, copy);
                self.push(Output::ToShard { shard: *shard, message });
            }
        }
    }

    fn request(
        &mut self,
        now: Instant,
        tuple: FiveTuple,
        payload: &[u8],
        message: Result<Message<'_>, ParseError>,
    ) {
        let is_relaying = self.relay.is_some();
        let dropped = &mut self.counters.dropped;
        let reason = match (self.listeners.get(tuple.listener), message) {
            (None, _) => &mut dropped.unknown_listener,
            _ if !is_one_host(tuple.client) => &mut dropped.unusable_source,
            _ if self.outputs.len() + OUTPUTS_PER_DATAGRAM > MAX_OUTPUTS => &mut dropped.outputs_full,
            (Some(listener), Err(ParseError::NotStun)) if classic::is_request(payload) => {
                return self.classic_binding(now, *listener, tuple, payload);
            }
            (_, Err(ParseError::NotStun)) => &mut dropped.not_stun,
            (_, Err(ParseError::Malformed)) => &mut dropped.malformed,
            (_, Err(ParseError::Fingerprint)) => &mut dropped.fingerprint,
            (Some(listener), Ok(message)) => match (message.class(), message.method()) {
                (Class::Indication, _) => &mut dropped.indication,
                (Class::Success | Class::Error, _) => &mut dropped.response,
                (Class::Request, BINDING) => {
                    return self.binding(&Request::new(now, *listener, tuple, message));
                }
                (Class::Request, _) if !self.accepts_turn_over_udp && !listener.transport.is_stream() => {
                    let request = Request::new(now, *listener, tuple, message);
                    self.refusals.record(now, RefusalReason::UdpDisabled, request.sender(), None);
                    &mut dropped.unsupported_method
                }
                (Class::Request, method) if is_relaying && is_turn_request(method) => {
                    return self.turn(&Request::new(now, *listener, tuple, message), payload);
                }
                (Class::Request, ALLOCATE) => {
                    return self.reject_without_relay(&Request::new(now, *listener, tuple, message));
                }
                (Class::Request, _) => &mut dropped.unsupported_method,
            },
        };
        *reason += 1;
    }

    fn dial_back(&mut self, now: Instant, to: SocketAddr, nonce: [u8; 16]) {
        let to = SocketAddr::new(to.ip().to_canonical(), to.port());
        if !is_one_host(to) {
            self.counters.dial_back.refused += 1;
            return;
        }
        let Some(from) = self.listeners.dial_back_from(to) else {
            self.counters.dial_back.impossible += 1;
            self.push(Output::DialBackImpossible { to, nonce });
            return;
        };
        if self.dial_backs.start(now, Probe { from, to, nonce }) {
            self.counters.dial_back.started += 1;
            self.handle_timeout(now);
        } else {
            self.counters.dial_back.refused += 1;
        }
    }

    fn send_probe(&mut self, probe: Probe) {
        let mut id = [0; 12];
        self.random.fill_bytes(&mut id);
        let mut writer = Writer::new(Class::Indication, BINDING, TransactionId(id));
        writer.attribute(attr::MEETPOINT_NONCE, &probe.nonce);
        writer.fingerprint();
        let payload = writer.finish();
        self.counters.dial_back.probes += 1;
        self.counters.datagrams_out += 1;
        self.counters.bytes_out += payload.len() as u64;
        self.push(Output::Probe { from: probe.from, to: probe.to, payload });
    }

    /// The wall time in seconds, if it is known.
    pub(crate) fn unix_s(&self, now: Instant) -> Option<u64> {
        let wall = self.wall?;
        let since_ms = now.saturating_duration_since(wall.at).as_millis() as u64;
        Some(wall.unix_ms.saturating_add(since_ms) / 1000)
    }

    #[inline]
    pub(crate) fn transmit(&mut self, to: FiveTuple, payload: Payload) {
        self.counters.datagrams_out += 1;
        self.counters.bytes_out += payload.len() as u64;
        let FiveTuple { listener, local, client } = to;
        self.push(Output::Transmit { listener, local, to: client, payload });
    }

    #[inline]
    pub(crate) fn push(&mut self, output: Output) {
        if self.outputs.len() < MAX_OUTPUTS {
            self.outputs.push_back(output);
        } else {
            self.counters.dropped.outputs_full += 1;
        }
    }
}
