//! A log, a mailbox and the directory, which nodes use during all faults. Each node begins at another server.
//!
//! After each round the writers pause, the readers and the group have to reach the end, and `check` compares what all have observed with the
//! log's entries.

mod blocks;
mod check;
mod mailbox;
mod restore;
mod users;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use meetpoint::Node;
use meetpoint::directory::Settings;
use meetpoint::logs::Log;
use tokio::runtime::Runtime;
use tokio::sync::OwnedRwLockWriteGuard;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use self::blocks::Blocks;
use self::check::{Action, Checker, Entry, Observed};
use self::mailbox::{Mailbox, RECEIVER};
use self::users::Users;
use super::group::{Database, Group, node};
use super::{FaultsArgs, RECOVERY_TIMEOUT};
use meetpoint_test_support::harness::HarnessError;

const LOG: &str = "faults";
/// The entries of earlier rounds that are read again after each round. A full check reads all.
const REREAD_ENTRIES: u64 = 1_000;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The counts of a run in which the log kept all promises.
#[derive(Debug, Default, Clone, Copy)]
pub struct Counts {
    pub entries: u64,
    /// Appends whose writers never learnt whether they were done.
    unclear: usize,
    jobs: usize,
    pub messages: u64,
    pub blocks: u64,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entries, unclear, jobs, messages, blocks } = self;
        writeln!(f, "{messages} kept messages: 0 lost, 0 twice, in order")?;
        writeln!(f, "{blocks} blocks in the directory: 0 lost, linearizable")?;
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
    nodes: Vec<Node>,
    seed: u64,
    is_log_only: bool,
    restores: u64,
    runtime: Runtime,
}

struct Checks {
    users: Arc<Users>,
    mailbox: Arc<Mailbox>,
    blocks: Arc<Blocks>,
    /// The log at each node. The first one is read after the next round.
    logs: Vec<Log>,
    tasks: JoinSet<Result<(), HarnessError>>,
    checker: Checker,
    counts: Counts,
}

impl Workload {
    /// Starts a node for each server, in the network namespace of this thread, and waits until the log works.
    pub(super) fn start(group: &Group, args: &FaultsArgs) -> Result<Self, HarnessError> {
        let runtime = Runtime::new().map_err(HarnessError::io("the runtime"))?;
        let token = group.join_token()?;
        let mut nodes = Vec::new();
        for (index, url) in group.urls().iter().enumerate() {
            let settings = Settings::default().retry_delay(Duration::from_millis(100));
            nodes.push(runtime.block_on(node(url, &user_name(index), &token).directory(settings).start())?);
        }
        let checks = Checks {
            users: Arc::new(Users::new(nodes.len(), args.slowdown)),
            mailbox: Arc::default(),
            blocks: Arc::new(Blocks::new(group)),
            logs: Vec::new(),
            tasks: JoinSet::new(),
            checker: Checker::default(),
            counts: Counts::default(),
        };
        let mut workload =
            Self { checks, nodes, seed: args.seed, is_log_only: args.failover, restores: 0, runtime };
        workload.start_users()?;
        workload.check(group, false)?;
        Ok(workload)
    }

    /// Starts all users. They get a new log, because the numbers of a restored one have a gap.
    fn start_users(&mut self) -> Result<(), HarnessError> {
        let Checks { users, mailbox, blocks, logs, tasks, checker, .. } = &mut self.checks;
        logs.clear();
        for node in &self.nodes {
            logs.push(self.runtime.block_on(node.logs().open(&format!("{LOG}{}", self.restores)))?);
        }
        *checker = Checker::default();
        users.take_observed();
        for (index, log) in logs.iter().cloned().enumerate() {
            let users = Arc::clone(users);
            let other = logs[(index + 1) % logs.len()].clone();
            let seed = self.seed.wrapping_add(index as u64);
            let work = async move {
                tokio::try_join!(
                    users.append_plainly(&log),
                    users.append_with_ids(&log, &other, seed),
                    users.append_expecting(&log),
                    users.follow(&log, index),
                    users.work(&log),
                )
                .map(drop)
            };
            tasks.spawn_on(work, self.runtime.handle());
        }
        if !self.is_log_only {
            let work =
                use_mailbox_and_blocks(users.clone(), mailbox.clone(), blocks.clone(), self.nodes.clone());
            tasks.spawn_on(work, self.runtime.handle());
        }
        Ok(())
    }

    /// Checks all that has happened since the last call. Returns the longest time in which no append was acknowledged.
    pub(super) fn check(&mut self, group: &Group, is_full: bool) -> Result<Duration, HarnessError> {
        self.runtime.block_on(self.checks.check(group, is_full)).map(|(gap, _paused)| gap)
    }

    /// Backs the service up and restores it. The writers pause meanwhile, so only their blocks may be dropped.
    pub(super) fn restore(&mut self, group: &mut Group) -> Result<(), HarnessError> {
        self.restores += 1;
        self.runtime.block_on(self.checks.restore(group, &self.nodes, self.restores))?;
        self.start_users()
    }

    pub(super) const fn counts(&self) -> Counts {
        self.checks.counts
    }
}

fn user_name(index: usize) -> String {
    format!("user{index}")
}

async fn use_mailbox_and_blocks(
    users: Arc<Users>,
    mailbox: Arc<Mailbox>,
    blocks: Arc<Blocks>,
    nodes: Vec<Node>,
) -> Result<(), HarnessError> {
    let watchers: Vec<_> = (0..nodes.len()).map(|server| blocks.watch(&users, server)).collect();
    tokio::try_join!(
        mailbox.send(&users, &nodes[0]),
        mailbox.take(&users, &nodes[RECEIVER]),
        blocks.report(&users, &nodes[2]),
        futures_util::future::try_join_all(watchers),
    )?;
    Ok(())
}

impl Checks {
    /// Returns the longest time without an append, and the guard that keeps the writers paused.
    async fn check(
        &mut self,
        servers: &Group,
        is_full: bool,
    ) -> Result<(Duration, OwnedRwLockWriteGuard<()>), HarnessError> {
        self.logs.rotate_left(1);
        let (users, log) = (self.users.clone(), self.logs[0].clone());
        let began = users.now();
        let appends = async || Ok(acknowledged_at(&users.observed.lock()).any(|at| at > began).then_some(()));
        self.wait_for("no append is acknowledged", appends).await?;
        let paused = timeout(RECOVERY_TIMEOUT, users.gate.clone().write_owned()).await;
        let paused =
            paused.map_err(|_| HarnessError::Unexpected("a writer's call does not end".to_owned()))?;

        let checked = self.checker.last();
        let from = if is_full { 1 } else { checked.saturating_sub(REREAD_ENTRIES) + 1 };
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

        let mailbox = self.mailbox.clone();
        self.counts.messages =
            self.wait_for("a kept message does not arrive", async || Ok(mailbox.all_taken())).await?;
        let blocks = self.blocks.clone();
        if is_full {
            blocks.rewind();
            servers.agree(Database::Logs)?;
        }
        self.counts.blocks =
            self.wait_for("the directory can't be read", async || blocks.check().await).await?;

        let observed = users.take_observed();
        let verdict = self.checker.check(from, &read, &observed);
        verdict.map_err(|violation| HarnessError::Unexpected(violation.to_string()))?;
        // No operation of the next round may take effect before this read.
        users.note(Duration::ZERO, Action::End(last));
        self.counts.entries += last - checked;
        Ok((self.count(&observed), paused))
    }

    /// Ends all users and plays a restore, after which their log has to be whole.
    async fn restore(&mut self, group: &mut Group, nodes: &[Node], number: u64) -> Result<(), HarnessError> {
        let (_, _paused) = self.check(group, true).await?;
        self.tasks.shutdown().await;
        self.mailbox.expect_restore();
        self.blocks.expect_restore();
        let played = timeout(RECOVERY_TIMEOUT, restore::play(group, nodes, number)).await;
        played.map_err(|_| HarnessError::Unexpected("a reader or writer is stuck".to_owned()))??;
        let log = self.logs[0].clone();
        let read = self.wait_for("the log can't be read", async || read_to_end(&log, 1).await).await?;
        let verdict = self.checker.check(1, &read, &Observed::default());
        verdict.map_err(|violation| HarnessError::Unexpected(violation.to_string()))
    }

    /// Adds a round to the counts. Returns its longest time between two acknowledged appends.
    fn count(&mut self, observed: &Observed) -> Duration {
        let unclear = observed.operations.iter().filter(|one| matches!(one.action, Action::MaybeAppended(_)));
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
        ask: impl AsyncFn() -> Result<Option<T>, HarnessError>,
    ) -> Result<T, HarnessError> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while Instant::now() < deadline {
            if let Some(ended) = self.tasks.try_join_next() {
                ended??;
            }
            match ask().await {
                Ok(Some(answer)) => return Ok(answer),
                Err(HarnessError::Log(error)) if users::is_transient(&error) => {
                    eprintln!("{otherwise}: {error}");
                }
                Ok(None) => {}
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(HarnessError::Unexpected(otherwise.to_owned()))
    }
}

fn acknowledged_at(observed: &Observed) -> impl Iterator<Item = Duration> {
    let appends = observed.operations.iter().filter(|one| matches!(one.action, Action::Appended(_)));
    appends.map(|append| append.answered)
}

/// The entries from a number on. `None` if no majority has confirmed their end.
async fn read_to_end(log: &Log, from: u64) -> Result<Option<Vec<Entry>>, HarnessError> {
    let (mut reader, mut entries) = (log.read_from(from).await?, Vec::new());
    while let Some(entry) = reader.try_next().await? {
        entries.push(users::entry(&entry)?);
    }
    Ok(reader.age().is_none().then_some(entries))
}
