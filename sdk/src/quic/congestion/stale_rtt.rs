//! Compensates for a round-trip time estimate that was inflated by an outage.
//!
//! The first packet after an outage often acknowledges packets that were sent before the outage
//! began. quinn then counts the entire outage as one round trip and offers no way to reset its
//! estimate. Because quinn paces at one window per estimated round trip, the connection would be
//! very slow until dozens of new samples had corrected the estimate. While the estimate recovers,
//! this module restores the sending rate by inflating the congestion window by the same factor as
//! the estimate.

use std::time::Duration;

/// A sample is stale if it exceeds the estimate by this factor and by [`STALE_MARGIN`]. A queue does
/// not grow that much between two acknowledgements.
const STALE_FACTOR: u32 = 8;
const STALE_MARGIN: Duration = Duration::from_secs(1);
/// The shortest round trip that the scaling assumes, since the new path may be slower than the old.
const MIN_ASSUMED_RTT: Duration = Duration::from_millis(100);
/// The largest scaled window. quinn stops pacing at 4 GiB.
const MAX_SCALED_WINDOW: u64 = 1 << 31;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StaleRtt {
    /// The newest packet's round trip in the current acknowledgement, and quinn's estimate before it.
    pending: Option<(Duration, Duration)>,
    inflated: Option<Inflated>,
}

#[derive(Debug, Clone, Copy)]
struct Inflated {
    estimate: Duration,
    actual: Duration,
}

impl StaleRtt {
    /// Records an acknowledged packet. quinn reports the packets of an acknowledgement in order.
    pub(super) fn on_ack(&mut self, sample: Duration, estimate: Duration) {
        self.pending = Some((sample, estimate));
    }

    /// Predicts the estimate that quinn is about to compute (RFC 9002, section 5.3).
    pub(super) fn on_end_acks(&mut self) {
        let Some((sample, estimate)) = self.pending.take() else { return };
        let known = self.inflated.map_or(estimate, |inflated| inflated.actual);
        let is_stale = sample > known * STALE_FACTOR + STALE_MARGIN;
        if !is_stale && self.inflated.is_none() {
            return;
        }

        let actual = if is_stale { known } else { sample }.max(MIN_ASSUMED_RTT);
        let estimate = (estimate * 7 + sample) / 8;
        // Samples that are all equally long come from a slow path, and not from an outage.
        let is_inflated = estimate > actual * 2 && (!is_stale || estimate < sample / 2);
        self.inflated = is_inflated.then_some(Inflated { estimate, actual });
    }

    pub(super) fn is_inflated(&self) -> bool {
        self.inflated.is_some()
    }

    /// Returns the window with which quinn sends `window` bytes per actual round trip.
    pub(super) fn scale(&self, window: u64) -> u64 {
        let Some(Inflated { estimate, actual }) = self.inflated else { return window };
        let factor = u64::try_from(estimate.as_millis() / actual.as_millis()).unwrap_or(u64::MAX);

        window.saturating_mul(factor).min(MAX_SCALED_WINDOW).max(window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the factor of the window after each sample, starting from an estimate of 20 ms.
    fn factors(samples_ms: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut stale = StaleRtt::default();
        let mut estimate = Duration::from_millis(20);
        let factor = |sample| {
            stale.on_ack(sample, estimate);
            stale.on_end_acks();
            estimate = (estimate * 7 + sample) / 8;
            stale.scale(1)
        };
        samples_ms.into_iter().map(Duration::from_millis).map(factor).collect()
    }

    #[test]
    fn the_window_is_scaled_until_the_estimate_has_recovered() {
        let factors = factors([80_000].into_iter().chain([20; 40]));
        assert_eq!(factors[..2], [100, 87]);
        assert!(factors.is_sorted_by(|earlier, later| earlier >= later));
        assert_eq!(factors[40], 1);
    }

    #[test]
    fn a_growing_queue_is_not_an_outage() {
        assert!(factors((1..200).map(|step| step * 20)).iter().all(|factor| *factor == 1));
    }

    #[test]
    fn a_slow_new_path_stops_the_scaling() {
        assert!(factors([1_700; 40])[6..].iter().all(|factor| *factor == 1));
    }
}
