//! The queue in which TURN frames wait for a TCP, TLS or WebSocket stream, in relays and in nodes.
//!
//! A stream never loses data, so a sender whose packets are relayed over one keeps increasing its
//! rate until some queue overflows. Everything else that uses the stream then waits behind that
//! backlog. This queue limits the wait by dropping a packet when a backlog persists, which makes
//! the sender slow down. [`tune_socket`] keeps the backlog from forming in the kernel, where
//! nothing could be dropped.
//!
//! Frames are written in the order in which they were queued. STUN requests and responses are never
//! dropped because of their age, and relayed data cannot use up the space that is reserved for them.

mod backlog;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::time::Instant;
use backlog::Backlog;

/// The maximum size of a batch of frames, which is the size of one TLS record. A frame that is
/// larger than this forms a batch of its own.
pub const MAX_BATCH_BYTES: usize = 16 << 10;
/// The space for relayed data. It holds several video key frames, or 170 ms at 100 Mbit/s.
const MAX_DATA_BYTES: usize = 2 << 20;
/// The space for requests and responses, which is enough for about a thousand of them.
const MAX_CONTROL_BYTES: usize = 256 << 10;
/// Once all queues of the process hold this much, each of them is limited to a sixteenth of its space.
const MAX_TOTAL_BYTES: usize = 64 << 20;
const PRESSURE_DIVISOR: usize = 16;
/// The approximate memory that a queued frame needs in addition to its contents.
const FRAME_OVERHEAD_BYTES: usize = 64;
/// Relayed data that has waited this long is dropped, whatever the reason for the wait.
const MAX_DATA_AGE: Duration = Duration::from_secs(2);
/// An empty queue keeps memory for at most this many frames.
const IDLE_CAPACITY: usize = 128;

/// The bytes in all queues of the process.
static TOTAL_BYTES: AtomicUsize = AtomicUsize::new(0);

/// Creates a queue.
#[must_use]
pub fn channel() -> (Sender, Receiver) {
    let shared = Arc::new(Shared::default());
    (Sender(Arc::clone(&shared)), Receiver(shared))
}

/// Configures a connected TCP socket that may carry relayed packets.
///
/// Writes wait while the kernel has a batch that it has not sent yet, which does not limit the bytes
/// in flight. Except on loopback, the socket also uses BBR, because random loss slows CUBIC down.
///
/// This has no effect on systems other than Linux and Android. If the kernel rejects an option, the
/// connection keeps the system's default.
#[cfg(not(target_family = "wasm"))]
pub fn tune_socket(socket: &socket2::SockRef<'_>) {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let _ = socket.set_tcp_notsent_lowat(MAX_BATCH_BYTES as u32);

    #[cfg(target_os = "linux")]
    if let Some(peer) = socket.peer_addr().ok().and_then(|peer| peer.as_socket())
        && !peer.ip().to_canonical().is_loopback()
    {
        let _ = socket.set_tcp_congestion(b"bbr");
    }

    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    let _ = socket;
}

/// The sending half of a queue. Dropping it closes the queue.
#[derive(Debug)]
pub struct Sender(Arc<Shared>);

/// The receiving half of a queue, for the task that writes to the stream.
#[derive(Debug)]
pub struct Receiver(Arc<Shared>);

impl Sender {
    /// Queues a frame without waiting. Returns `false` if the queue is full or the receiver is gone.
    #[must_use]
    pub fn send(&self, frame: Vec<u8>) -> bool {
        let now = Instant::now();
        let is_queued = self.0.queue.lock().push(now, frame);
        if is_queued {
            self.0.changed.notify_one();
        }

        is_queued
    }
}

impl Receiver {
    /// Waits for the next batch of frames. Returns `None` once the queue is closed and empty.
    ///
    /// This method is cancel safe.
    pub async fn recv(&mut self) -> Option<Vec<Vec<u8>>> {
        loop {
            {
                let mut queue = self.0.queue.lock();
                let batch = queue.pop_batch(Instant::now());
                if !batch.is_empty() {
                    return Some(batch);
                }
                if queue.is_closed {
                    return None;
                }
            }

            self.0.changed.notified().await;
        }
    }

    /// Waits until the sender has been dropped. Frames may still be queued.
    ///
    /// This method is cancel safe.
    pub async fn closed(&mut self) {
        while !self.0.queue.lock().is_closed {
            self.0.changed.notified().await;
        }
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.0.queue.lock().is_closed = true;
        self.0.changed.notify_one();
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let mut queue = self.0.queue.lock();
        *queue = Queue::default();
        queue.is_closed = true;
    }
}

#[derive(Debug, Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    frames: VecDeque<(Instant, Vec<u8>)>,
    data_bytes: usize,
    control_bytes: usize,
    /// Set for as long as frames have to wait for longer than [`backlog::TARGET_DELAY`].
    backlog: Option<Backlog>,
    is_closed: bool,
}

impl Queue {
    fn push(&mut self, now: Instant, frame: Vec<u8>) -> bool {
        let (used, limit) = if is_data(&frame) {
            (&mut self.data_bytes, MAX_DATA_BYTES)
        } else {
            (&mut self.control_bytes, MAX_CONTROL_BYTES)
        };
        let is_under_pressure = TOTAL_BYTES.load(Relaxed) >= MAX_TOTAL_BYTES;
        let limit = if is_under_pressure { limit / PRESSURE_DIVISOR } else { limit };
        if self.is_closed || *used + cost(&frame) > limit {
            return false;
        }

        *used += cost(&frame);
        TOTAL_BYTES.fetch_add(cost(&frame), Relaxed);
        self.frames.push_back((now, frame));
        true
    }

    /// Removes the frames to write next. The result is only empty if the queue is now empty.
    fn pop_batch(&mut self, now: Instant) -> Vec<Vec<u8>> {
        let mut batch = Vec::new();
        let mut batch_bytes = 0;
        while let Some((_, next)) = self.frames.front()
            && (batch.is_empty() || batch_bytes + next.len() <= MAX_BATCH_BYTES)
            && let Some((queued_at, frame)) = self.frames.pop_front()
        {
            TOTAL_BYTES.fetch_sub(cost(&frame), Relaxed);
            if is_data(&frame) {
                self.data_bytes -= cost(&frame);
                if self.should_drop(now, now.saturating_duration_since(queued_at), frame.len()) {
                    continue;
                }
            } else {
                self.control_bytes -= cost(&frame);
            }

            batch_bytes += frame.len();
            batch.push(frame);
        }

        if self.frames.is_empty() {
            self.backlog = None;
            self.frames.shrink_to(IDLE_CAPACITY);
        }
        batch
    }

    /// Decides whether to drop a data frame of `len` bytes that has just left the queue.
    fn should_drop(&mut self, now: Instant, waited: Duration, len: usize) -> bool {
        if waited < backlog::TARGET_DELAY {
            self.backlog = None;
            return false;
        }
        if waited >= MAX_DATA_AGE {
            return true;
        }

        let backlog = self.backlog.get_or_insert_with(|| Backlog::new(now));
        backlog.record(now, len, self.data_bytes);
        backlog.take_drop(len)
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        TOTAL_BYTES.fetch_sub(self.data_bytes + self.control_bytes, Relaxed);
    }
}

/// Returns whether a frame carries relayed data: ChannelData, or a Send or Data indication
/// (RFC 8656, sections 12.4 and 17).
fn is_data(frame: &[u8]) -> bool {
    matches!(frame, [0x40..=0x7F, ..] | [0x00, 0x16 | 0x17, ..])
}

fn cost(frame: &[u8]) -> usize {
    frame.len() + FRAME_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests;
