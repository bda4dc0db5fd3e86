//! REST: a cluster's nodes as a storage network needs them, with presence, addresses and counters.
//!
//! Nodes without the SDK announce themselves here.

use std::net::SocketAddr;
use std::time::Instant;

use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::http::StatusCode;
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
    /// The time until which the node counts as present, in milliseconds since 1970. Announce it again before then; every 30 seconds is
    /// enough.
    until: i64,
}

/// A registered node.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct PeerView {
    /// The node's id.
    node_id: String,
    /// The node's name.
    #[schema(example = "alice")]
    name: String,
    /// `present` or `absent`.
    #[schema(example = "present")]
    status: &'static str,
    /// Whether the node has a control connection, so that nodes with the SDK can connect to it.
    connected: bool,
    /// When the node was last heard from, in milliseconds since 1970.
    last_seen: i64,
    /// The addresses that the node announces, as `host:port`.
    addresses: Vec<String>,
    /// The region that the node announces.
    #[schema(example = "eu-west")]
    region: Option<String>,
    /// The node's software version.
    version: String,
    /// The capabilities that the node announces.
    capabilities: Vec<String>,
    /// The number of the node's blocks in the directory.
    blocks: u64,
    /// The counters that the node reports.
    metrics: Option<MetricsView>,
}

/// A node's counters since its start.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct MetricsView {
    /// The time since the node's start.
    uptime_ms: u64,
    /// Nodes to which the node is connected.
    peers: u64,
    /// Bytes of blocks that the node has received.
    bytes_in: u64,
    /// Bytes of blocks that the node has sent.
    bytes_out: u64,
    /// Storage operations that the node has done.
    operations_done: u64,
    /// Storage operations that have failed.
    operations_failed: u64,
}

/// A page of nodes.
#[derive(Serialize, ToSchema)]
pub(super) struct PeerPage {
    /// Ordered by id.
    items: Vec<PeerView>,
    /// Give it as `after` for the next page. Absent on the last one.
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

/// Announces a node.
///
/// This makes a node without a control connection present for 90 seconds, during which it is listed as a holder of its blocks. An
/// unregistered node joins by announcing itself: its `data` has `join`, with the name that it wants and a voucher, as docs/reference/protocol.md
/// describes. With the admin token no voucher is needed.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/peers/announce", tag = "blocks", operation_id = "announce_peer", security((), ("admin" = [])),
    request_body(content = NodeMessage, description = "Signed by a node, with the payload `{\"type\": \"node:announce\", \"data\": {...}}`; or with the admin token, and the node named. All members of `data` are optional: `addresses` (8 of `host:port`), `region`, `version`, `capabilities` (16 names), `metrics` (as in the list of peers), `join`", example = json!({"nodeId": "3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa", "data": {"addresses": ["203.0.113.7:9000"], "region": "eu-west", "join": {"name": "store-1"}}})),
    responses((status = OK, body = AnnouncedView, description = "The node is present"))
)]
pub(super) async fn announce(
    admin: Result<Admin, Denied>,
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(ClusterPath { cluster }): Path<ClusterPath>,
    Body(body): Body<NodeMessage>,
) -> Result<Json<AnnouncedView>, Response> {
    let mut sent = body.verify(admin, &cluster, &[("type", "node:announce")])?;
    let data = sent.message["data"].take();
    let said = Announcement::deserialize(data)
        .map_err(|error| Problem::new(ProblemCode::Invalid, format!("data: {error}")).into_response())?;
    if said.join.is_some() && sent.operator.is_none() {
        app.access.unauthenticated.pass(Instant::now(), source.ip())?;
    }
    let (origin, work) = (sent.origin(source), app.clone());
    let change = async move { work.blocks().announce(&cluster, origin, UnixMs::now(), said).await };
    let until = app.finish(change).await.map_err(IntoResponse::into_response)?;
    Ok(Json(AnnouncedView { until: until.0 }))
}

/// Ends the presence of a node that has announced itself.
///
/// The node is at once no longer listed as a holder of its blocks. A control connection stays open.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/peers/disconnect", tag = "blocks", operation_id = "disconnect_peer", security((), ("admin" = [])),
    request_body(content = NodeMessage, description = "Signed by a node, with the payload `{\"type\": \"node:leave\"}`; or with the admin token, and the node named", example = json!({"nodeId": "3l5qpr3rruk74dcs34nfahojpa5calfpay52ntq2vgptymwasesa"})),
    responses((status = NO_CONTENT, description = "The node has left"))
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

/// Lists the nodes of a cluster, present or not.
///
/// A server that is not the cluster's home lists those that are connected to it. A node authenticates as for a block.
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
