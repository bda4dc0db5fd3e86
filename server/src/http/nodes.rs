//! Nodes: the registry's row, and the broker's view of those that are present.

mod query;

use std::collections::BTreeMap;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_broker::{Broker, PresenceView, RefusedView};
use meetpoint_proto::wire::Offer;
use meetpoint_proto::{ClusterName, Filtering, Mapping, NodeId};
use serde::Serialize;
use utoipa::ToSchema;

use super::App;
use super::extract::{Admin, PageQuery, Path, Query, Reader};
use super::problem::{Problem, ProblemCode};
use super::refusals::Refusal;
use crate::clock::UnixMs;
use crate::page::Page;
use crate::store::nodes::NodeRow;

use query::AwayQuery;

/// A registered node.
#[derive(Serialize, ToSchema)]
pub(super) struct NodeView {
    /// Its public key, in base32.
    id: String,
    /// Unique in the cluster.
    #[schema(example = "alice")]
    name: String,
    /// The registry forgets it when it leaves.
    ephemeral: bool,
    /// The network type that it declares: `PUBLIC` or `PRIVATE`.
    declared: Option<&'static str>,
    /// Its class when it was last judged: how it can be reached.
    #[schema(example = "Private")]
    class: Option<&'static str>,
    /// The evidence for the class: `declared`, `observed` or `proven`.
    evidence: Option<&'static str>,
    /// Its observed address at that time.
    #[schema(example = "20.0.0.7:40001")]
    observed: Option<String>,
    /// Its software version.
    version: String,
    /// The capabilities that it declares.
    capabilities: Vec<String>,
    /// The datacenter that it declares.
    #[schema(example = "fra1")]
    datacenter: Option<String>,
    /// The rack that it declares.
    rack: Option<String>,
    /// Further key-value pairs that it declares.
    metadata: BTreeMap<String, String>,
    /// When its resume token ends, which only servers of earlier releases ask for. `null`: the operator has ended its session, so it needs a join token
    /// or a cluster secret to come back.
    session_expires_unix_ms: Option<i64>,
    /// Id of the join token that it came by; `null`: it came by another right, or has not shown a token since the server notes that.
    join_token: Option<String>,
    /// When it first joined.
    first_seen_unix_ms: i64,
    /// When it last joined, was judged, or left.
    last_seen_unix_ms: i64,
    /// Its presence, if it is connected.
    presence: Option<Presence>,
    /// When it last announced itself, if it is present by that, without a connection.
    announced_unix_ms: Option<i64>,
    /// Why it was refused, if it was and is not present.
    refused: Option<Refusal>,
}

/// How a node is present.
struct Stay {
    connected: Option<PresenceView>,
    /// When it last announced itself, if it is not connected.
    announced: Option<Instant>,
    /// Why it was refused, if it is not present.
    refused: Option<RefusedView>,
}

impl Stay {
    fn of(broker: &Broker, cluster: &ClusterName, node: &NodeId) -> Self {
        let connected = broker.presence_of(cluster, node);
        let by_itself = broker.peer(cluster, node).filter(|peer| !peer.is_connected);
        let announced = by_itself.map(|peer| peer.heard);
        let refused = broker.refused(cluster, node).filter(|_| announced.is_none()).cloned();
        Self { connected, announced, refused }
    }
}

/// A node's stay at this server, from its welcome to its disconnect.
#[derive(Serialize, ToSchema)]
pub(super) struct Presence {
    /// The presence's id.
    session: String,
    /// Where its control connection comes from.
    #[schema(example = "20.0.0.7:51234")]
    source: String,
    /// Its observed addresses, newest first.
    observed: Vec<String>,
    /// Its NAT's mapping behavior (RFC 4787), as the node has measured it.
    mapping: Option<&'static str>,
    /// Its NAT's filtering behavior (RFC 4787), as the node has measured it.
    filtering: Option<&'static str>,
    /// The longest silence, in seconds, after which its NAT still had the mapping.
    nat_lifetime_s: Option<u32>,
    /// There is another NAT behind its router, as the node has measured it.
    double_nat: Option<bool>,
    /// The number of NATs between it and the internet, as the node has measured it.
    nat_depth: Option<Depth>,
    /// It reports that no UDP reaches this server.
    udp_blocked: bool,
    /// The control channel's smoothed round trip.
    rtt_ms: Option<f64>,
    /// What other nodes can use at it, as it says, for example by `meetpoint up --offer`: at most 64.
    offers: Vec<OfferView>,
    /// Since when it is present.
    since_unix_ms: i64,
}

/// Something that other nodes can use at a node.
#[derive(Serialize, ToSchema)]
pub(super) struct OfferView {
    /// What it is called.
    #[schema(example = "ssh")]
    name: String,
    /// The names of the nodes that use it now: at most 128 of all offers of a node.
    used_by: Vec<String>,
}

impl From<&Offer> for OfferView {
    fn from(Offer { name, used_by }: &Offer) -> Self {
        Self { name: name.clone(), used_by: used_by.clone() }
    }
}

/// The number of NATs between a node and the internet.
#[derive(Serialize, ToSchema)]
pub(super) struct Depth {
    /// At most so many.
    #[schema(minimum = 1, maximum = 255)]
    at_most: u8,
    /// Proven by a router that answers from the public address; otherwise concluded from the routers with private addresses.
    proven: bool,
}

/// A page of nodes.
#[derive(Serialize, ToSchema)]
pub(super) struct NodePage {
    /// By id.
    items: Vec<NodeView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

impl NodeView {
    fn new(row: NodeRow, stay: Stay, now: UnixMs) -> Self {
        Self {
            id: row.id.to_string(),
            name: row.name.to_string(),
            ephemeral: row.ephemeral,
            declared: row.declared.map(meetpoint_proto::NetworkType::as_str),
            class: row.class.map(meetpoint_proto::NetworkClass::as_str),
            evidence: row.evidence.map(meetpoint_proto::Evidence::as_str),
            observed: row.observed.map(|addr| addr.to_string()),
            version: row.version,
            capabilities: row.profile.capabilities,
            datacenter: row.profile.datacenter,
            rack: row.profile.rack,
            metadata: row.profile.metadata,
            session_expires_unix_ms: row.session_expires_ms,
            join_token: row.token.map(|token| token.to_string()),
            first_seen_unix_ms: row.first_seen_ms,
            last_seen_unix_ms: row.last_seen_ms,
            presence: stay.connected.map(|session| Presence::new(&session, now)),
            announced_unix_ms: stay.announced.map(|at| now.minus(at.elapsed()).0),
            refused: stay.refused.map(|refused| Refusal::new(&refused, now)),
        }
    }
}

impl Presence {
    fn new(view: &PresenceView, now: UnixMs) -> Self {
        let behavior = view.behavior.unwrap_or_default();
        Self {
            session: view.id.to_string(),
            source: view.source.to_string(),
            observed: view.observed.iter().map(ToString::to_string).collect(),
            mapping: behavior.mapping.map(Mapping::as_str),
            filtering: behavior.filtering.map(Filtering::as_str),
            nat_lifetime_s: behavior.lifetime_s,
            double_nat: behavior.double_nat,
            nat_depth: behavior.depth.map(|depth| Depth { at_most: depth.at_most, proven: depth.proven }),
            udp_blocked: behavior.udp_blocked,
            rtt_ms: view.rtt.map(|rtt| rtt.as_secs_f64() * 1000.0),
            offers: view.offers.iter().map(OfferView::from).collect(),
            since_unix_ms: now.minus(view.since.elapsed()).0,
        }
    }
}

/// Lists a cluster's nodes, present or not.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/nodes", tag = "nodes", operation_id = "list_nodes", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<NodeId>),
    responses(
        (status = OK, body = NodePage, description = "A page of nodes")
    )
)]
pub(super) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<NodeId>>,
) -> Result<Json<NodePage>, Problem> {
    let (after, limit) = page.parse::<NodeId>()?;
    let name = app.service.cluster(&cluster)?.name.clone();
    let Page { items: rows, next } = app.service.nodes(&cluster, after, limit).await?;
    let ids: Vec<NodeId> = rows.iter().map(|row| row.id).collect();
    let look_up =
        move |broker: &Broker| -> Vec<Stay> { ids.iter().map(|id| Stay::of(broker, &name, id)).collect() };
    let stays = app.broker.query(look_up).await?;
    let now = UnixMs::now();
    let items = rows.into_iter().zip(stays).map(|(row, stay)| NodeView::new(row, stay, now));
    Ok(Json(NodePage { items: items.collect(), next }))
}

/// What a removal has come to.
#[derive(Serialize, ToSchema)]
pub(super) struct RemovedNodes {
    /// How many nodes were removed.
    #[schema(example = 2)]
    pub(super) removed: u64,
}

/// Forgets the nodes that are away for long, which makes room for new ones. They are not locked out: like new nodes, they can join with a join token
/// or a cluster secret.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes", tag = "nodes", operation_id = "forget_nodes", security(("admin" = [])),
    params(AwayQuery),
    responses(
        (status = OK, body = RemovedNodes, description = "Forgotten")
    )
)]
pub(super) async fn forget(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(AwayQuery { away_days }): Query<AwayQuery>,
) -> Result<Json<RemovedNodes>, Problem> {
    let now = UnixMs::now();
    let since = UnixMs(now.0 - i64::from(away_days.get()) * 24 * 60 * 60 * 1000);
    let removed = app.service.forget_away(now, &actor, &cluster, since).await?;
    Ok(Json(RemovedNodes { removed }))
}

/// Shows a node.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/nodes/{id}", tag = "nodes", operation_id = "get_node", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = NodeView, description = "The node")
    )
)]
pub(super) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<Json<NodeView>, Problem> {
    let name = app.service.cluster(&cluster)?.name.clone();
    let id = parse_id(&id)?;
    let row = app.service.node(&cluster, &id).await?;
    let stay = app.broker.query(move |broker| Stay::of(broker, &name, &id)).await?;
    Ok(Json(NodeView::new(row, stay, UnixMs::now())))
}

/// Removes a node, disconnects it and tells all members. It can't join again until the revocation is lifted.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes/{id}", tag = "nodes", operation_id = "remove_node", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Removed")
    )
)]
pub(super) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.remove_node(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Disconnects a node and revokes its resume token. It stays registered, and can come back with a join token or a cluster secret.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes/{id}/session", tag = "nodes", operation_id = "end_node_session", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Ended")
    )
)]
pub(super) async fn end_session(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.end_session(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) fn parse_id(text: &str) -> Result<NodeId, Problem> {
    text.parse().map_err(|error| Problem::new(ProblemCode::BadNodeId, format!("node id: {error}")))
}
