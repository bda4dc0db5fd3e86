//! REST: daily quotas of the relay's users, and revocations of their credentials.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::query::UserPath;
use super::relay;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, PageQuery, Path, Query, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// No username is longer (RFC 8489, section 14.3).
const MAX_USER_LEN: usize = 508;
/// A petabyte, which every JSON parser reads exactly.
const MAX_BYTES_PER_DAY: u64 = 1_000_000_000_000_000;

/// A new daily quota.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRelayQuota {
    /// Payload bytes of both directions, for each day in UTC.
    #[serde(deserialize_with = "whole")]
    #[schema(value_type = u64, required = true, minimum = 1, maximum = 1000000000000000_u64)]
    bytes_per_day: Option<u64>,
}

/// A daily quota.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayQuotaView {
    /// The user, or `*` for the default.
    user: String,
    /// Payload bytes of both directions, for each day in UTC.
    bytes_per_day: i64,
}

/// A page of daily quotas.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayQuotaPage {
    /// Ordered by user.
    items: Vec<RelayQuotaView>,
    /// Give it as `after` for the next page. Absent on the last one.
    next: Option<String>,
}

impl UserPath {
    fn checked(self) -> Result<String, Problem> {
        if self.user.chars().count() > MAX_USER_LEN {
            return Err(Problem::new(ProblemCode::Invalid, "user: at most 508 characters"));
        }
        Ok(self.user)
    }
}

/// Lists the daily quotas.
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
    relay(&app)?;
    let (after, limit) = page.parse::<String>()?;
    let Page { items, next } = app.service.relay_quotas(&after.unwrap_or_default(), limit).await?;
    let items = items.into_iter().map(|(user, bytes_per_day)| RelayQuotaView { user, bytes_per_day });
    Ok(Json(RelayQuotaPage { items: items.collect(), next }))
}

/// Sets a user's daily quota.
///
/// The quota of `*` is the default for each user. A user who reaches the quota loses all allocations, and gets none until midnight in UTC.
#[utoipa::path(
    put, path = "/v1/relay/quotas/{user}", tag = "relay", operation_id = "put_relay_quota", security(("admin" = [])),
    params(UserPath),
    request_body = NewRelayQuota,
    responses(
        (status = NO_CONTENT, description = "Set")
    )
)]
pub(crate) async fn put_quota(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(path): Path<UserPath>,
    Body(body): Body<NewRelayQuota>,
) -> Result<StatusCode, Problem> {
    relay(&app)?;
    let Some(bytes @ 1..=MAX_BYTES_PER_DAY) = body.bytes_per_day else {
        return Err(Problem::new(
            ProblemCode::Invalid,
            format!("bytes_per_day: from 1 to {MAX_BYTES_PER_DAY}"),
        ));
    };
    app.service.set_relay_quota(UnixMs::now(), &actor, path.checked()?, Some(bytes.cast_signed())).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a user's daily quota.
#[utoipa::path(
    delete, path = "/v1/relay/quotas/{user}", tag = "relay", operation_id = "remove_relay_quota", security(("admin" = [])),
    params(UserPath),
    responses(
        (status = NO_CONTENT, description = "The default applies, if there is one")
    )
)]
pub(crate) async fn remove_quota(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<StatusCode, Problem> {
    relay(&app)?;
    app.service.set_relay_quota(UnixMs::now(), &actor, path.checked()?, None).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Revokes a user's time-limited credentials.
///
/// Their allocations end on all servers. Credentials that the server makes afterwards are valid.
#[utoipa::path(
    put, path = "/v1/relay/revocations/{user}", tag = "relay", operation_id = "revoke_relay_credentials", security(("admin" = [])),
    params(UserPath),
    responses(
        (status = NO_CONTENT, description = "Revoked")
    )
)]
pub(crate) async fn revoke(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<StatusCode, Problem> {
    relay(&app)?;
    app.service.revoke_relay_user(UnixMs::now(), &actor, &path.checked()?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Accepts a user's revoked credentials again.
#[utoipa::path(
    delete, path = "/v1/relay/revocations/{user}", tag = "relay", operation_id = "restore_relay_credentials", security(("admin" = [])),
    params(UserPath),
    responses(
        (status = NO_CONTENT, description = "No credentials of the user are revoked")
    )
)]
pub(crate) async fn restore(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(path): Path<UserPath>,
) -> Result<StatusCode, Problem> {
    relay(&app)?;
    app.service.restore_relay_user(UnixMs::now(), &actor, path.checked()?).await?;
    Ok(StatusCode::NO_CONTENT)
}
