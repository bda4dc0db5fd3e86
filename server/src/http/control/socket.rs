//! A server-side WebSocket that holds no buffers while it is idle.
//!
//! The server keeps a control connection open for every online node, and most of them are idle.
//! Because tungstenite never shrinks its buffers, this module does not keep a tungstenite context
//! between messages. It creates a context when a message starts to arrive, passes in one complete
//! frame at a time, and drops the context once the message is complete.

use std::future::poll_fn;
use std::io::{self, Cursor, Read, Write};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::extract::FromRequestParts;
use axum::extract::ws::WebSocketUpgrade;
use axum::http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, UPGRADE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use meetpoint_proto::wire::MAX_FRAME_BYTES;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::tungstenite::error::CapacityError;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig, WebSocketContext};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::NoUpgrade;
use crate::http::control::buffer::Buffer;

/// The initial size of tungstenite's read buffer. Most messages are a few hundred bytes long.
const READ_BUFFER_BYTES: usize = 512;
/// The size at which a batch of messages is considered full. This matches the maximum size of a TLS
/// record.
const BATCH_BYTES: usize = 16 * 1024;

/// An extractor for a valid WebSocket upgrade request.
pub(crate) struct Upgrade {
    /// The same request as an axum extractor, for handlers that need a regular, buffered WebSocket.
    pub(super) buffered: WebSocketUpgrade,
    pub(super) uri: Uri,
    pending: OnUpgrade,
    accept_key: String,
}

impl<S: Send + Sync> FromRequestParts<S> for Upgrade {
    type Rejection = NoUpgrade;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, NoUpgrade> {
        let pending = parts.extensions.get::<OnUpgrade>().cloned();
        let buffered = WebSocketUpgrade::from_request_parts(parts, state).await;
        let buffered = buffered.map_err(|error| NoUpgrade(error.body_text()))?;

        let (Some(pending), Some(key)) = (pending, parts.headers.get(SEC_WEBSOCKET_KEY)) else {
            return Err(NoUpgrade("the control channel requires HTTP/1.1".to_owned()));
        };

        Ok(Self { buffered, uri: parts.uri.clone(), pending, accept_key: derive_accept_key(key.as_bytes()) })
    }
}

impl Upgrade {
    /// Accepts the request. Returns the response, with `headers` added, and a future that resolves
    /// to the upgraded connection.
    pub(super) fn accept(self, headers: HeaderMap) -> (Response, OnUpgrade) {
        let upgrade_headers = [
            (CONNECTION, "upgrade"),
            (UPGRADE, "websocket"),
            (SEC_WEBSOCKET_ACCEPT, self.accept_key.as_str()),
        ];
        let response = (StatusCode::SWITCHING_PROTOCOLS, upgrade_headers, headers, ()).into_response();
        (response, self.pending)
    }
}

/// The server side of a WebSocket.
///
/// The reader and the writer must run in the same task. The reader also writes when it responds to
/// a ping, and the stream only wakes one task when it becomes writable.
pub(super) struct Socket<S = TokioIo<Upgraded>>(Mutex<State<S>>);

struct State<S> {
    stream: S,
    received: Buffer,
    unsent: Buffer,
    /// The tungstenite protocol state, kept only while a fragmented message is being received.
    fragments: Option<Box<WebSocketContext>>,
    /// Whether a pong is waiting to be flushed.
    has_pending_pong: bool,
    /// When bytes were last received, or else when the socket was opened.
    last_received: Instant,
}

impl Socket {
    /// Waits for the upgrade to complete. Returns `None` if the client has disconnected.
    pub(super) async fn open(upgrade: OnUpgrade) -> Option<Self> {
        let stream = upgrade.await.ok()?;
        Some(Self::new(TokioIo::new(stream)))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket<S> {
    fn new(stream: S) -> Self {
        Self(Mutex::new(State {
            stream,
            received: Buffer::default(),
            unsent: Buffer::default(),
            fragments: None,
            has_pending_pong: false,
            last_received: Instant::now(),
        }))
    }

    /// Receives the next message, responding to pings automatically.
    ///
    /// This method is cancel safe.
    pub(super) async fn receive(&self) -> Result<Message, Error> {
        poll_fn(|cx| self.0.lock().poll_receive(cx)).await
    }

    /// Returns how long the client has been silent.
    pub(super) fn silence(&self) -> Duration {
        self.0.lock().last_received.elapsed()
    }

    /// Buffers a text message for the next flush. Returns `false` if the batch is now full.
    pub(super) fn push(&self, text: &str) -> bool {
        let mut state = self.0.lock();
        state.push(OpCode::Data(Data::Text), text.as_bytes());
        state.unsent.bytes.len() < BATCH_BYTES
    }

    /// Buffers a binary message for the next flush.
    pub(super) fn push_binary(&self, bytes: &[u8]) {
        self.0.lock().push(OpCode::Data(Data::Binary), bytes);
    }

    /// Buffers a close frame for the next flush.
    pub(super) fn push_close(&self) {
        self.0.lock().push(OpCode::Control(Control::Close), &u16::from(CloseCode::Normal).to_be_bytes());
    }

    /// Writes all buffered frames to the stream.
    pub(super) async fn flush(&self) -> io::Result<()> {
        poll_fn(|cx| self.0.lock().poll_flush(cx)).await
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> State<S> {
    /// Appends a frame to the send buffer.
    fn push(&mut self, opcode: OpCode, payload: &[u8]) {
        let header = FrameHeader { opcode, ..FrameHeader::default() };
        // Writing to a `Vec` cannot fail.
        let _ = header.format(payload.len() as u64, &mut self.unsent.bytes);
        self.unsent.bytes.extend_from_slice(payload);
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.unsent.poll_flush(cx, &mut self.stream)
    }

    /// Reads from the stream until a complete message or control frame is available.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<Message, Error>> {
        // Stop reading until the last pong has been written. Otherwise, a client that sends pings
        // without reading the pongs could grow the send buffer without limit.
        if self.has_pending_pong {
            ready!(self.poll_flush(cx))?;
            self.has_pending_pong = false;
        }

        loop {
            let Some((header, len)) = first_frame(&self.received.bytes)? else {
                ready!(self.received.poll_receive(cx, &mut self.stream))?;
                self.last_received = Instant::now();
                continue;
            };

            match self.decode(&header, len) {
                Err(Error::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => {}
                decoded => return Poll::Ready(decoded),
            }
        }
    }

    /// Decodes and consumes the first frame, which is `len` bytes long. Fails with `WouldBlock` if
    /// the message has more fragments.
    fn decode(&mut self, header: &FrameHeader, len: usize) -> Result<Message, Error> {
        // Control frames may arrive between the fragments of a message.
        let is_incomplete = match header.opcode {
            OpCode::Data(_) => !header.is_final,
            OpCode::Control(_) => self.fragments.is_some(),
        };
        let mut context = self.fragments.take().unwrap_or_else(|| {
            let config = WebSocketConfig::default()
                .read_buffer_size(READ_BUFFER_BYTES)
                .max_message_size(Some(MAX_FRAME_BYTES));
            Box::new(WebSocketContext::new(Role::Server, Some(config)))
        });

        let decoded = context.read(&mut OneFrame(&self.received.bytes[..len]));
        self.received.consume(len);
        self.fragments = is_incomplete.then_some(context);

        if let Ok(Message::Ping(payload)) = &decoded {
            self.push(OpCode::Control(Control::Pong), payload);
            self.has_pending_pong = true;
        }
        decoded
    }
}

/// Returns the header and total length of the first frame, or `None` if the frame is incomplete.
fn first_frame(bytes: &[u8]) -> Result<Option<(FrameHeader, usize)>, Error> {
    let mut cursor = Cursor::new(bytes);
    let Some((header, size)) = FrameHeader::parse(&mut cursor)? else { return Ok(None) };

    let size = usize::try_from(size).unwrap_or(usize::MAX);
    if size > MAX_FRAME_BYTES {
        return Err(CapacityError::MessageTooLong { size, max_size: MAX_FRAME_BYTES }.into());
    }

    let len = cursor.position() as usize + size;
    Ok((len <= bytes.len()).then_some((header, len)))
}

/// Presents a single frame to tungstenite as a stream. Writes are discarded, because [`State`]
/// responds to pings itself.
struct OneFrame<'a>(&'a [u8]);

impl Read for OneFrame<'_> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.0.is_empty() { Err(io::ErrorKind::WouldBlock.into()) } else { self.0.read(buf) }
    }
}

impl Write for OneFrame<'_> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Receives messages until the client closes the WebSocket or an error occurs.
#[cfg(feature = "fuzzing")]
pub async fn receive_messages(stream: impl AsyncRead + AsyncWrite + Unpin) -> Vec<Message> {
    let socket = Socket::new(stream);
    let mut messages = Vec::new();

    while !messages.last().is_some_and(Message::is_close)
        && let Ok(message) = socket.receive().await
    {
        messages.push(message);
    }
    messages
}

#[cfg(test)]
mod tests;
