//! The `POST /v1/backup` endpoint, which returns the registry, keys and tokens as a single file.

use axum::extract::State;
use axum::http::header::{ACCEPT, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use data_encoding::BASE64;

use crate::http::App;
use crate::http::control::right::Right;
use crate::http::middleware::extract::Admin;
use crate::http::middleware::problem::Problem;
use crate::http::web::docs::binary::Binary;
use crate::http::web::file_body::file_body;
use crate::service::api_tokens::VerifiedToken;
use crate::util::clock::UnixMs;

/// RFC 9530, section 3: the digest of the whole.
const REPR_DIGEST: HeaderName = HeaderName::from_static("repr-digest");
const SQLITE: &str = "application/vnd.sqlite3";
/// Offered as well, because some client generators know no other binary media type.
const OCTET_STREAM: &str = "application/octet-stream";

/// Create a backup
///
/// The backup is a SQLite file that contains snapshots of the registry and the logs, along with the
/// keys and tokens from the data directory. Store it securely: anyone who obtains it can
/// impersonate this server and its clusters.
///
/// The server keeps serving requests during the backup. Only one backup can run at a time. The
/// `Repr-Digest` header contains the SHA-256 digest of the file.
#[utoipa::path(
    post, path = "/v1/backup", tag = "backup", operation_id = "make_backup", security(("admin" = [])),
    responses(
        (status = OK, description = "The backup file",
            content((inline(Binary) = "application/vnd.sqlite3"), (inline(Binary) = "application/octet-stream")),
            headers(("repr-digest" = String, description = "The SHA-256 digest of the file, as `sha-256=:BASE64:` (RFC 9530)")))
    )
)]
pub(crate) async fn make(
    Admin(actor): Admin,
    token: VerifiedToken,
    State(app): State<App>,
    request: HeaderMap,
) -> Result<Response, Problem> {
    let (service, fingerprint) = (std::sync::Arc::clone(&app.service), app.keys.identity.fingerprint());
    let backup = async move { service.backup(UnixMs::now(), actor, fingerprint).await };
    let backup = app.finish(backup).await?;
    let digest = format!("sha-256=:{}:", BASE64.encode(&backup.sha256));
    let digest = HeaderValue::try_from(digest).unwrap_or(HeaderValue::from_static(""));

    let wants_octets = request.get(ACCEPT).is_some_and(|accepted| accepted == OCTET_STREAM);
    let headers = [
        (CONTENT_TYPE, HeaderValue::from_static(if wants_octets { OCTET_STREAM } else { SQLITE })),
        (CONTENT_LENGTH, HeaderValue::from(backup.bytes)),
        (CONTENT_DISPOSITION, HeaderValue::from_static("attachment; filename=\"meetpoint-backup.db\"")),
        (REPR_DIGEST, digest),
    ];
    let body = Right::Token(token).limit_body(app, file_body(backup.file.into(), backup.permit));
    Ok((headers, body).into_response())
}
