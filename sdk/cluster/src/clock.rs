//! The cluster's time. Members decide by it which of two writes is the last one, and who had a name first.
//!
//! This is the machine's clock as long as it agrees with the server's. A wrong clock is reported, and the server's time is used instead.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use meetpoint::Node;

/// The offset from the server's clock below which this machine's clock counts as correct. Synchronised clocks agree better than a
/// node can measure.
const MAX_ERROR_MS: u64 = 5_000;

/// This machine's clock.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    /// How far the clock is ahead; 0 if it is right.
    error_ms: AtomicI64,
}

impl Clock {
    /// Reads the offset to the server's clock from the node. Returns true if the offset has changed.
    pub(crate) fn compare(&self, node: &Node) -> bool {
        let error = node.clock_ahead_ms().filter(|ahead| ahead.unsigned_abs() >= MAX_ERROR_MS);
        let error = error.unwrap_or_default();
        self.error_ms.swap(error, Relaxed).abs_diff(error) >= MAX_ERROR_MS
    }

    /// Milliseconds since 1970.
    pub(crate) fn unix_ms(&self) -> u64 {
        meetpoint::clock::unix_ms().saturating_add_signed(self.error_ms.load(Relaxed).saturating_neg())
    }

    /// By how much this machine's clock is ahead of the server's, or behind it. `None`: it is right.
    pub(crate) fn error(&self) -> Option<ClockError> {
        let error = self.error_ms.load(Relaxed);
        let by = Duration::from_secs(error.unsigned_abs() / 1_000);
        (error != 0).then_some(ClockError { by, is_ahead: error > 0 })
    }
}

/// The offset of this machine's clock from the server's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockError {
    /// The difference to the server's clock, in whole seconds.
    pub by: Duration,
    /// This machine's clock is ahead; else it is behind.
    pub is_ahead: bool,
}

impl std::fmt::Display for ClockError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let side = if self.is_ahead { "ahead of" } else { "behind" };
        write!(
            f,
            "this machine's clock is {} s {side} the server's; correct whichever clock is wrong",
            self.by.as_secs()
        )
    }
}
