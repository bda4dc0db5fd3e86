//! Compensates for a round-trip time estimate that was inflated by an outage.
//!
//! The first packet after an outage often acknowledges packets that were sent before the outage
//! began. quinn then counts the entire outage as one round trip and offers no way to reset its
//! estimate. Because quinn paces at one window per estimated round trip, the connection would be
//! very slow until dozens of new samples had corrected the estimate. While the estimate recovers,
//! this module restores the sending rate by inflating the congestion window by the same factor as
//! the estimate.
//!
//! A period of overload inflates the estimate gradually instead. That does not slow down a transfer
//! for long, but a connection that rarely sends would wait for seconds after its next lost packet.

use web_time::{Duration, Instant};

/// A sample is stale if it exceeds the estimate by this factor and by [`STALE_MARGIN`]. A queue does
/// not grow that much between two acknowledgements.
const STALE_FACTOR: u32 = 8;
const STALE_MARGIN: Duration = Duration::from_secs(1);
/// The shortest round trip that the scaling assumes, since the new path may be slower than the old.
const MIN_ASSUMED_RTT: Duration = Duration::from_millis(100);
/// An estimate is outdated if it exceeds twice the latest sample by this much.
const OUTDATED_MARGIN: Duration = Duration::from_millis(100);
/// While samples are longer, the overload may not be over, and probes would add to it.
const MAX_RECOVERED_RTT: Duration = Duration::from_millis(250);
/// The largest scaled window. quinn stops pacing at 4 GiB.
const MAX_SCALED_WINDOW: u64 = 1 << 31;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StaleRtt {
    /// When the newest packet in the current acknowledgement was sent, and quinn's estimate before it.
    pending: Option<(Instant, Duration)>,
    inflated: Option<Inflated>,
    is_outdated: bool,
}

#[derive(Debug, Clone, Copy)]
struct Inflated {
    estimate: Duration,
    actual: Duration,
    /// When the outage ended. All packets that were sent earlier may have been delayed by it.
    since: Instant,
}

impl StaleRtt {
    /// Records an acknowledged packet. quinn reports the packets of an acknowledgement in order.
    pub(super) fn on_ack(&mut self, sent: Instant, estimate: Duration) {
        self.pending = Some((sent, estimate));
    }

    /// Predicts the estimate that quinn is about to compute (RFC 9002, section 5.3).
    pub(super) fn on_end_acks(&mut self, now: Instant) {
        let Some((sent, estimate)) = self.pending.take() else { return };
        let sample = now - sent;
        let known = self.inflated.map_or(estimate, |inflated| inflated.actual);
        let is_stale = sample > known * STALE_FACTOR + STALE_MARGIN;

        self.is_outdated = sample < MAX_RECOVERED_RTT && estimate > sample * 2 + OUTDATED_MARGIN;
        if !is_stale && self.inflated.is_none() {
            return;
        }

        let actual = if is_stale { known } else { sample }.max(MIN_ASSUMED_RTT);
        let estimate = (estimate * 7 + sample) / 8;

        // One outage can delay many acknowledgements equally, such as those that a frozen process
        // finds in its socket. Only a packet that was sent afterward shows that the path is slow.
        let same_outage = self.inflated.map(|inflated| inflated.since).filter(|since| sent < *since);
        let is_slow_path = is_stale && same_outage.is_none() && (sample / 2..sample * 2).contains(&estimate);

        let is_inflated = estimate > actual * 2 && !is_slow_path;
        self.inflated =
            is_inflated.then_some(Inflated { estimate, actual, since: same_outage.unwrap_or(now) });
    }

    pub(super) fn is_inflated(&self) -> bool {
        self.inflated.is_some()
    }

    /// Returns whether the estimate is far above the latest sample, and the path is fast again.
    pub(super) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    /// Returns the window with which quinn sends `window` bytes per actual round trip.
    pub(super) fn scale(&self, window: u64) -> u64 {
        let Some(Inflated { estimate, actual, .. }) = self.inflated else { return window };
        let factor = u64::try_from(estimate.as_millis() / actual.as_millis()).unwrap_or(u64::MAX);

        window.saturating_mul(factor).min(MAX_SCALED_WINDOW).max(window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the factor of the window after each sample, starting from an estimate of 20 ms. Each
    /// packet is sent when the previous one is acknowledged.
    fn factors(samples_ms: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut now_ms = 0;
        factors_of_packets(samples_ms.into_iter().map(|sample_ms| {
            now_ms += sample_ms;
            (now_ms - sample_ms, now_ms)
        }))
    }

    /// Like [`factors`], given the times at which each packet is sent and acknowledged.
    fn factors_of_packets(times_ms: impl IntoIterator<Item = (u64, u64)>) -> Vec<u64> {
        let start = crate::clock::now();
        let mut stale = StaleRtt::default();
        let mut estimate = Duration::from_millis(20);

        let factor = |(sent_ms, acknowledged_ms)| {
            let sent = start + Duration::from_millis(sent_ms);
            let now = start + Duration::from_millis(acknowledged_ms);
            stale.on_ack(sent, estimate);
            stale.on_end_acks(now);

            estimate = (estimate * 7 + (now - sent)) / 8;
            stale.scale(1)
        };
        times_ms.into_iter().map(factor).collect()
    }

    #[test]
    fn the_window_is_scaled_until_the_estimate_has_recovered() {
        let factors = factors([80_000].into_iter().chain([20; 40]));
        assert_eq!(factors[..2], [100, 87]);
        assert!(factors.is_sorted_by(|earlier, later| earlier >= later));
        assert_eq!(factors[40], 1);
    }

    #[test]
    fn an_estimate_that_overload_has_raised_is_outdated_once_the_path_is_fast_again() {
        let sent = crate::clock::now();
        let is_outdated = |estimate_ms, sample_ms| {
            let mut stale = StaleRtt::default();
            stale.on_ack(sent, Duration::from_millis(estimate_ms));
            stale.on_end_acks(sent + Duration::from_millis(sample_ms));
            (stale.is_outdated(), stale.scale(1))
        };

        assert_eq!(is_outdated(1_500, 50), (true, 1));
        assert_eq!(is_outdated(1_500, 400), (false, 1));
        assert_eq!(is_outdated(30, 1), (false, 1));
    }

    #[test]
    fn many_acknowledgements_that_one_pause_has_delayed_are_not_a_slow_path() {
        let delayed = (0..20).map(|number| (number, 20_000 + number));
        let slow_probe = (20_100, 22_100);

        let factors = factors_of_packets(delayed.chain([slow_probe]));
        assert!(factors.iter().all(|factor| *factor > 1), "{factors:?}");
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
