//! Endpoints for rotating the shared secrets used to derive time-limited TURN credentials.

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

/// A request to add a secret for time-limited TURN credentials.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSecret {
    /// A hard-to-guess secret of 16 to 128 visible ASCII characters. If omitted, the server
    /// generates one.
    #[schema(min_length = 16, max_length = 128, pattern = "^[!-~]*$")]
    #[serde(default, deserialize_with = "secret")]
    secret: Option<String>,
    /// The minimum time that the previous secret remains valid, in seconds. This covers credentials
    /// that your own applications derived from it. Defaults to 43,200 (12 hours). Credentials
    /// issued by this server always remain valid until they expire.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 0, maximum = 604_800, example = 43_200)]
    overlap_s: Option<u64>,
}

/// Information about a TURN credential secret. The secret's value is not included.
#[derive(Serialize, ToSchema)]
pub(crate) struct SecretView {
    /// The secret's ID. IDs are never reused.
    #[schema(example = "1")]
    id: String,
    /// `current` if the secret is used to issue new credentials, or `accepted` if it is only used
    /// to verify existing ones.
    #[schema(example = "current")]
    state: &'static str,
    /// When the secret was added, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
    /// When the secret will be deleted, in milliseconds since the Unix epoch. `null` for the
    /// current secret.
    accepted_until_unix_ms: Option<i64>,
}

/// A newly added TURN credential secret.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedSecret {
    /// Information about the secret.
    secret: SecretView,
    /// The secret's value, for applications that generate credentials themselves. It is also stored
    /// in the `credential-secret` file in the server's data directory.
    value: String,
}

/// The TURN credential secrets that the server accepts.
#[derive(Serialize, ToSchema)]
pub(crate) struct SecretList {
    /// Up to four secrets, starting with the current one.
    items: Vec<SecretView>,
    /// The number of additional secrets from `--relay-secret` and `--relay-secret-file`, which can
    /// only be changed in the configuration. With replicated servers, this is the leader's number.
    /// Omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = 2)]
    configured: Option<usize>,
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

/// List TURN credential secrets
///
/// Secret values are not included in the response.
#[utoipa::path(
    get, path = "/v1/relay/secrets", tag = "relay", operation_id = "list_relay_secrets", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = SecretList, description = "The accepted secrets")
    )
)]
pub(crate) async fn list(_: Reader, State(app): State<App>) -> Result<Json<SecretList>, Problem> {
    relay(&app)?;
    let rows = app.service.relay_secrets();
    let items = rows.iter().enumerate().map(|(at, row)| SecretView::new(row, at == 0)).collect();
    let configured = app.controls.reloader().config().relay_auth.secrets.len();
    Ok(Json(SecretList { items, configured: (configured > 0).then_some(configured) }))
}

/// Add a TURN credential secret
///
/// From now on, the server issues credentials using the new secret. Each previous secret remains
/// valid until the last credential derived from it expires, and is then deleted. Existing
/// allocations are not affected.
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
        let detail = "secret: must be 16 to 128 visible ASCII characters; omit it to generate one";
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let overlap_s = body.overlap_s.unwrap_or(DEFAULT_LIFETIME_S);
    if overlap_s > MAX_LIFETIME_S {
        let detail = format!("overlap_s: must be at most {MAX_LIFETIME_S} (one week), got {overlap_s}");
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let service = Arc::clone(&app.service);
    let change = async move { service.add_relay_secret(UnixMs::now(), &actor, body.secret, overlap_s).await };
    let row = app.finish(change).await?;
    let created = CreatedSecret { secret: SecretView::new(&row, true), value: row.secret };
    Ok((StatusCode::CREATED, Json(created)))
}

/// Delete a TURN credential secret
///
/// Credentials derived from the secret become invalid immediately, and allocations created with
/// them are deleted. Credentials derived from other secrets are not affected.
#[utoipa::path(
    delete, path = "/v1/relay/secrets/{id}", tag = "relay", operation_id = "drop_relay_secret", security(("admin" = [])),
    params(("id" = String, Path, description = "The secret's ID")),
    responses(
        (status = NO_CONTENT, description = "The secret was deleted")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    relay(&app)?;
    let unknown = |_| Problem::new(ProblemCode::UnknownRelaySecret, "TURN credential secret not found");
    let id = id.parse().map_err(unknown)?;
    app.service.drop_relay_secret(UnixMs::now(), &actor, id).await?;
    Ok(StatusCode::NO_CONTENT)
}
