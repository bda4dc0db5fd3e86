//! The leader: it turns queued commands into batches, proposes each, and answers.
//!
//! One batch is open at a time; commands that arrive meanwhile form the next one. Batches shrink on a slow line, so that no writer waits
//! long behind another.

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_proto::logs::{Limit, Outcome, Refusal};
use meetpoint_raft_types::{Replication, Store as _};
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use crate::batch::{Action, Batch, Command, Decision};
use crate::error::Result;
use crate::replica::Replica;
use crate::store::apply::Applied;
use crate::store::{sweep, unix_ms};
use crate::term::{Queue, Queued, Term};

/// The bounds of a batch's size. It ends with the command that reaches that size.
const MIN_BATCH_BYTES: f64 = 32_768.0;
const MAX_BATCH_BYTES: f64 = 524_288.0;
/// The time that a full batch should take.
const BATCH_TIME: Duration = Duration::from_millis(500);
/// The interval of checks for something to sweep.
const SWEEP_INTERVAL: Duration = Duration::from_millis(500);

/// Counters since this server began to lead.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) appended: AtomicU64,
    pub(crate) expired: AtomicU64,
    pub(crate) refused_full: AtomicU64,
}

pub(crate) struct Leader<'a> {
    pub(crate) replica: &'a Replica,
    /// `None` on a single server.
    pub(crate) replication: Option<&'a dyn Replication>,
    /// The most bytes of one cluster.
    pub(crate) quota: u64,
    pub(crate) counters: &'a Counters,
    pub(crate) term: &'a Term,
}

impl Leader<'_> {
    /// Serves the queue until this server can't lead any longer.
    pub(crate) async fn run(self, mut queue: Queue) -> Result<Infallible> {
        let mut sweep_at = Instant::now();
        let mut batch_bytes = MIN_BATCH_BYTES;
        let mut has_room = true;
        loop {
            let mut sweeps = false;
            if timeout_at(sweep_at, queue.wait()).await.is_err() || sweep_at <= Instant::now() {
                sweeps =
                    self.replica.exists() && self.replica.read(|db| sweep::is_due(db, unix_ms())).await?;
                sweep_at = if sweeps { sweep_at } else { Instant::now() + SWEEP_INTERVAL };
            }
            let items = queue.take(batch_bytes as usize);
            if items.is_empty() && !sweeps {
                continue;
            }
            if std::mem::replace(&mut has_room, self.replica.has_room()) && !has_room {
                warn!(
                    "disk is nearly full; rejecting new log entries and stored messages. Free up \
                     disk space, or delete some logs (copy any you still need first)"
                );
            }
            let bytes = items.iter().map(Queued::len).sum::<usize>() as f64;
            let began = Instant::now();
            self.serve(items, sweeps, has_room).await?;
            if bytes >= batch_bytes {
                let fitting = bytes * BATCH_TIME.div_duration_f64(began.elapsed());
                batch_bytes = fitting.min(2.0 * batch_bytes).clamp(MIN_BATCH_BYTES, MAX_BATCH_BYTES);
            }
        }
    }

    /// Has the items' commands applied as one batch, and answers them.
    async fn serve(&self, mut items: Vec<Queued>, sweeps: bool, has_room: bool) -> Result<()> {
        let has_command: Vec<bool> = items.iter().map(|item| item.command.is_some()).collect();
        let mut commands: Vec<Command> = items.iter_mut().filter_map(|item| item.command.take()).collect();
        for command in
            commands.iter_mut().filter(|command| !has_room && command.action.payload_len().is_some())
        {
            command.action = Action::Refuse(Refusal::Full(Limit::Disk));
        }
        commands.extend(sweeps.then(|| Action::Sweep.into()));
        let mut decisions = self.commit(commands).await?.into_iter();
        for (item, has_command) in items.into_iter().zip(has_command) {
            let Some(decision) = (if has_command { decisions.next() } else { Some(Ok(Outcome::Done)) })
            else {
                break;
            };
            if matches!(decision, Err(Refusal::Full(_))) {
                self.counters.refused_full.fetch_add(1, Relaxed);
            }
            // The connection may have ended.
            let _ = item.answer.send(decision);
        }
        Ok(())
    }

    /// Makes commands durable at a majority, and returns the decisions on them. Without commands, a majority confirms this leader.
    async fn commit(&self, commands: Vec<Command>) -> Result<Vec<Decision>> {
        let batch = Batch { at_ms: unix_ms(), quota: self.quota, commands };
        let applied = match self.replication {
            Some(group) if batch.commands.is_empty() => {
                group.catch_up().await.map(|()| Applied::default())?
            }
            Some(group) => postcard::from_bytes(&group.propose(batch.to_command()).await?)?,
            None if batch.commands.is_empty() => Applied::default(),
            None => self.replica.apply_batch(Vec::new(), batch).await?,
        };
        self.term.release(&applied.releases);
        self.counters.appended.fetch_add(applied.appended, Relaxed);
        self.counters.expired.fetch_add(applied.expired, Relaxed);
        Ok(applied.decisions)
    }
}
