//! Limits the port guesses of all tickets together, and lets the tickets take turns.
//!
//! A guess succeeds if the peer has sent the matching packet at any time in the last seconds, so
//! the two nodes need not work on the same ticket at the same time. Each ticket reserves one slot
//! at a time, which divides the rate equally. Attempts that need few guesses therefore finish
//! first.

use std::collections::VecDeque;

use web_time::{Duration, Instant};

/// The time between two guesses: 667 packets of up to 200 bytes per second, or 1 Mbit/s.
pub(super) const GUESS_INTERVAL: Duration = Duration::from_micros(1_500);
/// How far a node that wakes up late may catch up, which limits a burst to ten guesses.
const MAX_LAG: Duration = Duration::from_millis(15);
/// How long Linux remembers a UDP flow that has received no response.
const FLOW_LIFETIME: Duration = Duration::from_secs(30);
/// The number of flows that guesses may create within that time. A cheap router holds 4,096, and
/// drops the traffic of other applications when its table is full.
const MAX_FLOWS: u32 = 3_500;
/// Flows are counted in batches of this duration.
const BATCH_TIME: Duration = Duration::from_secs(1);

/// The schedule that all tickets share.
#[derive(Debug, Default)]
pub(crate) struct GuessPace {
    next_slot: Option<Instant>,
    /// When each recent batch ends, and its number of flows. The oldest batch comes first.
    batches: VecDeque<(Instant, u32)>,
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

    /// Counts a new flow. A plan that needs more than [`MAX_FLOWS`] by itself may use that many.
    ///
    /// # Errors
    /// If the limit has been reached, returns the earliest time at which to retry.
    pub(super) fn add_flow(&mut self, now: Instant, planned_flows: u32) -> Result<(), Instant> {
        self.batches.retain(|(end, _)| now < *end + FLOW_LIFETIME);

        let flows: u32 = self.batches.iter().map(|(_, flows)| flows).sum();
        if let Some((end, _)) = self.batches.front()
            && flows >= MAX_FLOWS.max(planned_flows)
        {
            return Err(*end + FLOW_LIFETIME);
        }

        match self.batches.back_mut() {
            Some((end, flows)) if now < *end => *flows += 1,
            _ => self.batches.push_back((now + BATCH_TIME, 1)),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    #[test]
    fn a_router_never_holds_more_flows_than_the_limit() {
        let start = start_of_time();
        let mut pace = GuessPace::default();

        let times = (0..100_000).map(|number| start + GUESS_INTERVAL * number);
        let flows: Vec<Instant> = times.filter(|now| pace.add_flow(*now, 1_200).is_ok()).collect();

        assert_eq!(flows.len(), 5 * MAX_FLOWS as usize);
        for window in flows.windows(MAX_FLOWS as usize + 1) {
            assert!(window[MAX_FLOWS as usize] >= window[0] + FLOW_LIFETIME);
        }
    }
}
