//! A send queue that drops datagrams once they exceed a maximum age.
//!
//! The send queue in quinn is limited only by size, and datagrams cannot be removed from it.
//! Datagrams wait here instead and are handed to quinn one small batch at a time.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meetpoint_io::time::{Instant, sleep, timeout, timeout_at};
use parking_lot::Mutex;
use quinn::{Connection, SendDatagramError};
use tokio::sync::Notify;

use crate::quic::congestion::Signals;
use crate::quic::{DATAGRAM_BUFFER_LEN, MAX_DATAGRAM_LEN};

/// How long a batch takes more datagrams. If quinn has not sent it by then, the path is congested or broken.
const BATCH_TIME: Duration = Duration::from_millis(5);
/// The batches in a congestion window, so that one leaves within a quarter of a round trip.
const BATCHES_PER_WINDOW: u64 = 4;
/// The time between two readings of the queue by [`Outgoing::drain_to`].
const DRAIN_INTERVAL: Duration = Duration::from_millis(1);

/// The send queue of a connection's datagrams.
#[derive(Debug)]
pub(crate) struct Outgoing {
    quic: Arc<Connection>,
    /// The free space of quinn's queue when it is empty.
    quic_capacity: usize,
    max_age: Duration,
    queue: Mutex<Queue>,
    /// The queue is no longer empty.
    filled: Notify,
}

#[derive(Debug)]
struct Queue {
    /// Each datagram with the time at which it is dropped, the oldest first.
    datagrams: VecDeque<(Instant, Bytes)>,
    /// The memory that they use, in bytes.
    len: usize,
    dropped: u64,
    batch_end: Instant,
}

impl Queue {
    const ENTRY_LEN: usize = size_of::<(Instant, Bytes)>();

    fn push(&mut self, expiry: Instant, datagram: Bytes) {
        self.len += Self::ENTRY_LEN + datagram.len();
        self.datagrams.push_back((expiry, datagram));
    }

    fn pop(&mut self) -> Option<Bytes> {
        let (_, datagram) = self.datagrams.pop_front()?;
        self.len -= Self::ENTRY_LEN + datagram.len();
        Some(datagram)
    }

    fn next_expiry(&self) -> Option<Instant> {
        self.datagrams.front().map(|(expiry, _)| *expiry)
    }

    fn drop_excess(&mut self, now: Instant) {
        while self.len > DATAGRAM_BUFFER_LEN || self.next_expiry().is_some_and(|expiry| expiry < now) {
            self.pop();
            self.dropped += 1;
        }
    }
}

impl Outgoing {
    pub(crate) fn new(quic: Arc<Connection>, max_age: Duration) -> Self {
        let queue = Queue { datagrams: VecDeque::new(), len: 0, dropped: 0, batch_end: Instant::now() };
        let quic_capacity = quic.datagram_send_buffer_space();
        Self { quic, quic_capacity, max_age, queue: Mutex::new(queue), filled: Notify::new() }
    }

    /// Sends a datagram, or queues it.
    pub(crate) fn send(&self, datagram: Bytes) -> Result<(), SendDatagramError> {
        if datagram.len() > MAX_DATAGRAM_LEN {
            return Err(SendDatagramError::TooLarge);
        }
        let now = Instant::now();
        let mut queue = self.queue.lock();
        if queue.datagrams.is_empty() {
            if self.batch_has_room(now, &mut queue) {
                return self.quic.send_datagram(datagram);
            }
            self.filled.notify_one();
        }
        if let Some(reason) = self.quic.close_reason() {
            return Err(reason.into());
        }
        queue.push(now + self.max_age, datagram);
        queue.drop_excess(now);
        Ok(())
    }

    /// Passes the queued datagrams to quinn whenever it has sent a batch.
    pub(crate) async fn run(&self) -> Infallible {
        let signals = Signals::of(&self.quic);
        loop {
            match self.fill_batch(Instant::now()) {
                Some(expiry) => drop(timeout_at(expiry, signals.sent()).await),
                None => self.filled.notified().await,
            }
        }
    }

    /// Returns when the oldest of the remaining datagrams expires.
    fn fill_batch(&self, now: Instant) -> Option<Instant> {
        let mut queue = self.queue.lock();
        queue.drop_excess(now);
        while self.batch_has_room(now, &mut queue) {
            // An error means that the connection has ended, which the next `send` reports.
            let _ = self.quic.send_datagram(queue.pop()?);
        }
        queue.next_expiry()
    }

    fn batch_has_room(&self, now: Instant, queue: &mut Queue) -> bool {
        let batch_len = self.batch_len();
        if batch_len == 0 {
            queue.batch_end = now + BATCH_TIME;
            return true;
        }
        now < queue.batch_end && (batch_len as u64) < self.quic.stats().path.cwnd / BATCHES_PER_WINDOW
    }

    fn batch_len(&self) -> usize {
        self.quic_capacity.saturating_sub(self.quic.datagram_send_buffer_space())
    }

    /// The bytes that wait, here and in quinn.
    pub(crate) fn len(&self) -> usize {
        self.queue.lock().len + self.batch_len()
    }

    /// The datagrams that were dropped because of their age, or because the queue was full.
    pub(crate) fn dropped(&self) -> u64 {
        self.queue.lock().dropped
    }

    /// Waits until at most `len` bytes wait, or until those that wait now are too old.
    pub(crate) async fn drain_to(&self, len: usize) {
        let drained = async {
            while self.len() > len && self.quic.close_reason().is_none() {
                sleep(DRAIN_INTERVAL).await;
            }
        };
        let _ = timeout(self.max_age, drained).await;
    }
}
