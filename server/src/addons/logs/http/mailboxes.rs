//! REST: lists and deletes the messages that are kept for members. Only their member can read them.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_logs::MailboxInfo;
use meetpoint_proto::logs::Change;
use serde::Serialize;
use utoipa::ToSchema;

use super::operate;
use crate::http::App;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query, Reader};
use crate::http::middleware::problem::Problem;

/// The messages of one name that are kept for one member.
#[derive(Serialize, ToSchema)]
pub(super) struct MailboxView {
    /// The member's name.
    member: String,
    /// The messages' name.
    name: String,
    /// The messages that wait.
    messages: u64,
    /// Their size, as it counts towards limits.
    bytes: u64,
    /// When the oldest of them was sent, in milliseconds since 1970.
    oldest_unix_ms: Option<u64>,
    /// The messages that have expired.
    expired: u64,
}

/// A page of mailboxes.
#[derive(Serialize, ToSchema)]
pub(super) struct MailboxPage {
    /// Ordered by member and name.
    items: Vec<MailboxView>,
    /// Give it as `after` for the next page. `null` if no further one can follow.
    next: Option<String>,
}

/// Lists how many messages are kept for which member.
///
/// A mailbox disappears when it is empty and has got nothing for a day.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/mailboxes", tag = "logs", operation_id = "list_mailboxes", security(("viewer" = []), ("admin" = [])),
    params(PageQuery),
    responses((status = OK, body = MailboxPage, description = "A page of mailboxes"))
)]
pub(super) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
    Query(page): Query<PageQuery>,
) -> Result<Json<MailboxPage>, Problem> {
    let (after, limit) = page.parse::<String>()?;
    let (after, cluster) = (after.unwrap_or_default(), app.service.log_operator(&cluster)?.cluster);
    let mailboxes =
        app.logs().mailboxes(cluster, after.split_once('/').unwrap_or((&after, "")), limit as usize).await?;
    let next = mailboxes.last().filter(|_| mailboxes.len() == limit as usize);
    let next = next.map(|last| format!("{}/{}", last.member, last.name));
    let view = |MailboxInfo { member, name, messages, bytes, oldest_ms, expired }| MailboxView {
        member,
        name,
        messages,
        bytes,
        oldest_unix_ms: oldest_ms,
        expired,
    };
    Ok(Json(MailboxPage { items: mailboxes.into_iter().map(view).collect(), next }))
}

/// Deletes all messages that are kept for a member.
///
/// Their senders are not told.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/mailboxes/{member}", tag = "logs", operation_id = "delete_mailboxes", security(("admin" = [])),
    responses((status = NO_CONTENT, description = "Nothing is kept for the member"))
)]
pub(super) async fn delete(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, member)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    let change = Change::DeleteMailboxes { member };
    operate(&app, actor, &cluster, change).await
}
