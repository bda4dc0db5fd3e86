//! Queues of incoming messages and streams, one for each name.
//!
//! A program registers its receivers one after the other, and a script that takes one message at a time comes back for the next one. So
//! what comes meanwhile waits for [`RECEIVER_TIMEOUT`]: after the member's start, and after a receiver has gone. At any other time a name
//! without a receiver is a mistake, and its sender is told at once.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep_until;

/// How long messages wait for a receiver of their name.
const RECEIVER_TIMEOUT: Duration = Duration::from_secs(5);

/// This program takes messages or streams of this name elsewhere.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("a receiver for {0} is already registered")]
pub struct NameInUse(pub String);

/// The queues of a program.
#[derive(Debug)]
pub(super) struct Names<T> {
    capacity: usize,
    started: Instant,
    /// The member is about to leave.
    is_leaving: AtomicBool,
    /// `None` once the member has left.
    queues: Mutex<Option<HashMap<String, Named<T>>>>,
    /// Some queue has got a receiver, or has lost it.
    changed: Notify,
}

#[derive(Debug)]
struct Named<T> {
    sender: mpsc::Sender<T>,
    /// The items queued for the next receiver, and their deadline. `None` while there is a receiver.
    unclaimed: Option<(Items<T>, Instant)>,
}

/// The items of one name, in order.
#[derive(Debug)]
struct Items<T> {
    /// Items that a receiver has given back.
    returned: VecDeque<T>,
    items: mpsc::Receiver<T>,
}

impl<T> Items<T> {
    /// An empty queue that is closed.
    fn none() -> Self {
        Self { returned: VecDeque::new(), items: mpsc::channel(1).1 }
    }
}

impl<T> Names<T> {
    /// Up to `capacity` items wait for the program in each queue.
    pub(super) fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Self {
            capacity,
            started: Instant::now(),
            is_leaving: AtomicBool::new(false),
            queues: Mutex::new(Some(HashMap::new())),
            changed: Notify::new(),
        })
    }

    pub(super) fn open(self: &Arc<Self>, name: &str) -> Result<Queue<T>, NameInUse> {
        let items = match &mut *self.queues.lock() {
            None => Items::none(),
            Some(queues) => match queues.entry(name.to_owned()) {
                Entry::Occupied(mut known) => match known.get_mut().unclaimed.take() {
                    Some((items, _)) => items,
                    None => return Err(NameInUse(name.to_owned())),
                },
                Entry::Vacant(free) => {
                    let (sender, items) = mpsc::channel(self.capacity);
                    free.insert(Named { sender, unclaimed: None });
                    Items { returned: VecDeque::new(), items }
                }
            },
        };
        self.changed.notify_waiters();
        Ok(Queue { name: name.to_owned(), items, names: self.clone() })
    }

    /// Queues an item, and waits for room if necessary. The item is dropped if its name has no queue.
    pub(super) async fn put(&self, name: &str, item: T) {
        let queue = self.queue(name);
        if let Some(queue) = queue {
            // If the program has just closed the queue, the item is dropped too.
            let _ = queue.send(item).await;
        }
    }

    fn queue(&self, name: &str) -> Option<mpsc::Sender<T>> {
        let mut queues = self.queues.lock();
        let queues = queues.as_mut()?;
        if let Some(known) = queues.get(name) {
            return Some(known.sender.clone());
        }
        let until = self.started + RECEIVER_TIMEOUT;
        if until <= Instant::now() || self.is_leaving.load(Relaxed) {
            return None;
        }
        let (sender, items) = mpsc::channel(self.capacity);
        let unclaimed = Some((Items { returned: VecDeque::new(), items }, until));
        queues.insert(name.to_owned(), Named { sender: sender.clone(), unclaimed });
        self.changed.notify_waiters();
        Some(sender)
    }

    /// Waits until the program takes this name. False if it does not.
    pub(super) async fn is_taken(&self, name: &str) -> bool {
        loop {
            let changed = self.changed.notified();
            let until = match self.queues.lock().as_ref() {
                None => return false,
                Some(queues) => match queues.get(name) {
                    Some(Named { unclaimed: None, .. }) => return true,
                    Some(Named { unclaimed: Some((_, until)), .. }) => *until,
                    None => self.started + RECEIVER_TIMEOUT,
                },
            };
            if until <= Instant::now() {
                return false;
            }
            tokio::select! {
                () = changed => {}
                () = sleep_until(until.into()) => {}
            }
        }
    }

    /// Whether the name has a receiver, or waits for one.
    pub(super) fn has(&self, name: &str) -> bool {
        self.queues.lock().as_ref().is_some_and(|queues| queues.contains_key(name))
    }

    /// Waits until [`Names::has`] is false.
    pub(super) async fn wait_until_gone(&self, name: &str) {
        loop {
            let changed = self.changed.notified();
            if !self.has(name) {
                return;
            }
            changed.await;
        }
    }

    /// Drops the queues that get no receiver before their deadline. Runs as long as the member.
    pub(super) async fn drop_unclaimed(self: Arc<Self>) {
        loop {
            let changed = self.changed.notified();
            let next = {
                let queues = self.queues.lock();
                let unclaimed = queues.iter().flatten().filter_map(|(_, queue)| queue.unclaimed.as_ref());
                unclaimed.map(|(_, until)| *until).min()
            };
            match next {
                Some(until) => tokio::select! {
                    () = changed => {}
                    () = sleep_until(until.into()) => self.drop_until(Instant::now()),
                },
                None => changed.await,
            }
        }
    }

    /// Drops what was to wait until then.
    fn drop_until(&self, until: Instant) {
        let is_over = |queue: &Named<T>| queue.unclaimed.as_ref().is_some_and(|(_, at)| *at <= until);
        let dropped: Vec<Named<T>> = match &mut *self.queues.lock() {
            Some(queues) => queues.extract_if(|_, queue| is_over(queue)).map(|(_, queue)| queue).collect(),
            None => Vec::new(),
        };
        // Dropping the items notifies their senders, which needs the lock.
        drop(dropped);
        self.changed.notify_waiters();
    }

    /// The member is about to leave: nothing waits for a receiver any more.
    pub(super) fn stop_waiting(&self) {
        self.is_leaving.store(true, Relaxed);
        self.drop_until(Instant::now() + RECEIVER_TIMEOUT);
    }

    /// All queues end.
    pub(super) fn close(&self) {
        let queues = self.queues.lock().take();
        drop(queues);
    }
}

/// The receiver of one name.
#[derive(Debug)]
pub(super) struct Queue<T> {
    name: String,
    items: Items<T>,
    names: Arc<Names<T>>,
}

// `Mailbox` and `Streams` were released with these traits. No code of the application runs while a queue is changed.
impl<T> UnwindSafe for Queue<T> {}
impl<T> RefUnwindSafe for Queue<T> {}

impl<T> Queue<T> {
    /// `None` once the member has left. Cancelling loses nothing.
    pub(super) async fn next(&mut self) -> Option<T> {
        match self.items.returned.pop_front() {
            Some(item) => Some(item),
            None => self.items.items.recv().await,
        }
    }

    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        match self.items.returned.pop_front() {
            Some(item) => Poll::Ready(Some(item)),
            None => self.items.items.poll_recv(cx),
        }
    }

    /// Requeues an item at the front, for this receiver or the next one.
    #[cfg(any(feature = "http", test))]
    pub(super) fn give_back(&mut self, item: T) {
        self.items.returned.push_front(item);
    }
}

impl<T> Drop for Queue<T> {
    fn drop(&mut self) {
        let mut items = Some(std::mem::replace(&mut self.items, Items::none()));
        let until = Instant::now() + RECEIVER_TIMEOUT;
        if let Some(queues) = &mut *self.names.queues.lock() {
            if self.names.is_leaving.load(Relaxed) {
                queues.remove(&self.name);
            } else if let Some(queue) = queues.get_mut(&self.name) {
                queue.unclaimed = items.take().map(|items| (items, until));
            }
        }
        // Dropping the items notifies their senders, which needs the lock.
        drop(items);
        self.names.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn early_item_waits_for_its_receiver() {
        let names: Arc<Names<u32>> = Names::new(4);
        names.put("job", 1).await;
        let mut first = names.open("job").expect("it is free");
        assert!(names.open("job").is_err());
        names.put("job", 2).await;
        names.put("job", 3).await;
        assert_eq!(first.next().await, Some(1));
        // The first receiver ends before it has taken the second one.
        let second = first.next().await.expect("it is there");
        first.give_back(second);
        drop(first);
        let mut next = names.open("job").expect("it is free again");
        assert_eq!((next.next().await, next.next().await), (Some(2), Some(3)));
        names.close();
        assert_eq!(next.next().await, None);
    }
}
