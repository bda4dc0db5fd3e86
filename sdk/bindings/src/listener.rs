//! A listener that one thread or task can close while others are waiting for streams.

use std::future::poll_fn;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use meetpoint::Stream;
use tokio_util::sync::{CancellationToken, ReusableBoxFuture};

use crate::byte_stream::ByteStream;
use crate::ending::Ending;
use crate::endpoint::Endpoint;
use crate::failure::Failure;

/// Accepts the streams of one service. It keeps its node alive until it is closed or dropped.
#[derive(Debug)]
pub struct Listener {
    open: Mutex<Option<Open>>,
    /// Serializes the callers of `accept`, because a future only wakes the last task that polled
    /// it.
    turn: tokio::sync::Mutex<()>,
    closed: CancellationToken,
    ending: Ending,
}

#[derive(Debug)]
struct Open {
    /// Owns the SDK's listener. Callers do not borrow it, so `close` can drop it without waiting.
    next: ReusableBoxFuture<'static, (io::Result<Stream>, meetpoint::Listener)>,
    endpoint: Endpoint,
}

impl Listener {
    pub(crate) fn new(listener: meetpoint::Listener, endpoint: &Endpoint) -> Self {
        let next = ReusableBoxFuture::new(next_stream(listener, endpoint.node.ended()));
        Self {
            open: Mutex::new(Some(Open { next, endpoint: endpoint.without_protocol() })),
            turn: tokio::sync::Mutex::new(()),
            closed: CancellationToken::new(),
            ending: endpoint.ending.clone(),
        }
    }

    /// Waits for the next stream. This is cancel safe.
    ///
    /// # Errors
    /// [`Kind::NodeEnded`](crate::Kind::NodeEnded) if the listener is closed or the node has shut
    /// down. It is [unexpected](Failure::is_unexpected) unless the program has caused that.
    pub async fn accept(&self) -> Result<ByteStream, Failure> {
        let _turn = self.turn.lock().await;
        let accepted = self.closed.run_until_cancelled(poll_fn(|cx| self.poll_accept(cx))).await;

        let Some(accepted) = accepted else {
            let closed = io::Error::new(io::ErrorKind::NotConnected, "the listener is closed");
            return Err(Failure::of_service(closed));
        };
        accepted.map_err(|error| self.ending.explain(Failure::of_service(error)))
    }

    /// Stops the service and releases its name. Streams that have been accepted stay open.
    pub fn close(&self) {
        self.closed.cancel();

        // Dropping the node can block, so it must happen after the lock has been released.
        let open = self.open().take();
        drop(open);
    }

    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<ByteStream>> {
        let mut open = self.open();
        let Some(Open { next, endpoint }) = &mut *open else { return Poll::Pending };

        let (stream, listener) = ready!(next.poll(cx));
        next.set(next_stream(listener, endpoint.node.ended()));

        Poll::Ready(stream.map(|stream| ByteStream::new(stream, endpoint)))
    }

    fn open(&self) -> MutexGuard<'_, Option<Open>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn next_stream(
    listener: meetpoint::Listener,
    node_ended: impl Future<Output = ()>,
) -> (io::Result<Stream>, meetpoint::Listener) {
    let stream = listener.accept().await.map(|(stream, _)| stream);
    if stream.is_err() {
        // If the accepting task has panicked, the node has yet to report that.
        node_ended.await;
    }

    (stream, listener)
}
