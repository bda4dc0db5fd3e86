//! Passes the packets of a received batch to QUIC in separate buffers.
//!
//! With generic receive offload (GRO), the kernel returns up to 64 KiB of packets in one buffer.
//! quinn makes one allocation for each buffer, and frees it only when the application has read all
//! of the data in it. A single unread packet could therefore occupy fifty times the memory that the
//! receive budget counts for it.

use std::fmt;
use std::io::{self, IoSliceMut};
use std::task::{Poll, ready};

use quinn::udp::{BATCH_SIZE, RecvMeta};

/// With a second slot, the read of a single packet also shows that no other one is waiting.
const INITIAL_SLOTS: usize = if BATCH_SIZE > 1 { 2 } else { 1 };
/// A node keeps its initial slots until this many reads in a row have returned data. The slots for
/// a full read take up to 2 MiB, which a node with little traffic never needs.
const READS_BEFORE_GROWTH: usize = 32;

/// The batches that have been read from a socket, and the position of the next packet in them.
pub(super) struct Unbatcher {
    /// One slot of equal size for each batch.
    slots: Box<[u8]>,
    slot_len: usize,
    consecutive_reads: usize,
    batches: [RecvMeta; BATCH_SIZE],
    batch_count: usize,
    next_batch: usize,
    next_offset: usize,
}

impl Unbatcher {
    pub(super) fn new(max_batch_len: usize) -> Self {
        Self {
            slots: vec![0; max_batch_len * INITIAL_SLOTS].into(),
            slot_len: max_batch_len,
            consecutive_reads: 0,
            batches: [RecvMeta::default(); BATCH_SIZE],
            batch_count: 0,
            next_batch: 0,
            next_offset: 0,
        }
    }

    /// Copies one packet into each of `buffers`, and returns how many were used. `receive` is
    /// called for more batches if no packets are left.
    ///
    /// An empty batch also uses a buffer, so that it counts toward quinn's limit on work per poll.
    pub(super) fn poll(
        &mut self,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
        receive: impl FnOnce(&mut [IoSliceMut<'_>], &mut [RecvMeta]) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let slot_len = self.slot_len;
        if self.next_batch == self.batch_count {
            let reads = std::mem::take(&mut self.consecutive_reads);
            if reads == READS_BEFORE_GROWTH && self.slots.len() < slot_len * BATCH_SIZE {
                self.slots = vec![0; slot_len * BATCH_SIZE].into();
            }

            let count = self.slots.len() / slot_len;
            let mut slots = self.slots.chunks_mut(slot_len);
            let mut slots: [IoSliceMut<'_>; BATCH_SIZE] =
                std::array::from_fn(|_| IoSliceMut::new(slots.next().unwrap_or_default()));

            self.batch_count = ready!(receive(&mut slots[..count], &mut self.batches[..count]))?;
            self.consecutive_reads = reads.saturating_add(1);
            self.next_batch = 0;
        }

        let mut used = 0;
        for (buffer, meta) in buffers.iter_mut().zip(metas) {
            let Some(batch) = self.batches[..self.batch_count].get(self.next_batch) else { break };
            let rest = &self.slots[self.next_batch * slot_len..][self.next_offset..batch.len];
            let packet = &rest[..rest.len().min(batch.stride.max(1))];

            // No peer is allowed to send a longer packet. QUIC discards the truncated one.
            let len = packet.len().min(buffer.len());
            buffer[..len].copy_from_slice(&packet[..len]);
            *meta = RecvMeta { len, stride: len, ..*batch };
            used += 1;

            self.next_offset += packet.len();
            if self.next_offset == batch.len {
                self.next_batch += 1;
                self.next_offset = 0;
            }
        }

        Poll::Ready(Ok(used))
    }
}

impl fmt::Debug for Unbatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Unbatcher").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the contents of two buffers of four bytes. A batch is its bytes and its stride.
    fn next_packets(unbatcher: &mut Unbatcher, batches: &[(&str, usize)]) -> Vec<String> {
        let mut storage = [[0; 4]; 2];
        let mut buffers = storage.each_mut().map(|buffer| IoSliceMut::new(buffer));
        let mut metas = [RecvMeta::default(); 2];

        let polled = unbatcher.poll(&mut buffers, &mut metas, |slots, metas| {
            for (index, &(bytes, stride)) in batches.iter().enumerate() {
                slots[index][..bytes.len()].copy_from_slice(bytes.as_bytes());
                metas[index] = RecvMeta { len: bytes.len(), stride, ..RecvMeta::default() };
            }
            if batches.is_empty() { Poll::Pending } else { Poll::Ready(Ok(batches.len())) }
        });

        let Poll::Ready(used) = polled else { return Vec::new() };
        let packets = buffers.iter().zip(metas).take(used.unwrap());
        packets.map(|(buffer, meta)| String::from_utf8(buffer[..meta.len].to_vec()).unwrap()).collect()
    }

    #[test]
    fn each_packet_gets_its_own_buffer_and_the_rest_waits_for_the_next_poll() {
        let mut unbatcher = Unbatcher::new(16);

        assert_eq!(next_packets(&mut unbatcher, &[("aaabbbc", 3)]), ["aaa", "bbb"]);
        assert_eq!(next_packets(&mut unbatcher, &[("not received yet", 4)]), ["c"]);
        assert!(next_packets(&mut unbatcher, &[]).is_empty());
        assert_eq!(next_packets(&mut unbatcher, &[("dd", 2)]), ["dd"]);
    }

    #[test]
    fn occasional_packets_need_only_the_initial_slots() {
        let mut unbatcher = Unbatcher::new(16);

        for _ in 0..2 * READS_BEFORE_GROWTH {
            assert_eq!(next_packets(&mut unbatcher, &[("a", 1)]), ["a"]);
            assert!(next_packets(&mut unbatcher, &[]).is_empty());
        }
        assert_eq!(unbatcher.slots.len(), 16 * INITIAL_SLOTS);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn empty_batches_are_counted_and_long_packets_are_truncated() {
        let mut unbatcher = Unbatcher::new(16);
        for _ in 0..READS_BEFORE_GROWTH {
            next_packets(&mut unbatcher, &[("a", 1)]);
        }

        assert_eq!(next_packets(&mut unbatcher, &[("", 0), ("aaaaaabb", 6), ("c", 1)]), ["", "aaaa"]);
        assert_eq!(next_packets(&mut unbatcher, &[]), ["bb", "c"]);
    }
}
