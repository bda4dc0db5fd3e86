//! Warns when a connection cannot open streams because of the peer's stream limit.

use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::poll_immediate;
use meetpoint_agent::Limit;
use meetpoint_io::time::sleep;
use tokio::sync::{Notify, watch};

use crate::limits::LimitLog;

/// Shorter waits are normal backpressure.
const WARNING_DELAY: Duration = Duration::from_secs(2);

/// Tracks the calls that are waiting to open a stream.
///
/// The supervisor runs the timer, because these calls must also work outside of a Tokio runtime.
#[derive(Debug, Default)]
pub(super) struct BlockedOpens {
    /// Has one receiver for each waiting call, and counts the calls that have succeeded after
    /// waiting.
    calls: watch::Sender<u64>,
    blocked: Notify,
}

impl BlockedOpens {
    /// Runs a call that opens a stream.
    pub(super) async fn watch<T>(&self, opening: impl Future<Output = T>) -> T {
        let mut opening = pin!(opening);
        if let Some(opened) = poll_immediate(&mut opening).await {
            return opened;
        }

        let _waiting = self.calls.subscribe();
        self.blocked.notify_one();

        let opened = opening.await;
        self.calls.send_modify(|completed| *completed += 1);
        opened
    }

    /// Reports the limit once if calls are waiting and none of them makes progress.
    pub(super) async fn warn_if_stuck(&self, peer: &str, protocol: &str, limits: &LimitLog) -> Infallible {
        self.stuck().await;

        limits.count(Limit::PeerStreams);
        tracing::warn!(
            peer,
            protocol,
            limit = Limit::PeerStreams.name(),
            "cannot open another stream, because the peer's limit is reached; close \
             unused streams, or raise `max_streams` on the peer"
        );
        pending().await
    }

    async fn stuck(&self) {
        loop {
            while self.calls.is_closed() {
                self.blocked.notified().await;
            }

            let completed = *self.calls.borrow();
            sleep(WARNING_DELAY).await;
            if !self.calls.is_closed() && *self.calls.borrow() == completed {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_calls_without_progress_are_stuck() {
        for (wait, expected) in [(WARNING_DELAY / 3, false), (WARNING_DELAY * 3, true)] {
            let opens = BlockedOpens::default();
            let calls = async {
                for _ in 0..10 {
                    opens.watch(sleep(wait)).await;
                }
            };

            let is_stuck = tokio::select! {
                () = opens.stuck() => true,
                () = calls => false,
            };
            assert_eq!(is_stuck, expected);
        }
    }
}
