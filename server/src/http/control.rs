//! The control channel's WebSockets. The broker handles the messages; here they are only read and written.
//!
//! Each connection has one task. A node that does not read is disconnected, by the broker's bounded queue or by the write
//! timeout. A node that sends too much is read more slowly, so that TCP's flow control slows it down. A refused node gets the
//! refusal, and a moment to read it, before the connection closes.
//!
//! A node that trusts the server by the cluster secret alone proves it in a header of its request ([`secret_proof`]). Where no
//! WebSocket passes, [`polling`] carries the same messages. A server that does not lead holds the WebSockets of its nodes itself, and
//! passes their messages over a [`link`].

#[cfg(feature = "replication")]
pub(crate) mod link;
pub(super) mod polling;
mod secret_proof;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use axum::Extension;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{ConnectInfo, State};
use axum::http::header::{CONNECTION, UPGRADE};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use meetpoint_broker::ConnId;
use meetpoint_proto::Code;
use meetpoint_proto::addr;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    DecodeError, LEADERLESS_HEADER, MAX_FRAME_BYTES, Refusal, ServerMessage, decode_client, encode,
};
use meetpoint_relay::ConnectionPermit;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::debug;

use super::App;
use super::cork::Cork;
use super::frames::{error_text, is_too_long};
use super::problem::{Problem, ProblemCode};
use super::turn_socket;
use crate::broker_channel::{BrokerHandle, Connection, Gone, Outgoing, Via};
use crate::clock::millis;

/// The initial size of a connection's read buffer; most messages have a few hundred bytes.
const READ_BUFFER_BYTES: usize = 1024;
/// Buffered bytes at which they are written to the socket. Messages are flushed anyway.
const WRITE_BUFFER_BYTES: usize = 2 * 1024;
/// Two of the largest frames.
const MAX_WRITE_BUFFER_BYTES: usize = 2 * MAX_FRAME_BYTES;
/// Messages that are written together.
const MAX_MESSAGES_PER_WRITE: usize = 16;
/// How long one batch of messages may take to reach the kernel.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection stays open after the last message, so that a TCP reset does not discard it.
const CLOSE_DELAY: Duration = Duration::from_secs(1);
/// Burst of messages from a node: enough for the candidates and connect requests of a node that rejoins.
const MESSAGE_BURST: u32 = 256;
/// The interval between messages after the burst. A busy node sends a few per second.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(10);

/// Opens a control channel.
pub(super) async fn upgrade(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    binding: Option<Extension<ChannelBinding>>,
    via: Option<Extension<Via>>,
    Extension(cork): Extension<Cork>,
    headers: HeaderMap,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, Response> {
    let upgrade = upgrade.map_err(|error| NoUpgrade(error.body_text()).into_response())?;
    if turn_socket::is_requested(&headers) {
        return Ok(turn_socket::open(upgrade, app.stun.machines.clone(), source));
    }
    let opening = opening_headers(&app, source, binding, &headers).await?;
    let (tasks, halt) = (app.lifecycle.tasks.clone(), app.lifecycle.halt.clone());
    let mut response = with_limits(upgrade).on_upgrade(move |socket| {
        cork.set();
        // Each wrapper around a future may hold it twice, so the long-lived future is boxed.
        let served = Box::pin(serve(socket, app, addr::unmap(source), via.map(|Extension(via)| via)));
        tasks.track_future(async move {
            halt.run_until_cancelled_owned(served).await;
        })
    });
    response.headers_mut().extend(opening);
    Ok(response)
}

/// The headers of the response that opens a channel, or the refusal of the node's proof.
async fn opening_headers(
    app: &App,
    source: SocketAddr,
    binding: Option<Extension<ChannelBinding>>,
    request: &HeaderMap,
) -> Result<HeaderMap, Response> {
    let mut headers = secret_proof::answer(app, source, binding, request).await?;
    if app.raft_group.leaderless_since.is_some() {
        headers.insert(LEADERLESS_HEADER, HeaderValue::from_static("true"));
    }
    Ok(headers)
}

fn with_limits(upgrade: WebSocketUpgrade) -> WebSocketUpgrade {
    upgrade
        .read_buffer_size(READ_BUFFER_BYTES)
        .write_buffer_size(WRITE_BUFFER_BYTES)
        .max_write_buffer_size(MAX_WRITE_BUFFER_BYTES)
        .max_frame_size(MAX_FRAME_BYTES)
        .max_message_size(MAX_FRAME_BYTES)
}

/// The receiver of what nodes send: the broker here, or the link to the leader's.
trait Inbox {
    /// Takes the text of a message.
    async fn text(&self, conn: ConnId, text: &str) -> Result<(), Gone>;
    /// Takes the error of a frame that is no message.
    async fn invalid(&self, conn: ConnId, error: DecodeError) -> Result<(), Gone>;
}

impl Inbox for BrokerHandle {
    async fn text(&self, conn: ConnId, text: &str) -> Result<(), Gone> {
        match decode_client(text) {
            Ok(message) => self.message(conn, message).await,
            Err(error) => self.malformed(conn, error).await,
        }
    }

    async fn invalid(&self, conn: ConnId, error: DecodeError) -> Result<(), Gone> {
        self.malformed(conn, error).await
    }
}

/// The request does not ask for a WebSocket.
pub(crate) struct NoUpgrade(pub(crate) String);

impl IntoResponse for NoUpgrade {
    fn into_response(self) -> Response {
        // RFC 9110, sections 15.5.22 and 7.8.
        let upgrade = [(CONNECTION, "upgrade"), (UPGRADE, "websocket")];
        (upgrade, Problem::new(ProblemCode::UpgradeRequired, self.0)).into_response()
    }
}

async fn serve(socket: WebSocket, app: App, source: SocketAddr, via: Option<Via>) {
    let (sink, stream) = socket.split();
    let permit = match admit(&app, source) {
        Ok(permit) => permit,
        // Boxed, so that this future does not enlarge the tasks of admitted connections.
        Err(refusal) => return Box::pin(refuse(sink, stream, refusal)).await,
    };
    let Ok(connection) = app.broker.open(source, via).await else { return };
    let id = connection.id;
    converse(Writer { sink, permit: Some(permit) }, stream, connection, &app.broker).await;
    // This fails only if the broker's task has ended.
    let _ = app.broker.closed(id).await;
}

/// Reads and writes messages until the node or the broker ends the connection.
async fn converse(
    mut writer: Writer,
    stream: SplitStream<WebSocket>,
    connection: Connection,
    inbox: &impl Inbox,
) {
    let Connection { id, outbound, too_slow } = connection;
    let end = {
        let write = writer.run(outbound);
        let read =
            Reader { stream, bucket: TokenBucket::new(MESSAGE_BURST, MESSAGE_INTERVAL) }.run(inbox, id);
        tokio::pin!(write, read);
        tokio::select! {
            end = &mut read => {
                if end == ReadEnd::Unreadable {
                    // The refusal is being sent. Nothing after the invalid frame can be read.
                    let _ = timeout(WRITE_TIMEOUT, &mut write).await;
                    tokio::time::sleep(CLOSE_DELAY).await;
                }
                End::Done
            }
            () = &mut write => {
                let _ = timeout(CLOSE_DELAY, &mut read).await;
                End::Done
            }
            () = too_slow.cancelled() => End::TooSlow,
        }
    };
    if end == End::TooSlow {
        // The node did not read the earlier messages, so it may not read this one either.
        let message = ServerMessage::Closing(Refusal::new(Code::TooSlow));
        let _ = timeout(CLOSE_DELAY, writer.send(&message)).await;
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Done,
    TooSlow,
}

/// Takes a permit for a connection that has not joined yet, or returns the refusal. A source with too many failed joins is not refused
/// here: whether the node is a member is known only after it has signed.
fn admit(app: &App, source: SocketAddr) -> Result<ConnectionPermit, Refusal> {
    if let Some(until) = app.lifecycle.drain.until() {
        let left = until.at.saturating_duration_since(Instant::now());
        let wait_ms = millis(left).max(1);
        return Err(Refusal::new(Code::Shutdown).retry_after_ms(wait_ms).detail("the server is draining"));
    }
    app.access.joining_connections.acquire(Some(source.ip())).map_err(|_| {
        let wait_ms = millis(app.access.retry_after.next(Instant::now()));
        Refusal::new(Code::ServerFull).retry_after_ms(wait_ms).detail("too many joins at once")
    })
}

async fn refuse(sink: SplitSink<WebSocket, Message>, stream: SplitStream<WebSocket>, refusal: Refusal) {
    debug!(code = %refusal.code, "turned away");
    let mut writer = Writer { sink, permit: None };
    let goodbye = async {
        if writer.send(&ServerMessage::Rejected(refusal)).await.is_ok() {
            writer.close().await;
        }
    };
    if timeout(CLOSE_DELAY, goodbye).await.is_ok() {
        let _ = timeout(CLOSE_DELAY, stream.for_each(|_| std::future::ready(()))).await;
    }
}

/// The connection can't be written any more.
struct Broken;

struct Writer {
    sink: SplitSink<WebSocket, Message>,
    /// Released when the node has joined.
    permit: Option<ConnectionPermit>,
}

impl Writer {
    /// Sends messages until the broker closes the channel, then closes the connection. Queued messages are written together.
    async fn run(&mut self, mut outbound: mpsc::Receiver<Outgoing>) {
        let mut waiting = Vec::new();
        while outbound.recv_many(&mut waiting, MAX_MESSAGES_PER_WRITE).await > 0 {
            match timeout(WRITE_TIMEOUT, self.send_all(&mut waiting)).await {
                Ok(Ok(())) => {}
                Ok(Err(Broken)) | Err(_) => return,
            }
        }
        let _ = timeout(WRITE_TIMEOUT, self.close()).await;
    }

    async fn send_all(&mut self, waiting: &mut Vec<Outgoing>) -> Result<(), Broken> {
        for outgoing in waiting.drain(..) {
            let text = match &outgoing {
                Outgoing::Message(message) => {
                    if matches!(**message, ServerMessage::Welcome(_)) {
                        self.permit = None;
                    }
                    Utf8Bytes::from(encode(message))
                }
                Outgoing::Frame(frame) => Utf8Bytes::from(&**frame),
            };
            self.sink.feed(Message::Text(text)).await.map_err(|_| Broken)?;
        }
        self.sink.flush().await.map_err(|_| Broken)
    }

    async fn send(&mut self, message: &ServerMessage) -> Result<(), Broken> {
        self.sink.send(Message::text(encode(message))).await.map_err(|_| Broken)
    }

    async fn close(&mut self) {
        let frame = CloseFrame { code: close_code::NORMAL, reason: "".into() };
        // The node may have closed first.
        let _ = self.sink.send(Message::Close(Some(frame))).await;
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadEnd {
    /// The node is gone.
    Gone,
    /// The node sent an invalid frame, after which nothing can be read.
    Unreadable,
}

struct Reader {
    stream: SplitStream<WebSocket>,
    bucket: TokenBucket,
}

impl Reader {
    /// Reads until the node closes.
    async fn run(mut self, inbox: &impl Inbox, conn: ConnId) -> ReadEnd {
        loop {
            let told = match self.stream.next().await {
                None | Some(Ok(Message::Close(_))) => return ReadEnd::Gone,
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => Ok(()),
                Some(Ok(Message::Text(text))) => inbox.text(conn, &text).await,
                Some(Ok(Message::Binary(_))) => {
                    let error = DecodeError::Malformed("a binary frame; messages are text".to_owned());
                    inbox.invalid(conn, error).await
                }
                Some(Err(error)) => {
                    let Some(error) = as_decode_error(&error) else { return ReadEnd::Gone };
                    // If the broker is gone, so is this connection.
                    let _ = inbox.invalid(conn, error).await;
                    return ReadEnd::Unreadable;
                }
            };
            if told.is_err() {
                return ReadEnd::Gone;
            }
            let delay = self.bucket.delay(Instant::now());
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
        }
    }
}

/// The node's protocol violation; `None` for a network error.
fn as_decode_error(error: &axum::Error) -> Option<DecodeError> {
    if is_too_long(error) {
        return Some(DecodeError::TooLarge { len: MAX_FRAME_BYTES + 1 });
    }
    let text = error_text(error);
    let is_protocol = text.contains("protocol error") || text.contains("UTF-8");
    (is_protocol && !text.contains("closing handshake")).then_some(DecodeError::Malformed(text))
}
