//! REST: the relay's allocations.

pub(super) mod credentials;
mod ice;
pub(super) mod limits;
mod query;
pub(super) mod secrets;
pub(super) mod usage;
pub(super) mod users;

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_relay::{AllocationSnapshot, RelayHandle};
use meetpoint_turn::{Traffic, Transport};
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;

use super::App;
use super::extract::{Admin, PageQuery, Path, Query, Reader};

use super::problem::{Problem, ProblemCode};
use crate::clock::UnixMs;
use crate::service::Action;
use crate::util::page::Page;

/// The relayed traffic in one direction.
#[derive(Serialize, ToSchema)]
pub(super) struct TrafficView {
    /// Datagrams.
    packets: u64,
    /// Payload bytes.
    bytes: u64,
}

/// An allocation on the relay.
#[derive(Serialize, ToSchema)]
pub(super) struct SessionView {
    /// The allocation's id.
    id: String,
    /// The allocation's user.
    user: String,
    /// The client's address.
    #[schema(example = "20.0.0.7:40001")]
    client: String,
    /// The client's transport: `udp`, `tcp` or `tls`.
    #[schema(example = "udp")]
    transport: &'static str,
    /// The allocation's relayed addresses.
    relayed: Vec<String>,
    /// Seconds until the allocation expires unless its client refreshes it.
    lifetime_left_s: u64,
    /// From the client to peers.
    to_peer: TrafficView,
    /// From peers to the client.
    to_client: TrafficView,
}

/// A page of allocations.
#[derive(Serialize, ToSchema)]
pub(super) struct SessionPage {
    /// Ordered by id.
    items: Vec<SessionView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

impl From<Traffic> for TrafficView {
    fn from(traffic: Traffic) -> Self {
        Self { packets: traffic.packets, bytes: traffic.bytes }
    }
}

impl From<AllocationSnapshot> for SessionView {
    fn from(allocation: AllocationSnapshot) -> Self {
        Self {
            id: allocation.id.to_string(),
            user: allocation.user,
            client: allocation.client.to_string(),
            transport: match allocation.transport {
                Transport::Udp => "udp",
                Transport::Tcp => "tcp",
                Transport::Tls => "tls",
            },
            relayed: allocation.relayed.iter().map(ToString::to_string).collect(),
            lifetime_left_s: allocation.lifetime_left.as_secs(),
            to_peer: allocation.to_peer.into(),
            to_client: allocation.to_client.into(),
        }
    }
}

/// Lists the allocations.
#[utoipa::path(
    get, path = "/v1/relay/sessions", tag = "relay", operation_id = "list_relay_sessions", security(("viewer" = []), ("admin" = [])),
    params(PageQuery<u64>),
    responses(
        (status = OK, body = SessionPage, description = "A page of allocations")
    )
)]
pub(super) async fn list(
    _: Reader,
    State(app): State<App>,
    Query(page): Query<PageQuery<u64>>,
) -> Result<Json<SessionPage>, Problem> {
    let (after, limit) = page.parse::<u64>()?;
    let rows = relay(&app)?.allocations(after, limit as usize + 1).await.ok_or_else(going_away)?;
    let Page { items, next } = Page::of(rows, limit, |row| row.id.to_string());
    Ok(Json(SessionPage { items: items.into_iter().map(SessionView::from).collect(), next }))
}

/// Deletes an allocation.
///
/// Its client can make another one as long as its credentials are valid.
#[utoipa::path(
    delete, path = "/v1/relay/sessions/{id}", tag = "relay", operation_id = "end_relay_session", security(("admin" = [])),
    params(("id" = String, Path, description = "The allocation's id")),
    responses(
        (status = NO_CONTENT, description = "Ended")
    )
)]
pub(super) async fn end(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    let relay = relay(&app)?;
    let unknown = || Problem::new(ProblemCode::UnknownRelaySession, "there is no such allocation");
    let id: u64 = id.parse().map_err(|_| unknown())?;
    let found = relay.allocations(id.checked_sub(1), 1).await.ok_or_else(going_away)?;
    let allocation = found.into_iter().find(|allocation| allocation.id == id).ok_or_else(unknown)?;
    let (service, relay) = (Arc::clone(&app.service), relay.clone());
    let end = async move {
        // The audit entry is written first: an entry for an allocation that expires meanwhile does less harm than a deletion without an
        // entry.
        let detail = json!({ "user": allocation.user, "client": allocation.client.to_string() });
        service.note(UnixMs::now(), actor, Action::RelaySessionEnd, id.to_string(), detail).await?;
        relay.end(id).await.ok_or_else(going_away)
    };
    if app.finish(end).await? { Ok(StatusCode::NO_CONTENT) } else { Err(unknown()) }
}

fn relay(app: &App) -> Result<&RelayHandle, Problem> {
    let off = || Problem::new(ProblemCode::RelayOff, "this server does not relay");
    app.stun.relay().ok_or_else(off)
}

fn going_away() -> Problem {
    Problem::new(ProblemCode::Overloaded, "the server is going away")
}
