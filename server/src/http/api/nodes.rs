//! Endpoints for registered nodes. Responses combine registry data with the broker's live state for
//! online nodes.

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
    /// The node's ID, which is its public key in base32.
    id: String,
    /// The node's name, which is unique within the cluster.
    #[schema(example = "alice")]
    name: String,
    /// The user who owns the node. The owner comes from the node's pass (JWT) or join token, or is
    /// set by an operator.
    owner: Option<String>,
    /// The node's tags. They come from the node's pass (JWT) or join token, or are set by an
    /// operator.
    tags: Vec<String>,
    /// The name of the issuer that signed the node's pass (JWT), if the node joined with one.
    issuer: Option<String>,
    /// When the node's pass (JWT) expires, in milliseconds since the Unix epoch.
    pass_expires_unix_ms: Option<u64>,
    /// Whether the node is deleted from the registry when it leaves.
    ephemeral: bool,
    /// Whether an operator can rename the node.
    renamable: bool,
    /// The network type declared by the node: `PUBLIC` or `PRIVATE`.
    declared: Option<&'static str>,
    /// How peers outside the node's private network can currently reach it: `private_only`,
    /// `hole_punching`, `relay_only` or `public`. `null` if the node is not connected or has not
    /// been classified yet.
    #[schema(example = "hole_punching")]
    reachability: Option<&'static str>,
    /// The node's public address. `null` if the node is not connected or the address is unknown.
    #[schema(example = "20.0.0.7:40001")]
    public_address: Option<String>,
    /// The node's network class, as of the last time it was classified.
    #[schema(example = "Private")]
    class: Option<&'static str>,
    /// How the network class was determined: `declared`, `observed` or `proven`.
    evidence: Option<&'static str>,
    /// The node's address as seen by the server, as of the last time the node was classified.
    #[schema(example = "20.0.0.7:40001")]
    observed: Option<String>,
    /// The node's software version.
    version: String,
    /// The node's operating system, if reported.
    #[schema(example = "linux")]
    system: Option<String>,
    /// The capabilities declared by the node.
    capabilities: Vec<String>,
    /// The datacenter declared by the node.
    #[schema(example = "fra1")]
    datacenter: Option<String>,
    /// The rack declared by the node.
    rack: Option<String>,
    /// Additional key-value pairs declared by the node.
    metadata: BTreeMap<String, String>,
    /// When the node's resume token expires, in milliseconds since the Unix epoch. Only servers
    /// running older builds require a resume token.
    ///
    /// `null` if an operator has terminated the node's session. The node then needs a join token or
    /// a cluster secret to reconnect.
    session_expires_unix_ms: Option<i64>,
    /// The ID of the join token that the node joined with. `null` if the node used another kind of
    /// credential, or if it last presented a token before the server started recording this field.
    join_token: Option<String>,
    /// When the node first joined, in milliseconds since the Unix epoch.
    first_seen_unix_ms: i64,
    /// When the node last joined or left, in milliseconds since the Unix epoch. While the node is
    /// online, this is updated at least every two hours.
    last_seen_unix_ms: i64,
    /// The node's current session. `null` if the node is not connected.
    presence: Option<Presence>,
    /// When the node last announced itself, in milliseconds since the Unix epoch. Set only for a
    /// node that stays online by sending announcements instead of keeping a control connection
    /// open.
    announced_unix_ms: Option<i64>,
    /// The most recent rejection, if the node is offline and the server has rejected its attempt to
    /// join.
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

/// A node's session on this server. It starts when the node is admitted and lasts until the node
/// disconnects.
#[derive(Serialize, ToSchema)]
pub(crate) struct Presence {
    /// The session ID.
    session: String,
    /// The source address of the control connection.
    #[schema(example = "20.0.0.7:51234")]
    source: String,
    /// The node's addresses as seen by the server, newest first.
    observed: Vec<String>,
    /// The mapping behavior (RFC 4787) of the node's NAT, as measured by the node.
    mapping: Option<&'static str>,
    /// Whether the mapping is assumed to be endpoint-independent. If so, `mapping` is null.
    mapping_assumed: bool,
    /// The filtering behavior (RFC 4787) of the node's NAT, as measured by the node.
    filtering: Option<&'static str>,
    /// The longest idle period that the node's NAT mapping was observed to survive, in seconds.
    nat_lifetime_s: Option<u32>,
    /// Whether the node detected a second NAT upstream of its router.
    double_nat: Option<bool>,
    /// The number of NATs between the node and the internet, as measured by the node.
    nat_depth: Option<Depth>,
    /// Whether the node reports that it cannot reach this server over UDP.
    udp_blocked: bool,
    /// Whether the control channel has fallen back to HTTP long polling because WebSockets are
    /// blocked.
    long_polling: bool,
    /// Set if the node runs in a web page.
    page: Option<PageView>,
    /// The smoothed round-trip time of the control channel, in milliseconds.
    rtt_ms: Option<f64>,
    /// The services that the node offers, for example with `meetpoint up --offer`. At most 64 are
    /// listed.
    offers: Vec<OfferView>,
    /// When the session started, in milliseconds since the Unix epoch.
    since_unix_ms: i64,
}

/// The details of a node that runs in a web page.
#[derive(Serialize, ToSchema)]
pub(crate) struct PageView {
    /// The origin of the website, or `null` if the WebAssembly module runs outside a browser.
    origin: Option<String>,
}

/// A service that a node offers to other nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct OfferView {
    /// The offer's name.
    #[schema(example = "ssh")]
    name: String,
    /// The names of the nodes that are currently using the offer. At most 128 names are listed
    /// across all of a node's offers.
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
    /// An upper bound on the number of NATs.
    #[schema(minimum = 1, maximum = 255)]
    at_most: u8,
    /// Whether the bound was confirmed by a router that responded from the node's public address.
    /// If `false`, the bound was inferred from the number of routers with private addresses along
    /// the route.
    proven: bool,
}

/// A page of nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct NodePage {
    /// The nodes, sorted by ID.
    items: Vec<NodeView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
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
            mapping_assumed: behavior.is_mapping_assumed(),
            filtering: behavior.filtering.map(Filtering::as_str),
            nat_lifetime_s: behavior.lifetime_s,
            double_nat: behavior.double_nat,
            nat_depth: behavior.depth.map(|depth| Depth { at_most: depth.at_most, proven: depth.proven }),
            udp_blocked: behavior.udp_blocked,
            long_polling: view.polls,
            page: view.is_page.then(|| PageView { origin: view.origin.clone() }),
            rtt_ms: view.rtt.map(|rtt| rtt.as_secs_f64() * 1000.0),
            offers: view.offers.iter().map(OfferView::from).collect(),
            since_unix_ms: now.minus(view.since.elapsed()).0,
        }
    }
}

/// List nodes
///
/// The list includes all registered nodes of the cluster, both online and offline.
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
    Query(ListQuery { search, owner, limit, after }): Query<ListQuery>,
) -> Result<Json<NodePage>, Problem> {
    let (after, limit) = PageQuery::<NodeId>::new(limit, after).parse::<NodeId>()?;
    let filter = SearchQuery { search, owner };
    let name = app.service.cluster(&cluster)?.name.clone();
    let Page { items: rows, next } = match (filter.search.as_deref(), filter.owner.as_deref()) {
        (None, None) => app.service.nodes(&cluster, after, limit).await?,
        (text, owner) => app.service.search_nodes(&cluster, text.unwrap_or(""), owner, after, limit).await?,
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

/// The result of removing multiple nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct RemovedNodes {
    /// The number of nodes that were removed.
    #[schema(example = 2)]
    pub(crate) removed: u64,
}

/// Delete nodes that have been offline for a long time
///
/// Use this to make room for new nodes. The deleted nodes are not revoked, so they can join again
/// with a join token or a cluster secret.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes", tag = "nodes", operation_id = "forget_nodes", security(("admin" = [])),
    params(AwayQuery),
    responses(
        (status = OK, body = RemovedNodes, description = "The matching nodes were deleted")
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

/// Get a node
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

/// A request to rename a node.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeChange {
    /// The node's new name.
    #[schema(min_length = 1, max_length = 63, pattern = "^[A-Za-z0-9][A-Za-z0-9._-]*$", example = "work")]
    name: String,
}

/// Rename a node
///
/// The new name is tied to the node's key and overrides the name that the node is started with. If
/// the node is online, it rejoins under the new name without interrupting its peer connections.
#[utoipa::path(
    patch, path = "/v1/clusters/{cluster}/nodes/{id}", tag = "nodes", operation_id = "rename_node", security(("admin" = [])),
    request_body = NodeChange,
    responses(
        (status = OK, body = NodeView, description = "The renamed node")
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
            "must not look like a node ID; peers would mistake the name for an ID".to_owned(),
        ));
    }
    app.service.rename_node(UnixMs::now(), &actor, &cluster, parse_id(&id)?, name).await?;
    view(&app, &cluster, &id).await
}

/// The owner and tags of a node. In a request, omitted fields are cleared.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeAttributes {
    /// The node's owner. At most 255 characters if all of them are ASCII, and at most 63 otherwise.
    #[schema(pattern = r"^(?:[ -~]{1,255}|[^\u0000-\u001f\u007f-\u009f]{1,63})$", example = "user-42")]
    owner: Option<String>,
    /// The node's tags.
    #[serde(default)]
    #[schema(max_items = 16)]
    tags: Vec<Tag>,
}

/// Get a node's owner and tags
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/nodes/{id}/attributes", tag = "nodes", operation_id = "get_node_attributes", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = NodeAttributes, description = "The node's owner and tags"))
)]
pub(crate) async fn get_attributes(
    _: Reader,
    State(app): State<App>,
    Path((cluster, id)): Path<(String, String)>,
) -> Result<Json<NodeAttributes>, Problem> {
    let Json(node) = view(&app, &cluster, &id).await?;
    Ok(Json(NodeAttributes { owner: node.owner, tags: node.tags.into_iter().map(Tag).collect() }))
}

/// Set a node's owner and tags
///
/// The change takes effect immediately. For an invited machine, it also applies to any commands
/// that are run on that machine later. You cannot change the owner or tags of a node that joined
/// with a pass (JWT).
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/nodes/{id}/attributes", tag = "nodes", operation_id = "set_node_attributes", security(("admin" = [])),
    request_body = NodeAttributes,
    responses(
        (status = OK, body = NodeView, description = "The updated node")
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

/// Remove a node
///
/// The node is revoked and disconnected, and all members of the cluster are notified. The node
/// cannot rejoin until its revocation is lifted.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes/{id}", tag = "nodes", operation_id = "remove_node", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The node was removed")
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

/// Replace a machine with a newly invited one
///
/// The new machine must already have logged in under this node's name. The old machine's keys and
/// join token are revoked, and the new machine takes over its name and its permission to publish.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/nodes/{id}/replace", tag = "nodes", operation_id = "replace_node", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The machine was replaced")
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

/// Terminate a node's session
///
/// The node is disconnected and its resume token is revoked. It remains registered and can
/// reconnect with a join token or a cluster secret.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/nodes/{id}/session", tag = "nodes", operation_id = "end_node_session", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The session was terminated")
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
    text.parse().map_err(|error| Problem::new(ProblemCode::BadNodeId, format!("invalid node ID: {error}")))
}
