//! Completes a member's remaining work before it stops.
//!
//! A message is confirmed when the other program takes it. A missing confirmation can therefore
//! mean that the message is still in transit, which is worth waiting for, or that the program is
//! stuck, which is not. To tell these apart, the member sends a *marker* behind its messages, which
//! the receiver confirms without involving its program.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::Messenger;
use super::frame::{self, Head};
use super::sender::Outgoing;

/// How long a stopping member waits without any progress.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between two checks of the remaining work.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The cancellation of a request that does not exist, which every version confirms immediately.
const MARKER: Head = Head::Cancel { id: u64::MAX };

/// A guard for work that a stopping member waits for: messages, responses and streams. Gossip only
/// has one at its publisher, because the other members repair the rest.
pub(crate) type DrainGuard = Arc<()>;

impl Messenger {
    /// Rejects new messages, and waits until all work is complete or makes no further progress.
    pub(crate) async fn drain(&self) {
        self.0.is_leaving.store(true, Relaxed);
        self.0.mailboxes.stop_waiting();
        self.0.streams.stop_waiting();

        // Earlier failures only matter if this member is still cut off. Otherwise, its neighbors
        // have its state, and have passed on its publications.
        if self.topics().has_neighbours() {
            self.0.has_undelivered.store(false, Relaxed);
        }

        self.complete_work().await;
        if self.0.has_undelivered.load(Relaxed) {
            tracing::warn!(
                "stopping although some messages, publications or changes of state may not have \
                 been delivered, because their recipients are unreachable"
            );
        }
    }

    /// Records that data was not delivered, and that no call has returned an error for it.
    pub(super) fn note_undelivered(&self) {
        self.0.has_undelivered.store(true, Relaxed);
    }

    async fn complete_work(&self) {
        loop {
            let remaining = self.remaining_work();
            if remaining == 0 {
                return;
            }
            if self.wait_for_completion(remaining).await {
                continue;
            }

            self.transmit_queued_messages().await;
            if !self.wait_for_completion(remaining).await {
                return tracing::warn!(
                    count = remaining,
                    "stopping although messages or responses have not been confirmed for {DRAIN_TIMEOUT:?}"
                );
            }
        }
    }

    /// Returns a guard that delays [`Messenger::drain`] for as long as it is held.
    pub(crate) fn drain_guard(&self) -> DrainGuard {
        self.0.drain_guard.clone()
    }

    fn remaining_work(&self) -> usize {
        Arc::strong_count(&self.0.drain_guard) - 1
    }

    /// Waits for half of [`DRAIN_TIMEOUT`] until less than this much work remains. Returns whether
    /// it does.
    async fn wait_for_completion(&self, remaining: usize) -> bool {
        let deadline = Instant::now() + DRAIN_TIMEOUT / 2;
        while self.remaining_work() >= remaining {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Waits until the queued messages have reached their members, for as long as data is flowing.
    async fn transmit_queued_messages(&self) {
        let senders: Vec<_> = self.0.senders.lock().values().cloned().collect();
        let markers = senders.iter().filter(|sender| sender.waiting() > 0).map(|sender| {
            let (done, outcome) = oneshot::channel();
            let marker = Outgoing {
                head: frame::head(&MARKER, &[]),
                payload: Bytes::new(),
                request: None,
                done: Some(done),
                _room: None,
                drain_guard: None,
            };
            sender.push(self, marker);
            outcome
        });
        self.while_data_flows(DRAIN_TIMEOUT, join_all(markers), || true).await;
    }
}
