//! Cancel-safe queues for incoming connections, streams, data and events.
//!
//! `asyncio` can cancel a task after the future it is awaiting has already completed, in which case
//! the result is lost. To avoid this, the future only signals that an item is available. The item
//! stays in the queue until Python calls [`Arrivals::take`]. That call is synchronous, so the task
//! cannot be canceled before it receives the item.

use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;

use meetpoint_bindings::{Failure, runtime};
use parking_lot::Mutex;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use tokio::sync::Mutex as Turn;

use crate::futures::{Make, future};

/// The next item of [`Arrivals`], or `None` at the end.
pub(crate) type Next = Result<Option<Make>, Failure>;

/// Something has arrived.
pub(crate) fn arrival(what: impl for<'py> IntoPyObject<'py> + Send + 'static) -> Next {
    Ok(Some(Box::new(|py| what.into_py_any(py))))
}

type Waiting = Pin<Box<dyn Future<Output = Next> + Send>>;

/// A sequence of items that Python takes one at a time.
#[pyclass(frozen)]
pub(crate) struct Arrivals(Arc<Inner>);

struct Inner {
    next: Box<dyn Fn() -> Waiting + Send + Sync>,
    arrived: Mutex<Option<Make>>,
    /// Serialises the tasks that wait at the same time.
    turn: Turn<()>,
}

impl Arrivals {
    /// Dropping the future of `next` must lose nothing.
    pub(crate) fn new<S, F>(source: S, next: impl Fn(S) -> F + Send + Sync + 'static) -> Self
    where
        S: Clone + Send + Sync + 'static,
        F: Future<Output = Next> + Send + 'static,
    {
        let next = Box::new(move || Box::pin(next(source.clone())) as Waiting);
        Self(Arc::new(Inner { next, arrived: Mutex::default(), turn: Turn::default() }))
    }
}

impl Inner {
    async fn wait(&self) -> Result<bool, Failure> {
        let _turn = self.turn.lock().await;
        if self.arrived.lock().is_some() {
            return Ok(true);
        }
        let next = (self.next)().await?;
        let is_there = next.is_some();
        *self.arrived.lock() = next;
        Ok(is_there)
    }
}

impl Drop for Inner {
    /// Python drops this in a thread of its own, and what has arrived may have to tell its sender that nobody took it. That needs
    /// the runtime.
    fn drop(&mut self) {
        let _context = runtime().map(|runtime| runtime.enter());
        drop(self.arrived.lock().take());
        self.next = Box::new(|| Box::pin(pending()) as Waiting);
    }
}

#[pymethods]
impl Arrivals {
    /// Waits until there is something to take. `False`: nothing will come any more.
    fn wait<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let inner = Arc::clone(&self.0);
        future(py, async move { inner.wait().await })
    }

    /// The item that has arrived. After `None` wait again: another task may have been quicker.
    fn take(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        let arrived = self.0.arrived.lock().take();
        arrived.map(|arrival| arrival(py)).transpose()
    }
}
