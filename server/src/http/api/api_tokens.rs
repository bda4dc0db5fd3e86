//! Endpoints for listing and rotating the admin token and the viewer token.

pub(crate) mod scoped;

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Caller, Path, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::api_tokens::{Role, Source};
use crate::types::api_scope::ApiScope;
use crate::util::clock::UnixMs;

/// How long a replaced token is accepted if the request does not say: time to hand out the new one.
const DEFAULT_OVERLAP_S: u64 = 600;
/// A week: longer than anybody needs to hand out a token.
const MAX_OVERLAP_S: u64 = 604_800;

/// Options for rotating the admin token or the viewer token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenReplacement {
    /// How long the current token remains valid after the rotation, in seconds. Defaults to 600
    /// (ten minutes). Use 0 to revoke it immediately.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 0, maximum = 604_800, example = 600)]
    overlap_s: Option<u64>,
}

/// Information about the admin token or the viewer token. The token's value is not included.
#[derive(Serialize, ToSchema)]
pub(crate) struct ApiTokenView {
    /// The token's role: `admin` or `viewer`.
    #[schema(example = "admin")]
    role: &'static str,
    /// Where the token is configured:
    ///
    /// * `data`: in a file in the data directory. Such a token can be rotated through the API.
    /// * `file`: in a file specified by a command-line flag.
    /// * `flag`: directly as the value of a command-line flag.
    #[schema(example = "data")]
    source: &'static str,
    /// When the previous token expires, in milliseconds since the Unix epoch. `null` if no previous
    /// token is still valid.
    before_until_unix_ms: Option<i64>,
}

/// The built-in API tokens.
#[derive(Serialize, ToSchema)]
pub(crate) struct ApiTokenList {
    /// The admin token and the viewer token.
    items: Vec<ApiTokenView>,
    /// The role of the token used for this request: `admin` if it has full access, and `viewer`
    /// otherwise.
    #[schema(example = "admin")]
    caller: &'static str,
}

/// A newly generated admin or viewer token.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedApiToken {
    /// The token's role: `admin` or `viewer`.
    #[schema(example = "admin")]
    role: &'static str,
    /// The new token. The server also stores it in its data directory.
    value: String,
    /// When the previous token expires, in milliseconds since the Unix epoch. `null` if it is no
    /// longer valid.
    before_until_unix_ms: Option<i64>,
}

/// List the admin and viewer tokens
///
/// Token values are not included in the response.
#[utoipa::path(
    get, path = "/v1/api-tokens", tag = "api-tokens", operation_id = "list_api_tokens", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ApiTokenList, description = "Information about both tokens")
    )
)]
pub(crate) async fn list(Caller(token): Caller, State(app): State<App>) -> Json<ApiTokenList> {
    let caller = if token.scopes.allow(ApiScope::Admin) { Role::Admin } else { Role::Viewer };
    let views = app.keys.api_tokens.views(UnixMs::now()).into_iter().map(|view| ApiTokenView {
        role: view.role.as_str(),
        source: match view.source {
            Source::Data => "data",
            Source::File(_) => "file",
            Source::Flag => "flag",
        },
        before_until_unix_ms: view.before_until_ms,
    });
    Json(ApiTokenList { items: views.collect(), caller: caller.as_str() })
}

/// Rotate the admin or viewer token
///
/// The current token remains valid for `overlap_s` seconds, which gives you time to update your
/// clients. A token left over from an earlier rotation is revoked immediately. When a token
/// expires, any streams that were opened with it are closed.
#[utoipa::path(
    post, path = "/v1/api-tokens/{role}", tag = "api-tokens", operation_id = "replace_api_token", security(("admin" = [])),
    params(("role" = String, Path, description = "The token's role: `admin` or `viewer`")),
    request_body = TokenReplacement,
    responses(
        (status = CREATED, body = CreatedApiToken, description = "The new token")
    )
)]
pub(crate) async fn replace(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(role): Path<String>,
    Body(body): Body<TokenReplacement>,
) -> Result<(StatusCode, Json<CreatedApiToken>), Problem> {
    let role = known(&role)?;
    let overlap_s = body.overlap_s.unwrap_or(DEFAULT_OVERLAP_S);
    if overlap_s > MAX_OVERLAP_S {
        let detail = format!("overlap_s: must be at most {MAX_OVERLAP_S} (one week), got {overlap_s}");
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let (tokens, service) = (Arc::clone(&app.keys.api_tokens), Arc::clone(&app.service));
    let overlap_ms = i64::try_from(overlap_s * 1000).unwrap_or(i64::MAX);
    let change = async move { tokens.replace(&service, UnixMs::now(), &actor, role, overlap_ms).await };
    let made = app.finish(change).await?;
    let created = CreatedApiToken {
        role: role.as_str(),
        value: made.value,
        before_until_unix_ms: made.before_until_ms,
    };
    Ok((StatusCode::CREATED, Json(created)))
}

/// Revoke the previous admin or viewer token
///
/// After a rotation, this revokes the old token without waiting for the overlap period to elapse.
#[utoipa::path(
    delete, path = "/v1/api-tokens/{role}/before", tag = "api-tokens", operation_id = "drop_replaced_api_token", security(("admin" = [])),
    params(("role" = String, Path, description = "The token's role: `admin` or `viewer`")),
    responses(
        (status = NO_CONTENT, description = "The previous token was revoked; only the current token is accepted")
    )
)]
pub(crate) async fn drop_before(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(role): Path<String>,
) -> Result<StatusCode, Problem> {
    let role = known(&role)?;
    let (tokens, service) = (Arc::clone(&app.keys.api_tokens), Arc::clone(&app.service));
    app.finish(async move { tokens.drop_before(&service, UnixMs::now(), &actor, role).await }).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn known(role: &str) -> Result<Role, Problem> {
    let known = Role::ALL.into_iter().find(|known| known.as_str() == role);
    known.ok_or_else(|| {
        let detail = format!("unknown token role {role:?}: expected `admin` or `viewer`");
        Problem::new(ProblemCode::NotFound, detail)
    })
}
