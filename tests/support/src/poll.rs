//! Blocking waits for a condition that no event announces.

use std::time::{Duration, Instant};

use crate::binary::STEP_TIMEOUT;

/// The usual pause between two attempts.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Repeats `attempt`, with pauses of `interval`, until it succeeds. Returns its result.
///
/// # Panics
/// After `timeout`, with the error of the last attempt.
#[track_caller]
pub fn poll<T>(timeout: Duration, interval: Duration, mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt() {
            Ok(result) => return result,
            Err(error) => assert!(Instant::now() < deadline, "timeout after {timeout:?}: {error}"),
        }
        std::thread::sleep(interval);
    }
}

/// Waits until `condition` holds.
///
/// # Panics
/// After [`STEP_TIMEOUT`], with the text that `failure` returns.
#[track_caller]
pub fn wait_until(mut condition: impl FnMut() -> bool, failure: impl Fn() -> String) {
    poll(STEP_TIMEOUT, POLL_INTERVAL, || condition().then_some(()).ok_or_else(&failure));
}
