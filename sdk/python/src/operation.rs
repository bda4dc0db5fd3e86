//! Rust futures that Python polls on the thread of its event loop.
//!
//! An operation that is ready completes without changing threads. It also hands over its result in
//! the same synchronous call that produces it. This is what makes canceling safe, because `asyncio`
//! discards the result of a completed future if the waiting task is canceled before it resumes.

use std::mem;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_bindings::{Failure, runtime};
use parking_lot::Mutex;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;

use crate::futures::{Make, Promise, exception, make};
use crate::python_thread;

/// A cancel-safe future that only makes progress while Python polls it.
#[pyclass(frozen)]
pub(crate) struct Operation(Mutex<Option<BoxFuture<'static, Result<Make, Failure>>>>);

impl Operation {
    pub(crate) fn new<T>(work: impl Future<Output = Result<T, Failure>> + Send + 'static) -> Self
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        Self::with_conversion(async { work.await.map(make) })
    }

    /// Like [`Operation::new`], for a future that provides its own conversion to Python.
    pub(crate) fn with_conversion(
        work: impl Future<Output = Result<Make, Failure>> + Send + 'static,
    ) -> Self {
        let work = AssertUnwindSafe(work)
            .catch_unwind()
            .map(|outcome| outcome.unwrap_or_else(|panic| Err(Failure::panicked(panic.as_ref()))));
        Self(Mutex::new(Some(work.boxed())))
    }
}

#[pymethods]
impl Operation {
    /// Returns `(None, result)`, or `(future, None)` if the caller must poll again after `future`.
    fn poll<'py>(&self, py: Python<'py>) -> PyResult<(Option<Bound<'py, PyAny>>, Py<PyAny>)> {
        let _context = runtime().map_err(|failure| exception(py, failure))?.enter();
        let work = self.0.lock().take();
        let mut work = work.ok_or_else(|| PyRuntimeError::new_err("the operation has already completed"))?;

        let wakeup = Arc::new(Wakeup::default());
        let waker = Waker::from(Arc::clone(&wakeup));
        if let Poll::Ready(outcome) = work.poll_unpin(&mut Context::from_waker(&waker)) {
            let convert = outcome.map_err(|failure| exception(py, failure))?;
            return Ok((None, convert(py)?));
        }
        *self.0.lock() = Some(work);

        let (promise, future) = Promise::new(py)?;
        wakeup.notify(promise);
        Ok((Some(future), py.None()))
    }

    /// Drops the future, which releases the locks and handles that it holds.
    fn cancel(&self) {
        let work = self.0.lock().take();
        if let Some(work) = work {
            drop_in_runtime(work);
        }
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        self.cancel();
    }
}

/// Drops a value on a Python thread. Its destructor may spawn a task, for example to notify a peer.
pub(crate) fn drop_in_runtime<T>(value: T) {
    match runtime() {
        Ok(runtime) => {
            let _context = runtime.enter();
            drop(value);
        }
        // In a forked child, the destructor could wait for a thread that does not exist.
        Err(_) => mem::forget(value),
    }
}

/// The waker of one poll. Its `asyncio` future is only created if that poll is pending.
#[derive(Default)]
struct Wakeup(Mutex<State>);

#[derive(Default)]
enum State {
    #[default]
    Polling,
    Waiting(Promise),
    Woken,
}

impl Wakeup {
    /// Resolves `promise` when the waker is called, which may already have happened.
    fn notify(self: Arc<Self>, promise: Promise) {
        let previous = mem::replace(&mut *self.0.lock(), State::Waiting(promise));
        if matches!(previous, State::Woken) {
            self.wake();
        }
    }
}

impl Drop for Wakeup {
    /// Wakers are dropped while the SDK holds locks, where Python's finalizers must not run.
    fn drop(&mut self) {
        if let State::Waiting(promise) = mem::take(self.0.get_mut()) {
            python_thread::send(Box::new(|_| drop(promise)));
        }
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        let previous = mem::replace(&mut *self.0.lock(), State::Woken);
        if let State::Waiting(promise) = previous {
            promise.resolve(make(()));
        }
    }
}
