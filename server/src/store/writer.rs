//! The single task that writes to the registry, using group commit.
//!
//! The task collects all queued use cases (write operations from the service layer) and runs each
//! one in its own savepoint within a single `BEGIN IMMEDIATE` transaction. Callers get their
//! responses after the commit. The next batch accumulates while a commit is waiting for the disk,
//! so join throughput is not limited by the rate of disk syncs. If a use case fails, only its
//! savepoint is rolled back. If the commit fails, the whole batch is rolled back and every caller
//! gets an error.
//!
//! If a use case changes rows that the server caches or reacts to (see [`Tx`]), the changes are
//! passed to the commit subscriber ([`super::Store::follow`]) in commit order. The caller gets its
//! response once the subscriber has applied the changes. The subscriber applies them even if the
//! caller has stopped waiting.
//!
//! With replicated servers, a majority of the servers must store the batch's changeset before it is
//! committed (see [`Replicas`]).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_raft_types::Agreed;
use parking_lot::Mutex;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, SqliteConnection};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::task::TaskTracker;
use tracing::{error, info, warn};

use super::changeset::{self, Capture, Changeset};
use super::{Rows, StoreError, Tx};
use crate::telemetry::metrics::instruments::{SqliteOp, SqliteTimes};

/// The maximum number of use cases in one transaction.
const MAX_JOBS_PER_COMMIT: usize = 64;
/// A batch takes no further use case after this time, because its first use case waits for its last.
const MAX_BATCH_DURATION: Duration = Duration::from_millis(2);
/// The length of the queue: two seconds' worth on a slow disk. Further callers get [`StoreError::Busy`].
const MAX_WAITING_JOBS: usize = 4096;
/// The maximum number of commits that wait for the subscriber. They are an operator's, so there are few.
const MAX_WAITING_COMMITS: usize = 256;

type Work<T, E> = Result<T, E>;

/// The other servers that have this registry.
pub(crate) trait Replicas: Send + Sync {
    /// Files that all servers share, and that have changed since the last call.
    fn changed_files(&self) -> Vec<(&'static str, Vec<u8>)>;
    /// Waits until a majority has a change.
    fn agree(&self, changeset: Changeset) -> BoxFuture<'_, Result<Agreed, StoreError>>;
}

/// A use case, together with the channel for its answer.
pub(crate) trait Job: Send {
    /// Runs the use case; true if its effects are to be kept.
    fn run<'c>(&'c mut self, tx: &'c mut Tx) -> BoxFuture<'c, bool>;
    /// Whether the use case itself has returned an error.
    fn has_failed(&self) -> bool;
    /// Sends the use case's own result, or the failure that rolled back its batch.
    fn answer(self: Box<Self>, failure: Option<StoreError>);
}

struct Task<F, T, E> {
    work: Option<F>,
    result: Option<Work<T, E>>,
    reply: Option<oneshot::Sender<Work<T, E>>>,
}

impl<F, T, E> Job for Task<F, T, E>
where
    F: for<'c> FnOnce(&'c mut Tx) -> BoxFuture<'c, Work<T, E>> + Send,
    T: Send,
    E: From<StoreError> + std::fmt::Display + Send,
{
    fn run<'c>(&'c mut self, tx: &'c mut Tx) -> BoxFuture<'c, bool> {
        Box::pin(async move {
            let Some(work) = self.work.take() else { return false };
            let result = work(tx).await;
            let keep = result.is_ok();
            self.result = Some(result);
            keep
        })
    }

    fn has_failed(&self) -> bool {
        matches!(self.result, Some(Err(_)))
    }

    fn answer(mut self: Box<Self>, failure: Option<StoreError>) {
        let result = match (self.result.take(), failure) {
            // The failure also replaces the use case's own error, which another use case of the rolled-back batch may have caused.
            (_, Some(failure)) => Err(failure.into()),
            (Some(result), None) => result,
            (None, None) => Err(StoreError::Closed.into()),
        };
        match (self.reply.take(), result) {
            // The caller may be gone; the write stands.
            (Some(reply), result) => drop(reply.send(result)),
            (None, Err(error)) => warn!(%error, "background registry update failed"),
            (None, Ok(_)) => {}
        }
    }
}

/// A committed use case that is answered after the subscriber has processed its rows.
pub(crate) struct Commit {
    /// The rows that the use case has changed.
    pub(crate) rows: Vec<Rows>,
    job: Box<dyn Job>,
}

impl Commit {
    /// Sends the use case's result to its caller.
    pub(crate) fn answer(self) {
        self.job.answer(None);
    }
}

/// The channel to the subscriber of commits, if there is one.
type Subscriber = Arc<Mutex<Option<mpsc::Sender<Commit>>>>;

/// Hands use cases to the writer task.
#[derive(Clone)]
pub(super) struct Writer {
    queue: mpsc::Sender<Box<dyn Job>>,
    subscriber: Subscriber,
}

impl Writer {
    pub(super) fn follow(&self) -> mpsc::Receiver<Commit> {
        let (sender, commits) = mpsc::channel(MAX_WAITING_COMMITS);
        *self.subscriber.lock() = Some(sender);
        commits
    }

    pub(super) async fn run<T, E, F>(&self, work: F) -> Work<T, E>
    where
        F: for<'c> FnOnce(&'c mut Tx) -> BoxFuture<'c, Work<T, E>> + Send + 'static,
        T: Send + 'static,
        E: From<StoreError> + std::fmt::Display + Send + 'static,
    {
        let (reply, answer) = oneshot::channel();
        self.enqueue(Box::new(Task { work: Some(work), result: None, reply: Some(reply) }))?;
        answer.await.unwrap_or_else(|_| Err(StoreError::Closed.into()))
    }

    /// Queues a use case without waiting for it. False if it could not be queued.
    pub(super) fn post<T, E, F>(&self, work: F) -> bool
    where
        F: for<'c> FnOnce(&'c mut Tx) -> BoxFuture<'c, Work<T, E>> + Send + 'static,
        T: Send + 'static,
        E: From<StoreError> + std::fmt::Display + Send + 'static,
    {
        let task = Task { work: Some(work), result: None, reply: None };
        self.enqueue(Box::new(task)).is_ok()
    }

    pub(super) fn enqueue(&self, job: Box<dyn Job>) -> Result<(), StoreError> {
        self.queue.try_send(job).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => StoreError::Busy,
            mpsc::error::TrySendError::Closed(_) => StoreError::Closed,
        })
    }
}

/// Resolves when the writer has committed its last batch and closed the database.
pub(crate) type Ended = oneshot::Receiver<()>;

pub(super) fn start(
    conn: SqliteConnection,
    options: SqliteConnectOptions,
    times: SqliteTimes,
    tasks: &TaskTracker,
    replicas: Option<Arc<dyn Replicas>>,
) -> (Writer, Ended) {
    let (queue, jobs) = mpsc::channel(MAX_WAITING_JOBS);
    let (ended, when_ended) = oneshot::channel();
    let subscriber = Subscriber::default();
    let writing = Loop {
        tx: Some(Tx::new(conn)),
        options,
        jobs,
        times,
        subscriber: Arc::clone(&subscriber),
        replicas,
        capture: None,
    };
    tasks.spawn(async move {
        writing.run().await;
        // The receiver may be gone.
        let _ = ended.send(());
    });
    (Writer { queue, subscriber }, when_ended)
}

struct Loop {
    tx: Option<Tx>,
    options: SqliteConnectOptions,
    jobs: mpsc::Receiver<Box<dyn Job>>,
    times: SqliteTimes,
    subscriber: Subscriber,
    replicas: Option<Arc<dyn Replicas>>,
    /// The triggers on the present connection; `None` if there are no other servers.
    capture: Option<Capture>,
}

/// A use case of a batch that has run.
struct Done {
    job: Box<dyn Job>,
    /// The changed rows for the subscriber, or the error that rolled the use case back after all.
    rows: Result<Vec<Rows>, StoreError>,
}

impl Loop {
    async fn run(mut self) {
        while let Some(first) = self.jobs.recv().await {
            let mut batch = Vec::with_capacity(MAX_JOBS_PER_COMMIT);
            let outcome = self.batch(first, &mut batch).await;
            if let Err(failure) = &outcome {
                let jobs = batch.len();
                if matches!(failure, StoreError::NotLeading | StoreError::NoLeader) {
                    info!(error = %failure, jobs, "write batch interrupted by loss of leadership");
                } else {
                    error!(error = %failure, jobs, "write batch failed and was rolled back");
                }
                self.recover().await;
            }
            let failure = outcome.err();
            for (at, done) in batch.into_iter().enumerate() {
                // The first use case has not seen the effects of others, so its own error stands.
                let failure = failure.clone().filter(|_| at > 0 || !done.job.has_failed());
                if !self.answer(done, failure).await {
                    error!("commit publisher has stopped; closing the registry");
                    return;
                }
            }
        }
        if let Some(tx) = self.tx.take() {
            finish(tx.into_inner()).await;
        }
    }

    /// Answers a use case, or hands it to the subscriber, which answers it. False if the subscriber is gone.
    async fn answer(&self, done: Done, failure: Option<StoreError>) -> bool {
        let Done { job, rows } = done;
        let rows = match (failure, rows) {
            (Some(failure), _) | (None, Err(failure)) => {
                job.answer(Some(failure));
                return true;
            }
            (None, Ok(rows)) => rows,
        };
        let commit = Commit { rows, job };
        if commit.rows.is_empty() {
            commit.answer();
            return true;
        }
        let subscriber = self.subscriber.lock().clone();
        match subscriber {
            Some(subscriber) => subscriber.send(commit).await.is_ok(),
            // The server is still starting, and reads the registry when that is done.
            None => {
                commit.answer();
                true
            }
        }
    }

    /// Runs use cases until the batch is full, its time is over, or none waits. All use cases that were taken are in `done`, whatever the
    /// outcome.
    async fn batch(&mut self, first: Box<dyn Job>, done: &mut Vec<Done>) -> Result<(), StoreError> {
        done.push(first.into());
        let deadline = Instant::now() + MAX_BATCH_DURATION;
        let tx = match &mut self.tx {
            Some(tx) => tx,
            None => self.tx.insert(Tx::new(self.options.connect().await?)),
        };
        if self.replicas.is_some() && self.capture.is_none() {
            self.capture = Some(Capture::install(tx).await?);
        }
        execute(tx, "BEGIN IMMEDIATE; SAVEPOINT use_case").await?;
        loop {
            let begun = Instant::now();
            let is_kept = match done.last_mut() {
                Some(done) => done.run(tx).await,
                None => true,
            };
            self.times.note(SqliteOp::Write, begun.elapsed());
            if !is_kept {
                execute(tx, "ROLLBACK TO use_case").await?;
            }
            if done.len() >= MAX_JOBS_PER_COMMIT || Instant::now() >= deadline {
                break;
            }
            match self.jobs.try_recv() {
                Ok(job) => done.push(job.into()),
                Err(_) => break,
            }
            execute(tx, "RELEASE use_case; SAVEPOINT use_case").await?;
        }
        let agreed = match (&self.replicas, &self.capture) {
            (Some(replicas), Some(capture)) => agree(tx, &**replicas, capture).await?,
            _ => None,
        };
        // `COMMIT` also releases the remaining savepoints.
        let begun = Instant::now();
        let committed = execute(tx, "COMMIT").await;
        self.times.note(SqliteOp::Commit, begun.elapsed());
        let Some(Agreed { committed: told, .. }) = agreed else { return committed };
        // The receiver is gone if this server is shutting down.
        let _ = told.send(committed.is_ok());
        // The other servers have the change even if the local commit failed.
        committed.map_err(|_| StoreError::NotLeading)
    }

    /// After a failed batch: a connection that can't even roll back is replaced with the next batch.
    async fn recover(&mut self) {
        let Some(mut tx) = self.tx.take() else { return };
        let capture = self.capture.take();
        tx.forget_changes();
        // SQLite has rolled back by itself after some errors; then this one fails, harmlessly.
        let _ = execute(&mut tx, "ROLLBACK").await;
        if execute(&mut tx, "SELECT 1").await.is_ok() {
            (self.tx, self.capture) = (Some(tx), capture);
        }
    }
}

/// Waits until a majority has stored the changeset of the open transaction. `None` if the transaction changes nothing.
async fn agree(
    tx: &mut Tx,
    replicas: &dyn Replicas,
    capture: &Capture,
) -> Result<Option<Agreed>, StoreError> {
    for (name, content) in replicas.changed_files() {
        changeset::write_file(tx, name, &content).await?;
    }
    let changeset = capture.take(tx).await?;
    if changeset.is_empty() {
        return Ok(None);
    }
    let agreed = replicas.agree(changeset).await?;
    changeset::set_applied(tx, &agreed.position).await?;
    Ok(Some(agreed))
}

impl From<Box<dyn Job>> for Done {
    fn from(job: Box<dyn Job>) -> Self {
        Self { job, rows: Ok(Vec::new()) }
    }
}

impl Done {
    /// Runs the use case, and reads the rows that it has changed; true if its effects are to be kept.
    async fn run(&mut self, tx: &mut Tx) -> bool {
        if !self.job.run(tx).await {
            tx.forget_changes();
            return false;
        }
        self.rows = tx.take_rows().await;
        self.rows.is_ok()
    }
}

async fn execute(conn: &mut SqliteConnection, sql: &'static str) -> Result<(), StoreError> {
    sqlx::query(sql).execute(conn).await?;
    Ok(())
}

/// Checkpoints the write-ahead log, so that a copy of the one file is a copy of everything.
async fn finish(mut conn: SqliteConnection) {
    if let Err(error) = execute(&mut conn, "PRAGMA wal_checkpoint(TRUNCATE)").await {
        warn!(%error, "final WAL checkpoint failed; the WAL file is kept, so no data is lost");
    }
    if let Err(error) = conn.close().await {
        warn!(%error, "failed to close the registry cleanly");
    }
}
