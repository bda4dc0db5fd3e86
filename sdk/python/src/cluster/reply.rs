//! Messages that a program in Python handles, and its answers to them.

use meetpoint_cluster::{MAX_PAYLOAD_LEN, Received};

use crate::reply::{Outcome, PendingReply, Reply};

/// The fields of `Received` in Python: the sender's key and name, the message's name, its payload, its number if it was kept, and the way to answer.
pub(super) type Fields = (String, String, String, Vec<u8>, Option<u64>, Reply);

/// The fields that Python gets of a message, and the receiver of its answer.
pub(super) fn hand_over(received: &Received) -> (Fields, PendingReply) {
    let (reply, answer) = Reply::new(MAX_PAYLOAD_LEN);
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
