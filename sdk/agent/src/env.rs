//! State shared by all parts of the agent: the configuration, the output queue, the random number
//! generator and the counters.

mod quiet;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::id::InstanceId;
use meetpoint_proto::rules::UNSOLICITED_MS;
use meetpoint_proto::wire::{ClientMessage, Pass};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, Timers};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use web_time::{Duration, Instant};

use crate::api::{AllocationId, Config, DEFAULT_MAX_PEERS, Event, Limit, Output, Socket, StreamId};
use crate::counters::Counters;
use crate::health::Health;
use crate::keepalive::Keepalive;
use crate::route::Route;
use crate::stun::TransactionId;
use crate::trust::Verifier;
pub(crate) use quiet::QuietPeriod;

/// The environment that all parts of the agent share.
pub(crate) struct Env {
    pub(crate) config: Config,
    /// The configured number of peers, from which the other table sizes are derived.
    pub(crate) max_peers: usize,
    pub(crate) counters: Counters,
    pub(crate) rng: ChaCha20Rng,
    /// Names this process to servers; made with the first hello.
    pub(crate) instance: Option<InstanceId>,
    pub(crate) keepalive: Keepalive,
    pub(crate) health: Health,
    /// There is another NAT behind the first one, if that is known.
    pub(crate) double_nat: Option<bool>,
    /// The routers between the node and the internet.
    pub(crate) route: Route,
    /// The pass for the next hello, if the node joins by passes.
    pub(crate) pass: Option<Pass>,
    /// Set if the node verifies its peers instead of trusting the server.
    pub(crate) verifier: Option<Verifier>,
    /// The cluster has access rules, as its home server has last said.
    pub(crate) has_rules: bool,
    /// Whether the node's owner has exhausted the daily relay quota.
    pub(crate) is_over_relay_quota: bool,
    /// Whether the server's response to a ping is overdue.
    pub(crate) is_server_overdue: bool,
    /// A limit of a relay, and the time until which it is the likely cause of failed attempts.
    pub(crate) relay_limit: Option<(Limit, Instant)>,
    pub(crate) relay_quota_lifted_at: Option<Instant>,
    /// The node is dormant or suspended.
    pub(crate) is_resting: bool,
    /// Whether the node runs in a web browser.
    pub(crate) is_page: bool,
    /// Whether the node has joined on its current control connection.
    pub(crate) has_session: bool,
    /// Set while the node waits for stale NAT entries to expire.
    pub(crate) quiet: Option<QuietPeriod>,
    /// The effective network that the application was last told about.
    reported_network: Option<EffectiveNetwork>,
    last_allocation: u32,
    last_stream: u32,
    outputs: VecDeque<Output>,
    sent: RecentDestinations,
}

/// The addresses that the main socket has sent to lately: a packet from one of them is not unsolicited. Data needs no entry of its
/// own, since checks keep its path.
#[derive(Debug, Default)]
struct RecentDestinations {
    expiries: Timers<IpAddr>,
    len: usize,
    /// Set when addresses were evicted: until this time, any address may have been a destination.
    lost_until: Option<Instant>,
}

/// The number of addresses to remember, in addition to one for each of `max_peers`.
const MAX_DESTINATIONS: usize = 1_024;
const DESTINATION_LIFETIME: Duration = Duration::from_millis(UNSOLICITED_MS);

impl RecentDestinations {
    fn note(&mut self, now: Instant, ip: IpAddr, max_peers: usize) {
        while self.expiries.pop_due(now).is_some() {
            self.len -= 1;
        }

        let is_new = self.expiries.get(&ip).is_none();
        if is_new && self.len >= MAX_DESTINATIONS.saturating_add(max_peers) {
            self.lost_until = Some(now + DESTINATION_LIFETIME);
        } else {
            self.len += usize::from(is_new);
            self.expiries.set(ip, Some(now + DESTINATION_LIFETIME));
        }
    }

    fn contains(&self, now: Instant, ip: IpAddr) -> bool {
        self.lost_until.is_some_and(|until| now < until)
            || self.expiries.get(&ip).is_some_and(|until| now < until)
    }
}

impl Env {
    pub(crate) fn new(config: Config, seed: [u8; 32]) -> Self {
        let rng = ChaCha20Rng::from_seed(seed);
        Self {
            config,
            max_peers: DEFAULT_MAX_PEERS,
            counters: Counters::default(),
            rng,
            instance: None,
            keepalive: Keepalive::default(),
            health: Health::default(),
            double_nat: None,
            route: Route::default(),
            pass: None,
            verifier: None,
            has_rules: false,
            is_over_relay_quota: false,
            is_server_overdue: false,
            relay_limit: None,
            relay_quota_lifted_at: None,
            is_resting: false,
            is_page: false,
            has_session: false,
            quiet: None,
            reported_network: None,
            last_allocation: 0,
            last_stream: 0,
            outputs: VecDeque::new(),
            sent: RecentDestinations::default(),
        }
    }

    /// The user insists on a PRIVATE cluster: nothing may leave the private network.
    pub(crate) fn is_private_only(&self) -> bool {
        self.config.expect == Some(ClusterNetwork::Private)
    }

    /// Only the home server knows rules and passes, so nobody else may admit or introduce this node.
    pub(crate) fn needs_home(&self) -> bool {
        self.has_rules || self.pass.is_some()
    }

    pub(crate) fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub(crate) fn pop(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) fn send(&mut self, message: ClientMessage) {
        self.push(Output::SendControl(message));
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.push(Output::Event(event));
    }

    /// Emits an event if the cluster's effective network has changed.
    pub(crate) fn report_network(&mut self, effective: EffectiveNetwork) {
        if self.reported_network.replace(effective).is_some_and(|reported| reported != effective) {
            self.event(Event::ClusterChanged { effective });
        }
    }

    pub(crate) fn transmit_main(&mut self, now: Instant, to: SocketAddr, payload: Vec<u8>) {
        self.transmit(now, Socket::Main, to, payload, None);
    }

    /// Sends from any socket.
    pub(crate) fn transmit(
        &mut self,
        now: Instant,
        socket: Socket,
        to: SocketAddr,
        payload: Vec<u8>,
        ttl: Option<u8>,
    ) {
        if socket == Socket::Main && self.quiet.as_mut().is_some_and(|quiet| quiet.suppresses(now, to)) {
            return;
        }

        if matches!(socket, Socket::Main | Socket::Extra(_)) {
            self.sent.note(now, to.ip(), self.max_peers);
        }
        self.push(Output::Transmit { socket, to, payload, ttl });
    }

    pub(crate) fn transmit_probe(&mut self, to: SocketAddr, payload: Vec<u8>) {
        self.push(Output::Transmit { socket: Socket::Probe, to, payload, ttl: None });
    }

    /// False if it is certain that the main socket has sent nothing there lately.
    pub(crate) fn may_have_sent(&self, now: Instant, ip: IpAddr) -> bool {
        self.sent.contains(now, ip)
    }

    pub(crate) fn allocation_id(&mut self) -> AllocationId {
        self.last_allocation = self.last_allocation.wrapping_add(1);
        AllocationId(self.last_allocation)
    }

    pub(crate) fn stream_id(&mut self) -> StreamId {
        self.last_stream = self.last_stream.wrapping_add(1);
        StreamId(self.last_stream)
    }

    pub(crate) fn transaction_id(&mut self) -> TransactionId {
        TransactionId::random(&mut self.rng)
    }

    pub(crate) fn random<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }
}

/// The server's clock, known at an instant and carried on from there: nodes judge expiries by it,
/// since their own wall clocks may be wrong.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ServerClock {
    pub(crate) at: Instant,
    pub(crate) unix_ms: u64,
}

/// If a certificate's time differs from the clock by this many seconds, the server's clock was set meanwhile, or this machine has
/// slept.
const CLOCK_STEP_S: u64 = 5;

impl ServerClock {
    /// Returns this clock synchronised with the server's time `unix_s`. An offset below [`CLOCK_STEP_S`] is ignored.
    pub(crate) fn synced(self, now: Instant, unix_s: u64) -> Self {
        let is_right = self.unix_s(now).abs_diff(unix_s) < CLOCK_STEP_S;
        if is_right { self } else { Self { at: now, unix_ms: unix_s.saturating_mul(1000) } }
    }

    pub(crate) fn unix_s(self, now: Instant) -> u64 {
        self.unix_ms(now) / 1000
    }

    pub(crate) fn unix_ms(self, now: Instant) -> u64 {
        self.unix_ms.saturating_add(millis(now.saturating_duration_since(self.at)))
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

pub(crate) fn whole_seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_secs()).unwrap_or(u32::MAX)
}
