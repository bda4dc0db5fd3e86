//! Checks whether a token is authorized for a route, based on the HTTP method and the matched path.
//!
//! All token extractors go through this check. The required scopes come from a table, which is also
//! used to document each operation in the OpenAPI specification. A route that is missing from the
//! table requires full permissions.

mod table;

use axum::extract::{FromRequestParts as _, MatchedPath, RawPathParams};
use axum::http::Method;
use axum::http::request::Parts;
use meetpoint_proto::ClusterName;
use meetpoint_proto::access::Attributes;
use utoipa::openapi::OpenApi;
use utoipa::openapi::path::PathItem;
use utoipa::openapi::security::SecurityRequirement;

use self::table::{Reach, UNLISTED, find};
use super::extract::{Denied, UNKNOWN};
use super::problem::{Problem, ProblemCode};
use crate::http::App;
use crate::service::api_tokens::{Holder, Role, VerifiedToken};
use crate::types::api_scope::ApiScope;
use crate::util::clock::UnixMs;

/// The contract's security scheme of scoped tokens.
pub(crate) const SCHEME: &str = "scoped";
/// The refusal of a request beyond a token's cluster. It does not reveal whether another cluster exists.
const BEYOND_CLUSTER: &str = "the token is restricted to one cluster and cannot access this resource";

/// Verifies a token, and that it may use the request's route.
pub(crate) async fn admit(app: &App, parts: &mut Parts, presented: &str) -> Result<VerifiedToken, Denied> {
    app.access.admin_networks.check(&parts.extensions)?;

    let now = UnixMs::now();
    let token = app.keys.api_tokens.verify(now, presented).ok_or(UNKNOWN)?;
    app.service.note_scoped_token_use(now, token.digest());
    authorize(app, parts, token).await?;
    Ok(token)
}

/// Checks that a valid token may use the request's route.
pub(crate) async fn authorize(app: &App, parts: &mut Parts, token: VerifiedToken) -> Result<(), Denied> {
    let method = if parts.method == Method::HEAD { "GET" } else { parts.method.as_str() };
    let route = parts.extensions.get::<MatchedPath>();
    let group = route.and_then(|route| find(method, route.as_str())).unwrap_or(&UNLISTED);
    if !group.scopes.iter().any(|scope| token.scopes.allow(*scope)) {
        return Err(Denied::Forbidden(lacks(token, group.scopes)));
    }
    let Some(own) = token.cluster else { return Ok(()) };
    let is_within = match group.reach {
        Reach::Server => false,
        Reach::Confined => true,
        Reach::Cluster => {
            let params = RawPathParams::from_request_parts(parts, app).await.ok();
            let named = params.iter().flatten().find(|(key, _)| *key == "cluster");
            named.is_some_and(|(_, name)| app.service.cluster(name).is_ok_and(|cluster| cluster.id == own))
        }
    };
    if is_within { Ok(()) } else { Err(Denied::Forbidden(BEYOND_CLUSTER.to_owned())) }
}

/// Checks a further scope, which a `field` of the request's body needs.
pub(crate) fn require(token: VerifiedToken, scope: ApiScope, field: &str) -> Result<(), Problem> {
    if token.scopes.allow(scope) {
        return Ok(());
    }
    Err(Problem::new(ProblemCode::Forbidden, format!("{field}: {}", lacks(token, &[scope]))))
}

/// Checks that the token may give new nodes an owner or tags, by which the access rules decide.
pub(crate) fn may_attest(token: VerifiedToken, attributes: &Attributes) -> Result<(), Problem> {
    if attributes.is_empty() { Ok(()) } else { require(token, ApiScope::Nodes, "owner, tags") }
}

/// The cluster to which a handler must confine the token, if any. Refuses a request that has `named` another one.
pub(crate) fn confine(
    app: &App,
    token: VerifiedToken,
    named: Option<&str>,
) -> Result<Option<ClusterName>, Problem> {
    let Some(id) = token.cluster else { return Ok(None) };
    let is_own = named.is_none_or(|name| app.service.cluster(name).is_ok_and(|cluster| cluster.id == id));
    let own = app.service.cache().cluster_name(id).filter(|_| is_own);
    own.map(Some).ok_or_else(|| Problem::new(ProblemCode::Forbidden, BEYOND_CLUSTER))
}

/// Checks that a token that is bound to a cluster names a relay user of that cluster.
pub(crate) fn confine_relay_user(app: &App, token: VerifiedToken, user: &str) -> Result<(), Problem> {
    match confine(app, token, None)? {
        Some(own) if !user.starts_with(&format!("{own}/")) => {
            let detail =
                format!("user: must start with `{own}/`, because the token is restricted to that cluster");
            Err(Problem::new(ProblemCode::Forbidden, detail))
        }
        _ => Ok(()),
    }
}

fn lacks(token: VerifiedToken, scopes: &[ApiScope]) -> String {
    if token.holder == Holder::Role(Role::Viewer) {
        return "the viewer token is not permitted to perform this operation".to_owned();
    }
    let scopes: Vec<_> = scopes.iter().map(|scope| scope.as_str()).collect();
    format!("this operation requires a token with the scope `{}`", scopes.join("` or `"))
}

/// Adds to each listed operation the scopes of which it needs one.
pub(crate) fn describe(contract: &mut OpenApi) {
    for (path, item) in &mut contract.paths.paths {
        let PathItem { get, put, post, delete, patch, .. } = item;
        for (method, operation) in
            [("GET", get), ("PUT", put), ("POST", post), ("DELETE", delete), ("PATCH", patch)]
        {
            let (Some(operation), Some(group)) = (operation, find(method, path)) else { continue };
            let scopes = group.scopes.iter().map(|scope| SecurityRequirement::new(SCHEME, [scope.as_str()]));
            operation.security.get_or_insert_default().extend(scopes);
        }
    }
}
