//! REST: the request of `meetpoint login` for a join token of the machine's own.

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

/// A machine's request for a join token of its own. Both signatures are Ed25519 in base32, over the lines `meetpoint/v1/login`, `machine`,
/// `token`, `own_token` and `own_key`, without a final line feed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LoginBody {
    /// The machine's name, which becomes the label of its token.
    #[schema(example = "laptop")]
    machine: String,
    /// The id of the invitation, or of the join token that needs approval.
    token: String,
    /// By the key of that token.
    signature: String,
    /// The id of the token that the machine has made for itself.
    own_token: String,
    /// That token's public key.
    own_key: String,
    /// By that key.
    own_signature: String,
}

/// The answer to a login.
#[derive(Serialize, ToSchema)]
pub(crate) struct LoginView {
    /// Whether the machine's own token is registered. If not, the token that it has shown is not one that is exchanged, and the machine
    /// tries to join with that.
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

/// Registers a machine's own join token.
///
/// The machine presents an invitation, or a join token that needs approval. No API token is needed: the request is signed. Repeating it
/// changes nothing.
#[utoipa::path(
    post, path = "/v1/clusters/{cluster}/logins", tag = "join-tokens", operation_id = "log_in",
    request_body = LoginBody,
    responses(
        (status = OK, body = LoginView, description = "The outcome")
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
