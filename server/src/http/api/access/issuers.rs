//! Endpoints for managing issuers, the application backends that sign passes (JWTs).

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::NodeName;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Body, Path, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::service::passes::{jwks, keys};
use crate::service::{Cluster, Issuer, ServiceError};
use crate::store::issuers::{IssuerKey, IssuerRow};
use crate::util::clock::UnixMs;

/// The longest `issuer` or `audience`, in characters.
const MAX_CLAIM_LEN: usize = 255;

/// The configuration of an issuer.
///
/// Set exactly one of `public_key`, `jwks` and `jwks_url`. An issuer can have up to 16 keys, which
/// must be Ed25519, P-256 or RSA keys.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewIssuer {
    /// The expected value of the `iss` claim. Defaults to the issuer's name.
    #[schema(min_length = 1, max_length = 255)]
    issuer: Option<String>,
    /// The expected value of the `aud` claim. Defaults to `meetpoint:CLUSTER`.
    #[schema(min_length = 1, max_length = 255)]
    audience: Option<String>,
    /// One or more PEM-encoded public keys.
    public_key: Option<String>,
    /// The public keys as a JWK Set (RFC 7517).
    #[schema(value_type = Option<Object>)]
    jwks: Option<Value>,
    /// The HTTPS URL of a JWK Set. The server first fetches it when it receives a pass signed with
    /// an unknown key, and then refreshes it every five minutes.
    jwks_url: Option<String>,
}

/// An application backend that signs passes (JWTs), which nodes use to join the cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerView {
    /// The issuer's name.
    name: String,
    /// The expected value of the `iss` claim.
    issuer: String,
    /// The expected value of the `aud` claim.
    audience: String,
    /// The configured keys, or the keys most recently fetched from `jwks_url`.
    keys: Vec<IssuerKeyView>,
    /// The URL of the issuer's JWK Set, if one is configured.
    jwks_url: Option<String>,
    /// The error from the most recent request to `jwks_url`, if that request failed.
    jwks_error: Option<String>,
}

/// One of an issuer's public keys.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerKeyView {
    /// The key's ID in the JWK Set.
    kid: Option<String>,
    /// The signature algorithm: `EdDSA`, `ES256` or `RS256`.
    algorithm: String,
}

/// The issuers of a cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerList {
    /// The issuers, sorted by name. A cluster can have up to 16.
    items: Vec<IssuerView>,
}

impl From<&Issuer> for IssuerView {
    fn from(known: &Issuer) -> Self {
        let IssuerRow { name, issuer, audience, jwks_url, keys, .. } = known.row.clone();
        let view = |key: IssuerKey| IssuerKeyView { kid: key.kid, algorithm: format!("{:?}", key.algorithm) };
        let jwks_error = known.jwks.as_ref().and_then(|jwks| jwks.error());
        Self { name, issuer, audience, keys: keys.into_iter().map(view).collect(), jwks_url, jwks_error }
    }
}

impl NewIssuer {
    fn check(self, cluster: &Cluster, name: &str) -> Result<IssuerRow, String> {
        name.parse::<NodeName>().map_err(|error| format!("name: {error}"))?;
        let issuer = self.issuer.unwrap_or_else(|| name.to_owned());
        let audience = self.audience.unwrap_or_else(|| format!("meetpoint:{}", cluster.name));
        for (field, text) in [("issuer", &issuer), ("audience", &audience)] {
            if !(1..=MAX_CLAIM_LEN).contains(&text.chars().count()) || text.contains(char::is_control) {
                return Err(format!(
                    "{field}: must be 1 to {MAX_CLAIM_LEN} characters long, with no control characters"
                ));
            }
        }
        let url = self
            .jwks_url
            .as_deref()
            .map(jwks::parse_url)
            .transpose()
            .map_err(|why| format!("jwks_url: {why}"))?;
        let keys = match (&self.public_key, &self.jwks, &url) {
            (Some(pem), None, None) => keys::from_pem(pem).map_err(|why| format!("public_key: {why}"))?,
            (None, Some(set), None) => keys::from_jwks(set).map_err(|why| format!("jwks: {why}"))?,
            (None, None, Some(_)) => Vec::new(),
            _ => return Err("exactly one of `public_key`, `jwks` and `jwks_url` must be set".to_owned()),
        };
        if keys.is_empty() && url.is_none() {
            return Err(keys::EXPECTED.to_owned());
        }
        Ok(IssuerRow {
            cluster: cluster.id,
            name: name.to_owned(),
            issuer,
            audience,
            jwks_url: url.map(String::from),
            keys,
        })
    }
}

fn views(app: &App, cluster: &Cluster) -> Vec<IssuerView> {
    app.service
        .issuers()
        .iter()
        .filter(|issuer| issuer.row.cluster == cluster.id)
        .map(IssuerView::from)
        .collect()
}

/// List issuers
///
/// An issuer is an application backend that signs passes (JWTs), which nodes use to join the
/// cluster.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/issuers", tag = "access", operation_id = "list_issuers", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = IssuerList, description = "The cluster's issuers")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<Json<IssuerList>, Problem> {
    let cluster = app.service.cluster(&cluster)?;
    Ok(Json(IssuerList { items: views(&app, &cluster) }))
}

/// Create or replace an issuer
///
/// Nodes that have already joined stay connected until their passes (JWTs) expire. To rotate a key,
/// configure both the old and the new key until all passes signed with the old key have expired.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/issuers/{name}", tag = "access", operation_id = "put_issuer", security(("admin" = [])),
    request_body = NewIssuer,
    responses(
        (status = OK, body = IssuerView, description = "The created or replaced issuer")
    )
)]
pub(crate) async fn put(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
    Body(body): Body<NewIssuer>,
) -> Result<Json<IssuerView>, Problem> {
    let cluster = app.service.cluster(&cluster)?;
    let row = body.check(&cluster, &name).map_err(|detail| Problem::new(ProblemCode::Invalid, detail))?;
    app.service.put_issuer(UnixMs::now(), actor, &cluster, row).await?;
    Ok(Json(
        views(&app, &cluster)
            .into_iter()
            .find(|view| view.name == name)
            .ok_or(ServiceError::UnknownIssuer)?,
    ))
}

/// Remove an issuer
///
/// Nodes that joined with a pass (JWT) from this issuer are disconnected.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/issuers/{name}", tag = "access", operation_id = "remove_issuer", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "The issuer was removed")
    )
)]
pub(crate) async fn remove(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.remove_issuer(UnixMs::now(), actor, &cluster, name).await?;
    Ok(StatusCode::NO_CONTENT)
}
