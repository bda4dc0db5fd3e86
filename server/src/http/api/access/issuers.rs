//! REST: the backends whose passes admit nodes.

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

/// An issuer, with exactly one of `public_key`, `jwks` and `jwks_url`. Keys are Ed25519, P-256 or RSA, and at most 16.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewIssuer {
    /// The claim `iss` of its passes; the issuer's name if absent.
    #[schema(min_length = 1, max_length = 255)]
    issuer: Option<String>,
    /// The claim `aud` of its passes; `meetpoint:CLUSTER` if absent.
    #[schema(min_length = 1, max_length = 255)]
    audience: Option<String>,
    /// One or more public keys in PEM.
    public_key: Option<String>,
    /// A JWK Set (RFC 7517).
    #[schema(value_type = Option<Object>)]
    jwks: Option<Value>,
    /// The `https` URL of a JWK Set. The server fetches it when a pass has an unknown key, and from then on every five minutes.
    jwks_url: Option<String>,
}

/// A backend whose passes admit nodes.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerView {
    /// The issuer's name.
    name: String,
    /// The claim `iss` of its passes.
    issuer: String,
    /// The claim `aud` of its passes.
    audience: String,
    /// The keys that were given, or last fetched.
    keys: Vec<IssuerKeyView>,
    /// The address from which the keys are fetched.
    jwks_url: Option<String>,
    /// Why the last request to that address has failed.
    jwks_error: Option<String>,
}

/// A public key of an issuer.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerKeyView {
    /// The key's id in its JWK Set.
    kid: Option<String>,
    /// `EdDSA`, `ES256` or `RS256`.
    algorithm: String,
}

/// A cluster's issuers.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerList {
    /// At most 16, ordered by name.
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
                    "{field}: 1 to {MAX_CLAIM_LEN} characters, none of them a control character"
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
            _ => return Err("expected exactly one of public_key, jwks and jwks_url".to_owned()),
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

/// Lists the issuers of passes.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/issuers", tag = "access", operation_id = "list_issuers", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = IssuerList, description = "The issuers")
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

/// Adds or replaces an issuer of passes.
///
/// Nodes that have joined stay until their passes end. To rotate a key, give the old and the new one for that long.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/issuers/{name}", tag = "access", operation_id = "put_issuer", security(("admin" = [])),
    request_body = NewIssuer,
    responses(
        (status = OK, body = IssuerView, description = "The issuer")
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

/// Removes an issuer, and disconnects its nodes.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/issuers/{name}", tag = "access", operation_id = "remove_issuer", security(("admin" = [])),
    responses(
        (status = NO_CONTENT, description = "Removed")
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
