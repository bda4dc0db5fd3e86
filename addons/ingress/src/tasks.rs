//! The owner of the tasks that serve visitors.

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The owner of an ingress's tasks, and the stages of its shutdown.
#[derive(Debug, Clone, Default)]
pub struct Tasks {
    /// Has all tasks.
    pub tracker: TaskTracker,
    /// Cancelled when HTTP connections are to finish their running requests, and take no further ones.
    pub stop: CancellationToken,
    /// Cancelled when all connections are to be cut off.
    pub halt: CancellationToken,
}

impl Tasks {
    pub(crate) fn spawn(&self, task: impl Future + Send + 'static) {
        let halt = self.halt.clone();
        self.tracker.spawn(async move {
            halt.run_until_cancelled(task).await;
        });
    }
}

impl<F: Future + Send + 'static> hyper::rt::Executor<F> for Tasks {
    fn execute(&self, task: F) {
        self.spawn(task);
    }
}
