//! REST: a cluster's nodes as a storage network needs them, with presence, addresses and counters.
//!
//! Nodes without the SDK announce themselves here.

use std::net::SocketAddr;
use std::time::Instant;

use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::http::header::ORIGIN;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use meetpoint_proto::NodeId;
use meetpoint_proto::directory::{Announcement, NodeMetrics};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::node_message::{NodeMessage, VerifiedMessage};
use super::path_alias::ClusterPath;
use super::signed::Caller;
use crate::addons::blocks::service::{MessageOrigin, Peer};
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Denied, PageQuery, Path, Query};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// The result of an announcement.
#[derive(Serialize, ToSchema)]
pub(super) struct AnnouncedView {
    /// When the announcement expires and the node is considered offline, in milliseconds since the
    /// Unix epoch. Repeat the announcement before then. An interval of 30 seconds is sufficient.
    until: i64,
}

/// A registered node.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct PeerView {
    /// The node ID.
    node_id: String,
    /// The node name.
    #[schema(example = "alice")]
    name: String,
    /// Either `present` (online) or `absent` (offline).
    #[schema(example = "present")]
    status: &'static str,
    /// Whether the node has an open control connection. If it does, other nodes can connect to it
    /// using the SDK.
    connected: bool,
    /// When the node was last seen, in milliseconds since the Unix epoch.
    last_seen: i64,
    /// The addresses announced by the node, in `host:port` format.
    addresses: Vec<String>,
    /// The region announced by the node.
    #[schema(example = "eu-west")]
    region: Option<String>,
    /// The node's software version.
    version: String,
    /// The capabilities announced by the node.
    capabilities: Vec<String>,
    /// The number of blocks that the block directory lists for the node.
    blocks: u64,
    /// The metrics reported by the node.
    metrics: Option<MetricsView>,
}

/// Metrics reported by a node, counted since it started.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct MetricsView {
    /// The node's uptime in milliseconds.
    uptime_ms: u64,
    /// The number of peers that the node is connected to.
    peers: u64,
    /// The amount of block data received, in bytes.
    bytes_in: u64,
    /// The amount of block data sent, in bytes.
    bytes_out: u64,
    /// The number of completed storage operations.
    operations_done: u64,
    /// The number of failed storage operations.
    operations_failed: u64,
}

/// A page of nodes.
#[derive(Serialize, ToSchema)]
pub(super) struct PeerPage {
    /// The nodes, sorted by ID.
    items: Vec<PeerView>,
    /// The cursor to use as `after` to fetch the next page, or `null` on the last page.
    next: Option<String>,
}

impl From<NodeMetrics> for MetricsView {
    fn from(metrics: NodeMetrics) -> Self {
        let NodeMetrics { uptime_ms, peers, bytes_in, bytes_out, operations_done, operations_failed } =
            metrics;
        Self { uptime_ms, peers, bytes_in, bytes_out, operations_done, operations_failed }
    }
}

impl From<Peer> for PeerView {
    fn from(peer: Peer) -> Self {
        let Announcement { addresses, region, version, capabilities, metrics, .. } = peer.said;
        Self {
            node_id: peer.node.to_string(),
            name: peer.name.to_string(),
            status: if peer.is_present { "present" } else { "absent" },
            connected: peer.is_connected,
            last_seen: peer.seen.0,
            addresses,
            region,
            version: version.unwrap_or_default(),
            capabilities,
            blocks: peer.blocks,
            metrics: metrics.map(MetricsView::from),
        }
    }
}

impl VerifiedMessage {
    fn origin(&self, source: SocketAddr) -> MessageOrigin {
        let at_ms = self.operator.is_none().then_some(self.at_ms);
        MessageOrigin { node: self.node, operator: self.operator, source: source.ip(), at_ms }
    }
}

/// Announce that a node is online
///
/// This operation is for nodes that have no control connection. The node is considered online for
/// the next 90 seconds, and is listed as a holder of its blocks during that time.
///
/// An unregistered node can join the cluster by including a `join` object in `data`. The object
/// contains the requested node name and a voucher, which is defined by the protocol specification
/// in the Meetpoint manual. No voucher is required if the request uses the admin token.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/peers/announce", tag = "blocks", operation_id = "announce_peer", security((), ("admin" = [])),
    request_body(content = NodeMessage, description = "A message signed by the node, with the payload `{\"type\": \"node:announce\", \"data\": \
        {...}}`. With the admin token, no signature is needed: send `nodeId` and `data` directly. All fields of \
        `data` are optional: `addresses` (up to 8, in `host:port` format), `region`, `version`, \
        `capabilities` (up to 16 names), `metrics` (in the same format as in the peer list) and \
        `join`.", example = json!({"nodeId": "3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa", "data": {"addresses": ["203.0.113.7:9000"], "region": "eu-west", "join": {"name": "store-1"}}})),
    responses((status = OK, body = AnnouncedView, description = "The node is marked as online"))
)]
pub(super) async fn announce(
    admin: Result<Admin, Denied>,
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(ClusterPath { cluster }): Path<ClusterPath>,
    headers: HeaderMap,
    Body(body): Body<NodeMessage>,
) -> Result<Json<AnnouncedView>, Response> {
    let mut sent = body.verify(admin, &cluster, &[("type", "node:announce")])?;
    let data = sent.message["data"].take();
    let said = Announcement::deserialize(data)
        .map_err(|error| Problem::new(ProblemCode::Invalid, format!("data: {error}")).into_response())?;
    if said.join.is_some() && sent.operator.is_none() {
        app.access.unauthenticated.pass(Instant::now(), source.ip())?;
        check_origin(&app, &cluster, &headers).map_err(IntoResponse::into_response)?;
    }
    let (origin, work) = (sent.origin(source), app.clone());
    let change = async move { work.blocks().announce(&cluster, origin, UnixMs::now(), said).await };
    let until = app.finish(change).await.map_err(IntoResponse::into_response)?;
    Ok(Json(AnnouncedView { until: until.0 }))
}

/// Applies the cluster's allowed origins to a join. This endpoint does not support CORS, but a
/// website could still reach it using DNS rebinding.
fn check_origin(app: &App, cluster: &str, headers: &HeaderMap) -> Result<(), Problem> {
    let Some(origin) = headers.get(ORIGIN) else { return Ok(()) };
    let origin = origin.to_str().unwrap_or("null");
    if app.service.cluster(cluster)?.origins().any(|allowed| allowed.matches(origin)) {
        return Ok(());
    }

    let detail = format!("the origin {origin} is not allowed; add it with `meetpoint origins add`");
    Err(Problem::new(ProblemCode::AccessDenied, detail))
}

/// Mark an announced node as offline
///
/// The node immediately stops being listed as a holder of its blocks. If the node has a control
/// connection, that connection stays open.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/peers/disconnect", tag = "blocks", operation_id = "disconnect_peer", security((), ("admin" = [])),
    request_body(content = NodeMessage, description = "A message signed by the node, with the payload `{\"type\": \"node:leave\"}`. With the admin \
        token, no signature is needed: send `nodeId` directly.", example = json!({"nodeId": "3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa"})),
    responses((status = NO_CONTENT, description = "The node's announcement was withdrawn"))
)]
pub(super) async fn disconnect(
    admin: Result<Admin, Denied>,
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(ClusterPath { cluster }): Path<ClusterPath>,
    Body(body): Body<NodeMessage>,
) -> Result<StatusCode, Response> {
    let sent = body.verify(admin, &cluster, &[("type", "node:leave")])?;
    let left = app.blocks().depart(&cluster, sent.origin(source), UnixMs::now()).await;
    left.map_err(|error| Problem::from(error).into_response())?;
    Ok(StatusCode::NO_CONTENT)
}

/// List the online and offline nodes of a cluster
///
/// If this server is not the cluster's home server, it lists only the nodes that are connected to
/// it.
///
/// A node can authenticate by signing the request, as described for
/// `GET /v1/clusters/{cluster}/blocks/{block}`.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/peers", tag = "blocks", operation_id = "list_peers", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses((status = OK, body = PeerPage, description = "A page of nodes"))
)]
pub(super) async fn list(
    Caller(caller): Caller,
    State(app): State<App>,
    Path(ClusterPath { cluster }): Path<ClusterPath>,
    Query(page): Query<PageQuery<NodeId>>,
) -> Result<Json<PeerPage>, Problem> {
    let (after, limit) = page.parse::<NodeId>()?;
    let Page { items, next } = app.blocks().peers(&cluster, caller, UnixMs::now(), after, limit).await?;
    Ok(Json(PeerPage { items: items.into_iter().map(PeerView::from).collect(), next }))
}
