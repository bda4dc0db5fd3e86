//! The handle of the running openraft instance, and access to its state.

use std::io;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;

use crate::codec::failed;
use crate::machine::Machine;
use crate::types::{Metrics, Types};

/// This server's part in the consensus.
pub(crate) type Raft = openraft::Raft<Types, Machine>;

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
    raft.wait(within).metrics(wanted, "expected Raft state").await.map_err(failed)
}

/// Waits until the leader's id meets a condition. Unlike [`until`], this is not woken by each entry and heartbeat.
///
/// # Errors
/// The consensus has ended.
pub(crate) async fn until_leader(
    raft: &Raft,
    wanted: impl Fn(Option<u64>) -> bool + Send + Sync,
) -> io::Result<Metrics> {
    let mut roles = raft.server_metrics();
    while !wanted(roles.borrow_watched().current_leader) {
        roles.changed().await.map_err(failed)?;
    }
    // openraft publishes the whole state a moment later.
    until(raft, None, |now| wanted(now.current_leader)).await
}
