//! The node's clocks, and detection of system sleep and clock changes.
//!
//! All code reads the time through this module or from Tokio, so that it also runs in virtual time.
//! Clippy enforces this.
//!
//! Sleep and clock changes both show up as a jump in the wall clock relative to the monotonic
//! clock.
//!
//! This module is public only so that `meetpoint-cluster` can use it.

use meetpoint_io::time::Instant as RuntimeInstant;
use web_time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Smallest difference between the clocks that counts. A smaller one has no effect: certificates are accepted five
/// minutes before they begin.
const MIN_CLOCK_STEP: Duration = Duration::from_secs(10);

/// Returns the time of the clock that drives the runtime's timers.
pub(crate) fn now() -> Instant {
    RuntimeInstant::now().into()
}

/// Returns the time that has passed since `earlier`.
pub(crate) fn since(earlier: Instant) -> Duration {
    now().saturating_duration_since(earlier)
}

/// Returns the system time.
#[allow(clippy::disallowed_methods, reason = "this is the node's clock")]
pub(crate) fn wall() -> SystemTime {
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::simulation::current_host() {
        return host.wall_clock();
    }

    SystemTime::now()
}

/// Returns the system time in milliseconds since the Unix epoch.
#[must_use]
pub fn unix_ms() -> u64 {
    millis(wall().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// Converts a duration to whole milliseconds, saturating at `u64::MAX`.
#[must_use]
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Both clocks at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clocks {
    steady: Instant,
    wall: SystemTime,
}

impl Clocks {
    pub(crate) fn now() -> Self {
        Self { steady: now(), wall: wall() }
    }

    /// Whether the wall clock has jumped since the last call that returned true.
    pub(crate) fn have_parted(&mut self, now: Self) -> bool {
        let passed = now.steady.saturating_duration_since(self.steady);
        let expected = self.wall.checked_add(passed).unwrap_or(now.wall);
        let ahead = now.wall.duration_since(expected);
        let step = ahead.unwrap_or_else(|behind| behind.duration());
        let is_step = step >= MIN_CLOCK_STEP;
        if is_step {
            *self = now;
        }
        is_step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_step_is_reported_once() {
        let mut clocks = Clocks::now();
        let Clocks { steady, wall } = clocks;
        // Seconds of the steady clock and of the wall clock since the start.
        for (steady_s, wall_s, expect) in [
            (3_600, 3_600, false),
            (3_601, 3_610, false),
            // The machine sleeps for an hour.
            (3_602, 7_202, true),
            (3_603, 7_203, false),
            // The clock is set back, and then by fifty years.
            (3_604, 100, true),
            (3_605, 1_576_800_000, true),
            (3_606, 1_576_800_001, false),
        ] {
            let now = Clocks {
                steady: steady + Duration::from_secs(steady_s),
                wall: wall + Duration::from_secs(wall_s),
            };
            assert_eq!(clocks.have_parted(now), expect, "{steady_s} {wall_s}");
        }
    }
}
