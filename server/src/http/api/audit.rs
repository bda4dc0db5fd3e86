//! Endpoint for reading the audit log.

mod query;

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

use self::query::AuditQuery;
use crate::http::App;
use crate::http::middleware::extract::{Query, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::store::audit::{AuditFilter, AuditRow};
use crate::types::audit_chain::AuditHead;
use crate::util::page::Page;

/// An audit log entry.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuditView {
    /// The entry's sequence number. Sequence numbers start at 1 and have no gaps.
    #[schema(minimum = 1)]
    seq: u64,
    /// When the action was performed, in milliseconds since the Unix epoch.
    at_unix_ms: i64,
    /// Who performed the action: `admin`, `server`, `token:NAME` for a scoped API token, `node:ID`
    /// for a node, or `seed:KEY` for a seed.
    #[schema(example = "admin")]
    actor: String,
    /// The source address of the request. `null` if the server initiated the action.
    #[schema(example = "20.0.0.7")]
    source: Option<String>,
    /// The action that was performed.
    #[schema(example = "join_token.create")]
    action: String,
    /// The resource that the action was performed on.
    #[schema(example = "default/aaaaaaaaaaaaaaaa")]
    target: String,
    /// Additional information, which depends on the action.
    #[schema(value_type = serde_json::Map<String, Value>)]
    detail: Value,
    /// The hex-encoded SHA-256 hash of this entry and the previous entry's hash.
    #[schema(min_length = 64, max_length = 64)]
    hash: String,
}

/// A page of audit log entries.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuditPage {
    /// The entries, oldest first.
    items: Vec<AuditView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
    /// The sequence number and hash of the last entry deleted by `--audit-retention`, as
    /// `SEQ:HASH`. The hash chain of the remaining entries starts from this hash. `null` if no
    /// entries have been deleted.
    #[schema(example = "4711:5a0e…")]
    dropped: Option<String>,
    /// The sequence number of the newest entry, ignoring any filters. To fetch the newest N
    /// entries, set `after` to this value minus N.
    #[schema(example = 4800)]
    last: u64,
}

impl From<AuditRow> for AuditView {
    fn from(AuditRow { entry, hash }: AuditRow) -> Self {
        Self {
            seq: entry.seq,
            at_unix_ms: entry.at_ms,
            actor: entry.actor,
            source: entry.source,
            action: entry.action,
            target: entry.target,
            // A detail that is no longer JSON was tampered with. It is shown as text, and the entry's hash does not match.
            detail: serde_json::from_str(&entry.detail).unwrap_or(Value::String(entry.detail)),
            hash: hash.to_string(),
        }
    }
}

/// Fails unless the entry is part of this log. One that retention has dropped passes, because the page reports that.
async fn check_anchor(app: &App, anchor: AuditHead) -> Result<(), Problem> {
    let (page, dropped) = app.service.audit(anchor.seq.saturating_sub(1), &AuditFilter::default(), 1).await?;
    let is_stored = page.items.first().is_some_and(|row| row.hash == anchor.hash);
    if is_stored || anchor == dropped || anchor.seq < dropped.seq {
        return Ok(());
    }
    let detail = "the cursor is no longer valid because the audit history was replaced during a \
                  restore or recovery; start again from the beginning";
    Err(Problem::new(ProblemCode::BadCursor, detail))
}

/// List audit log entries
///
/// Each entry records who performed an action, when, and from which address. The entries form a
/// hash chain, which you can verify with `meetpoint audit verify`.
#[utoipa::path(
    get, path = "/v1/audit", tag = "audit", operation_id = "list_audit_entries", security(("viewer" = []), ("admin" = [])),
    params(AuditQuery),
    responses(
        (status = OK, body = AuditPage, description = "A page of audit log entries, oldest first")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Query(query): Query<AuditQuery>,
) -> Result<Json<AuditPage>, Problem> {
    let filter = query.filter()?;
    if let Some(anchor) = query.anchor() {
        check_anchor(&app, anchor).await?;
    }
    let (after, limit) = query.page().parse::<u64>()?;
    let (Page { items: rows, next }, dropped) = app.service.audit(after.unwrap_or(0), &filter, limit).await?;
    let dropped = (dropped.seq > 0).then(|| dropped.to_string());
    let last = app.service.audit_head().await?.seq;
    Ok(Json(AuditPage { items: rows.into_iter().map(AuditView::from).collect(), next, dropped, last }))
}
