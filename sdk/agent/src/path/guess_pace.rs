//! Limits the port guesses of all tickets together, and lets the tickets take turns.
//!
//! A guess succeeds if the peer has sent the matching packet at any time in the last seconds, so
//! the two nodes need not work on the same ticket at the same time. Each ticket reserves one slot
//! at a time, which divides the rate equally. Attempts that need few guesses therefore finish
//! first.

use meetpoint_proto::SortedMap;
use web_time::{Duration, Instant};

use crate::api::CandidatePair;

/// The time between two guesses: 667 packets of up to 200 bytes per second, or 1 Mbit/s.
pub(super) const GUESS_INTERVAL: Duration = Duration::from_micros(1_500);
/// How far a node that wakes up late may catch up, which limits a burst to ten guesses.
const MAX_LAG: Duration = Duration::from_millis(15);
/// How long Linux remembers a UDP flow that has received no response.
const FLOW_LIFETIME: Duration = Duration::from_secs(30);
/// The number of flows that guesses may occupy. A cheap router holds 4,096, and drops the traffic
/// of other applications when its table is full.
const MAX_FLOWS: u32 = 3_500;
/// The number of flows that a successful attempt typically needs if both nodes are busy.
const TYPICAL_FLOWS: u32 = 256;

/// Identifies a set of flows. Tickets that repeat the same guesses have the same job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Job {
    pub(super) first: CandidatePair,
    pub(super) flows: u32,
}

/// The flows of one job that the router may still hold.
#[derive(Debug)]
struct Held {
    flows: u32,
    until: Instant,
}

/// The schedule that all tickets share.
#[derive(Debug, Default)]
pub(crate) struct GuessPace {
    next_slot: Option<Instant>,
    held: SortedMap<Job, Held>,
    /// The earliest time for the next [retry](Self::reserve_retry).
    next_retry: Option<Instant>,
}

impl GuessPace {
    /// Returns whether a ticket has reserved a slot.
    pub(super) fn is_busy(&self, now: Instant) -> bool {
        self.next_slot.is_some_and(|slot| now < slot)
    }

    /// Reserves the time for one guess, which is no earlier than `not_before`.
    pub(super) fn reserve(&mut self, now: Instant, not_before: Instant) -> Instant {
        let slot = self.next_slot.into_iter().chain(now.checked_sub(MAX_LAG)).fold(not_before, Instant::max);

        self.next_slot = Some(slot + GUESS_INTERVAL);
        slot
    }

    /// Returns whether this many further flows stay within the limit at the given time.
    pub(super) fn has_room(&self, at: Instant, flows: u32) -> bool {
        let held: u32 = self.held.values().filter(|held| at < held.until).map(|held| held.flows).sum();
        held + flows <= MAX_FLOWS
    }

    /// Reserves a time at which to repeat an attempt that has not had its share of guesses. The
    /// retries of all peers are spaced at the rate that the router can sustain. Returns `None` if
    /// there is no such time before `latest`.
    pub(super) fn reserve_retry(&mut self, earliest: Instant, latest: Instant) -> Option<Instant> {
        let earliest = self.next_retry.map_or(earliest, |at| at.max(earliest));
        let times = self.held.values().map(|held| held.until.max(earliest)).chain([earliest]);
        let at = times.filter(|at| *at < latest && self.has_room(*at, TYPICAL_FLOWS)).min()?;

        self.next_retry = Some(at + FLOW_LIFETIME * TYPICAL_FLOWS / MAX_FLOWS);
        Some(at)
    }

    /// Counts the flow of a guess, unless it repeats one that the router still holds. A job that
    /// needs more than [`MAX_FLOWS`] by itself may use that many.
    ///
    /// # Errors
    /// If the limit has been reached, returns the earliest time at which to retry.
    pub(super) fn add_flow(&mut self, now: Instant, job: Job) -> Result<(), Instant> {
        self.held.retain(|_, held| now < held.until);

        let flows = self.held.get(&job).map_or(0, |held| held.flows);
        let total: u32 = self.held.values().map(|held| held.flows).sum();
        if flows < job.flows
            && total >= MAX_FLOWS.max(job.flows)
            && let Some(retry_at) = self.held.values().map(|held| held.until).min()
        {
            return Err(retry_at);
        }

        self.held.insert(job, Held { flows: job.flows.min(flows + 1), until: now + FLOW_LIFETIME });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    fn job(number: u8) -> Job {
        Job { first: CandidatePair::main(([20, 0, 0, number], 5_000).into()), flows: 1_200 }
    }

    /// Returns how many of a job's flows are allowed.
    fn add_all(pace: &mut GuessPace, now: Instant, job: Job) -> usize {
        (0..job.flows).filter(|_| pace.add_flow(now, job).is_ok()).count()
    }

    #[test]
    fn a_router_never_holds_more_flows_than_the_limit() {
        let start = start_of_time();
        let mut pace = GuessPace::default();

        let allowed = [1, 2, 3, 4].map(|number| add_all(&mut pace, start, job(number)));
        assert_eq!(allowed, [1_200, 1_200, 1_100, 0]);
        assert_eq!(pace.add_flow(start, job(4)), Err(start + FLOW_LIFETIME));
        assert_eq!(add_all(&mut pace, start + FLOW_LIFETIME, job(4)), 1_200);
    }

    #[test]
    fn retries_wait_for_room_and_take_turns() {
        let start = start_of_time();
        let mut pace = GuessPace::default();
        for number in 1..=3 {
            add_all(&mut pace, start, job(number));
        }

        let latest = start + Duration::from_secs(35);
        let retries = [(); 4].map(|()| pace.reserve_retry(start, latest).map(|at| (at - start).as_secs()));
        assert_eq!(retries, [Some(30), Some(32), Some(34), None]);
    }

    #[test]
    fn repeated_guesses_keep_their_flows_but_add_none() {
        let start = start_of_time();
        let mut pace = GuessPace::default();

        for attempt in 0..4 {
            assert_eq!(add_all(&mut pace, start + FLOW_LIFETIME / 3 * attempt, job(1)), 1_200);
        }

        let allowed = [2, 3].map(|number| add_all(&mut pace, start + FLOW_LIFETIME, job(number)));
        assert_eq!(allowed, [1_200, 1_100]);
    }
}
