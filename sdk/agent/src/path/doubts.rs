//! Limits the introductions that a path requests because packets seem to be lost.
//!
//! A congested link looks like a broken path, but each introduction adds dozens of checks to its
//! load. Without a backoff, the peers of a hub could keep its link congested indefinitely.

use web_time::{Duration, Instant};

use super::{Output, PathAgent, Reason};

/// The number of consecutive requests that are never suppressed.
const FREE_REQUESTS: u32 = 2;
/// The bounds of the interval between further requests, which doubles each time.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
const MAX_INTERVAL: Duration = Duration::from_secs(32);
/// The backoff starts over if a request was allowed for this long, but none was needed.
const QUIET_TIME: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(super) struct Doubts {
    requests: u32,
    allowed_at: Option<Instant>,
}

impl Doubts {
    /// Allows one request immediately, without resetting the backoff.
    pub(super) fn allow_next(&mut self, now: Instant) {
        self.allowed_at = self.allowed_at.min(Some(now));
    }

    fn allow_request(&mut self, now: Instant) -> bool {
        match self.allowed_at {
            Some(at) if now < at => return false,
            Some(at) if now < at + QUIET_TIME => self.requests = self.requests.saturating_add(1),
            _ => self.requests = 1,
        }

        let factor =
            self.requests.checked_sub(FREE_REQUESTS).map_or(0, |excess| 2_u32.saturating_pow(excess));
        self.allowed_at = Some(now + MAX_INTERVAL.min(MIN_INTERVAL * factor));
        true
    }
}

impl PathAgent {
    /// Requests an introduction, unless recent ones have not helped. If the path is really broken,
    /// its consent expires and it is repaired regardless.
    pub(super) fn doubt(&mut self, now: Instant) {
        if self.doubts.allow_request(now) {
            self.push(Output::Introduce(Reason::Roam));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    #[test]
    fn requests_back_off_until_the_path_is_quiet() {
        let mut doubts = Doubts::default();
        let start = start_of_time();

        let seconds = (0..100).chain(150..153);
        let allowed = seconds.filter(|second| doubts.allow_request(start + Duration::from_secs(*second)));

        assert_eq!(allowed.collect::<Vec<_>>(), [0, 1, 3, 7, 15, 31, 63, 95, 150, 151]);
    }
}
