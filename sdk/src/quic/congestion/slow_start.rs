//! Pauses slow start while the round-trip time indicates a standing queue.
//!
//! The CUBIC implementation in quinn lacks HyStart (RFC 9406). Without this pause, it would fill
//! even the largest router buffer within seconds.

use std::time::{Duration, Instant};

/// The least delay of a queue that pauses slow start. Wi-Fi and delayed acknowledgements vary by less.
const MIN_QUEUE_DELAY: Duration = Duration::from_millis(50);
/// How long the shortest round trip counts. A longer one may be due to another path, or to the traffic of others.
const BASE_RTT_LIFETIME: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SlowStart {
    /// The shortest round trip, and when it was measured.
    base_rtt: Option<(Duration, Instant)>,
}

impl SlowStart {
    /// Takes a packet's round trip. Returns whether the window must not grow for it.
    pub(super) fn is_paused(&mut self, now: Instant, rtt: Duration) -> bool {
        self.base_rtt.take_if(|(base, at)| rtt <= *base || now >= *at + BASE_RTT_LIFETIME);
        let (base, _) = *self.base_rtt.get_or_insert((rtt, now));
        rtt > base + MIN_QUEUE_DELAY.max(base / 4)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_pauses_slow_start_for_a_while() {
        let start = Instant::now();
        let mut slow_start = SlowStart::default();
        for (second, rtt_ms, is_paused) in
            [(0, 40, false), (1, 85, false), (2, 95, true), (9, 95, true), (10, 95, false)]
        {
            let now = start + Duration::from_secs(second);
            assert_eq!(slow_start.is_paused(now, Duration::from_millis(rtt_ms)), is_paused, "{second}");
        }
    }
}
