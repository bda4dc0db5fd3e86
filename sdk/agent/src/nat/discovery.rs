//! NAT behavior discovery (RFC 5780), run from a dedicated socket.
//!
//! Discovery uses a fresh port so that the NAT has no existing state for the server's alternate
//! address. The filtering tests run first. They all send to the primary address, so they can run
//! concurrently without affecting each other. The mapping tests must come afterward because they
//! send to the alternate address. If the mapping depends on the destination, additional sockets are
//! opened to learn how the NAT allocates ports ([`super::allocator`]).
//!
//! The filtering tests have a side effect: their responses reach the NAT before the node has sent
//! anything to the addresses they come from. Some NATs drop these responses but still create state
//! for them. When the node later sends to one of those addresses, the NAT picks a different
//! external port, which makes it look symmetric. To avoid this false positive, discovery ignores
//! mappings that differ only for those addresses. A symmetric NAT produces the same pattern if the
//! server has only one address, or if the NAT happens to pick one port twice. Fresh sockets
//! therefore repeat the mapping tests until the result is certain ([`evaluation`]).
//!
//! A NAT that allocates from a block of ports may or may not reuse a port for several destinations.
//! The initial sample of mappings is too small to tell, since duplicates are rare even if ports
//! are reused. To find out, discovery keeps opening sockets one at a time after reporting its
//! result. It stops when two mappings share a port, or when the sample is large enough to make port
//! reuse very unlikely.
//!
//! The server may hint that the NAT is symmetric, based on a report from another node behind it. In
//! that case, the order is reversed: the mapping tests run first, so that the port allocation can
//! be reported without waiting for the filtering tests to time out. Filtering is then tested from
//! the last of the new sockets. If the hint turns out to be wrong, discovery restarts in the normal
//! order, so no result depends on the hint.
//!
//! The last step is to trace the route to the server ([`crate::route`]).
//!
//! If the server lacks the addresses a test requires, the corresponding fields of the result remain
//! `None`.

mod evaluation;

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::{ClientMessage, StunServer};
use meetpoint_proto::{Allocator, Mapping, NatBehavior, SortedMap};
use web_time::{Duration, Instant};

use super::allocator;
use crate::api::{Event, Output};
use crate::env::{Env, whole_seconds};
use crate::network::Network;
use crate::stun::{self, Class, Datagram, TransactionId};

/// When copies of a test's request are sent, counted from the first. Silence is an answer here, so
/// it has to be trusted: at 25 % loss each way five copies leave 2 % for a wrong one.
const SEND_SCHEDULE_MS: [u64; 5] = [0, 80, 180, 300, 420];
/// Bounds on the time after which silence counts, from the last copy of a request: three round trips.
const SILENCE_TIMEOUT_RANGE: (Duration, Duration) =
    (Duration::from_millis(200), Duration::from_millis(1_500));
/// The round trip that is assumed until one was measured.
const ASSUMED_RTT: Duration = Duration::from_millis(500);
/// Timeout for the shell to open the socket.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Sockets besides the first that show how ports are chosen: with four destinations sixteen mappings in a row, of
/// which all but the ends of a block can be told.
const ALLOCATOR_SOCKETS: usize = 3;
/// A block is sampled until this many repeated ports are expected, if the NAT reuses ports: seeing none then has a chance of 1 in
/// 150. For a block of 1,024 ports that takes about an eighth of the block.
const EXPECTED_REPEATS: usize = 5;
/// The maximum number of mappings for sampling a block. A block that needs more is large enough.
const MAX_BLOCK_MAPPINGS: usize = 180;
/// All mappings of one socket, in the order in which the NAT is asked for them.
const DESTINATIONS: [Test; 4] = [Test::Baseline, Test::ToOtherIp, Test::ToOtherBoth, Test::ToOtherPort];

/// The tests of a NAT's behavior.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Test {
    /// Is there an answer at all, and what is the mapping towards the primary address?
    Baseline,
    /// Does an answer from an address get in to which nothing was sent?
    FromOtherIp,
    /// Does an answer get in from another port of the address that was asked?
    FromOtherPort,
    /// The mapping towards the alternate address and the main port.
    ToOtherIp,
    /// The mapping towards the alternate address and the alternate port.
    ToOtherBoth,
    /// The mapping towards the primary address and the alternate port.
    ToOtherPort,
    /// Does a packet to the own external address come back?
    Hairpin,
}

/// The result of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// An answer with this mapping.
    Mapped(SocketAddr),
    /// Silence.
    Silent,
    /// The server can't do this test.
    Unsupported,
}

#[derive(Debug)]
struct Running {
    id: TransactionId,
    started: Instant,
    last_sent: Instant,
    sent: usize,
}

impl Running {
    /// When to send the next copy, or to take silence for an answer.
    fn deadline(&self, grace: Duration) -> Instant {
        match SEND_SCHEDULE_MS.get(self.sent) {
            Some(offset_ms) => self.started + Duration::from_millis(*offset_ms),
            // On a busy machine, the last copy may have been sent much later than scheduled.
            None => self.last_sent + grace,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Opening {
        give_up: Instant,
    },
    Filtering,
    Mapping,
    /// More mappings, from a further socket.
    Ports,
    Done,
}

/// One run of the NAT behavior discovery.
#[derive(Debug)]
pub(crate) struct Discovery {
    server: StunServer,
    phase: Phase,
    /// The local port of the first socket.
    local_port: Option<u16>,
    /// Further sockets asked for.
    more_sockets: usize,
    running: SortedMap<Test, Running>,
    outcomes: SortedMap<Test, Outcome>,
    rtt: Option<Duration>,
    /// The address under which the internet sees the first socket, if a NAT has given it.
    external: Option<IpAddr>,
    /// The behavior that the first socket has shown.
    found: NatBehavior,
    /// External ports in the order in which they were given.
    ports: Vec<u16>,
    /// Pairs of mappings of two sockets to two destinations.
    pairs: usize,
    /// The two mappings of some pair had the same port.
    has_repeats: bool,
    /// The behavior that was reported last.
    reported: Option<NatBehavior>,
    /// The NAT is said to be symmetric.
    is_hinted: bool,
    /// The number of fresh sockets that must still show a stable mapping before `found` is valid.
    confirmations_left: usize,
    /// The mapping behavior according to [other observers](super::observations). It applies if the
    /// server's own addresses cannot decide.
    pub(super) observed: Option<Mapping>,
}

impl Discovery {
    /// Asks for the socket. The server's addresses must be resolved. `hint` is what another node has found.
    pub(crate) fn new(env: &mut Env, now: Instant, server: StunServer, hint: Option<NatBehavior>) -> Self {
        let mut discovery = Self::asleep(server);
        discovery.is_hinted = hint.and_then(|hint| hint.mapping).is_some_and(Mapping::is_symmetric);
        discovery.open(env, now);
        discovery
    }

    fn asleep(server: StunServer) -> Self {
        Self {
            server,
            phase: Phase::Done,
            local_port: None,
            more_sockets: 0,
            running: SortedMap::default(),
            outcomes: SortedMap::default(),
            rtt: None,
            external: None,
            found: NatBehavior::default(),
            ports: Vec::new(),
            pairs: 0,
            has_repeats: false,
            reported: None,
            is_hinted: false,
            confirmations_left: 0,
            observed: None,
        }
    }

    fn open(&mut self, env: &mut Env, now: Instant) {
        env.push(Output::OpenProbe { ipv6: self.server.primary.is_ipv6() });
        self.phase = Phase::Opening { give_up: now + OPEN_TIMEOUT };
    }

    pub(crate) fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    /// Whether the discovery found all that the server's addresses allow to find.
    pub(crate) fn is_complete(&self) -> bool {
        let NatBehavior { mapping, filtering, early_inbound, .. } = self.found;
        if self.server.alternate.is_none() {
            return mapping.is_some() || early_inbound.is_some();
        }

        mapping.is_some() && (filtering.is_some() || self.server.alternate_port.is_none())
    }

    /// Returns the measured or assumed mapping behavior, as soon as there is one.
    pub(crate) fn mapping_found(&self) -> Option<Mapping> {
        let is_assumed = self.found.is_mapping_assumed() && self.confirmations_left == 0;
        self.found.mapping.or(is_assumed.then_some(Mapping::EndpointIndependent))
    }

    /// The behavior that was found, and the server's address that was asked first.
    pub(crate) fn found(&self) -> (NatBehavior, SocketAddr) {
        (self.found, self.server.primary)
    }

    /// At most four tests run at once, so scanning them is cheap.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::Opening { give_up } => Some(give_up),
            Phase::Done => None,
            Phase::Filtering | Phase::Mapping | Phase::Ports => {
                self.running.values().map(|test| test.deadline(self.grace())).min()
            }
        }
    }

    /// The socket is there, on this port; or there is none.
    pub(crate) fn opened(&mut self, env: &mut Env, now: Instant, port: Option<u16>) {
        if !matches!(self.phase, Phase::Opening { .. }) {
            return;
        }
        if self.more_sockets > 0 {
            let is_last = self.more_sockets == ALLOCATOR_SOCKETS;
            self.phase = if self.is_hinted && is_last { Phase::Filtering } else { Phase::Ports };
            return match port {
                Some(_) if self.phase == Phase::Filtering => self.start(env, now, &self.filter_tests()),
                Some(_) => self.start(env, now, &self.destinations()),
                None => self.conclude(env),
            };
        }
        if port.is_none() {
            self.phase = Phase::Done;
            return;
        }
        self.local_port = port;
        let tests = if self.is_hinted { self.destinations() } else { self.filter_tests() };
        self.phase = if self.is_hinted { Phase::Mapping } else { Phase::Filtering };
        self.start(env, now, &tests);
    }

    fn filter_tests(&self) -> Vec<Test> {
        let mut tests = vec![Test::Baseline];
        tests.extend(self.server.alternate.map(|_| Test::FromOtherIp));
        tests.extend(self.server.alternate_port.map(|_| Test::FromOtherPort));
        tests
    }

    pub(crate) fn handle_timeout(&mut self, env: &mut Env, network: &Network, now: Instant) {
        if let Phase::Opening { give_up } = self.phase
            && give_up <= now
        {
            return if self.more_sockets > 0 { self.conclude(env) } else { self.stop(env) };
        }
        let grace = self.grace();
        let due: Vec<Test> = self
            .running
            .iter()
            .filter(|(_, running)| running.deadline(grace) <= now)
            .map(|(test, _)| *test)
            .collect();
        for test in due {
            let Some(running) = self.running.get_mut(&test) else { continue };
            if running.sent < SEND_SCHEDULE_MS.len() {
                running.sent += 1;
                running.last_sent = now;
                let id = running.id;
                self.transmit(env, test, id);
            } else {
                self.settle(test, Outcome::Silent);
            }
        }
        self.advance(env, network, now);
    }

    pub(crate) fn handle(
        &mut self,
        env: &mut Env,
        network: &Network,
        now: Instant,
        source: SocketAddr,
        datagram: &Datagram<'_>,
    ) {
        let found = self.running.iter().find(|(_, running)| running.id == datagram.id());
        let Some((&test, running)) = found else {
            env.counters.unsolicited += 1;
            return;
        };
        let rtt = now.saturating_duration_since(running.started);
        if test == Test::Hairpin {
            if datagram.class() == Class::Request {
                self.settle(test, Outcome::Mapped(source));
                self.advance(env, network, now);
            }
            return;
        }
        let outcome = match (datagram.class(), datagram.mapped()) {
            (Class::Success, Some(mapped)) if self.is_from_where_asked(test, source) => {
                Outcome::Mapped(mapped)
            }
            (Class::Success | Class::Error, _) => Outcome::Unsupported,
            (Class::Request | Class::Indication, _) => return,
        };
        if matches!(outcome, Outcome::Mapped(_)) {
            // Keep the minimum: a retransmission can only inflate the measured round trip.
            self.rtt = Some(self.rtt.map_or(rtt, |known| known.min(rtt)));
        }
        self.settle(test, outcome);
        if let (Phase::Filtering, Test::Baseline, Outcome::Mapped(mapped)) = (self.phase, test, outcome)
            && self.more_sockets == 0
            && !network.has_ip(mapped.ip())
            && addr::classify(mapped.ip()) == AddressClass::Public
        {
            self.start(env, now, &[Test::Hairpin]);
        }
        self.advance(env, network, now);
    }

    /// A server that ignores CHANGE-REQUEST would make every NAT look open.
    fn is_from_where_asked(&self, test: Test, source: SocketAddr) -> bool {
        let primary = self.server.primary;
        match test {
            Test::Baseline => source == primary,
            Test::FromOtherIp => Some(source.ip()) == self.server.alternate,
            Test::FromOtherPort => {
                source.ip() == primary.ip() && Some(source.port()) == self.server.alternate_port
            }
            Test::ToOtherIp | Test::ToOtherBoth | Test::ToOtherPort => self.target(test) == Some(source),
            Test::Hairpin => false,
        }
    }

    fn target(&self, test: Test) -> Option<SocketAddr> {
        let (primary, ip) = (self.server.primary, self.server.alternate);
        let port = self.server.alternate_port;
        match test {
            Test::Baseline | Test::FromOtherIp | Test::FromOtherPort => Some(primary),
            Test::ToOtherIp => Some(SocketAddr::new(ip?, primary.port())),
            Test::ToOtherBoth => Some(SocketAddr::new(ip?, port?)),
            Test::ToOtherPort => Some(SocketAddr::new(primary.ip(), port?)),
            Test::Hairpin => self.mapped(Test::Baseline),
        }
    }

    fn destinations(&self) -> Vec<Test> {
        DESTINATIONS.into_iter().filter(|test| self.target(*test).is_some()).collect()
    }

    fn start(&mut self, env: &mut Env, now: Instant, tests: &[Test]) {
        for &test in tests {
            let id = env.transaction_id();
            self.running.insert(test, Running { id, started: now, last_sent: now, sent: 1 });
            self.transmit(env, test, id);
        }
    }

    fn transmit(&self, env: &mut Env, test: Test, id: TransactionId) {
        let Some(to) = self.target(test) else { return };
        let payload = match test {
            // With an alternate port the answer is to differ in both, as RFC 5780's test II.
            Test::FromOtherIp => stun::binding_changed(id, true, self.server.alternate_port.is_some()),
            Test::FromOtherPort => stun::binding_changed(id, false, true),
            Test::Baseline | Test::ToOtherIp | Test::ToOtherBoth | Test::ToOtherPort | Test::Hairpin => {
                stun::binding(id)
            }
        };
        env.transmit_probe(to, payload);
    }

    fn settle(&mut self, test: Test, outcome: Outcome) {
        self.running.remove(&test);
        self.outcomes.insert(test, outcome);
    }

    /// Goes on once all tests of a phase are settled. Without a baseline nothing can be told.
    fn advance(&mut self, env: &mut Env, network: &Network, now: Instant) {
        if !self.running.is_empty() {
            return;
        }
        let baseline = self.mapped(Test::Baseline);
        match (self.phase, baseline) {
            // The hint was right, and the last socket's filter is known now.
            (Phase::Filtering, _) if self.more_sockets > 0 => {
                self.found.filtering = baseline.and_then(|_| self.filtering());
                self.phase = Phase::Ports;
                self.start_mapping(env, now);
                if self.running.is_empty() {
                    self.next_socket(env, now);
                }
            }
            (Phase::Mapping, Some(_))
                if self.is_hinted && !self.mapping(network).is_some_and(Mapping::is_symmetric) =>
            {
                self.start_over(env, now);
            }
            (Phase::Filtering, Some(mapped)) if !network.has_ip(mapped.ip()) => {
                self.phase = Phase::Mapping;
                self.start_mapping(env, now);
                if self.running.is_empty() {
                    self.judge(env, network, now);
                }
            }
            (Phase::Filtering | Phase::Mapping, Some(_)) => self.judge(env, network, now),
            (Phase::Filtering | Phase::Mapping, None) => self.stop(env),
            (Phase::Ports, _) if self.confirmations_left > 0 => {
                self.confirm_mapping(env, network, now);
            }
            (Phase::Ports, _) => self.next_socket(env, now),
            (Phase::Opening { .. } | Phase::Done, _) => {}
        }
    }

    /// Starts the mapping tests towards all destinations that this socket has not asked yet.
    fn start_mapping(&mut self, env: &mut Env, now: Instant) {
        let mut tests = self.destinations();
        tests.retain(|test| *test != Test::Baseline);
        self.start(env, now, &tests);
    }

    /// The hint was wrong: a fresh socket, and the usual order.
    fn start_over(&mut self, env: &mut Env, now: Instant) {
        self.is_hinted = false;
        self.reopen(env, now);
    }

    /// Replaces the socket with a fresh one.
    fn reopen(&mut self, env: &mut Env, now: Instant) {
        self.outcomes.clear();
        env.push(Output::CloseProbe);
        self.open(env, now);
    }

    /// Evaluates the tests of the first socket.
    fn judge(&mut self, env: &mut Env, network: &Network, now: Instant) {
        self.external =
            self.mapped(Test::Baseline).map(|mapped| mapped.ip()).filter(|ip| !network.has_ip(*ip));
        (self.found, self.confirmations_left) = self.evaluate(network);

        if self.confirmations_left > 0 {
            self.next_confirmation(env, now);
        } else if self.found.mapping.is_some_and(Mapping::is_symmetric) {
            self.next_socket(env, now);
        } else {
            self.conclude(env);
        }
    }

    /// Evaluates the mapping tests of a socket that has received no early packets. If its mappings
    /// differ, the NAT is symmetric.
    fn confirm_mapping(&mut self, env: &mut Env, network: &Network, now: Instant) {
        let mapping = self.mapping(network);
        if mapping.is_some_and(Mapping::is_symmetric) {
            self.found = NatBehavior { mapping, filtering: self.found.filtering, ..NatBehavior::default() };
            self.confirmations_left = 0;
            return self.next_socket(env, now);
        }

        if self.is_moved(Test::ToOtherPort) == Some(false) {
            self.confirmations_left -= 1;
        }
        if self.confirmations_left == 0 || self.more_sockets == ALLOCATOR_SOCKETS {
            self.conclude(env);
        } else {
            self.next_confirmation(env, now);
        }
    }

    /// Repeats the mapping tests from a fresh socket.
    fn next_confirmation(&mut self, env: &mut Env, now: Instant) {
        self.record_ports();
        self.more_sockets += 1;
        self.reopen(env, now);
    }

    /// Adds this socket's external ports to the sample that shows how the NAT allocates ports.
    fn record_ports(&mut self) {
        let mut ports: Vec<u16> = Vec::new();
        for mapped in DESTINATIONS.into_iter().filter_map(|test| self.mapped(test)) {
            if !ports.contains(&mapped.port()) {
                ports.push(mapped.port());
            }
        }
        let destinations = self.destinations().len();
        self.pairs += ports.len() * self.ports.len() * destinations.saturating_sub(1) / destinations.max(1);
        self.has_repeats |= ports.iter().any(|port| self.ports.contains(port));
        self.ports.append(&mut ports);
    }

    /// Records this socket's ports, and requests another socket if there is more to learn.
    fn next_socket(&mut self, env: &mut Env, now: Instant) {
        self.record_ports();
        if self.more_sockets == ALLOCATOR_SOCKETS {
            self.report(env);
        }

        let mappings = (self.more_sockets + 1) * self.destinations().len();
        let is_in_doubt =
            || matches!(self.allocator(), Some(Allocator::Block { .. })) && self.reuse().is_none();
        if self.more_sockets >= ALLOCATOR_SOCKETS && (mappings >= MAX_BLOCK_MAPPINGS || !is_in_doubt()) {
            return self.conclude(env);
        }
        self.more_sockets += 1;
        if self.is_hinted && self.more_sockets == ALLOCATOR_SOCKETS {
            let allocator = allocator::of(&self.ports);
            env.send(ClientMessage::Behavior { behavior: NatBehavior { allocator, ..self.found } });
        }
        self.reopen(env, now);
    }

    fn conclude(&mut self, env: &mut Env) {
        if self.confirmations_left > 0 {
            self.found = NatBehavior { filtering: self.found.filtering, ..NatBehavior::default() };
        }

        self.report(env);
        let id = env.transaction_id();
        if let Some(question) = env.route.ask(id, self.server.primary, self.external) {
            env.push(question);
        }
        self.stop(env);
    }

    /// Reports the behavior found so far, if it has changed.
    fn report(&mut self, env: &mut Env) {
        let allocator = self.allocator();
        let is_block = matches!(allocator, Some(Allocator::Block { .. }));
        let port_reuse = self.reuse().filter(|_| is_block);
        let lifetime_s = env.keepalive.lifetime().map(whole_seconds);
        let (double_nat, depth) = (env.double_nat, env.route.depth());
        let behavior = NatBehavior { allocator, port_reuse, lifetime_s, double_nat, depth, ..self.found };
        self.found = behavior;
        if self.reported.replace(behavior) != Some(behavior) {
            env.send(ClientMessage::Behavior { behavior });
            env.event(Event::Behavior(behavior));
        }
    }

    fn allocator(&self) -> Option<Allocator> {
        if self.found.mapping.is_some_and(Mapping::is_symmetric) {
            allocator::of(&self.ports)
        } else {
            self.found.allocator
        }
    }

    /// Whether a port serves several destinations. One socket's mappings don't show that if the NAT looks at only a part of the
    /// destination, so the mappings of different sockets are compared. Two mappings towards one destination never share a port.
    fn reuse(&self) -> Option<bool> {
        let (first, last) = (self.ports.iter().min()?, self.ports.iter().max()?);
        let is_enough = self.pairs >= EXPECTED_REPEATS * (usize::from(last - first) + 1);
        if self.has_repeats { Some(true) } else { is_enough.then_some(false) }
    }

    pub(crate) fn stop(&mut self, env: &mut Env) {
        if self.phase != Phase::Done {
            env.push(Output::CloseProbe);
        }
        self.phase = Phase::Done;
        self.running.clear();
    }

    fn mapped(&self, test: Test) -> Option<SocketAddr> {
        match self.outcomes.get(&test)? {
            Outcome::Mapped(addr) => Some(*addr),
            Outcome::Silent | Outcome::Unsupported => None,
        }
    }

    fn grace(&self) -> Duration {
        (self.rtt.unwrap_or(ASSUMED_RTT) * 3).clamp(SILENCE_TIMEOUT_RANGE.0, SILENCE_TIMEOUT_RANGE.1)
    }
}

#[cfg(test)]
mod tests;
