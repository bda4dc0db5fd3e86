//! Serves the OpenAPI specification and a web UI for browsing it.
//!
//! The UI is embedded in the binary and does not load any external resources.

mod alternatives;
pub(crate) mod binary;
mod complete;
mod path_parameters;
mod read_only;
mod share;
mod views;

use std::sync::OnceLock;

use axum::Router;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION};
use axum::middleware::{Next, from_fn, map_response};
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use tower_http::set_header::SetResponseHeaderLayer;
use utoipa::OpenApi;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa_swagger_ui::SwaggerUi;

use super::path_item::operations;
use crate::http::App;
use crate::http::middleware::gzip::decompress_unless_accepted;
use crate::http::middleware::problem::Problem;
use crate::http::middleware::scopes;

const CONTRACT_PATH: &str = "/openapi.yaml";
/// The page that starts Swagger UI. Its scripts are served with those of the dashboard.
const PAGE: &str = include_str!("../../../dashboard/docs/index.html");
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
        (
            name = "status",
            description = "Check the server status, reload the configuration, or drain the server. The \
                 status requires no authentication and contains no addresses."
        ),
        (name = "clusters", description = "Manage clusters and their network types."),
        (
            name = "seeds",
            description = "Manage seeds, the addresses that nodes connect to. Adding a public seed makes a \
                 DYNAMIC cluster public."
        ),
        (
            name = "nodes",
            description = "Manage registered nodes, see which are online, and inspect the paths between \
                 them."
        ),
        (name = "join-tokens", description = "Manage the tokens that nodes use to join a cluster."),
        (
            name = "access",
            description = "Control access for your application's users with pass (JWT) issuers, access \
                 rules, rooms and lockouts."
        ),
        (
            name = "relay",
            description = "Manage TURN credentials and allocations. Requires the relay to be enabled."
        ),
        (
            name = "events",
            description = "Subscribe to server events. The event types are described in `/asyncapi.yaml`."
        ),
        (name = "health", description = "Health probes. No authentication is required."),
        (
            name = "cluster-secrets",
            description = "Manage the shared secrets that nodes can use instead of a join token."
        ),
        (name = "api-tokens", description = "Manage the tokens that grant access to this API."),
        (
            name = "audit",
            description = "Read the audit log, which records who did what, when, and from which address."
        ),
        (
            name = "backup",
            description = "Back up the registry, logs, keys and tokens of a running server to a single \
                 file."
        ),
        (
            name = "control",
            description = "The control channel over HTTP long polling, for nodes on networks that block \
                 WebSockets."
        ),
        (name = "server", description = "Add-on: manage replicated servers that share one registry."),
        (
            name = "publishing",
            description = "Add-on: manage the public addresses of published services, and control who \
                           can publish."
        ),
        (
            name = "logs",
            description = "Add-on: ordered logs and store-and-forward messages between nodes. All \
                           readers of a log receive its entries in the same order."
        ),
        (
            name = "blocks",
            description = "Add-on: the block directory, which tracks which nodes hold each block of \
                           data, how often blocks are used, and which nodes are online."
        )
    )
)]
struct Head;

/// The contract without its routes.
pub(crate) fn contract_head() -> utoipa::openapi::OpenApi {
    let mut contract = Head::openapi();
    let components = contract.components.get_or_insert_default();
    let schemes = [
        (
            "admin",
            "The admin token grants full access. It is stored in the `admin-token` file in the server's \
             data directory.",
        ),
        (
            "viewer",
            "The viewer token grants read-only access. It is stored in the `viewer-token` file in the \
             server's data directory.",
        ),
        (
            scopes::SCHEME,
            "A scoped token created with `POST /v1/scoped-tokens`. It must have the `admin` scope or one of \
             the scopes listed for the operation.",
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
    alternatives::describe(contract);
    complete::complete(contract);
    read_only::describe(contract);
    share::share(contract);
    drop_unused_tags(contract);
    views::describe(contract);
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
    let policy = HeaderValue::from_static(UI_POLICY);
    // Swagger UI's files are compiled in with gzip.
    Router::from(SwaggerUi::new("/docs"))
        .layer(from_fn(decompress_unless_accepted))
        .layer(from_fn(replace_page))
        .layer(map_response(make_redirect_relative))
        .layer(SetResponseHeaderLayer::if_not_present(CONTENT_SECURITY_POLICY, policy))
        .route(CONTRACT_PATH, get(move || std::future::ready((media_type, contract()))))
        .route("/asyncapi.yaml", get(move || std::future::ready(events)))
}

/// Serves our page instead of the one that Swagger UI includes.
async fn replace_page(request: Request, next: Next) -> Response {
    if request.method().is_safe() && matches!(request.uri().path(), "/docs/" | "/docs/index.html") {
        return Html(PAGE).into_response();
    }
    next.run(request).await
}

/// Makes Swagger UI's only redirect, from `/docs` to `/docs/`, relative, for proxies that add a path prefix.
async fn make_redirect_relative(mut response: Response) -> Response {
    if let Some(location) = response.headers_mut().get_mut(LOCATION) {
        *location = HeaderValue::from_static("docs/");
    }
    response
}
