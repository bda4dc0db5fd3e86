//! The directory: which node has which block, and how hot each block is.
//!
//! This crate is the store and its rules; it has no HTTP and no sockets, and takes the time from its callers. The words are those of
//! [`meetpoint_proto::directory`].
//!
//! * [`Directory::apply`] takes a batch. `report` reads and checks it, `rules` says what it changes, `write_batch` collects changes,
//!   and `writer` is the thread that does both for all batches that wait. `commit` is the thread that makes them durable.
//! * [`Directory::block`], [`Directory::compare`], [`Directory::totals`] and [`Directory::missing`] read, in `reader`.
//! * [`Directory::changed_metadata`] and [`Directory::changed_temperatures`] are for programs that keep a copy: `versions` lists what has
//!   changed, and `changes` reads that.
//! * [`Directory::forget`] and [`Directory::tidy`] remove what is over, in `sweep`.
//! * A [`Replica`] is a copy on another server: `replica` and `followers` are its two ends, and `writes` what goes between them.
//! * `keys` has the layout of the store.
//!
//! # Rules
//!
//! * A batch that comes twice counts once. The store remembers the ids for a day, and refuses older batches.
//! * What the newest batch says of a location or of metadata counts, in whatever order batches come.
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

/// What an operator can choose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// After this time without use a block is half as hot.
    pub half_life: Duration,
    /// How many nodes should have a block whose metadata does not say it. If this changes, opening reads all blocks.
    pub redundancy: u32,
    /// Memory for what was read and written last.
    pub cache_bytes: u64,
    /// After this time away a node's locations are to be forgotten, by [`Directory::forget`].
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

/// What is known of a block.
#[derive(Debug, Clone, PartialEq)]
pub struct Block {
    /// Which.
    pub id: BlockId,
    /// Who has it; who has had it for longest comes first.
    pub holders: Vec<Holder>,
    /// What nodes have told of it.
    pub metadata: Option<Metadata>,
    /// Uses, of which half are left after each half-life.
    pub temperature: f64,
}

/// A node that has a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holder {
    /// Which.
    pub node: NodeId,
    /// Since when, by the time stamp of its batch, in milliseconds since 1970.
    pub since_ms: u64,
}

/// A block that too few nodes have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    /// Which.
    pub id: BlockId,
    /// The present nodes that have it.
    pub holders: Vec<NodeId>,
    /// How many should have it.
    pub wanted: u32,
}

/// What a cluster has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Totals {
    /// Blocks that at least one node has.
    pub blocks: u64,
    /// The sum over all nodes of the blocks that each has.
    pub locations: u64,
    /// How many blocks each node has.
    pub nodes: BTreeMap<NodeId, u64>,
}

/// The directory of all clusters of a server. A clone is another handle of the same one; with the last one it closes.
#[derive(Clone)]
pub struct Directory {
    inner: Arc<Inner>,
}

struct Inner {
    store: Arc<Store>,
    /// `None` only while it is dropped.
    jobs: Option<mpsc::Sender<Job>>,
    writer: Option<JoinHandle<()>>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.jobs = None;
        // It ends after at most the jobs that wait, and then the folder can be opened again. If it has panicked, it has said so.
        drop(self.writer.take().map(JoinHandle::join));
        self.store.followers.end();
    }
}

impl Directory {
    /// Opens the directory in a folder, which is made if it is missing. Reads the last writes again, so it may take seconds. The folder may have a
    /// [`Replica`], which is this server's own from now on.
    ///
    /// # Errors
    /// If the folder is in use, or can't be read or written.
    pub fn open(folder: &Path, settings: Settings, now_ms: u64) -> Result<Self, DirectoryError> {
        let store = Arc::new(Store::open_own(folder, settings, now_ms)?);
        let (jobs, writer) = writer::start(store.clone())?;
        let (jobs, writer) = (Some(jobs), Some(writer));
        Ok(Self { inner: Arc::new(Inner { store, jobs, writer }) })
    }

    /// Applies a node's batch. It is durable when this returns. Updates that can't be read are reported by their place, and the
    /// others count.
    ///
    /// # Errors
    /// If nothing of the batch counts.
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
            // Its id is free, so that the node can send the batch again when it is right.
            return Ok(report.accepted());
        }
        self.write(|reply| Job::Report(report, reply)).await
    }

    /// What is known of a block. `None` if no node has it and it has no metadata, or if it has expired.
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

    /// What it was opened with.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.inner.store.settings
    }

    /// The clusters whose nodes have reported, in any order.
    #[must_use]
    pub fn clusters(&self) -> Vec<ClusterName> {
        self.inner.store.names().clusters().map(|cluster| cluster.name.clone()).collect()
    }

    /// Tells what differs between the blocks that a node has and those that are known of it. Takes time for each of these.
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

    /// Tells a program that keeps a copy what has changed of the metadata. Comparing ranges takes time for each block in them.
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

    /// Tells a program that keeps a copy which blocks were used.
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

    /// Forgets expired blocks, old ids of batches, and what is left of blocks that nobody has. To be called once a minute or so.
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

    /// Has the writer do a job, and waits for its answer.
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

/// Does what may wait for the disk or take milliseconds beside the tasks that serve connections.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, DirectoryError> + Send + 'static,
) -> Result<T, DirectoryError> {
    spawn_blocking(work).await.map_err(|_| DirectoryError::Stopped)?
}
