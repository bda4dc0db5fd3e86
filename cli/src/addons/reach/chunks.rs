//! The framing of `offers/2`: a length in two bytes, then that many bytes.
//!
//! A chunk of length 0 is the regular end; without it the other program has broken off. So all data before an abort still arrives, whereas
//! QUIC drops unread data when a stream is reset.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

const HEADER_LEN: usize = 2;
const MAX_CHUNK_LEN: usize = u16::MAX as usize;
/// The chunk that ends a direction regularly.
pub(super) const END: [u8; HEADER_LEN] = [0; HEADER_LEN];

/// The chunks that carry these bytes; none for no bytes.
pub(super) fn encode(bytes: &[u8]) -> Vec<u8> {
    let chunks = bytes.chunks(MAX_CHUNK_LEN);
    let mut encoded = Vec::with_capacity(bytes.len() + HEADER_LEN * chunks.len());
    for chunk in chunks {
        encoded.extend_from_slice(&(chunk.len() as u16).to_be_bytes());
        encoded.extend_from_slice(chunk);
    }
    encoded
}

/// Reads the bytes of all chunks that have arrived straight into the caller's buffer.
pub(super) struct ChunkReader<R> {
    inner: R,
    state: State,
    /// An error that is reported after the bytes before it.
    failure: Option<io::Error>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Header { bytes: [u8; HEADER_LEN], filled: usize },
    Data { left: usize },
    Ended,
}

impl State {
    const NEXT_CHUNK: Self = Self::Header { bytes: [0; HEADER_LEN], filled: 0 };
}

impl<R: AsyncRead + Unpin> ChunkReader<R> {
    pub(super) const fn new(inner: R) -> Self {
        Self { inner, state: State::NEXT_CHUNK, failure: None }
    }

    pub(super) const fn get_mut(&mut self) -> &mut R {
        &mut self.inner
    }

    /// Reads until `into` is full, or the regular end has come.
    fn poll_fill(&mut self, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while into.remaining() > 0 {
            self.state = match self.state {
                State::Header { bytes: END, filled: HEADER_LEN } => State::Ended,
                State::Header { bytes, filled: HEADER_LEN } => {
                    State::Data { left: u16::from_be_bytes(bytes).into() }
                }
                State::Header { mut bytes, filled } => {
                    let len = ready!(self.poll_some(cx, &mut bytes[filled..]))?;
                    State::Header { bytes, filled: filled + len }
                }
                State::Data { left: 0 } => State::NEXT_CHUNK,
                State::Data { left } => {
                    let room = into.initialize_unfilled_to(left.min(into.remaining()));
                    let len = ready!(self.poll_some(cx, room))?;
                    into.advance(len);
                    State::Data { left: left - len }
                }
                State::Ended => break,
            };
        }
        Poll::Ready(Ok(()))
    }

    /// Reads at least one byte, and returns their number.
    fn poll_some(&mut self, cx: &mut Context<'_>, room: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut room = ReadBuf::new(room);
        ready!(Pin::new(&mut self.inner).poll_read(cx, &mut room))?;
        Poll::Ready(match room.filled().len() {
            0 => Err(io::Error::new(io::ErrorKind::ConnectionReset, "connection aborted by the peer")),
            len => Ok(len),
        })
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for ChunkReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(error) = self.failure.take() {
            return Poll::Ready(Err(error));
        }
        let before = into.filled().len();
        let outcome = self.poll_fill(cx, into);
        if into.filled().len() == before {
            return outcome;
        }
        if let Poll::Ready(Err(error)) = outcome {
            self.failure = Some(error);
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn bytes_arrive_however_the_stream_is_split() {
        for (len, step) in
            [(0, 1), (256, 1), (MAX_CHUNK_LEN, 1_200), (3 * MAX_CHUNK_LEN + 1, MAX_CHUNK_LEN + 3)]
        {
            let sent: Vec<u8> = (0..len).map(|at| (at % 251) as u8).collect();
            let encoded = [encode(&sent), encode(&[]), encode(b"!"), END.to_vec()].concat();
            let ((mut near, far), mut received) = (duplex(step), Vec::new());
            let mut reader = ChunkReader::new(far);
            tokio::try_join!(near.write_all(&encoded), reader.read_to_end(&mut received)).unwrap();
            assert!(received == [&sent[..], b"!"].concat(), "{len} bytes in steps of {step}");
        }
    }

    #[tokio::test]
    async fn one_read_takes_all_that_has_arrived_and_waits_for_no_more() {
        let ((mut near, far), mut buffer) = (duplex(64), [0; 64]);
        near.write_all(b"\0\x02ab\0\x01c\0\x09de").await.unwrap();
        let len = ChunkReader::new(far).read(&mut buffer).now_or_never().unwrap().unwrap();
        assert_eq!(&buffer[..len], b"abcde");
    }

    #[tokio::test]
    async fn an_abort_is_reported_after_the_bytes_before_it() {
        for cut in [&b"\0\x02ab"[..], b"\0\x02ab\0", b"\0\x03ab"] {
            let (mut reader, mut buffer) = (ChunkReader::new(cut), [0; 64]);
            assert_eq!(reader.read(&mut buffer).await.unwrap(), 2);
            assert_eq!(reader.read(&mut buffer).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        }
    }
}
