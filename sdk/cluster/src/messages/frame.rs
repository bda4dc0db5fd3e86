//! The messages protocol on the wire.
//!
//! A sender has one stream for each lane. It opens it with [`Hello`], the receiver answers with [`Welcome`], which tells what it
//! has already, and then messages go one way and [`Notice`]s the other. Each frame has its length in front (u32). A
//! message's frame is its number (u64), the length of its [`Head`] (u16), the head, and the payload. All numbers are
//! little-endian, and structures are in postcard's format.
//!
//! A later revision may add bytes behind the members of a structure, and kinds of heads at the end: what this revision does not
//! know it skips, or refuses by [`Refusal::Unsupported`].

use bytes::{Buf, BufMut, Bytes, BytesMut};
use meetpoint::{RecvStream, SendStream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::message::{MAX_PAYLOAD_LEN, Refusal};
use super::trace::Trace;

/// The revision of this software. The lower one of both sides counts.
pub(super) const REVISION: u16 = 1;
/// The longest frame: a payload, and what is in front of it.
pub(super) const MAX_FRAME_LEN: usize = MAX_PAYLOAD_LEN + 1_024;
/// The longest frame of the other direction, and of a hello: all gaps of a full window.
pub(super) const MAX_NOTICE_LEN: usize = 64 << 10;
/// The lane number that marks a stream as a transfer. The name follows as a string, the receiver accepts with a notice, and the
/// data follows unframed. A final notice confirms that the receiver's program has it.
pub(super) const TRANSFER: u8 = u8::MAX;
/// Bytes read at once.
const CHUNK_LEN: usize = 64 << 10;

/// The first frame of a stream.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Hello {
    pub(super) revision: u16,
    /// Identifies the sender's sequence of message numbers, which continues across streams.
    pub(super) series: u64,
    /// [`Lane::number`](super::message::Lane::number), or [`TRANSFER`].
    pub(super) lane: u8,
}

/// The receiver's answer.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Welcome {
    pub(super) revision: u16,
    /// A random number of the receiver's process.
    pub(super) process: u64,
    /// Messages of the sender's process that its program has taken: first and last number of each range.
    pub(super) taken: Vec<(u64, u64)>,
}

/// The outcome of messages.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Notice {
    /// The program has taken the messages with these numbers.
    Taken(Vec<u64>),
    /// The receiver does not take it.
    Refused { number: u64, refusal: Refusal },
}

/// The key that a request belongs to, and how many calls with that key it stands for.
pub(super) type SharedKey = (Bytes, u8);

/// The kind of a message, with what the receiver needs besides the payload.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Head {
    Message {
        name: String,
    },
    /// A request, with the sender's id for it and the sender's timeout.
    Request {
        id: u64,
        name: String,
        within_ms: u32,
        key: Option<SharedKey>,
    },
    /// The sender does not want the answer any more.
    Cancel {
        id: u64,
    },
    /// The payload is the answer to the receiver's request.
    Answer {
        id: u64,
    },
    /// The receiver's request was dropped without an answer.
    Dropped {
        id: u64,
    },
    /// For the receiver's topics and shared state.
    Gossip,
    /// The payload says why the receiver's request has failed. Earlier releases do not know this, so [`Head::Dropped`] follows.
    Failed {
        id: u64,
    },
}

/// A head, and the trace that follows it.
pub(super) type Traced = (Head, Trace);

/// Why a stream can't go on.
#[derive(Debug, Error)]
pub(super) enum FrameError {
    #[error(transparent)]
    Read(#[from] quinn::ReadError),
    #[error(transparent)]
    Write(#[from] quinn::WriteError),
    #[error("the stream was closed")]
    Ended,
    #[error("frame is too large: {0} bytes")]
    TooLong(usize),
    #[error("malformed frame: {0}")]
    Malformed(#[from] postcard::DeserializerError<postcard::UnexpectedEnd, !>),
    #[error("failed to encode a frame: {0}")]
    Encode(#[from] postcard::SerializerError<!, !>),
    #[error("frame is truncated")]
    Truncated,
}

/// Reads frames.
pub(super) struct Reader {
    stream: RecvStream,
    buffer: BytesMut,
}

impl Reader {
    pub(super) fn new(stream: RecvStream) -> Self {
        Self { stream, buffer: BytesMut::new() }
    }

    /// The rest of the stream, which follows the frames.
    pub(super) fn into_stream(self) -> RecvStream {
        self.stream
    }

    /// The next frame.
    pub(super) async fn next(&mut self, most: usize) -> Result<Bytes, FrameError> {
        loop {
            if let Some(len) = self.buffer.first_chunk::<4>() {
                let len = u32::from_le_bytes(*len) as usize;
                if len > most {
                    return Err(FrameError::TooLong(len));
                }
                if self.buffer.len() >= 4 + len {
                    self.buffer.advance(4);
                    return Ok(self.buffer.split_to(len).freeze());
                }
            }
            let chunk = self.stream.read_chunk(CHUNK_LEN, true).await?.ok_or(FrameError::Ended)?;
            self.buffer.extend_from_slice(&chunk.bytes);
        }
    }

    /// The next frame, which is one structure.
    pub(super) async fn next_as<T: DeserializeOwned>(&mut self) -> Result<T, FrameError> {
        let frame = self.next(MAX_NOTICE_LEN).await?;
        Ok(postcard::take_from_bytes(&frame)?.0)
    }
}

/// Writes one structure as a frame.
pub(super) async fn write<T: Serialize + ?Sized>(
    stream: &mut SendStream,
    value: &T,
) -> Result<(), FrameError> {
    let frame = encode(value)?;
    Ok(stream.write_all(&frame).await?)
}

/// Encodes one structure as a frame.
pub(super) fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Bytes, FrameError> {
    let body = postcard::to_vec(value)?;
    let mut frame = BytesMut::with_capacity(4 + body.len());
    frame.put_u32_le(body.len() as u32);
    frame.put_slice(&body);
    Ok(frame.freeze())
}

/// The bytes in front of a message's payload, without length and number. The trace follows the structure.
pub(super) fn head(head: &Head, trace: &[u8]) -> Bytes {
    let body = postcard::to_vec(head).unwrap_or_default();
    let len = body.len() + trace.len();
    let mut bytes = BytesMut::with_capacity(2 + len);
    bytes.put_u16_le(len as u16);
    bytes.put_slice(&body);
    bytes.put_slice(trace);
    bytes.freeze()
}

/// Appends a message's frame without the payload.
pub(super) fn put_message(batch: &mut BytesMut, number: u64, head: &Bytes, payload: &Bytes) {
    batch.put_u32_le((8 + head.len() + payload.len()) as u32);
    batch.put_u64_le(number);
    batch.put_slice(head);
}

/// Parses a message's frame. The head is `None` if this revision does not know its kind.
pub(super) fn read_message(mut frame: Bytes) -> Result<(u64, Option<Traced>, Bytes), FrameError> {
    if frame.len() < 10 {
        return Err(FrameError::Truncated);
    }
    let (number, len) = (frame.get_u64_le(), usize::from(frame.get_u16_le()));
    if frame.len() < len {
        return Err(FrameError::Truncated);
    }
    let head = frame.split_to(len);
    let head = postcard::take_from_bytes(&head).ok().map(|(head, rest)| (head, Trace::read(rest)));
    Ok((number, head, frame))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(head: &Head, payload: &'static [u8]) -> Bytes {
        let (mut batch, payload) = (BytesMut::new(), Bytes::from_static(payload));
        put_message(&mut batch, 7, &super::head(head, &[]), &payload);
        batch.put_slice(&payload);
        assert_eq!(batch.get_u32_le() as usize, batch.len());
        batch.freeze()
    }

    #[test]
    fn a_message_reads_back() {
        let (number, head, payload) =
            read_message(frame(&Head::Request { id: 9, name: "sum".into(), within_ms: 5, key: None }, b"12"))
                .unwrap();
        assert!(
            matches!(head, Some((Head::Request { id: 9, within_ms: 5, name, key: None }, _)) if name == "sum")
        );
        assert_eq!((number, &payload[..]), (7, &b"12"[..]));
    }

    /// These bytes are what the first release sends: later ones have to read them.
    #[test]
    fn the_first_revision_stays_readable() {
        assert_eq!(
            frame(&Head::Message { name: "job".into() }, b"x")[..],
            [7, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 3, b'j', b'o', b'b', b'x']
        );
        let hello = Hello { revision: 1, series: 300, lane: 2 };
        assert_eq!(postcard::to_vec(&hello).unwrap(), [1, 172, 2, 2]);
        let notice = Notice::Refused { number: 5, refusal: Refusal::NoReceiver };
        assert_eq!(postcard::to_vec(&notice).unwrap(), [1, 5, 0]);
        assert_eq!(postcard::to_vec(&Notice::Taken(vec![3, 4])).unwrap(), [0, 2, 3, 4]);
    }

    #[test]
    fn additions_of_a_later_revision_are_skipped_or_marked_unknown() {
        let longer = [1, 172, 2, 2, 9, 9];
        let (hello, rest) = postcard::take_from_bytes::<Hello>(&longer).unwrap();
        assert_eq!((hello.series, rest.len()), (300, 2));
        let unknown = Bytes::from_static(&[7, 0, 0, 0, 0, 0, 0, 0, 2, 0, 99, 1, b'x']);
        assert!(matches!(read_message(unknown), Ok((7, None, payload)) if payload == b"x"[..]));
        for broken in [&[7u8, 0][..], &[7, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1]] {
            assert!(read_message(Bytes::copy_from_slice(broken)).is_err(), "{broken:?}");
        }
    }
}
