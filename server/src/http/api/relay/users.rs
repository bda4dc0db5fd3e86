//! Endpoints for managing static relay users, which authenticate with a fixed password.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::relay;
use crate::http::App;
use crate::http::middleware::extract::{Admin, PageQuery, Path, Query, Reader, secret};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::replacement::Replacement;
use crate::service::{MAX_PASSWORD_LEN, MIN_PASSWORD_LEN, ServiceError};
use crate::store::relay::UserRow;
use crate::util::clock::UnixMs;
use crate::util::page::Page;

/// A request to set the password of a static relay user.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PutUser {
    /// A password of 8 to 128 printable ASCII characters. If omitted, the server generates one.
    #[schema(min_length = 8, max_length = 128, pattern = "^[ -~]*$")]
    #[serde(default, deserialize_with = "secret")]
    password: Option<String>,
}

/// A static relay user.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserView {
    /// The TURN username.
    #[schema(example = "alice")]
    name: String,
    /// When the user was created, in milliseconds since the Unix epoch.
    created_unix_ms: i64,
    /// When the password was last set, in milliseconds since the Unix epoch.
    changed_unix_ms: i64,
}

/// The result of creating a static relay user or changing its password.
#[derive(Serialize, ToSchema)]
pub(crate) struct PutUserView {
    /// The created or updated user.
    user: UserView,
    /// The generated password. Included only if the request did not specify one. The password is
    /// not stored, so it cannot be retrieved later.
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
}

/// A page of static relay users.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserPage {
    /// The users, sorted by name.
    items: Vec<UserView>,
    /// Cursor for the next page, to be sent as `after`. `null` on the last page.
    next: Option<String>,
}

impl From<UserRow> for UserView {
    fn from(row: UserRow) -> Self {
        Self { name: row.name, created_unix_ms: row.created_ms, changed_unix_ms: row.changed_ms }
    }
}

/// List static relay users
#[utoipa::path(
    get, path = "/v1/relay/users", tag = "relay", operation_id = "list_relay_users", security(("viewer" = []), ("admin" = [])),
    params(PageQuery),
    responses(
        (status = OK, body = UserPage, description = "A page of users")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Query(page): Query<PageQuery>,
) -> Result<Json<UserPage>, Problem> {
    relay(&app)?;
    let (after, limit) = page.parse::<String>()?;
    let Page { items: rows, next } = app.service.relay_users(after.as_deref(), limit).await?;
    Ok(Json(UserPage { items: rows.into_iter().map(UserView::from).collect(), next }))
}

/// Get a static relay user
#[utoipa::path(
    get, path = "/v1/relay/users/{name}", tag = "relay", operation_id = "get_relay_user", security(("viewer" = []), ("admin" = [])),
    params(("name" = String, Path, description = "The user's name")),
    responses((status = OK, body = UserView, description = "The user, without the password"))
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path(name): Path<String>,
) -> Result<Json<UserView>, Problem> {
    relay(&app)?;
    let row = app.service.relay_user(&name).await?.ok_or(ServiceError::UnknownRelayUser)?;
    Ok(Json(row.into()))
}

/// Create a static relay user or change its password
///
/// The credentials remain valid until the user is removed. The server stores only keys derived from
/// the password, but these keys are sufficient to authenticate as the user. If you send back the
/// response of `GET`, which contains no password, the user keeps the current one.
#[utoipa::path(
    put, path = "/v1/relay/users/{name}", tag = "relay", operation_id = "put_relay_user", security(("admin" = [])),
    params(("name" = String, Path, pattern = r"^(?!\.{1,2}$)[A-Za-z0-9._+@-]{1,63}$", description = "The user's name: 1 to 63 letters, digits or the characters `._-+@`. Must not be `.` or `..`")),
    request_body = PutUser,
    responses(
        (status = CREATED, body = PutUserView, description = "The user was created"),
        (status = OK, body = PutUserView, description = "The password of an existing user was changed")
    )
)]
pub(crate) async fn put(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(name): Path<String>,
    Replacement { body, read_only, .. }: Replacement<PutUser, UserView>,
) -> Result<(StatusCode, Json<PutUserView>), Problem> {
    relay(&app)?;
    let is_written_back = body.password.is_none() && !read_only.is_empty();
    if is_written_back && let Some(row) = app.service.relay_user(&name).await? {
        return Ok((StatusCode::OK, Json(PutUserView { user: row.into(), password: None })));
    }

    app.keys.check_not_raft_secret(body.password.as_deref())?;
    let is_good = |password: &String| {
        // The OpaqueString profile (RFC 8265) leaves these as they are.
        let is_printable = password.bytes().all(|b| b == b' ' || b.is_ascii_graphic());
        is_printable && (MIN_PASSWORD_LEN..=MAX_PASSWORD_LEN).contains(&password.len())
    };
    if !body.password.as_ref().is_none_or(is_good) {
        let detail = "password: must be 8 to 128 printable ASCII characters; omit it to generate one";
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let changed = app.service.put_relay_user(UnixMs::now(), &actor, &name, body.password.as_deref()).await?;
    let status = if changed.is_new { StatusCode::CREATED } else { StatusCode::OK };
    let view = PutUserView { user: changed.row.into(), password: changed.made_password };
    Ok((status, Json(view)))
}

/// Remove a static relay user
///
/// All of the user's allocations are deleted.
#[utoipa::path(
    delete, path = "/v1/relay/users/{name}", tag = "relay", operation_id = "remove_relay_user", security(("admin" = [])),
    params(("name" = String, Path, description = "The user's name")),
    responses(
        (status = NO_CONTENT, description = "The user was removed")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    relay(&app)?;
    app.service.remove_relay_user(UnixMs::now(), &actor, name).await?;
    Ok(StatusCode::NO_CONTENT)
}
