//! The owner of the tasks that one of several servers spawns.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tracing::error;

/// How long tasks may continue after the stop, for example to finish a response. Connections forwarded between servers end at once.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(200);

/// A group of tasks that may outlive the code that spawned them, but not the server. Clones are the same group.
#[derive(Debug, Clone)]
pub struct Tasks {
    tracker: TaskTracker,
    /// Drops the tasks that still run.
    abort: CancellationToken,
    /// Asks the tasks to end. A child of `abort`.
    stop: CancellationToken,
    /// The name of the first essential task that has ended by itself.
    ended: watch::Sender<Option<&'static str>>,
}

impl Tasks {
    /// Makes an empty group. Dropping the guard aborts all of its tasks.
    pub fn new() -> (Self, DropGuard) {
        let abort = CancellationToken::new();
        let (stop, guard) = (abort.child_token(), abort.clone().drop_guard());
        (Self { tracker: TaskTracker::new(), abort, stop, ended: watch::Sender::new(None) }, guard)
    }

    /// The token that is cancelled when the tasks are to end.
    #[must_use]
    pub fn stop(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Spawns a task that may end at any time, such as that of one connection. A panic is logged, and ends only this task.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        // Boxed, because each future that wraps it would hold another copy of its state.
        self.tracker.spawn(run(name, self.abort.clone(), Box::pin(task)));
    }

    /// Spawns a task that has to run until the stop. If it panics or returns earlier, [`ended`](Self::ended) reports its name.
    pub fn spawn_essential(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let task = run(name, self.abort.clone(), Box::pin(task));
        let (stop, ended) = (self.stop.clone(), self.ended.clone());
        self.tracker.spawn(async move {
            task.await;
            if !stop.is_cancelled() {
                error!(task = name, "a task of the server has ended unexpectedly");
                ended.send_modify(|first| *first = first.or(Some(name)));
            }
        });
    }

    /// Waits until an essential task has ended by itself, and returns its name.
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

    /// Asks all tasks to end, aborts those that still run after a short time, and waits for them.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tracker.close();
        // A client may keep its connection open for much longer.
        let _ = timeout(SHUTDOWN_TIMEOUT, self.tracker.wait()).await;
        self.abort.cancel();
        self.tracker.wait().await;
    }
}

async fn run(name: &'static str, abort: CancellationToken, task: impl Future<Output = ()>) {
    if let Some(Err(_)) = abort.run_until_cancelled(AssertUnwindSafe(task).catch_unwind()).await {
        error!(task = name, "a task of the server has panicked");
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
        let (tasks, _guard) = Tasks::new();
        tasks.spawn("connection", async { panic!("a fault in one connection") });
        assert!(timeout(SHUTDOWN_TIMEOUT, tasks.ended()).await.is_err());
        tasks.spawn_essential("listener", async { panic!("a fault in the listener") });
        assert_eq!(tasks.ended().await, "listener");

        let (tasks, _guard) = Tasks::new();
        tasks.spawn_essential("router", async {});
        assert_eq!(tasks.ended().await, "router");
    }

    #[tokio::test(start_paused = true)]
    async fn shutdown_lets_a_response_finish_and_aborts_an_idle_connection() {
        let (tasks, _guard) = Tasks::new();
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
