//! REST: registered nodes, with the broker's view of those that are present.

pub(crate) mod attributes;
pub(crate) mod leases;
pub(crate) mod members;
pub(crate) mod paths;
pub(crate) mod pending;
mod query;
pub(crate) mod refusals;
pub(crate) mod revocations;

use std::collections::BTreeMap;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_broker::{Broker, PresenceView, RefusedView};
use meetpoint_proto::wire::Offer;
use meetpoint_proto::{ClusterName, Filtering, Mapping, NodeId, NodeName, Reachability};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::store::attestations::Attestation;
use crate::store::nodes::NodeRow;
use crate::util::clock::UnixMs;
use crate::util::page::Page;
use attributes::Tag;
use refusals::Refusal;

use query::{AwayQuery, ListQuery, SearchQuery};

/// A registered node.
#[derive(Serialize, ToSchema)]
pub(crate) struct NodeView {
    /// The node's public key, in base32.
    id: String,
    /// The name, which is unique in the cluster.
    #[schema(example = "alice")]
    name: String,
    /// The user to whom the node belongs, by its pass, its join token or the operator.
    owner: Option<String>,
    /// The node's tags, from the same source.
    tags: Vec<String>,
    /// The name of the issuer by whose pass the node has joined.
    issuer: Option<String>,
    /// When that pass ends.
    pass_expires_unix_ms: Option<u64>,
    /// Whether the registry forgets the node when it leaves.
    ephemeral: bool,
    /// Whether the operator can rename the node.
    renamable: bool,
    /// The network type that the node declares: `PUBLIC` or `PRIVATE`.
    declared: Option<&'static str>,
    /// How peers outside the node's private network reach it now: `private_only`, `hole_punching`, `relay_only` or `public`. `null` if
    /// the node is not connected, or not classified yet.
    #[schema(example = "hole_punching")]
    reachability: Option<&'static str>,
    /// The node's public address, if it is connected and one is known.
    #[schema(example = "20.0.0.7:40001")]
    public_address: Option<String>,
    /// The node's class at its last classification.
    #[schema(example = "Private")]
    class: Option<&'static str>,
    /// The evidence for the class: `declared`, `observed` or `proven`.
    evidence: Option<&'static str>,
    /// The node's observed address at that time.
    #[schema(example = "20.0.0.7:40001")]
    observed: Option<String>,
    /// The node's software version.
    version: String,
    /// The operating system, if the node reports it.
    #[schema(example = "linux")]
    system: Option<String>,
    /// The capabilities that the node declares.
    capabilities: Vec<String>,
    /// The datacenter that the node declares.
    #[schema(example = "fra1")]
    datacenter: Option<String>,
    /// The rack that the node declares.
    rack: Option<String>,
    /// Further key-value pairs that the node declares.
    metadata: BTreeMap<String, String>,
    /// When the node's resume token expires, which only servers of earlier releases ask for. `null` if the operator has ended the
    /// node's session, so that it needs a join token or a cluster secret to come back.
    session_expires_unix_ms: Option<i64>,
    /// The id of the join token with which the node joined. `null` if it joined by another right, or has not shown a token since the
    /// server began to record that.
    join_token: Option<String>,
    /// When the node first joined.
    first_seen_unix_ms: i64,
    /// When the node last joined or left. While it is present, this is renewed within two hours.
    last_seen_unix_ms: i64,
    /// The node's presence, if it is connected.
    presence: Option<Presence>,
    /// The time of the node's last announcement, if it is present by announcing itself, without a connection.
    announced_unix_ms: Option<i64>,
    /// The last refusal, if the node was refused and is not present.
    refused: Option<Refusal>,
}

/// The broker's view of a node.
struct NodeActivity {
    connected: Option<PresenceView>,
    /// The time of the node's last announcement, if it is not connected.
    announced: Option<Instant>,
    /// The last refusal, if the node was refused and is not present.
    refused: Option<RefusedView>,
}

impl NodeActivity {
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
pub(crate) struct Presence {
    /// The presence's id.
    session: String,
    /// The source address of the control connection.
    #[schema(example = "20.0.0.7:51234")]
    source: String,
    /// The node's observed addresses, newest first.
    observed: Vec<String>,
    /// The mapping behavior (RFC 4787) of the node's NAT, as the node has measured it.
    mapping: Option<&'static str>,
    /// The filtering behavior (RFC 4787) of the node's NAT, as the node has measured it.
    filtering: Option<&'static str>,
    /// The longest silence, in seconds, after which the node's NAT still had the mapping.
    nat_lifetime_s: Option<u32>,
    /// Whether there is another NAT behind the node's router, as the node has measured it.
    double_nat: Option<bool>,
    /// The number of NATs between the node and the internet, as the node has measured it.
    nat_depth: Option<Depth>,
    /// Whether the node reports that its UDP does not reach this server.
    udp_blocked: bool,
    /// Whether the control channel uses HTTP long polling, because no WebSocket passes.
    long_polling: bool,
    /// The control channel's smoothed round trip.
    rtt_ms: Option<f64>,
    /// The offers that the node declares, for example by `meetpoint up --offer`: at most 64.
    offers: Vec<OfferView>,
    /// Since when the node is present.
    since_unix_ms: i64,
}

/// Something that other nodes can use at a node.
#[derive(Serialize, ToSchema)]
pub(crate) struct OfferView {
    /// The offer's name.
    #[schema(example = "ssh")]
    name: String,
    /// The names of the nodes that use the offer now: at most 128 over all offers of a node.
    used_by: Vec<String>,
}

impl From<&Offer> for OfferView {
    fn from(Offer { name, used_by }: &Offer) -> Self {
        Self { name: name.clone(), used_by: used_by.clone() }
    }
}

/// The number of NATs between a node and the internet.
#[derive(Serialize, ToSchema)]
pub(crate) struct Depth {
    /// The upper bound.
    #[schema(minimum = 1, maximum = 255)]
    at_most: u8,
    /// Proven by a router that answers from the public address; otherwise concluded from the routers with private addresses.
    proven: bool,
}

/// A page of nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct NodePage {
    /// Ordered by id.
    items: Vec<NodeView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

impl NodeView {
    fn new(
        row: NodeRow,
        Attestation { attributes, pass }: Attestation,
        activity: NodeActivity,
        now: UnixMs,
    ) -> Self {
        let reachability = activity.connected.as_ref().and_then(|presence| presence.reachability);
        let (version, system) = row.version.split_once("+os.").unzip();
        Self {
            id: row.id.to_string(),
            name: row.name.to_string(),
            owner: attributes.owner,
            tags: attributes.tags,
            pass_expires_unix_ms: pass.as_ref().map(|pass| pass.terms.until_unix_s.saturating_mul(1000)),
            issuer: pass.map(|pass| pass.issuer),
            ephemeral: row.ephemeral,
            renamable: row.renamable,
            declared: row.declared.map(meetpoint_proto::NetworkType::as_str),
            reachability: reachability.map(Reachability::as_str),
            public_address: reachability.and_then(Reachability::public_address).map(|addr| addr.to_string()),
            class: row.class.map(meetpoint_proto::NetworkClass::as_str),
            evidence: row.evidence.map(meetpoint_proto::Evidence::as_str),
            observed: row.observed.map(|addr| addr.to_string()),
            version: version.unwrap_or(&row.version).to_owned(),
            system: system.map(str::to_owned),
            capabilities: row.profile.capabilities,
            datacenter: row.profile.datacenter,
            rack: row.profile.rack,
            metadata: row.profile.metadata,
            session_expires_unix_ms: row.session_expires_ms,
            join_token: row.token.map(|token| token.to_string()),
            first_seen_unix_ms: row.first_seen_ms,
            last_seen_unix_ms: row.last_seen_ms,
            presence: activity.connected.map(|session| Presence::new(&session, now)),
            announced_unix_ms: activity.announced.map(|at| now.minus(at.elapsed()).0),
            refused: activity.refused.map(|refused| Refusal::new(&refused, now)),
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
            long_polling: view.polls,
            rtt_ms: view.rtt.map(|rtt| rtt.as_secs_f64() * 1000.0),
            offers: view.offers.iter().map(OfferView::from).collect(),
            since_unix_ms: now.minus(view.since.elapsed()).0,
        }
    }
}

/// Lists a cluster's nodes, present or not.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/nodes", tag = "nodes", operation_id = "list_nodes", security(("viewer" = []), ("admin" = [])),
    params(SearchQuery, PageQuery<NodeId>),
    responses(
        (status = OK, body = NodePage, description = "A page of nodes")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(ListQuery { search, limit, after }): Query<ListQuery>,
) -> Result<Json<NodePage>, Problem> {
    let (after, limit) = PageQuery::<NodeId>::new(limit, after).parse::<NodeId>()?;
    let filter = SearchQuery { search };
    let name = app.service.cluster(&cluster)?.name.clone();
    let Page { items: rows, next } = match filter.search {
        Some(text) => app.service.search_nodes(&cluster, &text, after, limit).await?,
        None => app.service.nodes(&cluster, after, limit).await?,
    };
    let ids: Vec<NodeId> = rows.iter().map(|row| row.id).collect();
    let keys: Vec<&[u8]> = rows.iter().map(|row| row.id.as_bytes().as_slice()).collect();
    let attestations = app.service.attestations(&cluster, &keys).await?;
    let look_up = move |broker: &Broker| -> Vec<NodeActivity> {
        ids.iter().map(|id| NodeActivity::of(broker, &name, id)).collect()
    };
    let activities = app.broker.query(look_up).await?;
    let now = UnixMs::now();
    let items = rows.into_iter().zip(activities).map(|(row, activity)| {
        let attestation = attestations.of(row.id.as_bytes()).unwrap_or_default();
        NodeView::new(row, attestation, activity, now)
    });
    Ok(Json(NodePage { items: items.collect(), next }))
}

/// The result of a removal.
#[derive(Serialize, ToSchema)]
pub(crate) struct RemovedNodes {
    /// How many nodes were removed.
    #[schema(example = 2)]
    pub(crate) removed: u64,
}

/// Forgets nodes that have been absent for long.
///
/// This makes room for new ones. They are not locked out: like new nodes, they can join with a join token or a cluster secret.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes", tag = "nodes", operation_id = "forget_nodes", security(("admin" = [])),
    params(AwayQuery),
    responses(
        (status = OK, body = RemovedNodes, description = "Forgotten")
    )
)]
pub(crate) async fn forget(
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
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<Json<NodeView>, Problem> {
    view(&app, &cluster, &id).await
}

async fn view(app: &App, cluster: &str, id: &str) -> Result<Json<NodeView>, Problem> {
    let name = app.service.cluster(cluster)?.name.clone();
    let id = parse_id(id)?;
    let row = app.service.node(cluster, &id).await?;
    let activity = app.broker.query(move |broker| NodeActivity::of(broker, &name, &id)).await?;
    let attestation = app.service.attestation(cluster, id.as_bytes()).await?;
    Ok(Json(NodeView::new(row, attestation, activity, UnixMs::now())))
}

/// Changes to a node.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeChange {
    /// The new name.
    #[schema(min_length = 1, max_length = 63, pattern = "^[A-Za-z0-9][A-Za-z0-9._-]*$", example = "work")]
    name: String,
}

/// Renames a node.
///
/// The name stays with its key, whatever name it is started with. A present node joins anew; its connections go on.
#[utoipa::path(
    patch, path = "/v1/clusters/{cluster}/nodes/{id}", tag = "nodes", operation_id = "rename_node", security(("admin" = [])),
    request_body = NodeChange,
    responses(
        (status = OK, body = NodeView, description = "The node")
    )
)]
pub(crate) async fn rename(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
    Body(body): Body<NodeChange>,
) -> Result<Json<NodeView>, Problem> {
    let invalid = |why: String| Problem::new(ProblemCode::Invalid, format!("name: {why}"));
    let name = body.name.parse::<NodeName>().map_err(|error| invalid(error.to_string()))?;
    if body.name.parse::<NodeId>().is_ok() {
        return Err(invalid(
            "it has the form of a node's id, so nobody could reach the node by it".to_owned(),
        ));
    }
    app.service.rename_node(UnixMs::now(), &actor, &cluster, parse_id(&id)?, name).await?;
    view(&app, &cluster, &id).await
}

/// A node's owner and tags. What is absent is removed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeAttributes {
    /// The owner of the node: at most 255 ASCII characters, or 63 of any kind.
    #[schema(pattern = r"^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$", example = "user-42")]
    owner: Option<String>,
    /// The tags of the node.
    #[serde(default)]
    #[schema(max_items = 16)]
    tags: Vec<Tag>,
}

/// Sets a node's owner and tags.
///
/// They apply at once, and to the later commands of an invited machine. Those of a node with a pass can't be set.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/nodes/{id}/attributes", tag = "nodes", operation_id = "set_node_attributes", security(("admin" = [])),
    request_body = NodeAttributes,
    responses(
        (status = OK, body = NodeView, description = "The node")
    )
)]
pub(crate) async fn set_attributes(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
    Body(body): Body<NodeAttributes>,
) -> Result<Json<NodeView>, Problem> {
    let attributes = attributes::parse(body.owner.as_deref(), &body.tags)?;
    app.service.set_attributes(UnixMs::now(), actor, &cluster, parse_id(&id)?, attributes).await?;
    view(&app, &cluster, &id).await
}

/// Removes a node, disconnects it and tells all members.
///
/// The node can't join again until the revocation is lifted.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes/{id}", tag = "nodes", operation_id = "remove_node", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Removed")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.remove_node(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Replaces a machine by a newly invited one.
///
/// The new machine has to have logged in under the node's name. The old one's keys and own join token are revoked, and the new one gets
/// its name and its grant to publish.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/nodes/{id}/replace", tag = "nodes", operation_id = "replace_node", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Replaced")
    )
)]
pub(crate) async fn replace(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.replace_machine(UnixMs::now(), actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Disconnects a node and revokes its resume token.
///
/// The node stays registered, and can come back with a join token or a cluster secret.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes/{id}/session", tag = "nodes", operation_id = "end_node_session", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Ended")
    )
)]
pub(crate) async fn end_session(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.end_session(UnixMs::now(), &actor, &cluster, parse_id(&id)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(crate) fn parse_id(text: &str) -> Result<NodeId, Problem> {
    text.parse().map_err(|error| Problem::new(ProblemCode::BadNodeId, format!("node id: {error}")))
}
