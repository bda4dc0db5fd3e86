//! A byte buffer that frees its allocation whenever it is empty.
//!
//! A server handles many thousands of mostly idle node connections, so the memory savings add up.

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes of one read. They pass the stack, so a read that has to wait allocates nothing.
const READ_BYTES: usize = 8 * 1024;

/// Bytes that wait to be parsed or sent.
#[derive(Default)]
pub(crate) struct Buffer {
    pub(crate) bytes: Vec<u8>,
}

impl Buffer {
    /// Removes the first `len` bytes.
    pub(crate) fn consume(&mut self, len: usize) {
        if len < self.bytes.len() {
            self.bytes.drain(..len);
        } else {
            self.bytes = Vec::new();
        }
    }

    /// Appends the bytes of one read. The end of the stream is an error, because TLS and WebSocket both announce theirs.
    pub(crate) fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Poll<io::Result<()>> {
        let mut space = [MaybeUninit::uninit(); READ_BYTES];
        let mut read = ReadBuf::uninit(&mut space);
        ready!(Pin::new(stream).poll_read(cx, &mut read))?;
        if read.filled().is_empty() {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        self.bytes.extend_from_slice(read.filled());
        Poll::Ready(Ok(()))
    }

    /// Writes all bytes.
    pub(crate) fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> Poll<io::Result<()>> {
        while !self.bytes.is_empty() {
            match ready!(Pin::new(&mut *stream).poll_write(cx, &self.bytes))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                len => self.consume(len),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Writes all bytes, and flushes the stream.
    pub(crate) fn poll_flush(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx, stream))?;
        Pin::new(stream).poll_flush(cx)
    }
}
