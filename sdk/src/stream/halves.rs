//! The two directions of a [`Stream`](super::Stream).

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use quinn::{ConnectionError, ReadError, RecvStream, SendStream, StoppedError, VarInt, WriteError};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop;

use crate::api::connection::Connection;
use crate::api::lifetime::is_node_end;
use crate::node::Node;
use crate::quic::close_reason::{CloseReason, StreamClosed, is_local};
use crate::tasks::SyncBoxFuture;

/// The read half of a stream, created by [`Stream::into_split`](super::Stream::into_split).
pub struct OwnedReadHalf {
    shared: Arc<Shared>,
}

/// The write half of a stream, created by [`Stream::into_split`](super::Stream::into_split).
///
/// Dropping it shuts down the sending direction. Data that was already written is still delivered.
pub struct OwnedWriteHalf {
    /// An error if the connection closed before it was accepted.
    send: Result<SendStream, ConnectionError>,
    shutdown: Option<SyncBoxFuture<'static, Result<Option<VarInt>, StoppedError>>>,
    shared: Arc<Shared>,
}

struct Shared {
    /// This outlives the read half because, as with TCP, the peer can write until both are dropped.
    recv: Mutex<Receiving>,
    connection: Connection,
    /// Declared last, because dropping the node can block until the other fields have been dropped.
    _node: Node,
}

enum Receiving {
    /// The peer has sent nothing yet.
    Awaited(SyncBoxFuture<'static, Result<RecvStream, ConnectionError>>),
    Open(RecvStream),
    Failed(ReadError),
}

/// Creates the halves of the stream that a new connection carries.
pub(super) fn open(node: Node, connection: Connection) -> (OwnedReadHalf, OwnedWriteHalf) {
    let send = connection.open_uni().now_or_never().unwrap_or_else(|| {
        connection.close(0, "the peer does not allow streams");
        Err(ConnectionError::LocallyClosed)
    });

    let quic = Arc::clone(&connection.state().quic);
    let recv = Mutex::new(Receiving::Awaited(Box::pin(async move { quic.accept_uni().await })));

    let shared = Arc::new(Shared { recv, connection, _node: node });
    (OwnedReadHalf { shared: Arc::clone(&shared) }, OwnedWriteHalf { send, shutdown: None, shared })
}

impl OwnedReadHalf {
    /// Returns the underlying connection. See [`Stream::connection`](super::Stream::connection).
    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.shared.connection
    }

    /// Returns the reason the stream closed, or `None` if it is still open.
    #[must_use]
    pub fn close_reason(&self) -> Option<CloseReason> {
        self.connection().reason()
    }
}

impl AsyncRead for OwnedReadHalf {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let shared = &*self.shared;
        let budget = ready!(coop::poll_proceed(cx));
        let before = buf.filled().len();
        let read = ready!(shared.recv.lock().poll_recv(cx, buf));
        budget.made_progress();

        shared.connection.state().close_code.fetch_add((buf.filled().len() - before) as u64, Relaxed);
        Poll::Ready(match read {
            // Report EOF when the peer's node shuts down, as TCP does when a process exits.
            Err(ReadError::ConnectionLost(end)) if is_node_end(&end) && shared.is_regular(&end) => Ok(()),
            Err(ReadError::ConnectionLost(end)) => Err(shared.ended(&end)),
            read => read.map_err(io::Error::from),
        })
    }
}

impl OwnedWriteHalf {
    /// Returns the underlying connection. See [`Stream::connection`](super::Stream::connection).
    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.shared.connection
    }

    /// Returns the reason the stream closed, or `None` if it is still open.
    #[must_use]
    pub fn close_reason(&self) -> Option<CloseReason> {
        self.connection().reason()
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

    fn write_failed(&self, error: WriteError) -> io::Error {
        match error {
            WriteError::ConnectionLost(end) => self.shared.ended(&end),
            WriteError::Stopped(_) => closed_by_peer(),
            error => io::Error::new(io::ErrorKind::BrokenPipe, error),
        }
    }
}

impl AsyncWrite for OwnedWriteHalf {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let budget = ready!(coop::poll_proceed(cx));
        let written = match &mut self.send {
            Ok(send) => ready!(Pin::new(send).poll_write(cx, buf)),
            Err(end) => Err(end.clone().into()),
        };
        budget.made_progress();

        let len = written.map_err(|error| self.write_failed(error))?;
        self.connection().state().delivery.on_write(len);
        Poll::Ready(Ok(len))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(match ready!(self.poll_acknowledged(cx)) {
            Err(WriteError::Stopped(read)) if self.shared.is_all_written(read) => Ok(()),
            Err(WriteError::ConnectionLost(end)) if self.shared.is_regular(&end) => Ok(()),
            outcome => outcome.map_err(|error| self.write_failed(error)),
        })
    }
}

impl Receiving {
    fn poll_recv(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<Result<(), ReadError>> {
        loop {
            *self = match self {
                Self::Awaited(accept) => match ready!(accept.poll_unpin(cx)) {
                    Ok(recv) => Self::Open(recv),
                    Err(end) => Self::Failed(end.into()),
                },
                Self::Open(recv) => match ready!(recv.poll_read_buf(cx, buf)) {
                    Ok(()) => return Poll::Ready(Ok(())),
                    Err(error) => Self::Failed(error),
                },
                Self::Failed(error) => return Poll::Ready(Err(error.clone())),
            };
        }
    }
}

impl Shared {
    fn is_all_written(&self, bytes: VarInt) -> bool {
        bytes.into_inner() == self.connection.state().delivery.written()
    }

    fn is_regular(&self, end: &ConnectionError) -> bool {
        self.connection.state().has_peer_read_all(end)
    }

    fn ended(&self, end: &ConnectionError) -> io::Error {
        let kind = match end {
            ConnectionError::ApplicationClosed(close) if close.reason.is_empty() => return closed_by_peer(),
            ConnectionError::ApplicationClosed(_) => io::ErrorKind::ConnectionReset,
            end if is_local(end) => io::ErrorKind::ConnectionAborted,
            ConnectionError::ConnectionClosed(_) => io::ErrorKind::ConnectionAborted,
            _ => return end.clone().into(),
        };

        let state = self.connection.state();
        io::Error::new(kind, StreamClosed { reason: state.reason(end), text: state.describe(end) })
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        if let Receiving::Open(recv) = self.recv.get_mut() {
            // An error means that the stream has already been read to the end.
            let _ = recv.stop(self.connection.state().regular_close_code());
        }
    }
}

fn closed_by_peer() -> io::Error {
    let reason = CloseReason::ClosedByPeer { code: 0, message: String::new() };
    let text = "the peer closed the stream".to_owned();
    io::Error::new(io::ErrorKind::BrokenPipe, StreamClosed { reason, text })
}

impl fmt::Debug for OwnedReadHalf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnedReadHalf").field("peer", &self.connection().peer_name()).finish_non_exhaustive()
    }
}

impl fmt::Debug for OwnedWriteHalf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnedWriteHalf").field("peer", &self.connection().peer_name()).finish_non_exhaustive()
    }
}
