//! Predicts from recent read latency whether the next read will wait for the disk.
//!
//! Most blocks are read from memory within microseconds, which is less than handing the read to another thread costs. But a read
//! that waits for the disk must not block the tasks that serve connections. The two can't be told apart in advance, so the latest
//! reads decide.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A read that takes longer counts as slow. A read from memory is faster, even on a busy machine.
const SLOW_READ_THRESHOLD: Duration = Duration::from_micros(500);
/// The time that slow reads may take within [`SLOW_READ_MEMORY`] before they count: one seek of a disk. On a busy machine a thread is
/// preempted during some read in every second, which says nothing about the next ones.
const SLOW_TIME_BUDGET: Duration = Duration::from_millis(10);
/// For this long after the budget was used up, further reads are expected to be slow.
const SLOW_READ_MEMORY: Duration = Duration::from_secs(1);

/// Remembers the recent slow reads.
#[derive(Debug, Default)]
pub(crate) struct ReadLatency(Mutex<SlowReads>);

#[derive(Debug, Default)]
struct SlowReads {
    /// The end of the first slow read of the present window, and the time of all slow reads since.
    window: Option<(Instant, Duration)>,
    /// When the budget was last used up.
    exceeded: Option<Instant>,
}

impl ReadLatency {
    /// Whether the next read is expected to be served from memory.
    pub(crate) fn expects_fast_read(&self, now: Instant) -> bool {
        self.0.lock().exceeded.is_none_or(|at| now.saturating_duration_since(at) > SLOW_READ_MEMORY)
    }

    pub(crate) fn record(&self, began: Instant, ended: Instant) {
        let time = ended.saturating_duration_since(began);
        if time <= SLOW_READ_THRESHOLD {
            return;
        }
        let mut slow = self.0.lock();
        let window =
            slow.window.filter(|(start, _)| ended.saturating_duration_since(*start) <= SLOW_READ_MEMORY);
        let (start, spent) = window.map_or((ended, time), |(start, spent)| (start, spent + time));
        slow.window = Some((start, spent));
        if spent >= SLOW_TIME_BUDGET {
            slow.exceeded = Some(ended);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records `count` reads of this duration, one every `interval`. Returns the end of the last.
    fn read(latency: &ReadLatency, count: u32, time: Duration, interval: Duration) -> Instant {
        let began = Instant::now();
        (0..count)
            .for_each(|number| latency.record(began + interval * number, began + interval * number + time));
        began + interval * (count - 1) + time
    }

    #[test]
    fn reads_are_expected_to_be_slow_after_slow_ones_have_used_up_the_budget() {
        let ms = Duration::from_millis(1);
        for (count, time, interval, is_fast) in [
            (1_000, SLOW_READ_THRESHOLD, ms, true),
            (100, 3 * ms, 400 * ms, true),
            (10, ms, 10 * ms, false),
            (1, SLOW_TIME_BUDGET, ms, false),
        ] {
            let latency = ReadLatency::default();
            let ended = read(&latency, count, time, interval);
            assert_eq!(latency.expects_fast_read(ended + SLOW_READ_MEMORY), is_fast, "{count} of {time:?}");
            assert!(latency.expects_fast_read(ended + SLOW_READ_MEMORY * 2));
        }
    }
}
