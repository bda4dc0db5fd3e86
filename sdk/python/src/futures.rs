//! Converts Rust futures to `asyncio` futures and Rust errors to Python exceptions.

use std::convert::Infallible;
use std::fmt::Display;
use std::io::ErrorKind;
use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use meetpoint::{CloseReason, Code};
use meetpoint_bindings::{Failure, Kind, runtime};
use parking_lot::Mutex;
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyBaseException;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use tokio::task::AbortHandle;

use crate::{close_reason, python_thread};

/// Makes a Python object, where Python may be used.
pub(crate) type Make = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

/// Defers the conversion of `value` until Python may be used.
pub(crate) fn make(value: impl for<'py> IntoPyObject<'py> + Send + 'static) -> Make {
    Box::new(|py| value.into_py_any(py))
}

/// An exception of `meetpoint.errors`.
pub(crate) struct Exception {
    pub(crate) class: &'static str,
    pub(crate) code: Option<Code>,
    pub(crate) detail: Option<Box<str>>,
    pub(crate) text: String,
    pub(crate) close_reason: Option<CloseReason>,
    /// If this is not set, the default of the class applies.
    pub(crate) is_transient: Option<bool>,
    /// See [`Failure::is_unexpected`].
    pub(crate) is_unexpected: bool,
    /// Further attributes.
    pub(crate) numbers: Vec<(&'static str, u64)>,
}

impl Exception {
    /// An exception without a code.
    pub(crate) fn new(class: &'static str, text: impl Display) -> Self {
        Self {
            class,
            code: None,
            detail: None,
            text: text.to_string(),
            close_reason: None,
            is_transient: None,
            is_unexpected: false,
            numbers: Vec::new(),
        }
    }

    fn instantiate(self, py: Python<'_>) -> PyResult<Bound<'_, PyAny>> {
        let class = py.import("meetpoint.errors")?.getattr(self.class)?;
        let instance = class.call1((self.text, self.code.map(|code| code.as_str())))?;

        instance.setattr("detail", self.detail.as_deref())?;
        if let Some(reason) = self.close_reason {
            instance.setattr("close_reason", close_reason::member(py, &reason)?)?;
            instance.setattr("peer_close", close_reason::peer_close(reason))?;
        }
        if let Some(is_transient) = self.is_transient {
            instance.setattr("is_transient", is_transient)?;
        }
        if self.is_unexpected {
            instance.setattr("_is_unexpected", true)?;
        }
        for (name, number) in self.numbers {
            instance.setattr(name, number)?;
        }

        Ok(instance)
    }
}

/// The exception as a value, which is not raised.
impl<'py> IntoPyObject<'py> for Exception {
    type Target = PyBaseException;
    type Output = Bound<'py, PyBaseException>;
    type Error = Infallible;

    fn into_pyobject(self, py: Python<'py>) -> Result<Self::Output, Infallible> {
        Ok(exception(py, self).into_value(py).into_bound(py))
    }
}

impl From<Failure> for Exception {
    fn from(failure: Failure) -> Self {
        let Failure { kind, code, detail, text, close_reason, is_transient, is_unexpected, io_kind } =
            failure;
        let class = io_kind.map_or(class(kind), |io_kind| socket_class(kind, io_kind));
        Self {
            class,
            code,
            detail,
            text,
            close_reason,
            is_transient: Some(is_transient),
            is_unexpected,
            numbers: Vec::new(),
        }
    }
}

/// An `asyncio` future of this operation. Cancelling it drops `work`.
pub(crate) fn future<'py, T>(
    py: Python<'py>,
    work: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> PyResult<Bound<'py, PyAny>>
where
    T: for<'any> IntoPyObject<'any> + Send + 'static,
{
    future_or_exception(py, async move { work.await.map_err(Exception::from) })
}

/// A handle of the SDK, whose operations take a clone of it along.
pub(crate) trait Handle: Clone {
    /// An `asyncio` future of an operation.
    fn future<'py, T, W>(&self, py: Python<'py>, work: impl FnOnce(Self) -> W) -> PyResult<Bound<'py, PyAny>>
    where
        T: for<'any> IntoPyObject<'any> + Send + 'static,
        W: Future<Output = Result<T, Exception>> + Send + 'static,
    {
        future_or_exception(py, work(self.clone()))
    }
}

/// Like [`future`], for errors that are no [`Failure`].
pub(crate) fn future_or_exception<'py, T>(
    py: Python<'py>,
    work: impl Future<Output = Result<T, Exception>> + Send + 'static,
) -> PyResult<Bound<'py, PyAny>>
where
    T: for<'any> IntoPyObject<'any> + Send + 'static,
{
    let runtime = runtime().map_err(|failure| exception(py, failure))?;
    let (promise, future) = Promise::new(py)?;

    let task = runtime.spawn(async move {
        let outcome = AssertUnwindSafe(work).catch_unwind().await;
        let outcome = outcome.unwrap_or_else(|panic| Err(Failure::panicked(panic.as_ref()).into()));
        promise.resolve(Box::new(|py| outcome.map_err(|error| exception(py, error))?.into_py_any(py)));
    });
    future.call_method1("add_done_callback", (Abort(task.abort_handle()),))?;
    Ok(future)
}

/// Completes an `asyncio` future from any thread.
pub(crate) struct Promise {
    event_loop: Py<PyAny>,
    future: Py<PyAny>,
}

impl Promise {
    /// Creates a future in the running event loop.
    pub(crate) fn new(py: Python<'_>) -> PyResult<(Self, Bound<'_, PyAny>)> {
        static GET_RUNNING_LOOP: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

        python_thread::start()?;
        let event_loop = GET_RUNNING_LOOP.import(py, "asyncio", "get_running_loop")?.call0()?;
        let future = event_loop.call_method0("create_future")?;
        Ok((Self { event_loop: event_loop.unbind(), future: future.clone().unbind() }, future))
    }

    pub(crate) fn resolve(self, make: Make) {
        let result = FutureResult { future: self.future, make: Mutex::new(Some(make)) };
        python_thread::send(Box::new(move |py| {
            // The call fails if the loop is closed. Then nobody waits any more.
            let _ = self.event_loop.call_method1(py, "call_soon_threadsafe", (result,));
        }));
    }
}

/// Sets the result of a future, in its event loop.
#[pyclass(frozen)]
struct FutureResult {
    future: Py<PyAny>,
    make: Mutex<Option<Make>>,
}

#[pymethods]
impl FutureResult {
    fn __call__(&self, py: Python<'_>) -> PyResult<()> {
        let make = self.make.lock().take();
        if let Some(make) = make
            && !self.future.call_method0(py, "done")?.is_truthy(py)?
        {
            match make(py) {
                Ok(value) => self.future.call_method1(py, "set_result", (value,))?,
                Err(error) => self.future.call_method1(py, "set_exception", (error,))?,
            };
        }
        Ok(())
    }
}

/// Ends the operation of a future that is done because it was cancelled.
#[pyclass(frozen)]
struct Abort(AbortHandle);

#[pymethods]
impl Abort {
    fn __call__(&self, _future: &Bound<'_, PyAny>) {
        self.0.abort();
    }
}

/// The exception that stands for this error.
pub(crate) fn exception(py: Python<'_>, error: impl Into<Exception>) -> PyErr {
    error.into().instantiate(py).map_or_else(|error| error, PyErr::from_value)
}

fn class(kind: Kind) -> &'static str {
    match kind {
        Kind::Argument => "ArgumentError",
        Kind::Start => "StartError",
        Kind::NoServer => "NoServer",
        Kind::Rejected => "Rejected",
        Kind::Refused => "Refused",
        Kind::Handshake => "HandshakeError",
        Kind::ProtocolNotAccepted => "ProtocolNotAccepted",
        Kind::NodeEnded => "NodeEnded",
        Kind::Connection => "ConnectionError",
        Kind::Stream => "StreamError",
        Kind::Timeout => "TimedOut",
        Kind::Internal => "Error",
    }
}

/// Returns a class that is also the `OSError` that a socket would raise.
fn socket_class(kind: Kind, io_kind: ErrorKind) -> &'static str {
    match (kind, io_kind) {
        (_, ErrorKind::BrokenPipe) => "BrokenPipe",
        (_, ErrorKind::ConnectionReset) => "ConnectionReset",
        (Kind::Connection | Kind::Stream, _) => "ConnectionAborted",
        (_, ErrorKind::AddrInUse) => "ServiceInUse",
        (Kind::Argument, _) => "ArgumentError",
        (_, ErrorKind::PermissionDenied) => "AccessDenied",
        (_, ErrorKind::HostUnreachable) => "Unreachable",
        (_, ErrorKind::TimedOut) => "TimedOut",
        (_, ErrorKind::NotConnected) => "NotConnected",
        _ => "ConnectionRefused",
    }
}
