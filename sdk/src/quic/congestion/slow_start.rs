//! Pauses slow start while there is a standing queue, and resumes it if it ended too early.
//!
//! The CUBIC implementation in quinn lacks HyStart (RFC 9406). Without the pause, it would fill
//! even the largest router buffer within seconds.
//!
//! On a long path, CUBIC needs many seconds to reach the full rate from a small window. A random
//! loss that is mistaken for congestion must therefore not end slow start for good.

use web_time::{Duration, Instant};

/// The least delay of a queue that pauses slow start. Wi-Fi and delayed acknowledgements vary by less.
const MIN_QUEUE_DELAY: Duration = Duration::from_millis(50);
/// How long the shortest round trip counts. A longer one may be due to another path, or to the traffic of others.
const BASE_RTT_LIFETIME: Duration = Duration::from_secs(10);
/// How far the base may rise above the path's shortest round trip. The longer one may also be due
/// to this connection's own queue, which would otherwise keep growing.
const MAX_BASE_RTT_RISE: Duration = Duration::from_secs(1);
/// Slow start ended too early if it lost at most three packets, or this fraction of the window.
const MAX_PREMATURE_LOSS_BYTES: u64 = 3 * 1_200;
const PREMATURE_LOSS_DIVISOR: u64 = 8;
/// How often slow start may be resumed on one path.
pub(super) const MAX_RESUMPTIONS: u32 = 2;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SlowStart {
    /// The shortest round trip, and when it was measured.
    base_rtt: Option<(Duration, Instant)>,
}

impl SlowStart {
    /// Takes a packet's round trip, and the path's `shortest`. Returns whether the window must not grow for it.
    pub(super) fn is_paused(&mut self, now: Instant, rtt: Duration, shortest: Duration) -> bool {
        self.base_rtt.take_if(|(base, at)| rtt <= *base || now >= *at + BASE_RTT_LIFETIME);
        let (base, _) = *self.base_rtt.get_or_insert((rtt, now));

        let base = base.min(shortest + MAX_BASE_RTT_RISE);
        rtt > base + MIN_QUEUE_DELAY.max(base / 4)
    }
}

/// The losses that follow the end of slow start.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exit {
    at: Instant,
    window: u64,
    lost: u64,
}

impl Exit {
    pub(super) const fn new(now: Instant, window: u64, lost: u64) -> Self {
        Self { at: now, window, lost }
    }

    pub(super) const fn on_loss(&mut self, bytes: u64) {
        self.lost += bytes;
    }

    /// Returns whether an acknowledgment proves that all losses from slow start have been reported.
    pub(super) fn is_complete(&self, now: Instant, sent: Instant) -> bool {
        sent > self.at + (now - sent)
    }

    /// Returns whether too little was lost for a link that is full. Slow start doubles the window in
    /// each round trip, so it overshoots by a large fraction.
    pub(super) fn was_premature(&self) -> bool {
        self.lost <= MAX_PREMATURE_LOSS_BYTES.max(self.window / PREMATURE_LOSS_DIVISOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_pauses_slow_start_for_a_while() {
        let start = crate::clock::now();
        let mut slow_start = SlowStart::default();
        for (second, rtt_ms, is_paused) in
            [(0, 40, false), (1, 85, false), (2, 95, true), (9, 95, true), (10, 95, false)]
        {
            let now = start + Duration::from_secs(second);
            let [rtt, shortest] = [rtt_ms, 40].map(Duration::from_millis);
            assert_eq!(slow_start.is_paused(now, rtt, shortest), is_paused, "{second}");
        }
    }
}
