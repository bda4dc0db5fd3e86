//! The wall clock, and timers that drive state machine timeouts.

use std::time::{Duration, Instant};

/// How often the pure machines are told the wall time.
pub(crate) const WALL_INTERVAL: Duration = Duration::from_secs(1);

/// Milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnixMs(pub(crate) i64);

impl UnixMs {
    /// The wall clock; only shells call it.
    pub(crate) fn now() -> Self {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Self(signed_millis(since))
    }

    /// The time that is `duration` later. Saturates.
    pub(crate) fn plus(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(signed_millis(duration)))
    }

    /// The time that is `duration` earlier. Saturates.
    pub(crate) fn minus(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(signed_millis(duration)))
    }

    /// The time as an unsigned number, for the pure machines; 0 before 1970.
    pub(crate) fn unsigned(self) -> u64 {
        self.0.max(0).unsigned_abs()
    }
}

/// A duration in whole milliseconds. Saturates.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A duration in whole milliseconds, as SQLite and [`UnixMs`] count them. Saturates.
pub(crate) fn signed_millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Waits until `due`, or forever if it is `None`.
pub(crate) async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due.into()).await,
        None => std::future::pending().await,
    }
}
