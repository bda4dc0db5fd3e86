//! Schedules the connectivity checks for one hole punching attempt (a *ticket*).
//!
//! The ticket includes a start delay so that both nodes begin at the same time. Each node then
//! sends checks to every candidate at increasing intervals until it gets a response. The first
//! checks are often lost, because a filtering NAT only accepts them after the node behind it has
//! sent a packet in the opposite direction.
//!
//! A check can also arrive from an address that the peer did not advertise, typically one that a
//! symmetric NAT has just assigned. This *peer-reflexive* address is checked immediately, because
//! the peer's NAT now has a mapping for this node.
//!
//! This module contains only the schedule. Keys are in [`super::keys`], messages are in
//! [`super::checks`], and valid pairs are in [`super::pairs`].

use std::collections::VecDeque;
use std::net::SocketAddr;

use meetpoint_proto::SortedMap;
use web_time::{Duration, Instant};

use super::guess_pace::GuessPace;
use super::guesses::{Flow, Guesses};
use super::history::OPENER_TTL;
use super::plan::Plan;
use crate::api::{CandidatePair, PathKind};
use crate::small::SmallTimers;

/// The intervals between checks to one target (a candidate pair under test). The first few are
/// short because both nodes are still creating their NAT mappings. Later retries only compensate
/// for packet loss. The last interval repeats until the ticket expires.
const INTERVALS_MS: [u64; 7] = [20, 30, 50, 100, 200, 400, 800];
/// The intervals between checks to a relayed address. The peer's request for a TURN permission
/// reaches the relay at about the same time as the first check, so the first retry comes early.
const RELAY_INTERVALS_MS: [u64; 8] = [5, 15, 30, 50, 100, 200, 400, 800];
/// The number of initial intervals to skip when the path is idle.
const IDLE_SKIPPED_INTERVALS: usize = 3;
/// The delay between the first checks to a ticket's successive candidates. RFC 8445, section 14.2
/// allows a minimum of 5 ms.
const CANDIDATE_INTERVAL: Duration = Duration::from_millis(5);
/// The maximum number of candidates to use from one introduction.
pub(super) const MAX_CANDIDATES: usize = 16;
/// The maximum number of peer-reflexive targets. A single symmetric NAT produces only one, but two
/// symmetric NATs with permissive filtering would keep producing new ones indefinitely.
const MAX_PEER_REFLEXIVE: usize = 4;
/// The maximum number of peer-reflexive targets with port guessing. Many guesses can succeed, and
/// this node cannot know which of them the peer will keep.
const MAX_PEER_REFLEXIVE_GUESSING: usize = 128;
/// The maximum number of checks to one target per ticket. This covers ten seconds of scheduled
/// checks plus triggered checks.
const MAX_CHECKS_PER_TARGET: u32 = 32;
/// The maximum number of checks to one target when the path is idle. This covers about two seconds.
const MAX_IDLE_CHECKS_PER_TARGET: u32 = 6;
/// The maximum number of checks per ticket, which is enough for six targets to complete their
/// schedules.
const MAX_CHECKS: u32 = 128;
/// The maximum number of checks per ticket with port guessing, which allows a few for each
/// successful guess.
const MAX_CHECKS_GUESSING: u32 = 512;
/// The maximum number of addresses the peer can advertise for one ticket, across all messages.
const MAX_ADVERTISED_ADDRESSES: usize = MAX_CANDIDATES + 8;
/// How long checks continue after the first direct pair works. This leaves time to find a better
/// pair, such as one on the local link instead of one that relies on NAT hairpinning.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long checks continue after a relayed pair works, if no direct path is possible. The peer's
/// own relayed address may arrive a little later.
const RELAYED_SETTLE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long before its expiry a ticket reports that it has not had its share of port guesses. The
/// report must reach the peer while the ticket is still active.
const EXPIRY_NOTICE: Duration = Duration::from_millis(1_500);

/// The state of one candidate pair that is being checked.
#[derive(Debug, Default)]
struct Target {
    checks_sent: u32,
    is_verified: bool,
    was_triggered: bool,
    /// Whether the remote address is one of the peer's relayed addresses.
    is_relay: bool,
    /// Whether the known NAT behaviors predict that checks will not get through.
    is_blocked: bool,
    /// When the peer should have sent its first packet, if it has to and has not been heard.
    peer_due_at: Option<Instant>,
}

/// The hole punching state of one ticket.
#[derive(Debug)]
pub(super) struct Punch {
    /// The time at which the introduction arrived.
    pub(super) introduced: Instant,
    /// When connection setup began, for the setup time reported to the application. This is the
    /// time of the `connect` call if there was one, and the time of the introduction otherwise.
    pub(super) since: Instant,
    /// Whether this node initiates checks. A passive node only sends responses and triggered
    /// checks.
    pub(super) is_active: bool,
    /// Whether the server issued the ticket unprompted, as a connectivity test.
    pub(super) is_probe: bool,
    /// Whether the path was open and idle when the ticket arrived, meaning no data is waiting for a
    /// new pair.
    pub(super) is_path_idle: bool,
    /// Whether the peer must send first, even on relayed pairs. Some NATs change a mapping if an
    /// inbound packet arrives before the first outbound one.
    pub(super) is_peer_first: bool,
    /// Whether the peer's NAT is known to be of that kind.
    pub(super) is_peer_sensitive: bool,
    /// Whether to skip reporting the outcome to the server. This is set if another ticket has
    /// replaced this one, or if the peer requested it to repair a direct path and will report the
    /// outcome itself.
    pub(super) skip_report: bool,
    /// The minimum interval between checks to one target, apart from the first triggered check.
    pub(super) min_interval: Duration,
    expires_at: Instant,
    /// The time at which the first direct pair was verified.
    direct_at: Option<Instant>,
    checks_sent: u32,
    peer_reflexive_count: usize,
    /// The peer's addresses from the introduction and from later messages.
    advertised: Vec<SocketAddr>,
    targets: SortedMap<CandidatePair, Target>,
    /// The time of the next check to each target.
    due: SmallTimers<CandidatePair>,
    /// This node's strategy for reaching the peer.
    pub(super) plan: Plan,
    /// Whether this node's NAT assigns ports sequentially, in which case the last known port is out
    /// of date after this ticket.
    pub(super) has_sequential_ports: bool,
    guesses: Option<Guesses>,
    /// The guesses that have not started yet, and when to next try to start them.
    pub(super) queued_guesses: Option<(Instant, Guesses)>,
    /// Whether [`Self::take_expiry_notice`] has returned `true`.
    is_expiry_noticed: bool,
    /// Whether the known NAT behaviors rule out a direct path.
    pub(super) is_relay_only: bool,
    /// Whether a direct path is so unlikely that the ticket ends soon after a relayed pair works.
    pub(super) expects_relay: bool,
    /// The targets that still need an *opener*: a low-TTL check that creates a mapping on this
    /// node's NAT but expires before reaching the peer's NAT.
    openers: VecDeque<CandidatePair>,
    pub(super) opener_ttl: u8,
    /// The time at which the openers are sent.
    opens_at: Instant,
    /// The targets whose first check is delayed. They are checked early if a check arrives from the
    /// peer, since that shows the peer's NAT has a mapping for this node.
    deferred: Vec<CandidatePair>,
}

impl Punch {
    /// Creates the state for a ticket that arrived at `now`. Until candidates are added, it only
    /// schedules triggered checks.
    pub(super) fn new(now: Instant, since: Instant, start: Instant, expires_at: Instant) -> Self {
        Self {
            introduced: now,
            since,
            is_active: true,
            is_probe: false,
            is_path_idle: false,
            skip_report: false,
            is_peer_first: false,
            is_peer_sensitive: false,
            min_interval: Duration::ZERO,
            // A ticket must not expire before it starts.
            expires_at: expires_at.max(start),
            direct_at: None,
            checks_sent: 0,
            peer_reflexive_count: 0,
            advertised: Vec::new(),
            targets: SortedMap::default(),
            due: SmallTimers::default(),
            plan: Plan::Checks,
            has_sequential_ports: false,
            guesses: None,
            queued_guesses: None,
            is_expiry_noticed: false,
            is_relay_only: false,
            expects_relay: false,
            openers: VecDeque::new(),
            opener_ttl: OPENER_TTL,
            opens_at: start,
            deferred: Vec::new(),
        }
    }

    /// Adds candidates as targets and staggers their first checks beginning at `start`.
    pub(super) fn add_candidates(&mut self, start: Instant, candidates: &[CandidatePair]) {
        let mut at = start;
        for &candidate in candidates.iter().take(MAX_CANDIDATES) {
            self.targets.get_or_insert(candidate, Target::default());
            self.due.set(candidate, Some(at));
            at += CANDIDATE_INTERVAL;
        }
    }

    /// Records that the known NAT behaviors rule out a direct path. The ticket will finish soon
    /// after a relayed pair works.
    ///
    /// The `blocked` direct targets are still checked in case the prediction is wrong, but only
    /// once each if the path is idle.
    pub(super) fn mark_relay_only(&mut self, blocked: &[CandidatePair]) {
        self.is_relay_only = true;
        self.expects_relay = true;

        for pair in blocked {
            if let Some(target) = self.targets.get_mut(pair) {
                target.is_blocked = true;
            }
        }
    }

    /// Schedules openers to these targets for `opens_at` and defers their regular checks until a
    /// check arrives from the peer or until `checks_at`, whichever comes first.
    pub(super) fn open_first(&mut self, targets: &[CandidatePair], opens_at: Instant, checks_at: Instant) {
        let mut at = checks_at;
        for &target in targets {
            self.due.set(target, Some(at));
            self.openers.push_back(target);
            at += CANDIDATE_INTERVAL;
        }

        self.opens_at = opens_at;
        self.deferred = targets.to_vec();
    }

    /// Records that the peer should have sent to these targets by `due_at`, unless it is busy.
    pub(super) fn await_peer(&mut self, targets: &[CandidatePair], due_at: Instant) {
        for pair in targets {
            if let Some(target) = self.targets.get_mut(pair) {
                target.peer_due_at = Some(due_at);
            }
        }
    }

    /// Returns the time before which a check could arrive too early, if the peer is `skew` late.
    pub(super) fn held_until(&self, pair: CandidatePair, skew: Duration) -> Option<Instant> {
        Some(self.targets.get(&pair)?.peer_due_at? + skew)
    }

    /// Keeps deferred checks on their schedule even if a check arrives from the peer.
    pub(super) fn disable_early_release(&mut self) {
        self.deferred.clear();
    }

    /// Cancels the scheduled checks to these targets. A check from the peer can still trigger one.
    pub(super) fn cancel_checks(&mut self, targets: &[CandidatePair]) {
        for &target in targets {
            self.due.set(target, None);
        }
    }

    /// Cancels all scheduled checks because a newer ticket has replaced this one. The peer can
    /// still trigger checks.
    pub(super) fn supersede(&mut self) {
        self.due = SmallTimers::default();
        self.skip_report = true;
        self.openers.clear();
        self.deferred.clear();
        self.stop_guessing();
    }

    /// Cancels the remaining port guesses.
    pub(super) fn stop_guessing(&mut self) {
        self.queued_guesses = None;
        if let Some(guesses) = &mut self.guesses {
            guesses.stop();
        }
    }

    /// Returns whether this pair is one of the ticket's targets.
    pub(super) fn has_target(&self, pair: &CandidatePair) -> bool {
        self.targets.contains_key(pair)
    }

    /// Starts guessing ports according to this schedule.
    pub(super) fn guess(&mut self, guesses: Guesses) {
        self.guesses = Some(guesses);
    }

    /// Returns whether any port guesses remain to be sent.
    pub(super) fn is_guessing(&self) -> bool {
        self.guesses.as_ref().and_then(Guesses::deadline).is_some()
    }

    /// Returns the ticket's guesses, whether or not they have started.
    pub(super) fn schedule(&self) -> Option<&Guesses> {
        self.guesses.as_ref().or(self.queued_guesses.as_ref().map(|(_, queued)| queued))
    }

    /// Returns the number of flows that the guesses have created.
    pub(super) fn created_flows(&self) -> u32 {
        self.guesses.as_ref().map_or(0, Guesses::created_flows)
    }

    /// Returns the number of flows that the plan needs, if several tickets can supply them.
    pub(super) fn planned_flows(&self) -> u32 {
        match (self.plan, self.schedule()) {
            (Plan::Guess { .. } | Plan::Spread { .. }, Some(guesses)) => guesses.planned_flows(),
            _ => 0,
        }
    }

    /// Returns `true` once when the ticket is about to expire.
    pub(super) fn take_expiry_notice(&mut self, now: Instant) -> bool {
        self.expires_at <= now + EXPIRY_NOTICE && !std::mem::replace(&mut self.is_expiry_noticed, true)
    }

    /// Records how many of the extra sockets for port guessing could be opened.
    pub(super) fn on_sockets_opened(&mut self, first: u16, count: u16) {
        if let Some(guesses) = &mut self.guesses {
            guesses.opened(first, count);
        }
    }

    /// Makes the ticket expire no later than `end`, because further checks are unlikely to help.
    pub(super) fn end_early(&mut self, end: Instant) {
        self.expires_at = self.expires_at.min(end);
    }

    /// Returns the next target whose opener is due.
    pub(super) fn next_opener(&mut self, now: Instant) -> Option<CandidatePair> {
        if now < self.opens_at { None } else { self.openers.pop_front() }
    }

    /// Returns the next port guess that is due.
    pub(super) fn next_guess(&mut self, now: Instant, pace: &mut GuessPace) -> Option<Flow> {
        self.guesses.as_mut()?.next_due(now, pace)
    }

    /// Records an address that the peer has advertised, so that it can also be checked through
    /// allocations that are created later.
    pub(super) fn add_advertised(&mut self, remote: SocketAddr) {
        if self.advertised.len() < MAX_ADVERTISED_ADDRESSES && !self.advertised.contains(&remote) {
            self.advertised.push(remote);
        }
    }

    /// Returns the addresses that the peer has advertised.
    pub(super) fn advertised(&self) -> Vec<SocketAddr> {
        self.advertised.clone()
    }

    /// Adds pairs that were discovered after the ticket started and staggers their checks beginning
    /// at `start`. Existing targets are rescheduled unless they are already verified.
    pub(super) fn add_late(&mut self, start: Instant, pairs: &[CandidatePair]) {
        let mut at = start;
        for &pair in pairs {
            if self.targets.len() >= 2 * MAX_ADVERTISED_ADDRESSES && !self.targets.contains_key(&pair) {
                return;
            }

            let target = self.targets.get_or_insert(pair, Target::default());
            if !target.is_verified {
                self.due.set(pair, Some(at));
                at += CANDIDATE_INTERVAL;
            }
        }
    }

    /// Adds one of the peer's relayed addresses as a target. Even a passive node may check it,
    /// because doing so does not let the peer's direct packets through this node's NAT.
    pub(super) fn add_relayed(&mut self, now: Instant, pair: CandidatePair) {
        self.add_late(now, &[pair]);

        if let Some(target) = self.targets.get_mut(&pair) {
            target.is_relay = true;
        }
    }

    /// Returns whether this node is passive and has no direct targets yet, meaning it has not sent
    /// anything directly to the peer with this ticket.
    pub(super) fn is_passive(&self) -> bool {
        !self.is_active && self.targets.values().all(|target| target.is_relay)
    }

    /// Returns whether a direct pair has been verified.
    pub(super) fn is_direct(&self) -> bool {
        self.direct_at.is_some()
    }

    /// Returns the time at which the ticket finishes: when it expires, or shortly after it has
    /// found a direct pair.
    fn ends_at(&self) -> Instant {
        match self.direct_at {
            Some(direct_at) => self.expires_at.min(direct_at + SETTLE_TIMEOUT),
            None => self.expires_at,
        }
    }

    /// Returns whether the ticket has finished.
    pub(super) fn is_finished(&self, now: Instant) -> bool {
        self.ends_at() <= now
    }

    /// Returns the next time at which a packet is due or the ticket finishes.
    pub(super) fn deadline(&self) -> Instant {
        let check = self.due.next();
        let opener = self.openers.front().map(|_| self.opens_at);
        let guess = self.guesses.as_ref().and_then(Guesses::deadline);
        let queued = self.queued_guesses.as_ref().map(|(at, _)| *at);
        let needs_notice = !self.is_expiry_noticed && !self.is_direct();
        let notice = self.expires_at.checked_sub(EXPIRY_NOTICE).filter(|_| needs_notice);

        [check, opener, guess, queued, notice].into_iter().flatten().fold(self.ends_at(), Instant::min)
    }

    /// Returns the next target whose check is due.
    pub(super) fn next_check(&mut self, now: Instant) -> Option<CandidatePair> {
        self.due.pop_due(now)
    }

    /// Reschedules a check that was due but could not be sent.
    pub(super) fn postpone(&mut self, pair: CandidatePair, until: Instant) {
        self.due.set(pair, Some(until));
    }

    /// Returns whether the ticket is below its limit on the total number of checks.
    fn has_checks_left(&self) -> bool {
        let limit = if self.guesses.is_some() { MAX_CHECKS_GUESSING } else { MAX_CHECKS };
        self.checks_sent < limit
    }

    /// Records that a check was sent and schedules the next one unless a limit has been reached.
    pub(super) fn on_check_sent(&mut self, now: Instant, pair: CandidatePair) {
        self.checks_sent += 1;
        let Some(target) = self.targets.get_mut(&pair) else { return };

        let intervals = if target.is_relay { &RELAY_INTERVALS_MS[..] } else { &INTERVALS_MS[..] };
        let skipped = if self.is_path_idle { IDLE_SKIPPED_INTERVALS } else { 0 };
        let interval_ms = intervals[(target.checks_sent as usize + skipped).min(intervals.len() - 1)];
        target.checks_sent += 1;

        let limit = match (target.is_blocked, self.is_path_idle) {
            (true, true) => 1,
            (false, true) => MAX_IDLE_CHECKS_PER_TARGET,
            (_, false) => MAX_CHECKS_PER_TARGET,
        };
        if target.checks_sent < limit && self.has_checks_left() {
            self.due.set(pair, Some(now + Duration::from_millis(interval_ms).max(self.min_interval)));
        }
    }

    /// Schedules a triggered check after an authenticated check has arrived on this pair.
    ///
    /// The incoming check shows that the peer's NAT has a mapping for this node, so any deferred
    /// checks are sent now too.
    pub(super) fn trigger(&mut self, now: Instant, pair: CandidatePair) {
        for deferred in std::mem::take(&mut self.deferred) {
            if let Some(target) = self.targets.get_mut(&deferred).filter(|target| target.checks_sent == 0) {
                target.peer_due_at = None;
                self.due.set(deferred, Some(now));
            }
        }

        if !self.targets.contains_key(&pair) {
            let limit = if self.guesses.is_some() { MAX_PEER_REFLEXIVE_GUESSING } else { MAX_PEER_REFLEXIVE };
            if self.peer_reflexive_count >= limit {
                return;
            }
            self.peer_reflexive_count += 1;
        }

        let target = self.targets.get_or_insert(pair, Target::default());
        target.peer_due_at = None;
        let was_triggered = std::mem::replace(&mut target.was_triggered, true);
        if (self.is_path_idle && target.checks_sent > 0) || (was_triggered && !self.min_interval.is_zero()) {
            // The previous check may have gotten through. If not, the regular schedule retries it.
            return;
        }

        if !target.is_verified && target.checks_sent < MAX_CHECKS_PER_TARGET && self.has_checks_left() {
            self.due.set(pair, Some(now));
        }
    }

    /// Records that the peer has responded to a check on this pair. Returns `true` if this is the
    /// ticket's first direct pair.
    pub(super) fn mark_verified(&mut self, now: Instant, pair: CandidatePair, kind: PathKind) -> bool {
        if let Some(target) = self.targets.get_mut(&pair) {
            target.is_verified = true;
        }
        self.due.set(pair, None);

        if kind == PathKind::Relayed && self.expects_relay {
            self.end_early(now + RELAYED_SETTLE_TIMEOUT);
        }

        let is_first_direct = kind == PathKind::Direct && self.direct_at.is_none();
        if is_first_direct {
            self.direct_at = Some(now);
        }

        is_first_direct
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    const MS: Duration = Duration::from_millis(1);

    fn pair(n: u8) -> CandidatePair {
        CandidatePair::main(SocketAddr::from(([20, 0, 0, n], 4000)))
    }

    /// Runs the schedule and returns each check's time (in milliseconds) and target.
    fn run(punch: &mut Punch, start: Instant, until_ms: u32) -> Vec<(u128, CandidatePair)> {
        let mut log = Vec::new();
        while punch.deadline() < start + MS * until_ms && !punch.is_finished(punch.deadline()) {
            let now = punch.deadline();
            punch.take_expiry_notice(now);
            while let Some(to) = punch.next_check(now) {
                log.push(((now - start).as_millis(), to));
                punch.on_check_sent(now, to);
            }
        }

        log
    }

    fn punch(start: Instant) -> Punch {
        Punch::new(start, start, start, start + 10_000 * MS)
    }

    #[test]
    fn checks_to_one_candidate_back_off() {
        let start = start_of_time();
        let mut punch = punch(start);
        punch.add_candidates(start, &[pair(1)]);

        let times: Vec<u128> = run(&mut punch, start, 1_700).into_iter().map(|(ms, _)| ms).collect();
        assert_eq!(times, [0, 20, 50, 100, 200, 400, 800, 1600]);
    }

    #[test]
    fn a_slow_peer_gets_one_check_per_round_trip() {
        let start = start_of_time();
        let mut punch = punch(start);
        punch.min_interval = 1_000 * MS;

        punch.trigger(start, pair(1));
        assert_eq!(run(&mut punch, start, 100), [(0, pair(1))]);

        punch.trigger(start + 100 * MS, pair(1));
        assert_eq!(run(&mut punch, start, 2_500), [(1_000, pair(1)), (2_000, pair(1))]);
    }

    #[test]
    fn candidates_are_staggered_and_checks_are_bounded() {
        let start = start_of_time();
        let mut punch = punch(start);
        let candidates: Vec<CandidatePair> = (0..40).map(pair).collect();
        punch.add_candidates(start, &candidates);

        let log = run(&mut punch, start, 10_000);

        let first_checks: Vec<u128> = log.iter().filter(|(ms, _)| *ms < 20).map(|(ms, _)| *ms).collect();
        assert_eq!(first_checks, [0, 5, 10, 15]);
        assert!(log.len() <= MAX_CHECKS as usize + MAX_CANDIDATES, "{}", log.len());
        assert!(log.iter().all(|(_, to)| candidates[..MAX_CANDIDATES].contains(to)));
    }

    #[test]
    fn ticket_runs_until_expiry_unless_a_direct_pair_is_verified() {
        let start = start_of_time();
        let mut punch = punch(start);
        assert_eq!(punch.deadline(), start + 8_500 * MS);
        assert!(punch.take_expiry_notice(punch.deadline()));
        assert_eq!(punch.deadline(), start + 10_000 * MS);

        punch.trigger(start, pair(1));
        assert_eq!(punch.next_check(start), Some(pair(1)), "a triggered check is due immediately");
        punch.on_check_sent(start, pair(1));

        assert!(!punch.mark_verified(start + 25 * MS, pair(3), PathKind::Relayed), "the pair is not direct");
        assert!(punch.mark_verified(start + 30 * MS, pair(1), PathKind::Direct));
        assert!(
            !punch.mark_verified(start + 31 * MS, pair(2), PathKind::Direct),
            "the pair is not the first"
        );
        assert!(!punch.is_finished(start + 529 * MS));
        assert!(punch.is_finished(start + 530 * MS));

        punch.trigger(start, pair(1));
        assert_eq!(punch.next_check(start), None, "a verified target needs no more checks");
    }

    #[test]
    fn peer_reflexive_targets_are_bounded() {
        let start = start_of_time();
        let mut punch = punch(start);

        for n in 0..=255 {
            punch.trigger(start, pair(n));
        }

        assert_eq!(punch.targets.len(), MAX_PEER_REFLEXIVE);
    }
}
