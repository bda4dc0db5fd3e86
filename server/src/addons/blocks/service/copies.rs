//! Incremental sync for programs that keep a copy of the blocks' metadata or temperatures.

use meetpoint_proto::NodeId;
use meetpoint_proto::directory::copy::{
    MetadataAnswer, MetadataQuestion, TemperatureAnswer, TemperatureQuestion,
};

use super::{Blocks, BlocksError};
use crate::util::clock::UnixMs;

impl Blocks {
    /// The metadata changes, for a node of the cluster or a caller with an API token.
    pub(crate) async fn changed_metadata(
        &self,
        cluster: &str,
        asker: Option<NodeId>,
        question: MetadataQuestion,
    ) -> Result<MetadataAnswer, BlocksError> {
        let name = self.open_to(cluster, asker).await?;
        // Only a comparison reads all blocks, so only it needs a permit.
        let is_comparison = !question.ranges.is_empty();
        let permit = is_comparison.then(|| self.comparisons.try_acquire()).transpose();
        let _permit = permit.map_err(|_| BlocksError::Busy)?;
        Ok(self.directory.catch_up().await?.changed_metadata(&name, question).await?)
    }

    /// The blocks that were used, for a node of the cluster or a caller with an API token.
    pub(crate) async fn changed_temperatures(
        &self,
        cluster: &str,
        asker: Option<NodeId>,
        question: TemperatureQuestion,
        now: UnixMs,
    ) -> Result<TemperatureAnswer, BlocksError> {
        let name = self.open_to(cluster, asker).await?;
        Ok(self.directory.catch_up().await?.changed_temperatures(&name, question, now.unsigned()).await?)
    }
}
