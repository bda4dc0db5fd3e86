//! A byte stream to another node, or to a local socket.
//!
//! In the protocol `offers/2` each direction travels in chunks: a length in two bytes, then that many bytes. A chunk of length 0 is the
//! regular end; without it the other program has broken off. So all data before an abort still arrives, whereas QUIC drops unread data when
//! a stream is reset. A receiver that has passed on a whole direction stops it with the code [`TAKEN`], so the sender knows that nothing
//! was lost.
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
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, BufReader, ReadBuf};

use super::wire;

pub(super) const BUFFER_LEN: usize = 64 << 10;
const MAX_CHUNK_LEN: usize = BUFFER_LEN / 2;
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
pub(super) trait Receiving: AsyncBufRead + Send + Unpin {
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
            _ => Err(io::Error::other("not all that was sent has been taken")),
        });
        let recv = BufReader::with_capacity(BUFFER_LEN, recv);
        let (send, recv): (Sending, Box<dyn Receiving>) = match framing {
            Framing::Plain => (Box::new(PlainSending { send, is_finished: false }), Box::new(recv)),
            Framing::Chunks => (
                Box::new(ChunkSending { send, rest: Bytes::new(), is_ended: false }),
                Box::new(ChunkReceiving { recv, length_start: None, left: 0, is_ended: false }),
            ),
        };
        let reset_delay = if framing == Framing::Plain { RESET_DELAY } else { Duration::ZERO };
        Self { send, recv, is_asked: false, receipt: receipt.boxed(), reset_delay }
    }

    /// A stream to a local socket.
    pub(super) fn local(
        send: impl AsyncWrite + Send + Unpin + 'static,
        recv: impl AsyncRead + Send + Unpin + 'static,
    ) -> Self {
        let recv = BufReader::with_capacity(BUFFER_LEN, recv);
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

impl<R: AsyncRead + Send + Unpin> Receiving for BufReader<R> {}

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
    /// The unsent rest of the last chunk.
    rest: Bytes,
    is_ended: bool,
}

impl ChunkSending {
    fn put(&mut self, bytes: &[u8]) {
        let len = u16::try_from(bytes.len()).expect("a chunk is shorter");
        self.rest = [&len.to_be_bytes()[..], bytes].concat().into();
    }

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
        let len = bytes.len().min(MAX_CHUNK_LEN);
        if len > 0 {
            self.put(&bytes[..len]);
        }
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
            self.put(&[]);
        }
        self.poll_rest(cx)
    }
}

/// The receiving half in `offers/2`.
struct ChunkReceiving {
    recv: BufReader<RecvStream>,
    /// The first byte of a chunk's length.
    length_start: Option<u8>,
    /// Bytes of the chunk that are still to come.
    left: u16,
    is_ended: bool,
}

impl ChunkReceiving {
    /// Reads the length of the next chunk if there is nothing left of the last one.
    fn poll_length(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.left == 0 && !self.is_ended {
            let byte = *ready!(Pin::new(&mut self.recv).poll_fill_buf(cx))?.first().ok_or_else(broken_off)?;
            Pin::new(&mut self.recv).consume(1);
            match self.length_start.take() {
                None => self.length_start = Some(byte),
                Some(first) => {
                    self.left = u16::from_be_bytes([first, byte]);
                    self.is_ended = self.left == 0;
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

fn broken_off() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionReset, "the other side has broken off")
}

impl AsyncBufRead for ChunkReceiving {
    fn poll_fill_buf(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<&[u8]>> {
        let this = self.get_mut();
        ready!(this.poll_length(cx))?;
        if this.is_ended {
            return Poll::Ready(Ok(&[]));
        }
        let bytes = ready!(Pin::new(&mut this.recv).poll_fill_buf(cx))?;
        if bytes.is_empty() {
            return Poll::Ready(Err(broken_off()));
        }
        Poll::Ready(Ok(&bytes[..bytes.len().min(this.left.into())]))
    }

    fn consume(mut self: Pin<&mut Self>, count: usize) {
        self.left -= u16::try_from(count).expect("no more than there was");
        Pin::new(&mut self.recv).consume(count);
    }
}

impl AsyncRead for ChunkReceiving {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let bytes = ready!(self.as_mut().poll_fill_buf(cx))?;
        let len = bytes.len().min(into.remaining());
        into.put_slice(&bytes[..len]);
        self.consume(len);
        Poll::Ready(Ok(()))
    }
}

impl Receiving for ChunkReceiving {
    fn confirm(&mut self) {
        // The stream may have ended meanwhile.
        let _ = self.recv.get_mut().stop(TAKEN.into());
    }
}
