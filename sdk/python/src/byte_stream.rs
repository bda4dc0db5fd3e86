//! Python bindings for TCP-like streams and their listeners.

use std::sync::Arc;

use bytes::Bytes;
use meetpoint_bindings::{self as bindings, Failure, Kind};
use pyo3::prelude::*;

use crate::arrivals::{Arrivals, arrival};
use crate::connection::Connection;
use crate::futures::future;
use crate::operation::Operation;

/// The stream below an `asyncio` transport. It closes when Python drops it and its reads.
#[pyclass(frozen)]
pub(crate) struct ByteStream(pub(crate) Arc<bindings::ByteStream>);

#[pymethods]
impl ByteStream {
    fn connection(&self) -> Connection {
        Connection(self.0.connection().clone())
    }

    /// Reads the next chunk, which is empty at EOF.
    fn read(&self) -> Operation {
        let stream = Arc::clone(&self.0);
        Operation::new(async move { stream.read_some().await })
    }

    /// Queues data, which is sent even if the event loop stops. `flush` reports any error.
    fn write(&self, data: &[u8]) {
        drop(self.0.write(Bytes::copy_from_slice(data)));
    }

    /// Waits until the SDK has accepted the data that is currently queued.
    fn flush<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        future(py, self.0.write(Bytes::new()))
    }

    fn write_eof(&self) {
        drop(self.0.shutdown());
    }

    /// Closes the stream, even if the event loop stops. The operation waits for the delivery.
    fn close(&self) -> Operation {
        let closing = bindings::runtime().map(|runtime| runtime.spawn(Arc::clone(&self.0).close()));
        Operation::new(async { closing?.await.map_err(|error| Failure::new(Kind::Internal, error))? })
    }

    fn abort(&self) {
        self.0.abort();
    }
}

/// Accepts the streams of a service.
#[pyclass(frozen)]
pub(crate) struct Listener(pub(crate) Arc<bindings::Listener>);

#[pymethods]
impl Listener {
    fn streams(&self) -> Arrivals {
        Arrivals::new(Arc::clone(&self.0), async |listener| {
            arrival(ByteStream(Arc::new(listener.accept().await?)))
        })
    }

    fn close(&self, py: Python<'_>) {
        // If this drops the node, it blocks while the node's connections linger.
        py.detach(|| self.0.close());
    }
}
