//! Decides whether silence means a failure or a stall, and how much repairing the node can afford.
//!
//! A deadline that is shorter than a queue mistakes congestion for a failure. The repair then adds
//! to the load, and keeps the queue full. All parts of the agent therefore follow these rules:
//!
//! 1. A timeout that coincides with a lag of this process says nothing about the network.
//! 2. A response is progress for everything that shares its stream to the relay. Nothing that uses
//!    a slow stream or path is repeated sooner than responses have recently arrived.
//! 3. A repair keeps the old path until the new one works, and all repairs share one
//!    [budget](Health::repair_budget).
//! 4. A path is kept while the peer's data arrives, even if a queue delays all responses.

use web_time::{Duration, Instant};

/// The longest delay that is taken into account. With it, consent still expires within 30 seconds.
pub(crate) const MAX_DELAY: Duration = Duration::from_millis(2_400);
/// A longer round trip usually means that a link or a node is overloaded.
const SLOW_RTT: Duration = Duration::from_millis(300);
/// A response that is this many times faster than the slowest recent one shows that a stall is
/// over.
const MAX_SPREAD: u32 = 16;
/// The approximate number of samples after which a longer round trip counts as normal.
const BASE_SAMPLES: u32 = 32;
/// How long a relay or a peer may take to respond, in addition to two round trips. A request over UDP is
/// sent three times within it.
const RESPONSE_MARGIN: Duration = Duration::from_millis(750);

/// A timer that is this late shows that the node is short of CPU time.
const MAX_TIMER_LAG: Duration = Duration::from_millis(500);
/// How long a late timer or a slow response affects the node. A single lag of this length is a
/// pause, after which peers may have given up their paths.
const MEMORY: Duration = Duration::from_secs(4);

/// The number of concurrent repairs on a node that is overloaded.
const MIN_REPAIRS: usize = 4;

/// The load of this node, which all of its paths share.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// When a timer last exceeded [`MAX_TIMER_LAG`].
    lagged_at: Option<Instant>,
    /// How long peers take to respond via the streams to relays, and when one last did.
    streams: Option<(RecentDelay, Instant)>,
}

impl Health {
    /// Records that a timer was due at `due`. Returns `true` if the process has been paused.
    pub(crate) fn record_timer(&mut self, now: Instant, due: Instant) -> bool {
        let lag = now.saturating_duration_since(due);
        if lag < MAX_TIMER_LAG {
            return false;
        }

        let was_lagging = self.is_lagging(now);
        self.lagged_at = Some(now);
        lag >= MEMORY && !was_lagging
    }

    pub(crate) fn has_lagged_since(&self, since: Instant) -> bool {
        self.lagged_at.is_some_and(|at| at > since)
    }

    fn is_lagging(&self, now: Instant) -> bool {
        self.lagged_at.is_some_and(|at| now < at + MEMORY)
    }

    /// Records a peer's response to a check that was sent via a stream.
    pub(crate) fn record_stream_response(&mut self, now: Instant, rtt: Duration) {
        let mut delay = self.stream_delay(now);
        delay.record(rtt);
        self.streams = Some((delay, now));
    }

    pub(crate) fn stream_delay(&self, now: Instant) -> RecentDelay {
        self.streams.filter(|(_, at)| now < *at + MEMORY).map(|(delay, _)| delay).unwrap_or_default()
    }

    /// Returns how many introductions the agent may have in progress on its own initiative, if it
    /// could otherwise have `limit`.
    pub(crate) fn repair_budget(&self, now: Instant, limit: usize) -> usize {
        let is_overloaded = self.is_lagging(now) || self.stream_delay(now).is_slow();
        if is_overloaded { MIN_REPAIRS } else { limit }
    }
}

/// A summary of the round-trip times on a path or a stream.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct RecentDelay {
    peak: Duration,
    /// A minimum that rises slowly, because the route may have become longer.
    shortest: Option<Duration>,
}

impl RecentDelay {
    pub(crate) fn record(&mut self, rtt: Duration) {
        let decayed = (self.peak * 3 / 4).min(rtt * MAX_SPREAD);
        self.peak = rtt.clamp(decayed, MAX_DELAY);

        let shortest = self.shortest.map_or(rtt, |shortest| shortest.min(rtt));
        self.shortest = Some(shortest + (rtt.min(self.peak).saturating_sub(shortest)) / BASE_SAMPLES);
    }

    /// Returns a decaying maximum of the round-trip times, up to [`MAX_DELAY`].
    pub(crate) const fn peak(self) -> Duration {
        self.peak
    }

    fn is_slow(self) -> bool {
        self.peak > SLOW_RTT
    }

    /// Returns how long to wait before a check is repeated, or zero if responses are fast.
    /// Repeating it any sooner would add to the queue that delays it.
    pub(crate) fn lag(self) -> Duration {
        if self.is_slow() { self.peak } else { Duration::ZERO }
    }

    /// Returns whether responses are slow, and spend more time in queues than in transit.
    pub(crate) fn is_congested(self) -> bool {
        self.is_slow() && self.shortest.is_some_and(|shortest| self.peak > 2 * shortest)
    }
}

/// Returns how long to wait for a response, given the round-trip time.
pub(crate) fn response_timeout(round_trip: Duration) -> Duration {
    RESPONSE_MARGIN + 2 * round_trip
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn the_budget_shrinks_while_timers_or_responses_are_late() {
        let start = start_of_time();
        let mut health = Health::default();

        health.record_timer(start + 100 * MS, start);
        health.record_stream_response(start, 100 * MS);
        assert_eq!(health.repair_budget(start, 64), 64);

        health.record_stream_response(start, 1_000 * MS);
        assert_eq!(health.repair_budget(start, 64), MIN_REPAIRS);

        let later = start + MEMORY;
        assert_eq!(health.repair_budget(later, 64), 64);

        health.record_timer(later, later - 600 * MS);
        assert_eq!(health.repair_budget(later, 64), MIN_REPAIRS);
        assert_eq!(health.repair_budget(later + MEMORY, 64), 64);
    }

    #[test]
    fn a_route_that_has_become_longer_stops_counting_as_congested() {
        let mut delay = RecentDelay::default();
        delay.record(10 * MS);
        delay.record(600 * MS);
        assert!(delay.is_congested());

        for _ in 0..BASE_SAMPLES {
            delay.record(600 * MS);
        }
        assert!(!delay.is_congested());
        assert_eq!(delay.lag(), 600 * MS);
    }
}
