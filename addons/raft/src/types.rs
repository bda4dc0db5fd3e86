//! The types of log entries, members and confirmations, and their aliases for openraft.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::{EntryOf, LeaderIdOf, LogIdOf, StoredMembershipOf, VoteOf};
use serde::{Deserialize, Serialize};

use crate::{Changeset, TableChanges, Value};

openraft::declare_raft_types!(
    /// The types of the consensus library.
    pub(crate) Types:
        D = Change,
        R = Vec<u8>,
        NodeId = u64,
        Node = Address,
);

/// A snapshot of openraft's state.
pub(crate) type Metrics = openraft::RaftMetrics<Types>;
/// The term and the index of an entry in the log.
pub(crate) type LogId = LogIdOf<Types>;
pub(crate) type Entry = EntryOf<Types>;
pub(crate) type Vote = VoteOf<Types>;
/// The set of servers.
pub(crate) type Members = openraft::Membership<u64, Address>;
/// The set of servers, with the id of the entry that made it.
pub(crate) type Membership = StoredMembershipOf<Types>;

/// The leader's address.
pub(crate) fn leader(now: &Metrics) -> Option<Address> {
    now.membership_config.get_node(&now.current_leader?).cloned()
}

/// The log entry for one transaction of the registry, or for one command of a store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Change {
    /// The number by which the leader recognises its own change.
    pub(crate) proposal: u64,
    /// Shared by the parts of the consensus that have the entry at the same time.
    pub(crate) changeset: Arc<Changeset>,
}

impl Change {
    /// Wraps a store's command as a single value, so that all groups have the released format of entries.
    pub(crate) fn of_command(proposal: u64, command: Bytes) -> Self {
        let rows = vec![vec![Value::Blob(command)]];
        let table = TableChanges { table: String::new(), columns: Vec::new(), rows, gone: Vec::new() };
        Self { proposal, changeset: Arc::new(vec![table]) }
    }

    pub(crate) fn command(&self) -> Bytes {
        match self.changeset.iter().flat_map(|table| &table.rows).flatten().next() {
            Some(Value::Blob(command)) => command.clone(),
            _ => Bytes::new(),
        }
    }
}

/// The approximate bytes of an entry. Only commands can be large.
pub(crate) fn size(entry: &Entry) -> usize {
    const OVERHEAD: usize = 1_024;
    OVERHEAD + if let EntryPayload::Normal(change) = &entry.payload { change.command().len() } else { 0 }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} tables", self.changeset.len())
    }
}

/// A server's entry in the membership: its name, address and role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    /// The name that the operator uses.
    pub name: String,
    /// The address for other servers.
    pub raft: String,
    /// The server does not vote.
    pub is_edge: bool,
}

/// The newest vote and the newest entry that a server has confirmed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Confirmed {
    /// The leader that the server has voted for, or followed.
    pub(crate) leader: Option<LeaderIdOf<Types>>,
    /// The newest entry that was on the server's disk.
    pub(crate) last: Option<LogId>,
}

impl Confirmed {
    /// The state that an append request shows of the leader's disk. A follower that accepts the request confirms the same.
    pub(crate) fn by(rpc: &AppendEntriesRequest<Types>) -> Self {
        let last = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        Self { leader: Some(rpc.vote.leader_id), last }
    }

    /// Raises both fields to those of `to`. False if nothing changed.
    pub(crate) fn raise(&mut self, to: &Self) -> bool {
        let before = self.clone();
        self.leader = self.leader.max(to.leader);
        self.last = self.last.max(to.last);
        *self != before
    }
}

/// One founding of a store's group. The default stands for none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Generation {
    pub(crate) number: u64,
    /// Tells apart generations with one number, such as those before and after a restore.
    pub(crate) founded_ms: u64,
    /// The founder's newest entry of the generation before.
    pub(crate) after: Option<LogId>,
}

/// The last command of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) generation: Generation,
    pub(crate) entry: LogId,
}

/// The applied state of a store's group.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: Membership,
    /// The store's last command, which may follow `last`. `None` while the store is empty.
    pub(crate) command: Option<LogId>,
}

pub(crate) fn unix_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
