//! The wire format of room messages. All integers are big-endian.
//!
//! The sender writes the room's name to the first stream and finishes it. The receiver responds
//! with a description of its [`Stay`] in that room. The sender then opens one stream per channel,
//! which starts with the ID of its queue (8 bytes), the length of the channel's name (1 byte) and
//! that name. [`Frame`]s follow in both directions.
//!
//! An unreliable message is a datagram that contains the kind of its frame (1 byte), the length of
//! the channel's name (1 byte), that name and the content.

use std::io;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::Payload;

pub(super) const MAX_NAME_BYTES: usize = 64;
pub(super) const MAX_MESSAGE_BYTES: usize = 1 << 20;
/// With the longest channel name, this still fits into one packet on any path.
pub(super) const MAX_DATAGRAM_BYTES: usize = 1024;

/// The close code of a receiver that is not in the room. The sender reconnects after any other.
pub(super) const CLOSE_NOT_IN_ROOM: u32 = 16;

const BYTES: u8 = 0;
const TEXT: u8 = 1;
const ACK_REQUEST: u8 = 2;
const NOT_OPEN: u8 = 3;
const READY: u8 = 4;
const ACK: u8 = 5;

/// A member's stay in a room, encoded as its ID and its age in milliseconds (8 bytes each).
#[derive(Debug, Clone, Copy)]
pub(super) struct Stay {
    pub(super) id: u64,
    pub(super) age: Duration,
}

impl Stay {
    pub(super) fn encode(self) -> Vec<u8> {
        [self.id, self.age.as_millis() as u64].map(u64::to_be_bytes).concat()
    }

    pub(super) async fn read(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        Ok(Self { id: reader.read_u64().await?, age: Duration::from_millis(reader.read_u64().await?) })
    }
}

/// A kind (1 byte) and a number (8 bytes). A message adds its length (4 bytes) and its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Frame {
    Message {
        number: u64,
        len: usize,
        is_text: bool,
    },
    /// The receiver should not delay its acknowledgement. Messages up to this number that have not
    /// arrived never will. Earlier releases send 0, and ignore the number.
    AckRequest(u64),
    /// The receiver's application has not opened the channel yet.
    NotOpen,
    /// The receiver accepts messages, and detects duplicates for as long as this ID is the same.
    Ready {
        inbox_id: u64,
    },
    /// All messages up to this number have arrived. A repetition shows that the next is arriving.
    Ack(u64),
}

impl Frame {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut buffer = Vec::new();
        self.append_to(&mut buffer);
        buffer
    }

    pub(super) fn append_to(self, buffer: &mut Vec<u8>) {
        let (kind, number) = match self {
            Self::Message { number, is_text, .. } => (if is_text { TEXT } else { BYTES }, number),
            Self::AckRequest(last) => (ACK_REQUEST, last),
            Self::NotOpen => (NOT_OPEN, 0),
            Self::Ready { inbox_id } => (READY, inbox_id),
            Self::Ack(number) => (ACK, number),
        };

        buffer.put_u8(kind);
        buffer.put_u64(number);
        if let Self::Message { len, .. } = self {
            buffer.put_u32(len as u32);
        }
    }

    /// Reads a frame, except for the content of a message.
    pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let kind = stream.read_u8().await?;
        let number = stream.read_u64().await?;

        match kind {
            BYTES | TEXT => match stream.read_u32().await? as usize {
                len @ ..=MAX_MESSAGE_BYTES => Ok(Self::Message { number, len, is_text: kind == TEXT }),
                _ => Err(malformed()),
            },
            ACK_REQUEST => Ok(Self::AckRequest(number)),
            NOT_OPEN => Ok(Self::NotOpen),
            READY => Ok(Self::Ready { inbox_id: number }),
            ACK => Ok(Self::Ack(number)),
            _ => Err(malformed()),
        }
    }
}

pub(super) fn encode_header(queue_id: u64, channel: &str) -> Vec<u8> {
    [&queue_id.to_be_bytes()[..], &[channel.len() as u8], channel.as_bytes()].concat()
}

/// Reads the queue ID and the channel name at the start of a stream.
pub(super) async fn read_header(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(u64, String)> {
    let queue_id = stream.read_u64().await?;
    let mut name = vec![0; stream.read_u8().await?.into()];
    stream.read_exact(&mut name).await?;

    Ok((queue_id, String::from_utf8(name).map_err(|_| malformed())?))
}

pub(super) fn encode_datagram(channel: &str, data: &Payload) -> Bytes {
    let kind = if data.is_text { TEXT } else { BYTES };
    [&[kind, channel.len() as u8], channel.as_bytes(), data].concat().into()
}

pub(super) fn decode_datagram(datagram: &[u8]) -> Option<(&str, Payload)> {
    let [kind @ (BYTES | TEXT), name_len, rest @ ..] = datagram else { return None };
    let (name, content) = rest.split_at_checked((*name_len).into())?;

    Some((str::from_utf8(name).ok()?, decode_payload(content.to_vec(), *kind == TEXT)?))
}

/// Returns `None` for text that is not valid UTF-8.
pub(super) fn decode_payload(content: Vec<u8>, is_text: bool) -> Option<Payload> {
    if is_text { String::from_utf8(content).ok().map(Payload::from) } else { Some(content.into()) }
}

pub(super) fn malformed() -> io::Error {
    io::ErrorKind::InvalidData.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_keep_their_encoding() {
        for (frame, encoded) in [
            (Frame::Message { number: 7, len: 2, is_text: true }, &b"\x01\0\0\0\0\0\0\0\x07\0\0\0\x02"[..]),
            (Frame::AckRequest(0), b"\x02\0\0\0\0\0\0\0\0"),
            (Frame::NotOpen, b"\x03\0\0\0\0\0\0\0\0"),
            (Frame::Ready { inbox_id: 9 }, b"\x04\0\0\0\0\0\0\0\x09"),
            (Frame::Ack(256), b"\x05\0\0\0\0\0\0\x01\0"),
        ] {
            assert_eq!(frame.encode(), encoded);
            assert_eq!(Frame::read(&mut &*encoded).await.unwrap(), frame);
        }
    }

    #[tokio::test]
    async fn malformed_input_is_rejected() {
        let too_long = Frame::Message { number: 1, len: MAX_MESSAGE_BYTES + 1, is_text: false }.encode();
        for mut frame in [&too_long[..], &[6; 9], &[0; 12]] {
            Frame::read(&mut frame).await.unwrap_err();
        }

        assert_eq!(decode_datagram(b"\x01\x01chi"), Some(("c", "hi".into())));
        for datagram in [&b""[..], b"\x02\x01c", b"\0\x02c", b"\0\x01\xFF", b"\x01\x01c\xFF"] {
            assert_eq!(decode_datagram(datagram), None);
        }
    }
}
