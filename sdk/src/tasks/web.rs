//! The runtimes of a page. There is only one, and it never shuts down, so tasks never move.

use std::future::{pending, poll_fn};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

/// How many times in a row a QUIC task is polled before other tasks run.
const MAX_POLLS: usize = 64;

#[derive(Debug)]
pub(crate) struct Runtimes {
    pub(crate) application: Handle,
    pub(crate) background: Handle,
}

impl Runtimes {
    pub(crate) fn current() -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self { application: Handle::current(), background: Handle::current() }))
    }

    pub(crate) fn spawn_movable(&self, task: BoxFuture<'static, ()>) {
        self.application.spawn(run_in_bursts(task));
    }

    pub(crate) fn has_moved(&self) -> bool {
        false
    }

    pub(crate) async fn shutdown_started(&self) {
        pending::<()>().await;
    }

    pub(crate) fn delay_shutdown(&self) -> impl Send + use<> {}
}

/// Runs a QUIC task, and polls it again immediately when it yields.
///
/// quinn's endpoint yields after 50 µs, which a browser's coarse clock can turn into one or two
/// packets. The connection would then acknowledge each pair, and sending a message is the most
/// expensive thing that a page does.
async fn run_in_bursts(mut task: BoxFuture<'static, ()>) {
    // A Tokio task keeps the same waker for its whole life.
    let inner = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
    let recorder = Arc::new(WakeRecorder { inner, is_woken: AtomicBool::new(false) });
    let waker = Waker::from(Arc::clone(&recorder));

    poll_fn(|_| {
        for _ in 0..MAX_POLLS {
            recorder.is_woken.store(false, Relaxed);
            let outcome = task.as_mut().poll(&mut Context::from_waker(&waker));
            if outcome.is_ready() || !recorder.is_woken.load(Relaxed) {
                return outcome;
            }
        }
        Poll::Pending
    })
    .await;
}

struct WakeRecorder {
    inner: Waker,
    is_woken: AtomicBool,
}

impl Wake for WakeRecorder {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Relaxed);
        self.inner.wake_by_ref();
    }
}
