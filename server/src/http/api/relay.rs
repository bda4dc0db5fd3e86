//! Endpoints for listing and deleting TURN allocations across all servers and seeds.

pub(crate) mod credentials;
pub(crate) mod endpoints;
mod ice;
pub(crate) mod limits;
mod query;
pub(crate) mod refusals;
pub(crate) mod secrets;
pub(crate) mod usage;
pub(crate) mod users;

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_broker::seed_relay_id;
use meetpoint_turn::Transport;
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Cursor, PageQuery, Path, Query, Reader};

use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::relay::fleet::{Fault, Listed, Missing, RelayName};
use crate::service::Action;
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// Counters for the traffic relayed in one direction.
#[derive(Serialize, ToSchema)]
pub(crate) struct TrafficView {
    /// The number of datagrams.
    packets: u64,
    /// The number of payload bytes.
    bytes: u64,
}

/// A TURN allocation.
#[derive(Serialize, ToSchema)]
pub(crate) struct SessionView {
    /// The allocation's ID.
    id: String,
    /// The ID of the server or seed that hosts the allocation, as listed by `GET /v1/sites`.
    /// It is `members` for the relay that connects web pages to the members of a private cluster.
    #[schema(example = "seed:paris")]
    relay: String,
    /// The cluster that the seed belongs to. `null` if the allocation is hosted by a server.
    cluster: Option<String>,
    /// The user who owns the allocation.
    user: String,
    /// For a node with an owner, the name that usage and quotas use: `CLUSTER/OWNER`.
    account: Option<String>,
    /// The client's address.
    #[schema(example = "20.0.0.7:40001")]
    client: String,
    /// The transport that the client uses: `udp`, `tcp` or `tls`.
    #[schema(example = "udp")]
    transport: &'static str,
    /// The allocation's relayed addresses.
    relayed: Vec<String>,
    /// The number of seconds until the allocation expires, unless the client refreshes it.
    lifetime_left_s: u64,
    /// Traffic relayed from the client to its peers.
    to_peer: TrafficView,
    /// Traffic relayed from peers to the client.
    to_client: TrafficView,
}

/// A page of allocations.
#[derive(Serialize, ToSchema)]
pub(crate) struct SessionPage {
    /// The allocations, sorted by ID.
    items: Vec<SessionView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
    /// The relays that could not be queried. Their allocations are missing from this page.
    missing: Vec<MissingRelayView>,
}

/// A relay that could not be queried for its allocations.
#[derive(Serialize, ToSchema)]
pub(crate) struct MissingRelayView {
    /// The ID of the server or seed, as listed by `GET /v1/sites`.
    relay: String,
    /// The cluster that the seed belongs to. `null` if the relay is a server.
    cluster: Option<String>,
    /// `silent` if the relay did not respond, or `outdated` if it runs an older build and must be
    /// upgraded.
    #[schema(example = "silent")]
    reason: &'static str,
}

/// As many digits as always fit into a `u128`.
impl Cursor for u128 {
    const PATTERN: Option<&str> = Some("^[0-9]{1,38}$");
}

impl From<[u64; 2]> for TrafficView {
    fn from([packets, bytes]: [u64; 2]) -> Self {
        Self { packets, bytes }
    }
}

impl SessionView {
    fn new(app: &App, Listed { id, relay, session }: Listed) -> Self {
        Self {
            id: id.to_string(),
            relay: relay.id,
            cluster: relay.cluster.as_ref().map(ToString::to_string),
            account: app.service.node_accounts().account_of(&session.user).as_deref().map(str::to_owned),
            user: session.user,
            client: session.client.to_string(),
            transport: match session.transport {
                Transport::Udp => "udp",
                Transport::Tcp => "tcp",
                Transport::Tls => "tls",
            },
            relayed: session.relayed.iter().map(ToString::to_string).collect(),
            lifetime_left_s: session.lifetime_left_s.into(),
            to_peer: session.to_peer.into(),
            to_client: session.to_client.into(),
        }
    }
}

impl From<Missing> for MissingRelayView {
    fn from(Missing { relay, fault }: Missing) -> Self {
        let reason = match fault {
            Fault::Silent => "silent",
            Fault::Outdated => "outdated",
        };
        Self { relay: relay.id, cluster: relay.cluster.as_ref().map(ToString::to_string), reason }
    }
}

impl From<Missing> for Problem {
    fn from(missing: Missing) -> Self {
        let reason = match missing.fault {
            Fault::Silent => "is not responding",
            Fault::Outdated => "is running an older build and must be upgraded",
        };
        Self::new(ProblemCode::RelayUnreachable, format!("relay {} {reason}", missing.relay.id))
    }
}

/// List relay allocations
///
/// Returns the TURN allocations on all servers and seeds. A page that stops partway through a
/// seed's allocations may contain fewer than `limit` entries.
#[utoipa::path(
    get, path = "/v1/relay/sessions", tag = "relay", operation_id = "list_relay_sessions", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<u128>),
    responses(
        (status = OK, body = SessionPage, description = "A page of allocations")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Query(page): Query<PageQuery<u128>>,
) -> Result<Json<SessionPage>, Problem> {
    let (after, limit) = page.parse::<u128>()?;
    any_relay(&app)?;
    let (Page { items, next }, missing) = app.service.fleet().sessions(after, limit).await;
    let missing = missing.into_iter().chain(unlinked_seeds(&app)).map(MissingRelayView::from).collect();
    let items = items.into_iter().map(|listed| SessionView::new(&app, listed)).collect();
    Ok(Json(SessionPage { items, next, missing }))
}

/// Delete a relay allocation
///
/// The client can create a new allocation as long as its credentials are valid.
#[utoipa::path(
    delete, path = "/v1/relay/sessions/{id}", tag = "relay", operation_id = "end_relay_session", security(("admin" = [])),
    params(("id" = String, Path, description = "The allocation's ID")),
    responses(
        (status = NO_CONTENT, description = "The allocation was deleted")
    )
)]
pub(crate) async fn end(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    any_relay(&app)?;
    let unknown = || Problem::new(ProblemCode::UnknownRelaySession, "allocation not found");
    let id: u128 = id.parse().map_err(|_| unknown())?;
    let Some(listed) = app.service.fleet().session(id).await? else {
        let seed = unlinked_seeds(&app).into_iter().find(|seed| seed.relay.has_session(id));
        return Err(seed.map_or_else(unknown, Problem::from));
    };
    let service = Arc::clone(&app.service);
    let end = async move {
        // The audit entry is written first: an entry for an allocation that expires meanwhile does less harm than a deletion without an
        // entry.
        let Listed { relay, session, .. } = &listed;
        let detail = json!({ "user": session.user, "client": session.client.to_string(), "relay": relay.id });
        service.note(UnixMs::now(), actor, Action::RelaySessionEnd, id.to_string(), detail).await?;
        service.fleet().end_session(listed).await.map_err(Problem::from)
    };
    if app.finish(end).await? { Ok(StatusCode::NO_CONTENT) } else { Err(unknown()) }
}

/// Like [`relay`], but also accepts the member relay.
fn any_relay(app: &App) -> Result<(), Problem> {
    if app.links.linker.sites.member_relay.handle().is_some() { Ok(()) } else { relay(app) }
}

/// Fails if neither a server nor a seed relays. A seed without a link may still do so.
fn relay(app: &App) -> Result<(), Problem> {
    let is_on = app.stun.relay().is_some()
        || app.service.fleet().reports().iter().any(|report| !report.site.relay.ips.is_empty())
        || !unlinked_seeds(app).is_empty();
    if is_on {
        Ok(())
    } else {
        Err(Problem::new(ProblemCode::RelayOff, "the relay is not enabled on this server"))
    }
}

/// The enrolled seeds on other machines that have no link now.
fn unlinked_seeds(app: &App) -> Vec<Missing> {
    let mut missing = Vec::new();
    for cluster in app.service.cache().clusters().values() {
        for seed in cluster.seeds.iter().filter(|seed| seed.approved && seed.public_key.is_some()) {
            let relay = RelayName { id: seed_relay_id(&seed.addr.name), cluster: Some(cluster.name.clone()) };
            if app.links.linker.sites.is_remote(seed) && !app.service.fleet().has(&relay) {
                missing.push(Missing { relay, fault: Fault::Silent });
            }
        }
    }
    missing
}
