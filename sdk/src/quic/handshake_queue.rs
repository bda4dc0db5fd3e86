//! Limits the concurrent handshakes with one peer.
//!
//! Without a limit, the handshakes in a large burst would overload a slow line or a busy machine
//! until many of them time out. The limit grows while handshakes are fast, and shrinks while they
//! are slow.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_io::time::{Instant, timeout};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{ALL_HANDSHAKES_TIMEOUT, ConnectError};

/// The initial number of concurrent handshakes fills about one initial congestion window.
const INITIAL_SLOTS: usize = 8;
const MIN_SLOTS: usize = 4;
const MAX_SLOTS: usize = 64;

/// A handshake is slow if it takes this much longer than a round trip.
const MAX_QUEUEING_DELAY: Duration = Duration::from_millis(100);
/// How much one handshake may delay the others on a busy machine.
const DELAY_PER_HANDSHAKE: Duration = Duration::from_millis(250);

/// The queue of outgoing handshakes with one peer.
#[derive(Debug)]
pub(crate) struct HandshakeQueue {
    slots: Semaphore,
    limit: AtomicUsize,
    /// The number of handshakes that have ended without timing out.
    completed: AtomicU64,
}

impl HandshakeQueue {
    pub(crate) fn new() -> Self {
        Self {
            slots: Semaphore::new(INITIAL_SLOTS),
            limit: AtomicUsize::new(INITIAL_SLOTS),
            completed: AtomicU64::new(0),
        }
    }

    /// Returns how much the other running handshakes may delay the caller's.
    pub(super) fn expected_delay(&self) -> Duration {
        let others = self.limit.load(Relaxed).saturating_sub(self.slots.available_permits() + 1);
        DELAY_PER_HANDSHAKE * others as u32
    }

    /// Runs a handshake when its turn comes. It waits for as long as earlier ones keep completing.
    pub(super) async fn run<T>(
        &self,
        rtt: Duration,
        handshake: impl Future<Output = Result<T, ConnectError>>,
    ) -> Result<T, ConnectError> {
        let slot = self.acquire().await.ok_or(ConnectError::TimedOut)?;
        let start = Instant::now();
        let outcome = timeout(ALL_HANDSHAKES_TIMEOUT, handshake).await.unwrap_or(Err(ConnectError::TimedOut));

        if !matches!(outcome, Err(ConnectError::TimedOut)) {
            self.completed.fetch_add(1, Relaxed);
        }
        self.release(slot, start.elapsed() > rtt + MAX_QUEUEING_DELAY);
        outcome
    }

    async fn acquire(&self) -> Option<SemaphorePermit<'_>> {
        let mut acquiring = pin!(self.slots.acquire());
        loop {
            let completed = self.completed.load(Relaxed);
            match timeout(ALL_HANDSHAKES_TIMEOUT, &mut acquiring).await {
                Ok(slot) => return slot.ok(),
                Err(_) if self.completed.load(Relaxed) == completed => return None,
                Err(_) => {}
            }
        }
    }

    fn release(&self, slot: SemaphorePermit<'_>, was_slow: bool) {
        let is_full = self.slots.available_permits() == 0;
        let shrink = |limit| (limit > MIN_SLOTS).then_some(limit - 1);
        let grow = |limit| (limit < MAX_SLOTS).then_some(limit + 1);

        if was_slow && self.limit.try_update(Relaxed, Relaxed, shrink).is_ok() {
            slot.forget();
        } else if !was_slow && is_full && self.limit.try_update(Relaxed, Relaxed, grow).is_ok() {
            self.slots.add_permits(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;
    use crate::quic::HANDSHAKE_TIMEOUT;

    const BURST: usize = 600;
    const RTT: Duration = Duration::from_millis(50);

    /// Returns how many handshakes of a burst succeed, how long it takes, and the final limit.
    async fn burst(duration: Duration) -> (usize, Duration, usize) {
        let queue = HandshakeQueue::new();
        let start = Instant::now();
        let handshake =
            async || timeout(HANDSHAKE_TIMEOUT, sleep(duration)).await.map_err(|_| ConnectError::TimedOut);

        let outcomes = join_all((0..BURST).map(|_| queue.run(RTT, handshake()))).await;
        (outcomes.iter().flatten().count(), start.elapsed(), queue.limit.into_inner())
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_adapts_to_the_speed_of_the_peer() {
        for (duration, expected_limit) in [(RTT, MAX_SLOTS), (HANDSHAKE_TIMEOUT * 4 / 5, MIN_SLOTS)] {
            let (succeeded, _, limit) = burst(duration).await;
            assert_eq!((succeeded, limit), (BURST, expected_limit));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_does_not_wait_for_a_silent_peer() {
        let (succeeded, elapsed, _) = burst(2 * HANDSHAKE_TIMEOUT).await;
        assert_eq!(succeeded, 0);
        assert!(elapsed <= ALL_HANDSHAKES_TIMEOUT + HANDSHAKE_TIMEOUT, "{elapsed:?}");
    }
}
