//! Tracks writes that the application has made, but that the SDK has not yet accepted.
//!
//! An `asyncio` write never waits, and a C write continues after its timeout. The SDK only lingers
//! for data that it has accepted, so a node must flush these writes before it leaves.

use std::time::Duration;

use meetpoint::Connection;
use meetpoint_io::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// The queued writes of all byte streams of a node. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backlog {
    /// The node's `linger` setting, which limits the total duration of a flush.
    pub(crate) linger: Option<Duration>,
    operations: TaskTracker,
    flushing: CancellationToken,
    expired: CancellationToken,
}

impl Backlog {
    pub(crate) fn new(linger: Option<Duration>) -> Self {
        Self { linger, ..Self::default() }
    }

    /// Returns a token that delays the flush until it is dropped. Operations that start during the
    /// flush get none, because a task that keeps writing must not prevent the node from leaving.
    pub(crate) fn track(&self) -> Option<TaskTrackerToken> {
        (!self.operations.is_closed()).then(|| self.operations.token())
    }

    /// Waits until every write that is currently queued has completed or failed.
    pub(crate) async fn flush(&self) {
        self.operations.close();
        self.flushing.cancel();

        if let Some(linger) = self.linger
            && timeout(linger, self.operations.wait()).await.is_err()
        {
            self.expired.cancel();
        }
        self.operations.wait().await;
    }

    /// Completes when a blocked write should fail so that the node can leave.
    pub(crate) async fn stalled(&self, connection: &Connection) {
        self.flushing.cancelled().await;

        if self.linger.is_some() {
            self.expired.cancelled().await;
        } else {
            connection.no_progress().await;
        }
    }
}
