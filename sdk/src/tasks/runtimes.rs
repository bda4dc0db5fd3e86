//! Keeps nodes running while the application's Tokio runtime shuts down.
//!
//! When `main` returns, Tokio drops all tasks and stops their timers and sockets. A node must still
//! deliver the data that has been written, as the kernel does for TCP. Its tasks are therefore
//! divided into three groups:
//!
//! - Tasks that maintain paths and connections always run on a background thread. All nodes of one
//!   application runtime share that thread.
//! - QUIC's tasks run on the application's runtime, so that data does not have to cross threads.
//!   They are *movable*: they continue on the background thread when that runtime shuts down.
//! - All other tasks, including the application's callbacks, stop with the application's runtime.
//!
//! A [`Sentinel`] task detects the shutdown, and delays it until the connections have closed.

use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::task::Poll;
use std::{fmt, io, thread};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::{self, Handle};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::catch_panic;

/// One entry for each application runtime that has nodes.
static ALL: Mutex<Vec<(runtime::Id, Weak<Runtimes>)>> = Mutex::new(Vec::new());

/// Holds the future of a movable task until it is moved.
type Slot = Arc<Mutex<Option<BoxFuture<'static, ()>>>>;

/// An application's runtime and its background runtime. Dropping this stops the background thread.
pub(crate) struct Runtimes {
    pub(crate) application: Handle,
    pub(crate) background: Handle,
    /// The movable tasks by the address of their slot, or `None` after they have moved.
    movable: Mutex<Option<HashMap<usize, Slot>>>,
    has_moved: AtomicBool,
    shutdown: CancellationToken,
    shutdown_delays: TaskTracker,
    _stop: DropGuard,
}

impl Runtimes {
    /// Returns the runtimes for the caller's runtime, and starts the background thread if
    /// necessary.
    ///
    /// The thread inherits the caller's signal mask and network namespace.
    pub(crate) fn current() -> io::Result<Arc<Self>> {
        let application = Handle::current();
        #[cfg(feature = "simulation")]
        if crate::simulation::current_host().is_some() {
            // A simulated node must stay on the runtime that has the virtual clock.
            return Ok(Self::new(application.clone(), application, CancellationToken::new()));
        }

        let mut all = ALL.lock();
        all.retain(|(_, runtimes)| runtimes.strong_count() > 0);

        let known = all.iter().find(|(id, _)| *id == application.id());
        if let Some(runtimes) = known.and_then(|(_, runtimes)| runtimes.upgrade()) {
            return Ok(runtimes);
        }

        let stop = CancellationToken::new();
        let runtimes = Self::new(application, start_thread(stop.clone())?, stop.clone());
        all.push((runtimes.application.id(), Arc::downgrade(&runtimes)));

        let sentinel = Sentinel(Arc::downgrade(&runtimes));
        runtimes.application.spawn(async move {
            stop.cancelled().await;
            drop(sentinel);
        });
        Ok(runtimes)
    }

    fn new(application: Handle, background: Handle, stop: CancellationToken) -> Arc<Self> {
        Arc::new(Self {
            application,
            background,
            movable: Mutex::new(Some(HashMap::new())),
            has_moved: AtomicBool::new(false),
            shutdown: CancellationToken::new(),
            shutdown_delays: TaskTracker::new(),
            _stop: stop.drop_guard(),
        })
    }

    /// Spawns a movable task. It must replace its timers and sockets once [`Runtimes::has_moved`]
    /// returns `true`.
    pub(crate) fn spawn_movable(self: &Arc<Self>, task: BoxFuture<'static, ()>) {
        #[cfg(feature = "simulation")]
        if crate::simulation::current_host().is_some() {
            self.application.spawn(crate::simulation::inherit_host(task));
            return;
        }

        let mut movable = self.movable.lock();
        let Some(slots) = &mut *movable else {
            self.background.spawn(task);
            return;
        };

        let slot = Arc::new(Mutex::new(Some(task)));
        let key = Arc::as_ptr(&slot).addr();
        slots.insert(key, Arc::clone(&slot));
        drop(movable);

        let runtimes = Arc::clone(self);
        self.application.spawn(async move {
            let polling = poll_fn(|cx| {
                let mut slot = slot.lock();
                // Taking the future ensures that it is not moved after it has returned or panicked.
                let Some(mut task) = slot.take() else { return Poll::Ready(()) };
                let poll = task.poll_unpin(cx);
                *slot = poll.is_pending().then_some(task);
                poll
            });
            let _ = catch_panic("QUIC", polling).await;

            if let Some(slots) = &mut *runtimes.movable.lock() {
                slots.remove(&key);
            }
        });
    }

    /// Returns `true` if movable tasks are no longer polled by the application's runtime.
    pub(crate) fn has_moved(&self) -> bool {
        self.has_moved.load(Ordering::Acquire)
    }

    /// Waits until the application's runtime begins to shut down.
    pub(crate) async fn shutdown_started(&self) {
        self.shutdown.cancelled().await;
    }

    /// Returns a token that keeps the application's runtime from completing its shutdown.
    pub(crate) fn delay_shutdown(&self) -> TaskTrackerToken {
        self.shutdown_delays.token()
    }

    fn move_tasks(&self) {
        // The lock keeps new tasks from starting on the background thread before the flag is set.
        let mut movable = self.movable.lock();
        let slots = movable.take().unwrap_or_default();
        let tasks: Vec<_> = slots.values().filter_map(|slot| slot.lock().take()).collect();
        self.has_moved.store(true, Ordering::Release);

        for task in tasks {
            self.background.spawn(task);
        }
    }
}

impl fmt::Debug for Runtimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runtimes").field("has_moved", &self.has_moved).finish_non_exhaustive()
    }
}

/// Starts a thread that drives a new runtime until `stop` is canceled.
fn start_thread(stop: CancellationToken) -> io::Result<Handle> {
    let (sender, started) = mpsc::channel();
    thread::Builder::new().name("meetpoint".to_owned()).spawn(move || {
        match runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = sender.send(Ok(runtime.handle().clone()));
                runtime.block_on(stop.cancelled());
            }
            Err(error) => _ = sender.send(Err(error)),
        }
    })?;

    started.recv().map_err(io::Error::other)?
}

/// Lives in a task of the application's runtime, which drops it when it shuts down.
struct Sentinel(Weak<Runtimes>);

impl Drop for Sentinel {
    fn drop(&mut self) {
        let Some(runtimes) = self.0.upgrade() else { return };
        runtimes.move_tasks();
        runtimes.shutdown.cancel();

        let delays = runtimes.shutdown_delays.clone();
        let (waiting, done) = mpsc::channel::<()>();
        runtimes.background.spawn(async move {
            delays.close();
            delays.wait().await;
            drop(waiting);
        });
        let _ = done.recv();
    }
}
