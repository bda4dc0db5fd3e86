//! REST API handlers, with one module per OpenAPI tag.

pub(crate) mod access;
pub(crate) mod api_tokens;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod clusters;
pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod join_tokens;
pub(crate) mod nodes;
pub(crate) mod relay;
pub(crate) mod secrets;
pub(crate) mod seeds;
pub(crate) mod servers;
pub(crate) mod status;

use utoipa_axum::router::OpenApiRouter;

use super::App;
use super::middleware::boxed_handler::routes;
use super::web::docs;
use access::{issuers, lockouts, passes, rooms, rules};
use join_tokens::{invitations, logins, tokens};

/// The contract's routes. `middleware::scopes` says which tokens may use each. No token is needed for `health`, `status`
/// and `seeds::proof`, a seed's own registration, a cluster's signed revocations, and requests that nodes or logins sign.
pub(super) fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::with_openapi(docs::contract_head())
        .routes(routes!(health::healthz))
        .routes(routes!(health::readyz))
        .routes(routes!(status::metrics::metrics))
        .routes(routes!(status::status))
        .routes(routes!(status::history::get))
        .routes(routes!(clusters::list, clusters::add))
        .routes(routes!(seeds::proof::prove))
        .routes(routes!(clusters::get, clusters::change, clusters::remove))
        .routes(routes!(seeds::list, seeds::register))
        .routes(routes!(seeds::get, seeds::put, seeds::change, seeds::remove))
        .routes(routes!(seeds::drain::get, seeds::drain::begin, seeds::drain::end))
        .routes(routes!(seeds::invitations::create))
        .routes(routes!(nodes::list, nodes::forget))
        .routes(routes!(nodes::get, nodes::rename, nodes::remove))
        .routes(routes!(nodes::end_session))
        .routes(routes!(nodes::replace))
        .routes(routes!(nodes::members::list))
        .routes(routes!(nodes::paths::list::list))
        .routes(routes!(nodes::paths::explain))
        .routes(routes!(nodes::leases::list))
        .routes(routes!(nodes::leases::remove))
        .routes(routes!(nodes::revocations::list, nodes::revocations::tell))
        .routes(routes!(nodes::revocations::lift))
        .routes(routes!(nodes::refusals::list))
        .routes(routes!(tokens::list, tokens::create))
        .routes(routes!(tokens::get, tokens::revoke))
        .routes(routes!(tokens::remove_nodes))
        .routes(routes!(invitations::create))
        .routes(routes!(invitations::get))
        .routes(routes!(logins::log_in))
        .routes(routes!(nodes::pending::list))
        .routes(routes!(nodes::pending::approve))
        .routes(routes!(nodes::pending::deny))
        .routes(routes!(secrets::list, secrets::add))
        .routes(routes!(secrets::remove))
        .routes(routes!(api_tokens::list))
        .routes(routes!(api_tokens::replace))
        .routes(routes!(api_tokens::drop_before))
        .routes(routes!(api_tokens::scoped::list, api_tokens::scoped::create))
        .routes(routes!(api_tokens::scoped::revoke))
        .routes(routes!(events::watch))
        .routes(routes!(events::create_ticket))
        .routes(routes!(status::operations::reload))
        .routes(routes!(status::operations::drain))
        .routes(routes!(servers::list))
        .routes(routes!(servers::remove))
        .routes(routes!(servers::restart))
        .routes(routes!(servers::sites::list))
        .routes(routes!(audit::list))
        .merge(access_routes())
        .merge(relay_routes())
}

/// The part of [`routes`] about an application's users.
fn access_routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .routes(routes!(issuers::list))
        .routes(routes!(issuers::get, issuers::put, issuers::remove))
        .routes(routes!(passes::check))
        .routes(routes!(rules::explain))
        .routes(routes!(nodes::get_attributes, nodes::set_attributes))
        .routes(routes!(lockouts::list))
        .routes(routes!(lockouts::get, lockouts::put, lockouts::remove))
        .routes(routes!(rooms::list))
        .routes(routes!(rooms::get, rooms::close))
        .routes(routes!(rooms::remove_member))
}

/// The part of [`routes`] about the relay.
fn relay_routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .routes(routes!(relay::credentials::create))
        .routes(routes!(relay::endpoints::list))
        .routes(routes!(relay::refusals::list))
        .routes(routes!(relay::usage::list))
        .routes(routes!(relay::usage::export))
        .routes(routes!(relay::limits::list_quotas))
        .routes(routes!(relay::limits::get_quota, relay::limits::put_quota, relay::limits::remove_quota))
        .routes(routes!(relay::limits::get_revocation, relay::limits::revoke, relay::limits::restore))
        .routes(routes!(relay::users::list))
        .routes(routes!(relay::users::get, relay::users::put, relay::users::remove))
        .routes(routes!(relay::secrets::list, relay::secrets::add))
        .routes(routes!(relay::secrets::remove))
        .routes(routes!(relay::list))
        .routes(routes!(relay::end))
}
