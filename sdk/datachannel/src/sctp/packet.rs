//! The framing of SCTP packets and chunks (RFC 9260, section 3).

use crc::{CRC_32_ISCSI, Crc, Table};

/// Chunk types from RFC 9260, section 3.2.
pub(crate) const DATA: u8 = 0;
pub(crate) const INIT: u8 = 1;
pub(crate) const INIT_ACK: u8 = 2;
pub(crate) const SACK: u8 = 3;
pub(crate) const HEARTBEAT: u8 = 4;
pub(crate) const HEARTBEAT_ACK: u8 = 5;
pub(crate) const ABORT: u8 = 6;
pub(crate) const SHUTDOWN: u8 = 7;
pub(crate) const COOKIE_ECHO: u8 = 10;
pub(crate) const COOKIE_ACK: u8 = 11;
/// Resets a stream, which is how a browser closes a data channel (RFC 6525).
pub(crate) const RE_CONFIG: u8 = 130;
/// Padding, which the receiver skips (RFC 4820).
pub(crate) const PAD: u8 = 132;
/// Makes the receiver stop waiting for lost chunks (RFC 3758).
pub(crate) const FORWARD_TSN: u8 = 192;

/// The flags of a DATA chunk.
pub(crate) const LAST_FRAGMENT: u8 = 1;
pub(crate) const FIRST_FRAGMENT: u8 = 2;
pub(crate) const UNORDERED: u8 = 4;

pub(crate) const HEADER_LEN: usize = 12;
pub(crate) const CHUNK_HEADER_LEN: usize = 4;
/// The TSN, stream, stream sequence number and payload protocol that precede a DATA payload.
pub(crate) const DATA_FIELDS_LEN: usize = 12;

const CHECKSUM_AT: usize = 8;
/// The port of both ends (`a=sctp-port`).
const PORT: u16 = 5_000;

static CRC32C: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_ISCSI);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Chunk<'a> {
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) value: &'a [u8],
}

/// Returns the verification tag of a packet, and its chunks up to the first malformed one.
///
/// The checksum is not verified, because DTLS has already authenticated the packet.
pub(crate) fn parse(packet: &[u8]) -> Option<(u32, impl Iterator<Item = Chunk<'_>>)> {
    let tag = u32_at(packet, 4)?;
    let mut rest = packet.get(HEADER_LEN..)?;

    let chunks = std::iter::from_fn(move || {
        let &[kind, flags, len_high, len_low] = rest.first_chunk()?;
        let len = usize::from(u16::from_be_bytes([len_high, len_low]));
        let value = rest.get(CHUNK_HEADER_LEN..len)?;

        rest = rest.get(len.next_multiple_of(4)..).unwrap_or_default();
        Some(Chunk { kind, flags, value })
    });
    Some((tag, chunks))
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().copied().map(u32::from_be_bytes)
}

/// Builds a packet, one chunk at a time.
pub(crate) struct Writer(Vec<u8>);

impl Writer {
    pub(crate) fn new(tag: u32) -> Self {
        Self([&PORT.to_be_bytes()[..], &PORT.to_be_bytes(), &tag.to_be_bytes(), &[0; 4]].concat())
    }

    /// Appends a chunk. Its value is the concatenation of `fields`, and must fit into a datagram.
    pub(crate) fn chunk(mut self, kind: u8, flags: u8, fields: &[&[u8]]) -> Self {
        let len = CHUNK_HEADER_LEN + fields.iter().map(|field| field.len()).sum::<usize>();
        self.0.reserve(len.next_multiple_of(4));

        self.0.extend_from_slice(&[kind, flags]);
        self.0.extend_from_slice(&(len as u16).to_be_bytes());
        for field in fields {
            self.0.extend_from_slice(field);
        }
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    /// Appends a PAD chunk that brings the packet to `len` bytes.
    pub(crate) fn pad_to(self, len: usize) -> Self {
        let padding = vec![0; len.saturating_sub(self.0.len() + CHUNK_HEADER_LEN)];
        self.chunk(PAD, 0, &[&padding])
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        let checksum = CRC32C.checksum(&self.0);
        self.0[CHECKSUM_AT..HEADER_LEN].copy_from_slice(&checksum.to_le_bytes());
        self.0
    }
}

/// Compares two transmission sequence numbers (TSNs), which wrap around (RFC 1982).
pub(crate) const fn is_after(tsn: u32, other: u32) -> bool {
    tsn.wrapping_sub(other).cast_signed() > 0
}
