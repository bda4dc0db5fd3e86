//! Schedules port guessing for a hole punching plan ([`super::plan`]): which socket sends to which
//! port, and when.
//!
//! A guess is an ordinary connectivity check, sent to a port that the peer's NAT may have assigned
//! but that the server has not observed. Guesses are sent to a single observed
//! IP address, within the port range the server specified when it introduced the nodes. Ports are
//! visited in a seeded pseudorandom order that covers every port before repeating any.
//!
//! This module only computes the schedule. [`super::guess_pace`] sets the rate, the driver owns the
//! sockets, and [`super::checks`] sends the packets.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::wire::PortWindow;
use meetpoint_proto::{Allocator, NatBehavior};
use web_time::{Duration, Instant};

use super::guess_pace::{GUESS_INTERVAL, GuessPace, Job};
use super::plan::{self, GUESSED_PORTS, Plan};
use crate::api::{Base, CandidatePair};

/// No NAT gives out a well-known port, whatever a ticket says.
const FIRST_PORT: u16 = 1_024;
/// How often all flows are gone through: a lost packet is made good by another round.
const GUESS_ROUNDS: u32 = 2;
/// How far apart the two sides may start. Where the peer's packets only open its NAT, because they would come too
/// early here, this side guesses when all of them are sent.
const MAX_START_SKEW: Duration = Duration::from_millis(60);

/// How long the side that has opened this many sockets stays silent while the peer guesses. If an early packet has moved one
/// mapping of a kernel NAT, the NAT goes on from the new port. So a single check that arrives before the guess at its source moves
/// all later guesses to other ports.
pub(super) fn guessed_after(sockets: u16) -> Duration {
    GUESS_INTERVAL * sockets.into() + MAX_START_SKEW * 2
}

/// The facts about both NATs that the guesses follow from.
pub(super) struct Setting<'a> {
    /// The behavior of this node's NAT.
    pub(super) own: &'a NatBehavior,
    /// The behavior of the peer's NAT.
    pub(super) peer: &'a NatBehavior,
    /// The ports that the ticket allows to guess.
    pub(super) window: Option<PortWindow>,
    /// Where the peer was observed.
    pub(super) observed: SocketAddr,
}

/// One guess.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Flow {
    pub(super) pair: CandidatePair,
    /// The packet is to open this node's NAT, and must not reach the peer's.
    pub(super) is_opener: bool,
}

/// The schedule of one side's guesses.
#[derive(Debug)]
pub(super) struct Guesses {
    /// Extra sockets: the first, and how many; none stands for the main socket.
    first_socket: u16,
    sockets: u16,
    ip: IpAddr,
    /// Ports: the first, the distance between two, how many, and in which order.
    first_port: u16,
    step: u16,
    ports: u32,
    stride: u32,
    offset: u32,
    openers: bool,
    /// The number of flows that earlier tickets have created, and that this one sends last.
    skipped: u32,
    sent: u32,
    total: u32,
    /// The number of flows that the plan requires, even if there are too few sockets for them.
    planned_flows: u32,
    /// The earliest time of the next guess, and whether it has been reserved.
    next: Instant,
    has_slot: bool,
}

impl Guesses {
    /// The schedule of a plan that needs one, and how many sockets it needs. `None` for the others, and if the ticket
    /// names no window.
    pub(super) fn new(plan: Plan, setting: &Setting<'_>, start: Instant, seed: u64) -> Option<Self> {
        let &Setting { own, peer, observed, .. } = setting;
        let observed_only = Self {
            first_socket: 0,
            sockets: 0,
            ip: observed.ip(),
            first_port: observed.port(),
            step: 0,
            ports: 1,
            stride: 1,
            offset: 0,
            openers: false,
            skipped: 0,
            sent: 0,
            total: 0,
            planned_flows: 0,
            next: start,
            has_slot: false,
        };
        let mut guesses = match plan {
            Plan::Checks | Plan::Relay(_) => return None,
            Plan::Spread { sockets } => {
                Self { sockets, openers: peer.early_inbound == Some(true), ..observed_only }
            }
            Plan::Guess { ports } => {
                let is_sequence = matches!(peer.allocator, Some(Allocator::Sequential { .. }));
                let mut guesses = observed_only.among(setting, ports)?;
                if let Plan::Spread { sockets } = plan::plan(Some(peer), Some(own))
                    && own.early_inbound == Some(true)
                {
                    guesses.next += GUESS_INTERVAL * sockets.into() + MAX_START_SKEW;
                    // The first ports of a sequence may have sent early packets under an older
                    // ticket. Guessing one of those would move this node's mapping.
                    guesses.offset = u32::from(sockets - 1);
                }
                if is_sequence { guesses } else { guesses.shuffled(seed) }
            }
            Plan::Cross { sockets } => {
                let middle = Self { sockets, ..observed_only }.among(setting, sockets)?;
                let port = middle.port(u32::from(sockets / 2));
                Self { first_port: port, ports: 1, ..middle }
            }
            Plan::Grid { sockets, ports } => {
                Self { sockets, ..observed_only }.among(setting, ports)?.shuffled(seed)
            }
        };
        // Openers are sent once; two blocks take the whole life of a ticket.
        let is_once = guesses.openers || matches!(plan, Plan::Grid { .. });
        guesses.planned_flows = guesses.flows();
        guesses.total = guesses.flows() * if is_once { 1 } else { GUESS_ROUNDS };
        Some(guesses)
    }

    /// Makes a schedule that targets a single port send to `port` as well.
    pub(super) fn with_second_port(self, port: u16) -> Self {
        let first_port = self.first_port.min(port);
        let step = self.first_port.abs_diff(port);
        Self {
            first_port,
            step,
            ports: 2,
            total: self.total * 2,
            planned_flows: self.planned_flows * 2,
            ..self
        }
    }

    /// Restricts the guesses to the first ports of the window, which may have fewer than asked for.
    fn among(self, setting: &Setting<'_>, most: u16) -> Option<Self> {
        let mut window = setting.window?;
        window.first = window.first.max(FIRST_PORT);
        if window.first > window.last {
            return None;
        }
        let step = match setting.peer.allocator {
            Some(Allocator::Sequential { delta, .. }) => delta.max(1),
            _ => 1,
        };
        // If the NAT chooses among all ports, none is more likely than others, so the guesses are drawn from all.
        let is_anywhere = setting.peer.allocator == Some(Allocator::Random);
        let most = if is_anywhere { u32::from(u16::MAX) } else { u32::from(most.min(GUESSED_PORTS)) };
        let ports = (u32::from(window.last - window.first) / u32::from(step) + 1).min(most);
        Some(Self { ip: window.ip, first_port: window.first, step, ports, ..self })
    }

    /// Any stride that shares no divisor with the number of ports visits all of them.
    fn shuffled(self, seed: u64) -> Self {
        let ports = self.ports;
        let mut stride = seed as u32 % ports + 1;
        while gcd(stride, ports) != 1 {
            stride = stride % ports + 1;
        }
        Self { stride, offset: (seed >> 32) as u32 % ports, ..self }
    }

    fn flows(&self) -> u32 {
        self.ports.min(GUESSED_PORTS.into()) * u32::from(self.sockets.max(1))
    }

    /// The number of extra sockets that the schedule needs.
    pub(super) fn sockets(&self) -> u16 {
        self.sockets
    }

    /// Returns whether both schedules do the same job, apart from their order.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let job = |guesses: &Self| (guesses.ip, guesses.first_port, guesses.ports, guesses.planned_flows);
        job(self) == job(other)
    }

    /// Continues where earlier tickets have stopped, after creating this many flows.
    pub(super) fn resume(&mut self, created_flows: u32) {
        self.skipped = created_flows;
    }

    /// Assigns the sockets, which may be fewer than the plan needs.
    pub(super) fn set_sockets(&mut self, first: u16, count: u16) {
        self.first_socket = first;
        self.opened(first, count);
    }

    /// Notes how many of the sockets are open.
    pub(super) fn opened(&mut self, first: u16, sockets: u16) {
        if first != self.first_socket || sockets >= self.sockets {
            return;
        }

        let rounds = self.total / self.flows();
        self.sockets = sockets;
        self.total = self.flows() * rounds;
        if sockets == 0 {
            self.stop();
        }
    }

    /// Stops guessing.
    pub(super) fn stop(&mut self) {
        self.total = 0;
        self.planned_flows = 0;
    }

    pub(super) fn created_flows(&self) -> u32 {
        self.sent.min(self.flows())
    }

    pub(super) fn planned_flows(&self) -> u32 {
        self.planned_flows
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        (self.sent < self.total).then_some(self.next)
    }

    /// The next guess, if it is due.
    pub(super) fn next_due(&mut self, now: Instant, pace: &mut GuessPace) -> Option<Flow> {
        if !self.has_slot && self.deadline()? <= now {
            self.reserve(now, pace);
        }
        if now < self.deadline()? {
            return None;
        }

        let pair = self.pair(self.skipped.wrapping_add(self.sent) % self.flows());
        self.sent += 1;
        self.has_slot = false;

        Some(Flow { pair, is_opener: self.openers })
    }

    fn pair(&self, number: u32) -> CandidatePair {
        let ports = self.ports.min(GUESSED_PORTS.into());
        let socket = number / ports;

        let base = match self.sockets {
            0 => Base::Main,
            _ => Base::Extra(self.first_socket.wrapping_add(socket as u16)),
        };
        CandidatePair { base, remote: SocketAddr::new(self.ip, self.port(number % ports)) }
    }

    fn reserve(&mut self, now: Instant, pace: &mut GuessPace) {
        if let Err(retry_at) = pace.add_flow(now, Job { first: self.pair(0), flows: self.flows() }) {
            self.next = retry_at;
            return;
        }

        self.next = pace.reserve(now, self.next);
        self.has_slot = true;
    }

    fn port(&self, place: u32) -> u16 {
        let at = (u64::from(self.offset) + u64::from(place) * u64::from(self.stride)) % u64::from(self.ports);
        let port = u64::from(self.first_port) + at * u64::from(self.step);
        u16::try_from(port).unwrap_or(u16::MAX)
    }
}

fn gcd(a: u32, b: u32) -> u32 {
    if b == 0 { a } else { gcd(b, a % b) }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use meetpoint_proto::Mapping;

    use super::*;
    use crate::testing::start_of_time;

    const SEED: u64 = 0x0123_4567_89ab_cdef;

    fn flows(plan: Plan, allocator: Allocator, window: (u16, u16)) -> Vec<(Instant, CandidatePair)> {
        let behavior = NatBehavior {
            mapping: Some(Mapping::AddressAndPortDependent),
            allocator: Some(allocator),
            ..NatBehavior::default()
        };
        let ip: IpAddr = [20, 0, 0, 7].into();
        let setting = Setting {
            own: &behavior,
            peer: &behavior,
            window: Some(PortWindow { ip, first: window.0, last: window.1 }),
            observed: SocketAddr::new(ip, 7_000),
        };
        let start = start_of_time();
        let mut guesses = Guesses::new(plan, &setting, start, SEED).unwrap();
        guesses.set_sockets(u16::MAX - 1, guesses.sockets());
        let mut pace = GuessPace::default();
        let mut found = Vec::new();
        while let Some(now) = guesses.deadline() {
            while let Some(flow) = guesses.next_due(now, &mut pace) {
                found.push((now, flow.pair));
            }
        }
        found
    }

    fn counts(flows: &[(Instant, CandidatePair)]) -> (usize, usize, usize) {
        let ports: BTreeSet<u16> = flows.iter().map(|(_, pair)| pair.remote.port()).collect();
        let legs: BTreeSet<Base> = flows.iter().map(|(_, pair)| pair.base).collect();
        (flows.len(), legs.len(), ports.len())
    }

    #[test]
    fn guesses_are_bounded_and_paced() {
        let random = Allocator::Random;
        let block = Allocator::Block { first: 40_000, last: 40_900 };
        let sequence = Allocator::Sequential { delta: 2, newest: 5_000 };
        let (all, some) = ((1_024, 65_535), (39_900, 41_050));
        let cases = [
            (Plan::Spread { sockets: 512 }, random, all, (1_024, 512, 1)),
            (Plan::Guess { ports: GUESSED_PORTS }, random, all, (2_400, 1, 1_200)),
            (Plan::Guess { ports: GUESSED_PORTS }, block, some, (2_302, 1, 1_151)),
            (Plan::Guess { ports: 128 }, sequence, (5_002, 7_400), (256, 1, 128)),
            (Plan::Cross { sockets: 64 }, sequence, (5_002, 7_400), (128, 64, 1)),
            (Plan::Grid { sockets: 3, ports: GUESSED_PORTS }, block, some, (3_453, 3, 1_151)),
        ];
        for (plan, allocator, window, expect) in cases {
            let flows = flows(plan, allocator, window);
            assert_eq!(counts(&flows), expect, "{plan:?}");
            assert!(flows.windows(2).all(|pair| pair[1].0 >= pair[0].0 + GUESS_INTERVAL), "{plan:?}");
            let in_window = |port: u16| (window.0..=window.1).contains(&port) || port == 7_000;
            assert!(flows.iter().all(|(_, pair)| in_window(pair.remote.port())), "{plan:?}");
        }
    }

    #[test]
    fn no_flow_repeats_within_a_round() {
        let block = Allocator::Block { first: 40_000, last: 40_900 };
        let flows = flows(Plan::Grid { sockets: 3, ports: GUESSED_PORTS }, block, (39_900, 41_050));
        let mut seen: BTreeMap<CandidatePair, u32> = BTreeMap::new();
        flows.iter().for_each(|(_, pair)| *seen.entry(*pair).or_default() += 1);
        assert!(seen.values().all(|count| *count == 1));
    }

    /// Both sides' sockets straddle the port that the other side sends to.
    #[test]
    fn sequences_are_asked_in_their_order() {
        let sequence = Allocator::Sequential { delta: 2, newest: 5_000 };
        let guessed = flows(Plan::Guess { ports: 128 }, sequence, (5_002, 7_400));
        let ports: Vec<u16> = guessed.iter().take(3).map(|(_, pair)| pair.remote.port()).collect();
        assert_eq!(ports, [5_002, 5_004, 5_006]);
        let crossed = flows(Plan::Cross { sockets: 64 }, sequence, (5_002, 7_400));
        assert_eq!(crossed[0].1.remote.port(), 5_000 + 2 * 33);
    }

    /// A shell that is late does not send all at once what it has missed.
    #[test]
    fn late_wakeup_causes_no_burst() {
        let behavior = NatBehavior { allocator: Some(Allocator::Random), ..NatBehavior::default() };
        let ip: IpAddr = [20, 0, 0, 7].into();
        let setting =
            Setting { own: &behavior, peer: &behavior, window: None, observed: SocketAddr::new(ip, 7_000) };
        let start = start_of_time();
        let mut guesses = Guesses::new(Plan::Spread { sockets: 512 }, &setting, start, SEED).unwrap();
        let mut pace = GuessPace::default();
        let late = start + Duration::from_secs(1);
        assert!(guesses.next_due(late, &mut pace).is_some());
        let burst = std::iter::from_fn(|| guesses.next_due(late, &mut pace)).count();
        assert!(burst <= 11, "{burst}");
    }

    #[test]
    fn fewer_sockets_make_fewer_guesses() {
        let behavior = NatBehavior::default();
        let setting = Setting {
            own: &behavior,
            peer: &behavior,
            window: None,
            observed: SocketAddr::from(([20, 0, 0, 7], 7_000)),
        };
        for (opened, expect) in [(512, 1_024), (100, 200), (0, 0)] {
            let start = start_of_time();
            let mut guesses = Guesses::new(Plan::Spread { sockets: 512 }, &setting, start, SEED).unwrap();
            guesses.opened(0, opened);
            assert_eq!(guesses.total, expect);
        }
    }
}
