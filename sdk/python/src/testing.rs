//! The native part of `meetpoint.testing`.

use meetpoint_testing::{Error, Options};
use parking_lot::Mutex;
use pyo3::prelude::*;

use crate::futures::{Exception, exception};

/// A test server. Its methods block briefly, without holding the interpreter lock.
#[pyclass(frozen)]
pub(crate) struct TestServer {
    #[pyo3(get)]
    url: String,
    #[pyo3(get)]
    join_token: String,
    #[pyo3(get)]
    admin_token: String,
    is_relay_only: bool,
    server: Mutex<Option<meetpoint_testing::TestServer>>,
}

#[pymethods]
impl TestServer {
    #[new]
    fn new(py: Python<'_>, relay_only: bool, flags: Vec<String>) -> PyResult<Self> {
        let options = Options::default().relay_only(relay_only).flags(flags);
        let server = py.detach(|| meetpoint_testing::TestServer::start_with(&options));
        let server = server.map_err(|error| exception(py, error))?;

        Ok(Self {
            url: server.url(),
            join_token: server.join_token().to_owned(),
            admin_token: server.admin_token().to_owned(),
            is_relay_only: relay_only,
            server: Mutex::new(Some(server)),
        })
    }

    /// Returns the arguments of `Node` that correspond to the Rust test server's builder.
    fn node_settings(&self, py: Python<'_>, name: &str) -> PyResult<Vec<(&'static str, String)>> {
        let mut settings = vec![
            ("server", self.with_server(py, |server| server.node_url(name))?),
            ("name", name.to_owned()),
            ("join_token", self.join_token.clone()),
            ("udp_addr", "127.0.0.1:0".to_owned()),
            ("proxy", String::new()),
        ];

        if self.is_relay_only {
            let timeout = meetpoint_testing::TestServer::RELAYED_PATH_LOSS_TIMEOUT;
            settings.push(("relay_only", "true".to_owned()));
            settings.push(("path_loss_timeout", timeout.as_secs_f64().to_string()));
        }
        Ok(settings)
    }

    fn disconnect(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        self.with_server(py, |server| server.disconnect(name))
    }

    fn reconnect(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        self.with_server(py, |server| server.reconnect(name))
    }

    fn close(&self, py: Python<'_>) {
        py.detach(|| *self.server.lock() = None);
    }
}

impl TestServer {
    fn with_server<T: Send>(
        &self,
        py: Python<'_>,
        action: impl FnOnce(&meetpoint_testing::TestServer) -> Result<T, Error> + Send,
    ) -> PyResult<T> {
        match py.detach(|| self.server.lock().as_ref().map(action)) {
            Some(result) => result.map_err(|error| exception(py, error)),
            None => Err(exception(py, Exception::new("Error", "the test server is closed"))),
        }
    }
}

impl From<Error> for Exception {
    fn from(error: Error) -> Self {
        match error {
            Error::UnknownNode(_) => Self::new("ArgumentError", error),
            _ => Self::new("StartError", error),
        }
    }
}
