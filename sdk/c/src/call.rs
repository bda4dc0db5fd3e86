//! Runs the bodies of exported functions, whichever state the calling thread is in.

use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread;

use meetpoint_bindings::{Failure, Kind, runtime};
use tokio::runtime::Handle;

use crate::error::{Error, Status, keep};
use crate::process;
use crate::wait::TIMEOUT;

/// Runs the body of an exported function in the context of the runtime.
///
/// The body may be run on another thread, so it must not depend on the identity of the caller's.
pub(crate) fn enter(body: impl FnOnce() -> Result<(), Error>) -> Status {
    enter_without_runtime(|| {
        process::install_hooks();
        let runtime = runtime()?;
        let body = || {
            let _context = runtime.enter();
            body()
        };

        // Tokio needs thread-local storage, which may be gone in destructors and exit handlers.
        if Handle::try_current().is_err_and(|error| error.is_thread_local_destroyed()) {
            on_new_thread(body)
        } else {
            body()
        }
    })
}

/// Like [`enter`], but starts no threads, so the program can still fork afterward.
pub(crate) fn enter_without_runtime(body: impl FnOnce() -> Result<(), Error>) -> Status {
    process::without_cancellation(|| {
        // State that a panic leaves behind is protected by locks, or is not used again.
        let result = process::with_busy(true, || catch_unwind(AssertUnwindSafe(body)))
            .unwrap_or_else(|panic| Err(Failure::panicked(panic.as_ref()).into()));

        if matches!(result, Err(Error::Failed(_))) {
            process::delay_if_exiting();
        }
        result.map_or_else(keep, |()| Status::Ok)
    })
}

/// Like [`enter`], for a function that reads the state of a handle and returns no status.
pub(crate) fn query<H, T>(handle: Option<&H>, read: impl FnOnce(&H) -> Option<T>) -> Option<T> {
    let handle = handle?;
    let mut value = None;

    enter(|| {
        value = read(handle);
        Ok(())
    });
    value
}

/// Drops a handle.
pub(crate) fn free<T>(handle: Option<Box<T>>) {
    free_with(handle, drop);
}

/// Passes a handle to `release`. A forked child leaks it instead, because dropping it would wait
/// for the parent's threads and affect the parent's descriptors.
pub(crate) fn free_with<T>(handle: Option<Box<T>>, release: impl FnOnce(Box<T>)) {
    let Some(handle) = handle.map(ManuallyDrop::new) else { return };

    enter(|| {
        release(ManuallyDrop::into_inner(handle));
        Ok(())
    });
}

/// The body of a call, with the raw pointers that it has captured.
struct Body<F>(F);

// SAFETY: Bodies only capture the arguments of a C call, which are thread-safe handles and plain
// memory. The calling thread does not touch them until the body has returned.
unsafe impl<F> Send for Body<F> {}

impl<F: FnOnce() -> Result<(), Error>> Body<F> {
    fn run(self) -> Result<(), Error> {
        self.0()
    }
}

#[cold]
fn on_new_thread(body: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
    let body = Body(body);
    let timeout = TIMEOUT.get();
    let runs_exit_handlers = process::RUNS_EXIT_HANDLERS.get();
    let failed = |error| Failure::new(Kind::Start, format_args!("failed to start a thread: {error}"));

    thread::scope(|scope| {
        let spawned = thread::Builder::new().spawn_scoped(scope, move || {
            TIMEOUT.set(timeout);
            process::RUNS_EXIT_HANDLERS.set(runs_exit_handlers);
            body.run()
        });
        spawned.map_err(failed)?.join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}
