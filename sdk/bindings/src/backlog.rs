//! Tracks writes that the application has made, but that the SDK has not yet accepted.
//!
//! An `asyncio` write never waits, and a C write continues after its timeout. The SDK only lingers
//! for data that it has accepted, so a node must flush these writes before it leaves.

use std::time::Duration;

use meetpoint::{LINGER_EXPIRED, STALLED};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// How long a flush waits for a peer that accepts no data. Flow control grants credit in large
/// steps, so a slow reader can appear to be idle for many seconds.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The queued writes of all byte streams of a node. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backlog {
    /// The node's `linger` setting, which limits the total duration of a flush.
    linger: Option<Duration>,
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

    /// Completes when a blocked write should fail so that the node can leave, and returns why.
    pub(crate) async fn stalled(&self) -> &'static str {
        self.flushing.cancelled().await;

        if self.linger.is_some() {
            self.expired.cancelled().await;
            LINGER_EXPIRED
        } else {
            sleep(STALL_TIMEOUT).await;
            STALLED
        }
    }
}
