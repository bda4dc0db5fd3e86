//! Limits the concurrent handshakes with one peer.
//!
//! Without a limit, the handshakes in a large burst would slow each other down until many of them
//! time out.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{ConnectError, HANDSHAKE_TIMEOUT};

/// The number of concurrent outgoing handshakes with one peer.
const SLOTS: usize = 32;
const DELAY_PER_HANDSHAKE: Duration = Duration::from_millis(250);

/// The queue of outgoing handshakes with one peer.
#[derive(Debug)]
pub(crate) struct HandshakeQueue {
    slots: Semaphore,
    /// The number of handshakes that have ended without timing out.
    completed: AtomicU64,
}

impl HandshakeQueue {
    pub(crate) fn new() -> Self {
        Self { slots: Semaphore::new(SLOTS), completed: AtomicU64::new(0) }
    }

    /// Returns how much the other running handshakes may delay this one on a busy machine.
    pub(super) fn expected_delay(&self) -> Duration {
        let others = (SLOTS - self.slots.available_permits()).saturating_sub(1);
        DELAY_PER_HANDSHAKE * others as u32
    }

    /// Runs a handshake when its turn comes. It waits for as long as earlier ones keep completing.
    pub(super) async fn run<T>(
        &self,
        handshake: impl Future<Output = Result<T, ConnectError>>,
    ) -> Result<T, ConnectError> {
        let mut acquiring = pin!(self.slots.acquire());
        let _slot = loop {
            let completed = self.completed.load(Relaxed);
            match timeout(HANDSHAKE_TIMEOUT, &mut acquiring).await {
                Ok(slot) => break slot,
                Err(_) if self.completed.load(Relaxed) == completed => return Err(ConnectError::TimedOut),
                Err(_) => {}
            }
        };

        let outcome = handshake.await;
        if !matches!(outcome, Err(ConnectError::TimedOut)) {
            self.completed.fetch_add(1, Relaxed);
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    const ROUNDS: u32 = 10;

    /// Returns how many handshakes of a burst succeed, and how long the burst takes.
    async fn burst(duration: Duration) -> (usize, Duration) {
        let queue = HandshakeQueue::new();
        let start = Instant::now();
        let handshake =
            async || timeout(HANDSHAKE_TIMEOUT, sleep(duration)).await.map_err(|_| ConnectError::TimedOut);

        let outcomes = join_all((0..ROUNDS as usize * SLOTS).map(|_| queue.run(handshake()))).await;
        (outcomes.iter().flatten().count(), start.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_waits_for_a_slow_peer() {
        let duration = HANDSHAKE_TIMEOUT * 4 / 5;
        assert_eq!(burst(duration).await, (ROUNDS as usize * SLOTS, ROUNDS * duration));
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_does_not_wait_for_a_silent_peer() {
        let (succeeded, elapsed) = burst(2 * HANDSHAKE_TIMEOUT).await;
        assert!(succeeded == 0 && elapsed <= 2 * HANDSHAKE_TIMEOUT, "{succeeded} in {elapsed:?}");
    }
}
