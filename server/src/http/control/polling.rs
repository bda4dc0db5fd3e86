//! The control channel over HTTP long polling, for nodes on networks that block WebSockets.
//!
//! See [`meetpoint_proto::wire::polling`] for the protocol. The broker treats a long-polling
//! channel like any other connection and applies the same limits. A channel is identified by a
//! random token, so it outlives the HTTP connections that carry its requests. Each channel has a
//! task ([`delivery`]) that buffers the server's messages until the node acknowledges them.

mod delivery;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{ConnectInfo, FromRequestParts, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use meetpoint_broker::{ConnId, Disconnect, Input};
use meetpoint_proto::addr;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::polling::{CHANNEL_HEADER, MAX_WAIT_MS};
use meetpoint_proto::wire::{ServerMessage, encode};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use utoipa::ToSchema;

use self::delivery::{Delivery, Poll};
use super::message_rate::MessageRate;
use super::{Inbox as _, Route, admit, handshake_headers, origin};
use crate::http::App;
use crate::http::control::join_limiter::JoinPermit;
use crate::http::middleware::extract::Body;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::net::hop::Hop;
use crate::service::broker_channel::{Gone, Via};
use crate::util::random;

/// Concurrent requests of one channel: one for each direction, and a repetition of each.
const MAX_REQUESTS_PER_CHANNEL: usize = 4;

/// The open channels, by token. Their number is bounded by the broker's limit on nodes and the limit on joining connections.
#[derive(Default)]
pub(crate) struct PollingChannels(Mutex<HashMap<String, Arc<Channel>>>);

struct Channel {
    conn: ConnId,
    requests: Arc<Semaphore>,
    /// Locked while a request passes its messages on, which keeps them in order.
    inbound: tokio::sync::Mutex<Inbound>,
    polls: mpsc::Sender<Poll>,
    /// Cancelled when the node closes the channel.
    closed: CancellationToken,
}

struct Inbound {
    /// The number of the node's next message.
    next: u64,
    rate: MessageRate,
}

/// The channel that a request names. It is found before the body is read.
pub(crate) struct NamedChannel {
    channel: Arc<Channel>,
    _permit: OwnedSemaphorePermit,
}

impl FromRequestParts<App> for NamedChannel {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let channel = app.access.polling.0.lock().get(channel_token(&parts.headers)?).cloned();
        let channel = channel.ok_or_else(unknown_channel)?;
        let permit = Arc::clone(&channel.requests).try_acquire_owned();
        let busy = |_| Problem::new(ProblemCode::Overloaded, "too many concurrent requests on this channel");
        Ok(Self { channel, _permit: permit.map_err(busy)? })
    }
}

/// The token by which a request names its channel.
pub(crate) fn channel_token(headers: &HeaderMap) -> Result<&str, Problem> {
    let missing = || {
        Problem::new(
            ProblemCode::BadRequest,
            format!("missing {CHANNEL_HEADER} header; if you use a proxy, make sure it forwards this header"),
        )
    };
    Ok(headers.get(CHANNEL_HEADER).ok_or_else(missing)?.to_str().unwrap_or_default())
}

fn unknown_channel() -> Problem {
    Problem::new(
        ProblemCode::UnknownChannel,
        format!("the channel in the {CHANNEL_HEADER} header does not exist or has been closed"),
    )
}

/// The result of opening a control channel: either a token or a rejection.
#[derive(Serialize, ToSchema)]
pub(crate) struct OpenedChannel {
    /// The secret token to send in the `meetpoint-channel` header, or `null` if the node was
    /// rejected.
    channel: Option<String>,
    /// The serialized `rejected` message, if the node was rejected.
    rejected: Option<String>,
}

/// A batch of control messages from the node to the server.
#[derive(Deserialize, ToSchema)]
pub(crate) struct NodeMessages {
    /// The sequence number of the first message in this batch. Numbering starts at 0. The server
    /// ignores messages that it has already received.
    first: u64,
    /// The serialized control messages, in order.
    messages: Vec<String>,
    /// Whether to close the channel after these messages.
    #[serde(default)]
    close: bool,
}

/// A long-polling request for messages from the server.
#[derive(Deserialize, ToSchema)]
pub(crate) struct MessagePoll {
    /// The number of messages that the node has received so far. This acknowledges them, and the
    /// server discards its copies.
    received: u64,
    /// How long to wait for a message if none is pending, in milliseconds. Capped at 20,000.
    #[schema(format = Int64, maximum = 4_294_967_295_u32)]
    wait_ms: u32,
}

/// A batch of control messages from the server to the node.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct ServerMessages {
    /// The sequence number of the first message in this batch. Numbering starts at 0.
    first: u64,
    /// The serialized control messages, in order.
    messages: Vec<String>,
    /// Whether the server has closed the channel. If true, no more messages will follow.
    closed: bool,
}

/// Open a long-polling control channel
///
/// Use this when a WebSocket is not available. The node must join over the new channel within
/// 10 seconds.
#[utoipa::path(
    post, path = "/v1/control/open", tag = "control", operation_id = "open_channel",
    responses((status = OK, body = OpenedChannel, description = "The channel token, or a rejection"))
)]
pub(crate) async fn open(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    binding: Option<Extension<ChannelBinding>>,
    via: Option<Extension<Via>>,
    hop: Option<Extension<Hop>>,
    headers: HeaderMap,
) -> Result<(HeaderMap, Json<OpenedChannel>), Response> {
    let opening = handshake_headers(&app, source, binding, &headers).await?;
    let source = addr::unmap(source);
    let opened = match admit(&app, source, via.as_deref()) {
        Ok(permit) => {
            let origin = origin::of_request(&headers);
            // A client that disconnects now must not leave the broker with a connection that has no task.
            let token = app.finish(start(app.clone(), source, Route::new(via, hop), origin, permit)).await;
            OpenedChannel { channel: Some(token.map_err(IntoResponse::into_response)?), rejected: None }
        }
        Err(refusal) => {
            OpenedChannel { channel: None, rejected: Some(encode(&ServerMessage::Rejected(refusal))) }
        }
    };
    Ok((opening, Json(opened)))
}

/// Registers a channel with the broker and starts its task. Returns its token.
async fn start(
    app: App,
    source: SocketAddr,
    route: Route,
    origin: Option<String>,
    permit: JoinPermit,
) -> Result<String, Problem> {
    let token = random::text()
        .map_err(|_| Problem::new(ProblemCode::Internal, "failed to generate a channel token"))?;
    let connection = app.broker.open(source, route.via.clone()).await?;
    let conn = connection.id;
    app.broker.tell(vec![Input::LongPolling { conn }]).await?;
    if let Some(message) = &origin {
        app.broker.text(conn, message).await?;
    }

    let (polls, poll_queue) = mpsc::channel(MAX_REQUESTS_PER_CHANNEL);
    let closed = app.lifecycle.halt.child_token();
    let channel = Channel {
        conn,
        requests: Arc::new(Semaphore::new(MAX_REQUESTS_PER_CHANNEL)),
        inbound: Inbound { next: 0, rate: MessageRate::new() }.into(),
        polls,
        closed: closed.clone(),
    };
    app.access.polling.0.lock().insert(token.clone(), Arc::new(channel));
    let key = token.clone();
    app.lifecycle.tasks.clone().spawn(async move {
        let delivery = Delivery::new(source, permit).run(connection, poll_queue, &app.lifecycle.shutdown);
        let cause = closed.run_until_cancelled(delivery).await.unwrap_or(Disconnect::Unknown);
        app.access.polling.0.lock().remove(&key);

        let cause = route.verify(cause).await;
        // This fails only if the broker's task has ended.
        let _ = app.broker.closed(conn, cause).await;
    });
    Ok(token)
}

/// Send messages on a control channel
///
/// This request is safe to retry, because the server ignores duplicate messages.
#[utoipa::path(
    post, path = "/v1/control/send", tag = "control", operation_id = "send_on_channel", request_body = NodeMessages,
    params(("meetpoint-channel" = String, Header, description = "The channel token")),
    responses((status = NO_CONTENT, description = "The messages were accepted"))
)]
pub(crate) async fn send(
    State(app): State<App>,
    named: NamedChannel,
    Body(NodeMessages { first, messages, close }): Body<NodeMessages>,
) -> Result<StatusCode, Problem> {
    let channel = &named.channel;
    let mut inbound = channel.inbound.lock().await;
    let Some(known) = inbound.next.checked_sub(first) else {
        return Err(Problem::new(
            ProblemCode::Invalid,
            format!("invalid `first`: the next expected message is {}", inbound.next),
        ));
    };
    for text in messages.iter().skip(usize::try_from(known).unwrap_or(usize::MAX)) {
        let delay = inbound.rate.delay(Instant::now(), text);
        if !delay.is_zero() {
            if inbound.rate.should_report() {
                app.broker.throttled(channel.conn).await;
            }
            tokio::time::sleep(delay).await;
        }
        // If the request is cancelled here, the message is neither passed on nor counted.
        app.broker.text(channel.conn, text).await.map_err(|Gone| unknown_channel())?;
        inbound.next += 1;
    }
    if close {
        channel.closed.cancel();
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Wait for messages on a control channel
///
/// This request is safe to retry. If an earlier request on the same channel is still waiting, it
/// returns immediately.
#[utoipa::path(
    post, path = "/v1/control/receive", tag = "control", operation_id = "receive_on_channel", request_body = MessagePoll,
    params(("meetpoint-channel" = String, Header, description = "The channel token")),
    responses((status = OK, body = ServerMessages, description = "Any unacknowledged messages"))
)]
pub(crate) async fn receive(
    named: NamedChannel,
    Body(MessagePoll { received, wait_ms }): Body<MessagePoll>,
) -> Result<Json<ServerMessages>, Problem> {
    let (reply, answer) = oneshot::channel();
    let until = Instant::now() + Duration::from_millis(wait_ms.min(MAX_WAIT_MS).into());
    named.channel.polls.send(Poll { received, until, reply }).await.map_err(|_| unknown_channel())?;
    answer.await.map_err(|_| unknown_channel())?.map(Json)
}
