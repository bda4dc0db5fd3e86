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

/// A mailbox, which stores the undelivered messages that have the same recipient and message name.
#[derive(Serialize, ToSchema)]
pub(super) struct MailboxView {
    /// The name of the recipient node.
    member: String,
    /// The message name.
    name: String,
    /// The number of messages waiting for delivery.
    messages: u64,
    /// The total size of the waiting messages in bytes, as counted against storage limits.
    bytes: u64,
    /// When the oldest waiting message was sent, in milliseconds since the Unix epoch.
    oldest_unix_ms: Option<u64>,
    /// The number of messages that expired before they were delivered.
    expired: u64,
}

/// A page of mailboxes.
#[derive(Serialize, ToSchema)]
pub(super) struct MailboxPage {
    /// The mailboxes, sorted by recipient and then by message name.
    items: Vec<MailboxView>,
    /// The cursor to use as `after` to fetch the next page, or `null` if there are no more results.
    next: Option<String>,
}

/// List mailboxes and their message counts
///
/// A mailbox stores messages until the recipient node collects them. An empty mailbox is removed
/// after it has received no messages for a day.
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

/// Delete all stored messages for a node
///
/// The senders are not notified.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/mailboxes/{member}", tag = "logs", operation_id = "delete_mailboxes", security(("admin" = [])),
    responses((status = NO_CONTENT, description = "The messages were deleted"))
)]
pub(super) async fn delete(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, member)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    let change = Change::DeleteMailboxes { member };
    operate(&app, actor, &cluster, change).await
}
