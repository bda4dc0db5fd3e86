//! Endpoint that issues time-limited TURN credentials to callers with an API token or a pass (JWT).

use std::net::{IpAddr, SocketAddr};

use axum::extract::{ConnectInfo, FromRequestParts, Request, State};
use axum::http::header::{ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_ORIGIN, ORIGIN};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::schema::{AnyOfBuilder, ObjectBuilder, SchemaFormat, Type};

use super::ice::{self, Client, IceServer};
use super::relay;
use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Caller, Denied, bearer, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::scopes;
use crate::service::api_tokens::VerifiedToken;
use crate::service::broker_channel::Via;
use crate::service::{Actor, DEFAULT_LIFETIME_S, MAX_LIFETIME_S, MAX_MINTED_USER_LEN};
use crate::util::clock::UnixMs;

/// A request for time-limited relay credentials.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewCredentials {
    /// The user to issue the credentials for. Quotas are tracked per user. Must be 1 to 128 visible
    /// ASCII characters and must not start with `node:`.
    ///
    /// If the request is authenticated with a pass (JWT), this field is optional and ignored, and
    /// the user is `CLUSTER/OWNER`.
    #[serde(default)]
    #[schema(
        required = true,
        min_length = 1,
        max_length = 128,
        pattern = "^(?!node:)[!-~]+$",
        example = "alice"
    )]
    user: String,
    /// The lifetime of the credentials in seconds. Defaults to 43,200 (12 hours).
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 604_800, example = 43_200)]
    lifetime_s: Option<u64>,
    /// The preferred region. Relays in this region are listed first in `iceServers`. Ignored if the
    /// region has no relay in the `open` state.
    #[schema(example = "eu")]
    region: Option<String>,
    /// The ID of the only relay to list in `iceServers`, as returned by `GET /v1/relay/endpoints`.
    /// The list is empty if the user cannot use that relay.
    relay: Option<String>,
    #[schema(value_type = Option<String>, schema_with = client_ip_schema)]
    client_ip: Option<IpAddr>,
}

fn client_ip_schema() -> AnyOfBuilder {
    let address = |format: &str| {
        ObjectBuilder::new().schema_type(Type::String).format(Some(SchemaFormat::Custom(format.to_owned())))
    };
    let description = "The client's public IP address. The server uses it to select the relays that are \
                       closest to nodes on the same network. If the request is authenticated with a pass \
                       (JWT), this field is ignored and the request's source address is used instead.";
    AnyOfBuilder::new()
        .item(address("ipv4"))
        .item(address("ipv6"))
        .item(ObjectBuilder::new().schema_type(Type::Null))
        .description(Some(description))
}

/// Time-limited credentials for STUN and TURN.
#[derive(Serialize, ToSchema)]
pub(crate) struct Credentials {
    /// The TURN username, which consists of the expiry time and the user.
    #[schema(example = "1800000000:alice")]
    username: String,
    /// The TURN password for relays hosted by servers. For seeds, use the credentials in
    /// `iceServers`. The password is not stored, so it cannot be retrieved later.
    password: String,
    /// When the credentials expire, in milliseconds since the Unix epoch.
    expires_unix_ms: i64,
    /// Up to two of the best relays among all servers and seeds, each with its own credentials. You
    /// can use this value directly in `new RTCPeerConnection({iceServers})`.
    #[serde(rename = "iceServers")]
    ice_servers: Vec<IceServer>,
}

/// Extractor: who asks for credentials.
pub(crate) enum Requester {
    Operator(Actor, VerifiedToken),
    /// The bearer of this pass, which is not verified yet.
    Pass(String),
}

impl FromRequestParts<App> for Requester {
    type Rejection = Denied;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Denied> {
        // Tokens come first, because the operator's own may look like a JWT.
        match Admin::from_request_parts(parts, app).await {
            Ok(Admin(actor)) => Ok(Self::Operator(actor, Caller::from_request_parts(parts, app).await?.0)),
            Err(denied) => {
                let pass = bearer(&parts.headers).ok().filter(|token| token.split('.').count() == 3);
                pass.map(|pass| Self::Pass(pass.to_owned())).ok_or(denied)
            }
        }
    }
}

/// Create time-limited STUN and TURN credentials
///
/// Instead of an API token, you can authenticate with a pass (JWT) that has the claim
/// `"relay": true` and no `node` claim. In that case, the credentials expire no later than the
/// pass.
#[utoipa::path(
    post, path = "/v1/relay/credentials", tag = "relay", operation_id = "create_relay_credentials", security(("admin" = [])),
    request_body = NewCredentials,
    responses(
        (status = OK, body = Credentials, description = "The new credentials")
    )
)]
pub(crate) async fn create(
    requester: Requester,
    State(app): State<App>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    via: Option<Extension<Via>>,
    Body(body): Body<NewCredentials>,
) -> Result<Json<Credentials>, Problem> {
    relay(&app)?;
    let lifetime_s = body.lifetime_s.unwrap_or(DEFAULT_LIFETIME_S);
    if !(1..=MAX_LIFETIME_S).contains(&lifetime_s) {
        let detail =
            format!("lifetime_s: must be between 1 and {MAX_LIFETIME_S} (one week), got {lifetime_s}");
        return Err(Problem::new(ProblemCode::Invalid, detail));
    }
    let now = UnixMs::now();
    let wanted_unix_s = now.unsigned() / 1000 + lifetime_s;
    let ip = if matches!(requester, Requester::Pass(_)) { Some(source.ip()) } else { body.client_ip };
    let ((username, password), expires_unix_s) = match requester {
        Requester::Operator(actor, token) => {
            check_user(&body.user)?;
            scopes::confine_relay_user(&app, token, &body.user)?;
            (app.service.mint_for_operator(now, actor, &body.user, wanted_unix_s).await?, wanted_unix_s)
        }
        Requester::Pass(pass) => app.service.mint_for_pass(now, &pass, wanted_unix_s).await?,
    };
    let expires_unix_ms = i64::try_from(expires_unix_s * 1000).unwrap_or(i64::MAX);
    let client = Client {
        username: &username,
        password: &password,
        region: body.region.as_deref(),
        ip,
        relay: body.relay.as_deref(),
    };
    let ice_servers = ice::servers(&app, via.as_deref(), &client).await?;
    Ok(Json(Credentials { username, password, expires_unix_ms, ice_servers }))
}

/// Middleware: lets pages of any origin ask for credentials (CORS). The right is in a header that no browser adds by itself.
pub(crate) async fn allow_pages(request: Request, next: Next) -> Response {
    if request.uri().path() != "/v1/relay/credentials" || !request.headers().contains_key(ORIGIN) {
        return next.run(request).await;
    }
    let mut response = if request.method() == Method::OPTIONS {
        (StatusCode::NO_CONTENT, [(ACCESS_CONTROL_ALLOW_HEADERS, "authorization, content-type")])
            .into_response()
    } else {
        next.run(request).await
    };
    response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    response
}

fn check_user(user: &str) -> Result<(), Problem> {
    if !(1..=MAX_MINTED_USER_LEN).contains(&user.len()) || !user.bytes().all(|b| b.is_ascii_graphic()) {
        return Err(Problem::new(ProblemCode::Invalid, "user: must be 1 to 128 visible ASCII characters"));
    }
    if meetpoint_turn::is_node_user(user) {
        return Err(Problem::new(
            ProblemCode::Invalid,
            "user: must not start with `node:`, which is reserved for nodes",
        ));
    }
    Ok(())
}
