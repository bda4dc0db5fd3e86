//! One task writes.
//!
//! It takes the use cases that wait, each in a savepoint of its own inside one `BEGIN IMMEDIATE`,
//! commits, and only then answers. While a commit waits for the disk the next batch gathers, so the
//! number of joins a second does not depend on the number of syncs. A use case that fails is undone
//! alone; a failed commit undoes, and tells, all of its batch.
//!
//! A use case that has changed rows of which others have to hear ([`Tx`]) is handed to whoever follows the commits
//! ([`super::Store::follow`]), in their order, and is answered when these rows are in force. So it makes no
//! difference whether somebody still waits for the answer.
//!
//! If several servers have this registry, a majority of them has to have what a batch leaves behind before its commit
//! ([`Replicas`]).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, SqliteConnection};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::task::TaskTracker;
use tracing::{error, warn};

use super::image::{self, Capture, Image};
use super::{Rows, StoreError, Tx};
use crate::metrics::instruments::{SqliteOp, SqliteTimes};

/// Use cases in one transaction.
const MAX_JOBS_PER_COMMIT: usize = 64;
/// A batch takes no further use case after this time: the first of it waits for the last.
const BATCH_TIME: Duration = Duration::from_millis(2);
/// Use cases that wait. Two seconds' worth on a slow disk; beyond it the caller is told so.
const MAX_WAITING_JOBS: usize = 4096;
/// Committed use cases that wait to be told to others. They are an operator's, so there are few.
const MAX_WAITING_COMMITS: usize = 256;

type Work<T, E> = Result<T, E>;

/// The other servers that have this registry.
pub(crate) trait Replicas: Send + Sync {
    /// Files that all servers share, and that have changed since the last call.
    fn changed_files(&self) -> Vec<(&'static str, Vec<u8>)>;
    /// Waits until a majority has a change.
    fn agree(&self, image: Image) -> BoxFuture<'_, Result<Agreed, StoreError>>;
}

/// A change that a majority has, so it can't be undone.
#[derive(Debug)]
pub(crate) struct Agreed {
    /// Its place among all changes.
    pub(crate) place: Vec<u8>,
    /// To be told whether it is committed here.
    pub(crate) committed: oneshot::Sender<bool>,
}

/// A use case with its answer's way back.
pub(crate) trait Job: Send {
    /// Runs; true if its effects are to be kept.
    fn run<'c>(&'c mut self, tx: &'c mut Tx) -> BoxFuture<'c, bool>;
    /// It has failed by itself.
    fn has_failed(&self) -> bool;
    /// Sends the answer: its own, or why the batch was undone.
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
            // Also instead of an error of its own: what it has found may be the work of another use case that was undone with it.
            (_, Some(failure)) => Err(failure.into()),
            (Some(result), None) => result,
            (None, None) => Err(StoreError::Closed.into()),
        };
        match (self.reply.take(), result) {
            // Whoever asked may have gone away; the write stands.
            (Some(reply), result) => drop(reply.send(result)),
            (None, Err(error)) => warn!(%error, "a registry update was lost"),
            (None, Ok(_)) => {}
        }
    }
}

/// A use case that is committed, and that others have to hear of before it is answered.
pub(crate) struct Commit {
    /// What it has changed.
    pub(crate) rows: Vec<Rows>,
    job: Box<dyn Job>,
}

impl Commit {
    /// Tells whoever asked for it that it is done.
    pub(crate) fn answer(self) {
        self.job.answer(None);
    }
}

/// Who follows the commits.
type Follower = Arc<Mutex<Option<mpsc::Sender<Commit>>>>;

/// Hands use cases to the writer task.
#[derive(Clone)]
pub(super) struct Writer {
    queue: mpsc::Sender<Box<dyn Job>>,
    follower: Follower,
}

impl Writer {
    pub(super) fn follow(&self) -> mpsc::Receiver<Commit> {
        let (sender, commits) = mpsc::channel(MAX_WAITING_COMMITS);
        *self.follower.lock() = Some(sender);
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

    /// False if there was no place for it.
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
    let follower = Follower::default();
    let writing = Loop {
        tx: Some(Tx::new(conn)),
        options,
        jobs,
        times,
        follower: Arc::clone(&follower),
        replicas,
        capture: None,
    };
    tasks.spawn(async move {
        writing.run().await;
        // Nobody may wait for it.
        let _ = ended.send(());
    });
    (Writer { queue, follower }, when_ended)
}

struct Loop {
    tx: Option<Tx>,
    options: SqliteConnectOptions,
    jobs: mpsc::Receiver<Box<dyn Job>>,
    times: SqliteTimes,
    follower: Follower,
    replicas: Option<Arc<dyn Replicas>>,
    /// Belongs to the connection; `None` if there are no other servers.
    capture: Option<Capture>,
}

/// A use case of a batch that has run.
struct Done {
    job: Box<dyn Job>,
    /// What others have to hear of, or why the use case was undone after all.
    rows: Result<Vec<Rows>, StoreError>,
}

impl Loop {
    async fn run(mut self) {
        while let Some(first) = self.jobs.recv().await {
            let mut batch = Vec::with_capacity(MAX_JOBS_PER_COMMIT);
            let outcome = self.batch(first, &mut batch).await;
            if let Err(failure) = &outcome {
                error!(error = %failure, jobs = batch.len(), "a batch of writes failed, nothing of it was stored");
                self.recover().await;
            }
            let failure = outcome.err();
            for (at, done) in batch.into_iter().enumerate() {
                // The first one has not seen what others did, so an error of its own stands.
                let failure = failure.clone().filter(|_| at > 0 || !done.job.has_failed());
                if !self.answer(done, failure).await {
                    error!("nobody follows the commits any more; the registry is closed");
                    return;
                }
            }
        }
        if let Some(tx) = self.tx.take() {
            finish(tx.into_inner()).await;
        }
    }

    /// Answers a use case, or has it answered when others have heard of it. False if they no longer listen.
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
        let follower = self.follower.lock().clone();
        match follower {
            Some(follower) => follower.send(commit).await.is_ok(),
            // The server is being put together: what is in the registry is read when that is done.
            None => {
                commit.answer();
                true
            }
        }
    }

    /// Runs use cases until the batch is full, its time is over, or none waits. What was taken is in
    /// `done`, whatever the outcome.
    async fn batch(&mut self, first: Box<dyn Job>, done: &mut Vec<Done>) -> Result<(), StoreError> {
        done.push(first.into());
        let deadline = Instant::now() + BATCH_TIME;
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
        // Releases what is left of the savepoints too.
        let begun = Instant::now();
        let committed = execute(tx, "COMMIT").await;
        self.times.note(SqliteOp::Commit, begun.elapsed());
        let Some(Agreed { committed: told, .. }) = agreed else { return committed };
        // Nobody listens if this server is ending.
        let _ = told.send(committed.is_ok());
        // The others have the change in any case.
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

/// Has the other servers take what the open transaction leaves behind. `None`: it changes nothing.
async fn agree(
    tx: &mut Tx,
    replicas: &dyn Replicas,
    capture: &Capture,
) -> Result<Option<Agreed>, StoreError> {
    for (name, content) in replicas.changed_files() {
        image::write_file(tx, name, &content).await?;
    }
    let image = capture.take(tx).await?;
    if image.is_empty() {
        return Ok(None);
    }
    let agreed = replicas.agree(image).await?;
    image::set_applied(tx, &agreed.place).await?;
    Ok(Some(agreed))
}

impl From<Box<dyn Job>> for Done {
    fn from(job: Box<dyn Job>) -> Self {
        Self { job, rows: Ok(Vec::new()) }
    }
}

impl Done {
    /// Runs the use case, and reads what it has changed; true if its effects are to be kept.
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

/// Folds the log into the database, so that a copy of the one file is a copy of everything.
async fn finish(mut conn: SqliteConnection) {
    if let Err(error) = execute(&mut conn, "PRAGMA wal_checkpoint(TRUNCATE)").await {
        warn!(%error, "the last checkpoint failed; the log is kept and nothing is lost");
    }
    if let Err(error) = conn.close().await {
        warn!(%error, "the registry did not close cleanly");
    }
}
