//! The writer thread. It applies all queued batches and commits them as a group, because each commit waits for the disk.

use std::sync::Arc;
use std::thread;

use meetpoint_proto::directory::Accepted;
use tokio::sync::{mpsc, oneshot};

use crate::commit::{Changes, Committer};
use crate::error::DirectoryError;
use crate::keys;
use crate::recent::Recent;
use crate::report::Report;
use crate::store::{MIN_FREE_BYTES, MIN_FREE_BYTES_FOR_TIDY, Store};
use crate::sweep::Step;
use crate::write_batch::WriteBatch;

/// Capacity of the writer's queue. Senders wait when it is full, which bounds memory.
const MAX_QUEUED_JOBS: usize = 64;
/// The most changes in one group commit, so that none waits long for the others.
const MAX_GROUP_CHANGES: usize = 4_096;
/// Approximate limit of the metadata in one group commit: it is in memory several times until then.
const MAX_GROUP_METADATA_LEN: usize = 16 << 20;

type Reply<T> = oneshot::Sender<Result<T, DirectoryError>>;

/// A job for the writer thread, with the channel for its result.
pub(crate) enum Job {
    Report(Report, Reply<Accepted>),
    Sweep(Sweep, Reply<Step>),
}

/// A step of [`sweep`](crate::sweep). It reads lists of the store, so it is committed alone.
pub(crate) type Sweep = Box<dyn FnOnce(&mut WriteBatch<'_>) -> Result<Step, DirectoryError> + Send>;

/// Starts the thread. It ends when the sender is dropped.
pub(crate) fn start(
    store: Arc<Store>,
) -> Result<(mpsc::Sender<Job>, thread::JoinHandle<()>), DirectoryError> {
    let (sender, jobs) = mpsc::channel(MAX_QUEUED_JOBS);
    let now_ms = store.time(keys::NOW)?;
    let committer = Committer::start(Arc::clone(&store))?;
    let thread = thread::Builder::new().name("directory".to_owned());
    let thread = thread.spawn(move || run(&store, committer, now_ms, jobs));
    let thread = thread.map_err(|_| DirectoryError::Stopped)?;
    Ok((sender, thread))
}

struct Writer<'a> {
    store: &'a Store,
    committer: Committer,
    recent: Recent,
    /// The time that the most recent caller passed in.
    now_ms: u64,
}

fn run(store: &Store, committer: Committer, now_ms: u64, mut jobs: mpsc::Receiver<Job>) {
    let recent = Recent::new(store.settings.cache_bytes / 4);
    let mut writer = Writer { store, committer, recent, now_ms };
    while let Some(job) = jobs.blocking_recv() {
        let (reports, replies, behind) = gather(job, &mut jobs);
        if !reports.is_empty() {
            writer.reports(&reports, replies);
        }
        if let Some(Job::Sweep(sweep, reply)) = behind {
            writer.sweep(sweep, reply);
        }
    }
}

/// Takes as many queued reports as fit one group commit, and the sweep behind them if there is one.
fn gather(job: Job, jobs: &mut mpsc::Receiver<Job>) -> (Vec<Report>, Vec<Reply<Accepted>>, Option<Job>) {
    let (mut reports, mut replies, mut next) = (Vec::new(), Vec::new(), Some(job));
    let (mut changes, mut metadata_len) = (0, 0);
    while let Some(Job::Report(report, reply)) = next {
        changes += report.changes.len();
        metadata_len += report.metadata_len;
        reports.push(report);
        replies.push(reply);
        let is_full = changes >= MAX_GROUP_CHANGES || metadata_len >= MAX_GROUP_METADATA_LEN;
        next = if is_full { None } else { jobs.try_recv().ok() };
    }
    (reports, replies, next)
}

fn answer(replies: Vec<Reply<Accepted>>, outcome: Result<Vec<Accepted>, DirectoryError>) {
    match outcome {
        Ok(accepted) => {
            replies.into_iter().zip(accepted).for_each(|(reply, accepted)| drop(reply.send(Ok(accepted))));
        }
        Err(error) => replies.into_iter().for_each(|reply| drop(reply.send(Err(error.clone())))),
    }
}

impl Writer<'_> {
    fn reports(&mut self, reports: &[Report], replies: Vec<Reply<Accepted>>) {
        let apply = |write_batch: &mut WriteBatch<'_>| {
            write_batch.prepare(reports)?;
            reports.iter().map(|report| write_batch.apply(report)).collect()
        };
        self.commit(MIN_FREE_BYTES, apply, move |outcome| answer(replies, outcome));
    }

    fn sweep(&mut self, sweep: Sweep, reply: Reply<Step>) {
        // A sweep scans lists, so the previous commit has to be in the store. If that failed, the next commit reports it.
        let _ = self.committer.settle();
        // The caller may be gone; the sweep is committed anyway.
        self.commit(MIN_FREE_BYTES_FOR_TIDY, sweep, move |outcome| drop(reply.send(outcome)));
    }

    /// Runs the work and commits it atomically. The result is delivered when it is durable.
    fn commit<T: Send + 'static>(
        &mut self,
        needed_bytes: u64,
        work: impl FnOnce(&mut WriteBatch<'_>) -> Result<T, DirectoryError>,
        answer: impl FnOnce(Result<T, DirectoryError>) + Send + 'static,
    ) {
        match self.build(needed_bytes, work) {
            Ok((done, changes)) => {
                self.committer.begin(changes, move |outcome| answer(outcome.map(|()| done)));
            }
            Err(error) => answer(Err(error)),
        }
    }

    fn build<T>(
        &mut self,
        needed_bytes: u64,
        work: impl FnOnce(&mut WriteBatch<'_>) -> Result<T, DirectoryError>,
    ) -> Result<(T, Changes), DirectoryError> {
        self.store.check_free_space(needed_bytes)?;
        let before = self.committer.under_way()?;
        let mut write_batch = WriteBatch::new(self.store, before, &mut self.recent, self.now_ms);
        let done = work(&mut write_batch)?;
        self.now_ms = write_batch.now_ms;
        Ok((done, write_batch.finish()?))
    }
}
