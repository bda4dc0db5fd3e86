//! The directory: which node has which block, and how hot each block is.
//!
//! This crate is the store and its rules; it has no HTTP and no sockets, and takes the time from its callers. The terms are
//! defined in [`meetpoint_proto::directory`].
//!
//! * [`Directory::apply`] takes a batch. `report` parses and validates it, `rules` decides its effects, and `write_batch`
//!   collects the changes. `writer` is the thread that does so for all queued batches, and `commit` the thread that makes them
//!   durable.
//! * [`Directory::block`], [`Directory::compare`], [`Directory::totals`] and [`Directory::missing`] read, in `reader`.
//! * [`Directory::changed_metadata`] and [`Directory::changed_temperatures`] are for programs that keep a copy: `versions`
//!   maintains the lists of changes, and `changes` reads them.
//! * [`Directory::forget`] and [`Directory::tidy`] remove obsolete data, in `sweep`.
//! * A [`Replica`] is a copy on another server: `followers` sends, `replica` receives, and `writes` is the format between them.
//! * `keys` has the layout of the store.
//!
//! # Rules
//!
//! * A batch that arrives twice is applied once. The store remembers the ids for a day, and refuses older batches.
//! * For a location or metadata the newest batch wins, in whatever order batches arrive.
//! * A block that no node has keeps its metadata and temperature for a day.

mod changes;
mod commit;
mod decay;
mod error;
mod followers;
mod keys;
mod locations;
mod names;
mod overlay;
mod read_latency;
mod reader;
mod recent;
mod replica;
mod report;
mod rules;
mod store;
mod sweep;
mod under_replicated;
mod values;
mod versions;
mod write_batch;
mod writer;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use fjall::Slice;
use meetpoint_proto::directory::copy::{
    MetadataAnswer, MetadataQuestion, TemperatureAnswer, TemperatureQuestion,
};
use meetpoint_proto::directory::sync::{Answer, Question};
use meetpoint_proto::directory::{Accepted, BlockId, Metadata};
use meetpoint_proto::{ClusterName, NodeId};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;

pub use crate::error::{BatchError, DirectoryError, QuestionError};
pub use crate::followers::{Commits, Comparison};
pub use crate::replica::Replica;
pub use crate::report::RawBatch;
use crate::report::Report;
use crate::store::Store;
use crate::sweep::Step;
use crate::write_batch::WriteBatch;
use crate::writer::{Job, Sweep};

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

/// The directory of all clusters of a server. Clones are handles to the same directory, which closes when the last one is dropped.
#[derive(Clone)]
pub struct Directory {
    inner: Arc<Inner>,
}

struct Inner {
    store: Arc<Store>,
    /// `None` only during drop.
    jobs: Option<mpsc::Sender<Job>>,
    writer: Option<JoinHandle<()>>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.jobs = None;
        // The writer ends after the queued jobs at the latest; then the folder can be opened again. A panic has already been printed.
        drop(self.writer.take().map(JoinHandle::join));
        self.store.followers.end();
    }
}

impl Directory {
    /// Opens the directory in a folder, which is created if it is missing. Replays the last writes, so it may take seconds. If
    /// the folder holds a [`Replica`], this server takes it over.
    ///
    /// # Errors
    /// If the folder is in use, or can't be read or written.
    pub fn open(folder: &Path, settings: Settings, now_ms: u64) -> Result<Self, DirectoryError> {
        let store = Arc::new(Store::open_own(folder, settings, now_ms)?);
        let (jobs, writer) = writer::start(store.clone())?;
        let (jobs, writer) = (Some(jobs), Some(writer));
        Ok(Self { inner: Arc::new(Inner { store, jobs, writer }) })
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
        let report = blocking(move || Ok(Report::read(cluster, node, now_ms, &batch)?)).await?;
        if report.changes.is_empty() {
            // The id is not recorded, so the node can send a corrected batch under it.
            return Ok(report.accepted());
        }
        self.write(|reply| Job::Report(report, reply)).await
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
        let store = &self.inner.store;
        if store.read_latency.expects_fast_read(Instant::now()) {
            return timed(store, cluster, id);
        }
        let (store, cluster, id) = (store.clone(), cluster.clone(), id.clone());
        blocking(move || timed(&store, &cluster, &id)).await
    }

    /// The settings that the directory was opened with.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.inner.store.settings
    }

    /// The clusters whose nodes have reported, in any order.
    #[must_use]
    pub fn clusters(&self) -> Vec<ClusterName> {
        self.inner.store.names().clusters().map(|cluster| cluster.name.clone()).collect()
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
    ) -> Result<Answer, DirectoryError> {
        let (store, cluster) = (self.inner.store.clone(), cluster.clone());
        blocking(move || reader::compare(&store, &cluster, node, question)).await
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
        let (store, cluster) = (self.inner.store.clone(), cluster.clone());
        blocking(move || changes::metadata(&store, &cluster, &question)).await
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
        let (store, cluster) = (self.inner.store.clone(), cluster.clone());
        blocking(move || changes::temperatures(&store, &cluster, &question, now_ms)).await
    }

    /// Blocks, locations, and blocks of each node; from counters, not from a scan.
    ///
    /// # Errors
    /// None today.
    pub async fn totals(&self, cluster: &ClusterName) -> Result<Totals, DirectoryError> {
        Ok(reader::totals(&self.inner.store, cluster))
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
        let (store, cluster) = (self.inner.store.clone(), cluster.clone());
        blocking(move || reader::missing(&store, &cluster, &present, after.as_ref(), limit)).await
    }

    /// Forgets the locations of a node, and returns how many there were. For nodes that were removed, or away for longer than
    /// [`Settings::forget_after`].
    ///
    /// # Errors
    /// If the store can't be written. Some locations may be forgotten then.
    pub async fn forget(&self, cluster: &ClusterName, node: NodeId) -> Result<u64, DirectoryError> {
        let cluster = cluster.clone();
        self.sweep(move |write_batch, last| write_batch.forget(&cluster, node, last)).await
    }

    /// Removes expired blocks, old batch ids, and the remains of blocks without holders. Call it about once a minute.
    ///
    /// # Errors
    /// If the store can't be written. The next call goes on.
    pub async fn tidy(&self, now_ms: u64) -> Result<(), DirectoryError> {
        self.sweep(move |write_batch, last| write_batch.tidy_due(now_ms, last)).await?;
        self.sweep(move |write_batch, last| write_batch.tidy_batches(now_ms, last)).await?;
        Ok(())
    }
}

impl Directory {
    /// Repeats a step of a sweep until it has come to the end. Returns how many locations were forgotten.
    async fn sweep(
        &self,
        step: impl Fn(&mut WriteBatch<'_>, Option<&Slice>) -> Result<Step, DirectoryError>
        + Clone
        + Send
        + 'static,
    ) -> Result<u64, DirectoryError> {
        let (mut locations, mut last) = (0, None);
        loop {
            let step = step.clone();
            let sweep: Sweep = Box::new(move |write_batch| step(write_batch, last.as_ref()));
            let done = self.write(|reply| Job::Sweep(sweep, reply)).await?;
            locations += done.locations;
            match done.last {
                Some(key) => last = Some(key),
                None => return Ok(locations),
            }
        }
    }

    /// Submits a job to the writer, and waits for its result.
    async fn write<T>(
        &self,
        job: impl FnOnce(oneshot::Sender<Result<T, DirectoryError>>) -> Job,
    ) -> Result<T, DirectoryError> {
        let (reply, answer) = oneshot::channel();
        let jobs = self.inner.jobs.as_ref().ok_or(DirectoryError::Stopped)?;
        jobs.send(job(reply)).await.map_err(|_| DirectoryError::Stopped)?;
        answer.await.map_err(|_| DirectoryError::Stopped)?
    }
}

/// Runs work that may block on the disk or take milliseconds on a blocking thread, so that it does not delay connections.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, DirectoryError> + Send + 'static,
) -> Result<T, DirectoryError> {
    spawn_blocking(work).await.map_err(|_| DirectoryError::Stopped)?
}
