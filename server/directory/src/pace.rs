//! Whether reads wait for the disk.
//!
//! Most blocks are read from memory within some microseconds, which is less than it takes to have another thread do it. A read that waits for
//! the disk must not hold up the tasks that serve connections. Nothing tells before a read which of the two it is, so the last ones decide.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A read from memory takes less, also on a busy machine.
const SLOW: Duration = Duration::from_micros(500);
/// So long after a slow read others are expected to be slow.
const CAREFUL: Duration = Duration::from_secs(1);

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Pace(Mutex<Option<Instant>>);

impl Pace {
    /// Whether the next read is expected to find all in memory.
    pub(crate) fn is_quick(&self, now: Instant) -> bool {
        self.lock(|slow| slow.is_none_or(|slow| now.saturating_duration_since(slow) > CAREFUL))
    }

    pub(crate) fn note(&self, began: Instant, ended: Instant) {
        if ended.saturating_duration_since(began) > SLOW {
            self.lock(|slow| *slow = Some(ended));
        }
    }

    fn lock<T>(&self, look: impl FnOnce(&mut Option<Instant>) -> T) -> T {
        look(&mut self.0.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_slow_read_others_are_expected_to_be_slow_for_a_while() {
        let (pace, began) = (Pace::default(), Instant::now());
        assert!(pace.is_quick(began), "nothing is known");
        pace.note(began, began + SLOW);
        assert!(pace.is_quick(began + SLOW));
        let ended = began + SLOW * 2;
        pace.note(began, ended);
        pace.note(ended, ended + SLOW / 10);
        assert!(!pace.is_quick(ended + CAREFUL));
        assert!(pace.is_quick(ended + CAREFUL * 2));
    }
}
