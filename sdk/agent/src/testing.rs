//! Helpers for unit tests.

use std::time::Instant;

/// Any instant: the machines only use differences.
#[allow(clippy::disallowed_methods, reason = "there is no other way to create an Instant")]
pub(crate) fn start_of_time() -> Instant {
    Instant::now()
}
