//! The directory: which node has which block, and how hot each block is.
//!
//! This crate is the store and its rules; it has no HTTP and no sockets, and takes the time from its callers. The terms are
//! defined in [`meetpoint_proto::directory`].
//!
//! * [`Directory::apply`] takes a batch. `report` parses and validates it, and `proposer` puts waiting batches into a `command`.
//!   `rules` decides its effects, and `write_batch` collects the changes. `writer` is the thread that does so, and `commit` the
//!   thread that stores them.
//! * [`Directory::block`], [`Directory::compare`], [`Directory::totals`] and [`Directory::missing`] read, in `reader`.
//! * [`Directory::changed_metadata`] and [`Directory::changed_temperatures`] are for programs that keep a copy: `versions`
//!   maintains the lists of changes, and `changes` reads them.
//! * [`Directory::forget`] and [`Directory::tidy`] remove obsolete data, in `sweep`.
//! * A [`Replica`] is one server's copy, to which a Raft group applies the commands. `transfer` sends it to another server.
//! * `keys` has the layout of the store.
//!
//! # Rules
//!
//! * A batch that arrives twice is applied once. The store remembers the ids for a day, and refuses older batches.
//! * For a location or metadata the newest batch wins, in whatever order batches arrive.
//! * A block that no node has keeps its metadata and temperature for a day.

mod changes;
mod command;
mod commit;
mod decay;
mod error;
mod keys;
mod locations;
mod names;
mod overlay;
mod proposer;
mod read_latency;
mod reader;
mod recent;
mod replica;
mod report;
mod rules;
mod store;
mod sweep;
mod transfer;
mod under_replicated;
mod values;
mod versions;
mod write_batch;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::directory::copy::{
    MetadataAnswer, MetadataQuestion, TemperatureAnswer, TemperatureQuestion,
};
use meetpoint_proto::directory::sync::{Question, SyncResponse};
use meetpoint_proto::directory::{Accepted, BlockId, Metadata};
use meetpoint_proto::{ClusterName, NodeId};
use meetpoint_raft_types::Replication;
use tokio::task::spawn_blocking;

use crate::command::Action;
pub use crate::error::{BatchError, DirectoryError, QuestionError};
use crate::proposer::Proposer;
pub use crate::replica::Replica;
pub use crate::report::RawBatch;
use crate::report::Report;
use crate::store::{MIN_FREE_BYTES, MIN_FREE_BYTES_FOR_TIDY, Store, check_free_space};
use crate::writer::Writer;

/// The settings of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// A block's temperature halves after this time without use.
    pub half_life: Duration,
    /// The number of nodes that should have a block, unless its metadata says otherwise. After a change, opening reads all blocks.
    pub redundancy: u32,
    /// Memory for recently read and written data.
    pub cache_bytes: u64,
    /// A node that is absent for this long should have its locations removed by [`Directory::forget`].
    pub forget_after: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            half_life: Duration::from_secs(60 * 60),
            redundancy: 3,
            cache_bytes: 64 << 20,
            forget_after: Duration::from_secs(7 * 24 * 60 * 60),
        }
    }
}

/// A block with its holders, metadata and temperature.
#[derive(Debug, Clone, PartialEq)]
pub struct Block {
    /// The block's id.
    pub id: BlockId,
    /// The nodes that have the block, the earliest holder first.
    pub holders: Vec<Holder>,
    /// The metadata that nodes have reported.
    pub metadata: Option<Metadata>,
    /// The number of uses, halved with each half-life.
    pub temperature: f64,
}

/// A node that has a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holder {
    /// The node's id.
    pub node: NodeId,
    /// Since when the node has the block: the timestamp of its batch, in milliseconds since 1970.
    pub since_ms: u64,
}

/// An under-replicated block: fewer present nodes have it than should.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    /// The block's id.
    pub id: BlockId,
    /// The present nodes that have it.
    pub holders: Vec<NodeId>,
    /// The number of nodes that should have the block.
    pub wanted: u32,
}

/// The counts of blocks and locations of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Totals {
    /// Blocks that at least one node has.
    pub blocks: u64,
    /// The sum over all nodes of the blocks that each has.
    pub locations: u64,
    /// How many blocks each node has.
    pub nodes: BTreeMap<NodeId, u64>,
}

/// The role of a server, which decides how its writes are stored.
pub enum Role {
    /// The only server applies them directly.
    Single,
    /// The leader of several servers proposes them to their group.
    Leader(Arc<dyn Replication>),
    /// A server without a leader refuses them.
    Leaderless,
}

/// The directory of all clusters of a server. Clones are handles to the same directory.
#[derive(Clone)]
pub struct Directory {
    inner: Arc<Proposer>,
}

impl Directory {
    /// The directory in a server's copy. The first use opens it, which replays the last writes and may take seconds.
    #[must_use]
    pub fn new(replica: Replica, role: Role) -> Self {
        Self { inner: Arc::new(Proposer::new(replica, role)) }
    }

    /// Opens or creates a directory that no other server shares, at once. It closes when the last clone is dropped.
    ///
    /// # Errors
    /// If the folder is in use, or can't be read or written.
    pub fn open(folder: &Path, settings: Settings) -> Result<Self, DirectoryError> {
        let writer = Writer::start(Store::open(folder, settings.clone())?)?;
        Ok(Self::new(Replica::with(folder, settings, writer.into()), Role::Single))
    }

    /// Waits until reads show all acknowledged writes. Without a leader or a founded group, they show this server's copy as it is.
    ///
    /// # Errors
    /// [`DirectoryError::Unavailable`]
    pub async fn catch_up(&self) -> Result<&Self, DirectoryError> {
        let Role::Leader(group) = &self.inner.role else { return Ok(self) };
        match group.catch_up().await {
            Err(error) if error.kind() != ErrorKind::Unsupported => {
                Err(DirectoryError::Unavailable(error.to_string()))
            }
            _ => Ok(self),
        }
    }

    /// Whether [`Self::tidy`] and [`Self::forget`] should be called: the store is open, and this server may write.
    pub async fn needs_upkeep(&self) -> bool {
        !matches!(self.inner.role, Role::Leaderless) && self.inner.replica.is_open().await
    }

    /// Applies a node's batch, which is durable when this returns. Invalid updates are reported by their index, and the others are applied.
    ///
    /// # Errors
    /// If the batch as a whole is rejected.
    pub async fn apply(
        &self,
        cluster: &ClusterName,
        node: NodeId,
        now_ms: u64,
        batch: RawBatch,
    ) -> Result<Accepted, DirectoryError> {
        let cluster = cluster.clone();
        let folder = self.inner.replica.0.folder.clone();
        let (report, accepted) = blocking(move || {
            let parsed = Report::read(cluster, node, now_ms, &batch)?;
            check_free_space(&folder, MIN_FREE_BYTES)?;
            Ok(parsed)
        })
        .await?;
        // The id of a batch without valid updates is not recorded, so the node can send a corrected batch under it.
        let repeated = !report.changes.is_empty() && self.inner.report(report).await?;
        Ok(if repeated { Accepted { repeated, ..Accepted::default() } } else { accepted })
    }

    /// Looks up a block. `None` if no node has it and it has no metadata, or if it has expired.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn block(
        &self,
        cluster: &ClusterName,
        id: &BlockId,
        now_ms: u64,
    ) -> Result<Option<Block>, DirectoryError> {
        let timed = move |store: &Store, cluster: &ClusterName, id: &BlockId| {
            let began = Instant::now();
            let block = reader::block(store, cluster, id, now_ms);
            store.read_latency.record(began, Instant::now());
            block
        };
        match self.inner.replica.existing().await?.get() {
            None => return Ok(None),
            Some(writer) if writer.store.read_latency.expects_fast_read(Instant::now()) => {
                return timed(&writer.store, cluster, id);
            }
            Some(_) => {}
        }
        let id = id.clone();
        self.read(cluster, move |store, cluster| timed(store, cluster, &id)).await
    }

    /// The settings that the directory was opened with.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.inner.replica.0.settings
    }

    /// The clusters whose nodes have reported, in any order.
    ///
    /// # Errors
    /// If the store can't be opened.
    pub async fn clusters(&self) -> Result<Vec<ClusterName>, DirectoryError> {
        let access = self.inner.replica.existing().await?;
        let Some(writer) = access.get() else { return Ok(Vec::new()) };
        Ok(writer.store.names().clusters().map(|cluster| cluster.name.clone()).collect())
    }

    /// Returns the differences between the blocks that a node has and those recorded for it. Takes time for each of these.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn compare(
        &self,
        cluster: &ClusterName,
        node: NodeId,
        question: Question,
    ) -> Result<SyncResponse, DirectoryError> {
        self.read(cluster, move |store, cluster| reader::compare(store, cluster, node, question)).await
    }

    /// Returns the changes of metadata, for a program that keeps a copy. Comparing ranges takes time for each block in them.
    ///
    /// # Errors
    /// [`DirectoryError::Question`], or if the store can't be read.
    pub async fn changed_metadata(
        &self,
        cluster: &ClusterName,
        question: MetadataQuestion,
    ) -> Result<MetadataAnswer, DirectoryError> {
        let cluster = cluster.clone();
        self.inner.replica.read(move |store| changes::metadata(store, &cluster, &question)).await
    }

    /// Returns the blocks that were used, for a program that keeps a copy.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn changed_temperatures(
        &self,
        cluster: &ClusterName,
        question: TemperatureQuestion,
        now_ms: u64,
    ) -> Result<TemperatureAnswer, DirectoryError> {
        let cluster = cluster.clone();
        let half_life = self.settings().half_life;
        self.inner
            .replica
            .read(move |store| changes::temperatures(store, half_life, &cluster, &question, now_ms))
            .await
    }

    /// Blocks, locations, and blocks of each node; from counters, not from a scan.
    ///
    /// # Errors
    /// If the store can't be opened.
    pub async fn totals(&self, cluster: &ClusterName) -> Result<Totals, DirectoryError> {
        let access = self.inner.replica.existing().await?;
        Ok(access.get().map(|writer| reader::totals(&writer.store, cluster)).unwrap_or_default())
    }

    /// Blocks with fewer holders among the `present` nodes than they should have, `limit` at most, in a stable order after
    /// `after`. A block that no node has is not among them. Takes time for each block that an absent node has.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn missing(
        &self,
        cluster: &ClusterName,
        present: BTreeSet<NodeId>,
        after: Option<BlockId>,
        limit: usize,
    ) -> Result<Vec<Missing>, DirectoryError> {
        self.read(cluster, move |store, cluster| {
            reader::missing(store, cluster, &present, after.as_ref(), limit)
        })
        .await
    }

    /// Forgets the locations of a node, and returns how many there were. For nodes that were removed, or away for longer than
    /// [`Settings::forget_after`].
    ///
    /// # Errors
    /// If the store can't be written. Some locations may be forgotten then.
    pub async fn forget(&self, cluster: &ClusterName, node: NodeId) -> Result<u64, DirectoryError> {
        self.sweep(|last| Action::Forget { cluster: cluster.clone(), node, last }).await
    }

    /// Removes expired blocks, old batch ids, and the remains of blocks without holders. Call it about once a minute.
    ///
    /// # Errors
    /// If the store can't be written. The next call goes on.
    pub async fn tidy(&self, now_ms: u64) -> Result<(), DirectoryError> {
        self.sweep(|last| Action::TidyDue { now_ms, last }).await?;
        self.sweep(|last| Action::TidyBatches { now_ms, last }).await?;
        Ok(())
    }

    /// Repeats a step of a sweep until it has come to the end. Returns how many locations were forgotten.
    async fn sweep(&self, step: impl Fn(Option<Vec<u8>>) -> Action) -> Result<u64, DirectoryError> {
        let mut locations = 0;
        let mut last = None;
        loop {
            let folder = self.inner.replica.0.folder.clone();
            blocking(move || check_free_space(&folder, MIN_FREE_BYTES_FOR_TIDY)).await?;
            let done = self.inner.submit(step(last)).await?;
            locations += done.locations;
            match done.last {
                Some(key) => last = Some(key),
                None => return Ok(locations),
            }
        }
    }

    /// Reads on a blocking thread. A store without files gives the default.
    async fn read<T: Default + Send + 'static>(
        &self,
        cluster: &ClusterName,
        read: impl FnOnce(&Store, &ClusterName) -> Result<T, DirectoryError> + Send + 'static,
    ) -> Result<T, DirectoryError> {
        let cluster = cluster.clone();
        let replica = &self.inner.replica;
        replica.read(move |store| store.map_or_else(|| Ok(T::default()), |store| read(store, &cluster))).await
    }
}

/// Runs work that may block on the disk or take milliseconds on a blocking thread, so that it does not delay connections.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, DirectoryError> + Send + 'static,
) -> Result<T, DirectoryError> {
    spawn_blocking(work).await.map_err(|_| DirectoryError::Stopped)?
}
