//! The OpenAPI contract and its user interface, which is compiled in and loads nothing from elsewhere.

mod complete;
mod path_parameters;
mod share;

use std::sync::OnceLock;

use axum::Router;
use axum::http::HeaderValue;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION};
use axum::middleware::{from_fn, map_response};
use axum::response::Response;
use axum::routing::get;
use tower_http::set_header::SetResponseHeaderLayer;
use utoipa::OpenApi;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa_swagger_ui::{Config, SwaggerUi};

use super::path_item::operations;
use crate::http::App;
use crate::http::middleware::gzip::decompress_unless_accepted;
use crate::http::middleware::problem::Problem;
use crate::http::middleware::scopes;

const CONTRACT_PATH: &str = "/openapi.yaml";
/// [`CONTRACT_PATH`] as seen from `/docs/`.
const CONTRACT_FROM_UI: &str = "../openapi.yaml";
/// The events' contract. It is written by hand, and a test compares it with the server.
#[cfg(not(packaged))]
const EVENTS_CONTRACT: &str = include_str!("../../../../asyncapi.yaml");
#[cfg(packaged)]
const EVENTS_CONTRACT: &str = include_str!("../../../asyncapi.yaml");
/// Swagger UI sets styles from its scripts and has images in them.
const UI_POLICY: &str =
    "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; frame-ancestors 'none'";

/// Generated at the first request, because a server that takes over from another one has no time for it at its start.
static CONTRACT: OnceLock<String> = OnceLock::new();

/// The user interface shows the tags in this order: the core first.
#[derive(OpenApi)]
#[openapi(
    components(schemas(Problem)),
    info(
        title = "Meetpoint rendezvous",
        description = include_str!("docs/start.txt"),
        license(name = "MIT OR Apache-2.0", identifier = "MIT OR Apache-2.0")
    ),
    tags(
        (name = "seeds", description = "The addresses at which nodes meet. A public seed makes a DYNAMIC cluster public."),
        (name = "nodes", description = "Registered nodes, which of them are present, and the paths between them."),
        (name = "clusters", description = "Clusters and their network types."),
        (name = "join-tokens", description = "Tokens with which nodes join a cluster."),
        (name = "access", description = "An application's users: issuers of passes, access rules and lock-outs."),
        (name = "relay", description = "TURN: credentials and allocations. Needs a server with a relay."),
        (name = "events", description = "A stream of events. `/asyncapi.yaml` describes them."),
        (name = "status", description = "The server's state (public, without addresses), reload and drain."),
        (name = "health", description = "Probes. Public."),
        (name = "cluster-secrets", description = "Shared secrets with which nodes join instead of a token."),
        (name = "api-tokens", description = "The tokens of this interface."),
        (name = "audit", description = "Who did what, when, from where."),
        (name = "backup", description = "The registry, logs, keys and tokens as one file, while the server runs."),
        (name = "control", description = "The control channel by long polling, for nodes whose network breaks WebSockets."),
        (name = "server", description = "Add-on: several servers that replicate one registry."),
        (name = "publishing", description = "Add-on: public addresses for the offers of machines, and who may have them."),
        (name = "logs", description = "Add-on: logs, whose entries all readers get in one order, and the messages that are kept for members."),
        (name = "blocks", description = "Add-on: the directory of which node has which block, how hot it is, and which nodes are there.")
    )
)]
struct Head;

/// The contract without its routes.
pub(crate) fn contract_head() -> utoipa::openapi::OpenApi {
    let mut contract = Head::openapi();
    let components = contract.components.get_or_insert_default();
    let schemes = [
        ("admin", "The admin token, which allows everything: `admin-token` in the server's data directory."),
        ("viewer", "The viewer token, which allows reading: `viewer-token` in the server's data directory."),
        (
            scopes::SCHEME,
            "A token from `POST /v1/scoped-tokens`. It needs one of the scopes that an operation names, or `admin`.",
        ),
    ];
    for (name, description) in schemes {
        let bearer = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(description)).build();
        components.add_security_scheme(name, SecurityScheme::Http(bearer));
    }
    contract
}

/// Adds scopes, examples and possible problems to each operation.
pub(crate) fn complete(contract: &mut utoipa::openapi::OpenApi) {
    scopes::describe(contract);
    complete::complete(contract);
    share::share(contract);
    drop_unused_tags(contract);
}

/// Removes the tags of the add-ons that this build lacks.
fn drop_unused_tags(contract: &mut utoipa::openapi::OpenApi) {
    let all = contract.paths.paths.values_mut().flat_map(operations);
    let used: Vec<String> = all.filter_map(|(_, operation)| operation.tags.clone()).flatten().collect();
    if let Some(tags) = &mut contract.tags {
        tags.retain(|tag| used.contains(&tag.name));
    }
}

/// The contract's text, the same byte for byte each time.
pub(crate) fn yaml(contract: &utoipa::openapi::OpenApi) -> String {
    #[allow(clippy::expect_used, reason = "plain data with string keys; the contract test would fail first")]
    contract.to_yaml().expect("the contract serialises")
}

/// `/openapi.yaml`, `/asyncapi.yaml` and `/docs`.
pub(crate) fn routes() -> Router<App> {
    let media_type = [(CONTENT_TYPE, HeaderValue::from_static("application/yaml"))];
    let contract = || CONTRACT.get_or_init(crate::http::contract).as_str();
    let events = (media_type.clone(), EVENTS_CONTRACT);
    let config = Config::new([CONTRACT_FROM_UI])
        .validator_url("none")
        .display_request_duration(true)
        .use_base_layout()
        .doc_expansion("none")
        .default_models_expand_depth(0)
        .filter(true);
    let policy = HeaderValue::from_static(UI_POLICY);
    // Swagger UI's files are compiled in with gzip.
    Router::from(SwaggerUi::new("/docs").config(config))
        .layer(from_fn(decompress_unless_accepted))
        .layer(map_response(make_redirect_relative))
        .layer(SetResponseHeaderLayer::if_not_present(CONTENT_SECURITY_POLICY, policy))
        .route(CONTRACT_PATH, get(move || std::future::ready((media_type, contract()))))
        .route("/asyncapi.yaml", get(move || std::future::ready(events)))
}

/// Makes Swagger UI's only redirect, from `/docs` to `/docs/`, relative, for proxies that add a path prefix.
async fn make_redirect_relative(mut response: Response) -> Response {
    if let Some(location) = response.headers_mut().get_mut(LOCATION) {
        *location = HeaderValue::from_static("docs/");
    }
    response
}
