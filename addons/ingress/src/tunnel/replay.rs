//! The bytes that were sent and are not acknowledged yet. A new link continues with those that the peer has not received.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes};

#[derive(Default)]
pub(super) struct ReplayBuffer {
    chunks: VecDeque<Bytes>,
    /// The index of the first chunk that the current link has not got.
    next: usize,
    acknowledged: u64,
    sent: u64,
}

impl ReplayBuffer {
    pub(super) fn unacknowledged_bytes(&self) -> u64 {
        self.sent - self.acknowledged
    }

    /// Keeps a chunk that is sent now.
    pub(super) fn push(&mut self, chunk: Bytes) {
        self.sent += chunk.len() as u64;
        self.chunks.push_back(chunk);
        self.next = self.chunks.len();
    }

    /// The next chunk that has to be sent again.
    pub(super) fn replay(&mut self) -> Option<Bytes> {
        let chunk = self.chunks.get(self.next)?.clone();
        self.next += 1;
        Some(chunk)
    }

    /// Drops the first `count` bytes of the session. False if fewer were sent.
    pub(super) fn acknowledge(&mut self, count: u64) -> bool {
        if count > self.sent {
            return false;
        }
        while let Some(first) = self.chunks.front_mut().filter(|_| self.acknowledged < count) {
            let len = (count - self.acknowledged).min(first.len() as u64);
            first.advance(len as usize);
            self.acknowledged += len;
            if first.is_empty() {
                self.chunks.pop_front();
                self.next = self.next.saturating_sub(1);
            }
        }
        true
    }

    /// Continues after the first `count` bytes of the session. False if the following ones are not here.
    pub(super) fn rewind(&mut self, count: u64) -> bool {
        let is_here = count >= self.acknowledged && self.acknowledge(count);
        if is_here {
            self.next = 0;
        }
        is_here
    }
}
