//! The TCP-like stream of `dial` and `listen`, in a form that threads or tasks can share.

use std::future::{pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use meetpoint::{CloseReason, Connection, LINGER_EXPIRED, OwnedReadHalf, OwnedWriteHalf};
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _, copy, sink};
use tokio::sync::Mutex;

use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::streams::{SendHalf, Sender};

/// The most that [`ByteStream::read_some`] returns, which is the default buffer limit of `asyncio`.
const MAX_READ_BYTES: usize = 64 * 1024;
/// How much incoming data a closing stream discards. This is more than the buffers of a TCP
/// connection usually hold. It is limited so that a peer cannot keep sending to no purpose.
const MAX_DISCARDED_BYTES: u64 = 32 * 1024 * 1024;

/// A bidirectional byte stream, which keeps its node alive.
///
/// One caller can read while another writes. Dropping the stream closes it after all queued data
/// has been sent.
#[derive(Debug)]
pub struct ByteStream {
    connection: Connection,
    reader: Mutex<OwnedReadHalf>,
    sender: Sender<Writer>,
}

impl ByteStream {
    /// Must be called within the runtime.
    pub(crate) fn new(stream: meetpoint::Stream, endpoint: &Endpoint) -> Self {
        endpoint.leave_at_exit();

        let connection = stream.connection().clone();
        let (reader, half) = stream.into_split();
        let writer = Writer { half, failure: None, endpoint: endpoint.without_protocol() };
        let sender = Sender::with_backlog(writer, &connection, Some(endpoint.backlog.clone()));

        Self { connection, reader: Mutex::new(reader), sender }
    }

    /// Returns the connection, which provides the peer's identity, the path and the close reason.
    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Waits for data and returns the number of bytes read, or 0 at EOF. This is cancel safe.
    ///
    /// # Errors
    /// Fails if the connection closed before EOF.
    pub async fn read(&self, buffer: &mut [u8]) -> Result<usize, Failure> {
        let read = self.reader.lock().await.read(buffer).await;
        read.map_err(|error| Failure::of_stream(&error))
    }

    /// Like [`ByteStream::read`], but returns a new buffer, which is empty at EOF.
    ///
    /// # Errors
    /// Fails if the connection closed before EOF.
    pub async fn read_some(&self) -> Result<Vec<u8>, Failure> {
        self.read_up_to(MAX_READ_BYTES).await
    }

    /// Like [`ByteStream::read_some`], but with another limit, which must not be zero.
    ///
    /// # Errors
    /// Fails if the connection closed before EOF.
    pub async fn read_up_to(&self, max_bytes: usize) -> Result<Vec<u8>, Failure> {
        let mut reader = self.reader.lock().await;

        // The buffer only exists during a poll, so that an idle stream holds none.
        let reading = poll_fn(|cx| {
            let mut data = Vec::<u8>::with_capacity(max_bytes);
            let read = ready!(pin!(reader.read_buf(&mut data)).poll(cx));
            Poll::Ready(read.map(|_| data))
        });
        reading.await.map_err(|error| Failure::of_stream(&error))
    }

    /// Queues `data`, even if the future is dropped. The future completes when the SDK has accepted
    /// this and all earlier data.
    ///
    /// # Errors
    /// Fails if this write or an earlier one has failed.
    pub fn write(&self, data: Bytes) -> impl Future<Output = Result<(), Failure>> + Send + use<> {
        self.connection.count_buffered(data.len());
        self.sender.write(data)
    }

    /// See [`Sender::write_unqueued`].
    ///
    /// # Errors
    /// As [`ByteStream::write`].
    pub async fn write_unqueued(&self, data: Bytes) -> Result<(), Failure> {
        self.connection.count_buffered(data.len());
        self.sender.write_unqueued(data).await
    }

    /// Queues EOF, even if the future is dropped. The stream can still be read afterward.
    ///
    /// # Errors
    /// Fails if the peer is already known to have missed data.
    pub fn shutdown(&self) -> impl Future<Output = Result<(), Failure>> + Send + use<> {
        self.sender.finish()
    }

    /// Queues EOF. The future waits until the peer has acknowledged everything, and then closes the
    /// connection. After that, the process can exit in any way without losing data.
    ///
    /// # Errors
    /// Fails if a write has failed, or if the connection was lost before the acknowledgment. As with
    /// TCP, it is not an error if the peer closes the stream without reading everything.
    pub fn close(self: Arc<Self>) -> impl Future<Output = Result<(), Failure>> + Send {
        let shutdown = self.shutdown();

        async move {
            tokio::select! {
                biased;
                // The next step encounters the same error, and decides whether it matters.
                _ = shutdown => {}
                () = self.discard_incoming() => {}
            }
            let delivered = self.sender.half().await.delivered().await;

            self.connection.close_gracefully().await;
            delivered
        }
    }

    /// Closes both directions immediately and discards unsent data, like a TCP reset.
    pub fn abort(&self) {
        self.connection.close(0, "the stream was aborted");
    }

    /// Unblocks a peer that is also waiting to close the stream. This never completes.
    pub async fn discard_incoming(&self) {
        let mut reader = self.reader.lock().await;

        // If the connection has failed, the queued writes report that.
        let _ = copy(&mut (&mut *reader).take(MAX_DISCARDED_BYTES), &mut sink()).await;
        pending::<()>().await;
    }
}

#[derive(Debug)]
struct Writer {
    half: OwnedWriteHalf,
    /// The first error, which is kept because nobody may have been waiting for that write.
    failure: Option<Failure>,
    /// The exit handler can only reach the node while an endpoint exists.
    endpoint: Endpoint,
}

impl Writer {
    async fn delivered(&mut self) -> Result<(), Failure> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }

        let connection = self.half.connection().clone();
        let acknowledged = tokio::select! {
            biased;
            acknowledged = self.half.shutdown() => acknowledged,
            () = self.endpoint.close_when_stalled(&connection) => self.half.shutdown().await,
        };

        acknowledged.or_else(|error| match CloseReason::of(&error) {
            Some(CloseReason::ClosedByPeer { .. } | CloseReason::PeerLeft | CloseReason::NodeEnded) => Ok(()),
            _ => Err(Failure::of_stream(&error)),
        })
    }

    async fn write_all(&mut self, mut data: Bytes) -> io::Result<()> {
        let connection = self.half.connection().clone();

        while !data.is_empty() {
            tokio::select! {
                biased;
                written = self.half.write_buf(&mut data) => {
                    written?;
                }
                () = self.endpoint.backlog.stalled(&connection) => {
                    // This fails the next write, and keeps the peer from seeing a regular EOF.
                    connection.close(0, LINGER_EXPIRED);
                }
            }
        }
        Ok(())
    }
}

impl SendHalf for Writer {
    async fn send(&mut self, data: Bytes) -> Result<(), Failure> {
        if self.failure.is_none()
            && let Err(error) = self.write_all(data).await
        {
            self.failure = Some(Failure::of_stream(&error));
        }
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn send_eof(&mut self) -> Result<(), Failure> {
        // The first poll sends EOF. As with a socket, the caller does not wait for the peer.
        match Pin::new(&mut self.half).poll_shutdown(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Err(error)) => Err(Failure::of_stream(&error)),
            Poll::Ready(Ok(())) | Poll::Pending => Ok(()),
        }
    }
}
