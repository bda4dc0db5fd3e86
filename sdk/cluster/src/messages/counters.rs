//! Counters of a member's messages, for metrics.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::message::Priority;

/// Counts since the member was started, by priority: low, normal, high, critical.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MessageCounters {
    /// Messages sent, each counted once.
    pub sent: [u64; 4],
    /// Payload bytes of the sent messages.
    pub sent_bytes: [u64; 4],
    /// Messages received.
    pub received: [u64; 4],
    /// Payload bytes of the received messages.
    pub received_bytes: [u64; 4],
    /// Messages that other programs have not taken yet.
    pub waiting: [usize; 4],
    /// Connections for messages.
    pub active_connections: usize,
    /// Connections that could not be opened.
    pub connection_errors: u64,
    /// Streams that were lost, or could not be opened: what was not taken is sent again.
    pub retries: u64,
    /// Messages given up.
    pub failed: u64,
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    sent: [AtomicU64; 4],
    sent_bytes: [AtomicU64; 4],
    received: [AtomicU64; 4],
    received_bytes: [AtomicU64; 4],
    pub(super) connection_errors: AtomicU64,
    pub(super) retries: AtomicU64,
    pub(super) failed: AtomicU64,
}

impl Counters {
    pub(super) fn sent(&self, priority: Priority, len: usize) {
        self.sent[priority as usize].fetch_add(1, Relaxed);
        self.sent_bytes[priority as usize].fetch_add(len as u64, Relaxed);
    }

    pub(super) fn received(&self, priority: Priority, len: usize) {
        self.received[priority as usize].fetch_add(1, Relaxed);
        self.received_bytes[priority as usize].fetch_add(len as u64, Relaxed);
    }

    pub(super) fn read(&self) -> MessageCounters {
        let all = |counters: &[AtomicU64; 4]| std::array::from_fn(|at| counters[at].load(Relaxed));
        MessageCounters {
            sent: all(&self.sent),
            sent_bytes: all(&self.sent_bytes),
            received: all(&self.received),
            received_bytes: all(&self.received_bytes),
            connection_errors: self.connection_errors.load(Relaxed),
            retries: self.retries.load(Relaxed),
            failed: self.failed.load(Relaxed),
            ..MessageCounters::default()
        }
    }
}
