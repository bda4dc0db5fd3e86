//! The directory: which node has which block, how hot each block is, and getting a block from whoever has it.
//!
//! A *block* is whatever an application gives an id: a file, a chunk, a model. The server keeps the directory; the blocks themselves go
//! from node to node. [`Node::directory`](crate::Node::directory) gives a [`Directory`].
//!
//! * `queue`, `journal`, `worker`: the application's updates, until the server has acknowledged them.
//! * `sync`: reports the changes made while the node was away.
//! * `client`: requests to the server that the node is connected to.
//! * `serve`, `fetch`, `links`, `part`: blocks between nodes, by a protocol of their own.
//! * `watch`: the blocks that too few nodes have.
//! * `work`: reports of this node's region and activity.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::directory::{Announcement, Heat, Held, MAX_FIELDS_LEN, Update};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

mod client;
mod copies;
mod error;
mod fetch;
mod journal;
mod links;
mod part;
mod queue;
mod serve;
mod sync;
mod watch;
mod work;
mod worker;

pub use client::{Block, Holder};
pub use error::{DirectoryError, FetchError};
pub use meetpoint_proto::directory::copy::{MetadataCopy, TemperatureCopy};
pub use meetpoint_proto::directory::rarity::RareBlock;
pub use meetpoint_proto::directory::{BlockId, BlockIdError, BlockTimeError, Metadata};
pub use serve::Content;
pub use sync::Synced;
pub use watch::{MissingBlocks, Rarity};

use crate::api::context::NodeContext;
use crate::api::dialer::Dialer;
use crate::clock;
use crate::tasks::Tasks;
use client::Client;
use journal::Journal;
use links::Links;
use queue::{BatchPolicy, MAX_BATCH_LEN, MAX_HEAT, Queue, len_in_batch};
use serve::Serving;
use work::Work;
use worker::{Worker, WorkerCommand};

/// The capacity of the worker's command channel. The update queue behind it has the effective limit.
const COMMAND_QUEUE: usize = 64;

/// The settings of a node's directory client. For [`Builder::directory`](crate::Builder::directory).
#[derive(Debug, Clone)]
#[must_use]
pub struct Settings {
    policy: BatchPolicy,
    patience: Duration,
    watch_interval: Duration,
    file: Option<PathBuf>,
    region: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        let second = Duration::from_secs(1);
        let policy = BatchPolicy { max_size: 500, interval: second, retry_attempts: 5, retry_delay: second };
        Self { policy, patience: 10 * second, watch_interval: 10 * second, file: None, region: None }
    }
}

impl Settings {
    /// Updates of a batch: 500 if not set, 1,000 at most. A full batch is sent at once.
    pub fn max_size(mut self, updates: usize) -> Self {
        self.policy.max_size = updates;
        self
    }

    /// The longest time for which updates are collected: 1 s if not set.
    pub fn interval(mut self, interval: Duration) -> Self {
        self.policy.interval = interval;
        self
    }

    /// How often a batch is retried after a server error: 5 times if not set. Then it is dropped, and [`Directory::flush`]
    /// reports the loss. An unreachable or overloaded server uses up no attempts: batches wait for it.
    pub fn retry_attempts(mut self, attempts: u32) -> Self {
        self.policy.retry_attempts = attempts;
        self
    }

    /// The delay before a batch is sent again: 1 s if not set. After each further error it is twice as long, up to a minute.
    pub fn retry_delay(mut self, delay: Duration) -> Self {
        self.policy.retry_delay = delay;
        self
    }

    /// How long [`Directory::fetch`] waits for the next 64 KiB of a block before it asks the next holder: 10 s if not set.
    pub fn patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    /// How often [`Directory::watch_missing`] asks the server: every 10 s if not set.
    pub fn watch_interval(mut self, interval: Duration) -> Self {
        self.watch_interval = interval;
        self
    }

    /// Where this node is, in the operator's words: 1 to 64 bytes. The [datacenter](crate::Builder::datacenter) if not set. Holders in the
    /// same region are asked before others.
    pub fn region(mut self, region: impl Into<String>) -> Self {
        self.region = Some(region.into());
        self
    }

    /// The file in which updates outlive a restart of the program until the server has acknowledged them. It is made if it is missing. Use
    /// it with [`Builder::key_file`](crate::Builder::key_file): a node with a new key is another holder.
    pub fn file(mut self, path: impl Into<PathBuf>) -> Self {
        self.file = Some(path.into());
        self
    }

    fn announcement(&self, node: &NodeContext) -> Announcement {
        let region = self.region.clone().or_else(|| node.datacenter.clone());
        Announcement { region, connected: true, ..Announcement::default() }
    }
}

/// The directory, as a node sees it. Cheap to clone; it does not keep the node running.
///
/// A cancelled query has no effect. A cancelled update may still be sent, and a cancelled `fetch` leaves a whole file or none.
#[derive(Debug, Clone)]
pub struct Directory(Arc<Inner>);

struct Inner {
    commands: mpsc::Sender<WorkerCommand>,
    client: Arc<Client>,
    dialer: Dialer,
    serving: Arc<Serving>,
    links: Arc<Links>,
    work: Arc<Work>,
    patience: Duration,
    policy: BatchPolicy,
    watch_interval: Duration,
    tasks: Tasks,
    cancel: CancellationToken,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Inner(of {})", self.dialer.id)
    }
}

impl Directory {
    /// Starts a client that has no file.
    pub(crate) fn with_defaults(node: &NodeContext) -> Self {
        let settings = Settings::default();
        Self::start(node, &settings, Queue::new(settings.policy, random_id()), None)
    }

    /// Checks the settings, and starts a client with the updates in its file.
    pub(crate) fn open(node: &NodeContext, settings: &Settings) -> Result<Self, DirectoryError> {
        settings.announcement(node).check()?;
        let mut queue = Queue::new(settings.policy, random_id());
        let mut journal = None;
        if let Some(path) = &settings.file {
            let opened = Journal::open(path);
            let (file, notes) =
                opened.map_err(|source| DirectoryError::File { path: path.clone(), source })?;
            notes.into_iter().for_each(|note| queue.restore(clock::now(), note));
            journal = Some(file);
        }
        Ok(Self::start(node, settings, queue, journal))
    }

    fn start(node: &NodeContext, settings: &Settings, queue: Queue, journal: Option<Journal>) -> Self {
        let dialer = node.dialer.clone();
        let client =
            Client::new(dialer.shared.server(), node.key.signing_key().clone(), node.cluster.clone());
        let (commands, command_queue) = mpsc::channel(COMMAND_QUEUE);
        let worker = Worker::new(queue, journal, Arc::clone(&client), command_queue);
        let tasks = dialer.tasks.new_group();
        let ended = dialer.commands.clone();
        tasks.spawn_essential("directory queue", worker.run(async move { ended.closed().await }));
        let work = Arc::new(Work::since(node.started));
        let about = settings.announcement(node);
        let reporting =
            work::report(Arc::clone(&work), Arc::clone(&client), Arc::clone(&dialer.shared), about);
        let ended = node.cancel.clone();
        tasks.spawn_isolated("directory report", async move {
            ended.run_until_cancelled(reporting).await;
        });
        let serving = Arc::new(Serving::new(Arc::clone(&work)));
        let Settings { patience, policy, watch_interval, .. } = *settings;
        Self(Arc::new(Inner {
            commands,
            client,
            dialer,
            serving,
            links: Arc::default(),
            work,
            patience,
            policy,
            watch_interval,
            tasks,
            cancel: node.cancel.clone(),
        }))
    }

    /// Waits until all updates are in the file. To be called only once the node has ended.
    pub(crate) async fn ended(&self) {
        self.0.tasks.wait().await;
    }

    /// Tells the directory that this node has a block. `metadata` replaces what is known of the block; `None` leaves it as it is.
    ///
    /// This and the other updates return at once: they are sent in batches. While 10,000 updates are pending, further calls wait
    /// for room.
    ///
    /// # Errors
    /// [`DirectoryError`], if it can't be sent.
    pub async fn announce(
        &self,
        id: &str,
        metadata: impl Into<Option<Metadata>> + Send,
    ) -> Result<(), DirectoryError> {
        let block_id: BlockId = id.parse()?;
        let mut updates = vec![Update::Location { block_id: block_id.clone(), data: Held { held: true } }];
        if let Some(metadata) = metadata.into() {
            metadata.check_times(client::unix_ms())?;
            let fields = serde_json::to_string(&metadata.fields).unwrap_or_default();
            let update = Update::Metadata { block_id, data: Box::new(metadata) };
            if fields.len() > MAX_FIELDS_LEN || len_in_batch(&update) > MAX_BATCH_LEN / 2 {
                return Err(DirectoryError::Metadata);
            }
            updates.push(update);
        }
        self.say(updates).await
    }

    /// Tells the directory that this node no longer has a block, and stops serving it.
    ///
    /// # Errors
    /// As [`Directory::announce`].
    pub async fn withdraw(&self, id: &str) -> Result<(), DirectoryError> {
        let block_id: BlockId = id.parse()?;
        self.0.serving.remove(&block_id);
        self.say(vec![Update::Location { block_id, data: Held { held: false } }]).await
    }

    /// Tells the directory that a block was used, so many times.
    ///
    /// # Errors
    /// As [`Directory::announce`].
    pub async fn touch(&self, id: &str, amount: f64) -> Result<(), DirectoryError> {
        let block_id = id.parse()?;
        if !(amount > 0.0 && amount <= MAX_HEAT) {
            return Err(DirectoryError::Amount(amount));
        }
        self.say(vec![Update::Temperature { block_id, data: Heat { amount } }]).await
    }

    /// Counts storage operations of the application, so that the operator sees them with those of [`Directory::serve`] and
    /// [`Directory::fetch`].
    pub fn count(&self, done: u64, failed: u64) {
        self.0.work.count(done, failed);
        self.0.work.used();
    }

    async fn say(&self, updates: Vec<Update>) -> Result<(), DirectoryError> {
        self.0.work.used();
        self.0.commands.send(WorkerCommand::Updates(updates)).await.map_err(|_| DirectoryError::NodeEnded)
    }

    /// Sends the collected updates now, and waits until the server has acknowledged all earlier updates.
    ///
    /// # Errors
    /// [`DirectoryError::Lost`] if the server did not take something since the last flush.
    pub async fn flush(&self) -> Result<(), DirectoryError> {
        let (reply, done) = oneshot::channel();
        self.0.commands.send(WorkerCommand::Flush(reply)).await.map_err(|_| DirectoryError::NodeEnded)?;
        done.await.map_err(|_| DirectoryError::NodeEnded)?
    }

    /// The directory's entry for a block; `None` if there is none.
    ///
    /// # Errors
    /// [`DirectoryError`]
    pub async fn lookup(&self, id: &str) -> Result<Option<Block>, DirectoryError> {
        let id = id.parse()?;
        if self.0.dialer.commands.is_closed() {
            return Err(DirectoryError::NodeEnded);
        }
        self.0.work.used();
        self.0.client.get(&id).await
    }

    /// The nodes that have a block and are present, the nearest first.
    ///
    /// # Errors
    /// [`DirectoryError`]
    pub async fn holders(&self, id: &str) -> Result<Vec<Holder>, DirectoryError> {
        Ok(self.lookup(id).await?.map(|block| block.holders).unwrap_or_default())
    }

    /// Sends a block to each node of the cluster that asks for it, until it is [withdrawn](Directory::withdraw) or the node ends. `open` is
    /// called for each of them, on a thread that may block. To be called within a runtime.
    ///
    /// Others only ask for what is [announced](Directory::announce).
    ///
    /// # Errors
    /// [`DirectoryError::Id`], and [`DirectoryError::Serve`] if the node runs too many protocols.
    pub fn serve(
        &self,
        id: &str,
        open: impl Fn() -> std::io::Result<Content> + Send + Sync + 'static,
    ) -> Result<(), DirectoryError> {
        let Inner { serving, dialer, tasks, cancel, .. } = &*self.0;
        let id = id.parse()?;
        self.0.work.used();
        serving.start(dialer, tasks, cancel)?;
        serving.add(id, Arc::new(open));
        Ok(())
    }

    /// Serves a file as a block, and announces it with its size and checksum.
    ///
    /// # Errors
    /// [`DirectoryError`]; [`DirectoryError::File`] among them if it can't be read.
    pub async fn share(&self, id: &str, file: impl AsRef<Path>) -> Result<(), DirectoryError> {
        let path = file.as_ref().to_owned();
        let metadata = part::describe(path.clone()).await;
        let metadata = metadata.map_err(|source| DirectoryError::File { path: path.clone(), source })?;
        self.serve(id, move || Content::file(&path))?;
        self.announce(id, metadata).await
    }

    /// Gets a block from the nearest node that has it, as a new file. Gives the node that has sent it.
    ///
    /// **When this returns, the file is whole:** it has the size and the SHA-256 that the directory has, and gets its name last. If a
    /// holder fails, is slow or sends something else, the next one is asked. Holders with a direct path come first, and the server's relay
    /// is used only if there is none. A block that was announced without a checksum is taken as it comes.
    ///
    /// # Errors
    /// [`FetchError`]. Then there is no file, or the one that was there before: none is ever replaced.
    pub async fn fetch(&self, id: &str, file: impl AsRef<Path> + Send) -> Result<Holder, FetchError> {
        let file = file.as_ref();
        part::check_absent(file).map_err(|source| FetchError::File { path: file.to_owned(), source })?;
        let block = self.lookup(id).await?.ok_or(FetchError::NoHolder)?;
        let outcome = fetch::fetch(&self.0, block, file).await;
        self.0.work.count(outcome.is_ok().into(), outcome.is_err().into());
        outcome
    }
}

/// A random number that no other run of a program has.
fn random_id() -> u128 {
    let mut bytes = [0; 16];
    // Without randomness the node would have no key, and would not have got here.
    let _ = getrandom::fill(&mut bytes);
    u128::from_ne_bytes(bytes)
}
