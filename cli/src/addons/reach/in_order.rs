//! Serves connections in order: the other side sees a program's actions on several connections in the order in which they happened.
//!
//! Some programs rely on that, because it holds without a node in between. `iperf3`, for example, opens several connections whose order it
//! knows, and refuses a client that comes before the end of the previous one. Separate tasks would overtake each other. So all connections
//! of a listener, or of another node, belong to one task, which polls them in the order in which they become ready.

use std::pin::pin;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

/// The connections that are served.
pub(super) struct InOrder<F>(FuturesUnordered<F>);

impl<F: Future<Output = ()>> InOrder<F> {
    pub(super) fn new() -> Self {
        Self(FuturesUnordered::new())
    }

    /// Adds a connection. It is first polled after the earlier ones have done what they can.
    pub(super) fn add(&mut self, connection: F) {
        self.0.push(connection);
    }

    /// Serves the connections until `event` completes.
    pub(super) async fn until<T>(&mut self, event: impl Future<Output = T>) -> T {
        let mut event = pin!(event);
        loop {
            tokio::select! {
                biased;
                Some(()) = self.0.next() => {}
                happened = &mut event => return happened,
            }
        }
    }
}
