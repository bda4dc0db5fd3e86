//! Turns async operations into blocking calls, with an optional per-thread timeout.
//!
//! Only the calling thread blocks. The node keeps running on the library's background threads.
//! Tokio's `block_on` is not used, because it panics once its thread-local storage is destroyed.

use std::cell::Cell;
use std::pin::{Pin, pin};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use meetpoint_bindings::{Failure, Kind};
use tokio::task::JoinError;

use crate::process::{self, EXIT_STARTED, RUNS_EXIT_HANDLERS};

/// How long a call on another thread can stay idle while the process exits. A destructor may be
/// joining that thread, and nodes only leave after the last destructor.
const IDLE_LIMIT_AT_EXIT: Duration = Duration::from_secs(5);

thread_local! {
    pub(crate) static TIMEOUT: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Blocks until `work` completes. If the thread's timeout expires first, `work` is dropped.
pub(crate) fn wait<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    block_on(TIMEOUT.get(), work)?
}

/// Blocks until `work` completes, and fails if that takes longer than `limit`.
pub(crate) fn block_on<T>(limit: Option<Duration>, work: impl Future<Output = T>) -> Result<T, Failure> {
    let started = Instant::now();
    let parker = Arc::new(Parker::default());
    let waker = Waker::from(Arc::clone(&parker));
    let mut work = pin!(work);
    let mut exit = pin!(EXIT_STARTED.wait());
    let mut exit_started = None;

    loop {
        if let Poll::Ready(value) = poll_once(&mut work, &waker) {
            return Ok(value);
        }

        let remaining = match limit {
            Some(limit) => limit.checked_sub(started.elapsed()).ok_or_else(|| timed_out(limit))?,
            None => Duration::MAX,
        };

        if exit_started.is_none()
            && !RUNS_EXIT_HANDLERS.get()
            && let Poll::Ready(at) = poll_once(&mut exit, &waker)
        {
            exit_started = Some(at);
        }
        let remaining = exit_started.map_or(remaining, |_| remaining.min(IDLE_LIMIT_AT_EXIT));

        let is_woken = process::with_busy(false, || parker.park(remaining));
        if !is_woken && exit_started.is_some_and(|at| at.elapsed() >= IDLE_LIMIT_AT_EXIT) {
            return Err(Failure::new(Kind::NodeEnded, "the process is exiting"));
        }
    }
}

pub(crate) fn poll_once<T>(work: &mut (impl Future<Output = T> + Unpin), waker: &Waker) -> Poll<T> {
    Pin::new(work).poll(&mut Context::from_waker(waker))
}

/// Returns the result of a task, which is an internal error if the task has panicked.
pub(crate) fn task_result<T>(joined: Result<Result<T, Failure>, JoinError>) -> Result<T, Failure> {
    joined.unwrap_or_else(|error| Err(Failure::panicked(&error.to_string())))
}

pub(crate) fn timed_out(limit: Duration) -> Failure {
    Failure::new(Kind::Timeout, format_args!("timed out after {} ms", limit.as_millis()))
}

/// Locks a mutex, even if an earlier call has panicked while holding it.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Default)]
struct Parker {
    is_woken: Mutex<bool>,
    changed: Condvar,
}

impl Parker {
    /// Returns `false` if the limit expired first.
    fn park(&self, limit: Duration) -> bool {
        let waited = self.changed.wait_timeout_while(lock(&self.is_woken), limit, |is_woken| !*is_woken);
        let (mut is_woken, _) = waited.unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *is_woken)
    }
}

impl Wake for Parker {
    fn wake(self: Arc<Self>) {
        *lock(&self.is_woken) = true;
        self.changed.notify_one();
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_set_timeout(milliseconds: u32) {
    TIMEOUT.set((milliseconds > 0).then(|| Duration::from_millis(milliseconds.into())));
}
