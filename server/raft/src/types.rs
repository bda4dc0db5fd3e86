//! The types of log entries and members, and their aliases for openraft.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::type_config::alias::{LogIdOf, StoredMembershipOf};
use serde::{Deserialize, Serialize};

use crate::image::Image;
use crate::log::failed;
use crate::state_machine::StateMachine;

openraft::declare_raft_types!(
    /// The types of the consensus library.
    pub(crate) Types:
        D = Change,
        R = (),
        NodeId = u64,
        Node = Address,
);

/// This server's part in the consensus.
pub(crate) type Raft = openraft::Raft<Types, StateMachine>;
/// A snapshot of openraft's state.
pub(crate) type Metrics = openraft::RaftMetrics<Types>;
/// The term and the index of an entry in the log.
pub(crate) type LogId = LogIdOf<Types>;
/// The set of servers.
pub(crate) type Members = openraft::Membership<u64, Address>;
/// The set of servers, with the id of the entry that made it.
pub(crate) type Membership = StoredMembershipOf<Types>;

/// The present state of the consensus.
pub(crate) fn state(raft: &Raft) -> Metrics {
    raft.metrics().borrow_watched().clone()
}

/// Waits until the state meets a condition, for at most `within` if that is given.
pub(crate) async fn until(
    raft: &Raft,
    within: Option<Duration>,
    wanted: impl Fn(&Metrics) -> bool + Send,
) -> io::Result<Metrics> {
    raft.wait(within).metrics(wanted, "the state that is wanted").await.map_err(failed)
}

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
    pub(crate) image: Arc<Image>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} tables", self.image.len())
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
