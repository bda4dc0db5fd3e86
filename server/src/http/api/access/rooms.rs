//! Endpoints for listing rooms, removing their members and closing them.

mod query;

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use meetpoint_proto::wire::RoomMember;
use serde::Serialize;
use utoipa::ToSchema;

use self::query::{NameQuery, ReasonQuery};
use crate::http::App;
use crate::http::api::nodes::parse_id;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// A room that has at least one member.
#[derive(Serialize, ToSchema)]
pub(crate) struct RoomSummary {
    /// The room's name.
    name: String,
    /// The number of nodes in the room.
    member_count: usize,
}

/// A page of rooms.
#[derive(Serialize, ToSchema)]
pub(crate) struct RoomPage {
    /// The rooms, sorted by name.
    items: Vec<RoomSummary>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

/// A room and its members.
#[derive(Serialize, ToSchema)]
pub(crate) struct RoomView {
    /// The room's name.
    name: String,
    /// The nodes that are currently in the room.
    members: Vec<RoomMemberView>,
}

/// A node in a room.
#[derive(Serialize, ToSchema)]
pub(crate) struct RoomMemberView {
    /// The node's ID.
    id: String,
    /// The node's name.
    name: String,
    /// The user who owns the node, if any.
    owner: Option<String>,
    /// The node's tags.
    tags: Vec<String>,
    /// The metadata that the node provided for this room. The server does not verify it.
    metadata: BTreeMap<String, String>,
}

impl From<RoomMember> for RoomMemberView {
    fn from(RoomMember { id, name, attributes, metadata, .. }: RoomMember) -> Self {
        Self { id: id.to_string(), name, owner: attributes.owner, tags: attributes.tags, metadata }
    }
}

/// The result of removing a member or closing a room.
#[derive(Serialize, ToSchema)]
pub(crate) struct RoomRemoval {
    /// The number of members that were removed. Earlier passes are blocked even if this is 0.
    removed: usize,
}

/// List rooms
///
/// Only rooms that have members are listed. For up to 40 seconds after a restart or failover, the
/// request fails with `rooms_recovering`.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/rooms", tag = "access", operation_id = "list_rooms",
    security(("viewer" = []), ("admin" = [])),
    params(PageQuery<String>),
    responses((status = OK, body = RoomPage, description = "A page of rooms"))
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery<String>>,
) -> Result<Json<RoomPage>, Problem> {
    let (after, limit) = page.parse::<String>()?;
    require_complete(&app, &cluster).await?;
    let Page { items, next } = app.service.rooms(&cluster, after.unwrap_or_default(), limit).await?;

    let items = items.into_iter().map(|(name, member_count)| RoomSummary { name, member_count }).collect();
    Ok(Json(RoomPage { items, next }))
}

/// Get a room's members
///
/// Rooms do not have to be created, so an unused name returns an empty list of members. For up to
/// 40 seconds after a restart or failover, the request fails with `rooms_recovering`.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/rooms/{room}", tag = "access", operation_id = "get_room",
    security(("viewer" = []), ("admin" = [])),
    params(NameQuery),
    responses((status = OK, body = RoomView, description = "The room"))
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, room)): Path<(String, String)>,
    Query(name): Query<NameQuery>,
) -> Result<Json<RoomView>, Problem> {
    let name = name.resolve(room)?;
    require_complete(&app, &cluster).await?;
    let members = app.service.room_members(&cluster, name.clone()).await?;

    Ok(Json(RoomView { name, members: members.into_iter().map(Into::into).collect() }))
}

/// Close a room
///
/// Removes all members, which receive the error `room_closed`. Passes (JWTs) that were issued
/// earlier can no longer be used to enter the room.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/rooms/{room}", tag = "access",
    operation_id = "close_room", security(("admin" = [])),
    params(NameQuery, ReasonQuery),
    responses((status = OK, body = RoomRemoval, description = "The room was closed"))
)]
pub(crate) async fn close(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, room)): Path<(String, String)>,
    Query(name): Query<NameQuery>,
    Query(reason): Query<ReasonQuery>,
) -> Result<Json<RoomRemoval>, Problem> {
    let room = name.resolve(room)?;
    let reason = reason.parse()?;

    let removed = app.service.remove_from_room(UnixMs::now(), actor, &cluster, &room, None, reason).await?;
    Ok(Json(RoomRemoval { removed }))
}

/// Remove a member from a room
///
/// The node receives the error `removed_from_room`, and cannot return with a pass (JWT) that was
/// issued earlier. This also works if the node is offline or has not entered the room yet.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/rooms/{room}/members/{id}", tag = "access",
    operation_id = "remove_room_member", security(("admin" = [])),
    params(NameQuery, ReasonQuery),
    responses((status = OK, body = RoomRemoval, description = "The node is no longer in the room"))
)]
pub(crate) async fn remove_member(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, room, id)): Path<(String, String, String)>,
    Query(name): Query<NameQuery>,
    Query(reason): Query<ReasonQuery>,
) -> Result<Json<RoomRemoval>, Problem> {
    let room = name.resolve(room)?;
    let node = Some(parse_id(&id)?);
    let reason = reason.parse()?;

    let removed = app.service.remove_from_room(UnixMs::now(), actor, &cluster, &room, node, reason).await?;
    Ok(Json(RoomRemoval { removed }))
}

/// Fails while members may be missing, so that a backend does not mistake a live room for empty.
async fn require_complete(app: &App, cluster: &str) -> Result<(), Problem> {
    if app.service.is_leaderless() {
        let detail = "rooms cannot be listed without a leader, because members may be on other servers";
        return Err(Problem::new(ProblemCode::NotLeading, detail));
    }
    let Some(wait) = app.service.rooms_incomplete_for(cluster).await? else { return Ok(()) };

    let detail = format!(
        "rooms cannot be listed for up to {} s, because members may still be returning after a restart \
         or failover",
        wait.as_millis().div_ceil(1000)
    );
    Err(Problem::new(ProblemCode::RoomsRecovering, detail))
}
