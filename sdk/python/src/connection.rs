//! Python bindings for connections and streams.

use std::sync::Arc;

use bytes::Bytes;
use meetpoint::{ConnectionError, PathInfo};
use meetpoint_bindings::{self as bindings, Failure, runtime};
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::arrivals::{Arrivals, arrival};
use crate::close_reason;
use crate::futures::{exception, future};
use crate::operation::Operation;

/// A path: its kind, the remote address, the round trip, and the time until it was found. Times are seconds.
type Path = (&'static str, String, f64, f64);

fn fields(path: PathInfo) -> Path {
    (path.kind.as_str(), path.remote.to_string(), path.rtt.as_secs_f64(), path.elapsed.as_secs_f64())
}

/// Returns a conversion that adds the connection's close reason to an error.
fn on(connection: &meetpoint::Connection) -> impl FnOnce(ConnectionError) -> Failure {
    move |error| Failure::on(error, connection)
}

/// A connection to a peer.
#[pyclass(frozen)]
pub(crate) struct Connection(pub(crate) meetpoint::Connection);

#[pymethods]
impl Connection {
    #[getter]
    fn peer(&self) -> String {
        self.0.peer().to_string()
    }

    #[getter]
    fn peer_name(&self) -> &str {
        self.0.peer_name()
    }

    #[getter]
    fn peer_owner(&self) -> Option<&str> {
        self.0.peer_owner()
    }

    #[getter]
    fn peer_tags(&self) -> Vec<String> {
        self.0.peer_tags().to_vec()
    }

    #[getter]
    fn peer_capabilities(&self) -> Vec<String> {
        self.0.peer_capabilities().to_vec()
    }

    #[getter]
    fn close_reason<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        self.0.reason().map(|reason| close_reason::member(py, &reason)).transpose()
    }

    #[getter]
    fn peer_close(&self) -> Option<(u64, String)> {
        self.0.reason().and_then(close_reason::peer_close)
    }

    /// Returns the fields of `ConnectionStats` in Python.
    fn stats(&self) -> (f64, u64, u64, u64, u64, u64, Option<&'static str>) {
        let stats = self.0.stats();
        (
            stats.rtt.as_secs_f64(),
            stats.sent_packets,
            stats.lost_packets,
            stats.sent_bytes,
            stats.received_bytes,
            stats.dropped_datagrams,
            stats.relay_limit.map(meetpoint::RelayLimit::flag),
        )
    }

    fn path(&self) -> Path {
        fields(*self.0.path().borrow())
    }

    /// The present path, and what it becomes.
    fn paths(&self) -> Arrivals {
        let mut path = self.0.path();
        path.mark_changed();
        Arrivals::new(Arc::new(Mutex::new(path)), async |path| {
            let mut path = path.lock().await;
            match path.changed().await {
                Ok(()) => arrival(fields(*path.borrow_and_update())),
                // There is none any more.
                Err(_) => Ok(None),
            }
        })
    }

    fn open_bi(&self) -> Operation {
        let connection = self.0.clone();
        Operation::new(async move {
            let (send, recv) = connection.open_bi().await.map_err(on(&connection))?;
            Ok((Sender::new(send, &connection), Receiver::new(recv, &connection)))
        })
    }

    fn open_uni(&self) -> Operation {
        let connection = self.0.clone();
        Operation::new(async move {
            Ok(Sender::new(connection.open_uni().await.map_err(on(&connection))?, &connection))
        })
    }

    /// The peer's streams in both directions: pairs of a sender and a receiver.
    fn streams(&self) -> Arrivals {
        Arrivals::new(self.0.clone(), async |connection| {
            let (send, recv) = connection.accept_bi().await.map_err(on(&connection))?;
            arrival((Sender::new(send, &connection), Receiver::new(recv, &connection)))
        })
    }

    /// The peer's streams in one direction: receivers.
    fn uni_streams(&self) -> Arrivals {
        Arrivals::new(self.0.clone(), async |connection| {
            arrival(Receiver::new(connection.accept_uni().await.map_err(on(&connection))?, &connection))
        })
    }

    /// The peer's datagrams.
    fn datagrams(&self) -> Arrivals {
        Arrivals::new(self.0.clone(), async |connection| {
            arrival(connection.read_datagram().await.map_err(on(&connection))?.to_vec())
        })
    }

    fn send_datagram(&self, py: Python<'_>, message: &[u8]) -> PyResult<()> {
        let sent = self.0.send_datagram(Bytes::copy_from_slice(message));
        sent.map_err(|error| exception(py, Failure::on(error, &self.0)))
    }

    #[getter]
    fn max_datagram_size(&self) -> Option<usize> {
        self.0.max_datagram_size()
    }

    fn close(&self, code: u32, reason: &str) {
        self.0.close(code, reason);
    }

    fn close_gracefully<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let connection = self.0.clone();
        future(py, async move {
            connection.close_gracefully().await;
            Ok(())
        })
    }

    /// Waits for its end, and tells why.
    fn closed<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let connection = self.0.clone();
        future(py, async move { Ok(Failure::on(connection.closed().await, &connection).text) })
    }
}

/// The sending half of a stream.
#[pyclass(frozen)]
pub(crate) struct Sender(bindings::Sender);

impl Sender {
    fn new(stream: meetpoint::SendStream, connection: &meetpoint::Connection) -> Self {
        Self(bindings::Sender::new(stream, connection))
    }

    /// Fails in a forked child, which must not lock the connection of its parent.
    fn usable(&self, py: Python<'_>) -> PyResult<&bindings::Sender> {
        runtime().map_err(|failure| exception(py, failure))?;
        Ok(&self.0)
    }
}

#[pymethods]
impl Sender {
    // The order of the calls counts, so each begins here, and not in the future.

    fn write(&self, py: Python<'_>, data: &[u8]) -> PyResult<Operation> {
        Ok(Operation::new(self.usable(py)?.write(Bytes::copy_from_slice(data))))
    }

    fn finish(&self, py: Python<'_>) -> PyResult<Operation> {
        Ok(Operation::new(self.usable(py)?.finish()))
    }

    fn stopped<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        future(py, self.0.stopped())
    }

    fn reset<'py>(&self, py: Python<'py>, code: u32) -> PyResult<Bound<'py, PyAny>> {
        future(py, self.0.reset(code))
    }
}

/// The receiving half of a stream.
#[pyclass(frozen)]
pub(crate) struct Receiver(bindings::Receiver);

impl Receiver {
    fn new(stream: meetpoint::RecvStream, connection: &meetpoint::Connection) -> Self {
        Self(bindings::Receiver::new(stream, connection))
    }
}

#[pymethods]
impl Receiver {
    /// The stream's data, in chunks.
    fn data(&self) -> Arrivals {
        Arrivals::new(self.0.clone(), async |receiver| {
            let data = receiver.read_some().await?;
            if data.is_empty() { Ok(None) } else { arrival(data) }
        })
    }

    fn stop<'py>(&self, py: Python<'py>, code: u32) -> PyResult<Bound<'py, PyAny>> {
        let receiver = self.0.clone();
        future(py, async move { receiver.stop(code).await })
    }
}
