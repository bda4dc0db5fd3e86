//! Cancel-safe sequences of incoming connections, streams, data and events.

use meetpoint_bindings::Failure;
use pyo3::prelude::*;

use crate::futures::{Make, make};
use crate::operation::{Operation, drop_in_runtime};

/// The next item of [`Arrivals`], or `None` at the end.
pub(crate) type Next = Result<Option<Make>, Failure>;

/// Something has arrived.
pub(crate) fn arrival(what: impl for<'py> IntoPyObject<'py> + Send + 'static) -> Next {
    Ok(Some(make(what)))
}

/// A sequence of items that Python takes one at a time. It buffers nothing itself.
#[pyclass(frozen)]
pub(crate) struct Arrivals(Option<Box<dyn Fn() -> Operation + Send + Sync>>);

impl Arrivals {
    /// Dropping the future of `next` must lose nothing.
    pub(crate) fn new<S, F>(source: S, next: impl Fn(S) -> F + Send + Sync + 'static) -> Self
    where
        S: Clone + Send + Sync + 'static,
        F: Future<Output = Next> + Send + 'static,
    {
        Self(Some(Box::new(move || {
            let item = next(source.clone());
            Operation::with_conversion(async { Ok(item.await?.unwrap_or_else(|| make(None::<()>))) })
        })))
    }
}

#[pymethods]
impl Arrivals {
    /// Returns an operation that results in the next item, or in `None` at the end.
    fn next(&self) -> Option<Operation> {
        self.0.as_ref().map(|next| next())
    }
}

impl Drop for Arrivals {
    fn drop(&mut self) {
        drop_in_runtime(self.0.take());
    }
}
