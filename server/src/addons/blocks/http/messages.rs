//! `GET /v1/clusters/{cluster}/messages`: the directory by WebSocket. `asyncapi.yaml` is the contract.
//!
//! Nodes send as signed messages what they could also send by REST (`incoming`); each message is answered before the next one is read.
//! Clients can subscribe to changes of nodes and blocks (`subscription`).

mod incoming;
mod query;
mod subscription;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{Message as Frame, Utf8Bytes, WebSocket, WebSocketUpgrade, close_code};
use axum::extract::{ConnectInfo, FromRequestParts, State};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use meetpoint_proto::access::Action;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::{ClusterName, NodeId};
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::query::SubscriptionQuery;
use self::subscription::Subscription;
use super::path_alias::ClusterPath;
use crate::addons::access::Access;
use crate::http::App;
use crate::http::api::events::Watcher;
use crate::http::control::NoUpgrade;
use crate::http::control::frames::{self, End, is_too_long, send};
use crate::http::control::right::Right;
use crate::http::middleware::extract::{Path, Query};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::api_tokens::VerifiedToken;
use crate::util::clock::UnixMs;

/// The longest message: the same as the longest REST body.
const MAX_MESSAGE_BYTES: usize = crate::http::MAX_BODY_BYTES;
/// Concurrent connections without subscriptions. Those with subscriptions count as event streams.
const MAX_UNSUBSCRIBED_CONNECTIONS: usize = 4_096;
/// Burst of messages from a client.
const MESSAGE_BURST: u32 = 256;
/// The interval between messages after the burst.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(10);

const NODE_ANNOUNCE: &str = "node:announce";
const NODE_LEAVE: &str = "node:leave";
const NODE_STATUS: &str = "node:status";
const BLOCK_LOCATION: &str = "block:location";
const BLOCK_TEMPERATURE: &str = "block:temperature";
const BLOCK_SYNC: &str = "block:sync";
const METADATA_SYNC: &str = "metadata:sync";
const METADATA_UPDATE: &str = "metadata:update";
const PING: &str = "system:ping";
const PONG: &str = "system:pong";

/// Permits for connections without subscriptions.
pub(crate) struct UnsubscribedPermits(Arc<Semaphore>);

impl Default for UnsubscribedPermits {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_UNSUBSCRIBED_CONNECTIONS)))
    }
}

/// The caller of a WebSocket: a node, by its signature of the request, or somebody with a token or a ticket.
pub(super) enum WebSocketCaller {
    Node(NodeId),
    Token(VerifiedToken),
}

impl FromRequestParts<App> for WebSocketCaller {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Response> {
        if let Some(node) = app.addons.blocks.signatures.asking_node(parts) {
            return node.map(Self::Node).map_err(IntoResponse::into_response);
        }
        Watcher::from_request_parts(parts, app).await.map(|Watcher(token)| Self::Token(token))
    }
}

/// Open a WebSocket to the block directory
///
/// Nodes use this connection to report their blocks and to subscribe to node and block events. The
/// messages are documented in `/asyncapi.yaml`.
///
/// A node can authenticate by signing the request, as described for
/// `GET /v1/clusters/{cluster}/blocks/{block}`.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/messages", tag = "blocks", operation_id = "open_messages", security(("viewer" = []), ("admin" = [])),
    params(SubscriptionQuery),
    responses(
        (status = SWITCHING_PROTOCOLS, description = "The connection was upgraded to a WebSocket")
    )
)]
pub(super) async fn open(
    caller: WebSocketCaller,
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(ClusterPath { cluster }): Path<ClusterPath>,
    Query(query): Query<SubscriptionQuery>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, Problem> {
    let types = query.types()?;
    let cluster = app.service.cluster(&cluster)?.name.clone();
    let right = match caller {
        WebSocketCaller::Node(node) => Right::Node(app.service.registered(cluster.as_str(), node).await?),
        WebSocketCaller::Token(token) => Right::Token(token),
    };
    let node = if let Right::Node(node) = &right { Some(node.id) } else { None };
    let watches_nodes = [NODE_ANNOUNCE, NODE_LEAVE, NODE_STATUS].iter().any(|word| types.contains(word));
    if app.blocks().access(cluster.as_str(), node).await?.is_some() && watches_nodes {
        let detail =
            "nodes cannot subscribe to node events in a cluster with access rules; list peers instead";
        return Err(Problem::new(ProblemCode::AccessDenied, detail));
    }
    if app.raft_group.leaderless_since.is_some() {
        return Err(Problem::new(ProblemCode::NotLeading, "no leader is currently available"));
    }
    let upgrade = match upgrade {
        Ok(upgrade) => upgrade,
        Err(error) => return Ok(NoUpgrade(error.body_text()).into_response()),
    };
    let permit = if types.is_empty() {
        let full = |_| Problem::new(ProblemCode::Overloaded, "too many open WebSocket connections");
        Arc::clone(&app.addons.blocks.unsubscribed.0).try_acquire_owned().map_err(full)?
    } else {
        app.access.streams.permit()?
    };
    let subscription = subscription::subscribe(&app, &cluster, &types);
    let (source, bucket) = (source.ip(), TokenBucket::new(MESSAGE_BURST, MESSAGE_INTERVAL));
    let connection = Connection {
        app: app.clone(),
        cluster,
        node,
        watches_nodes,
        source,
        subscription,
        bucket,
        _permit: permit,
    };
    Ok(frames::upgrade(upgrade, &app, MAX_MESSAGE_BYTES, |socket| connection.serve(right, socket)))
}

/// A WebSocket of a node or a program.
struct Connection {
    app: App,
    cluster: ClusterName,
    /// `None` for a caller with a token.
    node: Option<NodeId>,
    watches_nodes: bool,
    source: IpAddr,
    subscription: Subscription,
    bucket: TokenBucket,
    _permit: OwnedSemaphorePermit,
}

impl Connection {
    async fn serve(mut self, right: Right, mut socket: WebSocket) {
        let app = self.app.clone();
        let cluster = self.cluster.clone();
        let Self { node, watches_nodes, .. } = self;
        let denied = async {
            let holds = |access: Option<Access>| {
                access.is_none_or(|access| !watches_nodes && access.allows(Action::Blocks))
            };
            match node {
                Some(node) => app.service.addon_access_ended(cluster.as_str(), node, holds).await,
                None => std::future::pending().await,
            }
        };
        let steps = async {
            loop {
                if let Err(end) = self.step(&mut socket).await {
                    break end;
                }
            }
        };
        let end = tokio::select! {
            biased;
            () = denied => frames::REVOKED,
            end = right.limit(app.clone(), steps) => end.unwrap_or(frames::REVOKED),
        };
        frames::close(socket, end).await;
    }

    /// Sends one subscribed message, or answers one incoming message. Nothing is read meanwhile.
    async fn step(&mut self, socket: &mut WebSocket) -> Result<(), End> {
        let message = tokio::select! {
            () = self.app.lifecycle.shutdown.cancelled() => return Err(frames::STOPPING),
            Some(message) = self.subscription.next() => return send(socket, message).await,
            message = socket.recv() => message,
        };
        if let Some(text) = text_of(message)?
            && let Some(answer) = incoming::answer(&self.app, &self.cluster, self.source, &text).await
        {
            send(socket, answer).await?;
        }
        tokio::time::sleep(self.bucket.delay(Instant::now())).await;
        Ok(())
    }
}

/// The text of a message; `None` for WebSocket control frames.
fn text_of(message: Option<Result<Frame, axum::Error>>) -> Result<Option<Utf8Bytes>, End> {
    match message {
        Some(Ok(Frame::Text(text))) => Ok(Some(text)),
        // Answered by the library.
        Some(Ok(Frame::Ping(_) | Frame::Pong(_))) => Ok(None),
        Some(Ok(Frame::Binary(_))) => {
            Err(End::Close(close_code::UNSUPPORTED, "binary messages are not supported"))
        }
        Some(Err(error)) if is_too_long(&error) => {
            Err(End::Close(close_code::SIZE, "message is too large (limit 64 KiB)"))
        }
        Some(Ok(Frame::Close(_)) | Err(_)) | None => Err(End::Gone),
    }
}

/// A message from the server.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Message<'a, T> {
    r#type: &'static str,
    data: T,
    timestamp: i64,
    sender: &'static str,
    /// In an answer: the signature of the answered message, if that has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    answer_to: Option<Option<&'a str>>,
}

fn text<T: Serialize>(r#type: &'static str, data: T, answer_to: Option<Option<&str>>) -> Bytes {
    let message = Message { r#type, data, timestamp: UnixMs::now().0, sender: "server", answer_to };
    #[allow(clippy::expect_used, reason = "the type contains only plain fields and maps with string keys")]
    serde_json::to_vec(&message).expect("serialization cannot fail").into()
}
