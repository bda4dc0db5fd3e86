//! Converts close reasons for the `meetpoint.close_reason` module.

use meetpoint::CloseReason;
use meetpoint_bindings::CLOSE_REASONS;
use pyo3::prelude::*;

/// Returns whether reconnecting may succeed after a close for the reason with this name.
#[pyfunction]
pub(crate) fn is_transient_reason(name: &str) -> bool {
    CLOSE_REASONS.iter().any(|reason| reason.as_str() == name && reason.is_transient())
}

/// Returns the matching member of the Python enum.
pub(crate) fn member<'py>(py: Python<'py>, reason: &CloseReason) -> PyResult<Bound<'py, PyAny>> {
    py.import("meetpoint.close_reason")?.getattr("CloseReason")?.call1((reason.as_str(),))
}

/// Returns the code and message with which the peer's application closed the connection.
pub(crate) fn peer_close(reason: CloseReason) -> Option<(u64, String)> {
    match reason {
        CloseReason::ClosedByPeer { code, message } => Some((code, message)),
        _ => None,
    }
}
