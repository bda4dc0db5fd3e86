//! Decides when a connection's task lets other tasks write before it sends.
//!
//! A write wakes the connection's task, and Tokio runs the task that was woken last before all
//! others. If many tasks have a small message ready, each message therefore gets its own packet and
//! system call. Yielding once lets the remaining tasks write first, so that they share packets.
//!
//! Yielding can wake another thread, which would slow down a single request. A task therefore only
//! yields while sending short packets takes most of its thread's time.

use web_time::Instant;

/// The number of short packets in quick succession after which the task yields. Two are common
/// without any concurrency, for example an acknowledgment and a response.
const MIN_STREAK: u8 = 2;

#[derive(Debug, Default)]
pub(super) struct Coalescer {
    streak: u8,
    /// A poll that starts before this time continues the streak.
    continues_until: Option<Instant>,
}

impl Coalescer {
    /// Returns whether a poll that starts now should yield. The following one never does.
    pub(super) fn should_yield(&mut self, now: Instant) -> bool {
        if self.continues_until.is_none_or(|until| now >= until) {
            self.streak = 0;
        }

        let should_yield = self.streak >= MIN_STREAK;
        if should_yield {
            self.streak = 0;
        }
        should_yield
    }

    /// Records a poll that has sent a short packet.
    pub(super) fn on_short_packet(&mut self, started: Instant, now: Instant) {
        self.streak += 1;
        self.continues_until = Some(now + (now - started));
    }
}

#[cfg(test)]
mod tests {
    use web_time::Duration;

    use super::*;

    /// Returns the indices of the polls that yield, if each one takes 10 µs and follows these gaps.
    fn yields(gaps_us: &[u64]) -> Vec<usize> {
        let mut coalescer = Coalescer::default();
        let mut now = crate::clock::now();
        let mut indices = Vec::new();

        for (index, gap_us) in gaps_us.iter().enumerate() {
            now += Duration::from_micros(*gap_us);
            if coalescer.should_yield(now) {
                indices.push(index);
            } else {
                let started = now;
                now += Duration::from_micros(10);
                coalescer.on_short_packet(started, now);
            }
        }

        indices
    }

    #[test]
    fn only_a_streak_of_short_packets_makes_a_task_yield() {
        assert_eq!(yields(&[1; 7]), [2, 5], "concurrent requests");
        assert!(yields(&[10; 7]).is_empty(), "consecutive requests");
        assert!(yields(&[50, 1, 50, 1, 50, 1, 50]).is_empty(), "an acknowledgment before each response");
    }
}
