//! A dedicated thread that calls into Python to deliver the results of futures to their event
//! loops.
//!
//! Tokio worker threads never call into Python, because they would block while waiting for the GIL.
//! Calling into the interpreter after it has been finalized would crash the process, so this thread
//! is stopped before finalization.
//!
//! This module replaces the `pyo3-async-runtimes` crate, which crashes if the program exits while a
//! task is still pending.

use std::iter::once;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{Builder, JoinHandle, sleep};
use std::time::Duration;
use std::{io, mem};

use meetpoint_bindings::{leave_all, runtime};
use parking_lot::{Mutex, MutexGuard};
use pyo3::prelude::*;

const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// A function that needs the interpreter.
pub(crate) type Callback = Box<dyn FnOnce(Python<'_>) + Send>;

struct PythonThread {
    callbacks: Sender<Callback>,
    /// `None` once the interpreter ends.
    handle: Option<JoinHandle<()>>,
}

/// `None` before the first future, so that a process may fork after it has imported the package.
static THREAD: Mutex<Option<PythonThread>> = Mutex::new(None);

/// Locks the thread's handle. The holder must not wait for the interpreter's lock, because others that have that wait for this.
fn thread() -> MutexGuard<'static, Option<PythonThread>> {
    THREAD.lock()
}

/// Starts the thread, unless it runs.
pub(crate) fn start() -> io::Result<()> {
    let mut thread = thread();
    if thread.is_none() {
        let (callbacks, queue) = mpsc::channel();
        let handle = Builder::new().name("meetpoint-py".to_owned()).spawn(move || run(&queue))?;
        *thread = Some(PythonThread { callbacks, handle: Some(handle) });
    }
    Ok(())
}

/// Runs a callback on the thread. Nothing happens if the interpreter is ending.
pub(crate) fn send(callback: Callback) {
    if let Some(thread) = &*thread() {
        // Dropping a rejected callback could run Python's finalizers while the caller holds locks.
        mem::forget(thread.callbacks.send(callback));
    }
}

fn run(queue: &Receiver<Callback>) {
    while let Ok(first) = queue.recv() {
        Python::attach(|py| {
            for callback in once(first).chain(queue.try_iter()) {
                // All futures of the process depend on this thread. The panic hook has printed the reason.
                let _ = catch_unwind(AssertUnwindSafe(|| callback(py)));
            }
        });
    }
}

/// Stops the thread permanently and lets the nodes leave, when the interpreter is about to exit.
#[pyfunction]
pub(crate) fn stop(py: Python<'_>) -> PyResult<()> {
    let (callbacks, _) = mpsc::channel();
    let last = thread().replace(PythonThread { callbacks, handle: None });
    // The thread may wait for the interpreter's lock.
    py.detach(|| {
        if let Some(PythonThread { callbacks, handle: Some(handle) }) = last {
            drop(callbacks);
            // A process that was forked has no such thread.
            if runtime().is_ok() {
                // An error means that it has panicked, and said so.
                let _ = handle.join();
            }
        }
    });

    leave_unless_interrupted(py)
}

/// Leaving can take a minute if a peer has stalled, so Ctrl-C must be able to interrupt it.
fn leave_unless_interrupted(py: Python<'_>) -> PyResult<()> {
    let Ok(leaving) = Builder::new().spawn(leave_all) else {
        py.detach(leave_all);
        return Ok(());
    };

    while !leaving.is_finished() {
        py.detach(|| sleep(SIGNAL_CHECK_INTERVAL));
        py.check_signals()?;
    }
    Ok(())
}
