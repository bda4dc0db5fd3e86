//! REST: lists and replaces the admin token and the viewer token.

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

/// A request to replace a token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TokenReplacement {
    /// Seconds for which the present token stays valid. Ten minutes if absent; 0 revokes it at once.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 0, maximum = 604_800, example = 600)]
    overlap_s: Option<u64>,
}

/// A token of the REST interface, without its value.
#[derive(Serialize, ToSchema)]
pub(crate) struct ApiTokenView {
    /// `admin` or `viewer`.
    #[schema(example = "admin")]
    role: &'static str,
    /// `data` (a file of the data directory; can be replaced here), `file` (one that a flag names) or `flag`.
    #[schema(example = "data")]
    source: &'static str,
    /// Until when the previous token is valid, if it is.
    before_until_unix_ms: Option<i64>,
}

/// The tokens of the REST interface.
#[derive(Serialize, ToSchema)]
pub(crate) struct ApiTokenList {
    /// The admin token and the viewer token.
    items: Vec<ApiTokenView>,
    /// The role of the token that this request has: `admin` if it allows everything, else `viewer`.
    #[schema(example = "admin")]
    caller: &'static str,
}

/// A token that has just been made.
#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedApiToken {
    /// `admin` or `viewer`.
    #[schema(example = "admin")]
    role: &'static str,
    /// The token. It is also in the server's data directory.
    value: String,
    /// Until when the previous token is valid, if it is.
    before_until_unix_ms: Option<i64>,
}

/// Lists the admin and viewer tokens, without their values.
#[utoipa::path(
    get, path = "/v1/api-tokens", tag = "api-tokens", operation_id = "list_api_tokens", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = ApiTokenList, description = "The tokens")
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

/// Replaces a token of the REST interface.
///
/// The present one stays valid for `overlap_s`, so that other programs can be given the new one; an older one does not. Streams that were
/// opened with a token end with it.
#[utoipa::path(
    post, path = "/v1/api-tokens/{role}", tag = "api-tokens", operation_id = "replace_api_token", security(("admin" = [])),
    params(("role" = String, Path, description = "`admin` or `viewer`")),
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
        return Err(Problem::new(ProblemCode::Invalid, format!("overlap_s: at most {MAX_OVERLAP_S}")));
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

/// Revokes the previous token.
#[utoipa::path(
    delete, path = "/v1/api-tokens/{role}/before", tag = "api-tokens", operation_id = "drop_replaced_api_token", security(("admin" = [])),
    params(("role" = String, Path, description = "`admin` or `viewer`")),
    responses(
        (status = NO_CONTENT, description = "Only the token in use is accepted")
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
    known.ok_or_else(|| Problem::new(ProblemCode::NotFound, "there are the tokens `admin` and `viewer`"))
}
