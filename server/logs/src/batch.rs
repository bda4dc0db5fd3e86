//! Batches: the commands that all servers apply in the same order, and the positions in that order.
//!
//! Batches are stored and sent in postcard's format. Fields never change, new variants go at the end, and a changed rule needs a
//! new variant: servers of two releases apply the same batches.

use bytes::Bytes;
use meetpoint_proto::logs::{Change, GroupSettings, Outcome, Refusal};
use serde::{Deserialize, Serialize};

/// The most commands of a batch.
pub(crate) const MAX_COMMANDS: usize = 8_192;

/// One leader's period. Later epochs are greater, and no two leaders have the same epoch, even after a disk was rolled back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Epoch(pub(crate) u64);

impl Epoch {
    /// The next epoch: a counter in the upper half, and `random` in the lower one.
    pub(crate) fn next(self, random: u32) -> Self {
        Self((((self.0 >> 32) + 1) << 32) | u64::from(random))
    }
}

/// The identity of a batch. Two servers that have applied the same position have the same state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The epoch in which the batch was first proposed.
    pub(crate) epoch: Epoch,
    /// Counts batches, from 1.
    pub(crate) number: u64,
}

impl Position {
    /// A number that only this command of this batch has.
    pub(crate) fn serial(self, command: usize) -> u64 {
        self.number * MAX_COMMANDS as u64 + command as u64
    }
}

/// A batch as it is stored and sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// The batch that this one follows.
    pub(crate) prev: Position,
    pub(crate) epoch: Epoch,
    /// The batch has entries or messages, so a server whose disk is nearly full does not take it.
    pub(crate) has_payloads: bool,
    /// The encoded [`Body`].
    pub(crate) body: Bytes,
}

impl Batch {
    pub(crate) fn new(prev: Position, epoch: Epoch, body: &Body) -> Self {
        let has_payloads = body.commands.iter().any(|command| command.action.payload_len().is_some());
        Self { prev, epoch, has_payloads, body: encode(body).into() }
    }

    pub(crate) fn position(&self) -> Position {
        Position { epoch: self.epoch, number: self.prev.number + 1 }
    }
}

/// The content of a batch, with all that its rules depend on besides the stored state.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Body {
    /// The leader's time, in milliseconds since 1970.
    pub(crate) at_ms: u64,
    /// The leader's limit for the bytes of one cluster.
    pub(crate) quota: u64,
    pub(crate) commands: Vec<Command>,
}

/// Identifies a cluster. A cluster that is deleted and added again under its name has another key, and so none of the old logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClusterKey(pub i64);

/// A node that the server has authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The node's key.
    pub id: [u8; 32],
    /// The node's registered name.
    pub name: String,
}

/// One step of a batch.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Command {
    /// Identifies a command that may be retried, so that it is applied once.
    pub(crate) ticket: Option<Ticket>,
    pub(crate) action: Action,
}

impl From<Action> for Command {
    fn from(action: Action) -> Self {
        Self { ticket: None, action }
    }
}

/// The identity of a writer's request.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Ticket {
    pub(crate) writer: u64,
    pub(crate) id: u64,
    /// The outcomes of requests with lower ids can be forgotten.
    pub(crate) oldest_open: u64,
}

/// What a command does.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Action {
    /// A change that has passed [`Change::check`]. `by` is present for the changes of mailboxes.
    Change { cluster: ClusterKey, by: Option<Box<Member>>, change: Change },
    /// A change that the leader has refused. If the request is a retry, its first outcome applies instead.
    Refuse(Refusal),
    /// Creates a group, or replaces its settings.
    ConfigureGroup { cluster: ClusterKey, log: String, group: String, settings: GroupSettings },
    /// A group has finished with an entry.
    Finish { group: u64, number: u64 },
    /// A group has failed on an entry. `is_delayed`: the entry waits before its next attempt.
    Fail { group: u64, number: u64, reason: String, is_delayed: bool },
    /// Removes a limited amount of data that has expired, exceeds a size limit, or was deleted.
    Sweep,
    /// Deletes the logs and mailboxes of a cluster.
    DeleteCluster(ClusterKey),
}

impl Action {
    /// As [`Change::payload_len`].
    pub(crate) fn payload_len(&self) -> Option<usize> {
        if let Self::Change { change, .. } = self { change.payload_len() } else { None }
    }
}

/// The result of a command.
pub(crate) type Decision = Result<Outcome, Refusal>;

pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    #[allow(clippy::expect_used, reason = "these types have no part that postcard refuses")]
    postcard::to_allocvec(value).expect("a value serialises")
}
