//! Routes for the quorum rule.

use std::sync::Weak;

use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};

use super::CurrentMember;
use crate::cluster::Inner;
use crate::health::Problem;

type QuorumResponse = Result<Json<Value>, (StatusCode, String)>;

pub(super) fn routes() -> Router<Weak<Inner>> {
    Router::new().route("/quorum", get(show).put(set))
}

async fn show(CurrentMember(cluster): CurrentMember) -> QuorumResponse {
    let unknown = || (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", Problem::QuorumRuleUnknown));
    let status = cluster.quorum().ok_or_else(unknown)?;
    Ok(Json(json!({
        "quorum": cluster.has_quorum(),
        "rule": status.rule.to_string(),
        "agreed": status.is_agreed,
        "previous": status.previous.map(|rule| rule.to_string()),
        "waiting_for": status.waiting_for,
        "outdated": status.outdated,
        "allows_two_sides": status.allows_two_sides,
    })))
}

async fn set(CurrentMember(cluster): CurrentMember, rule: String) -> QuorumResponse {
    let rule = rule.parse().map_err(|error| (StatusCode::BAD_REQUEST, format!("{error}\n")))?;
    cluster.set_quorum(rule).await.map_err(|error| (StatusCode::CONFLICT, format!("{error}\n")))?;
    show(CurrentMember(cluster)).await
}
