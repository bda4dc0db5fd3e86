//! A queue that hands connections to the HTTP listener after they have been accepted elsewhere.
//!
//! The connections may have been accepted by another part of this server or by a different server.
//! The same queue type is also used for control links between replicated servers.

use tokio::sync::{mpsc, watch};

/// The length of the queue.
const MAX_WAITING_CONNECTIONS: usize = 1_024;

/// Passes connections that arrived elsewhere to the HTTP listener of this server. Clones share their state.
pub(crate) struct Handoff<T>(watch::Sender<Option<mpsc::Sender<T>>>);

impl<T> Clone for Handoff<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Default for Handoff<T> {
    fn default() -> Self {
        Self(watch::Sender::new(None))
    }
}

impl<T> Handoff<T> {
    /// Makes the queue for a new listener. Connections that are still queued when the receiver is dropped are not served.
    pub(crate) fn listen(&self) -> mpsc::Receiver<T> {
        let (sender, arrivals) = mpsc::channel(MAX_WAITING_CONNECTIONS);
        self.0.send_replace(Some(sender));
        arrivals
    }

    /// Waits until there is a listener, because this server leads or serves alone.
    pub(crate) async fn listener(&self) -> mpsc::Sender<T> {
        let mut listeners = self.0.subscribe();
        loop {
            let listener = listeners.borrow_and_update().clone();
            if let Some(listener) = listener.filter(|listener| !listener.is_closed()) {
                return listener;
            }
            // The wait can't fail, because the channel's sender outlives it.
            let _ = listeners.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    /// A server may be elected and not lead after all.
    #[tokio::test]
    async fn handoff_waits_for_a_live_listener() {
        let handoff = Handoff::<()>::default();
        let ended = handoff.listen();
        assert!(!handoff.listener().await.is_closed());
        drop(ended);
        let mut next = std::pin::pin!(handoff.listener());
        assert!(timeout(Duration::ZERO, &mut next).await.is_err());
        let _arrivals = handoff.listen();
        assert!(!next.await.is_closed());
    }
}
