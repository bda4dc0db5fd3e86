//! The control channel's WebSockets. The broker handles the messages; here they are only read and written.
//!
//! Each connection has one task. A node that does not read is disconnected, by the broker's bounded queue or by the write
//! timeout. A node that sends too much is read more slowly, so that TCP's flow control slows it down. A refused node gets the
//! refusal, and a moment to read it, before the connection closes.
//!
//! A task is as large as its largest state, and most are idle. So the futures that an idle connection does not wait for are boxed.
//!
//! A node that trusts the server by the cluster secret alone proves it in a header of its request ([`secret_proof`]). Where no
//! WebSocket passes, [`polling`] carries the same messages. A server that does not lead holds the WebSockets of its nodes itself, and
//! passes their messages over a [`link`].

pub(crate) mod buffer;
pub(crate) mod frames;
pub(crate) mod join_limiter;
#[cfg(feature = "replication")]
pub(crate) mod link;
pub(super) mod polling;
pub(crate) mod polling_sessions;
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
use axum::extract::{ConnectInfo, State};
use axum::http::header::{CONNECTION, HOST, UPGRADE};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use hyper::upgrade::OnUpgrade;
use meetpoint_broker::{ConnId, Disconnect};
use meetpoint_proto::Code;
use meetpoint_proto::addr;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    DecodeError, LEADERLESS_HEADER, MAX_FRAME_BYTES, Refusal, ServerMessage, decode_client, encode,
};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::{Error as SocketError, Message};
use tracing::debug;

use self::socket::{Socket, Upgrade};
use super::App;
use super::middleware::problem::{Problem, ProblemCode};
use crate::http::control::join_limiter::JoinPermit;
use crate::net::hop::Hop;
use crate::service::broker_channel::{BrokerHandle, Connection, Gone, Outgoing, Via, queue};
use crate::util::clock::millis;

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
    hop: Option<Extension<Hop>>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> Result<Response, Response> {
    if turn_socket::is_requested(&headers) {
        let relay = turn_socket::Destination::of(&app, &headers).await.map_err(Problem::into_response)?;
        return Ok(turn_socket::open(upgrade.buffered, relay, source));
    }
    let opening = opening_headers(&app, source, binding, &headers).await?;
    let (response, pending) = upgrade.accept(opening);
    // Each wrapper around a future may hold it twice, so the long-lived future is boxed.
    let served = Box::pin(serve(pending, app.clone(), addr::unmap(source), Route::new(via, hop)));
    app.lifecycle.tasks.spawn(app.lifecycle.halt.clone().run_until_cancelled_owned(served));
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
    if let Some(host) = request.get(HOST).and_then(|host| host.to_str().ok()) {
        Box::pin(app.links.linker.note_arrival(source.ip(), host)).await;
    }
    if app.raft_group.leaderless_since.is_some() {
        headers.insert(LEADERLESS_HEADER, HeaderValue::from_static("true"));
    }
    Ok(headers)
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

/// What stands between a node and this server.
struct Route {
    via: Option<Via>,
    hop: Option<Hop>,
}

impl Route {
    fn new(via: Option<Extension<Via>>, hop: Option<Extension<Hop>>) -> Self {
        Self { via: via.map(|Extension(via)| via), hop: hop.map(|Extension(hop)| hop) }
    }

    /// Corrects the apparent cause of a disconnect, because an intermediary may have closed the connection.
    async fn verify(self, cause: Disconnect) -> Disconnect {
        match self.hop {
            _ if cause != Disconnect::Exited => cause,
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

async fn serve(pending: OnUpgrade, app: App, source: SocketAddr, route: Route) {
    let Some(socket) = Socket::open(pending).await else { return };
    let permit = match admit(&app, source, route.via.as_ref()) {
        Ok(permit) => permit,
        Err(refusal) => return Box::pin(refuse(&socket, refusal)).await,
    };
    let Ok(connection) = Box::pin(app.broker.open(source, route.via.clone())).await else { return };
    let id = connection.id;

    let cause = converse(&socket, Some(permit), connection, &app.broker).await;
    drop(socket);

    let cause = Box::pin(route.verify(cause)).await;
    // This fails only if the broker's task has ended.
    let _ = Box::pin(app.broker.closed(id, cause)).await;
}

/// Reads and writes messages until the node or the broker ends the connection. The permit is released when the node has joined.
async fn converse(
    socket: &Socket,
    mut permit: Option<JoinPermit>,
    connection: Connection,
    inbox: &impl Inbox,
) -> Disconnect {
    let Connection { id, outbound, too_slow } = connection;
    let mut write = pin!(write_messages(socket, outbound, &mut permit));
    let mut read = pin!(read_messages(socket, inbox, id));
    let end = tokio::select! {
        end = &mut read => {
            if end == ReadEnd::Unreadable {
                // The refusal is being sent. Nothing after the invalid frame can be read.
                let _ = Box::pin(timeout(WRITE_TIMEOUT, &mut write)).await;
                Box::pin(sleep(CLOSE_DELAY)).await;
            }
            Some(end)
        }
        () = &mut write => Box::pin(timeout(CLOSE_DELAY, &mut read)).await.ok(),
        () = too_slow.cancelled() => {
            // The node did not read the earlier messages, so it may not read this one either.
            socket.push(&encode(&ServerMessage::Closing(Refusal::new(Code::TooSlow))));
            flush(socket, CLOSE_DELAY).await;
            None
        }
    };

    if end == Some(ReadEnd::Dropped) { Disconnect::Exited } else { Disconnect::Unknown }
}

/// Takes a permit for a connection that has not joined yet, or returns the refusal. A source with too many failed joins is not refused
/// here: whether the node is a member is known only after it has signed.
fn admit(app: &App, source: SocketAddr, via: Option<&Via>) -> Result<JoinPermit, Refusal> {
    // A leader that drains still serves the nodes of the other servers.
    if via.is_none() {
        app.controls.drain().check_join()?;
    }
    app.access.joining_connections.acquire(Instant::now(), source.ip()).map_err(|wait| {
        Refusal::new(Code::ServerFull)
            .retry_after_ms(millis(wait))
            .detail("too many concurrent join attempts")
    })
}

async fn refuse(socket: &Socket, refusal: Refusal) {
    debug!(code = %refusal.code, "control connection rejected");
    socket.push(&encode(&ServerMessage::Rejected(refusal)));
    socket.push_close();
    if flush(socket, CLOSE_DELAY).await {
        let closed = async { while socket.receive().await.is_ok_and(|message| !message.is_close()) {} };
        let _ = timeout(CLOSE_DELAY, closed).await;
    }
}

/// Sends the pushed messages. False if that fails or takes too long.
async fn flush(socket: &Socket, within: Duration) -> bool {
    matches!(Box::pin(timeout(within, socket.flush())).await, Ok(Ok(())))
}

/// Sends messages until the broker closes the queue, then closes the connection. Queued messages are written together.
async fn write_messages(
    socket: &Socket,
    mut outbound: queue::Receiver<Outgoing>,
    permit: &mut Option<JoinPermit>,
) {
    while let Some(first) = outbound.recv().await {
        for outgoing in std::iter::once(first).chain(std::iter::from_fn(|| outbound.pop())) {
            let has_room = match &outgoing {
                Outgoing::Message(message) => {
                    if matches!(**message, ServerMessage::Welcome(_))
                        && let Some(permit) = permit.take()
                    {
                        permit.complete();
                    }
                    socket.push(&encode(message))
                }
                Outgoing::Frame(frame) => socket.push(frame),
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadEnd {
    /// The socket was closed without a close frame, as happens when a process exits.
    Dropped,
    /// The node sent a close frame, the network failed, or the broker has stopped.
    Gone,
    /// The node sent an invalid frame, after which nothing can be read.
    Unreadable,
}

/// Reads until the node closes.
async fn read_messages(socket: &Socket, inbox: &impl Inbox, conn: ConnId) -> ReadEnd {
    let mut bucket = TokenBucket::new(MESSAGE_BURST, MESSAGE_INTERVAL);
    loop {
        let delivery = Box::pin(deliver(socket.receive().await, inbox, conn));
        if let Err(end) = delivery.await {
            return end;
        }
        let delay = bucket.delay(Instant::now());
        if !delay.is_zero() {
            Box::pin(sleep(delay)).await;
        }
    }
}

/// Passes a message, or the reason why it is none, to the inbox.
async fn deliver(
    received: Result<Message, SocketError>,
    inbox: &impl Inbox,
    conn: ConnId,
) -> Result<(), ReadEnd> {
    let told = match received {
        Err(SocketError::Io(error))
            if matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
            ) =>
        {
            return Err(ReadEnd::Dropped);
        }
        Ok(Message::Close(_)) | Err(SocketError::Io(_)) => return Err(ReadEnd::Gone),
        Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => Ok(()),
        Ok(Message::Text(text)) => inbox.text(conn, &text).await,
        Ok(Message::Binary(_)) => {
            let error = DecodeError::Malformed("expected a text frame, got a binary frame".to_owned());
            inbox.invalid(conn, error).await
        }
        Err(error) => {
            let error = match error {
                SocketError::Capacity(_) => DecodeError::TooLarge { len: MAX_FRAME_BYTES + 1 },
                other => DecodeError::Malformed(other.to_string()),
            };
            // If the broker is gone, so is this connection.
            let _ = inbox.invalid(conn, error).await;
            return Err(ReadEnd::Unreadable);
        }
    };
    told.map_err(|Gone| ReadEnd::Gone)
}
