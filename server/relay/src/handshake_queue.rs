//! Limits how many TLS handshakes a listener processes concurrently.
//!
//! The expensive step of a handshake is responding to the `ClientHello`. Only a few handshakes may
//! run this step at a time, so a burst of new clients cannot starve established connections.
//!
//! A handshake does not count toward this limit while it is waiting for the client, so slow or
//! stalled clients cannot delay anyone else, even if they use many addresses. The listener's
//! [`ConnectionLimiter`](crate::ConnectionLimiter) caps the number of stalled handshakes.

use std::future::poll_fn;
use std::io;
use std::num::NonZeroUsize;
use std::task::Poll;
use std::thread::available_parallelism;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::timeout;

/// The handshakes that are runnable at a time, for each core. Every step of an established
/// connection may wait behind all of them, so there are just enough to keep the cores busy.
const RUNNABLE_PER_CORE: usize = 2;
/// A client that has waited this long is disconnected before any work is spent on it, because the
/// listeners' timeout of 10 seconds would interrupt its handshake. A shorter wait would only make
/// it retry more often.
const MAX_WAIT: Duration = Duration::from_secs(7);

/// The queue in which TLS handshakes wait for CPU time.
pub struct HandshakeQueue {
    turns: Semaphore,
}

impl Default for HandshakeQueue {
    fn default() -> Self {
        let cores = available_parallelism().map_or(1, NonZeroUsize::get);
        Self { turns: Semaphore::new(cores * RUNNABLE_PER_CORE) }
    }
}

impl HandshakeQueue {
    /// Runs `handshake` when it is its turn. Call this once the client's first bytes have arrived.
    ///
    /// # Errors
    /// The error of the handshake, or `TimedOut` if the listener is overloaded.
    pub async fn run<T>(&self, handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let mut handshake = Box::pin(handshake);
        let turn = timeout(MAX_WAIT, self.turns.acquire()).await?.map_err(io::Error::other)?;

        // Without this, a task would take and return its turn in one poll, and none would queue.
        yield_now().await;
        let first_step = poll_fn(|cx| Poll::Ready(handshake.as_mut().poll(cx))).await;
        drop(turn);

        match first_step {
            Poll::Ready(result) => result,
            Poll::Pending => handshake.await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::Arc;

    use tokio::task::JoinSet;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_handshakes_delay_nobody() {
        let queue = Arc::new(HandshakeQueue::default());
        let mut stalled = JoinSet::new();
        for _ in 0..queue.turns.available_permits() * 10 {
            let queue = Arc::clone(&queue);
            stalled.spawn(async move { queue.run(pending::<io::Result<()>>()).await });
        }
        sleep(Duration::from_millis(1)).await;

        let begun = Instant::now();
        queue.run(async { Ok(()) }).await.unwrap();
        assert_eq!(begun.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn no_work_is_spent_on_a_client_that_has_waited_too_long() {
        let queue = HandshakeQueue::default();
        queue.turns.forget_permits(usize::MAX);

        let error = queue.run(async { Ok(()) }).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
