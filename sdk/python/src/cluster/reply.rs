//! Messages that a program in Python handles, and its answers to them.

use bytes::Bytes;
use meetpoint_cluster::{MAX_PAYLOAD_LEN, Received};
use parking_lot::Mutex;
use pyo3::prelude::*;
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::futures::{Exception, exception, future};

/// A payload, or why the program could not do what was asked.
type Outcome = Result<Bytes, String>;

/// The fields of `Received` in Python: the sender's key and name, the message's name, its payload, its number if it was kept, and the way to answer.
pub(super) type Fields = (String, String, String, Vec<u8>, Option<u64>, Reply);

/// The handle by which Python answers. If Python drops it unused, there is no answer.
#[pyclass(frozen)]
pub(crate) struct Reply {
    answer: Mutex<Option<oneshot::Sender<Outcome>>>,
    ended: CancellationToken,
}

impl Reply {
    /// A handle to answer with, and the receiver of that answer.
    pub(crate) fn new() -> (Self, PendingReply) {
        let (answer, given) = oneshot::channel();
        let ended = CancellationToken::new();
        let reply = Self { answer: Mutex::new(Some(answer)), ended: ended.clone() };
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
        if len > MAX_PAYLOAD_LEN {
            let reason = format_args!("response is too large: {len} bytes (limit {MAX_PAYLOAD_LEN})");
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

/// The fields that Python gets of a message, and the receiver of its answer.
pub(super) fn hand_over(received: &Received) -> (Fields, PendingReply) {
    let (reply, answer) = Reply::new();
    let (from, from_name) = (received.from.to_string(), received.from_name.clone());
    (
        (from, from_name, received.name.clone(), received.payload.to_vec(), received.kept_number(), reply),
        answer,
    )
}

impl PendingReply {
    /// Waits for the answer.
    pub(super) async fn given(self) -> Outcome {
        self.given.await.unwrap_or_else(|_| Err("the request was dropped without a response".to_owned()))
    }

    /// Waits for Python's answer, and sends it as the answer to the message.
    pub(super) async fn pass_on(self, received: Received) {
        match self.given.await {
            Ok(Ok(payload)) => received.answer(payload),
            Ok(Err(reason)) => received.fail(reason),
            // The sender of a request that is dropped is told so.
            Err(_) => drop(received),
        }
    }
}
