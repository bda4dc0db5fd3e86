//! REST: reads the audit log.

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

/// An entry of the audit log.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuditView {
    /// The entry's number. The first one is 1; there are no gaps.
    #[schema(minimum = 1)]
    seq: u64,
    /// The time of the action.
    at_unix_ms: i64,
    /// The initiator: `admin`, `server`, `token:` with a scoped token's name, `node:` with the node's id, or `seed:` with the seed's key.
    #[schema(example = "admin")]
    actor: String,
    /// The address that the request came from. Null if the server did it by itself.
    #[schema(example = "20.0.0.7")]
    source: Option<String>,
    /// The action.
    #[schema(example = "join_token.create")]
    action: String,
    /// The object of the action.
    #[schema(example = "default/aaaaaaaaaaaaaaaa")]
    target: String,
    /// Details.
    #[schema(value_type = Object)]
    detail: Value,
    /// SHA-256 over this entry and the hash of the one before, in hexadecimal.
    #[schema(min_length = 64, max_length = 64)]
    hash: String,
}

/// A page of the audit log.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuditPage {
    /// The entries, oldest first.
    items: Vec<AuditView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
    /// Number and hash of the last entry that `--audit-retention` has dropped; the hash of the next one covers it. Absent
    /// if the log is complete.
    #[schema(example = "4711:5a0e…")]
    dropped: Option<String>,
    /// The number of the newest entry, whatever the filter. The newest N entries come after `last` minus N.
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
    let detail = "the audit log's history was replaced by a restore or a recovery: read it from its start";
    Err(Problem::new(ProblemCode::BadCursor, detail))
}

/// Lists who did what, when and from where.
///
/// The entries form a hash chain, which `meetpoint audit verify` checks.
#[utoipa::path(
    get, path = "/v1/audit", tag = "audit", operation_id = "list_audit_entries", security(("viewer" = []), ("admin" = [])),
    params(AuditQuery),
    responses(
        (status = OK, body = AuditPage, description = "A page of the log, the oldest entry first")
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
