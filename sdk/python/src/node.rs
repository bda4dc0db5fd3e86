//! Python bindings for nodes and their protocols.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_bindings::{self as bindings, events};
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::arrivals::{Arrivals, arrival};
use crate::byte_stream::{ByteStream, Listener};
use crate::connection::Connection;
use crate::futures::{Exception, exception, future, future_or_exception};
use crate::lease::Lease;
use crate::logs::{self, Log, Settings};
use crate::operation::Operation;
use crate::passes;
use crate::room::Room;

/// A year. The clock can't count as many seconds as a float can.
const MAX_SECONDS: f64 = 365.0 * 24.0 * 3600.0;

/// A time in Python.
pub(crate) fn duration(py: Python<'_>, seconds: f64) -> PyResult<Duration> {
    let limited = if seconds > MAX_SECONDS { MAX_SECONDS } else { seconds };
    exact_duration(limited).map_err(|error| exception(py, error))
}

/// A time in Python that must not be shortened, such as how long data is kept.
pub(crate) fn exact_duration(seconds: f64) -> Result<Duration, Exception> {
    let wrong = |_| Exception::new("ArgumentError", format_args!("invalid duration: {seconds} seconds"));
    Duration::try_from_secs_f64(seconds).map_err(wrong)
}

/// Joins a cluster. The settings are those of `meetpoint_bindings::builder`.
#[pyfunction]
pub(crate) fn start(
    py: Python<'_>,
    settings: Vec<(String, String)>,
    backend: Option<Py<PyAny>>,
) -> PyResult<Bound<'_, PyAny>> {
    future(py, async move {
        let settings: Vec<_> = settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let starting = bindings::Endpoint::start(&settings, |builder| match backend.map(Arc::new) {
            Some(backend) => builder.pass(move |key| passes::fetch(backend, key)),
            None => builder,
        });
        Ok(Endpoint(starting.await?))
    })
}

/// A node, by one of its protocols.
#[pyclass(frozen)]
pub(crate) struct Endpoint(pub(crate) bindings::Endpoint);

#[pymethods]
impl Endpoint {
    #[getter]
    fn id(&self) -> String {
        self.0.node.id().to_string()
    }

    #[getter]
    fn name(&self) -> &str {
        self.0.node.name()
    }

    #[getter]
    fn cluster(&self) -> &str {
        self.0.node.cluster()
    }

    /// The members that are present, as JSON.
    fn peers(&self) -> String {
        events::peers(&self.0.node.peers()).to_string()
    }

    /// The count of each limit that was reached, as JSON.
    fn limits_reached(&self) -> String {
        events::limits(&self.0.node.limits_reached()).to_string()
    }

    fn undelivered(&self) -> Vec<String> {
        self.0.node.undelivered().iter().map(ToString::to_string).collect()
    }

    fn explain(&self, peer: &str) -> String {
        self.0.node.explain(peer)
    }

    fn membership(&self) -> Option<String> {
        self.0.node.membership()
    }

    fn protocol(&self, py: Python<'_>, name: &str) -> PyResult<Self> {
        self.0.protocol(name).map(Self).map_err(|failure| exception(py, failure))
    }

    fn connect<'py>(
        &self,
        py: Python<'py>,
        peer: String,
        wait: bool,
        timeout: Option<f64>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let endpoint = self.0.clone();
        let limit = timeout.map(|seconds| duration(py, seconds)).transpose()?;

        future(py, async move {
            Ok(Connection(endpoint.within(limit, &peer, endpoint.connect(&peer, wait)).await?))
        })
    }

    fn dial<'py>(
        &self,
        py: Python<'py>,
        peer: String,
        service: String,
        wait: bool,
        timeout: Option<f64>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let endpoint = self.0.clone();
        let limit = timeout.map(|seconds| duration(py, seconds)).transpose()?;

        future(py, async move {
            let stream = endpoint.within(limit, &peer, endpoint.dial(&peer, &service, wait)).await?;
            Ok(ByteStream(Arc::new(stream)))
        })
    }

    fn listen(&self, py: Python<'_>, service: &str) -> PyResult<Listener> {
        let listener = self.0.listen(service).map_err(|failure| exception(py, failure))?;
        Ok(Listener(Arc::new(listener)))
    }

    /// The connections of peers.
    fn connections(&self) -> Arrivals {
        Arrivals::new(self.0.clone(), async |endpoint| match endpoint.accept().await? {
            Some(connection) => arrival(Connection(connection)),
            None => Ok(None),
        })
    }

    /// The node's events: each has a name, and its fields as JSON.
    fn events(&self) -> Arrivals {
        let events = Arc::new(Mutex::new(self.0.node.events()));
        Arrivals::new(events, async |events| match events.lock().await.next().await {
            Some(event) => {
                let (name, fields) = events::named(&event);
                arrival((name, fields.to_string()))
            }
            None => Ok(None),
        })
    }

    /// The node's state, as JSON.
    fn state(&self) -> String {
        self.0.state().to_string()
    }

    /// The current state and its changes, each as a tuple that contains JSON.
    fn states(&self) -> Arrivals {
        Arrivals::new(Arc::new(self.0.states()), async |states| match states.next().await {
            Some(state) => arrival((state.to_string(),)),
            None => Ok(None),
        })
    }

    fn wait_until_upgraded(&self) -> Operation {
        let upgraded = self.0.wait_until_upgraded();
        Operation::new(async move { Ok(upgraded.await?.to_string()) })
    }

    fn room(&self, name: String, metadata: BTreeMap<String, String>) -> Operation {
        let node = Arc::clone(&self.0.node);
        let ending = self.0.ending.clone();

        Operation::new(async move {
            let room = node.room_with(&name, metadata).await?;
            Ok(Room { room: Arc::new(bindings::Room::new(room, ending)), node: Arc::downgrade(&node) })
        })
    }

    /// Takes a lease, and waits for it if that is wanted.
    fn lease<'py>(&self, py: Python<'py>, name: String, ttl: f64, wait: bool) -> PyResult<Bound<'py, PyAny>> {
        let (node, ttl) = (Arc::clone(&self.0.node), duration(py, ttl)?);
        future_or_exception(py, async move {
            let lease = if wait { node.lease(&name, ttl).await? } else { node.try_lease(&name, ttl).await? };
            Ok(Lease::new(lease))
        })
    }

    fn log<'py>(
        &self,
        py: Python<'py>,
        name: String,
        settings: Option<Settings>,
    ) -> PyResult<Bound<'py, PyAny>> {
        future_or_exception(py, Log::open(self.0.node.logs(), self.0.ending.clone(), name, settings))
    }

    /// A future of the state of all logs, as JSON.
    fn logs<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let all = self.0.node.logs();
        future_or_exception(py, async move { Ok(logs::infos(&all.list().await?)) })
    }

    fn network_changed<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let node = Arc::clone(&self.0.node);
        future(py, async move {
            node.network_changed().await;
            Ok(())
        })
    }

    fn suspend<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let node = Arc::clone(&self.0.node);
        future(py, async move {
            node.suspend().await;
            Ok(())
        })
    }

    fn resume<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let node = Arc::clone(&self.0.node);
        future(py, async move {
            node.resume().await;
            Ok(())
        })
    }

    fn leave<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let endpoint = self.0.clone();
        future(py, async move {
            endpoint.leave().await;
            Ok(())
        })
    }

    fn flush<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let endpoint = self.0.clone();
        future(py, async move {
            endpoint.flush().await;
            Ok(())
        })
    }
}
