//! The writer thread. It executes one command after the other, while the previous one is being committed.

use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

use fjall::PersistMode;
use tokio::sync::{mpsc, oneshot};

use crate::command::{Action, Applied, Command};
use crate::commit::{Changes, Committer};
use crate::error::DirectoryError;
use crate::keys;
use crate::recent::Recent;
use crate::store::{Space, Store};
use crate::write_batch::WriteBatch;

/// Capacity of the writer's queue. Senders wait when it is full, which bounds memory.
const MAX_QUEUED_JOBS: usize = 4;

pub(crate) type Reply<T> = oneshot::Sender<Result<T, DirectoryError>>;

/// A job for the writer thread.
pub(crate) enum Job {
    Apply {
        position: Vec<u8>,
        command: Command,
        mode: PersistMode,
    },
    /// Makes all earlier jobs durable.
    Sync,
}

/// An open store with its threads. After it is dropped, the folder can be moved or opened again.
pub(crate) struct Writer {
    pub(crate) store: Arc<Store>,
    /// `None` only during drop.
    jobs: Option<mpsc::Sender<(Job, Reply<Applied>)>>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.jobs = None;
        // The thread ends after the queued jobs. A panic has already been printed.
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Writer {
    pub(crate) fn start(store: Store) -> Result<Self, DirectoryError> {
        let store = Arc::new(store);
        let (sender, mut jobs) = mpsc::channel(MAX_QUEUED_JOBS);
        let mut worker = Worker {
            store: Arc::clone(&store),
            committer: Committer::start(Arc::clone(&store))?,
            recent: Recent::new(store.settings.cache_bytes / 4),
            now_ms: store.time(keys::NOW)?,
        };
        let thread = Builder::new().name("directory".to_owned()).spawn(move || {
            while let Some((job, reply)) = jobs.blocking_recv() {
                worker.run(job, reply);
            }
        });
        Ok(Self { store, jobs: Some(sender), thread: Some(thread.map_err(|_| DirectoryError::Stopped)?) })
    }

    /// Submits a job, and waits for its result. A queued job is done even if its caller is gone.
    pub(crate) async fn run(&self, job: Job) -> Result<Applied, DirectoryError> {
        let (reply, answer) = oneshot::channel();
        let jobs = self.jobs.as_ref().ok_or(DirectoryError::Stopped)?;
        jobs.send((job, reply)).await.map_err(|_| DirectoryError::Stopped)?;
        answer.await.map_err(|_| DirectoryError::Stopped)?
    }
}

struct Worker {
    store: Arc<Store>,
    committer: Committer,
    recent: Recent,
    /// The value of [`keys::NOW`].
    now_ms: u64,
}

impl Worker {
    fn run(&mut self, job: Job, reply: Reply<Applied>) {
        let Job::Apply { position, command, mode } = job else {
            return drop(reply.send(self.sync()));
        };
        match self.build(&position, &command) {
            Ok((applied, changes)) => {
                self.committer
                    .begin(changes, mode, move |outcome| drop(reply.send(outcome.map(|()| applied))));
            }
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    fn sync(&mut self) -> Result<Applied, DirectoryError> {
        self.committer.settle()?;
        self.store.db.persist(PersistMode::SyncData)?;
        Ok(Applied::default())
    }

    fn build(&mut self, position: &[u8], command: &Command) -> Result<(Applied, Changes), DirectoryError> {
        if !matches!(command.action, Action::Reports(_)) {
            // A sweep scans lists, so the previous commit has to be in the store.
            self.committer.settle()?;
        }
        let before = self.committer.under_way()?;
        let mut write_batch = WriteBatch::new(&self.store, before, &mut self.recent, self.now_ms);
        let applied = write_batch.execute(command)?;
        write_batch.put(Space::Lists, keys::POSITION, position);
        let now_ms = write_batch.now_ms;
        let changes = write_batch.finish()?;
        self.now_ms = now_ms;
        Ok((applied, changes))
    }
}
