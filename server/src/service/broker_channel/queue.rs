//! A bounded single-producer queue that does not allocate any slots while it is empty.
//!
//! Tokio's channels keep blocks of 32 slots allocated, and that overhead adds up when every node
//! has its own queue.
//!
//! A hub can receive a message about each of its peers at once. A full queue therefore borrows
//! memory for further items, from a budget that all queues in the process share.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The unit in which memory is borrowed. Each item takes at least one slot.
const SLOT_BYTES: usize = 512;
/// The slots that one queue may borrow.
pub(crate) const MAX_BORROWED_SLOTS: usize = 32_768;

static SHARED_SLOTS: Semaphore = Semaphore::const_new(16 * MAX_BORROWED_SLOTS);

/// An item of a queue.
pub(crate) trait Item {
    /// Returns the item's size, or 0 if it is unknown.
    fn known_bytes(&self) -> usize;
}

struct Shared<T> {
    state: Mutex<State<T>>,
    receiver: AtomicWaker,
    capacity: usize,
}

struct State<T> {
    items: VecDeque<(T, Option<SemaphorePermit<'static>>)>,
    borrowed_slots: usize,
    /// One of the ends was dropped.
    is_closed: bool,
}

impl<T> State<T> {
    fn pop(&mut self) -> Option<T> {
        let (item, permit) = self.items.pop_front()?;
        self.borrowed_slots -= permit.map_or(0, |permit| permit.num_permits());

        if self.items.is_empty() {
            self.items = VecDeque::new();
        }
        Some(item)
    }

    fn borrow_slots(&mut self, bytes: usize) -> Option<SemaphorePermit<'static>> {
        let slots = bytes.div_ceil(SLOT_BYTES).max(1);
        if self.borrowed_slots + slots > MAX_BORROWED_SLOTS {
            return None;
        }

        let permit = SHARED_SLOTS.try_acquire_many(u32::try_from(slots).ok()?).ok()?;
        self.borrowed_slots += slots;
        Some(permit)
    }
}

/// The sending end. Dropping it ends the queue, after the items in it.
pub(crate) struct Sender<T>(Arc<Shared<T>>);

/// The receiving end.
pub(crate) struct Receiver<T>(Arc<Shared<T>>);

/// Creates a queue that holds `capacity` items without borrowing.
pub(crate) fn channel<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let state = Mutex::new(State { items: VecDeque::new(), borrowed_slots: 0, is_closed: false });
    let shared = Arc::new(Shared { state, receiver: AtomicWaker::new(), capacity });
    (Sender(Arc::clone(&shared)), Receiver(shared))
}

impl<T: Item> Sender<T> {
    pub(crate) fn try_send(&self, item: T) -> Result<(), TrySendError<T>> {
        let mut state = self.0.state.lock();
        if state.is_closed {
            return Err(TrySendError::Closed(item));
        }

        let is_full = state.items.len() >= self.0.capacity;
        let permit = if is_full { state.borrow_slots(item.known_bytes()) } else { None };
        if is_full && permit.is_none() {
            return Err(TrySendError::Full(item));
        }

        state.items.push_back((item, permit));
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

    impl Item for u8 {
        fn known_bytes(&self) -> usize {
            SLOT_BYTES * MAX_BORROWED_SLOTS
        }
    }

    #[tokio::test]
    async fn queue_is_bounded_and_ends_after_its_items() {
        let (sender, mut receiver) = channel::<u8>(2);
        tokio::spawn(async move {
            for item in 1..=4 {
                let _ = sender.try_send(item);
            }
        });
        for expect in [Some(1), Some(2), Some(3), None] {
            assert_eq!(receiver.recv().await, expect);
        }
        assert_eq!(receiver.0.state.lock().items.capacity(), 0);
        assert_eq!(receiver.0.state.lock().borrowed_slots, 0);
    }
}
