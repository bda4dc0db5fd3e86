//! Carries the result of a Python callback, such as a pass or a response, back to Rust.

use bytes::Bytes;
use parking_lot::Mutex;
use pyo3::prelude::*;
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::futures::{Exception, exception, future};

/// A payload, or the reason why the callback failed.
pub(crate) type Outcome = Result<Bytes, String>;

/// The handle that Python uses to respond. Dropping it unused sends no response.
#[pyclass(frozen)]
pub(crate) struct Reply {
    answer: Mutex<Option<oneshot::Sender<Outcome>>>,
    ended: CancellationToken,
    max_bytes: usize,
}

impl Reply {
    /// Returns a handle for responding, and the receiver of the response.
    pub(crate) fn new(max_bytes: usize) -> (Self, PendingReply) {
        let (answer, given) = oneshot::channel();
        let ended = CancellationToken::new();
        let reply = Self { answer: Mutex::new(Some(answer)), ended: ended.clone(), max_bytes };
        (reply, PendingReply { given, _ended: ended.drop_guard() })
    }

    fn give(&self, given: Outcome) {
        let answer = self.answer.lock().take();
        // Nobody may wait any more.
        let _ = answer.map(|answer| answer.send(given));
    }
}

#[pymethods]
impl Reply {
    /// Sends the response. Later calls have no effect.
    fn answer(&self, py: Python<'_>, payload: &[u8]) -> PyResult<()> {
        let len = payload.len();
        if len > self.max_bytes {
            let reason = format_args!("response is too large: {len} bytes (limit {})", self.max_bytes);
            return Err(exception(py, Exception::new("ArgumentError", reason)));
        }
        self.give(Ok(Bytes::copy_from_slice(payload)));
        Ok(())
    }

    fn fail(&self, reason: String) {
        self.give(Err(reason));
    }

    /// Waits until Python has responded, or the caller has stopped waiting.
    fn ended<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let ended = self.ended.clone();
        future(py, async move {
            ended.cancelled().await;
            Ok(())
        })
    }
}

/// The pending response from Python. Dropping it cancels the handler.
pub(crate) struct PendingReply {
    pub(crate) given: oneshot::Receiver<Outcome>,
    _ended: DropGuard,
}
