//! Turns messages into packets, and makes the page skip those that were lost.
//!
//! A QUIC packet with SCTP and DTLS headers can exceed the minimum MTU of IPv6, which is common
//! in tunnels. Always splitting it would double the loss that QUIC sees. The sender thus probes
//! each path with a padded heartbeat, and only splits until that has been acknowledged.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::packet::{
    CHUNK_HEADER_LEN, DATA, DATA_FIELDS_LEN, FIRST_FRAGMENT, FORWARD_TSN, HEADER_LEN, HEARTBEAT,
    LAST_FRAGMENT, UNORDERED, Writer, is_after,
};

const DATA_OVERHEAD: usize = HEADER_LEN + CHUNK_HEADER_LEN + DATA_FIELDS_LEN;
/// Fits into 1,280 bytes together with the headers of IPv6, UDP and DTLS 1.2.
pub(super) const SAFE_PACKET_LEN: usize = 1_192;
/// Has room for a whole QUIC packet.
const FULL_PACKET_LEN: usize = 1_200 + DATA_OVERHEAD;
/// The minimum time between two probes for [`FULL_PACKET_LEN`].
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A chunk is abandoned no sooner than this after it was sent. FORWARD-TSN follows the chunk on the
/// same path, so the delay only has to cover reordering, and not the round-trip time.
pub(super) const ABANDON_DELAY: Duration = Duration::from_millis(50);
/// Stream 0, an unused sequence number, and the protocol "WebRTC Binary" (RFC 8831, section 8).
const STREAM_FIELDS: [u8; 8] = [0, 0, 0, 0, 0, 0, 0, 53];

pub(super) struct Sender {
    tag: u32,
    newest_tsn: u32,
    pub(super) acknowledged_tsn: u32,
    /// Everything up to this TSN may be abandoned from `abandon_at` on.
    abandon_tsn: u32,
    abandon_at: Instant,
    /// Counts path changes, so that a late response to a probe is not credited to a new path.
    path: u32,
    /// `None` once the path is known to carry full packets.
    next_probe: Option<Instant>,
}

impl Sender {
    pub(super) const fn new(now: Instant, tag: u32, first_tsn: u32) -> Self {
        let tsn = first_tsn.wrapping_sub(1);
        Self {
            tag,
            newest_tsn: tsn,
            acknowledged_tsn: tsn,
            abandon_tsn: tsn,
            abandon_at: now,
            path: 0,
            next_probe: Some(now),
        }
    }

    pub(super) fn send(&mut self, now: Instant, message: &[u8], packets: &mut VecDeque<Vec<u8>>) {
        packets.extend(self.abandon_old_chunks(now));

        let packet_len = if self.next_probe.is_some() { SAFE_PACKET_LEN } else { FULL_PACKET_LEN };
        let fragments = message.chunks(packet_len - DATA_OVERHEAD);
        let count = fragments.len();
        if count > 1 {
            packets.extend(self.probe(now));
        }

        for (index, fragment) in fragments.enumerate() {
            let first = if index == 0 { FIRST_FRAGMENT } else { 0 };
            let last = if index + 1 == count { LAST_FRAGMENT } else { 0 };
            self.newest_tsn = self.newest_tsn.wrapping_add(1);

            let fields = [&self.newest_tsn.to_be_bytes()[..], &STREAM_FIELDS, fragment];
            packets.push_back(Writer::new(self.tag).chunk(DATA, UNORDERED | first | last, &fields).finish());
        }
    }

    pub(super) const fn handle_sack(&mut self, cumulative_tsn: u32) {
        if is_after(cumulative_tsn, self.acknowledged_tsn) && !is_after(cumulative_tsn, self.newest_tsn) {
            self.acknowledged_tsn = cumulative_tsn;
        }
    }

    /// Returns a FORWARD-TSN if one is due. This needs no timer, because a gap only costs the page
    /// anything while more data arrives.
    fn abandon_old_chunks(&mut self, now: Instant) -> Option<Vec<u8>> {
        if now < self.abandon_at {
            return None;
        }

        self.abandon_at = now + ABANDON_DELAY;
        let tsn = std::mem::replace(&mut self.abandon_tsn, self.newest_tsn);
        is_after(tsn, self.acknowledged_tsn)
            .then(|| Writer::new(self.tag).chunk(FORWARD_TSN, 0, &[&tsn.to_be_bytes()]).finish())
    }

    /// Returns a probe for full packets if one is due.
    pub(super) fn probe(&mut self, now: Instant) -> Option<Vec<u8>> {
        if now < self.next_probe? {
            return None;
        }

        self.next_probe = Some(now + PROBE_INTERVAL);
        Some(
            Writer::new(self.tag).chunk(HEARTBEAT, 0, &[&self.probe_info()]).pad_to(FULL_PACKET_LEN).finish(),
        )
    }

    pub(super) fn handle_heartbeat_ack(&mut self, info: &[u8]) {
        if info == self.probe_info() {
            self.next_probe = None;
        }
    }

    pub(super) const fn handle_new_path(&mut self, now: Instant) {
        self.path = self.path.wrapping_add(1);
        self.next_probe = Some(now);
    }

    /// Returns the Heartbeat Info parameter of a probe (RFC 9260, section 3.3.5).
    fn probe_info(&self) -> Vec<u8> {
        [[0, 1, 0, 8], self.path.to_be_bytes()].concat()
    }
}
