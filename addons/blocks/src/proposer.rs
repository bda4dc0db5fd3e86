//! Turns writes into commands. Waiting reports share one, because each command waits for the disk or for other servers.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, OnceLock, Weak};

use fjall::PersistMode;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::command::{Action, Applied, Command};
use crate::error::DirectoryError;
use crate::report::Report;
use crate::writer::Reply;
use crate::{Replica, Role};

/// Capacity of the queue of reports. Senders wait when it is full, which bounds memory.
const MAX_QUEUED_REPORTS: usize = 256;
/// One command is prepared while the other is being stored.
const MAX_COMMANDS_IN_FLIGHT: usize = 2;
/// A command takes no more reports once it has this many changes, so that none waits long for the others.
const MAX_COMMAND_CHANGES: usize = 4_096;
/// The most bytes of reports that share a command for other servers.
const MAX_PROPOSAL_LEN: usize = 256 << 10;
/// A single server's limit for one command. Only memory matters there.
const MAX_LOCAL_LEN: usize = 16 << 20;

type Waiting = (Report, Reply<bool>);

/// The state that the clones of a [`Directory`](crate::Directory) share.
pub(crate) struct Proposer {
    pub(crate) replica: Replica,
    pub(crate) role: Role,
    /// See [`Command::session`]. Random, and never 0.
    session: u64,
    reports: OnceLock<mpsc::Sender<Waiting>>,
}

impl Proposer {
    pub(crate) fn new(replica: Replica, role: Role) -> Self {
        Self { replica, role, session: RandomState::new().hash_one(0_u8) | 1, reports: OnceLock::new() }
    }

    /// Stores a report durably. Returns whether the node had sent it before.
    pub(crate) async fn report(self: &Arc<Self>, report: Report) -> Result<bool, DirectoryError> {
        let reports = self.reports.get_or_init(|| {
            let (sender, waiting) = mpsc::channel(MAX_QUEUED_REPORTS);
            let max_len = if matches!(self.role, Role::Single) { MAX_LOCAL_LEN } else { MAX_PROPOSAL_LEN };
            tokio::spawn(submit_groups(Arc::downgrade(self), waiting, max_len));
            sender
        });
        let (reply, answer) = oneshot::channel();
        reports.send((report, reply)).await.map_err(|_| DirectoryError::Stopped)?;
        answer.await.map_err(|_| DirectoryError::Stopped)?
    }

    /// Has a command applied. It is durable when this returns.
    pub(crate) async fn submit(&self, action: Action) -> Result<Applied, DirectoryError> {
        let command = Command { session: self.session, action };
        match &self.role {
            Role::Single => self.replica.write(Vec::new(), command, PersistMode::SyncData).await,
            Role::Leader(group) => {
                let encoded = postcard::to_vec(&command)?;
                let outcome = group.propose(encoded.into()).await;
                let outcome = outcome.map_err(|error| DirectoryError::Unavailable(error.to_string()))?;
                Ok(postcard::from_bytes(&outcome)?)
            }
            Role::Leaderless => Err(DirectoryError::Unavailable("no leader has been elected".to_owned())),
        }
    }
}

/// Runs until the proposer is dropped.
async fn submit_groups(proposer: Weak<Proposer>, mut waiting: mpsc::Receiver<Waiting>, max_len: usize) {
    let in_flight = Arc::new(Semaphore::new(MAX_COMMANDS_IN_FLIGHT));
    let mut next = None;
    while let Ok(permit) = Arc::clone(&in_flight).acquire_owned().await {
        if next.is_none() {
            next = waiting.recv().await;
        }
        let Some(proposer) = proposer.upgrade() else { return };
        let (reports, replies): (Vec<_>, Vec<_>) =
            gather(&mut next, &mut waiting, max_len).into_iter().unzip();
        tokio::spawn(async move {
            let outcome = proposer.submit(Action::Reports(reports)).await;
            // A caller that has its answer can close the folder by dropping the directory.
            drop(proposer);
            drop(permit);
            for (index, reply) in replies.into_iter().enumerate() {
                let repeated = outcome.as_ref().map(|applied| applied.repeated.get(index) == Some(&true));
                drop(reply.send(repeated.map_err(DirectoryError::clone)));
            }
        });
    }
}

/// Takes `next`, and as many waiting reports as fit the same command. The first that does not fit stays in `next`.
fn gather(next: &mut Option<Waiting>, waiting: &mut mpsc::Receiver<Waiting>, max_len: usize) -> Vec<Waiting> {
    let mut group = Vec::new();
    let mut changes = 0;
    let mut len = 0;
    while let Some((report, _)) = next.as_ref() {
        len += report.estimated_len();
        if !group.is_empty() && (len > max_len || changes >= MAX_COMMAND_CHANGES) {
            break;
        }
        changes += report.changes.len();
        group.extend(next.take());
        *next = waiting.try_recv().ok();
    }
    group
}
