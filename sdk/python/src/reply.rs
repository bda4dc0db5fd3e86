//! Carries the result of a Python callback, such as a pass or a response, back to Rust.

use bytes::Bytes;
use parking_lot::Mutex;
use pyo3::prelude::*;
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::futures::{Exception, exception, future};

/// A payload, or the reason why the callback failed.
pub(crate) type Outcome = Result<Bytes, String>;

/// The handle by which Python answers. If Python drops it unused, there is no answer.
#[pyclass(frozen)]
pub(crate) struct Reply {
    answer: Mutex<Option<oneshot::Sender<Outcome>>>,
    ended: CancellationToken,
    max_bytes: usize,
}

impl Reply {
    /// A handle to answer with, and the receiver of that answer.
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
    /// Only the first answer counts.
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

    /// Waits until there is an answer, or nobody wants one any more.
    fn ended<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let ended = self.ended.clone();
        future(py, async move {
            ended.cancelled().await;
            Ok(())
        })
    }
}

/// The answer that Python gives. Dropping it ends the handler.
pub(crate) struct PendingReply {
    pub(crate) given: oneshot::Receiver<Outcome>,
    _ended: DropGuard,
}
