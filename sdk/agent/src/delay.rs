//! Tracks how long responses have recently taken on a path or a relay stream.
//!
//! A deadline that is shorter than this delay would mistake congestion for a failure. The repair
//! would then add to the load, and keep the link or the peer overloaded.

use web_time::Duration;

/// The longest delay that is taken into account. With it, consent still expires within 30 seconds.
pub(crate) const MAX_DELAY: Duration = Duration::from_millis(2_400);
/// A response that is this many times faster than the slowest recent one shows that a stall is
/// over.
const MAX_SPREAD: u32 = 16;

/// A summary of the round-trip times on a path or a stream.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct RecentDelay {
    peak: Duration,
    shortest: Option<Duration>,
}

impl RecentDelay {
    pub(crate) fn record(&mut self, rtt: Duration) {
        let decayed = (self.peak * 3 / 4).min(rtt * MAX_SPREAD);
        self.peak = rtt.clamp(decayed, MAX_DELAY);
        self.shortest = Some(self.shortest.map_or(rtt, |shortest| shortest.min(rtt)));
    }

    /// Returns a decaying maximum of the round-trip times, up to [`MAX_DELAY`].
    pub(crate) fn get(self) -> Duration {
        self.peak
    }

    /// Returns whether responses have recently spent more time in queues than in transit.
    pub(crate) fn is_queued(self) -> bool {
        self.shortest.is_some_and(|shortest| self.peak > 2 * shortest)
    }
}
