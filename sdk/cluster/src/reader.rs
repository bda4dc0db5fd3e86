//! Readers of broadcast channels. Each has its own position; a slow one delays nobody, and learns how many items it has missed.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::ReusableBoxFuture;

/// An item of a channel, or the news that some were missed.
pub(crate) enum Read<T> {
    Next(T),
    /// The number of items that were dropped because the reader was too slow.
    Missed(u64),
}

/// Reads a channel by `next` and as a [`Stream`](futures_util::Stream) alike.
#[derive(Debug)]
pub(crate) struct Reader<T> {
    /// The pending receive. It returns the channel for the next read.
    next: ReusableBoxFuture<'static, (Result<T, RecvError>, Receiver<T>)>,
}

async fn receive<T: Clone>(mut channel: Receiver<T>) -> (Result<T, RecvError>, Receiver<T>) {
    (channel.recv().await, channel)
}

impl<T: Clone + Send + 'static> Reader<T> {
    pub(crate) fn new(channel: Receiver<T>) -> Self {
        Self { next: ReusableBoxFuture::new(receive(channel)) }
    }

    /// `None` once nothing follows.
    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Read<T>>> {
        let (read, channel) = ready!(self.next.poll(cx));
        self.next.set(receive(channel));
        Poll::Ready(match read {
            Ok(item) => Some(Read::Next(item)),
            Err(RecvError::Lagged(missed)) => Some(Read::Missed(missed)),
            Err(RecvError::Closed) => None,
        })
    }

    /// The next item, as a future. Cancelling loses nothing.
    pub(crate) async fn next(&mut self) -> Option<Read<T>> {
        poll_fn(|cx| self.poll_next(cx)).await
    }
}

/// A [`Reader`] that counts what it has missed, and goes on.
#[derive(Debug)]
pub(crate) struct CountingReader<T> {
    reader: Reader<T>,
    pub(crate) missed: u64,
}

impl<T: Clone + Send + 'static> CountingReader<T> {
    pub(crate) fn new(channel: Receiver<T>) -> Self {
        Self { reader: Reader::new(channel), missed: 0 }
    }

    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        loop {
            match ready!(self.reader.poll_next(cx)) {
                Some(Read::Next(item)) => return Poll::Ready(Some(item)),
                Some(Read::Missed(missed)) => self.missed += missed,
                None => return Poll::Ready(None),
            }
        }
    }

    pub(crate) async fn next(&mut self) -> Option<T> {
        poll_fn(|cx| self.poll_next(cx)).await
    }
}
