//! Endpoints for setting daily quotas for relay users and for revoking their credentials.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::query::UserPath;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Caller, PageQuery, Path, Query, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::replacement::Replacement;
use crate::http::middleware::scopes;
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// No username is longer (RFC 8489, section 14.3).
const MAX_USER_LEN: usize = 508;
/// A petabyte, which every JSON parser reads exactly.
const MAX_BYTES_PER_DAY: u64 = 1_000_000_000_000_000;

/// A request to set a daily relay quota.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRelayQuota {
    /// The maximum number of payload bytes per UTC day, counting both directions.
    #[serde(deserialize_with = "whole")]
    #[schema(value_type = u64, required = true, minimum = 1, maximum = 1000000000000000_u64)]
    bytes_per_day: Option<u64>,
}

/// A daily relay quota.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayQuotaView {
    /// The user that the quota applies to, or `*` for the default quota.
    user: String,
    /// The maximum number of payload bytes per UTC day, counting both directions.
    bytes_per_day: i64,
}

/// A page of daily relay quotas.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayQuotaPage {
    /// The quotas, sorted by user.
    items: Vec<RelayQuotaView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

/// The revocation of a user's time-limited credentials.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayRevocationView {
    /// The user whose credentials are revoked.
    user: String,
    /// Credentials from before this time are rejected, in milliseconds since the Unix epoch.
    revoked_unix_ms: i64,
}

impl UserPath {
    fn checked(self) -> Result<String, Problem> {
        if self.user.chars().count() > MAX_USER_LEN {
            return Err(Problem::new(ProblemCode::Invalid, "user: must be at most 508 characters long"));
        }
        Ok(self.user)
    }
}

/// List daily relay quotas
#[utoipa::path(
    get, path = "/v1/relay/quotas", tag = "relay", operation_id = "list_relay_quotas", security(("viewer" = []), ("admin" = [])),
    params(PageQuery),
    responses(
        (status = OK, body = RelayQuotaPage, description = "A page of quotas")
    )
)]
pub(crate) async fn list_quotas(
    _: Reader,
    State(app): State<App>,
    Query(page): Query<PageQuery>,
) -> Result<Json<RelayQuotaPage>, Problem> {
    let (after, limit) = page.parse::<String>()?;
    let Page { items, next } = app.service.relay_quotas(&after.unwrap_or_default(), limit).await?;
    let items = items.into_iter().map(|(user, bytes_per_day)| RelayQuotaView { user, bytes_per_day });
    Ok(Json(RelayQuotaPage { items: items.collect(), next }))
}

/// Get a user's daily relay quota
///
/// Use `*` as the user to get the default quota.
#[utoipa::path(
    get, path = "/v1/relay/quotas/{user}", tag = "relay", operation_id = "get_relay_quota", security(("viewer" = []), ("admin" = [])),
    params(UserPath),
    responses((status = OK, body = RelayQuotaView, description = "The quota"))
)]
pub(crate) async fn get_quota(
    _: Reader,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<Json<RelayQuotaView>, Problem> {
    let user = path.checked()?;
    let quota = app.service.relay_quota(&user).await?;
    let bytes_per_day =
        quota.ok_or_else(|| Problem::new(ProblemCode::NotSet, "no quota is set for this user"))?;
    Ok(Json(RelayQuotaView { user, bytes_per_day }))
}

/// Set a user's daily relay quota
///
/// Use `*` as the user to set the default quota for all users. When a user reaches their quota, all
/// of their allocations are deleted, and they cannot create new ones until midnight UTC. The
/// nodes of an owner count as the user `CLUSTER/OWNER`.
#[utoipa::path(
    put, path = "/v1/relay/quotas/{user}", tag = "relay", operation_id = "put_relay_quota", security(("admin" = [])),
    params(UserPath),
    request_body = NewRelayQuota,
    responses(
        (status = NO_CONTENT, description = "The quota was set")
    )
)]
pub(crate) async fn put_quota(
    Admin(actor): Admin,
    Caller(token): Caller,
    State(app): State<App>,
    Path(path): Path<UserPath>,
    Replacement { body, .. }: Replacement<NewRelayQuota, RelayQuotaView>,
) -> Result<StatusCode, Problem> {
    scopes::confine_relay_user(&app, token, &path.user)?;
    let Some(bytes @ 1..=MAX_BYTES_PER_DAY) = body.bytes_per_day else {
        return Err(Problem::new(
            ProblemCode::Invalid,
            format!("bytes_per_day: must be between 1 and {MAX_BYTES_PER_DAY}"),
        ));
    };
    app.service.set_relay_quota(UnixMs::now(), &actor, path.checked()?, Some(bytes.cast_signed())).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Remove a user's daily relay quota
#[utoipa::path(
    delete, path = "/v1/relay/quotas/{user}", tag = "relay", operation_id = "remove_relay_quota", security(("admin" = [])),
    params(UserPath),
    responses(
        (status = NO_CONTENT, description = "The quota was removed. The default quota now applies, if one is set")
    )
)]
pub(crate) async fn remove_quota(
    Admin(actor): Admin,
    Caller(token): Caller,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<StatusCode, Problem> {
    scopes::confine_relay_user(&app, token, &path.user)?;
    app.service.set_relay_quota(UnixMs::now(), &actor, path.checked()?, None).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Get the revocation of a user's relay credentials
#[utoipa::path(
    get, path = "/v1/relay/revocations/{user}", tag = "relay", operation_id = "get_relay_revocation", security(("viewer" = []), ("admin" = [])),
    params(UserPath),
    responses((status = OK, body = RelayRevocationView, description = "The revocation"))
)]
pub(crate) async fn get_revocation(
    _: Reader,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<Json<RelayRevocationView>, Problem> {
    let user = path.checked()?;
    let revoked = app.service.relay_revocation(&user).await?;
    let not_revoked = || Problem::new(ProblemCode::NotSet, "this user's credentials are not revoked");
    Ok(Json(RelayRevocationView { user, revoked_unix_ms: revoked.ok_or_else(not_revoked)? }))
}

/// Revoke a user's time-limited relay credentials
///
/// Allocations created with these credentials are deleted on all servers. Credentials that the
/// server issues after the revocation are not affected, unless you repeat the request.
#[utoipa::path(
    put, path = "/v1/relay/revocations/{user}", tag = "relay", operation_id = "revoke_relay_credentials", security(("admin" = [])),
    params(UserPath),
    responses(
        (status = NO_CONTENT, description = "The credentials were revoked")
    )
)]
pub(crate) async fn revoke(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<StatusCode, Problem> {
    app.service.revoke_relay_user(UnixMs::now(), &actor, &path.checked()?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Restore a user's revoked relay credentials
///
/// This lifts the revocation, so the credentials are accepted again until they expire.
#[utoipa::path(
    delete, path = "/v1/relay/revocations/{user}", tag = "relay", operation_id = "restore_relay_credentials", security(("admin" = [])),
    params(UserPath),
    responses(
        (status = NO_CONTENT, description = "The user's credentials are no longer revoked")
    )
)]
pub(crate) async fn restore(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<StatusCode, Problem> {
    app.service.restore_relay_user(UnixMs::now(), &actor, path.checked()?).await?;
    Ok(StatusCode::NO_CONTENT)
}
