//! Supervision and shutdown of a server's tasks.
//!
//! Shutdown first signals all tasks to stop and then aborts any that are still running.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tracing::error;

/// How long [`Tasks::shutdown`] lets tasks continue, for example to finish a response.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(200);

/// A group of tasks that may outlive the code that spawned them. Clones refer to the same group.
#[derive(Debug, Clone)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    abort: CancellationToken,
    /// The name of the first essential task that exited before `stop` was cancelled.
    ended: watch::Sender<Option<&'static str>>,
}

impl Default for Tasks {
    fn default() -> Self {
        let abort = CancellationToken::new();
        Self::new(TaskTracker::new(), abort.child_token(), abort)
    }
}

impl Tasks {
    /// Creates a group that spawns its tasks on `tracker`.
    ///
    /// Cancelling `stop` requests that the tasks exit, and cancelling `abort` drops them.
    #[must_use]
    pub fn new(tracker: TaskTracker, stop: CancellationToken, abort: CancellationToken) -> Self {
        Self { tracker, stop, abort, ended: watch::Sender::new(None) }
    }

    /// Returns the token that is cancelled when the tasks should exit.
    #[must_use]
    pub fn stop(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Returns the token that is cancelled when the remaining tasks are dropped.
    #[must_use]
    pub fn abort(&self) -> CancellationToken {
        self.abort.clone()
    }

    /// Returns a guard that aborts all tasks when it is dropped.
    #[must_use]
    pub fn abort_on_drop(&self) -> DropGuard {
        self.abort().drop_guard()
    }

    /// Spawns a task that may exit at any time. A panic is logged, and only affects this task.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        // Without the box, each wrapping future would contain another copy of the task's state.
        self.tracker.spawn(run(name, self.abort(), task.boxed()));
    }

    /// Spawns a task that must run until the stop. If it panics or returns earlier,
    /// [`ended`](Self::ended) reports its name.
    pub fn spawn_essential(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let handle = self.tracker.spawn(run(name, self.abort(), task.boxed()));
        self.supervise(handle.map(move |_| name).boxed());
    }

    /// Supervises an essential task that was spawned elsewhere. `exit` must resolve to the task's
    /// name when the task exits.
    pub fn supervise(&self, exit: BoxFuture<'static, &'static str>) {
        let stop = self.stop();
        let ended = self.ended.clone();

        self.tracker.spawn(async move {
            if let Some(name) = stop.run_until_cancelled(exit).await
                && !stop.is_cancelled()
            {
                error!(task = name, "server task exited unexpectedly");
                ended.send_modify(|first| *first = first.or(Some(name)));
            }
        });
    }

    /// Waits until an essential task exits unexpectedly, and returns its name.
    pub async fn ended(&self) -> &'static str {
        let mut ended = self.ended.subscribe();
        loop {
            if let Some(name) = *ended.borrow_and_update() {
                return name;
            }
            // `self` holds a sender, so this does not fail.
            let _ = ended.changed().await;
        }
    }

    /// Requests that all tasks exit, aborts those that still run shortly afterwards, and waits.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tracker.close();

        // A client may keep its connection open for much longer.
        let _ = timeout(SHUTDOWN_TIMEOUT, self.tracker.wait()).await;
        self.abort.cancel();
        self.tracker.wait().await;
    }
}

async fn run(name: &'static str, abort: CancellationToken, task: BoxFuture<'static, ()>) {
    if let Some(Err(_)) = abort.run_until_cancelled(AssertUnwindSafe(task).catch_unwind()).await {
        error!(task = name, "server task panicked");
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::oneshot;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_end_of_an_essential_task_is_reported() {
        let tasks = Tasks::default();
        tasks.spawn("connection", async { panic!("a fault in one connection") });
        assert!(timeout(SHUTDOWN_TIMEOUT, tasks.ended()).await.is_err());
        tasks.spawn_essential("listener", async { panic!("a fault in the listener") });
        assert_eq!(tasks.ended().await, "listener");

        let tasks = Tasks::default();
        tasks.spawn_essential("router", async {});
        assert_eq!(tasks.ended().await, "router");

        let tasks = Tasks::default();
        tasks.supervise(async { "writer" }.boxed());
        assert_eq!(tasks.ended().await, "writer");
    }

    #[tokio::test(start_paused = true)]
    async fn shutdown_lets_a_response_finish_and_aborts_an_idle_connection() {
        let tasks = Tasks::default();
        let (written, mut response) = oneshot::channel();
        tasks.spawn("response", async move {
            sleep(SHUTDOWN_TIMEOUT / 2).await;
            written.send(()).unwrap();
        });
        tasks.spawn("idle connection", pending());
        tasks.spawn_essential("listener", tasks.stop().cancelled_owned());
        tasks.shutdown().await;
        assert!(response.try_recv().is_ok());
        assert!(timeout(SHUTDOWN_TIMEOUT, tasks.ended()).await.is_err(), "an end after the stop is expected");
    }
}
