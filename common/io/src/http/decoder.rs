//! An incremental, sans-I/O parser for HTTP/1 responses.
//!
//! The body is consumed as it arrives. The parser always honors the headers that delimit the body,
//! even in HTTP/1.0 responses. Some routers use chunked encoding with HTTP/1.0, and others never
//! close the connection.

use bytes::{Buf, Bytes, BytesMut};
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use httparse::Status;

use super::Error;

/// Longest status line with headers. A proxy for single sign-on may add several cookies of 4 KiB.
pub(super) const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 100;
/// Longest line with the size of a chunk, including its extensions.
const MAX_CHUNK_LINE_BYTES: usize = 1 << 10;

/// The status and the headers of a response.
pub(super) struct Head {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
}

/// The next step of a body.
pub(super) enum Body {
    Data(Bytes),
    /// More input is needed.
    Pending,
    End,
}

/// The part of the body that the input continues with (RFC 9112, sections 6.3 and 7.1).
#[derive(Debug, Clone, Copy)]
enum State {
    /// This many bytes remain of a body with `Content-Length`.
    Sized(u64),
    /// The body ends with the connection.
    UntilClose,
    ChunkSize,
    /// This many bytes remain of a chunk.
    Chunk(u64),
    /// The line break after a chunk.
    ChunkEnd,
}

/// The parser of one response. The caller appends to `input`, and sets `is_closed` at the end of the stream.
#[derive(Debug)]
pub(super) struct Decoder {
    pub(super) input: BytesMut,
    pub(super) is_closed: bool,
    is_head_request: bool,
    /// Bytes of the input that are known to hold no complete head.
    scanned: usize,
    state: State,
}

impl Decoder {
    pub(super) fn new(method: &Method) -> Self {
        let is_head_request = *method == Method::HEAD;
        Self { input: BytesMut::new(), is_closed: false, is_head_request, scanned: 0, state: State::Sized(0) }
    }

    /// The head of the final response; `None` if more input is needed. Interim responses are skipped (RFC 9110, section 15.2).
    pub(super) fn head(&mut self) -> Result<Option<Head>, Error> {
        while let Some(head) = self.any_head()? {
            if !head.status.is_informational() || head.status == StatusCode::SWITCHING_PROTOCOLS {
                self.state = self.framing(&head)?;
                return Ok(Some(head));
            }
        }
        if self.is_closed { Err(Error::Incomplete) } else { Ok(None) }
    }

    fn any_head(&mut self) -> Result<Option<Head>, Error> {
        let input = &self.input[..self.input.len().min(MAX_HEAD_BYTES)];
        // Only a new line can complete the head. The first bytes are parsed in any case, to detect other protocols at once.
        if (self.scanned == 0 || input[self.scanned..].contains(&b'\n'))
            && let Some((len, head)) = parse_head(input)?
        {
            self.input.advance(len);
            self.scanned = 0;
            return Ok(Some(head));
        }
        self.scanned = input.len();
        if self.scanned == MAX_HEAD_BYTES { Err(Error::Malformed) } else { Ok(None) }
    }

    fn framing(&self, Head { status, headers }: &Head) -> Result<State, Error> {
        let has_no_body = status.is_informational() || matches!(status.as_u16(), 204 | 304);
        if self.is_head_request || has_no_body {
            return Ok(State::Sized(0));
        }
        match (headers.get(TRANSFER_ENCODING), headers.get(CONTENT_LENGTH)) {
            (Some(coding), _) if coding.as_bytes().eq_ignore_ascii_case(b"chunked") => Ok(State::ChunkSize),
            (Some(_), _) => Err(Error::Malformed),
            (None, Some(_)) => content_length(headers).map(State::Sized).ok_or(Error::Malformed),
            (None, None) => Ok(State::UntilClose),
        }
    }

    /// The next step of the body, after [`head`](Self::head) has returned one.
    pub(super) fn body(&mut self) -> Result<Body, Error> {
        loop {
            self.state = match self.state {
                State::Sized(0) => return Ok(Body::End),
                State::UntilClose if self.input.is_empty() && self.is_closed => return Ok(Body::End),
                State::Chunk(0) => State::ChunkEnd,
                _ if self.input.is_empty() => return self.pending(),
                State::UntilClose => return Ok(Body::Data(self.input.split().freeze())),
                State::Sized(remaining) => return Ok(self.data(remaining, State::Sized)),
                State::Chunk(remaining) => return Ok(self.data(remaining, State::Chunk)),
                State::ChunkEnd if self.input.len() < 2 => return self.pending(),
                State::ChunkEnd => {
                    self.input.advance(2);
                    State::ChunkSize
                }
                State::ChunkSize => match self.chunk_size()? {
                    None => return self.pending(),
                    // Trailers and the final empty line are not awaited. The parser of the next head skips empty lines.
                    Some(0) => State::Sized(0),
                    Some(len) => State::Chunk(len),
                },
            };
        }
    }

    fn pending(&self) -> Result<Body, Error> {
        if self.is_closed { Err(Error::Incomplete) } else { Ok(Body::Pending) }
    }

    /// Takes at most `remaining` bytes of the input; `next` makes the new state of the count that remains then.
    fn data(&mut self, remaining: u64, next: fn(u64) -> State) -> Body {
        let len = self.input.len().min(usize::try_from(remaining).unwrap_or(usize::MAX));
        self.state = next(remaining - len as u64);
        Body::Data(self.input.split_to(len).freeze())
    }

    fn chunk_size(&mut self) -> Result<Option<u64>, Error> {
        let line = &self.input[..self.input.len().min(MAX_CHUNK_LINE_BYTES)];
        match httparse::parse_chunk_size(line) {
            Ok(Status::Complete((line_len, size))) => {
                self.input.advance(line_len);
                Ok(Some(size))
            }
            Ok(Status::Partial) if line.len() < MAX_CHUNK_LINE_BYTES => Ok(None),
            Ok(Status::Partial) | Err(_) => Err(Error::Malformed),
        }
    }
}

/// The body's length. A proxy may have repeated it, in further headers or as a list, but all must agree (RFC 9110, section 8.6).
fn content_length(headers: &HeaderMap) -> Option<u64> {
    let values =
        headers.get_all(CONTENT_LENGTH).iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let mut lengths = values.map(|value| str::from_utf8(value).ok()?.trim().parse().ok());
    let first = lengths.next()??;
    lengths.all(|length| length == Some(first)).then_some(first)
}

/// The head at the start of the input, with its length; `None` if it is incomplete.
fn parse_head(input: &[u8]) -> Result<Option<(usize, Head)>, Error> {
    let mut fields = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut fields);
    let Status::Complete(len) = response.parse(input).map_err(|_| Error::Malformed)? else { return Ok(None) };
    let status = response.code.and_then(|code| StatusCode::from_u16(code).ok()).ok_or(Error::Malformed)?;
    let mut headers = HeaderMap::new();
    for field in &*response.headers {
        let name = HeaderName::from_bytes(field.name.as_bytes()).map_err(|_| Error::Malformed)?;
        let value = HeaderValue::from_bytes(field.value.trim_ascii()).map_err(|_| Error::Malformed)?;
        headers.append(name, value);
    }
    Ok(Some((len, Head { status, headers })))
}
