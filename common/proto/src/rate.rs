//! Token bucket and fixed-window rate limiters.
//!
//! Both take the current time as an argument and limit a single stream of events. For per-key
//! limits, the caller must keep its own bounded table of limiters, since the right eviction policy
//! depends on the use case.

use web_time::{Duration, Instant};

/// A token bucket: `burst` events pass at once, then one in each `interval`. Excess events are dropped and counted, or delayed.
#[derive(Debug, Clone)]
pub struct TokenBucket {
    burst: u32,
    interval: Duration,
    /// When the bucket is full again.
    full_at: Option<Instant>,
    /// Events dropped since the last one that passed.
    dropped: u64,
}

impl TokenBucket {
    /// A full bucket of `burst` tokens, which regains one in each `interval`.
    #[must_use]
    pub const fn new(burst: u32, interval: Duration) -> Self {
        Self { burst, interval, full_at: None, dropped: 0 }
    }

    /// Takes a token even if the bucket is empty, and returns how long the event has to wait for it.
    pub fn delay(&mut self, now: Instant) -> Duration {
        let full_at = self.full_after_one_more(now);
        self.full_at = Some(full_at);
        (full_at - now).saturating_sub(self.interval * self.burst)
    }

    /// Takes a token, and returns how many events were dropped since the last one that passed. `None` if the bucket is empty.
    pub fn pass(&mut self, now: Instant) -> Option<u64> {
        let full_at = self.full_after_one_more(now);
        if full_at - now > self.interval * self.burst {
            self.dropped = self.dropped.saturating_add(1);
            return None;
        }
        self.full_at = Some(full_at);
        Some(std::mem::take(&mut self.dropped))
    }

    /// Returns the time at which a token is available, which is `now` unless the bucket is empty.
    #[must_use]
    pub fn available_at(&self, now: Instant) -> Instant {
        now + (self.full_after_one_more(now) - now).saturating_sub(self.interval * self.burst)
    }

    /// When the bucket would be full again if one more token were taken now.
    fn full_after_one_more(&self, now: Instant) -> Instant {
        self.full_at.map_or(now, |full_at| full_at.max(now)) + self.interval
    }
}

/// A fixed-window counter: at most `max` events pass in a window, which begins with the first event after the end of the previous one.
#[derive(Debug, Clone)]
pub struct FixedWindow {
    max: u32,
    length: Duration,
    /// The end of the latest window.
    ends_at: Option<Instant>,
    /// Events that passed in the latest window.
    passed: u32,
}

impl FixedWindow {
    /// A counter whose first window has not begun.
    #[must_use]
    pub const fn new(max: u32, length: Duration) -> Self {
        Self { max, length, ends_at: None, passed: 0 }
    }

    /// Counts an event.
    ///
    /// # Errors
    /// The end of the window, if `max` events have passed in it. A refused event does not prolong the window.
    pub fn take(&mut self, now: Instant) -> Result<(), Instant> {
        let ends_at = self.advance(now);
        if self.passed >= self.max {
            return Err(ends_at);
        }
        self.passed += 1;
        Ok(())
    }

    /// Begins a window unless one is open, without counting an event. Returns the end of the open window.
    pub fn advance(&mut self, now: Instant) -> Instant {
        if !self.is_open(now) {
            (self.ends_at, self.passed) = (None, 0);
        }
        *self.ends_at.get_or_insert(now + self.length)
    }

    /// Whether a window has begun and not ended. A counter without an open window equals a new one, so a table can drop it.
    #[must_use]
    pub fn is_open(&self, now: Instant) -> bool {
        self.ends_at.is_some_and(|ends_at| now < ends_at)
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "a test starts its own clock")]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn bucket_passes_a_burst_and_then_one_event_per_interval() {
        let mut bucket = TokenBucket::new(3, SECOND);
        let start = Instant::now();
        let passed: Vec<_> = (0..6).map(|_| bucket.pass(start)).collect();
        assert_eq!(passed, [Some(0), Some(0), Some(0), None, None, None]);
        assert_eq!(bucket.pass(start + SECOND), Some(3), "dropped events are reported once");
        assert_eq!(bucket.pass(start + SECOND), None);
        assert_eq!(bucket.pass(start + SECOND * 2), Some(1));
        // After a pause the bucket holds the whole burst again, and no more.
        let later = start + SECOND * 100;
        let passed = (0..6).filter_map(|_| bucket.pass(later)).count();
        assert_eq!(passed, 3);
    }

    #[test]
    fn bucket_delays_events_beyond_the_burst() {
        let mut bucket = TokenBucket::new(3, SECOND);
        let start = Instant::now();
        let delays: Vec<u64> = (0..6).map(|_| bucket.delay(start).as_secs()).collect();
        assert_eq!(delays, [0, 0, 0, 1, 2, 3]);
        assert_eq!(bucket.delay(start + SECOND * 100), Duration::ZERO);
    }

    #[test]
    fn window_refuses_events_beyond_its_maximum_until_it_ends() {
        let mut window = FixedWindow::new(2, SECOND * 10);
        let start = Instant::now();
        let at = |s: u32| start + SECOND * s;
        // The second of an event, and the second until which it is refused.
        let events = [
            (0, None),
            (1, None),
            (2, Some(10)),
            (9, Some(10)),
            (15, None),
            (15, None),
            (24, Some(25)),
            (25, None),
        ];
        for (s, refused_until) in events {
            assert_eq!(window.take(at(s)).err(), refused_until.map(at), "at {s} s");
        }
    }

    #[test]
    fn advance_opens_a_window_without_counting() {
        let mut window = FixedWindow::new(1, SECOND * 10);
        let start = Instant::now();
        let end = start + SECOND * 10;
        assert!(!window.is_open(start));
        assert_eq!(window.advance(start), end);
        assert_eq!(window.take(start + SECOND), Ok(()));
        assert_eq!(window.take(start + SECOND), Err(end));
        assert!(window.is_open(end - SECOND) && !window.is_open(end));
    }
}
