//! Task trackers and cancellation tokens for the server's two-stage shutdown.

use meetpoint_io::tasks::Tasks;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::http::state::Lifecycle;

/// The server's tasks, and the tokens that tell them to end.
#[derive(Default)]
pub(crate) struct ServerTasks {
    /// Tasks that run as long as the server, such as the registry's writer, the broker and the listeners.
    pub(crate) core: TaskTracker,
    /// Tasks of connections and joins.
    pub(crate) work: TaskTracker,
    /// First stage: no new connections are accepted, and the nodes are notified.
    pub(crate) soft: CancellationToken,
    /// Second stage: everything that still runs ends.
    pub(crate) hard: CancellationToken,
}

impl ServerTasks {
    /// Returns the group for the core tasks. They are never aborted, so they can finish their writes.
    pub(super) fn supervisor(&self) -> Tasks {
        Tasks::new(self.core.clone(), self.soft.clone(), CancellationToken::new())
    }

    /// The handles that HTTP handlers and listeners get.
    pub(super) fn lifecycle(&self) -> Lifecycle {
        Lifecycle { tasks: self.work.clone(), shutdown: self.soft.clone(), halt: self.hard.clone() }
    }
}
