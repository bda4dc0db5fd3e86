//! A byte stream to another node, or to a local socket.
//!
//! In the protocol `offers/2` each direction travels in [`chunks`]. A receiver that has passed on a whole direction stops it with the code
//! [`TAKEN`], so the sender knows that nothing was lost.
//!
//! The first releases speak `offers/1`: unframed bytes, and a reset if the other program has broken off.

use std::future::ready;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::body::Bytes;
use meetpoint::{RecvStream, SendStream};
use meetpoint_io::local;
use tokio::io::{AsyncRead, AsyncWrite, ReadHalf};

use super::chunks::{self, ChunkReader};
use super::wire;

/// The most bytes that one write takes. QUIC gets them as one buffer, because it searches its list of buffers for each packet.
pub(super) const MAX_WRITE_LEN: usize = 256 << 10;
/// The reset code of `offers/1`: the other node's program gets no regular end.
const BROKEN: u32 = 1;
/// In `offers/1` a reset overtakes earlier data, so it is delayed until the other node has read that.
const RESET_DELAY: Duration = Duration::from_millis(500);
/// The stop code for a direction that was passed on completely. QUIC itself stops an unread stream with the code 0.
const TAKEN: u32 = 2;

/// The framing of a stream's bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    /// `offers/1`.
    Plain,
    /// `offers/2`.
    Chunks,
}

/// The sending half. Dropping it before `shutdown`, also by cancelling its task, aborts the stream.
pub(super) type Sending = Box<dyn AsyncWrite + Send + Unpin>;

/// The receiving half.
pub(super) trait Receiving: AsyncRead + Send + Unpin {
    /// Tells the sender that all was passed on.
    fn confirm(&mut self) {}
}

/// Both directions of a stream.
pub(super) struct Stream {
    pub(super) send: Sending,
    pub(super) recv: Box<dyn Receiving>,
    /// Whether the other node's acceptance of the stream is outstanding.
    pub(super) is_asked: bool,
    /// Completes when the other node has passed on all data, with an error if it could not. The sending half must be held until then.
    pub(super) receipt: BoxFuture<'static, io::Result<()>>,
    /// How long the sending half must be held if the local program breaks off.
    pub(super) reset_delay: Duration,
}

impl Stream {
    /// A stream to another node.
    pub(super) fn new(framing: Framing, (send, recv): (SendStream, RecvStream)) -> Self {
        let receipt = send.stopped().map(move |stopped| match (stopped?, framing) {
            (None, Framing::Plain) => Ok(()),
            (Some(code), Framing::Chunks) if code == TAKEN.into() => Ok(()),
            _ => Err(io::Error::other("the peer did not accept all of the data")),
        });
        let (send, recv): (Sending, Box<dyn Receiving>) = match framing {
            Framing::Plain => (Box::new(PlainSending { send, is_finished: false }), Box::new(recv)),
            Framing::Chunks => (
                Box::new(ChunkSending { send, rest: Bytes::new(), is_ended: false }),
                Box::new(ChunkReader::new(recv)),
            ),
        };
        let reset_delay = if framing == Framing::Plain { RESET_DELAY } else { Duration::ZERO };
        Self { send, recv, is_asked: false, receipt: receipt.boxed(), reset_delay }
    }

    /// A stream to a local socket.
    pub(super) fn local(
        send: impl AsyncWrite + Send + Unpin + 'static,
        recv: impl Receiving + 'static,
    ) -> Self {
        Self {
            send: Box::new(send),
            recv: Box::new(recv),
            is_asked: false,
            receipt: ready(Ok(())).boxed(),
            reset_delay: Duration::ZERO,
        }
    }

    /// Waits until the other node accepts the stream.
    ///
    /// # Errors
    /// `ConnectionRefused`, with the reason, if it does not.
    pub(super) async fn opened(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.is_asked) { wire::opened(&mut self.recv).await } else { Ok(()) }
    }
}

impl Receiving for RecvStream {}
impl Receiving for local::OwnedReadHalf {}
impl<T: AsyncRead + Send> Receiving for ReadHalf<T> {}

impl Receiving for ChunkReader<RecvStream> {
    fn confirm(&mut self) {
        // The stream may have ended meanwhile.
        let _ = self.get_mut().stop(TAKEN.into());
    }
}

/// The sending half in `offers/1`.
struct PlainSending {
    send: SendStream,
    is_finished: bool,
}

impl Drop for PlainSending {
    fn drop(&mut self) {
        if !self.is_finished {
            // The stream may have been stopped already.
            let _ = self.send.reset(BROKEN.into());
        }
    }
}

impl AsyncWrite for PlainSending {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        AsyncWrite::poll_write(Pin::new(&mut self.send), cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_finished = true;
        Pin::new(&mut self.send).poll_shutdown(cx)
    }
}

/// The sending half in `offers/2`. QUIC finishes the stream when this is dropped, which is no regular end in this protocol.
struct ChunkSending {
    send: SendStream,
    /// The unsent rest of the last write.
    rest: Bytes,
    is_ended: bool,
}

impl ChunkSending {
    fn poll_rest(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.rest.is_empty() {
            let rest = std::slice::from_mut(&mut self.rest);
            ready!(pin!(self.send.write_chunks(rest)).poll(cx))?;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ChunkSending {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_rest(cx))?;
        let len = bytes.len().min(MAX_WRITE_LEN);
        self.rest = chunks::encode(&bytes[..len]).into();
        // Bytes that do not fit now are sent by the next call.
        match self.poll_rest(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Ready(Ok(len)),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_rest(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_rest(cx))?;
        if !std::mem::replace(&mut self.is_ended, true) {
            self.rest = Bytes::from_static(&chunks::END);
        }
        self.poll_rest(cx)
    }
}
