//! Python bindings for generating in-memory node keys and fetching passes (JWTs) through a Python
//! callback.

use std::sync::Arc;

use meetpoint::NodeId;
use pyo3::prelude::*;

use crate::futures::exception;
use crate::python_thread;
use crate::reply::Reply;

/// A new secret key in PEM.
#[pyfunction]
pub(crate) fn new_key(py: Python<'_>) -> PyResult<String> {
    meetpoint_bindings::new_key().map_err(|failure| exception(py, failure))
}

/// Asks the result of `meetpoint.passes.backend` for a pass. Cancelling cancels its task.
pub(crate) async fn fetch(backend: Arc<Py<PyAny>>, key: NodeId) -> Result<String, String> {
    // The SDK validates the pass.
    let (reply, mut answer) = Reply::new(usize::MAX);
    python_thread::send(Box::new(move |py| {
        // The call fails if the loop is closed, which drops the reply.
        let _ = backend.call1(py, (key.to_string(), reply));
    }));
    let given = (&mut answer.given).await;
    let pass = given.map_err(|_| "the event loop that started the node has stopped".to_owned())??;
    Ok(String::from_utf8_lossy(&pass).into_owned())
}
