//! Extends the time limit of a dial that waits behind many others.
//!
//! The agent only sends a few requests to the server at a time. When a node dials thousands of
//! peers, a fixed time limit would expire before the last requests have been sent.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_io::time::timeout;
use tokio_util::task::TaskTracker;

/// The number of dials that the agent starts without queuing any.
const CONCURRENT_DIALS: usize = 64;

/// The dials that are waiting for a path.
#[derive(Debug, Default)]
pub(super) struct DialQueue {
    pending: TaskTracker,
    /// The number of dials that have ended without timing out.
    completed: AtomicUsize,
}

impl DialQueue {
    /// Returns `None` if `dial` takes longer than `limit`. The limit starts again if the dial was
    /// queued, and the queue has advanced.
    pub(super) async fn run<T>(&self, limit: Duration, dial: impl Future<Output = T>) -> Option<T> {
        let mut ahead = self.pending.len();
        let _pending = self.pending.token();
        let mut dial = pin!(dial);

        loop {
            let before = self.completed.load(Relaxed);
            if let Ok(outcome) = timeout(limit, &mut dial).await {
                self.completed.fetch_add(1, Relaxed);
                return Some(outcome);
            }

            let progress = self.completed.load(Relaxed).wrapping_sub(before);
            if ahead < CONCURRENT_DIALS || progress == 0 {
                return None;
            }
            ahead = ahead.saturating_sub(progress).min(self.pending.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn a_burst_may_exceed_the_limit_while_it_advances() {
        let queue = DialQueue::default();
        let dials = (0..500_u32).map(|position| queue.run(LIMIT, sleep(LIMIT / 100 * position)));

        assert!(join_all(dials).await.iter().all(Option::is_some));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_burst_times_out() {
        let queue = DialQueue::default();
        let start = Instant::now();

        join_all((0..500).map(|_| queue.run(LIMIT, pending::<()>()))).await;
        assert!(start.elapsed() < 2 * LIMIT);
    }
}
