//! The [`Stream`] type and its `AsyncRead` and `AsyncWrite` implementations.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use futures_util::FutureExt as _;
use quinn::{ConnectionError, ReadError, RecvStream, SendStream, StoppedError, VarInt, WriteError};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop;

use crate::api::connection::Connection;
use crate::api::lifetime::is_node_end;
use crate::node::Node;

type Waiting<T> = Pin<Box<dyn Future<Output = T> + Send + Sync>>;

/// A reliable, bidirectional byte stream to a peer, like a [`TcpStream`].
///
/// You get a stream from [`Node::dial`] or [`Listener::accept`]. It implements [`AsyncRead`] and
/// [`AsyncWrite`], and either side can send first. To read and write from different tasks, use
/// [`tokio::io::split()`]. A stream keeps its node alive.
///
/// # Closing
///
/// Calling [`shutdown`](tokio::io::AsyncWriteExt::shutdown) closes the sending direction and waits
/// until the peer has acknowledged all data. You can continue to read afterward. If you drop the
/// stream instead, the remaining data is [delivered in the background](crate::Builder::linger).
///
/// # Errors
///
/// Reads and writes can fail with these kinds of I/O errors, among others:
///
/// - [`BrokenPipe`] if the peer closed the stream.
/// - [`ConnectionReset`] if the peer closed the underlying connection and gave a reason.
/// - [`ConnectionAborted`] if this node closed the underlying connection, for example because all
///   paths to the peer were lost.
///
/// # Cancel safety
///
/// `read` and `write` are cancel safe. If they are canceled, no data has been transferred. As with
/// TCP, methods such as `read_exact` and `write_all` are not cancel safe.
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
/// use tokio::io::{AsyncReadExt, AsyncWriteExt};
///
/// let mut stream = node.dial("bob", "echo").await?;
/// stream.write_all(b"hello").await?;
/// stream.shutdown().await?;
///
/// let mut reply = String::new();
/// stream.read_to_string(&mut reply).await?;
/// # Ok(())
/// # }
/// ```
///
/// [`BrokenPipe`]: std::io::ErrorKind::BrokenPipe
/// [`ConnectionAborted`]: std::io::ErrorKind::ConnectionAborted
/// [`ConnectionReset`]: std::io::ErrorKind::ConnectionReset
/// [`Listener::accept`]: crate::Listener::accept
/// [`TcpStream`]: tokio::net::TcpStream
pub struct Stream {
    /// The sending half, or an error if the connection closed before it was accepted.
    send: Result<SendStream, ConnectionError>,
    written: u64,
    shutdown: Option<Waiting<Result<Option<VarInt>, StoppedError>>>,
    recv: Receiving,
    connection: Connection,
    /// Declared last, because dropping the node can block until the other fields have been dropped.
    _node: Node,
}

enum Receiving {
    /// The peer has sent nothing yet.
    Awaited(Waiting<Result<RecvStream, ConnectionError>>),
    Open(RecvStream),
    Failed(ReadError),
}

impl Stream {
    pub(super) fn new(node: Node, connection: Connection) -> Self {
        let send = connection.open_uni().now_or_never().unwrap_or_else(|| {
            connection.close(0, "the peer does not allow streams");
            Err(ConnectionError::LocallyClosed)
        });
        let quic = Arc::clone(&connection.state().quic);
        let recv = Receiving::Awaited(Box::pin(async move { quic.accept_uni().await }));
        Self { send, written: 0, shutdown: None, recv, connection, _node: node }
    }

    /// Returns the underlying connection, which provides the peer's identity, the path and
    /// statistics.
    ///
    /// Do not open or accept unidirectional streams on this connection, because the `Stream` uses
    /// them to carry its data.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let stream = node.dial("bob", "mail").await?;
    /// let path = *stream.connection().path().borrow();
    /// println!("connected over a {} path", path.kind.as_str());
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    fn poll_recv(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<Result<(), ReadError>> {
        loop {
            self.recv = match &mut self.recv {
                Receiving::Awaited(accept) => match ready!(accept.poll_unpin(cx)) {
                    Ok(recv) => Receiving::Open(recv),
                    Err(end) => Receiving::Failed(end.into()),
                },
                Receiving::Open(recv) => match ready!(recv.poll_read_buf(cx, buf)) {
                    Ok(()) => return Poll::Ready(Ok(())),
                    Err(error) => Receiving::Failed(error),
                },
                Receiving::Failed(error) => return Poll::Ready(Err(error.clone())),
            };
        }
    }

    fn poll_acknowledged(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), WriteError>> {
        let send = self.send.as_mut().map_err(|end| end.clone())?;
        let stopped = self.shutdown.get_or_insert_with(|| {
            // An error means that the stream is already finished.
            let _ = send.finish();
            Box::pin(send.stopped())
        });
        let stopped = ready!(stopped.poll_unpin(cx));
        self.shutdown = None;
        Poll::Ready(stopped?.map_or(Ok(()), |code| Err(WriteError::Stopped(code))))
    }

    /// Returns `true` if the peer closed the connection cleanly after reading all data that was
    /// written.
    fn is_regular(&self, end: &ConnectionError) -> bool {
        let ConnectionError::ApplicationClosed(close) = end else { return false };
        (close.reason.is_empty() || is_node_end(end)) && close.error_code.into_inner() == self.written
    }

    fn ended(&self, end: &ConnectionError) -> io::Error {
        let (kind, reason) = match end {
            ConnectionError::ApplicationClosed(close) if close.reason.is_empty() => return closed_by_peer(),
            ConnectionError::ApplicationClosed(close) => (
                io::ErrorKind::ConnectionReset,
                format!("closed by peer: {}", String::from_utf8_lossy(&close.reason)),
            ),
            ConnectionError::LocallyClosed => {
                (io::ErrorKind::ConnectionAborted, self.connection.state().describe(end))
            }
            _ => return end.clone().into(),
        };
        io::Error::new(kind, reason)
    }

    fn write_failed(&self, error: WriteError) -> io::Error {
        match error {
            WriteError::ConnectionLost(end) => self.ended(&end),
            WriteError::Stopped(_) => closed_by_peer(),
            error => io::Error::new(io::ErrorKind::BrokenPipe, error),
        }
    }
}

fn closed_by_peer() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the peer closed the stream")
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let budget = ready!(coop::poll_proceed(cx));
        let before = buf.filled().len();
        let read = ready!(self.poll_recv(cx, buf));
        budget.made_progress();
        self.connection.state().close_code.fetch_add((buf.filled().len() - before) as u64, Relaxed);
        Poll::Ready(match read {
            // Report EOF when the peer's node shuts down, as TCP does when a process exits.
            Err(ReadError::ConnectionLost(end)) if is_node_end(&end) && self.is_regular(&end) => Ok(()),
            Err(ReadError::ConnectionLost(end)) => Err(self.ended(&end)),
            read => read.map_err(io::Error::from),
        })
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let budget = ready!(coop::poll_proceed(cx));
        let written = match &mut self.send {
            Ok(send) => ready!(Pin::new(send).poll_write(cx, buf)),
            Err(end) => Err(end.clone().into()),
        };
        budget.made_progress();
        let len = written.map_err(|error| self.write_failed(error))?;
        self.written += len as u64;
        Poll::Ready(Ok(len))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(match ready!(self.poll_acknowledged(cx)) {
            Err(WriteError::Stopped(read)) if read.into_inner() == self.written => Ok(()),
            Err(WriteError::ConnectionLost(end)) if self.is_regular(&end) => Ok(()),
            outcome => outcome.map_err(|error| self.write_failed(error)),
        })
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if let Receiving::Open(recv) = &mut self.recv {
            // An error means that the stream has already been read to the end.
            let _ = recv.stop(self.connection.state().regular_close_code());
        }
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("peer", &self.connection.peer_name()).finish_non_exhaustive()
    }
}
