//! Predicts from recent read latency whether the next read will wait for the disk.
//!
//! Most blocks are read from memory within microseconds, which is less than handing the read to another thread costs. But a read
//! that waits for the disk must not block the tasks that serve connections. The two can't be told apart in advance, so the latest
//! reads decide.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A read that takes longer counts as slow. A read from memory is faster, even on a busy machine.
const SLOW_READ_THRESHOLD: Duration = Duration::from_micros(500);
/// For this long after a slow read, further reads are expected to be slow.
const SLOW_READ_MEMORY: Duration = Duration::from_secs(1);

/// Remembers when the last slow read ended.
#[derive(Debug, Default)]
pub(crate) struct ReadLatency(Mutex<Option<Instant>>);

impl ReadLatency {
    /// Whether the next read is expected to be served from memory.
    pub(crate) fn expects_fast_read(&self, now: Instant) -> bool {
        self.lock(|slow| slow.is_none_or(|slow| now.saturating_duration_since(slow) > SLOW_READ_MEMORY))
    }

    pub(crate) fn record(&self, began: Instant, ended: Instant) {
        if ended.saturating_duration_since(began) > SLOW_READ_THRESHOLD {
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
        let (read_latency, began) = (ReadLatency::default(), Instant::now());
        assert!(read_latency.expects_fast_read(began), "nothing is known");
        read_latency.record(began, began + SLOW_READ_THRESHOLD);
        assert!(read_latency.expects_fast_read(began + SLOW_READ_THRESHOLD));
        let ended = began + SLOW_READ_THRESHOLD * 2;
        read_latency.record(began, ended);
        read_latency.record(ended, ended + SLOW_READ_THRESHOLD / 10);
        assert!(!read_latency.expects_fast_read(ended + SLOW_READ_MEMORY));
        assert!(read_latency.expects_fast_read(ended + SLOW_READ_MEMORY * 2));
    }
}
