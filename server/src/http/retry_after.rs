//! Chooses the retry delay for a node that was refused because too many join at once.
//!
//! After a restart all nodes connect at the same time. With one common delay they would all return together, and nodes that are
//! refused several times would wait for half a minute by their own backoff. So each gets a time of its own, at the rate at which
//! joins are served. The agent keeps to it without counting it as a failure.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The shortest delay.
const MIN_DELAY: Duration = Duration::from_secs(1);
/// The time between two nodes' retries: a little faster than the 1,100 joins a second that two cores take with TLS,
/// because some nodes don't return.
const RETRY_SPACING: Duration = Duration::from_micros(800);
/// The longest delay.
const MAX_DELAY: Duration = Duration::from_secs(30);

/// Assigns each refused node a time for its next attempt.
#[derive(Debug, Default)]
pub(super) struct RetryScheduler(Mutex<Option<Instant>>);

impl RetryScheduler {
    /// The delay for the next node.
    pub(super) fn next(&self, now: Instant) -> Duration {
        let mut next = self.0.lock();
        let soonest = now + MIN_DELAY;
        let turn = next.map_or(soonest, |next| next.clamp(soonest, now + MAX_DELAY));
        *next = Some(turn + RETRY_SPACING);
        turn - now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_nodes_get_staggered_delays() {
        let (scheduler, now) = (RetryScheduler::default(), Instant::now());
        let first: Vec<Duration> = (0..1000).map(|_| scheduler.next(now)).collect();
        assert_eq!(first[0], MIN_DELAY);
        assert!(first.windows(2).all(|pair| pair[1] - pair[0] == RETRY_SPACING));
        // Times that were assigned are not assigned again, and times that have passed are not assigned at all.
        assert_eq!(
            scheduler.next(now + Duration::from_millis(500)),
            MIN_DELAY + RETRY_SPACING * 1000 - Duration::from_millis(500)
        );
        assert_eq!(scheduler.next(now + Duration::from_secs(60)), MIN_DELAY);
        assert!((0..100_000).map(|_| scheduler.next(now)).all(|wait| wait <= MAX_DELAY));
    }
}
