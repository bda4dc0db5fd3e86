//! Tells the directory what has changed while the node was away.

use meetpoint_proto::directory::sync::Comparison;
use meetpoint_proto::directory::{BlockHash, BlockId, block_key};
use serde::de::DeserializeOwned;
use tokio::task::yield_now;
use tokio::time::sleep;

use super::{Directory, DirectoryError};

/// Ids that are hashed before other tasks have their turn: about a millisecond.
const IDS_AT_ONCE: usize = 4_096;

/// Counts of the changes that [`Directory::sync`] has reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Synced {
    /// Blocks that were announced.
    pub announced: usize,
    /// Blocks that were withdrawn.
    pub withdrawn: usize,
}

impl Directory {
    /// Gives the ids of all blocks that this node has now. The directory then knows exactly these of it.
    ///
    /// Only the differences are sent, and a sketch of some 30 bytes for each of them. The ids are gone through twice, and not kept.
    /// Metadata stays as it is. What is announced or withdrawn while this runs may be undone by it.
    ///
    /// # Errors
    /// [`DirectoryError`], also that of [`Directory::flush`]. Some differences may have been told then, and another call tells the others.
    pub async fn sync<I>(&self, ids: I) -> Result<Synced, DirectoryError>
    where
        I: IntoIterator<Item: AsRef<str> + Send, IntoIter: Send> + Clone + Send,
    {
        self.flush().await?;
        let mut hashes = Vec::new();
        for id in ids.clone() {
            hashes.push(self.hash(id.as_ref())?);
            breathe(hashes.len()).await;
        }
        let mut comparison = Comparison::new(hashes);
        while let Some(question) = comparison.question() {
            let body = question.encode();
            comparison.answer(self.compare("request", "application/octet-stream", &body).await?)?;
        }
        let (announce, withdraw) = comparison.found();
        if !announce.is_empty() {
            for (at, id) in ids.into_iter().enumerate() {
                if announce.binary_search(&self.hash(id.as_ref())?).is_ok() {
                    self.announce(id.as_ref(), None).await?;
                }
                breathe(at).await;
            }
        }
        for id in &withdraw {
            self.withdraw(id.as_str()).await?;
        }
        self.flush().await?;
        Ok(Synced { announced: announce.len(), withdrawn: withdraw.len() })
    }

    fn hash(&self, id: &str) -> Result<BlockHash, DirectoryError> {
        let id: BlockId = id.parse()?;
        Ok(block_key(&self.0.client.cluster, &id).into())
    }

    /// Requests a comparison, and retries while the server is busy: many nodes return together after its outage.
    pub(super) async fn compare<T: DeserializeOwned>(
        &self,
        what: &str,
        content_type: &str,
        body: &[u8],
    ) -> Result<T, DirectoryError> {
        let mut delay = self.0.policy.retry_delay;
        for _ in 0..self.0.policy.retry_attempts {
            match self.0.client.compare(what, content_type, body).await {
                Err(error) if error.is_transient() => {
                    tracing::debug!(%error, "sync request failed; retrying");
                }
                outcome => return outcome,
            }
            sleep(delay).await;
            delay = delay.saturating_mul(2);
        }
        self.0.client.compare(what, content_type, body).await
    }
}

async fn breathe(done: usize) {
    if done.is_multiple_of(IDS_AT_ONCE) {
        yield_now().await;
    }
}
