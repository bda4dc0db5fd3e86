//! One log that nodes append to and read during all faults. Each node begins at another server.
//!
//! After each round the writers pause, the readers and the group have to reach the end, and `check` compares what all have observed with the
//! log's entries.

mod check;
mod users;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use meetpoint::Node;
use meetpoint::logs::Log;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use self::check::{Action, Checker, Entry, Observed};
use self::users::Users;
use super::RECOVERY_TIMEOUT;
use super::group::{Group, node};
use crate::BenchError;

const LOG: &str = "faults";
/// The entries of earlier rounds that are read again after each round. After the last one all are.
const REREAD_ENTRIES: u64 = 5_000;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The counts of a run in which the log kept all promises.
#[derive(Debug, Default, Clone, Copy)]
pub struct Counts {
    pub entries: u64,
    /// Appends whose writers never learnt whether they were done.
    unclear: usize,
    jobs: usize,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entries, unclear, jobs } = self;
        writeln!(
            f,
            "{entries} entries in the log: 0 lost, 0 twice, one order for all readers, linearizable"
        )?;
        writeln!(f, "{unclear} appends without a clear answer")?;
        let again = *jobs as u64 - entries;
        write!(f, "the group got each entry, and {again} again whose acknowledgement was not yet confirmed")
    }
}

/// The log's users at work.
pub(super) struct Workload {
    checks: Checks,
    _nodes: Vec<Node>,
    runtime: Runtime,
}

struct Checks {
    users: Arc<Users>,
    /// The log at each node. The first one is read after the next round.
    logs: Vec<Log>,
    tasks: JoinSet<Result<(), BenchError>>,
    checker: Checker,
    counts: Counts,
}

impl Workload {
    /// Starts a node for each server, in the network namespace of this thread, and waits until the log works.
    pub(super) fn start(group: &Group, seed: u64) -> Result<Self, BenchError> {
        let runtime = Runtime::new().map_err(BenchError::io("the runtime"))?;
        let (token, mut nodes, mut logs) = (group.join_token()?, Vec::new(), Vec::new());
        for (index, url) in group.urls().iter().enumerate() {
            let node = runtime.block_on(node(url, &format!("user{index}"), &token).start())?;
            logs.push(runtime.block_on(node.logs().open(LOG))?);
            nodes.push(node);
        }
        let (users, mut tasks) = (Arc::new(Users::new(logs.len())), JoinSet::new());
        for index in 0..logs.len() {
            let (users, log, other) =
                (users.clone(), logs[index].clone(), logs[(index + 1) % logs.len()].clone());
            let work = async move {
                tokio::try_join!(
                    users.append_plainly(&log),
                    users.append_with_ids(&log, &other, seed.wrapping_add(index as u64)),
                    users.append_expecting(&log),
                    users.follow(&log, index),
                    users.work(&log),
                )
                .map(drop)
            };
            tasks.spawn_on(work, runtime.handle());
        }
        let checks = Checks { users, logs, tasks, checker: Checker::default(), counts: Counts::default() };
        let mut workload = Self { checks, _nodes: nodes, runtime };
        workload.check(false)?;
        Ok(workload)
    }

    /// Checks all that has happened since the last call. Returns the longest time in which no append was acknowledged.
    pub(super) fn check(&mut self, is_last: bool) -> Result<Duration, BenchError> {
        self.runtime.block_on(self.checks.check(is_last))
    }

    pub(super) const fn counts(&self) -> Counts {
        self.checks.counts
    }
}

impl Checks {
    async fn check(&mut self, is_last: bool) -> Result<Duration, BenchError> {
        self.logs.rotate_left(1);
        let (users, log) = (self.users.clone(), self.logs[0].clone());
        let began = users.now();
        let appends = async || Ok(acknowledged_at(&users.observed.lock()).any(|at| at > began).then_some(()));
        self.wait_for("no append is acknowledged", appends).await?;
        let paused = timeout(RECOVERY_TIMEOUT, users.gate.write()).await;
        let _paused =
            paused.map_err(|_| BenchError::Unexpected("a writer's call does not end".to_owned()))?;

        let checked = self.checker.last();
        let from = if is_last { 1 } else { checked.saturating_sub(REREAD_ENTRIES) + 1 };
        let read = self.wait_for("the log can't be read", async || read_to_end(&log, from).await).await?;
        let last = read.last().map_or(0, |entry| entry.number);
        let is_at_end = |entries: &Vec<Entry>| entries.last().map_or(checked, |entry| entry.number) >= last;
        let readers = async || Ok(users.observed.lock().followed.iter().all(is_at_end).then_some(()));
        self.wait_for(&format!("a reader does not get to entry {last}"), readers).await?;
        let group = async || {
            let groups = log.info().await?.groups;
            Ok(groups.first().filter(|group| group.behind == 0).map(drop))
        };
        self.wait_for(&format!("the group does not get to entry {last}"), group).await?;

        let fresh = Observed { followed: vec![Vec::new(); self.logs.len()], ..Observed::default() };
        let observed = std::mem::replace(&mut *users.observed.lock(), fresh);
        let verdict = self.checker.check(from, &read, &observed);
        verdict.map_err(|violation| BenchError::Unexpected(violation.to_string()))?;
        // No operation of the next round may take effect before this read.
        users.note(Duration::ZERO, Action::End(last));
        Ok(self.count(&observed))
    }

    /// Adds a round to the counts. Returns its longest time between two acknowledged appends.
    fn count(&mut self, observed: &Observed) -> Duration {
        let unclear = observed.operations.iter().filter(|one| matches!(one.action, Action::MaybeAppended(_)));
        self.counts.entries = self.checker.last();
        self.counts.unclear += unclear.count();
        self.counts.jobs += observed.jobs.len();
        let start = observed.operations.first().map(|first| first.answered);
        let moments: Vec<Duration> = start.into_iter().chain(acknowledged_at(observed)).collect();
        moments.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or_default()
    }

    /// Polls until there is an answer. Fails with `otherwise` after the recovery timeout, and at once if a user has failed.
    async fn wait_for<T>(
        &mut self,
        otherwise: &str,
        ask: impl AsyncFn() -> Result<Option<T>, BenchError>,
    ) -> Result<T, BenchError> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while Instant::now() < deadline {
            if let Some(ended) = self.tasks.try_join_next() {
                ended??;
            }
            match ask().await {
                Ok(Some(answer)) => return Ok(answer),
                Err(BenchError::Log(error)) if users::is_transient(&error) => {
                    eprintln!("{otherwise}: {error}");
                }
                Ok(None) => {}
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(BenchError::Unexpected(otherwise.to_owned()))
    }
}

fn acknowledged_at(observed: &Observed) -> impl Iterator<Item = Duration> {
    let appends = observed.operations.iter().filter(|one| matches!(one.action, Action::Appended(_)));
    appends.map(|append| append.answered)
}

/// The entries from a number on. `None` if no majority has confirmed their end.
async fn read_to_end(log: &Log, from: u64) -> Result<Option<Vec<Entry>>, BenchError> {
    let (mut reader, mut entries) = (log.read_from(from).await?, Vec::new());
    while let Some(entry) = reader.try_next().await? {
        entries.push(users::entry(&entry)?);
    }
    Ok(reader.age().is_none().then_some(entries))
}
