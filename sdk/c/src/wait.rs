//! Turns async operations into blocking calls, with an optional per-thread timeout.
//!
//! Only the calling thread blocks. The node keeps running on the library's background threads.

use std::cell::Cell;
use std::time::Duration;

use meetpoint_bindings::{Endpoint, Failure, Kind, runtime};
use tokio::time::timeout;

thread_local! {
    static TIMEOUT: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Waits for the end of `work`, or until the thread's time is over; then `work` is dropped.
pub(crate) fn wait<T, E: Into<Failure>>(work: impl Future<Output = Result<T, E>>) -> Result<T, Failure> {
    let late = |limit: Duration| {
        Failure::new(Kind::Timeout, format_args!("timed out after {} ms", limit.as_millis()))
    };
    let done = runtime()?.block_on(async {
        match TIMEOUT.get() {
            None => Ok(work.await),
            Some(limit) => timeout(limit, work).await.map_err(|_| late(limit)),
        }
    });
    done?.map_err(Into::into)
}

/// Like [`wait`], for an attempt to reach `peer`. A timeout reports what it was waiting for.
pub(crate) fn wait_for_peer<T>(
    endpoint: &Endpoint,
    peer: &str,
    attempt: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    runtime()?.block_on(endpoint.within(TIMEOUT.get(), peer, attempt))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_set_timeout(milliseconds: u32) {
    TIMEOUT.set((milliseconds > 0).then(|| Duration::from_millis(milliseconds.into())));
}
