//! A program in Python that does parts of transactions.

use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use meetpoint_cluster::{MAX_PAYLOAD_LEN, ParseTransactionError, TransactionId};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::sleep;

use super::reply::Fields;
use crate::reply::Reply;

/// Time until a step is tried again that Python could not do.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Has Python do the steps of each transaction: `prepare`, and then `commit` or `abort`.
pub(super) struct Participant {
    steps: UnboundedSender<Fields>,
    unfinished: Vec<TransactionId>,
}

impl Participant {
    /// `unfinished` are the transactions that an earlier run of the program has prepared and not ended.
    pub(super) fn new(
        steps: UnboundedSender<Fields>,
        unfinished: &[String],
    ) -> Result<Self, ParseTransactionError> {
        let unfinished = unfinished.iter().map(|id| id.parse()).collect::<Result<_, _>>()?;
        Ok(Self { steps, unfinished })
    }

    /// A step comes to Python as a message whose name has the step and the transaction.
    async fn step(&self, step: &str, id: TransactionId, part: Bytes) -> Result<(), String> {
        let (reply, answer) = Reply::new(MAX_PAYLOAD_LEN);
        let fields = (String::new(), String::new(), format!("{step} {id}"), part.to_vec(), None, reply);
        // If Python reads no more, the reply is dropped here.
        let _ = self.steps.send(fields);
        answer.given().await.map(drop)
    }

    /// Commits or aborts, and repeats that however often it fails. The transaction stays unfinished if the program ends before.
    async fn end(&self, step: &str, id: TransactionId) {
        while self.step(step, id, Bytes::new()).await.is_err() {
            if self.steps.is_closed() {
                return pending().await;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

impl meetpoint_cluster::Participant for Participant {
    async fn prepare(&self, id: TransactionId, part: Bytes) -> Result<(), String> {
        self.step("prepare", id, part).await
    }

    async fn commit(&self, id: TransactionId) {
        self.end("commit", id).await;
    }

    async fn abort(&self, id: TransactionId) {
        self.end("abort", id).await;
    }

    async fn unfinished(&self) -> Vec<TransactionId> {
        self.unfinished.clone()
    }
}
