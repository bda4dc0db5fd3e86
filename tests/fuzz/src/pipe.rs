//! An in-memory connection to asynchronous server code, which a target drives without a runtime.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The server reads and writes a `&Pipe`, in pieces of a fixed maximum size.
pub(crate) struct Pipe {
    piece_len: usize,
    to_server: RefCell<VecDeque<u8>>,
    to_client: RefCell<Vec<u8>>,
    is_closed: Cell<bool>,
}

impl Pipe {
    /// Creates a pipe. `choice` selects the size of the pieces, from one byte to about 16 KiB.
    pub(crate) fn new(choice: u8) -> Self {
        Self {
            piece_len: usize::from(choice).pow(2) / 4 + 1,
            to_server: RefCell::default(),
            to_client: RefCell::default(),
            is_closed: Cell::default(),
        }
    }

    pub(crate) fn send(&self, bytes: &[u8]) {
        self.to_server.borrow_mut().extend(bytes);
    }

    /// Returns what the server has written since the last call.
    pub(crate) fn take_written(&self) -> Vec<u8> {
        self.to_client.take()
    }

    /// Makes the server read EOF after the bytes that were already sent.
    pub(crate) fn close(&self) {
        self.is_closed.set(true);
    }
}

/// Runs the server until it finishes or needs more input.
pub(crate) fn poll_once<T>(server: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
    server.poll(&mut Context::from_waker(Waker::noop()))
}

impl AsyncRead for &Pipe {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut unread = self.to_server.borrow_mut();
        if unread.is_empty() && !self.is_closed.get() {
            return Poll::Pending;
        }

        let len = unread.len().min(self.piece_len).min(buf.remaining());
        buf.put_slice(&unread.make_contiguous()[..len]);
        unread.drain(..len);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for &Pipe {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let len = buf.len().min(self.piece_len);
        self.to_client.borrow_mut().extend_from_slice(&buf[..len]);
        Poll::Ready(Ok(len))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
