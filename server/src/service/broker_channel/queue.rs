//! A bounded single-producer queue that does not allocate any slots while it is empty.
//!
//! Tokio's channels keep blocks of 32 slots allocated, and that overhead adds up when every node
//! has its own queue.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::mpsc::error::TrySendError;

struct Shared<T> {
    state: Mutex<State<T>>,
    receiver: AtomicWaker,
    capacity: usize,
}

struct State<T> {
    items: VecDeque<T>,
    /// One of the ends was dropped.
    is_closed: bool,
}

impl<T> State<T> {
    fn pop(&mut self) -> Option<T> {
        let item = self.items.pop_front();
        if self.items.is_empty() {
            self.items = VecDeque::new();
        }
        item
    }
}

/// The sending end. Dropping it ends the queue, after the items in it.
pub(crate) struct Sender<T>(Arc<Shared<T>>);

/// The receiving end.
pub(crate) struct Receiver<T>(Arc<Shared<T>>);

/// Creates a queue for at most `capacity` items.
pub(crate) fn channel<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let state = Mutex::new(State { items: VecDeque::new(), is_closed: false });
    let shared = Arc::new(Shared { state, receiver: AtomicWaker::new(), capacity });
    (Sender(Arc::clone(&shared)), Receiver(shared))
}

impl<T> Sender<T> {
    pub(crate) fn try_send(&self, item: T) -> Result<(), TrySendError<T>> {
        let mut state = self.0.state.lock();
        if state.is_closed {
            return Err(TrySendError::Closed(item));
        }
        if state.items.len() >= self.0.capacity {
            return Err(TrySendError::Full(item));
        }
        state.items.push_back(item);
        drop(state);
        self.0.receiver.wake();
        Ok(())
    }
}

impl<T> Receiver<T> {
    /// Waits for the next item; `None` at the end of the queue. Cancel safe.
    pub(crate) async fn recv(&mut self) -> Option<T> {
        poll_fn(|cx| {
            self.0.receiver.register(cx.waker());
            let mut state = self.0.state.lock();
            match state.pop() {
                None if !state.is_closed => Poll::Pending,
                item => Poll::Ready(item),
            }
        })
        .await
    }

    /// Takes the next item, if one is waiting.
    pub(crate) fn pop(&mut self) -> Option<T> {
        self.0.state.lock().pop()
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.state.lock().is_closed = true;
        self.0.receiver.wake();
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.0.state.lock().is_closed = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn queue_is_bounded_and_ends_after_its_items() {
        let (sender, mut receiver) = channel(2);
        tokio::spawn(async move {
            for item in 1..=3 {
                let _ = sender.try_send(item);
            }
        });
        for expect in [Some(1), Some(2), None] {
            assert_eq!(receiver.recv().await, expect);
        }
        assert_eq!(receiver.0.state.lock().items.capacity(), 0);
    }
}
