//! Helpers for the unit tests.

use std::time::Instant;

/// An arbitrary instant: the machines use only differences.
#[allow(clippy::disallowed_methods, reason = "there is no other way to make one")]
pub(crate) fn start_of_time() -> Instant {
    Instant::now()
}
