//! The leader: it turns queued commands into batches, has a majority store each, applies it, and answers.
//!
//! One batch is open at a time; commands that arrive meanwhile form the next one. So a server's applied state never has to be taken back, and
//! a new leader has at most one batch to propose again.

mod followers;
mod takeover;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_proto::logs::{Limit, Outcome, Refusal};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::warn;

use crate::batch::{Action, Batch, Body, Command, Decision, Epoch, MAX_COMMANDS, Position};
use crate::error::{Error, Result};
use crate::quorum::{Membership, ServerSet};
use crate::replica::{Replica, unix_ms};
use crate::servers::Servers;
use crate::store::{Update, sweep};
use crate::term::{Queued, Term};
use followers::{Followers, Progress, Round};
use takeover::{Takeover, take_over};

/// A batch ends with the command that reaches this many bytes of payloads.
const BATCH_BYTES: usize = 4 << 20;
/// The pause after which the other servers are told that the last batch is chosen. Under load the next batch tells them.
const NOTICE_DELAY: Duration = Duration::from_millis(20);
/// The interval of checks for changes of the servers, for something to sweep, and of the disk.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(500);
/// How long a majority may take to complete a round, unless a voter is catching up.
const ROUND_TIMEOUT: Duration = Duration::from_secs(5);

/// Counters since this server began to lead.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) appended: AtomicU64,
    pub(crate) expired: AtomicU64,
    pub(crate) refused_full: AtomicU64,
}

/// The parts that all terms of a leader share.
pub(crate) struct Context {
    pub(crate) replica: Replica,
    pub(crate) servers: Arc<dyn Servers>,
    /// The most bytes of one cluster.
    pub(crate) quota: u64,
    pub(crate) counters: Arc<Counters>,
}

pub(crate) struct Leader<'a> {
    context: &'a Context,
    term: &'a Term,
    epoch: Epoch,
    applied: Position,
    holders: ServerSet,
    members: Membership,
    followers: Followers,
    rounds: watch::Sender<Round>,
    has_room: bool,
}

impl<'a> Leader<'a> {
    /// Takes over from the previous leader.
    pub(crate) async fn begin(context: &'a Context, term: &'a Term, holders: ServerSet) -> Result<Self> {
        let Context { replica, servers, .. } = context;
        let Takeover { epoch, applied, proposal } = take_over(replica, &**servers, &holders).await?;
        let (rounds, fed) = watch::channel(Round { number: 0, base: applied, proposal: proposal.clone() });
        let followers = Followers::new(replica.clone(), servers.clone(), epoch, fed);
        let members = servers.membership();
        let mut leader =
            Self { context, term, epoch, applied, holders, members, followers, rounds, has_room: true };
        leader.followers.follow_membership(&leader.members);
        leader.round(proposal).await?;
        leader.record_voters().await?;
        term.begin(leader.applied);
        Ok(leader)
    }

    /// Serves the queue until this server can't lead any longer. `first` was taken from the queue already.
    pub(crate) async fn run(
        mut self,
        queue: &mut mpsc::Receiver<Queued>,
        mut first: Option<Queued>,
    ) -> Result<Infallible> {
        let (mut upkeep_at, mut is_sweeping) = (Instant::now(), false);
        loop {
            if upkeep_at <= Instant::now() {
                self.keep_up().await?;
                (upkeep_at, is_sweeping) = (Instant::now() + UPKEEP_INTERVAL, true);
            }
            let now_ms = unix_ms();
            is_sweeping =
                is_sweeping && self.context.replica.read(move |db| sweep::is_due(db, now_ms)).await?;
            if first.is_none() && !is_sweeping {
                first = self.wait(queue, upkeep_at).await?;
            }
            let items = fill(first.take(), queue);
            if is_sweeping || !items.is_empty() {
                self.serve(items, is_sweeping).await?;
            }
        }
    }

    /// Waits for a command, at most until a time.
    async fn wait(&mut self, queue: &mut mpsc::Receiver<Queued>, until: Instant) -> Result<Option<Queued>> {
        let is_told = self.rounds.borrow().base == self.applied;
        tokio::select! {
            biased;
            item = queue.recv() => return Ok(item),
            later = self.context.replica.superseded(self.epoch) => return Err(Error::Superseded(later)),
            () = sleep_until(if is_told { until } else { Instant::now() + NOTICE_DELAY }) => {}
        }
        if !is_told {
            self.announce(None);
        }
        Ok(None)
    }

    /// Has the items' commands chosen as one batch, and answers them.
    async fn serve(&mut self, mut items: Vec<Queued>, sweeps: bool) -> Result<()> {
        let has_room = self.context.replica.has_room();
        let has_command: Vec<bool> = items.iter().map(|item| item.command.is_some()).collect();
        let mut commands: Vec<Command> = items.iter_mut().filter_map(|item| item.command.take()).collect();
        for command in
            commands.iter_mut().filter(|command| !has_room && command.action.payload_len().is_some())
        {
            command.action = Action::Refuse(Refusal::Full(Limit::Disk));
        }
        commands.extend(sweeps.then(|| Action::Sweep.into()));
        let batch = (!commands.is_empty()).then(|| self.batch(commands));
        let mut decisions = self.round(batch).await?.into_iter();
        for (item, has_command) in items.into_iter().zip(has_command) {
            let Some(decision) = (if has_command { decisions.next() } else { Some(Ok(Outcome::Done)) })
            else {
                break;
            };
            if matches!(decision, Err(Refusal::Full(_))) {
                self.context.counters.refused_full.fetch_add(1, Relaxed);
            }
            // The connection may have ended.
            let _ = item.answer.send(decision);
        }
        Ok(())
    }

    fn batch(&self, commands: Vec<Command>) -> Batch {
        Batch::new(self.applied, self.epoch, &Body { at_ms: unix_ms(), quota: self.context.quota, commands })
    }

    fn announce(&self, proposal: Option<Batch>) -> u64 {
        let number = self.rounds.borrow().number + 1;
        self.rounds.send_replace(Round { number, base: self.applied, proposal });
        number
    }

    /// Has a majority confirm this leader and store the proposal, and then applies that. Returns the decisions on its commands.
    async fn round(&mut self, proposal: Option<Batch>) -> Result<Vec<Decision>> {
        let Context { replica, counters, .. } = self.context;
        let (number, epoch, prev) = (self.announce(proposal.clone()), self.epoch, self.applied);
        let proposed = proposal.as_ref().map(Batch::position);
        let stored = replica.update(epoch, Update { prev, chosen: Vec::new(), proposal });
        tokio::try_join!(stored, self.majority(number))?;
        replica.note_current();
        let Some(chosen) = proposed else { return Ok(Vec::new()) };
        let applied =
            replica.update(epoch, Update { prev: chosen, chosen: Vec::new(), proposal: None }).await?;
        self.applied = chosen;
        self.term.release(&applied.releases);
        counters.appended.fetch_add(applied.appended, Relaxed);
        counters.expired.fetch_add(applied.expired, Relaxed);
        Ok(applied.decisions)
    }

    /// Waits until enough other servers have completed a round to be a majority with this one.
    async fn majority(&mut self, round: u64) -> Result<()> {
        let mut deadline = Instant::now() + ROUND_TIMEOUT;
        loop {
            {
                let progress = self.followers.progress.borrow_and_update();
                let done = progress
                    .iter()
                    .filter(|(_, progress)| progress.round >= round)
                    .map(|(server, _)| *server);
                if self.members.is_chosen(&self.holders, &done.chain([self.members.own]).collect()) {
                    return Ok(());
                }
                if progress
                    .iter()
                    .any(|(server, progress)| progress.is_catching_up && self.members.voters.contains(server))
                {
                    deadline = Instant::now() + ROUND_TIMEOUT;
                } else if deadline <= Instant::now() {
                    let failures = progress
                        .iter()
                        .filter_map(|(server, progress)| Some((server, progress.failure.as_ref()?)));
                    return Err(no_majority(&*self.context.servers, failures));
                }
            }
            tokio::select! {
                biased;
                changed = timeout_at(Instant::now() + UPKEEP_INTERVAL, self.followers.progress.changed()) => {
                    if changed.is_err() {
                        self.follow_membership();
                    }
                }
                later = self.context.replica.superseded(self.epoch) => return Err(Error::Superseded(later)),
            }
        }
    }

    fn follow_membership(&mut self) {
        self.members = self.context.servers.membership();
        self.followers.follow_membership(&self.members);
    }

    async fn keep_up(&mut self) -> Result<()> {
        self.follow_membership();
        self.record_voters().await?;
        let had_room = std::mem::replace(&mut self.has_room, self.context.replica.has_room());
        if had_room && !self.has_room {
            warn!(
                "the disk is nearly full: this server takes no new entries and no messages to keep. Free space, or delete logs"
            );
        }
        if !self.has_room && self.others_have_room() {
            self.context.servers.hand_over().await;
        }
        Ok(())
    }

    /// Whether the other voters are a majority, and whichever of them leads next can take entries.
    fn others_have_room(&self) -> bool {
        let progress = self.followers.progress.borrow();
        let mut others = self.members.voters.iter().filter(|server| **server != self.members.own);
        self.members.voters.len() > 2
            && others.all(|server| matches!(progress.get(server), Some(Progress { has_room: true, .. })))
    }

    /// Makes the voters the holders. The empty batch shows that a majority of them has everything on stable storage.
    async fn record_voters(&mut self) -> Result<()> {
        if self.holders != self.members.voters {
            self.round(Some(self.batch(Vec::new()))).await?;
            self.context.servers.record(self.members.voters.clone()).await?;
            self.holders = self.members.voters.clone();
        }
        Ok(())
    }
}

/// The items of the next batch. One place stays free for a sweep.
fn fill(first: Option<Queued>, queue: &mut mpsc::Receiver<Queued>) -> Vec<Queued> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    let mut next = first.or_else(|| queue.try_recv().ok());
    while let Some(item) = next {
        bytes += item.command.as_ref().and_then(|command| command.action.payload_len()).unwrap_or(0);
        items.push(item);
        next =
            if bytes < BATCH_BYTES && items.len() + 1 < MAX_COMMANDS { queue.try_recv().ok() } else { None };
    }
    items
}

/// The error for a missing majority, with what is known of each server.
fn no_majority<'a>(servers: &dyn Servers, failures: impl Iterator<Item = (&'a u64, &'a String)>) -> Error {
    Error::NoMajority(
        failures.map(|(server, failure)| format!("; {}: {failure}", servers.name(*server))).collect(),
    )
}
