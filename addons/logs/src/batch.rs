//! Batches: the commands that all servers apply in the same order.
//!
//! Batches are stored and sent in postcard's format. Fields never change, new variants go at the end, and a changed rule needs a
//! new variant: servers of two releases apply the same batches.

use bytes::Bytes;
use meetpoint_proto::logs::{Change, GroupSettings, Outcome, Refusal};
use serde::{Deserialize, Serialize};

pub(crate) type DecodeError = postcard::DeserializerError<postcard::UnexpectedEnd, !>;

/// The most commands of a batch.
pub(crate) const MAX_COMMANDS: usize = 8_192;

/// A number that only this command of the batch with this number has.
pub(crate) fn serial(batch: u64, command: usize) -> u64 {
    batch * MAX_COMMANDS as u64 + command as u64
}

/// Commands, with all that their rules depend on besides the stored state.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// The leader's time, in milliseconds since 1970.
    pub(crate) at_ms: u64,
    /// The leader's limit for the bytes of one cluster.
    pub(crate) quota: u64,
    pub(crate) commands: Vec<Command>,
}

impl Batch {
    /// The command for the Raft group. Its first byte says whether the batch has entries or messages, which a full disk does not take.
    pub(crate) fn to_command(&self) -> Bytes {
        let has_payloads = self.commands.iter().any(|command| command.action.payload_len().is_some());
        encode(&(has_payloads, self)).into()
    }

    pub(crate) fn from_command(command: &[u8]) -> Result<Self, DecodeError> {
        postcard::from_bytes::<(bool, Self)>(command).map(|(_, batch)| batch)
    }

    pub(crate) fn has_payloads(command: &[u8]) -> bool {
        postcard::from_bytes(command) == Ok(true)
    }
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
    #[allow(clippy::expect_used, reason = "postcard can serialize all of these types")]
    postcard::to_vec(value).expect("serialization cannot fail")
}
