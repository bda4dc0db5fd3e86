//! What the servers agree on.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::type_config::alias::{LogIdOf, StoredMembershipOf};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::log::failed;
use super::machine::Machine;
use crate::store::image::Image;

openraft::declare_raft_types!(
    /// The types of the consensus library.
    pub(crate) Types:
        D = Change,
        R = (),
        NodeId = u64,
        Node = Address,
);

/// This server's part in the consensus.
pub(super) type Raft = openraft::Raft<Types, Machine>;
/// How the consensus is.
pub(super) type Metrics = openraft::RaftMetrics<Types>;
/// The term and the index of an entry in the log.
pub(super) type LogId = LogIdOf<Types>;
/// Which servers there are.
pub(super) type Members = openraft::Membership<u64, Address>;
/// Which servers there are, and since which change.
pub(super) type Membership = StoredMembershipOf<Types>;

/// How the consensus is now.
pub(super) fn state(raft: &Raft) -> Metrics {
    raft.metrics().borrow_watched().clone()
}

/// Waits until it is as wanted; without a limit if there is none.
pub(super) async fn until(
    raft: &Raft,
    within: Option<Duration>,
    wanted: impl Fn(&Metrics) -> bool + Send,
) -> io::Result<Metrics> {
    raft.wait(within).metrics(wanted, "the state that is wanted").await.map_err(failed)
}

/// Where the leading server is.
pub(super) fn leader(now: &Metrics) -> Option<Address> {
    now.membership_config.get_node(&now.current_leader?).cloned()
}

/// Keeps a link to whichever other server leads, for as long as each lasts, with pauses of `rest`.
pub(super) async fn follow_leader(
    raft: &Raft,
    rest: Duration,
    link: impl AsyncFn(&Address, u64) -> io::Result<()>,
    on_error: impl Fn(io::Error),
) {
    loop {
        let found = until(raft, None, |now| now.current_leader.is_some_and(|id| id != now.id)).await;
        if let Ok(now) = found
            && let Some(leader) = leader(&now)
        {
            tokio::select! {
                Err(error) = link(&leader, now.id) => on_error(error),
                _ = until(raft, None, |later| later.current_leader != now.current_leader) => {}
            }
        }
        sleep(rest).await;
    }
}

/// What a transaction of the leading server leaves behind.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Change {
    /// By this the leading server knows its own change again.
    pub(super) proposal: u64,
    /// Shared by the parts of the consensus that have the entry at the same time.
    pub(super) image: Arc<Image>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} tables", self.image.len())
    }
}

/// Where a server is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Address {
    /// What the operator calls it.
    pub(super) name: String,
    /// Its address for other servers.
    pub(super) raft: String,
    /// The server does not vote.
    pub(super) is_edge: bool,
}
