//! The types of log entries, members and confirmations, and their aliases for openraft.

use std::fmt;
use std::sync::Arc;

use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::{LeaderIdOf, LogIdOf, StoredMembershipOf};
use serde::{Deserialize, Serialize};

use crate::Changeset;

openraft::declare_raft_types!(
    /// The types of the consensus library.
    pub(crate) Types:
        D = Change,
        R = (),
        NodeId = u64,
        Node = Address,
);

/// A snapshot of openraft's state.
pub(crate) type Metrics = openraft::RaftMetrics<Types>;
/// The term and the index of an entry in the log.
pub(crate) type LogId = LogIdOf<Types>;
/// The set of servers.
pub(crate) type Members = openraft::Membership<u64, Address>;
/// The set of servers, with the id of the entry that made it.
pub(crate) type Membership = StoredMembershipOf<Types>;

/// The leader's address.
pub(crate) fn leader(now: &Metrics) -> Option<Address> {
    now.membership_config.get_node(&now.current_leader?).cloned()
}

/// The log entry for one transaction of the leader.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Change {
    /// The number by which the leader recognises its own change.
    pub(crate) proposal: u64,
    /// Shared by the parts of the consensus that have the entry at the same time.
    pub(crate) changeset: Arc<Changeset>,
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
