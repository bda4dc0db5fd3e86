//! Endpoints for creating, listing and revoking scoped API tokens.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::ServiceError;
use crate::service::api_tokens::mint_scoped;
use crate::store::scoped_tokens::ScopedTokenRow;
use crate::types::api_scope::{ApiScope, Scopes, TokenName};
use crate::util::clock::UnixMs;

/// Ten years.
const MAX_EXPIRES_IN_S: u64 = 315_360_000;

/// A request to create a scoped API token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewScopedToken {
    /// A name that identifies the token in listings and in the audit log.
    #[schema(pattern = "^[a-z0-9][a-z0-9._-]{0,31}$", example = "backend")]
    name: String,
    /// The permissions to grant to the token.
    #[schema(min_items = 1)]
    scopes: Vec<ApiScope>,
    /// The cluster to restrict the token to. If omitted, the token is valid for all clusters and
    /// for server-wide operations.
    #[schema(example = "default")]
    cluster: Option<String>,
    /// The token's lifetime in seconds. If omitted, the token never expires.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 315_360_000, example = 86_400)]
    expires_in_s: Option<u64>,
}

/// Information about a scoped API token. The token's value is not included.
#[derive(Serialize, ToSchema)]
pub(crate) struct ScopedTokenView {
    /// The token's name.
    name: String,
    /// The permissions granted to the token.
    scopes: Vec<ApiScope>,
    /// The cluster that the token is restricted to, if any.
    cluster: Option<String>,
    /// When the token was created, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
    /// When the token expires, in milliseconds since the Unix epoch. `null` if it never expires.
    expires_unix_ms: Option<i64>,
    /// When the token was last used, in milliseconds since the Unix epoch. Accurate to one minute.
    last_used_unix_ms: Option<i64>,
}

/// A list of scoped API tokens.
#[derive(Serialize, ToSchema)]
pub(crate) struct ScopedTokenList {
    /// The tokens, sorted by name. Expired tokens remain in the list until they are revoked.
    items: Vec<ScopedTokenView>,
}

/// A newly created scoped API token.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedScopedToken {
    /// Information about the token.
    token: ScopedTokenView,
    /// The bearer token. The server does not store it, so it cannot be retrieved later.
    value: String,
}

fn view(app: &App, row: &ScopedTokenRow) -> ScopedTokenView {
    let cluster = row.cluster.and_then(|id| app.service.cache().cluster_name(id));
    ScopedTokenView {
        name: row.name.to_string(),
        scopes: row.scopes.iter().collect(),
        cluster: cluster.map(|name| name.to_string()),
        created_unix_ms: row.created_ms,
        expires_unix_ms: row.expires_ms,
        last_used_unix_ms: row.last_used_ms,
    }
}

/// List scoped API tokens
///
/// Token values are not included in the response.
#[utoipa::path(
    get, path = "/v1/scoped-tokens", tag = "api-tokens", operation_id = "list_scoped_tokens", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = ScopedTokenList, description = "The scoped API tokens"))
)]
pub(crate) async fn list(_: Reader, State(app): State<App>) -> Json<ScopedTokenList> {
    let rows = app.service.cache().scoped_tokens.all();
    Json(ScopedTokenList { items: rows.iter().map(|row| view(&app, row)).collect() })
}

/// Create a scoped API token
///
/// The token's value is returned only once, in the response to this request.
#[utoipa::path(
    post, path = "/v1/scoped-tokens", tag = "api-tokens", operation_id = "create_scoped_token", security(("admin" = [])),
    request_body = NewScopedToken,
    responses((status = CREATED, body = CreatedScopedToken, description = "The new token"))
)]
pub(crate) async fn create(
    Admin(actor): Admin,
    State(app): State<App>,
    Body(body): Body<NewScopedToken>,
) -> Result<(StatusCode, Json<CreatedScopedToken>), Problem> {
    let name = body.name.parse::<TokenName>();
    let name = name.map_err(|rule| Problem::new(ProblemCode::Invalid, format!("name: {rule}")))?;
    if body.scopes.is_empty() {
        return Err(Problem::new(ProblemCode::Invalid, "scopes: at least one scope is required"));
    }
    if let Some(seconds) = body.expires_in_s
        && !(1..=MAX_EXPIRES_IN_S).contains(&seconds)
    {
        return Err(Problem::new(
            ProblemCode::Invalid,
            format!("expires_in_s: must be between 1 and {MAX_EXPIRES_IN_S} (ten years), got {seconds}"),
        ));
    }
    let cluster = body.cluster.as_deref().map(|name| app.service.cluster(name)).transpose()?;
    let now = UnixMs::now();
    let (value, digest) = mint_scoped().map_err(ServiceError::from)?;
    let row = ScopedTokenRow {
        name,
        digest,
        scopes: Scopes::of(body.scopes),
        cluster: cluster.map(|cluster| cluster.id),
        created_ms: now.0,
        expires_ms: body.expires_in_s.map(|seconds| now.plus(Duration::from_secs(seconds)).0),
        last_used_ms: None,
    };
    app.service.add_scoped_token(now, actor, row).await?;
    Ok((StatusCode::CREATED, Json(CreatedScopedToken { token: view(&app, &row), value })))
}

/// Revoke a scoped API token
///
/// Open connections that use the token are closed. Tokens and credentials that were created with it
/// remain valid.
#[utoipa::path(
    delete, path = "/v1/scoped-tokens/{name}", tag = "api-tokens", operation_id = "revoke_scoped_token", security(("admin" = [])),
    params(("name" = String, Path, description = "The token's name", example = "backend")),
    responses((status = NO_CONTENT, description = "The token was revoked"))
)]
pub(crate) async fn revoke(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    app.service.revoke_scoped_token(UnixMs::now(), actor, name).await?;
    Ok(StatusCode::NO_CONTENT)
}
