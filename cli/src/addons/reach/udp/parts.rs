//! Fragmentation of UDP datagrams into QUIC datagrams, which carry somewhat more than 1,100 bytes. If a part is lost, the whole datagram
//! is, as with IP fragments.
//!
//! Each part begins with the numbers of its flow and of its datagram (4 bytes each, big endian), its index, and the number of parts (a byte
//! each).

use std::borrow::Cow;
use std::collections::VecDeque;

use super::MAX_LEN;

const HEADER_LEN: usize = 10;
/// Enough for [`MAX_LEN`] in parts of 1 KiB.
const MAX_PARTS: usize = 64;
/// Most incomplete datagrams that are kept. Parts of several are mixed only if the network has reordered them.
const MAX_PARTIAL: usize = 16;

/// The parts of a datagram, all of the same length but the last. There are none if a part of `max_len` bytes is too small for that.
pub(super) fn split(flow: u32, number: u32, payload: &[u8], max_len: usize) -> impl Iterator<Item = Vec<u8>> {
    let room = max_len.saturating_sub(HEADER_LEN).max(1);
    let count = payload.len().div_ceil(room).max(1);
    let len = payload.len().div_ceil(count);
    let sent = if count <= MAX_PARTS { count } else { 0 };
    (0..sent).map(move |at| {
        let part = &payload[at * len..payload.len().min((at + 1) * len)];
        [&flow.to_be_bytes()[..], &number.to_be_bytes(), &[at as u8, count as u8], part].concat()
    })
}

/// Reassembles datagrams from their parts.
#[derive(Default)]
pub(super) struct Reassembler(VecDeque<Partial>);

struct Partial {
    /// The numbers of the flow and of the datagram.
    key: (u32, u32),
    parts: Vec<Option<Vec<u8>>>,
}

impl Reassembler {
    /// Adds a part. Returns the flow and the datagram once that is complete.
    pub(super) fn take<'a>(&mut self, part: &'a [u8]) -> Option<(u32, Cow<'a, [u8]>)> {
        let (header, payload) = part.split_first_chunk::<HEADER_LEN>()?;
        let [a, b, c, d, e, f, g, h, at, count] = *header;
        let key = (u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes([e, f, g, h]));
        let (at, count) = (usize::from(at), usize::from(count));
        if at >= count || count > MAX_PARTS {
            return None;
        }
        if count == 1 {
            return Some((key.0, payload.into()));
        }
        let known = self.0.iter().position(|partial| partial.key == key && partial.parts.len() == count);
        let place = known.unwrap_or_else(|| {
            if self.0.len() >= MAX_PARTIAL {
                self.0.pop_front();
            }
            self.0.push_back(Partial { key, parts: vec![None; count] });
            self.0.len() - 1
        });
        self.0[place].parts[at] = Some(payload.to_vec());
        if self.0[place].parts.iter().any(Option::is_none) {
            return None;
        }
        let whole: Vec<u8> = self.0.remove(place)?.parts.into_iter().flatten().flatten().collect();
        (whole.len() <= MAX_LEN).then_some((key.0, whole.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// About the smallest datagram size that QUIC offers.
    const MAX_PART_LEN: usize = 1_100;

    fn payload(len: usize) -> Vec<u8> {
        (0..len).map(|at| (at ^ (at >> 8)) as u8).collect()
    }

    #[test]
    fn any_length_arrives_in_any_order() {
        for len in [0, 1, MAX_PART_LEN - HEADER_LEN, MAX_PART_LEN - HEADER_LEN + 1, 1_452, 9_000, MAX_LEN] {
            let payload = payload(len);
            let mut parts: Vec<Vec<u8>> = split(7, 1, &payload, MAX_PART_LEN).collect();
            assert!(parts.iter().all(|part| part.len() <= MAX_PART_LEN), "{len}");
            assert_eq!(parts.len(), len.div_ceil(MAX_PART_LEN - HEADER_LEN).max(1));
            let mut reassembler = Reassembler::default();
            for _ in 0..2 {
                parts.reverse();
                let (last, first) = parts.split_last().expect("a part");
                assert!(first.iter().all(|part| reassembler.take(part).is_none()), "{len}");
                assert_eq!(reassembler.take(last), Some((7, payload.as_slice().into())), "{len}");
            }
        }
        assert_eq!(split(7, 1, &payload(MAX_LEN), 500).count(), 0);
    }

    #[test]
    fn lost_parts_block_nothing_and_use_bounded_memory() {
        let mut reassembler = Reassembler::default();
        let payload = payload(5_000);
        for number in 0..1_000 {
            let parts: Vec<Vec<u8>> = split(1, number, &payload, MAX_PART_LEN).collect();
            assert!(parts.iter().skip(1).all(|part| reassembler.take(part).is_none()));
            assert!(reassembler.0.len() <= MAX_PARTIAL);
        }
        let whole = split(1, 1_000, &payload, MAX_PART_LEN)
            .filter_map(|part| reassembler.take(&part).map(|_| ()))
            .count();
        assert_eq!(whole, 1);
    }

    #[test]
    fn malformed_parts_are_dropped() {
        let mut reassembler = Reassembler::default();
        let part = |at: u8, count: u8| [&[0; 8][..], &[at, count], &[1; 1_190]].concat();
        for bad in [Vec::new(), vec![0; HEADER_LEN - 1], part(0, 0), part(1, 1), part(0, 65), part(255, 255)]
        {
            assert_eq!(reassembler.take(&bad), None);
        }
        // More than a datagram can have.
        assert!((0..64).all(|at| reassembler.take(&part(at, 64)).is_none()));
        assert!(reassembler.0.is_empty());
    }
}
