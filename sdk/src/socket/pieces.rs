//! Splits large packets into fragments after a connection has moved off a path that [supports jumbo
//! frames](super::jumbo).
//!
//! There is no way to notify QUIC that the MTU has shrunk. Without this, QUIC keeps sending
//! oversized packets until it has seen four loss bursts. This can take a long time, because QUIC
//! may wait several seconds between probes after an outage. Splitting the packets lets them through
//! immediately. If the path loses or reorders fragments, QUIC falls back to small packets by itself.
//!
//! Each fragment starts with a QUIC long header that has a custom version number (RFC 8999, section
//! 5.1), so relays and forwarding peers deliver it unchanged. Fragments are only sent to peers that
//! have advertised support for large packets.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

use parking_lot::Mutex;
use quinn::udp::RecvMeta;

use super::jumbo::{BASE_PACKET_LEN, JUMBO_PACKET_LEN};
use super::paths::SyntheticAddr;

/// A long header's first byte, and the version.
const MARK: [u8; 5] = *b"\xC0mpp1";
/// The mark, the packet's number in two bytes, the piece's index, and the number of pieces.
const HEADER_LEN: usize = MARK.len() + 4;
/// The senders that have an incomplete packet: 1.6 MB. If there are more, all those packets are lost.
const MAX_INCOMPLETE: usize = 256;

/// Splits long packets, and joins the pieces that arrive.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    last_number: AtomicU16,
    incomplete: Mutex<HashMap<SyntheticAddr, Incomplete>>,
}

/// The first pieces of a packet. Each sender has one, because its pieces follow each other.
#[derive(Debug)]
struct Incomplete {
    number: [u8; 2],
    pieces: u8,
    bytes: Vec<u8>,
}

impl Pieces {
    /// The pieces of a packet one after the other, and the length of each but the last.
    pub(crate) fn split(&self, packet: &[u8]) -> (Vec<u8>, usize) {
        let count = packet.len().div_ceil(usize::from(BASE_PACKET_LEN) - HEADER_LEN);
        let (part_len, number) =
            (packet.len().div_ceil(count), self.last_number.fetch_add(1, Relaxed).to_be_bytes());
        let mut pieces = Vec::with_capacity(packet.len() + count * HEADER_LEN);
        for (index, part) in (0..).zip(packet.chunks(part_len)) {
            // A packet is shorter than 64 KiB, so it has fewer than 256 pieces.
            for bytes in [&MARK[..], &number, &[index, count as u8], part] {
                pieces.extend_from_slice(bytes);
            }
        }
        (pieces, HEADER_LEN + part_len)
    }

    /// Takes the pieces out of a verified peer's datagrams, and gives each completed packet to `on_packet`.
    pub(crate) fn extract(
        &self,
        buffer: &mut [u8],
        meta: &mut RecvMeta,
        mut on_packet: impl FnMut(SyntheticAddr, &[u8]),
    ) {
        let Some(sender) = SyntheticAddr::from_socket_addr(meta.addr) else { return };
        let mut kept = 0;
        for start in (0..meta.len).step_by(meta.stride.max(1)) {
            let end = meta.len.min(start + meta.stride);
            if let Some(piece) = buffer[start..end].strip_prefix(&MARK) {
                self.join(sender, piece).inspect(|packet| on_packet(sender, packet));
                continue;
            }
            if kept != start {
                buffer.copy_within(start..end, kept);
            }
            kept += end - start;
        }
        meta.len = kept;
    }

    /// Adds a piece without its mark, and returns the packet if it is complete. A piece that is out of order discards the partial
    /// packet.
    fn join(&self, sender: SyntheticAddr, piece: &[u8]) -> Option<Vec<u8>> {
        let (&[high, low, index, count], part) = piece.split_first_chunk()?;
        let (number, mut incomplete) = ([high, low], self.incomplete.lock());
        let before =
            incomplete.remove(&sender).filter(|before| (before.number, before.pieces) == (number, index));
        let mut bytes = if index == 0 { Vec::with_capacity(JUMBO_PACKET_LEN.into()) } else { before?.bytes };
        if index >= count || bytes.len() + part.len() > JUMBO_PACKET_LEN.into() {
            return None;
        }
        bytes.extend_from_slice(part);
        if index + 1 == count {
            return Some(bytes);
        }
        if incomplete.len() >= MAX_INCOMPLETE {
            incomplete.clear();
        }
        incomplete.insert(sender, Incomplete { number, pieces: index + 1, bytes });
        None
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::NodeId;

    use super::*;

    fn sender(number: u16) -> SyntheticAddr {
        let mut id = [0; 32];
        id[..2].copy_from_slice(&number.to_be_bytes());
        SyntheticAddr::of(&NodeId::from_bytes(id))
    }

    fn packet(len: usize) -> Vec<u8> {
        (0x40..=u8::MAX).cycle().take(len).collect()
    }

    fn split(pieces: &Pieces, packet: &[u8]) -> Vec<Vec<u8>> {
        let (bytes, piece_len) = pieces.split(packet);
        assert!(piece_len <= BASE_PACKET_LEN.into());
        bytes.chunks(piece_len).map(<[u8]>::to_vec).collect()
    }

    /// The bytes that stay in a batch of these datagrams, and the packets that they complete.
    fn receive(pieces: &Pieces, from: u16, datagrams: &[&[u8]]) -> (Vec<u8>, Vec<Vec<u8>>) {
        let (mut buffer, mut packets) = (datagrams.concat(), Vec::new());
        let (addr, len, stride) = (sender(from).socket_addr(), buffer.len(), datagrams[0].len());
        let mut meta = RecvMeta { addr, len, stride, ..RecvMeta::default() };
        pieces.extract(&mut buffer, &mut meta, |_, packet| packets.push(packet.to_vec()));
        (buffer[..meta.len].to_vec(), packets)
    }

    #[test]
    fn a_packet_of_any_length_is_joined_and_others_stay() {
        let pieces = Pieces::default();
        for len in usize::from(BASE_PACKET_LEN) + 1..=JUMBO_PACKET_LEN.into() {
            let long = packet(len);
            let parts = split(&pieces, &long);
            let short = packet(parts[0].len());
            let mut batch: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
            batch.insert(1, &short);
            assert_eq!(receive(&pieces, 1, &batch), (short.clone(), vec![long]), "{len}");
        }
    }

    #[test]
    fn a_packet_is_lost_with_any_of_its_pieces() {
        let (pieces, long) = (Pieces::default(), packet(3_000));
        let parts = [split(&pieces, &long), split(&pieces, &long)].concat();
        for (order, completed) in
            [(&[0, 2][..], 0), (&[1, 2], 0), (&[0, 2, 1], 0), (&[0, 4, 5], 0), (&[0, 1, 3, 4, 5], 1)]
        {
            let packets = order.iter().flat_map(|at: &usize| receive(&pieces, 1, &[&parts[*at]]).1);
            assert_eq!(packets.collect::<Vec<_>>(), vec![long.clone(); completed], "{order:?}");
        }
    }

    #[test]
    fn invalid_pieces_are_dropped_and_memory_is_bounded() {
        let pieces = Pieces::default();
        let piece = |index, count| [&MARK[..], &[0, 0, index, count], &[7; 1_000]].concat();
        let endless = (0..=u8::MAX).map(|index| piece(index, u8::MAX));
        for invalid in [MARK.to_vec(), piece(0, 0), piece(u8::MAX, 0)].into_iter().chain(endless) {
            assert_eq!(receive(&pieces, 1, &[&invalid]), (vec![], vec![]));
        }
        for from in 0..1_000 {
            receive(&pieces, from, &[&piece(0, 2)]);
        }
        assert!(pieces.incomplete.lock().len() <= MAX_INCOMPLETE);
    }
}
