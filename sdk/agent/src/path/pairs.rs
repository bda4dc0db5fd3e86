//! The valid candidate pairs to one peer, and which of them is selected.
//!
//! A pair is valid once a check of this node was answered on it under the peer's key, from the very address that it went
//! to. It stays valid by consent checks (RFC 7675): silence means that the peer is gone or no longer wants this node, and
//! then the pair must not be used.
//!
//! The selection prefers a pair that answers to a silent one, one that neither side [avoids](avoidance), a direct pair to a relayed one, and among equals the one with the
//! shortest round trip. A small difference changes the selection only if it lasts.

mod avoidance;
mod quality;
mod standby;

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::addr;

use super::detours::is_worth_it;
use crate::api::{AllocationId, Base, CandidatePair, Path, PathKind};
use crate::small::{SmallMap, SmallTimers};
use crate::stun::Avoidance;
use avoidance::Penalty;
use quality::Quality;
pub(super) use standby::Via;

/// Time between two consent checks of a pair that carries data (RFC 7675, section 5.1: 5 s, varied by a fifth). Where none flows,
/// only the NATs' mappings have to be kept alive.
const CONSENT_INTERVAL: Duration = Duration::from_secs(5);
/// Time between consent checks while one is unanswered.
const CONSENT_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// A pair that has left this many checks in a row unanswered is given up: within 5 s at most after the first. At 25 % loss each way
/// that happens by chance once in some hours.
const MAX_UNANSWERED: u32 = 10;
/// After this many unanswered checks in a row another pair is selected if there is one, while this one is still checked: within 2 s
/// after the first. At 25 % loss each way that happens by chance every few minutes, and is over with the next answer.
pub(super) const DOUBTFUL_UNANSWERED: u32 = 4;
/// After this many unanswered checks in a row the node checks whether its own NAT has changed its mapping.
pub(super) const SUSPICIOUS_UNANSWERED: u32 = 2;
/// How long data counts as flowing after the shell has said so.
const BUSY_TIMEOUT: Duration = Duration::from_secs(15);
/// How long relayed pairs are kept beside a direct one: most direct pairs that die do so early, when a NAT drops an idle mapping.
const RELAY_STANDBY_TIME: Duration = Duration::from_secs(60);
/// Valid pairs to one peer, of each kind.
const MAX_PAIRS: usize = 4;
/// The limit while both sides have a second allocation: eight pairs of each family.
const MAX_PAIRS_WITH_STREAMS: usize = 16;
/// Relayed addresses of one peer: two families of two allocations, of which one replaces the other, at four relays.
const MAX_RELAYS: usize = 16;
/// The limit of pairs while a path moves from two relays to two others: three pairs of each family at each.
const MAX_PAIRS_WITH_CHOICE: usize = 24;
/// Pairs on which the peer's checks came last, and from which its data is taken besides the selected one: the peer may have
/// selected any of them.
const MAX_HEARD_PAIRS: usize = 16;
/// Gain in round trip, besides a quarter of it, for which another pair is preferred at once.
const CLEAR_RTT_GAIN: Duration = Duration::from_millis(5);
/// How long a pair has to be a little quicker ([`is_worth_it`]) until it is preferred.
const MIN_STEADY_TIME: Duration = Duration::from_secs(60);
/// Round trips that differ by less are equal, and IPv6 is preferred.
const IPV4_HANDICAP: Duration = Duration::from_millis(1);
/// The same for private addresses, which are preferred because clouds charge for traffic between public ones.
const PUBLIC_HANDICAP: Duration = Duration::from_millis(5);
/// Weight of a new round trip in the smoothed one, as in RFC 6298: 1/8.
const RTT_SHIFT: u32 = 3;
/// The first round trips of a pair, of which the shortest counts. The very first one may include
/// address resolution or a radio's wake-up, and smoothing would take minutes to forget it.
const EARLY_SAMPLES: u8 = 5;

#[derive(Debug)]
struct Valid {
    kind: PathKind,
    /// Relays of both sides carry the pair: twice the work, and it ends when either node joins anew.
    is_double: bool,
    via: Via,
    /// The place of the pair's relay among the chosen ones.
    place: usize,
    smoothed: Duration,
    newest: Duration,
    /// The number of measured round trips.
    samples: u8,
    /// Where the peer sees this node's checks come from.
    seen_at: Option<SocketAddr>,
    unanswered: u32,
    /// The pair has been a little quicker than the selected one from then on.
    quicker_since: Option<Instant>,
    /// Whether the pair can carry data: through an allocation it needs a channel first.
    is_ready: bool,
    /// The pair goes through an allocation that this node reaches over a stream.
    is_stream: bool,
    drops_long_packets: bool,
    own_avoidance: Option<Avoidance>,
    peer_avoidance: Option<Avoidance>,
}

impl Valid {
    fn measured(&mut self, rtt: Duration) {
        let is_early_minimum = self.samples < EARLY_SAMPLES && rtt < self.smoothed;
        self.smoothed = if is_early_minimum { rtt } else { smooth(self.smoothed, rtt) };
        self.newest = rtt;
        self.samples = self.samples.saturating_add(1);
    }

    /// The order of pairs, before round trips decide.
    fn rank(&self) -> (bool, Penalty, PathKind, usize, bool) {
        (self.unanswered >= DOUBTFUL_UNANSWERED, self.penalty(), self.kind, self.place, self.is_double)
    }
}

/// A change of the selected pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// No change to report.
    None,
    /// Data goes on this pair now.
    Selected(Path),
    /// No pair is left.
    Lost,
}

/// An answer to a check of this node.
#[derive(Debug)]
pub(super) struct CheckResponse {
    pub(super) pair: CandidatePair,
    /// The pair can carry data already.
    pub(super) is_ready: bool,
    pub(super) is_stream: bool,
    pub(super) via: Via,
    pub(super) peer_avoidance: Option<Avoidance>,
    pub(super) rtt: Duration,
    /// The longest silence after which this node's NAT still has the mapping.
    pub(super) keepalive: Duration,
    /// Varies the interval of consent checks.
    pub(super) random: u32,
}

/// The valid pairs to one peer.
#[derive(Debug, Default)]
pub(super) struct Pairs {
    /// This node has the lower id of the two.
    is_lower: bool,
    /// Data was lost over UDP, so only pairs over a stream are good.
    avoids_udp: bool,
    valid: SmallMap<CandidatePair, Valid>,
    selected: Option<CandidatePair>,
    reported: Option<Path>,
    elapsed: Duration,
    /// A direct pair has been selected from then on.
    direct_since: Option<Instant>,
    /// Data flows until then, as far as the shell has said.
    busy_until: Option<Instant>,
    /// The peer's own relayed addresses, the oldest first.
    relays: Vec<SocketAddr>,
    /// The relays that the server has chosen for the two, the better one first.
    chosen: Vec<IpAddr>,
    quality: Quality,
    /// The peer's own addresses at a relay's IP. It has some if it is behind the same NAT as the relay.
    beside_relay: Vec<SocketAddr>,
    /// The pairs on which keyed checks of the peer came, the newest first.
    heard: VecDeque<CandidatePair>,
    consent: SmallTimers<CandidatePair>,
}

impl Pairs {
    pub(super) fn new(is_lower: bool) -> Self {
        Self { is_lower, ..Self::default() }
    }

    pub(super) fn selected(&self) -> Option<CandidatePair> {
        self.selected
    }

    /// The kind of the selected pair.
    pub(super) fn kind(&self) -> Option<PathKind> {
        self.selected.and_then(|selected| self.valid.get(&selected)).map(|pair| pair.kind)
    }

    /// The round trip on the selected pair, as it was last reported.
    pub(super) fn rtt(&self) -> Option<Duration> {
        self.reported.map(|path| path.rtt)
    }

    /// The selected pair as it was reported last.
    pub(super) fn reported(&self) -> Option<Path> {
        self.reported
    }

    /// The usual round trip on the selected pair.
    pub(super) fn usual_trip(&self) -> Option<Duration> {
        self.selected.and_then(|selected| self.valid.get(&selected)).map(|pair| pair.smoothed)
    }

    /// A pair is relayed if it goes through an allocation of this node, or to one of the peer.
    pub(super) fn kind_of(&self, pair: CandidatePair) -> PathKind {
        match pair.base {
            Base::Main | Base::Extra(_) if !self.relays.contains(&pair.remote) => PathKind::Direct,
            Base::Main | Base::Extra(_) | Base::Relay(_) | Base::Carrier(_) => PathKind::Relayed,
        }
    }

    /// A relay has given the peer this address.
    pub(super) fn add_relay(&mut self, remote: SocketAddr) {
        self.relays.retain(|known| *known != remote);
        let is_unused = |known: &SocketAddr| self.valid.keys().all(|pair| pair.remote != *known);
        if self.relays.len() >= MAX_RELAYS
            && let Some(oldest) = self.relays.iter().position(is_unused)
        {
            self.relays.remove(oldest);
        }
        self.relays.push(remote);
    }

    /// A check has come from a relay's IP. It was relayed, unless the address is the peer's own.
    pub(super) fn presume_relay(&mut self, remote: SocketAddr) {
        if !self.beside_relay.contains(&remote) {
            self.add_relay(remote);
        }
    }

    /// An introduction names these addresses at a relay's IP as the peer's own.
    pub(super) fn set_beside_relay(&mut self, own: Vec<SocketAddr>) {
        self.relays.retain(|relayed| !own.contains(relayed));
        self.beside_relay = own;
    }

    pub(super) fn is_valid(&self, pair: CandidatePair) -> bool {
        self.valid.contains_key(&pair)
    }

    pub(super) fn valid(&self) -> impl Iterator<Item = CandidatePair> + '_ {
        self.valid.keys().copied()
    }

    /// True if a pair that is not valid is worth a check: a relayed one is not once a direct one has lasted.
    pub(super) fn wants(&self, now: Instant, pair: CandidatePair) -> bool {
        !self.is_valid(pair) && (self.kind_of(pair) == PathKind::Direct || !self.has_lasted(now))
    }

    fn has_lasted(&self, now: Instant) -> bool {
        self.direct_since.is_some_and(|since| now >= since + RELAY_STANDBY_TIME)
            && !self.is_selected_avoided()
    }

    /// When the next consent check is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.consent.next()
    }

    /// Accepts the peer's data on this pair, after an authenticated check on it. Returns true if the pair is new.
    pub(super) fn accept_from(&mut self, pair: CandidatePair) -> bool {
        let known = self.heard.iter().position(|heard| *heard == pair);
        if let Some(at) = known {
            self.heard.remove(at);
        }
        self.heard.push_front(pair);
        self.heard.truncate(MAX_HEARD_PAIRS);
        known.is_none()
    }

    /// Whether the peer's data is accepted on this pair, because authenticated checks came on it.
    pub(super) fn accepts_from(&self, pair: CandidatePair) -> bool {
        self.heard.contains(&pair)
    }

    /// Stops accepting the peer's data on any pair. Returns `true` if there was such a pair.
    pub(super) fn forget_heard(&mut self) -> bool {
        !std::mem::take(&mut self.heard).is_empty()
    }

    /// A check of this node was answered. `elapsed` counts for the first path, and for the first direct one after a relayed.
    pub(super) fn answered(&mut self, now: Instant, answer: &CheckResponse, elapsed: Duration) -> Change {
        let kind = self.kind_of(answer.pair);
        if !self.is_valid(answer.pair) && !self.has_room(kind) {
            return Change::None;
        }
        self.rate_relay(now, answer);
        let rtt = answer.rtt;
        let is_double =
            matches!(answer.pair.base, Base::Relay(_)) && self.relays.contains(&answer.pair.remote);
        let drops_long_packets = self.is_suspect(answer.pair);
        let pair = self.valid.get_or_insert(
            answer.pair,
            Valid {
                kind,
                is_double,
                via: Via::default(),
                place: 0,
                smoothed: rtt,
                newest: rtt,
                samples: 0,
                seen_at: None,
                unanswered: 0,
                quicker_since: None,
                is_ready: false,
                is_stream: answer.is_stream,
                drops_long_packets,
                own_avoidance: None,
                peer_avoidance: None,
            },
        );
        pair.peer_avoidance = answer.peer_avoidance;
        (pair.kind, pair.is_double) = (kind, is_double);
        if kind == PathKind::Relayed {
            pair.via = answer.via.or(pair.via);
            pair.place = pair.via.place(&self.chosen);
        }
        pair.is_ready |= answer.is_ready;
        pair.measured(rtt);
        pair.unanswered = 0;
        let part = f64::from(answer.random) / f64::from(u32::MAX);
        let wait = if self.is_busy(now) {
            CONSENT_INTERVAL.mul_f64(0.8 + 0.4 * part)
        } else {
            // Never later than the NAT's timeout allows.
            answer.keepalive.mul_f64(0.9 + 0.1 * part)
        };
        self.consent.set(answer.pair, Some(now + wait));
        let is_upgrade = kind == PathKind::Direct && self.kind() == Some(PathKind::Relayed);
        if self.selected.is_none() || is_upgrade {
            self.elapsed = elapsed;
        }
        self.compare(now, answer.pair);
        let change = self.select();
        if self.kind() == Some(PathKind::Direct) {
            self.direct_since.get_or_insert(now);
        }
        self.hasten_consent(now);
        change
    }

    /// Selects a pair that has long been a little quicker than the selected one.
    fn compare(&mut self, now: Instant, pair: CandidatePair) {
        let selected = self.selected.and_then(|selected| Some((selected, self.valid.get(&selected)?)));
        let Some((rank, trip, lead)) = selected.map(|(place, valid)| {
            (valid.rank(), valid.smoothed, handicap(&pair).saturating_sub(handicap(&place)))
        }) else {
            return;
        };
        let Some(valid) = self.valid.get_mut(&pair) else { return };
        let is_quicker = valid.is_ready && valid.rank() == rank && is_worth_it(valid.smoothed + lead, trip);
        valid.quicker_since = valid.quicker_since.or(Some(now)).filter(|_| is_quicker);
        if valid.quicker_since.is_some_and(|since| now >= since + MIN_STEADY_TIME) {
            self.selected = Some(pair);
            self.valid.values_mut().for_each(|valid| valid.quicker_since = None);
        }
    }

    /// The peer says where it sees this node on a pair; true if that was another address before.
    pub(super) fn is_seen_elsewhere(&mut self, pair: CandidatePair, seen_at: Option<SocketAddr>) -> bool {
        let pair = self.valid.get_mut(&pair);
        let before = pair.and_then(|pair| std::mem::replace(&mut pair.seen_at, seen_at));
        before.is_some_and(|before| seen_at.is_some_and(|seen_at| seen_at != before))
    }

    /// Data flows, as far as the shell has said.
    pub(super) fn is_busy(&self, now: Instant) -> bool {
        self.busy_until.is_some_and(|until| now < until)
    }

    /// Data flows: consent is checked as often as RFC 7675 has it.
    pub(super) fn busy(&mut self, now: Instant) {
        self.busy_until = Some(now + BUSY_TIMEOUT);
        let soon = now + CONSENT_INTERVAL;
        for pair in self.valid.keys() {
            if self.consent.get(pair).is_some_and(|at| at > soon) {
                self.consent.set(*pair, Some(soon));
            }
        }
        self.hasten_consent(now);
    }

    /// The peer's check came on this pair and is answered: it works, and both NATs have seen a packet. Where no data
    /// flows this side's own check is not needed then, and whichever side comes first keeps the pair for both.
    pub(super) fn kept_by_peer(&mut self, now: Instant, pair: CandidatePair, keepalive: Duration) {
        let is_well = self.valid.get(&pair).is_some_and(|pair| pair.unanswered == 0);
        let is_left = self
            .valid
            .get(&pair)
            .is_some_and(|valid| valid.kind == PathKind::Relayed && self.has_left(valid.via));
        if is_well && !is_left && !self.is_busy(now) {
            self.consent.set(pair, Some(now + keepalive));
        }
    }

    /// Has the selected pair checked now, unless an answer is awaited already.
    pub(super) fn unheard(&mut self, now: Instant) {
        let is_well = |pair: &CandidatePair| self.valid.get(pair).is_some_and(|pair| pair.unanswered == 0);
        if let Some(pair) = self.selected.filter(is_well) {
            self.consent.set(pair, Some(now));
        }
    }

    /// While data flows, checks all pairs that have no unanswered check yet.
    pub(super) fn check_spares(&mut self, now: Instant) {
        if self.is_busy(now) {
            for (pair, _) in self.valid.iter().filter(|(_, valid)| valid.unanswered == 0) {
                self.consent.set(*pair, Some(now));
            }
        }
    }

    /// Has the selected pair checked now.
    pub(super) fn check_selected(&mut self, now: Instant) {
        if let Some(pair) = self.selected {
            self.consent.set(pair, Some(now));
        }
    }

    /// Makes room for one more pair of a kind, if need be in the place of the one that has been silent for longest: a
    /// peer that moves again and again leaves more dead pairs behind than consent has removed.
    fn has_room(&mut self, kind: PathKind) -> bool {
        let alike = self.valid.iter().filter(|(_, pair)| pair.kind == kind);
        let most = match (self.chosen.is_empty(), self.needs_stream()) {
            (false, _) => MAX_PAIRS_WITH_CHOICE,
            (true, true) => MAX_PAIRS_WITH_STREAMS,
            (true, false) => MAX_PAIRS,
        };
        if alike.clone().count() < most {
            return true;
        }
        let silent = alike.filter(|(_, pair)| pair.unanswered > 0);
        let Some(most) = silent.max_by_key(|(_, pair)| pair.unanswered).map(|(pair, _)| *pair) else {
            return false;
        };
        self.valid.remove(&most);
        self.consent.set(most, None);
        true
    }

    /// A pair can carry data from now on.
    pub(super) fn ready(&mut self, pair: CandidatePair) -> Change {
        if let Some(pair) = self.valid.get_mut(&pair) {
            pair.is_ready = true;
        }
        self.select()
    }

    /// An allocation is gone, and all pairs through it.
    pub(super) fn allocation_lost(&mut self, id: AllocationId) -> Change {
        self.heard.retain(|pair| pair.base != Base::Relay(id));
        self.retain(|pair| pair.base != Base::Relay(id))
    }

    /// The next pair whose consent is to be checked, and how many checks of it are then unanswered. Pairs that
    /// were silent for too long are dropped.
    pub(super) fn next_consent(&mut self, now: Instant) -> Option<(CandidatePair, u32)> {
        while let Some(pair) = self.consent.pop_due(now) {
            let is_spare = self.is_spare(now, pair);
            let Some(valid) = self.valid.get_mut(&pair) else { continue };
            if valid.unanswered >= MAX_UNANSWERED || is_spare {
                if !self.chosen.is_empty() {
                    self.heard.retain(|heard| *heard != pair);
                }
                self.valid.remove(&pair);
                continue;
            }
            valid.unanswered += 1;
            let unanswered = valid.unanswered;
            self.consent.set(pair, Some(now + CONSENT_RETRY_INTERVAL));
            self.doubt_relay(now, pair);
            return Some((pair, unanswered));
        }
        None
    }

    /// Whether a pair is redundant. That is a relayed pair beside a direct one that has lasted; where no data flows, a pair through
    /// two relays beside one through one relay; and of two pairs through one relay that of the node with the lower id, so that both
    /// sides keep the same pair without a message.
    fn is_spare(&self, now: Instant, pair: CandidatePair) -> bool {
        let Some(valid) = self.valid.get(&pair) else { return false };
        if valid.kind == PathKind::Relayed && self.has_left(valid.via) {
            return true;
        }
        if valid.kind == PathKind::Direct || self.has_lasted(now) || self.is_busy(now) || self.needs_stream()
        {
            return valid.kind == PathKind::Relayed && self.has_lasted(now);
        }
        let is_of_lower = |pair: &CandidatePair| matches!(pair.base, Base::Relay(_)) == self.is_lower;
        let others = self.valid.iter().filter(|(_, other)| other.is_ready && other.unanswered == 0);
        others.into_iter().any(|(place, other)| {
            let is_twin = other.rank() == valid.rank() && is_of_lower(&pair) && !is_of_lower(place);
            if valid.is_double { other.place == valid.place && other.rank() < valid.rank() } else { is_twin }
        })
    }

    /// Selects the best pair.
    pub(super) fn select(&mut self) -> Change {
        self.update_avoidance();
        let ready = self.valid.iter().filter(|(_, pair)| pair.is_ready);
        let best = ready.min_by_key(|(pair, valid)| (valid.rank(), valid.smoothed + handicap(pair), **pair));
        let Some((&best, best_valid)) = best else {
            let was_open = self.selected.take().is_some();
            (self.reported, self.direct_since) = (None, None);
            if was_open {
                self.heard.clear();
            }
            return if was_open { Change::Lost } else { Change::None };
        };
        let current = self.selected.and_then(|current| Some((current, self.valid.get(&current)?)));
        let chosen = match current {
            Some((current, valid)) if !is_better((&best, best_valid), (&current, valid)) => current,
            _ => best,
        };
        self.selected = Some(chosen);
        let kind = self.kind_of(chosen);
        if kind == PathKind::Relayed {
            self.direct_since = None;
        }
        let rtt = self.valid.get(&chosen).map_or(Duration::ZERO, |pair| pair.newest);
        let path = Path { pair: chosen, kind, rtt, instead_of: None, elapsed: self.elapsed };
        if self.reported.is_some_and(|reported| !is_worth_reporting(&reported, &path)) {
            return Change::None;
        }
        self.reported = Some(path);
        Change::Selected(path)
    }

    /// The extra sockets that the valid pairs send from, or the peer's checks came to.
    pub(super) fn extra_sockets(&self) -> impl Iterator<Item = u16> + '_ {
        self.valid.keys().chain(&self.heard).filter_map(|pair| match pair.base {
            Base::Extra(number) => Some(number),
            Base::Main | Base::Relay(_) | Base::Carrier(_) => None,
        })
    }

    /// Some valid pair goes through an allocation of this node.
    pub(super) fn use_relay(&self) -> bool {
        self.valid.keys().any(|pair| matches!(pair.base, Base::Relay(_)))
    }

    /// Some valid pair goes through this allocation.
    pub(super) fn use_allocation(&self, id: AllocationId) -> bool {
        self.valid.keys().any(|pair| pair.base == Base::Relay(id))
    }

    pub(super) fn accepts_through(&self, id: AllocationId) -> bool {
        self.heard.iter().any(|pair| pair.base == Base::Relay(id))
    }

    /// A valid pair goes through this allocation, and no other could take its place.
    pub(super) fn depend_on(&self, id: AllocationId) -> bool {
        let is_other = |(pair, valid): (&CandidatePair, &Valid)| {
            pair.base != Base::Relay(id)
                && self.may_succeed(id, *pair, valid)
                && valid.is_ready
                && valid.black_hole().is_none()
                && valid.unanswered < DOUBTFUL_UNANSWERED
        };
        self.use_allocation(id) && !self.valid.iter().any(is_other)
    }

    /// Whether the pair has left so many checks unanswered that another one would tell nothing.
    pub(super) fn is_silent(&self, pair: CandidatePair) -> bool {
        self.valid.get(&pair).is_some_and(|pair| pair.unanswered >= SUSPICIOUS_UNANSWERED)
    }

    /// Gives up the pairs that do not fit.
    pub(super) fn retain(&mut self, fits: impl Fn(CandidatePair) -> bool) -> Change {
        self.valid.retain(|pair, _| fits(*pair));
        self.select()
    }
}

fn smooth(smoothed: Duration, sample: Duration) -> Duration {
    let weight = 1u32 << RTT_SHIFT;
    (smoothed * (weight - 1) + sample) / weight
}

/// Whether one pair is enough better to replace the other. Round trips count only between pairs of one rank.
fn is_better(
    (best, best_valid): (&CandidatePair, &Valid),
    (current, current_valid): (&CandidatePair, &Valid),
) -> bool {
    if best_valid.rank() != current_valid.rank() || !current_valid.is_ready {
        return true;
    }
    handicap(best) < handicap(current) || is_clearly_quicker(best_valid, current_valid)
}

/// The time by which a pair has to be quicker than one to a private IPv6 address.
fn handicap(pair: &CandidatePair) -> Duration {
    IPV4_HANDICAP * u32::from(pair.remote.is_ipv4())
        + PUBLIC_HANDICAP * u32::from(addr::is_public(pair.remote.ip()))
}

fn is_clearly_quicker(best: &Valid, current: &Valid) -> bool {
    best.smoothed + CLEAR_RTT_GAIN < current.smoothed && best.smoothed < current.smoothed * 3 / 4
}

/// Whether a change is reported: another pair, or a round trip that differs by more than a fifth and a millisecond.
fn is_worth_reporting(reported: &Path, path: &Path) -> bool {
    let difference = reported.rtt.abs_diff(path.rtt);
    (reported.pair, reported.kind) != (path.pair, path.kind)
        || difference > (reported.rtt / 5).max(Duration::from_millis(1))
}

#[cfg(test)]
mod tests;
