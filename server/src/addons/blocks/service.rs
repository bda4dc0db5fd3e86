//! The server's use cases for the block directory: access checks, presence of holders, and their order by distance.
//!
//! `meetpoint-directory` stores the data, beside the registry. Nodes report it again if it is lost, so it is not part of a backup. The
//! store is opened with the first report.

mod access;
mod changes;
mod copies;
mod health;
mod peers;
mod upkeep;
mod watch;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::{Broker, NotAnnounced, PeerView};
use meetpoint_directory::{Block, Directory, DirectoryError, RawBatch};
use meetpoint_proto::directory::sync::{Question, SyncResponse};
use meetpoint_proto::directory::{Accepted, AnnouncementError, BlockId};
use meetpoint_proto::name::NameError;
use meetpoint_proto::{ClusterName, NodeId};
use thiserror::Error;
use tokio::sync::{Mutex, Semaphore};

use crate::addons::access::Access;
use crate::config::data_dir::files::BLOCKS_FOLDER;
use crate::service::broker_channel::{BrokerHandle, Gone};
use crate::service::{Service, ServiceError};
use crate::util::clock::UnixMs;

pub(crate) use changes::BlockChange;
pub(crate) use health::{Holding, Rare};
pub(crate) use peers::{MessageOrigin, Peer};
pub(crate) use watch::RareWatch;

/// The block directory's folder in a server's data directory.
pub(crate) fn folder(data: &Path) -> PathBuf {
    data.join(BLOCKS_FOLDER)
}

/// Concurrent comparisons. Each reads up to a million keys, and together they must not occupy the threads of other reads.
const MAX_COMPARISONS: usize = 4;

/// Why a request to the block directory failed.
#[derive(Debug, Error)]
pub(crate) enum BlocksError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error("too many concurrent sync requests (limit {MAX_COMPARISONS}); try again later")]
    Busy,
    #[error(transparent)]
    Announcement(#[from] AnnouncementError),
    #[error("join.name: {0}")]
    Name(#[from] NameError),
    #[error("{}", why_not(*.0))]
    NotAnnounced(NotAnnounced),
    #[error("node is not registered; include `join` in its announcement to join the cluster")]
    Unregistered,
    #[error("no access rule grants this node the `blocks` permission")]
    Denied,
    #[error("server is shutting down")]
    Gone,
}

impl From<Gone> for BlocksError {
    fn from(_: Gone) -> Self {
        Self::Gone
    }
}

const fn why_not(refused: NotAnnounced) -> &'static str {
    match refused {
        NotAnnounced::Refused(code) => code.hint(),
        NotAnnounced::Stale => "stale timestamp: a newer message from this node was already received",
        NotAnnounced::Full => "this cluster has reached its limit on node announcements",
    }
}

/// A block with its present holders, the nearest first.
pub(crate) struct Found {
    pub(crate) block: Block,
    pub(crate) holders: Vec<PeerView>,
}

/// The directory of blocks of all clusters of this server.
pub(crate) struct Blocks {
    directory: Directory,
    service: Arc<Service>,
    broker: BrokerHandle,
    results: health::ResultCache,
    comparisons: Semaphore,
    /// Held by the one request that may read all registered nodes.
    node_scan: Mutex<()>,
    changes: changes::ChangeFeed,
}

impl Blocks {
    pub(crate) fn new(directory: Directory, service: Arc<Service>, broker: BrokerHandle) -> Self {
        let (results, comparisons) = (health::ResultCache::default(), Semaphore::new(MAX_COMPARISONS));
        let changes = changes::ChangeFeed::default();
        Self { directory, service, broker, results, comparisons, node_scan: Mutex::default(), changes }
    }

    /// Applies a node's batch of updates.
    pub(crate) async fn report(
        &self,
        cluster: &str,
        node: NodeId,
        now: UnixMs,
        batch: RawBatch,
    ) -> Result<Accepted, BlocksError> {
        let name = self.open_to(cluster, Some(node)).await?;
        let updates = self.changes.read(&name, &batch);
        let accepted = self.directory.apply(&name, node, now.unsigned(), batch).await?;
        if let Some(updates) = updates {
            self.changes.note(&name, updates, &accepted);
        }
        Ok(accepted)
    }

    /// Compares a node's sketch with the directory, and returns the differences that the node has to report.
    pub(crate) async fn compare(
        &self,
        cluster: &str,
        node: NodeId,
        question: Question,
    ) -> Result<SyncResponse, BlocksError> {
        let name = self.service.cluster(cluster)?.name.clone();
        self.service.subject(cluster, &node).await?;
        self.access(cluster, Some(node)).await?;
        let _permit = self.comparisons.try_acquire().map_err(|_| BlocksError::Busy)?;
        Ok(self.directory.catch_up().await?.compare(&name, node, question).await?)
    }

    /// Looks up a block, with its holders ordered by their distance from `asker`.
    pub(crate) async fn find(
        &self,
        cluster: &str,
        id: &BlockId,
        asker: Option<NodeId>,
        now: UnixMs,
    ) -> Result<Option<Found>, BlocksError> {
        let name = self.service.cluster(cluster)?.name.clone();
        let access = self.access(cluster, asker).await?;
        let block = self.directory.catch_up().await?.block(&name, id, now.unsigned()).await?;
        let nodes: Vec<NodeId> =
            block.iter().flat_map(|block| &block.holders).map(|holder| holder.node).collect();
        let asked = move |broker: &Broker| {
            let is_present = asker.is_none_or(|asker| broker.peer(&name, &asker).is_some());
            (is_present, nearest(broker, &name, &nodes, asker))
        };
        let (is_present, holders) = self.broker.query(asked).await?;
        if let Some(asker) = asker.filter(|_| !is_present) {
            self.service.subject(cluster, &asker).await?;
        }
        let holders =
            self.reachable(access.as_ref(), holders, |holder| (holder.node, holder.name.clone())).await?;
        Ok(block.map(|block| Found { block, holders }))
    }

    /// Resolves the cluster's name after [`Self::check_asker`] has passed.
    pub(crate) async fn open_to(
        &self,
        cluster: &str,
        asker: Option<NodeId>,
    ) -> Result<ClusterName, BlocksError> {
        let name = self.service.cluster(cluster)?.name.clone();
        self.check_asker(cluster, asker).await?;
        Ok(name)
    }

    /// Checks that `asker` is a node of the cluster, and returns its [`Self::access`]. `None` stands for a caller with an API token, who always passes.
    pub(crate) async fn check_asker(
        &self,
        cluster: &str,
        asker: Option<NodeId>,
    ) -> Result<Option<Access>, BlocksError> {
        let Some(asker) = asker else { return Ok(None) };
        // Most callers are present, which saves reading the registry.
        let name = self.service.cluster(cluster)?.name.clone();
        if !self.broker.query(move |broker| broker.peer(&name, &asker).is_some()).await? {
            self.service.subject(cluster, &asker).await?;
        }
        self.access(cluster, Some(asker)).await
    }
}

/// The present ones among `nodes`: first those behind the asker's public address, then those in its region, then by round-trip time to
/// this server.
fn nearest(broker: &Broker, cluster: &ClusterName, nodes: &[NodeId], asker: Option<NodeId>) -> Vec<PeerView> {
    let asker = asker.and_then(|asker| broker.peer(cluster, &asker));
    let is_at_site = |holder: &PeerView| asker.as_ref().is_some_and(|asker| asker.source == holder.source);
    let region = asker.as_ref().and_then(PeerView::region);
    let is_in_region = |holder: &PeerView| region.is_some() && holder.region() == region;
    let mut present: Vec<PeerView> = nodes.iter().filter_map(|node| broker.peer(cluster, node)).collect();
    present.sort_by_key(|holder| {
        let rtt = holder.rtt.unwrap_or(Duration::MAX);
        (!is_at_site(holder), !is_in_region(holder), rtt, holder.node)
    });
    present
}

#[cfg(test)]
mod tests;
