//! Buffers the writes of a control connection, and sends them together at each flush.
//!
//! A WebSocket's own buffer never shrinks, so it is small: there are thousands of them. A welcome with its directory would then take seven
//! system calls, TLS records and wake-ups of the node. This buffer exists only until the flush.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The bytes at which the buffer is sent without a flush: one TLS record.
const MAX_CORKED_BYTES: usize = 16 * 1024;

/// Switches a connection's [`CorkedStream`] on. Its writer has to flush from then on.
#[derive(Clone, Default)]
pub(super) struct Cork(Arc<AtomicBool>);

impl Cork {
    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A stream that collects its writes, once its [`Cork`] is set.
pub(super) struct CorkedStream<S> {
    stream: S,
    cork: Cork,
    bytes: Vec<u8>,
}

impl<S: AsyncWrite + Unpin> CorkedStream<S> {
    pub(super) fn new(stream: S, cork: Cork) -> Self {
        Self { stream, cork, bytes: Vec::new() }
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.bytes.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.bytes))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                len if len == self.bytes.len() => self.bytes = Vec::new(),
                len => drop(self.bytes.drain(..len)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for CorkedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CorkedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if !self.cork.0.load(Ordering::Relaxed) {
            return Pin::new(&mut self.stream).poll_write(cx, buf);
        }
        if self.bytes.len() + buf.len() > MAX_CORKED_BYTES {
            ready!(self.poll_send(cx))?;
        }
        self.bytes.extend_from_slice(buf);
        Poll::Ready(Ok(buf.len()))
    }

    /// HTTP writes this way, and has a buffer of its own.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn writes_wait_for_the_flush_and_arrive_whole() {
        let ((near, mut far), cork) = (duplex(100), Cork::default());
        let mut stream = CorkedStream::new(near, cork.clone());
        stream.write_all(b"at once").await.unwrap();
        cork.set();
        stream.write_all(b"later").await.unwrap();
        assert_eq!(far.read(&mut [0; 100]).await.unwrap(), b"at once".len());

        let (long, mut received): (Vec<u8>, _) = ((0..=u8::MAX).cycle().take(50_000).collect(), Vec::new());
        let write = async {
            for part in long.chunks(3_000) {
                stream.write_all(part).await.unwrap();
                assert!(stream.bytes.len() <= MAX_CORKED_BYTES);
            }
            stream.shutdown().await.unwrap();
        };
        tokio::join!(write, far.read_to_end(&mut received)).1.unwrap();
        assert!(received == [b"later", &long[..]].concat());
        assert_eq!(stream.bytes.capacity(), 0);
    }
}
