//! Ownership of the server's tasks: supervision while it runs, and the two stages of its shutdown.

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::RunError;
use crate::http::state::Lifecycle;

/// The server's tasks, and the tokens that tell them to end.
#[derive(Default)]
pub(crate) struct Tasks {
    /// Tasks that run as long as the server, such as the registry's writer, the broker and the listeners.
    pub(crate) core: TaskTracker,
    /// Tasks of connections and joins.
    pub(crate) work: TaskTracker,
    /// First stage: no new connections are accepted, and the nodes are notified.
    pub(crate) soft: CancellationToken,
    /// Second stage: everything that still runs ends.
    pub(crate) hard: CancellationToken,
}

impl Tasks {
    /// The handles that HTTP handlers and listeners get.
    pub(super) fn lifecycle(&self) -> Lifecycle {
        Lifecycle { tasks: self.work.clone(), shutdown: self.soft.clone(), halt: self.hard.clone() }
    }
}

/// Reports the first of the long-lived tasks that returns or panics. Dropping it leaves the tasks running on their tracker.
pub(crate) struct Supervisor {
    tracker: TaskTracker,
    /// Each resolves to its task's name.
    ends: FuturesUnordered<BoxFuture<'static, &'static str>>,
}

impl Supervisor {
    pub(super) fn new(tracker: &TaskTracker) -> Self {
        Self { tracker: tracker.clone(), ends: FuturesUnordered::new() }
    }

    /// Starts a task that must run until the shutdown. `name` becomes part of [`RunError::TaskEnded`].
    pub(crate) fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let handle = self.tracker.spawn(task);
        self.watch(handle.map(move |_| name));
    }

    /// Supervises a task that was started elsewhere. `end` resolves to the task's name when the task has ended.
    pub(super) fn watch(&mut self, end: impl Future<Output = &'static str> + Send + 'static) {
        self.ends.push(end.boxed());
    }

    /// Waits until one of the tasks ends.
    pub(super) async fn first_end(mut self) -> RunError {
        match self.ends.next().await {
            Some(name) => RunError::TaskEnded(name),
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn task_that_returns_or_panics_is_reported_by_name() {
        for panics in [false, true] {
            let mut supervisor = Supervisor::new(&TaskTracker::new());
            supervisor.spawn("steady task", std::future::pending());
            supervisor.spawn("failing task", async move { assert!(!panics) });
            assert!(matches!(supervisor.first_end().await, RunError::TaskEnded("failing task")));
        }
    }
}
