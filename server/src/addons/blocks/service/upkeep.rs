//! Removes expired blocks, and the locations of nodes that are gone.
//!
//! A node is gone if it is not in the registry, or was absent for longer than the directory's settings allow. Nothing is removed before
//! the directory is opened.

use std::collections::BTreeMap;

use meetpoint_broker::PeerView;
use meetpoint_directory::Totals;
use meetpoint_proto::{ClusterName, NodeId};

use super::{Blocks, BlocksError};
use crate::service::ServiceError;
use crate::util::clock::UnixMs;

/// Nodes per query to the broker, so that introductions are not delayed for long.
const NODES_PER_QUERY: usize = 500;

impl Blocks {
    /// Removes expired blocks and the directory's temporary records.
    pub(crate) async fn tidy(&self, now: UnixMs) -> Result<(), BlocksError> {
        if !self.directory.needs_upkeep().await {
            return Ok(());
        }
        Ok(self.directory.tidy(now.unsigned()).await?)
    }

    /// Forgets the locations of nodes that are gone. Returns how many there were.
    pub(crate) async fn forget_gone(&self, now: UnixMs) -> Result<u64, BlocksError> {
        let directory = &self.directory;
        if !directory.needs_upkeep().await {
            return Ok(0);
        }
        let seen_since = now.minus(directory.settings().forget_after);
        let mut forgotten = 0;
        for cluster in directory.clusters().await? {
            let (totals, present) = self.totals(&cluster).await?;
            for node in totals.nodes.into_keys().filter(|node| !present.contains_key(node)) {
                if self.is_gone(&cluster, &node, seen_since).await? {
                    forgotten += directory.forget(&cluster, node).await?;
                }
            }
        }
        Ok(forgotten)
    }

    /// A cluster's totals, and the present ones among its holders.
    pub(super) async fn totals(
        &self,
        cluster: &ClusterName,
    ) -> Result<(Totals, BTreeMap<NodeId, PeerView>), BlocksError> {
        let totals = self.directory.totals(cluster).await?;
        let nodes: Vec<NodeId> = totals.nodes.keys().copied().collect();
        let mut present = BTreeMap::new();
        for some in nodes.chunks(NODES_PER_QUERY) {
            let (cluster, some) = (cluster.clone(), some.to_vec());
            let found = self.broker.query(move |broker| {
                let found = some.iter().filter_map(|node| broker.peer(&cluster, node));
                found.map(|found| (found.node, found)).collect::<Vec<_>>()
            });
            present.extend(found.await?);
        }
        Ok((totals, present))
    }

    /// Whether an absent node is gone.
    async fn is_gone(
        &self,
        cluster: &ClusterName,
        node: &NodeId,
        seen_since: UnixMs,
    ) -> Result<bool, BlocksError> {
        match self.service.node(cluster.as_str(), node).await {
            Ok(known) => Ok(known.last_seen_ms < seen_since.0),
            Err(ServiceError::UnknownNode | ServiceError::UnknownCluster | ServiceError::ForeignCluster) => {
                Ok(true)
            }
            Err(error) => Err(error.into()),
        }
    }
}
