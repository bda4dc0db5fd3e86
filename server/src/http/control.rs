//! Serves the WebSocket endpoint of the control channel.
//!
//! This module reads and writes messages but leaves interpreting them to the broker. Each
//! connection runs in its own task. A node that stops reading is disconnected when its bounded
//! queue fills up or a write times out. If a node sends too quickly, the server reads more slowly
//! and lets TCP flow control apply backpressure. When a node is rejected, the server sends it the
//! reason and waits briefly before closing the connection.
//!
//! Most connections are idle, and a future takes up as much memory as its largest state. To keep
//! the memory use of idle connections low, this module boxes the futures that are needed only
//! during activity.
//!
//! Some nodes have no way to authenticate the server other than the cluster secret. These nodes
//! send proof that they know the secret in a request header (see [`secret_proof`]). If the network
//! blocks WebSockets, [`polling`] carries the same messages. With replicated servers, a follower
//! terminates WebSocket connections itself and forwards the nodes' messages to the leader over a
//! [`link`].

pub(crate) mod buffer;
pub(crate) mod frames;
pub(crate) mod host_proof;
mod inline_relay;
pub(crate) mod join_limiter;
mod join_progress;
#[cfg(feature = "replication")]
pub(crate) mod link;
mod message_rate;
mod origin;
pub(super) mod polling;
pub(crate) mod polling_sessions;
mod preamble;
pub(crate) mod right;
mod secret_proof;
pub(crate) mod seed_links;
pub(crate) mod socket;
pub(crate) mod turn_socket;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::{Duration, Instant};

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, State};
use axum::http::header::{CONNECTION, HOST, UPGRADE};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use hyper::upgrade::OnUpgrade;
use meetpoint_broker::{ConnId, Disconnect, Input, Limit};
use meetpoint_proto::Code;
use meetpoint_proto::addr;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    DecodeError, LEADERLESS_HEADER, MAX_FRAME_BYTES, Refusal, ServerMessage, decode_client, encode,
};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::{Error as SocketError, Message};
use tracing::debug;

use self::inline_relay::InlineRelay;
use self::join_progress::JoinProgress;
use self::message_rate::MessageRate;
use self::preamble::{EarlyRequest, Preamble};
use self::socket::{Socket, Upgrade};
use super::App;
use super::middleware::problem::{Problem, ProblemCode};
use crate::http::control::join_limiter::JoinPermit;
use crate::net::hop::Hop;
use crate::service::broker_channel::{BrokerHandle, Connection, Gone, Outgoing, Via, queue};
use crate::util::clock::millis;

/// The timeout for writing one batch of messages to the socket.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection stays open after the last message, which gives the node time to read the
/// message before a TCP reset can discard it.
const CLOSE_DELAY: Duration = Duration::from_secs(1);

/// Handles a WebSocket upgrade request and spawns the task that serves the connection.
pub(super) async fn upgrade(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    binding: Option<Extension<ChannelBinding>>,
    via: Option<Extension<Via>>,
    hop: Option<Extension<Hop>>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> Result<Response, Response> {
    // The same endpoint also serves TURN over WebSocket.
    if turn_socket::is_requested(&headers) {
        let relay =
            turn_socket::Destination::of(&app, &headers, source).await.map_err(Problem::into_response)?;
        return Ok(turn_socket::open(upgrade.buffered, relay, &headers));
    }

    let response_headers = handshake_headers(&app, source, binding, &headers).await?;
    let preamble = Preamble::parse(&upgrade.uri, &headers, binding.map(|Extension(binding)| binding));
    let (response, pending) = upgrade.accept(response_headers);

    // Box the long-lived future, because each wrapper around it may double its size.
    let task = Box::pin(serve(pending, app.clone(), addr::unmap(source), Route::new(via, hop), preamble));
    app.lifecycle.tasks.spawn(app.lifecycle.halt.clone().run_until_cancelled_owned(task));

    Ok(response)
}

/// Returns the response headers for a new channel, or an error response if the node's proof of the
/// cluster secret is invalid.
async fn handshake_headers(
    app: &App,
    source: SocketAddr,
    binding: Option<Extension<ChannelBinding>>,
    request: &HeaderMap,
) -> Result<HeaderMap, Response> {
    let mut headers = secret_proof::answer(app, source, binding, request).await?;

    if let Some(host) = request.get(HOST).and_then(|host| host.to_str().ok()) {
        Box::pin(app.links.linker.note_arrival(source.ip(), host)).await;
    }
    if app.raft_group.leaderless_since.is_some() {
        headers.insert(LEADERLESS_HEADER, HeaderValue::from_static("true"));
    }

    Ok(headers)
}

/// The destination for messages from nodes: either the local broker or the link to the leader.
trait Inbox {
    /// Delivers the messages from the upgrade request.
    async fn early(&self, conn: ConnId, request: &EarlyRequest) -> Result<(), Gone>;
    /// Delivers the contents of a text frame.
    async fn text(&self, conn: ConnId, text: &str) -> Result<(), Gone>;
    /// Reports a malformed or oversized frame.
    async fn invalid(&self, conn: ConnId, error: DecodeError) -> Result<(), Gone>;
    /// Reports that a node has exceeded its message rate.
    async fn throttled(&self, conn: ConnId);
}

impl Inbox for BrokerHandle {
    async fn early(&self, conn: ConnId, request: &EarlyRequest) -> Result<(), Gone> {
        self.tell(vec![Input::EarlyJoin { conn, join: request.join.clone(), binding: request.binding }]).await
    }

    async fn text(&self, conn: ConnId, text: &str) -> Result<(), Gone> {
        match decode_client(text) {
            Ok(message) => self.message(conn, message).await,
            Err(error) => self.malformed(conn, error).await,
        }
    }

    async fn invalid(&self, conn: ConnId, error: DecodeError) -> Result<(), Gone> {
        self.malformed(conn, error).await
    }

    async fn throttled(&self, conn: ConnId) {
        // This only fails if the broker task has stopped.
        let _ = self.report_limit(conn, Limit::MessageRate).await;
    }
}

/// The rejection for a request that is not a valid WebSocket upgrade.
pub(crate) struct NoUpgrade(pub(crate) String);

impl IntoResponse for NoUpgrade {
    fn into_response(self) -> Response {
        // A 426 response must include these headers (RFC 9110, sections 15.5.22 and 7.8).
        let upgrade = [(CONNECTION, "upgrade"), (UPGRADE, "websocket")];
        (upgrade, Problem::new(ProblemCode::UpgradeRequired, self.0)).into_response()
    }
}

/// The intermediaries between a node and this server.
struct Route {
    /// The replicated server that forwarded the connection, if any.
    via: Option<Via>,
    /// The seed or reverse proxy that forwarded the connection, if any.
    hop: Option<Hop>,
}

impl Route {
    fn new(via: Option<Extension<Via>>, hop: Option<Extension<Hop>>) -> Self {
        Self { via: via.map(|Extension(via)| via), hop: hop.map(|Extension(hop)| hop) }
    }

    /// Determines the actual cause of a disconnect. An abrupt close normally means the node has
    /// exited, but it can also mean that an intermediary failed.
    async fn verify(self, cause: Disconnect) -> Disconnect {
        if cause != Disconnect::Exited {
            return cause;
        }

        match self.hop {
            Some(hop) => {
                if hop.outlives_connection().await {
                    cause
                } else {
                    Disconnect::CutOff
                }
            }
            None if self.via.is_some() => Disconnect::Unknown,
            None => cause,
        }
    }
}

/// Serves one control connection until it closes, then notifies the broker.
async fn serve(pending: OnUpgrade, app: App, source: SocketAddr, route: Route, preamble: Box<Preamble>) {
    let Some(socket) = Socket::open(pending).await else { return };
    let join = match admit(&app, source, route.via.as_ref()) {
        Ok(permit) => JoinProgress::new(app.access.gate.joins.occupy(), Some(permit)),
        Err(refusal) => {
            app.access.gate.joins.occupy().reject();
            return Box::pin(refuse(&socket, refusal)).await;
        }
    };
    let Ok(connection) = Box::pin(app.broker.open(source, route.via.clone())).await else { return };
    let id = connection.id;

    let relay = InlineRelay { relay: &app.stun.machines, source: source.ip() };
    let cause = run_connection(&socket, join, connection, &app.broker, preamble, &relay).await;
    drop(socket);

    let cause = Box::pin(route.verify(cause)).await;
    // This only fails if the broker task has stopped.
    let _ = Box::pin(app.broker.closed(id, cause)).await;
}

/// Reads and writes messages until the node or the broker closes the connection, and returns the
/// apparent cause of the disconnect. `join` is released as soon as the node has joined.
async fn run_connection(
    socket: &Socket,
    join: Box<JoinProgress>,
    connection: Connection,
    inbox: &impl Inbox,
    preamble: Box<Preamble>,
    relay: &InlineRelay<'_>,
) -> Disconnect {
    let Connection { id, outbound, too_slow } = connection;
    let mut join = Some(join);
    let mut write = pin!(write_messages(socket, outbound, &mut join));
    let mut read = pin!(read_messages(socket, inbox, id, preamble, relay));

    let end = tokio::select! {
        end = &mut read => {
            if end == ReadEnd::Unreadable {
                // Nothing more can be read, but give the writer time to send the error.
                let _ = Box::pin(timeout(WRITE_TIMEOUT, &mut write)).await;
                Box::pin(sleep(CLOSE_DELAY)).await;
            }
            Some(end)
        }
        () = &mut write => Box::pin(timeout(CLOSE_DELAY, &mut read)).await.ok(),
        () = too_slow.cancelled() => {
            // The node has stopped reading, so don't wait long for this message to be sent.
            let refusal = Refusal::new(Code::TooSlow).detail("the server's `send_queue` limit was reached");
            socket.push(&encode(&ServerMessage::Closing(refusal)));
            flush(socket, CLOSE_DELAY).await;
            None
        }
    };

    if end == Some(ReadEnd::Dropped) { Disconnect::Exited } else { Disconnect::Unknown }
}

/// Acquires a join limiter permit for a new connection, or returns the reason for rejecting the
/// connection.
///
/// The per-source limit on failed joins is not enforced here. Registered nodes are exempt from that
/// limit, and there is no way to tell whether a node is registered until its signature has been
/// verified.
fn admit(app: &App, source: SocketAddr, via: Option<&Via>) -> Result<JoinPermit, Refusal> {
    // A draining leader still accepts connections that other servers forward to it.
    if via.is_none() && !app.service.is_only_server() {
        app.controls.drain().check_join()?;
    }

    app.access.joining_connections.acquire(Instant::now(), source.ip()).map_err(|wait| {
        Refusal::new(Code::ServerFull)
            .retry_after_ms(millis(wait))
            .detail("too many concurrent join attempts")
    })
}

/// Sends a rejection and briefly waits for the node to close the connection.
async fn refuse(socket: &Socket, refusal: Refusal) {
    debug!(code = %refusal.code, "control connection rejected");
    socket.push(&encode(&ServerMessage::Rejected(refusal)));
    socket.push_close();

    if flush(socket, CLOSE_DELAY).await {
        let closed = async { while socket.receive().await.is_ok_and(|message| !message.is_close()) {} };
        let _ = timeout(CLOSE_DELAY, closed).await;
    }
}

/// Writes all buffered messages. Returns `false` if the write fails or times out.
async fn flush(socket: &Socket, time_limit: Duration) -> bool {
    matches!(Box::pin(timeout(time_limit, socket.flush())).await, Ok(Ok(())))
}

/// Sends messages until the broker closes the queue, then closes the WebSocket. Messages that are
/// already queued are batched into one write.
async fn write_messages(
    socket: &Socket,
    mut outbound: queue::Receiver<Outgoing>,
    join: &mut Option<Box<JoinProgress>>,
) {
    while let Some(first) = outbound.recv().await {
        for outgoing in std::iter::once(first).chain(std::iter::from_fn(|| outbound.pop())) {
            let mut push = |text: &str| {
                *join = join.take().and_then(|join| join.observe(text, socket.silence()));
                socket.push(text)
            };
            let has_room = match &outgoing {
                Outgoing::Message(message) => push(&encode(message)),
                Outgoing::Frame(frame) => push(frame),
            };
            if !has_room {
                break;
            }
        }

        if !flush(socket, WRITE_TIMEOUT).await {
            return;
        }
    }

    socket.push_close();
    flush(socket, WRITE_TIMEOUT).await;
}

/// Why the read loop ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadEnd {
    /// The socket was closed without a close frame, as happens when a process exits.
    Dropped,
    /// The node sent a close frame, the network failed, or the broker has stopped.
    Closed,
    /// The node sent an invalid frame, after which nothing can be read.
    Unreadable,
}

/// Reads messages and forwards them until the connection closes.
async fn read_messages(
    socket: &Socket,
    inbox: &impl Inbox,
    conn: ConnId,
    preamble: Box<Preamble>,
    relay: &InlineRelay<'_>,
) -> ReadEnd {
    let Ok(early) = Box::pin(preamble.deliver(inbox, conn)).await else { return ReadEnd::Closed };
    if let Some(end) = forward_messages(socket, inbox, conn, early, None).await {
        return end;
    }

    let as_page = Box::pin(async move {
        let (to_relay, from_page) = mpsc::channel(inline_relay::MAX_WAITING_MESSAGES);
        tokio::select! {
            end = forward_messages(socket, inbox, conn, None, Some(&to_relay)) => end,
            _ = relay.serve(socket, from_page) => None,
        }
    });
    as_page.await.unwrap_or(ReadEnd::Closed)
}

/// Forwards text to the inbox at a limited rate, and binary messages to `relay`, which has its own
/// limits. Without a `relay`, this returns `None` after the `hello` of a page.
async fn forward_messages(
    socket: &Socket,
    inbox: &impl Inbox,
    conn: ConnId,
    mut early: Option<Box<EarlyRequest>>,
    relay: Option<&mpsc::Sender<Bytes>>,
) -> Option<ReadEnd> {
    let mut rate = MessageRate::new();
    loop {
        let received = Box::new(socket.receive().await);
        let is_page = match (&*received, relay) {
            (Ok(Message::Binary(bytes)), Some(relay)) => {
                Box::pin(relay.send(bytes.clone())).await.ok()?;
                continue;
            }
            (Ok(Message::Text(text)), None) => inline_relay::is_page_hello(text),
            _ => false,
        };

        let delay = match &*received {
            Ok(Message::Text(text)) => rate.delay(Instant::now(), text),
            _ => rate.delay(Instant::now(), ""),
        };

        let delivery = Box::pin(forward_to_inbox(*received, inbox, conn, &mut early));
        if let Err(end) = delivery.await {
            return Some(end);
        }
        if is_page {
            return None;
        }

        if !delay.is_zero() {
            if rate.should_report() {
                Box::pin(inbox.throttled(conn)).await;
            }
            Box::pin(sleep(delay)).await;
        }
    }
}

/// Forwards a received message or a decoding error to the inbox. Returns an error if reading must
/// stop.
///
/// The first text frame is dropped if it repeats the `hello` in `early`.
async fn forward_to_inbox(
    received: Result<Message, SocketError>,
    inbox: &impl Inbox,
    conn: ConnId,
    early: &mut Option<Box<EarlyRequest>>,
) -> Result<(), ReadEnd> {
    let delivered = match received {
        Err(SocketError::Io(error))
            if matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
            ) =>
        {
            return Err(ReadEnd::Dropped);
        }
        Ok(Message::Close(_)) | Err(SocketError::Io(_)) => return Err(ReadEnd::Closed),
        Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => Ok(()),
        Ok(Message::Text(text)) => {
            let is_repeated = early.take().is_some_and(|request| request.hello == text.as_str());
            if is_repeated { Ok(()) } else { inbox.text(conn, &text).await }
        }
        Ok(Message::Binary(_)) => {
            let error = DecodeError::Malformed("expected a text frame, got a binary frame".to_owned());
            inbox.invalid(conn, error).await
        }
        Err(error) => {
            let error = match error {
                SocketError::Capacity(_) => DecodeError::TooLarge { len: MAX_FRAME_BYTES + 1 },
                other => DecodeError::Malformed(other.to_string()),
            };
            // Ignore errors, since the connection is about to close anyway.
            let _ = inbox.invalid(conn, error).await;
            return Err(ReadEnd::Unreadable);
        }
    };

    delivered.map_err(|Gone| ReadEnd::Closed)
}
