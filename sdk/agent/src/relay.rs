//! Manages the node's TURN allocations at one relay.
//!
//! This module decides when to request an allocation and over which transport, and passes
//! connectivity checks through it. [`set`] combines the allocations at several relays. Path
//! selection happens in [`crate::path`]. QUIC packets never pass through here, because the driver
//! wraps them in ChannelData itself.
//!
//! # When allocations are requested
//!
//! A node that is likely to be relayed requests an allocation before it connects to any peer, and
//! keeps the allocation open. This applies to nodes behind a symmetric NAT, nodes that cannot use
//! UDP, and nodes without IPv4. An introduction that involves such a node already contains relayed
//! addresses, and channels are requested along with the first checks. As a result, the relayed path
//! is usable 1.5 relayed round trips after the connect call: half a round trip for the
//! introduction, plus one for a check and its response.
//!
//! Because the server has a limited number of ports, all other nodes allocate on demand, when they
//! make a connect call or receive an introduction. The request runs in parallel with hole punching,
//! and the allocation is released after it has been unused for a while.
//!
//! # Falling back from UDP
//!
//! If the STUN server does not respond to the node's Binding request within one and a half round
//! trips, UDP is considered blocked and the allocation is requested over a [stream](streams). If an
//! outgoing or incoming connection attempt starts before this timeout expires, the node opens the
//! stream right away. The stream is closed again if UDP turns out to work.
//!
//! # Lifetime
//!
//! An allocation outlives the control connection, because its lifetime is tied to its credential
//! rather than to the session. A fresh credential from the same session extends the allocation. A
//! credential from a different session cannot extend it, so the allocation has to be replaced (see
//! [`replace`]).

mod client;
mod dial;
mod recovery;
mod replace;
mod set;
mod streams;
mod survey;
mod users;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::explain::RelayLimit;
use meetpoint_proto::wire::{MEMBER_RELAY_IP, StunAccess, StunServer, relay_key};
use meetpoint_proto::{Mapping, SortedMap, addr};
use web_time::{Duration, Instant};

use crate::api::{AllocationId, Base, CandidatePair, Channel, Output, Socket};
use crate::env::Env;
use crate::network::Network;
use crate::path::{Allocation, Allocations};
use crate::stun::{Credential, Datagram, Method};
use client::{Access, Client, ClientEvent};
use dial::Dial;
use recovery::Recovery;
pub(crate) use replace::{Demand, Use};
pub(crate) use set::RelaySet;
pub(crate) use survey::Survey;

/// Maximum number of concurrent allocations: the one in use, plus any that are being released.
const MAX_ALLOCATIONS: usize = 4;
/// Maximum number of addresses that a relay may redirect this node to.
const MAX_ALTERNATES: usize = 8;
/// How long an unused allocation is kept, so that the next connect call can reuse it.
const UNUSED_LIFETIME: Duration = Duration::from_secs(60);
/// How long to wait for a Binding response before trying a stream, as a multiple of the control
/// connection's round-trip time. The response normally takes one round trip. If UDP works and the
/// response was merely delayed or lost, the stream is closed as soon as a response arrives.
const UDP_TIMEOUT_ROUND_TRIPS: f64 = 1.5;
/// How much later than this node a seed or follower may learn that a daily quota was raised.
const QUOTA_PROPAGATION_TIME: Duration = Duration::from_secs(15);
/// The retry delay during that time.
const LIFTED_QUOTA_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Lower bound on the UDP timeout.
const MIN_UDP_TIMEOUT: Duration = Duration::from_millis(50);
/// Upper bound on the UDP timeout. A lost datagram is retransmitted twice within this time.
const MAX_UDP_TIMEOUT: Duration = Duration::from_millis(500);

/// A relay, as described in the server's most recent welcome message.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    /// The address that streams connect to.
    pub(crate) ip: IpAddr,
    /// The relay's STUN servers, with their addresses resolved.
    pub(crate) stun: Vec<StunServer>,
    pub(crate) access: StunAccess,
    /// Whether the node knows an HTTP port on which it can try to reach the relay.
    pub(crate) has_http_port: bool,
    /// The round-trip time of the control connection.
    pub(crate) round_trip: Option<Duration>,
}

impl Server {
    fn is_member_relay(&self) -> bool {
        self.access.relay == [MEMBER_RELAY_IP]
    }

    /// Returns whether the relay runs on the host with this address.
    pub(crate) fn is_at(&self, host: IpAddr) -> bool {
        self.ip == host || self.access.relay.contains(&host)
    }

    /// Returns the public IP address that identifies this relay, if it has one.
    pub(crate) fn key(&self) -> Option<IpAddr> {
        relay_key(&self.access.relay)
    }
}

/// The parts of the node's state that [`Relays`] needs.
pub(crate) struct Context<'a> {
    pub(crate) env: &'a mut Env,
    pub(crate) network: &'a Network,
    /// Looks up the credential from a server's most recent challenge to the main socket.
    pub(crate) cached_credential: &'a dyn Fn(SocketAddr) -> Option<&'a Credential>,
}

/// An allocation event that the agent has to act on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RelayEvent {
    /// An allocation was granted, so its relayed addresses are available.
    Granted(AllocationId),
    /// The relay is working again after a failure. If it restarted, it no longer knows about the
    /// hole punching attempts in progress.
    Restored,
    /// An allocation that was being replaced responds again, so its peers can stay on it.
    Kept(AllocationId),
    /// An allocation has moved to this node's new NAT mapping, or to a new stream.
    Moved(AllocationId),
    /// An allocation no longer exists, or peers should stop using it.
    Lost(AllocationId),
    /// A channel was bound for this pair (`Some`) or removed (`None`).
    Channel { pair: CandidatePair, channel: Option<Channel> },
    /// The relay has dropped a packet on this pair because of a rate limit.
    RateLimited { pair: CandidatePair, limit: RelayLimit },
    /// The relay is unreachable over both UDP and streams.
    Unreachable,
    /// The home relay (the default for new pairs) has no capacity for this node.
    Refused,
    /// The relayed addresses to advertise may have changed.
    Candidates,
    /// Peers that use this allocation need a new introduction. If `all` is false, this only applies
    /// to peers that cannot be reached through any other pair.
    Leave { id: AllocationId, all: bool },
}

/// Whether UDP is known to reach the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Udp {
    /// UDP has not been tried yet.
    #[default]
    Unknown,
    /// A request is in flight. UDP is considered blocked unless a response arrives by `until`.
    Waiting {
        until: Instant,
    },
    Works,
    Blocked,
}

/// The node's allocations at one relay.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    server: Option<Server>,
    /// Whether this relay is reserved for the paths it was chosen for. Only the home relay gets an
    /// allocation in advance.
    is_reserved: bool,
    /// Whether a path or a request has recently needed an allocation.
    is_needed: bool,
    /// Whether the relay rejected or evicted an allocation that was not needed. If so, the node
    /// stops allocating in advance.
    is_displaced: bool,
    clients: SortedMap<AllocationId, Client>,
    /// The allocation state exposed to the paths.
    allocations: Allocations,
    /// When to check whether the allocations are still needed.
    review_at: Option<Instant>,
    /// When to retry after a failed attempt to allocate.
    next_retry: Option<Instant>,
    udp: Udp,
    dial: Dial,
    recovery: Recovery,
    /// Whether the last stream to a TURN port opened but produced no allocation. Some firewalls
    /// accept every connection and forward only HTTPS.
    is_port_suspect: bool,
    /// When to abandon a suspect port and switch to the HTTP port.
    suspect_until: Option<Instant>,
    /// The most recent value of [`Demand::needs_stream`].
    keeps_stream: bool,
    /// Allocations that are being drained, and when each stops accepting packets.
    retiring: SortedMap<AllocationId, Instant>,
    /// When to run the next step of replacing an allocation.
    replace_at: Option<Instant>,
    /// When new introductions were last requested to move peers to a new allocation.
    reintroduced_at: Option<Instant>,
    /// Whether the node's NAT is known to use a different mapping for each destination.
    is_symmetric: bool,
    events: VecDeque<RelayEvent>,
}

impl Relays {
    /// Sets the relay to use from now on. `None` disables relaying, either because the cluster is
    /// private or because its server has no relay.
    fn set_server(&mut self, server: Option<Server>) {
        let is_same = self.server().zip(server.as_ref()).is_some_and(|(known, new)| {
            known.access.relay == new.access.relay && known.access.username == new.access.username
        });
        if !is_same {
            // Earlier failures involved a different relay or credential, so do not back off.
            self.next_retry = None;
            self.is_displaced = false;
        }

        if self.is_member_relay() && !server.as_ref().is_some_and(Server::is_member_relay) {
            // UDP was skipped rather than found to be blocked.
            self.udp = Udp::Unknown;
        }
        self.server = server;
    }

    fn is_member_relay(&self) -> bool {
        self.server().is_some_and(Server::is_member_relay)
    }

    /// Returns whether a stream is needed even if UDP works. Some relays have no UDP address.
    fn prefers_stream(&self) -> bool {
        self.keeps_stream || self.server().is_some_and(|server| server.stun.is_empty())
    }

    pub(crate) fn server(&self) -> Option<&Server> {
        self.server.as_ref()
    }

    /// Returns the time at which [`Self::handle_timeout`] should next be called.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.clients.values().filter_map(Client::deadline).chain(self.next_decision()).min()
    }

    /// Returns the earliest timer that depends on the [`Demand`].
    fn next_decision(&self) -> Option<Instant> {
        let udp_deadline = match self.udp {
            Udp::Waiting { until } => Some(until),
            Udp::Unknown | Udp::Works | Udp::Blocked => None,
        };
        let timers = [
            self.review_at,
            self.next_retry,
            udp_deadline,
            self.dial.poll_timeout(),
            self.suspect_until,
            self.replace_at,
            self.recovery_timeout(),
        ];

        timers.into_iter().flatten().min()
    }

    /// Returns the oldest pending event.
    pub(crate) fn poll_event(&mut self) -> Option<RelayEvent> {
        self.events.pop_front()
    }

    /// Records that a path or a request needs an allocation.
    ///
    /// The relay may have rejected an earlier allocation that was requested before it was needed.
    /// The retry delay from such a rejection is canceled.
    pub(crate) fn mark_needed(&mut self) {
        self.is_needed = true;
        if std::mem::take(&mut self.is_displaced) {
            self.next_retry = None;
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = AllocationId> + '_ {
        self.clients.keys().copied()
    }

    /// Requests an allocation if there is none. Called when traffic may need to be relayed soon.
    pub(crate) fn ensure_allocation(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.server.is_none() {
            return;
        }

        if !self.has_allocation() && self.may_try(now) {
            self.next_retry = None;
            self.allocate(now, cx);
        }
        self.review_at = Some(now + UNUSED_LIFETIME);
    }

    /// Returns whether the retry delay, if any, has elapsed.
    fn may_try(&self, now: Instant) -> bool {
        self.next_retry.is_none_or(|at| at <= now)
    }

    /// Requests an allocation over UDP if possible, and over a stream otherwise.
    fn allocate(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.clients.len() >= MAX_ALLOCATIONS || cx.env.is_over_relay_quota {
            return;
        }
        if self.udp == Udp::Blocked || self.is_socket_taken() {
            self.open_streams(now, cx.env);
            return;
        }

        let Some(Server { access, stun, .. }) = &self.server else { return };
        let mut primaries = stun.iter().map(|server| server.primary);
        let server = primaries.find(|server| cx.network.has_uplink(server.is_ipv6()));
        let Some(server) = server else {
            self.open_streams(now, cx.env);
            return;
        };

        let credential = (cx.cached_credential)(server).cloned();
        let access = Access {
            socket: Socket::Main,
            server,
            relay: access.relay.clone(),
            username: access.username.clone(),
            password: access.password.clone(),
            others: redirect_targets(access, stun),
        };
        self.add_client(now, cx.env, access, credential);
        self.watch_clients(now, cx.env);

        if matches!(self.udp, Udp::Waiting { .. }) {
            // UDP is still unconfirmed, so race a stream against it, in the spirit of RFC 8305.
            self.open_streams(now, cx.env);
        }
    }

    fn add_client(&mut self, now: Instant, env: &mut Env, access: Access, credential: Option<Credential>) {
        let id = env.allocation_id();
        self.clients.insert(id, Client::new(env, now, id, access, credential));
    }

    /// Uses streams without trying UDP first, because either the node or the relay has no socket.
    pub(crate) fn skip_udp(&mut self) {
        self.udp = Udp::Blocked;
    }

    /// Starts the UDP timeout after a request was sent to the server.
    pub(crate) fn await_udp(&mut self, now: Instant) {
        let Some(server) = &self.server else { return };
        if self.udp == Udp::Blocked {
            return;
        }

        let timeout = server.round_trip.map_or(MAX_UDP_TIMEOUT, |rtt| rtt.mul_f64(UDP_TIMEOUT_ROUND_TRIPS));
        self.udp = Udp::Waiting { until: now + timeout.clamp(MIN_UDP_TIMEOUT, MAX_UDP_TIMEOUT) };
    }

    /// Handles a UDP response from the server. Streams that do not carry an allocation yet are no
    /// longer needed, so they are closed.
    pub(crate) fn on_udp_response(&mut self, now: Instant, cx: &mut Context<'_>, is_needed: bool) {
        self.recovery.udp_until = None;
        if self.udp == Udp::Works {
            return;
        }

        self.udp = Udp::Works;
        if !self.is_socket_replaced() && !self.prefers_stream() {
            self.dial.cancel(cx.env);
            self.end_ungranted_streams(now, cx.env);
        }

        if is_needed || self.expects_relaying(cx.network) {
            self.ensure_allocation(now, cx);
        }
    }

    /// Handles the result of NAT discovery. A node behind a symmetric NAT allocates in advance.
    pub(crate) fn on_mapping_discovered(&mut self, now: Instant, cx: &mut Context<'_>, mapping: Mapping) {
        let is_symmetric = mapping.is_symmetric();
        let was_symmetric = std::mem::replace(&mut self.is_symmetric, is_symmetric);
        if is_symmetric && !was_symmetric {
            self.ensure_allocation(now, cx);
        }
    }

    /// Handles expired timers.
    pub(crate) fn handle_timeout(&mut self, now: Instant, cx: &mut Context<'_>, demand: &Demand) {
        for client in self.clients.values_mut() {
            client.handle_timeout(cx.env, now);
        }

        if matches!(self.udp, Udp::Waiting { until } if until <= now) {
            self.mark_udp_blocked(now, cx);
        }
        self.run_recovery(now, cx, demand.is_idle);
        self.run_streams(now, cx.env);

        self.is_needed = demand.is_any;
        let is_needed = demand.is_any || self.expects_relaying(cx.network);
        if self.next_retry.take_if(|at| *at <= now).is_some() && is_needed {
            self.ensure_allocation(now, cx);
            self.keep_stream(now, cx.env, demand.needs_stream);
        }

        if self.review_at.take_if(|at| *at <= now).is_some() {
            if is_needed {
                self.review_at = Some(now + UNUSED_LIFETIME);
                self.replace(now, cx, demand);
            } else {
                self.end_all(now, cx.env);
            }
        }

        self.process_client_events(now, cx.env);
        if self.replace_at.take_if(|at| *at <= now).is_some() {
            self.replace(now, cx, demand);
        }
    }

    /// Marks UDP as blocked, cancels pending UDP allocations and falls back to a stream.
    fn mark_udp_blocked(&mut self, now: Instant, cx: &mut Context<'_>) {
        self.udp = Udp::Blocked;
        for client in self.clients.values_mut() {
            if client.access().socket == Socket::Main && !client.is_granted() {
                client.end(cx.env, now);
            }
        }

        if !self.has_allocation() && !self.may_try(now) {
            // Streams have already failed, so no transport is left to try.
            self.events.push_back(RelayEvent::Unreachable);
        }
        self.ensure_allocation(now, cx);
    }

    /// Returns whether to keep an allocation in advance, because most of this node's paths are
    /// likely to be relayed, at least initially.
    fn expects_relaying(&self, network: &Network) -> bool {
        let is_restricted = !self.is_member_relay() && (self.udp == Udp::Blocked || self.is_symmetric);
        let expects_relaying = is_restricted || !network.has_uplink(false);
        // If the relay rejected or evicted an allocation requested in advance, the node can instead
        // wait for the server's `Wanted` message, which announces that a peer wants to connect.
        // However, the server only sends that message if the relay has a TCP or TLS port.
        let can_be_notified =
            self.server().is_some_and(|server| server.access.tcp.or(server.access.tls).is_some());

        expects_relaying && !self.is_reserved && !(self.is_displaced && can_be_notified)
    }

    /// Releases all allocations.
    pub(crate) fn end_all(&mut self, now: Instant, env: &mut Env) {
        for client in self.clients.values_mut() {
            client.end(env, now);
        }
        self.dial.cancel(env);

        self.next_retry = None;
        self.review_at = None;
        self.replace_at = None;
        self.reintroduced_at = None;
        self.retiring.clear();
        self.recovery = Recovery::default();

        for id in self.ids().collect::<Vec<AllocationId>>() {
            self.report_lost(id);
        }
        self.process_client_events(now, env);
        self.events.push_back(RelayEvent::Candidates);
    }

    /// Handles a network change by checking that the allocations are still valid. If UDP was
    /// blocked, it is tried again.
    pub(crate) fn probe(&mut self, now: Instant, env: &mut Env) {
        if self.udp == Udp::Blocked {
            self.udp = Udp::Unknown;
            if self.is_home() {
                // Restart the UDP timeout. If UDP is still blocked and the node failed to notice,
                // it would release its allocation and become unreachable.
                self.await_udp(now);
            }
        }

        self.probe_allocations(now, env);
    }

    /// Checks that the allocations still exist on the relay.
    pub(crate) fn probe_allocations(&mut self, now: Instant, env: &mut Env) {
        for client in self.clients.values_mut() {
            client.probe(env, now);
        }
    }

    /// Moves the allocations that are still needed to the node's new NAT mapping.
    ///
    /// The Binding exchange that revealed the mapping also provided a challenge for it, so no
    /// additional round trip is needed.
    pub(crate) fn migrate(&mut self, now: Instant, cx: &mut Context<'_>, is_relayed: bool) {
        let is_needed = is_relayed || self.expects_relaying(cx.network);
        for client in self.clients.values_mut() {
            let cached_credential = (cx.cached_credential)(client.access().server);
            client.on_mapping_changed(cx.env, now, cached_credential, is_needed);
        }

        self.update_allocations();
    }

    /// Switches the current session's allocations to the latest credential.
    pub(crate) fn renew(&mut self) {
        let Some(Server { access, .. }) = &self.server else { return };

        for client in self.clients.values_mut() {
            if client.matches_user(access) {
                client.renew(&access.username, &access.password);
            }
        }
    }

    /// Returns the allocations that talk to the server at `source` over `socket`.
    fn find(&self, socket: Socket, source: SocketAddr) -> Vec<AllocationId> {
        self.clients
            .values()
            .filter(|client| client.access().socket == socket && client.access().server == source)
            .map(|client| client.id)
            .collect()
    }

    /// Decodes a ChannelData message into its candidate pair and payload. Returns `None` unless the
    /// message came from this relay on a known channel.
    pub(crate) fn read_channel<'a>(
        &self,
        socket: Socket,
        source: SocketAddr,
        frame: &'a [u8],
    ) -> Option<(CandidatePair, &'a [u8])> {
        self.find(socket, source).into_iter().find_map(|id| {
            // Skip released allocations, because their successors reuse the channel numbers.
            let client = self.clients.get(&id).filter(|client| !client.is_ending())?;
            let (remote, data) = client.read_channel(frame)?;
            Some((CandidatePair { base: Base::Relay(id), remote }, data))
        })
    }

    /// Handles a TURN response or Data indication, ignoring messages from other senders.
    ///
    /// For a Data indication, returns the candidate pair and the peer's payload.
    pub(crate) fn handle<'a>(
        &mut self,
        now: Instant,
        env: &mut Env,
        (socket, source): (Socket, SocketAddr),
        datagram: &Datagram<'a>,
    ) -> Option<(CandidatePair, &'a [u8])> {
        for id in self.find(socket, source) {
            let Some(client) = self.clients.get(&id) else { continue };
            if datagram.method() == Some(Method::Turn) {
                if self.move_stalled_allocation(now, env, id, datagram)
                    || self.clients.get_mut(&id).is_some_and(|client| client.handle(env, now, datagram))
                {
                    self.process_client_events(now, env);
                    return None;
                }
            } else if let Some((remote, data)) = datagram.data()
                && client.can_reach(remote)
            {
                return Some((CandidatePair { base: Base::Relay(id), remote: addr::unmap(remote) }, data));
            } else if let Some((remote, limit)) = datagram.rate_limit()
                && client.can_reach(remote)
            {
                let pair = CandidatePair { base: Base::Relay(id), remote: addr::unmap(remote) };
                self.events.push_back(RelayEvent::RateLimited { pair, limit });
                return None;
            }
        }

        env.counters.unsolicited += 1;
        None
    }

    /// Sends a connectivity check, or a response to one, through an allocation.
    ///
    /// If the allocation no longer exists, the payload is dropped and the pair eventually times
    /// out.
    pub(crate) fn send(
        &mut self,
        now: Instant,
        env: &mut Env,
        id: AllocationId,
        to: SocketAddr,
        payload: &[u8],
    ) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.send(env, now, to, payload);
        }
    }

    /// Creates permissions for a peer's addresses.
    pub(crate) fn permit(&mut self, now: Instant, env: &mut Env, id: AllocationId, remotes: &[SocketAddr]) {
        if let Some(client) = self.clients.get_mut(&id) {
            client.permit(env, now, remotes);
        }
    }

    /// Processes the clients' pending events and removes clients that have closed.
    fn process_client_events(&mut self, now: Instant, env: &mut Env) {
        for id in self.ids().collect::<Vec<AllocationId>>() {
            while let Some(event) = self.clients.get_mut(&id).and_then(Client::poll_event) {
                let pair = |remote| CandidatePair { base: Base::Relay(id), remote };
                match event {
                    ClientEvent::Granted => {
                        env.counters.allocations += 1;
                        self.reintroduced_at = None;
                        self.is_port_suspect = false;

                        self.events.push_back(RelayEvent::Granted(id));
                        if std::mem::take(&mut self.recovery.is_interrupted) {
                            self.events.push_back(RelayEvent::Restored);
                        }
                    }
                    ClientEvent::Moved => {
                        env.counters.allocations_moved += 1;
                        self.events.push_back(RelayEvent::Moved(id));
                    }
                    ClientEvent::Bound { remote } => {
                        let channel = self.channel(id, remote);
                        self.events.push_back(RelayEvent::Channel { pair: pair(remote), channel });
                    }
                    ClientEvent::PeerRemoved { remote } => {
                        self.events.push_back(RelayEvent::Channel { pair: pair(remote), channel: None });
                    }
                    ClientEvent::Silent => self.on_unresponsive(now, id),
                    ClientEvent::Recovered => self.recovered(now, env, id),
                    ClientEvent::Failed { retry } => self.handle_failure(now, env, id, retry),
                }
            }

            if self.clients.get(&id).is_some_and(Client::is_closed)
                && let Some(mut client) = self.clients.remove(&id)
                && let Socket::Stream(stream) = client.access().socket
            {
                client.close_previous_stream(env);
                env.push(Output::CloseStream { stream });
            }
        }

        self.update_allocations();
    }

    /// Handles a failed allocation and schedules the next attempt, normally after `retry`.
    fn handle_failure(&mut self, now: Instant, env: &mut Env, id: AllocationId, retry: Duration) {
        self.report_lost(id);
        self.is_displaced = !self.is_needed && self.clients.get(&id).is_some_and(Client::is_displaced);
        if self.is_needed && self.clients.get(&id).is_some_and(Client::was_granted) {
            self.recovery.hurry(now);
        }

        let may_lag = env.relay_quota_lifted_at.is_some_and(|at| now < at + QUOTA_PROPAGATION_TIME);
        let retry = if may_lag { retry.min(LIFTED_QUOTA_RETRY_DELAY) } else { retry };
        let is_rejected = self.clients.get(&id).is_some_and(Client::is_rejected);
        let delay = if self.fall_back_from_udp(id) { Duration::ZERO } else { retry };
        self.next_retry = Some(self.recovery.retry_at(now, delay, is_rejected));
        self.events.push_back(RelayEvent::Candidates);

        if self.clients.get(&id).is_some_and(Client::is_refused) {
            // Even an error response proves that the stream carries TURN.
            self.is_port_suspect = false;
            if self.is_home() && !self.has_allocation() {
                self.events.push_back(RelayEvent::Refused);
            }
        }

        // An allocation that was abandoned during an outage blocks the socket until it expires.
        if self.clients.get(&id).is_some_and(Client::is_socket_occupied) && !self.has_allocation() {
            self.open_streams(now, env);
        }
    }

    /// Updates the allocation state exposed to the paths.
    fn update_allocations(&mut self) {
        let allocation = |client: &Client| Allocation {
            reaches: client.reaches(),
            is_mobile: client.is_mobile(),
            is_stream: client.is_stream(),
            is_retiring: self.retiring.contains_key(&client.id),
        };

        let granted = self.clients.values().filter(|client| client.is_granted());
        self.allocations.granted = granted.map(|client| (client.id, allocation(client))).collect();
    }

    fn channel(&self, id: AllocationId, remote: SocketAddr) -> Option<Channel> {
        let client = self.clients.get(&id)?;
        let Access { socket, server, .. } = *client.access();
        Some(Channel { socket, server, number: client.channel(remote)? })
    }

    /// Reports the loss of an allocation and all of its channels.
    fn report_lost(&mut self, id: AllocationId) {
        let remotes: Vec<SocketAddr> =
            self.clients.get(&id).map(|client| client.remotes().collect()).unwrap_or_default();
        for remote in remotes {
            let pair = CandidatePair { base: Base::Relay(id), remote };
            self.events.push_back(RelayEvent::Channel { pair, channel: None });
        }

        self.update_allocations();
        self.events.push_back(RelayEvent::Lost(id));
    }

    /// Returns the relayed addresses to advertise. The addresses of an allocation that is being
    /// replaced are only included if there are no others.
    pub(crate) fn candidates(&self) -> Vec<SocketAddr> {
        let outgoing = self.outgoing();
        let granted = || self.clients.values().filter(|client| client.is_granted());
        let current: Vec<SocketAddr> =
            granted().filter(|client| !outgoing.contains(&client.id)).flat_map(Client::relayed).collect();

        if current.is_empty() { granted().flat_map(Client::relayed).collect() } else { current }
    }
}

/// Returns the addresses a relay may redirect this node to: the relay's own addresses and those of
/// its STUN servers.
///
/// Addresses used for dial-backs (inbound reachability tests) are excluded, because the main socket
/// must never send to them.
fn redirect_targets(access: &StunAccess, servers: &[StunServer]) -> Vec<IpAddr> {
    let relays = access.relay.iter().map(|ip| ip.to_canonical());
    let known = relays.chain(servers.iter().map(|server| server.primary.ip()));
    let sends_dial_backs = |ip: &IpAddr| servers.iter().any(|server| server.alternate == Some(*ip));

    known.filter(|ip| !sends_dial_backs(ip)).take(MAX_ALTERNATES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternate_servers_exclude_dial_back_addresses() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let server = |primary: &str, alternate: Option<&str>| StunServer {
            primary: primary.parse().unwrap(),
            alternate: alternate.map(ip),
            alternate_port: None,
        };
        let plain = server("20.0.0.1:3478", None);
        let with_alternate = server("20.0.0.1:3478", Some("20.0.0.2"));

        for (relay, servers, expected) in [
            (vec![], vec![], vec![]),
            (vec![], vec![plain], vec!["20.0.0.1"]),
            (vec!["20.0.0.3"], vec![plain], vec!["20.0.0.3", "20.0.0.1"]),
            (vec!["::ffff:20.0.0.3"], vec![], vec!["20.0.0.3"]),
            // The server sends dial-backs from 20.0.0.2.
            (vec!["20.0.0.2", "20.0.0.3"], vec![with_alternate], vec!["20.0.0.3", "20.0.0.1"]),
            (vec!["20.0.0.9"; 100], vec![plain], vec!["20.0.0.9"; MAX_ALTERNATES]),
        ] {
            let access = StunAccess {
                servers: servers.clone(),
                username: String::new(),
                password: String::new(),
                relay: relay.iter().map(|text| ip(text)).collect(),
                tcp: None,
                tls: None,
                ..StunAccess::default()
            };
            let expected: Vec<IpAddr> = expected.into_iter().map(ip).collect();
            assert_eq!(redirect_targets(&access, &servers), expected, "{relay:?}");
        }
    }
}
