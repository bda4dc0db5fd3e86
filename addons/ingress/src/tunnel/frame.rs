//! The frames of a tunnel: kind (1 byte), number (8 bytes), length of the payload (4 bytes), payload. Integers are big-endian.

use bytes::{Buf as _, BufMut as _, BytesMut};

pub(super) const HEADER_BYTES: usize = 13;
/// The longest payload: the message with a node's publications.
pub(super) const MAX_PAYLOAD_BYTES: usize = 128 * 1024;

/// The kind of a frame. Its number is that of a stream, unless something else is said here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Begins a stream. The payload is a `Visit`.
    Open = 1,
    Data,
    /// The sender has no further data.
    End,
    /// The sender has dropped the stream before both directions had ended. Earlier data is still delivered.
    Reset,
    /// The receiver takes more bytes. The payload has their number in 4 bytes.
    Credit,
    /// The sender has data, but no credit.
    Blocked,
    /// The number counts the bytes of all frames that were received. Also serves as the keepalive.
    Ack,
    /// The payload replaces the sender's previous message.
    Message,
    /// The session has ended.
    Close,
}

impl Kind {
    fn of(byte: u8) -> Option<Self> {
        use Kind::{Ack, Blocked, Close, Credit, Data, End, Message, Open, Reset};
        [Open, Data, End, Reset, Credit, Blocked, Ack, Message, Close]
            .into_iter()
            .find(|kind| *kind as u8 == byte)
    }
}

/// The peer has broken the protocol, in this way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the peer violated the tunnel protocol: {0}")]
pub(super) struct Violation(pub(super) &'static str);

pub(super) struct Frame<'a> {
    /// `None` for a kind of a later release, which is skipped.
    pub(super) kind: Option<Kind>,
    pub(super) number: u64,
    pub(super) payload: &'a [u8],
}

/// The first frame of `input`; `None` if it is not complete yet.
pub(super) fn parse(mut input: &[u8]) -> Result<Option<Frame<'_>>, Violation> {
    if input.len() < HEADER_BYTES {
        return Ok(None);
    }
    let (kind, number, len) = (Kind::of(input.get_u8()), input.get_u64(), input.get_u32() as usize);
    if len > MAX_PAYLOAD_BYTES {
        return Err(Violation("frame too large"));
    }
    Ok(input.get(..len).map(|payload| Frame { kind, number, payload }))
}

pub(super) fn put(output: &mut BytesMut, kind: Kind, number: u64, payload: &[u8]) {
    output.put_u8(kind as u8);
    output.put_u64(number);
    output.put_u32(payload.len() as u32);
    output.extend_from_slice(payload);
}
