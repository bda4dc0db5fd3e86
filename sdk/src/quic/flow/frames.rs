//! Reads and lowers the flow control values in QUIC frames and transport parameters.

use bytes::BytesMut;
use quinn::{Side, StreamId, VarInt};
use quinn_proto::coding::Codec as _;
use quinn_proto::transport_parameters::TransportParameters;

use crate::quic::datagrams::mark::{OPENED, RESUME};

/// The transport parameters for the initial windows of streams (RFC 9000, section 18.2).
const STREAM_WINDOW_PARAMETERS: [u64; 3] = [0x05, 0x06, 0x07];

/// The flags in the type of a `STREAM` frame (RFC 9000, section 19.8).
const HAS_OFFSET: u64 = 0x04;
const HAS_LENGTH: u64 = 0x02;
const IS_FINAL: u64 = 0x01;

/// What a frame means for flow control.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Frame {
    /// `STREAM`, `RESET_STREAM` or an [`OPENED`] datagram: the stream has at least `end` bytes.
    Data {
        id: u64,
        end: u64,
        is_final: bool,
    },
    /// `MAX_DATA` or `MAX_STREAM_DATA`. The limit is in the last `len` bytes of the frame.
    Credit {
        stream: Option<u64>,
        limit: u64,
        len: usize,
    },
    DataBlocked,
    /// `STOP_SENDING` for this stream.
    Stop(u64),
    Datagram,
    /// A datagram that contains [`RESUME`].
    Resume,
    Other,
}

impl Frame {
    fn of_datagram(data: &[u8]) -> Self {
        match data.strip_prefix(&OPENED).and_then(|id| Frames::new(id).number()) {
            Some(id) => Self::Data { id, end: 0, is_final: false },
            None if data == RESUME => Self::Resume,
            None => Self::Datagram,
        }
    }
}

/// Returns the datagram that announces a stream without consuming credit.
pub(super) fn opened(id: StreamId) -> Vec<u8> {
    let mut datagram = OPENED.to_vec();
    id.encode(&mut datagram);
    datagram
}

/// The frames of a packet, up to the first invalid one, for which quinn closes the connection.
#[derive(Debug, Clone)]
pub(super) struct Frames<'a>(&'a [u8]);

impl<'a> Frames<'a> {
    pub(super) const fn new(payload: &'a [u8]) -> Self {
        Self(payload)
    }

    fn number(&mut self) -> Option<u64> {
        let len = 1 << (self.0.first()? >> 6);
        let (first, rest) = self.0.split_off(..len)?.split_first()?;

        Some(rest.iter().fold(u64::from(first & 0x3f), |number, byte| number << 8 | u64::from(*byte)))
    }

    fn skip_numbers(&mut self, count: u64) -> Option<&mut Self> {
        for _ in 0..count {
            self.number()?;
        }
        Some(self)
    }

    fn skip_bytes(&mut self, len: u64) -> Option<&mut Self> {
        self.0 = self.0.get(usize::try_from(len).ok()?..)?;
        Some(self)
    }

    fn skip_string(&mut self) -> Option<&mut Self> {
        let len = self.number()?;
        self.skip_bytes(len)
    }

    /// Reads data that may extend to the end of the packet.
    fn data(&mut self, has_length: bool) -> Option<&'a [u8]> {
        let len = if has_length { self.number()? } else { self.0.len() as u64 };
        self.0.split_off(..usize::try_from(len).ok()?)
    }

    /// Skips the fields of a frame that does not affect flow control.
    fn skip_frame(&mut self, kind: u64) -> Option<&mut Self> {
        match kind {
            // PADDING, PING, HANDSHAKE_DONE and IMMEDIATE_ACK
            0x00 | 0x01 | 0x1e | 0x1f => Some(self),
            // ACK, without and with ECN counts
            0x02 | 0x03 => {
                let ranges = self.skip_numbers(2)?.number()?;
                self.skip_numbers(1 + 2 * ranges + 3 * (kind & 1))
            }
            // MAX_STREAMS, STREAMS_BLOCKED and RETIRE_CONNECTION_ID
            0x12 | 0x13 | 0x16 | 0x17 | 0x19 => self.skip_numbers(1),
            // STREAM_DATA_BLOCKED
            0x15 => self.skip_numbers(2),
            // NEW_TOKEN
            0x07 => self.skip_string(),
            // CRYPTO and an application's CONNECTION_CLOSE
            0x06 | 0x1d => self.skip_numbers(1)?.skip_string(),
            // CONNECTION_CLOSE
            0x1c => self.skip_numbers(2)?.skip_string(),
            // NEW_CONNECTION_ID
            0x18 => self.skip_numbers(2)?.skip_string()?.skip_bytes(16),
            // PATH_CHALLENGE and PATH_RESPONSE
            0x1a | 0x1b => self.skip_bytes(8),
            // ACK_FREQUENCY
            0xaf => self.skip_numbers(4),
            _ => None,
        }
    }
}

impl Iterator for Frames<'_> {
    type Item = Frame;

    fn next(&mut self) -> Option<Frame> {
        match self.number()? {
            0x04 => {
                let id = self.number()?;
                Some(Frame::Data { id, end: self.skip_numbers(1)?.number()?, is_final: true })
            }
            0x05 => {
                let id = self.number()?;
                self.skip_numbers(1)?;
                Some(Frame::Stop(id))
            }
            kind @ 0x08..=0x0f => {
                let id = self.number()?;
                let offset = if kind & HAS_OFFSET == 0 { 0 } else { self.number()? };
                let end = offset + self.data(kind & HAS_LENGTH != 0)?.len() as u64;
                Some(Frame::Data { id, end, is_final: kind & IS_FINAL != 0 })
            }
            kind @ (0x10 | 0x11) => {
                let stream = if kind == 0x10 { None } else { Some(self.number()?) };
                let remaining = self.0.len();
                let limit = self.number()?;
                Some(Frame::Credit { stream, limit, len: remaining - self.0.len() })
            }
            0x14 => self.number().map(|_| Frame::DataBlocked),
            kind @ (0x30 | 0x31) => self.data(kind == 0x31).map(Frame::of_datagram),
            kind => self.skip_frame(kind).map(|_| Frame::Other),
        }
    }
}

/// Returns whether a packet contains handshake data.
pub(crate) fn contains_crypto(payload: &[u8]) -> bool {
    const CRYPTO: u64 = 0x06;

    let mut frames = Frames::new(payload);
    while let Some(kind) = frames.number() {
        if kind == CRYPTO {
            return true;
        }
        if frames.skip_frame(kind).is_none() {
            break;
        }
    }

    false
}

/// Lowers the limit of each [`Frame::Credit`] to the one that `choose` returns for it.
pub(super) fn lower_credit(mut payload: &mut [u8], mut choose: impl FnMut(Option<u64>, u64) -> u64) {
    loop {
        let mut frames = Frames::new(payload);
        let credit = frames.find(|frame| matches!(frame, Frame::Credit { .. }));
        let Some(Frame::Credit { stream, limit, len }) = credit else { return };
        let end = payload.len() - frames.0.len();

        // A number need not use its shortest encoding (RFC 9000, section 16).
        let field = &mut payload[end - len..end];
        let length_bits = field[0] & 0xc0;
        field.copy_from_slice(&choose(stream, limit).min(limit).to_be_bytes()[8 - len..]);
        field[0] |= length_bits;

        payload = &mut payload[end..];
    }
}

/// Adds unlimited credit for each stream that an incoming packet stops.
///
/// If the connection is blocked when a stream is stopped, quinn only reports the stop to the writer
/// once the stream has credit again. The peer never grants any, so the write would hang.
pub(super) fn unblock_stopped_streams(payload: &mut BytesMut) {
    const MAX_STREAM_DATA: VarInt = VarInt::from_u32(0x11);

    let mut extended = BytesMut::new();
    for frame in Frames::new(payload) {
        if let Frame::Stop(id) = frame
            && let Ok(id) = VarInt::from_u64(id)
        {
            for field in [MAX_STREAM_DATA, id, VarInt::MAX] {
                field.encode(&mut extended);
            }
        }
    }

    // The original frames come last, because one of them may extend to the end of the packet.
    extended.extend_from_slice(payload);
    *payload = extended;
}

/// Returns the parameters that `side` sends, with initial stream windows of at most `window`.
pub(in crate::quic) fn lower_stream_windows(
    parameters: &TransportParameters,
    side: Side,
    window: u32,
) -> Option<TransportParameters> {
    let mut original = Vec::new();
    parameters.write(&mut original);

    let mut rest = original.as_slice();
    let mut lowered = Vec::new();
    while !rest.is_empty() {
        let id = VarInt::decode(&mut rest).ok()?;
        let len = usize::try_from(VarInt::decode(&mut rest).ok()?.into_inner()).ok()?;
        let mut value = rest.split_off(..len)?.to_vec();

        if STREAM_WINDOW_PARAMETERS.contains(&id.into_inner()) {
            let configured = VarInt::decode(&mut value.as_slice()).ok()?;
            value.clear();
            configured.min(window.into()).encode(&mut value);
        }

        id.encode(&mut lowered);
        VarInt::try_from(value.len()).ok()?.encode(&mut lowered);
        lowered.extend(value);
    }

    TransportParameters::read(!side, &mut lowered.as_slice()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet() -> Vec<u8> {
        let ack_with_ecn = [0x03, 9, 0, 1, 0, 1, 1, 0, 0, 0].as_slice();
        let max_data = &[0x10, 0x80, 1, 0, 0];
        let max_stream_data = &[0x11, 4, 0x41, 0];
        let datagram = &[0x31, 2, 0x10, 0x10];
        let reset = &[0x04, 6, 0, 7];
        let stream = &[0x0d, 2, 0x41, 0, 0x10, 0x10, 0x10];

        [ack_with_ecn, max_data, max_stream_data, datagram, reset, stream].concat()
    }

    #[test]
    fn credit_is_lowered_in_place_and_never_raised() {
        let mut packet = packet();

        lower_credit(&mut packet, |_, _| 300);

        let expected = [
            Frame::Other,
            Frame::Credit { stream: None, limit: 300, len: 4 },
            Frame::Credit { stream: Some(4), limit: 256, len: 2 },
            Frame::Datagram,
            Frame::Data { id: 6, end: 7, is_final: true },
            Frame::Data { id: 2, end: 259, is_final: true },
        ];
        assert_eq!(Frames::new(&packet).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn damaged_packets_are_left_unchanged() {
        for position in 0..packet().len() {
            for byte in 0..=u8::MAX {
                let mut damaged = packet();
                damaged[position] = byte;
                let original = damaged.clone();

                lower_credit(&mut damaged, |_, limit| limit);

                assert_eq!(damaged, original);
            }
        }
    }
}
