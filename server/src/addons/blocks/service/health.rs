//! Replication health of a cluster's blocks: finds the rare ones, which too few present nodes have.
//!
//! Finding them takes a scan of the absent nodes' blocks. So a result is cached for some seconds and shared by all callers.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_broker::{Census, PeerView};
use meetpoint_directory::Missing;
use meetpoint_proto::directory::rarity::RareBlock;
use meetpoint_proto::directory::{Announcement, BlockId};
use meetpoint_proto::{ClusterName, NodeId, NodeName};
use tokio::sync::Mutex;

use super::{Blocks, BlocksError};
use crate::util::page::MAX_LIMIT;

/// The shortest time for which a result is cached.
const MIN_RESULT_LIFETIME: Duration = Duration::from_secs(2);
/// A result is cached for this multiple of its scan's duration, so that scans take at most a tenth of the time.
const LIFETIME_PER_SCAN_TIME: u32 = 10;
/// Cached results, about 100 KB each.
const MAX_CACHED_RESULTS: usize = 64;
/// Nodes in a result. Those with the most blocks are chosen.
const MAX_NODES: usize = 500;
/// Regions in a result. Those with the most nodes are chosen.
const MAX_REGIONS: usize = 100;

/// The cached result of each page, with its expiry. Locked during a scan, so only one scan runs at a time.
pub(super) type ResultCache = Mutex<HashMap<(ClusterName, Option<BlockId>), (Instant, Arc<Health>)>>;

/// The distribution of a cluster's blocks, and a page of the rare ones.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Health {
    /// Present nodes, with blocks or without.
    pub(crate) active_nodes: usize,
    /// Present nodes per announced region, or else per data center. At most [`MAX_REGIONS`] regions.
    pub(crate) regions: BTreeMap<String, usize>,
    /// Blocks that at least one node has, present or not.
    pub(crate) total_blocks: u64,
    /// The average number of present holders per block.
    pub(crate) average_redundancy: f64,
    /// The present nodes with the most blocks, [`MAX_NODES`] at most.
    pub(crate) nodes: Vec<Holding>,
    /// The rare blocks: up to one more than the longest page holds.
    pub(crate) rare: Vec<Rare>,
}

/// A present node with its number of blocks and its announcement.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Holding {
    pub(crate) node: NodeId,
    pub(crate) name: NodeName,
    pub(crate) blocks: u64,
    pub(crate) said: Option<Arc<Announcement>>,
}

/// A block that too few present nodes have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rare {
    pub(crate) id: BlockId,
    /// The number of present holders.
    pub(crate) holders: usize,
    /// The required number of holders.
    pub(crate) wanted: u32,
}

impl From<Missing> for Rare {
    fn from(Missing { id, holders, wanted }: Missing) -> Self {
        Self { id, holders: holders.len(), wanted }
    }
}

impl From<&Rare> for RareBlock {
    fn from(Rare { id, holders, wanted }: &Rare) -> Self {
        Self::new(id.clone(), *holders, *wanted)
    }
}

impl Blocks {
    /// The distribution of a cluster's blocks, with the rare ones after `after`.
    pub(crate) async fn health(
        &self,
        cluster: &str,
        asker: Option<NodeId>,
        after: Option<BlockId>,
    ) -> Result<Arc<Health>, BlocksError> {
        let key = (self.open_to(cluster, asker).await?, after);
        let mut results = self.results.lock().await;
        let begun = Instant::now();
        results.retain(|_, (until, _)| *until > begun);
        if let Some((_, health)) = results.get(&key) {
            return Ok(Arc::clone(health));
        }
        let health = Arc::new(self.scan(&key.0, key.1.clone()).await?);
        if results.len() < MAX_CACHED_RESULTS {
            let until = Instant::now() + MIN_RESULT_LIFETIME.max(begun.elapsed() * LIFETIME_PER_SCAN_TIME);
            results.insert(key, (until, Arc::clone(&health)));
        }
        Ok(health)
    }

    async fn scan(&self, cluster: &ClusterName, after: Option<BlockId>) -> Result<Health, BlocksError> {
        let name = cluster.clone();
        let census = self.broker.query(move |broker| broker.census(&name)).await?;
        let active_nodes = census.present;
        let regions = largest(self.regions(cluster, census).await?);
        let directory = self.directory.catch_up().await?;
        let (totals, present) = self.totals(cluster).await?;
        let ids = present.keys().copied().collect();
        let rare = directory.missing(cluster, ids, after, MAX_LIMIT as usize + 1).await?;
        let holding = |(node, PeerView { name, said, .. })| {
            let blocks = totals.nodes.get(&node).copied().unwrap_or_default();
            Holding { node, name, blocks, said }
        };
        let mut nodes: Vec<Holding> = present.into_iter().map(holding).collect();
        let locations: u64 = nodes.iter().map(|node| node.blocks).sum();
        nodes.sort_by(|a, b| b.blocks.cmp(&a.blocks).then_with(|| a.name.cmp(&b.name)));
        nodes.truncate(MAX_NODES);
        Ok(Health {
            active_nodes,
            regions,
            total_blocks: totals.blocks,
            average_redundancy: locations as f64 / totals.blocks.max(1) as f64,
            nodes,
            rare: rare.into_iter().map(Rare::from).collect(),
        })
    }

    /// Counts the present nodes by region. For a node that announces none, that is the data center of its last join.
    async fn regions(
        &self,
        cluster: &ClusterName,
        census: Census,
    ) -> Result<BTreeMap<String, usize>, BlocksError> {
        let Census { mut regions, mut without_region, .. } = census;
        // The registry of a foreign cluster is at its home server.
        if self.service.cache().foreign().contains_key(cluster) {
            return Ok(regions);
        }
        let mut after = None;
        while !without_region.is_empty() {
            let rows = self.service.nodes(cluster.as_str(), after, MAX_LIMIT).await?.items;
            let Some(last) = rows.last() else { break };
            after = Some(last.id);
            let present = rows.into_iter().filter(|row| without_region.remove(&row.id));
            for datacenter in present.filter_map(|row| row.profile.datacenter) {
                *regions.entry(datacenter).or_default() += 1;
            }
        }
        Ok(regions)
    }
}

/// The regions with the most nodes.
fn largest(regions: BTreeMap<String, usize>) -> BTreeMap<String, usize> {
    let mut regions: Vec<_> = regions.into_iter().collect();
    regions.sort_by(|(a, nodes_a), (b, nodes_b)| nodes_b.cmp(nodes_a).then_with(|| a.cmp(b)));
    regions.truncate(MAX_REGIONS);
    regions.into_iter().collect()
}
