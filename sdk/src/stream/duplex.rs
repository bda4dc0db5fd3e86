//! The [`Stream`] type, which combines a read half and a write half.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::PeerIdentity;
use super::halves::{self, OwnedReadHalf, OwnedWriteHalf};
use crate::api::connection::Connection;
use crate::node::Node;
use crate::quic::close_reason::CloseReason;

/// A reliable, bidirectional byte stream to a peer, like a [`TcpStream`].
///
/// You get a stream from [`Node::dial`] or [`Listener::accept`]. It implements [`AsyncRead`] and
/// [`AsyncWrite`], and either side can send first. To read and write from different tasks, use
/// [`Stream::into_split`]. A stream keeps its node alive.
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
/// Pass the error to [`CloseReason::of`] to find out the exact cause.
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
    reader: OwnedReadHalf,
    writer: OwnedWriteHalf,
}

impl Stream {
    pub(super) fn new(node: Node, connection: Connection) -> Self {
        let (reader, writer) = halves::open(node, connection);
        Self { reader, writer }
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
        self.reader.connection()
    }

    /// Returns the authenticated identity of the peer.
    #[must_use]
    pub fn peer(&self) -> PeerIdentity {
        let connection = self.connection();
        PeerIdentity {
            id: connection.peer(),
            name: connection.peer_name().to_owned(),
            capabilities: connection.peer_capabilities().to_vec(),
            owner: connection.peer_owner().map(str::to_owned),
            tags: connection.peer_tags().to_vec(),
        }
    }

    /// Returns the reason the stream closed, or `None` if it is still open.
    ///
    /// A stream is still open if only one of its directions has been shut down.
    #[must_use]
    pub fn close_reason(&self) -> Option<CloseReason> {
        self.connection().reason()
    }

    /// Splits the stream into a read half and a write half, which can be moved to different tasks.
    ///
    /// As with a TCP stream, dropping the write half shuts down the sending direction.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(stream: meetpoint::Stream) -> std::io::Result<()> {
    /// use tokio::io::{AsyncReadExt, AsyncWriteExt};
    ///
    /// let (mut reader, mut writer) = stream.into_split();
    /// tokio::spawn(async move { writer.write_all(b"hello").await });
    ///
    /// let mut reply = String::new();
    /// reader.read_to_string(&mut reply).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        (self.reader, self.writer)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reader).poll_read(cx, buf)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.writer).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_shutdown(cx)
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("peer", &self.connection().peer_name()).finish_non_exhaustive()
    }
}
