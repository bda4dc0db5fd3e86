//! REST: the secrets from which time-limited relay credentials are derived.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_turn::credentials::MIN_SECRET_LEN;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::relay;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Reader, secret, whole};

use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::{DEFAULT_LIFETIME_S, MAX_LIFETIME_S, MAX_SECRET_LEN};
use crate::store::relay::SecretRow;
use crate::util::clock::UnixMs;

/// A new secret for time-limited credentials.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSecret {
    /// 16 to 128 visible ASCII characters that can't be guessed. If absent, the server makes one.
    #[schema(min_length = 16, max_length = 128, pattern = "^[!-~]*$")]
    #[serde(default, deserialize_with = "secret")]
    secret: Option<String>,
    /// Seconds for which the previous secret is accepted at least, for credentials that other programs have
    /// made with it; half a day if absent. Credentials that this server has made are accepted until they expire
    /// in any case.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 0, maximum = 604_800, example = 43_200)]
    overlap_s: Option<u64>,
}

/// A secret, without its value.
#[derive(Serialize, ToSchema)]
pub(crate) struct SecretView {
    /// The secret's id, which is never used again.
    #[schema(example = "1")]
    id: String,
    /// `current` (new credentials are made with it) or `accepted`.
    #[schema(example = "current")]
    state: &'static str,
    /// When the secret was added.
    created_unix_ms: i64,
    /// When the secret is dropped. Absent for the current one.
    accepted_until_unix_ms: Option<i64>,
}

/// A new secret.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedSecret {
    /// The secret's id and state.
    secret: SecretView,
    /// The secret's value, for programs that make credentials themselves. It is also in the file `credential-secret` of the server's
    /// data directory.
    value: String,
}

/// The accepted secrets.
#[derive(Serialize, ToSchema)]
pub(crate) struct SecretList {
    /// The current one first. There are at most four.
    items: Vec<SecretView>,
}

impl SecretView {
    fn new(row: &SecretRow, is_current: bool) -> Self {
        Self {
            id: row.id.to_string(),
            state: if is_current { "current" } else { "accepted" },
            created_unix_ms: row.created_ms,
            accepted_until_unix_ms: (!is_current).then_some(row.needed_until_ms),
        }
    }
}

/// Lists the accepted secrets, without their values.
#[utoipa::path(
    get, path = "/v1/relay/secrets", tag = "relay", operation_id = "list_relay_secrets", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = SecretList, description = "The secrets")
    )
)]
pub(crate) async fn list(_: Reader, State(app): State<App>) -> Result<Json<SecretList>, Problem> {
    relay(&app)?;
    let rows = app.service.relay_secrets();
    let items = rows.iter().enumerate().map(|(at, row)| SecretView::new(row, at == 0)).collect();
    Ok(Json(SecretList { items }))
}

/// Adds a secret, with which credentials are made from now on.
///
/// The previous ones are accepted until the last credential made with them has expired, and are then dropped. No allocation ends.
#[utoipa::path(
    post, path = "/v1/relay/secrets", tag = "relay", operation_id = "add_relay_secret", security(("admin" = [])),
    request_body = NewSecret,
    responses(
        (status = CREATED, body = CreatedSecret, description = "The new secret")
    )
)]
pub(crate) async fn add(
    Admin(actor): Admin,
    State(app): State<App>,
    Body(body): Body<NewSecret>,
) -> Result<(StatusCode, Json<CreatedSecret>), Problem> {
    relay(&app)?;
    app.keys.check_not_raft_secret(body.secret.as_deref())?;
    let is_good = |secret: &String| {
        let is_visible = secret.bytes().all(|b| b.is_ascii_graphic());
        is_visible && (MIN_SECRET_LEN..=MAX_SECRET_LEN).contains(&secret.len())
    };
    if !body.secret.as_ref().is_none_or(is_good) {
        let detail = "secret: 16 to 128 visible ASCII characters; leave it out to have one made";
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let overlap_s = body.overlap_s.unwrap_or(DEFAULT_LIFETIME_S);
    if overlap_s > MAX_LIFETIME_S {
        return Err(Problem::new(ProblemCode::Invalid, "overlap_s: from 0 to 604800 (a week)"));
    }
    let service = Arc::clone(&app.service);
    let change = async move { service.add_relay_secret(UnixMs::now(), &actor, body.secret, overlap_s).await };
    let row = app.finish(change).await?;
    let created = CreatedSecret { secret: SecretView::new(&row, true), value: row.secret };
    Ok((StatusCode::CREATED, Json(created)))
}

/// Drops a secret at once.
///
/// Credentials made with it become invalid, and allocations made with them end. Those of the other secrets are not
/// affected.
#[utoipa::path(
    delete, path = "/v1/relay/secrets/{id}", tag = "relay", operation_id = "drop_relay_secret", security(("admin" = [])),
    params(("id" = String, Path, description = "The secret's id")),
    responses(
        (status = NO_CONTENT, description = "Dropped")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    relay(&app)?;
    let unknown = |_| Problem::new(ProblemCode::UnknownRelaySecret, "there is no such secret");
    let id = id.parse().map_err(unknown)?;
    app.service.drop_relay_secret(UnixMs::now(), &actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}
