//! Endpoint called by `meetpoint login` to register a per-machine join token.

use std::fmt::Display;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Instant;

use axum::Json;
use axum::extract::{ConnectInfo, State};
use axum::response::{IntoResponse, Response};
use meetpoint_proto::login::LoginRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Body, Path};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::LoginOutcome;
use crate::util::clock::UnixMs;

/// A machine's request to register its own join token.
///
/// Both signatures are base32-encoded Ed25519 signatures. The signed message consists of the string
/// `meetpoint/v1/login` followed by the values of `machine`, `token`, `own_token` and `own_key`,
/// separated by line feeds, with no trailing line feed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LoginBody {
    /// The machine's name. It is used as the label of the new join token.
    #[schema(example = "laptop")]
    machine: String,
    /// The ID of an invitation, or of a join token that requires approval.
    token: String,
    /// The signature created with the key of `token`.
    signature: String,
    /// The ID of the new join token, which the machine generates itself.
    own_token: String,
    /// The public key of the new join token.
    own_key: String,
    /// The signature created with the key of the new join token.
    own_signature: String,
}

/// The result of a login.
#[derive(Serialize, ToSchema)]
pub(crate) struct LoginView {
    /// Whether the machine's new join token was registered. If `false`, the presented token cannot
    /// be exchanged for a new one, and the machine should try to join with it directly.
    granted: bool,
}

impl LoginBody {
    fn parse(&self) -> Result<LoginRequest, Problem> {
        Ok(LoginRequest {
            machine: member("machine", &self.machine)?,
            token: member("token", &self.token)?,
            signature: member("signature", &self.signature)?,
            own_token: member("own_token", &self.own_token)?,
            own_key: member("own_key", &self.own_key)?,
            own_signature: member("own_signature", &self.own_signature)?,
        })
    }
}

fn member<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, Problem> {
    text.parse().map_err(|error| Problem::new(ProblemCode::Invalid, format!("{name}: {error}")))
}

/// Register a join token for a machine
///
/// The machine presents either an invitation or a join token that requires approval. The request is
/// signed, so no API token is required. This operation is idempotent.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/logins", tag = "join-tokens", operation_id = "log_in",
    request_body = LoginBody,
    responses(
        (status = OK, body = LoginView, description = "The result of the login")
    )
)]
pub(crate) async fn log_in(
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    Path(cluster): Path<String>,
    Body(body): Body<LoginBody>,
) -> Result<Json<LoginView>, Response> {
    let request = body.parse().map_err(IntoResponse::into_response)?;
    app.access.unauthenticated.pass(Instant::now(), source.ip())?;
    let outcome = app.service.log_in(UnixMs::now(), source.ip(), &cluster, request).await;
    let outcome = outcome.map_err(|error| Problem::from(error).into_response())?;
    Ok(Json(LoginView { granted: outcome == LoginOutcome::Granted }))
}
