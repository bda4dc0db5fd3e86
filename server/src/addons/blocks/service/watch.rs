//! A stream of the blocks that become rare, and of those that have enough present holders again.
//!
//! Each watcher compares successive results of [`Blocks::health`], which all watchers share. Without a watcher nothing is scanned.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::ClusterName;
use meetpoint_proto::directory::BlockId;
use meetpoint_proto::directory::rarity::{Changes, RareBlock, changes};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::{Blocks, BlocksError};
use crate::util::clock::UnixMs;
use crate::util::page::MAX_LIMIT;

/// How often the rare blocks are polled. A cached result may be older.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The rare blocks of a cluster, as they change.
pub(crate) struct RareWatch {
    blocks: Arc<Blocks>,
    cluster: ClusterName,
    next_poll: Instant,
    /// The first page of rare blocks, as last reported to the watcher.
    told: Vec<RareBlock>,
    rare: VecDeque<RareBlock>,
    /// Blocks that are not rare any more.
    well: VecDeque<BlockId>,
}

impl RareWatch {
    pub(crate) fn new(blocks: Arc<Blocks>, cluster: ClusterName) -> Self {
        let (rare, well) = (VecDeque::new(), VecDeque::new());
        Self { blocks, cluster, next_poll: Instant::now(), told: Vec::new(), rare, well }
    }

    /// The next change, starting with the blocks that are rare now. Cancelling this future restarts a scan that may be long.
    pub(crate) async fn next(&mut self) -> RareBlock {
        loop {
            if let Some(block) = self.rare.pop_front() {
                return block;
            }
            while let Some(id) = self.well.pop_front() {
                match self.blocks.spread(&self.cluster, id).await {
                    Ok(block) => return block,
                    Err(error) => debug!(%error, "failed to look up recovered block; skipping event"),
                }
            }
            sleep_until(self.next_poll).await;
            self.next_poll = Instant::now() + POLL_INTERVAL;
            match self.blocks.health(self.cluster.as_str(), None, None).await {
                Ok(health) => {
                    let rare = health.rare.iter().take(MAX_LIMIT as usize);
                    let rare: Vec<RareBlock> = rare.map(RareBlock::from).collect();
                    let Changes { well, rare: new } =
                        changes(&self.told, &rare, rare.len() == health.rare.len());
                    (self.rare, self.well, self.told) = (new.into(), well.into(), rare);
                }
                Err(error) => debug!(%error, "failed to scan for under-replicated blocks; will retry"),
            }
        }
    }
}

impl Blocks {
    /// A block's present and required number of holders. Both are 0 if the directory no longer has the block.
    async fn spread(&self, cluster: &ClusterName, id: BlockId) -> Result<RareBlock, BlocksError> {
        let Some(found) = self.find(cluster.as_str(), &id, None, UnixMs::now()).await? else {
            return Ok(RareBlock::new(id, 0, 0));
        };
        let wanted = found.block.metadata.and_then(|metadata| metadata.redundancy);
        let wanted = wanted.unwrap_or(self.directory.settings().redundancy);
        Ok(RareBlock::new(id, found.holders.len(), wanted))
    }
}
