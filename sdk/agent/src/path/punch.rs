//! Hole punching under one ticket: which candidate pairs are checked, and when.
//!
//! Both sides start at the same moment (each waits out its head start) and send to each candidate
//! at growing intervals until one answers. A candidate behind a filtering NAT becomes reachable
//! only when its own side has sent towards this node, so the first checks may well be lost. A
//! check that arrives from an address that was not named (a symmetric NAT chose it) makes that address a
//! target at once: its NAT is open towards this node now.
//!
//! Only the schedule is here. Keys, messages and valid pairs are not.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::guesses::{Flow, Guesses};
use super::plan::Plan;
use crate::api::{CandidatePair, PathKind};
use crate::small::{SmallMap, SmallTimers};

/// Intervals between the checks to one target: quick while both sides open their NATs, then as often as a lossy link needs; the
/// last one repeats until the ticket expires.
const GAPS_MS: [u64; 7] = [20, 30, 50, 100, 200, 400, 800];
/// Intervals between the checks to a relayed address. The packet with which its owner opens it leaves at the same moment and
/// arrives there about when the first check does, so the second check follows as soon as that may be over.
const RELAY_GAPS_MS: [u64; 8] = [5, 15, 30, 50, 100, 200, 400, 800];
/// The number of initial intervals that are skipped where no data waits.
const QUICK_GAPS: usize = 3;
/// Time between the first checks to two candidates of one ticket (RFC 8445, section 14.2 allows 5 ms).
const CANDIDATE_INTERVAL: Duration = Duration::from_millis(5);
/// Candidates taken of one introduction.
pub(super) const MAX_CANDIDATES: usize = 16;
/// Sources of checks that were not named, and that become targets. One is what a symmetric NAT
/// makes; two such NATs with open filters would make new ones for each other for ever.
const MAX_UNNAMED_SOURCES: usize = 4;
/// The limit of unnamed sources where ports are guessed: many flows meet, the peer keeps one of them, and it is not known which.
const MAX_UNNAMED_SOURCES_GUESSED: usize = 128;
/// Checks to one target within one ticket: its schedule over ten seconds, and triggered ones.
const MAX_CHECKS_PER_TARGET: u32 = 32;
/// Checks to one target where no data waits: over the first two seconds.
const UNHURRIED_CHECKS: u32 = 6;
/// Checks of one ticket: six targets to the end of their schedules.
const MAX_CHECKS: u32 = 128;
/// Checks of one ticket where ports are guessed: some for each of the flows that meet.
const MAX_CHECKS_GUESSED: u32 = 512;
/// Named addresses of the peer, over all messages of one ticket.
const MAX_NAMED_ADDRESSES: usize = MAX_CANDIDATES + 8;
/// How long checks go on after the first path works: time for a better one (the same link instead of the NAT's
/// hairpin).
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long checks go on if a relayed path is the best there can be: the peer's own relay may be known a little later.
const RELAYED_SETTLE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
struct Target {
    sent: u32,
    verified: bool,
    /// The address is one that a relay has allocated to the peer.
    is_relay: bool,
    /// The NATs let nothing through there, as far as both nodes know them.
    is_hopeless: bool,
}

/// The checks of one ticket.
#[derive(Debug)]
pub(super) struct Punch {
    /// When the introduction arrived.
    pub(super) introduced: Instant,
    /// The start of the time that is reported to the application: its connect call, or the introduction.
    pub(super) since: Instant,
    /// This side sends first. A passive one only answers and checks back.
    pub(super) is_active: bool,
    /// Neither side has asked for the ticket.
    pub(super) probe: bool,
    /// The two have a path, or had one a moment ago, and no data waits for another.
    pub(super) is_unhurried: bool,
    /// The peer's NAT is one that early packets confuse: the peer sends first, also towards a relay.
    pub(super) is_peer_first: bool,
    /// Whether the outcome need not be reported to the server: either the peer requested the ticket to repair a direct path and
    /// reports it, or another ticket has replaced this one.
    pub(super) is_told_elsewhere: bool,
    expires: Instant,
    direct: Option<Instant>,
    sent: u32,
    unnamed: usize,
    /// The addresses that were named for the peer.
    named: Vec<SocketAddr>,
    targets: SmallMap<CandidatePair, Target>,
    due: SmallTimers<CandidatePair>,
    /// How the two sides reach each other.
    pub(super) plan: Plan,
    /// This node's NAT assigns ports in sequence, so this ticket outdates the last known port.
    pub(super) counts_on: bool,
    guesses: Option<Guesses>,
    /// The ticket can lead only to a relayed path.
    pub(super) settles_for_relay: bool,
    /// Checks that open this node's NAT and do not reach the peer's.
    openers: VecDeque<CandidatePair>,
    opens_at: Instant,
    /// Pairs that are checked as soon as the peer is heard from, whose NAT is open then, or else later.
    held: Vec<CandidatePair>,
}

impl Punch {
    /// A ticket that arrived `now`. Without candidates it only answers and checks back.
    pub(super) fn new(now: Instant, since: Instant, start: Instant, expires: Instant) -> Self {
        Self {
            introduced: now,
            since,
            is_active: true,
            probe: false,
            is_unhurried: false,
            is_told_elsewhere: false,
            is_peer_first: false,
            // A ticket must not expire before it starts.
            expires: expires.max(start),
            direct: None,
            sent: 0,
            unnamed: 0,
            named: Vec::new(),
            targets: SmallMap::default(),
            due: SmallTimers::default(),
            plan: Plan::Checks,
            counts_on: false,
            guesses: None,
            settles_for_relay: false,
            openers: VecDeque::new(),
            opens_at: start,
            held: Vec::new(),
        }
    }

    pub(super) fn add_candidates(&mut self, start: Instant, candidates: &[CandidatePair]) {
        let mut at = start;
        for &candidate in candidates.iter().take(MAX_CANDIDATES) {
            self.targets.get_or_insert(candidate, Target::default());
            self.due.set(candidate, Some(at));
            at += CANDIDATE_INTERVAL;
        }
    }

    /// Only a relay connects the two, as far as both know their NATs. The `hopeless` targets, which are not relayed, get one check
    /// each, in case that was wrong; and when a relayed pair works the ticket soon ends.
    pub(super) fn settle_for_relay(&mut self, hopeless: &[CandidatePair]) {
        self.settles_for_relay = true;
        for pair in hopeless {
            if let Some(target) = self.targets.get_mut(pair) {
                target.is_hopeless = true;
            }
        }
    }

    /// Opens this node's NAT for these targets first. Checks to them follow when the peer is heard from, and else at `late`.
    pub(super) fn open_first(&mut self, targets: &[CandidatePair], opens_at: Instant, late: Instant) {
        let mut at = late;
        for &target in targets {
            self.due.set(target, Some(at));
            self.openers.push_back(target);
            at += CANDIDATE_INTERVAL;
        }
        self.opens_at = opens_at;
        self.held = targets.to_vec();
    }

    /// Stops packets of the peer from releasing the held checks early.
    pub(super) fn hold_none(&mut self) {
        self.held.clear();
    }

    /// These targets are checked only if the peer's own checks come from there.
    pub(super) fn only_answer(&mut self, targets: &[CandidatePair]) {
        targets.iter().for_each(|target| self.due.set(*target, None));
    }

    /// Stops all checks but those that the peer's own checks trigger.
    pub(super) fn fall_silent(&mut self) {
        self.due = SmallTimers::default();
        self.is_told_elsewhere = true;
        self.openers.clear();
        self.held.clear();
        if let Some(guesses) = &mut self.guesses {
            guesses.stop();
        }
    }

    /// True for a candidate that may be checked.
    pub(super) fn has_target(&self, pair: &CandidatePair) -> bool {
        self.targets.contains_key(pair)
    }

    pub(super) fn guess(&mut self, guesses: Guesses) {
        self.guesses = Some(guesses);
    }

    pub(super) fn is_guessing(&self) -> bool {
        self.guesses.as_ref().and_then(Guesses::deadline).is_some()
    }

    /// Notes how many of the sockets for guesses are open.
    pub(super) fn sockets_opened(&mut self, first: u16, count: u16) {
        if let Some(guesses) = &mut self.guesses {
            guesses.opened(first, count);
        }
    }

    /// Nothing is to be expected of this ticket: it ends when its first checks may have been answered.
    pub(super) fn end_early(&mut self, end: Instant) {
        self.expires = self.expires.min(end);
    }

    /// An opener that is due.
    pub(super) fn next_opener(&mut self, now: Instant) -> Option<CandidatePair> {
        if now < self.opens_at { None } else { self.openers.pop_front() }
    }

    /// A guess that is due.
    pub(super) fn next_guess(&mut self, now: Instant) -> Option<Flow> {
        self.guesses.as_mut()?.next_due(now)
    }

    /// Adds a named address of the peer, which is checked from every base.
    pub(super) fn name(&mut self, remote: SocketAddr) {
        if self.named.len() < MAX_NAMED_ADDRESSES && !self.named.contains(&remote) {
            self.named.push(remote);
        }
    }

    /// The addresses that were named for the peer.
    pub(super) fn named(&self) -> Vec<SocketAddr> {
        self.named.clone()
    }

    /// Pairs that became known after the start. A known one begins its schedule anew.
    pub(super) fn add_late(&mut self, now: Instant, pairs: &[CandidatePair]) {
        let mut at = now;
        for &pair in pairs {
            if self.targets.len() >= 2 * MAX_NAMED_ADDRESSES && !self.targets.contains_key(&pair) {
                return;
            }
            if !self.targets.get_or_insert(pair, Target::default()).verified {
                self.due.set(pair, Some(at));
                at += CANDIDATE_INTERVAL;
            }
        }
    }

    /// Adds a relayed address of the peer. The peer's own packets don't come from there, so even a side that must send nothing to
    /// the peer may send there.
    pub(super) fn add_relayed(&mut self, now: Instant, pair: CandidatePair) {
        self.add_late(now, &[pair]);
        if let Some(target) = self.targets.get_mut(&pair) {
            target.is_relay = true;
        }
    }

    /// True while nothing was sent under the ticket to where the peer itself is, and no such address was named.
    pub(super) fn is_passive(&self) -> bool {
        !self.is_active && self.targets.values().all(|target| target.is_relay)
    }

    /// True once a direct path was verified.
    pub(super) fn is_direct(&self) -> bool {
        self.direct.is_some()
    }

    fn end(&self) -> Instant {
        self.direct.map_or(self.expires, |direct| self.expires.min(direct + SETTLE_TIMEOUT))
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.end() <= now
    }

    pub(super) fn deadline(&self) -> Instant {
        let opener = self.openers.front().map(|_| self.opens_at);
        let guess = self.guesses.as_ref().and_then(Guesses::deadline);
        [self.due.next(), opener, guess].into_iter().flatten().fold(self.end(), Instant::min)
    }

    /// A target whose check is due.
    pub(super) fn next_due(&mut self, now: Instant) -> Option<CandidatePair> {
        self.due.pop_due(now)
    }

    /// Postpones a due check until `until`.
    pub(super) fn postpone(&mut self, to: CandidatePair, until: Instant) {
        self.due.set(to, Some(until));
    }

    fn most_checks(&self) -> u32 {
        if self.guesses.is_some() { MAX_CHECKS_GUESSED } else { MAX_CHECKS }
    }

    /// A check was sent; the next one comes after the schedule's gap.
    pub(super) fn sent(&mut self, now: Instant, to: CandidatePair) {
        self.sent += 1;
        let Some(target) = self.targets.get_mut(&to) else { return };
        let gaps = if target.is_relay { &RELAY_GAPS_MS[..] } else { &GAPS_MS[..] };
        let skipped = if self.is_unhurried { QUICK_GAPS } else { 0 };
        let gap = gaps[(target.sent as usize + skipped).min(gaps.len() - 1)];
        target.sent += 1;
        let most = match (target.is_hopeless, self.is_unhurried) {
            (true, true) => 1,
            (false, true) => UNHURRIED_CHECKS,
            (_, false) => MAX_CHECKS_PER_TARGET,
        };
        if target.sent < most && self.sent < self.most_checks() {
            self.due.set(to, Some(now + Duration::from_millis(gap)));
        }
    }

    /// A valid check came on this pair: the peer's NAT is open, so this node's check leaves at once.
    pub(super) fn trigger(&mut self, now: Instant, pair: CandidatePair) {
        for held in std::mem::take(&mut self.held) {
            if self.targets.get(&held).is_some_and(|target| target.sent == 0) {
                self.due.set(held, Some(now));
            }
        }
        let most = if self.guesses.is_some() { MAX_UNNAMED_SOURCES_GUESSED } else { MAX_UNNAMED_SOURCES };
        if !self.targets.contains_key(&pair) {
            if self.unnamed >= most {
                return;
            }
            self.unnamed += 1;
        }
        let target = self.targets.get_or_insert(pair, Target::default());
        if self.is_unhurried && target.sent > 0 {
            // A check of a moment ago may have got through as well, and if not the schedule goes on.
            return;
        }
        if !target.verified && target.sent < MAX_CHECKS_PER_TARGET && self.sent < self.most_checks() {
            self.due.set(pair, Some(now));
        }
    }

    /// A check of this node was answered on this pair. True if it is the ticket's first direct one.
    pub(super) fn verified(&mut self, now: Instant, pair: CandidatePair, kind: PathKind) -> bool {
        if let Some(target) = self.targets.get_mut(&pair) {
            target.verified = true;
        }
        self.due.set(pair, None);
        if kind == PathKind::Relayed && self.settles_for_relay {
            self.end_early(now + RELAYED_SETTLE_TIMEOUT);
        }
        let is_first = kind == PathKind::Direct && self.direct.is_none();
        if is_first {
            self.direct = Some(now);
            if let Some(guesses) = &mut self.guesses {
                guesses.stop();
            }
        }
        is_first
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

    /// Sends whatever is due; gives (milliseconds, target).
    fn run(punch: &mut Punch, start: Instant, until_ms: u32) -> Vec<(u128, CandidatePair)> {
        let mut log = Vec::new();
        while punch.deadline() < start + MS * until_ms && !punch.is_over(punch.deadline()) {
            let now = punch.deadline();
            while let Some(to) = punch.next_due(now) {
                log.push(((now - start).as_millis(), to));
                punch.sent(now, to);
            }
        }
        log
    }

    fn punch(start: Instant) -> Punch {
        Punch::new(start, start, start, start + 10_000 * MS)
    }

    #[test]
    fn schedule_of_one_candidate() {
        let start = start_of_time();
        let mut punch = punch(start);
        punch.add_candidates(start, &[pair(1)]);
        let times: Vec<u128> = run(&mut punch, start, 1_700).into_iter().map(|(ms, _)| ms).collect();
        assert_eq!(times, [0, 20, 50, 100, 200, 400, 800, 1600]);
    }

    #[test]
    fn candidates_are_staggered_and_checks_are_bounded() {
        let start = start_of_time();
        let mut punch = punch(start);
        let candidates: Vec<CandidatePair> = (0..40).map(pair).collect();
        punch.add_candidates(start, &candidates);
        let log = run(&mut punch, start, 10_000);
        let firsts: Vec<u128> = log.iter().filter(|(ms, _)| *ms < 20).map(|(ms, _)| *ms).collect();
        assert_eq!(firsts, [0, 5, 10, 15]);
        assert!(log.len() <= MAX_CHECKS as usize + MAX_CANDIDATES, "{}", log.len());
        assert!(log.iter().all(|(_, to)| candidates[..MAX_CANDIDATES].contains(to)));
    }

    #[test]
    fn silence_lasts_until_the_expiry_and_a_path_ends_it_sooner() {
        let start = start_of_time();
        let mut punch = punch(start);
        assert_eq!(punch.deadline(), start + 10_000 * MS);
        punch.trigger(start, pair(1));
        assert_eq!(punch.next_due(start), Some(pair(1)), "a trigger is due at once");
        punch.sent(start, pair(1));
        assert!(!punch.verified(start + 25 * MS, pair(3), PathKind::Relayed), "a relay ends no ticket");
        assert!(punch.verified(start + 30 * MS, pair(1), PathKind::Direct));
        assert!(!punch.verified(start + 31 * MS, pair(2), PathKind::Direct), "only the first counts");
        assert!(!punch.is_over(start + 529 * MS));
        assert!(punch.is_over(start + 530 * MS));
        punch.trigger(start, pair(1));
        assert_eq!(punch.next_due(start), None, "a verified target needs no more checks");
    }

    #[test]
    fn unnamed_sources_do_not_grow_the_table() {
        let start = start_of_time();
        let mut punch = punch(start);
        for n in 0..=255 {
            punch.trigger(start, pair(n));
        }
        assert_eq!(punch.targets.len(), MAX_UNNAMED_SOURCES);
    }
}
