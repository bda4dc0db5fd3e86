//! Supervises background tasks on behalf of their *owner*, which is either a node or a
//! `meetpoint-cluster` member.
//!
//! This module is public only for `meetpoint-cluster` and the language bindings.
//!
//! | Spawned with | If the task panics | If the task returns |
//! |---|---|---|
//! | [`Tasks::spawn_essential`] | The owner shuts down | The owner shuts down |
//! | [`Tasks::spawn`] | The owner shuts down | Nothing happens |
//! | [`Tasks::spawn_isolated`] | The panic is logged | Nothing happens |
//!
//! This module only logs and records failures. The owner's driver waits for them in
//! [`Tasks::supervise`], then notifies the application and shuts down.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_io::time::timeout;
use thiserror::Error;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

#[cfg_attr(target_family = "wasm", path = "tasks/web.rs")]
mod runtimes;

pub(crate) use runtimes::Runtimes;

/// How long after an essential task has returned its owner may begin to shut down, for the return to count as part of the shutdown. Both
/// react to the same cause, such as a closed channel, in any order.
const SHUTDOWN_NOTICE_TIMEOUT: Duration = Duration::from_secs(2);

/// A boxed future that keeps the futures that await it `Sync`.
///
/// The code of an `async fn` is compiled into each crate that awaits it, and its drop glue into each codegen unit. Large functions off the
/// data path therefore return a boxed future, which is compiled once.
pub(crate) type SyncBoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + Sync + 'a>>;

/// The error reported when a background task that a node or cluster member depends on has panicked
/// or exited unexpectedly.
///
/// The node or member shuts down as a result. This indicates a bug in this library.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("task \"{task}\" {reason}")]
#[non_exhaustive]
pub struct TaskFailure {
    /// The name of the task that failed.
    pub task: &'static str,
    /// A description of the failure: either `panicked: ` followed by the panic message, or
    /// `returned early`.
    pub reason: String,
}

/// A group of tasks that are canceled and awaited together.
///
/// Clones refer to the same group.
#[derive(Debug, Clone)]
pub struct Tasks {
    running: TaskTracker,
    cancel: CancellationToken,
    owner: Arc<Owner>,
    /// The application may cause a spawn from any thread.
    runtime: Handle,
}

/// The state that all groups of one owner share.
#[derive(Debug)]
struct Owner {
    failure: OnceLock<TaskFailure>,
    failed: CancellationToken,
    shutting_down: CancellationToken,
}

impl Tasks {
    /// Creates the first task group for a new owner. Its tasks run on the current Tokio runtime.
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    #[must_use]
    pub fn in_current_runtime() -> Self {
        let owner = Owner {
            failure: OnceLock::new(),
            failed: CancellationToken::new(),
            shutting_down: CancellationToken::new(),
        };
        Self {
            running: TaskTracker::new(),
            cancel: CancellationToken::new(),
            owner: Arc::new(owner),
            runtime: Handle::current(),
        }
    }

    /// Creates another group with the same owner, which is canceled and awaited separately.
    #[must_use]
    pub fn new_group(&self) -> Self {
        Self { running: TaskTracker::new(), cancel: CancellationToken::new(), ..self.clone() }
    }

    /// Returns a handle to this group that spawns its tasks on `runtime`.
    pub(crate) fn on(&self, runtime: &Handle) -> Self {
        Self { runtime: runtime.clone(), ..self.clone() }
    }

    /// Spawns a task that must run for the lifetime of its owner.
    ///
    /// If the task panics or returns early, the owner shuts down.
    pub fn spawn_essential(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let owner = Arc::clone(&self.owner);
        let task = task.boxed();
        self.spawn(name, async move {
            task.await;
            if timeout(SHUTDOWN_NOTICE_TIMEOUT, owner.shutting_down.cancelled()).await.is_err() {
                tracing::error!(task = name, "task exited unexpectedly");
                owner.fail(TaskFailure { task: name, reason: "returned early".to_owned() });
            }
        });
    }

    /// Spawns a task that may return once its work is done.
    ///
    /// Other tasks rely on that work, so the owner shuts down if the task panics.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name, Box::pin(task));
    }

    /// The task is boxed because each wrapper would double the size of its future, and Tokio's task code would be compiled for each type.
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let owner = Arc::clone(&self.owner);
        self.start(async move {
            if let Err(failure) = catch_panic(name, task).await {
                owner.fail(failure);
            }
        });
    }

    /// Spawns a task that does not affect its owner if it panics.
    ///
    /// Use this for tasks that run application code or serve a single request.
    pub fn spawn_isolated(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> JoinHandle<Option<()>> {
        self.start(catch_panic(name, task.boxed()).map(drop))
    }

    fn start(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<Option<()>> {
        #[cfg(feature = "simulation")]
        let task = crate::simulation::inherit_host(task);

        self.running.spawn_on(self.cancel.clone().run_until_cancelled_owned(task), &self.runtime)
    }

    /// Runs the owner's main loop until it returns or a task fails, and then marks the owner as
    /// shutting down.
    ///
    /// # Errors
    ///
    /// Returns the first failure of a task in any of the owner's groups, or the panic of the main
    /// loop itself.
    pub async fn supervise(
        &self,
        name: &'static str,
        main_loop: impl Future<Output = ()>,
    ) -> Result<(), TaskFailure> {
        let ended = self.owner.failed.run_until_cancelled(catch_panic(name, Box::pin(main_loop))).await;
        if let Some(Err(failure)) = ended {
            self.owner.fail(failure);
        }
        self.begin_shutdown();
        self.failure().map_or(Ok(()), Err)
    }

    /// Shuts down the owner because something that it depends on has failed.
    pub fn fail(&self, failure: TaskFailure) {
        self.owner.fail(failure);
    }

    /// Marks the owner as shutting down, after which essential tasks are allowed to return.
    pub fn begin_shutdown(&self) {
        self.owner.shutting_down.cancel();
    }

    /// Returns the first failure of a task in any of the owner's groups, if there was one.
    #[must_use]
    pub fn failure(&self) -> Option<TaskFailure> {
        self.owner.failure.get().cloned()
    }

    /// Cancels all tasks in this group, including any that are spawned later.
    pub fn cancel(&self) {
        self.cancel.cancel();
    }

    /// Returns `true` if this group has been canceled.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.cancel.is_cancelled()
    }

    /// Waits until all tasks in this group have finished.
    pub async fn wait(&self) {
        self.running.close();
        self.running.wait().await;
    }

    /// Whether the calling thread may block without stopping any task: the runtime has threads of its own, and the caller is no task.
    pub(crate) fn run_while_this_thread_blocks(&self) -> bool {
        self.runtime.runtime_flavor() == RuntimeFlavor::MultiThread && tokio::task::try_id().is_none()
    }

    /// The number of running tasks in this group.
    #[cfg(test)]
    pub(crate) fn count(&self) -> usize {
        self.running.len()
    }
}

impl Owner {
    fn fail(&self, failure: TaskFailure) {
        // Later failures are usually consequences of the first.
        let _ = self.failure.set(failure);
        self.failed.cancel();
    }
}

/// Runs a future to completion, catching any panic.
///
/// # Errors
///
/// Returns a [`TaskFailure`] if the future panics. The panic is also logged with the task's name.
pub async fn catch_panic<T>(name: &'static str, task: impl Future<Output = T>) -> Result<T, TaskFailure> {
    AssertUnwindSafe(task).catch_unwind().await.map_err(|panic| {
        let reason = panic_message(&*panic);
        tracing::error!(task = name, reason, "task panicked");
        TaskFailure { task: name, reason: format!("panicked: {reason}") }
    })
}

/// Extracts the message from a panic payload, or returns `"unknown"` if it is not a string.
#[must_use]
pub fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("unknown")
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::sleep;

    use super::*;

    async fn panics() {
        panic!("a bug");
    }

    /// Checks how an owner ends whose main loop would run for a minute.
    async fn check(start: impl FnOnce(&Tasks), expected: Option<&str>) {
        let tasks = Tasks::in_current_runtime();
        start(&tasks.new_group());
        let ended = tasks.supervise("driver", sleep(Duration::from_secs(60))).await;
        assert_eq!(ended.err().map(|failure| failure.to_string()).as_deref(), expected);
    }

    #[tokio::test(start_paused = true)]
    async fn kind_of_task_decides_whether_its_end_fails_the_owner() {
        let panicked = Some("task \"a\" panicked: a bug");
        check(|tasks| tasks.spawn_essential("a", panics()), panicked).await;
        check(|tasks| tasks.spawn_essential("a", async {}), Some("task \"a\" returned early")).await;
        check(|tasks| tasks.spawn("a", panics()), panicked).await;
        check(|tasks| tasks.spawn("a", async {}), None).await;
        check(|tasks| drop(tasks.spawn_isolated("a", panics())), None).await;
    }

    #[tokio::test(start_paused = true)]
    async fn essential_task_may_return_just_before_the_shutdown() {
        let start = |tasks: &Tasks| {
            tasks.spawn_essential("a", async {});
            let owner = tasks.clone();
            tasks.spawn("b", async move {
                sleep(SHUTDOWN_NOTICE_TIMEOUT / 2).await;
                owner.begin_shutdown();
            });
        };
        check(start, None).await;
    }

    #[tokio::test]
    async fn panic_of_the_main_loop_is_a_failure() {
        let tasks = Tasks::in_current_runtime();
        let failure = tasks.supervise("driver", panics()).await.unwrap_err();
        assert_eq!((failure.task, failure.reason.as_str()), ("driver", "panicked: a bug"));
        assert_eq!(tasks.failure(), Some(failure));
    }

    #[tokio::test(start_paused = true)]
    async fn cancelling_ends_one_group_without_a_failure() {
        let tasks = Tasks::in_current_runtime();
        let other = tasks.new_group();
        tasks.spawn_essential("a", pending());
        other.spawn_essential("b", pending());
        tasks.cancel();
        tasks.wait().await;
        assert_eq!((tasks.count(), other.count(), tasks.failure()), (0, 1, None));
    }

    #[test]
    fn panic_message_is_read_from_both_kinds_of_text() {
        assert_eq!(panic_message(&"a bug"), "a bug");
        assert_eq!(panic_message(&String::from("a bug")), "a bug");
        assert_eq!(panic_message(&7), "unknown");
    }
}
