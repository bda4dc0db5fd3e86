//! Endpoints for managing issuers, the application backends that sign passes (JWTs).

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use meetpoint_proto::NodeName;
use meetpoint_proto::pass::default_audience;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Admin, Path, Reader};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::replacement::Replacement;
use crate::service::passes::keys;
use crate::service::passes::provider::{self, FetchError};
use crate::service::{Cluster, Issuer, ServiceError};
use crate::store::issuers::{ClaimMapping, IssuerKey, IssuerRow};
use crate::types::room_syntax::RoomSyntax;
use crate::util::clock::UnixMs;

/// The maximum length of `issuer`, `audience` and the name of a claim, in characters.
const MAX_CLAIM_LEN: usize = 255;
/// The maximum length of an owner prefix, which leaves room for the user's ID.
const MAX_PREFIX_LEN: usize = 63;

/// The configuration of an issuer.
///
/// Set exactly one of `public_key`, `jwks`, `jwks_url` and `oidc_url`. An issuer can have up to 16
/// keys, which must be Ed25519, P-256, P-384 or RSA keys. To select a nested claim, separate the
/// levels with dots, as in `realm_access.roles`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewIssuer {
    /// The expected value of the `iss` claim. Defaults to the `issuer` of the discovery document,
    /// or else to the issuer's name.
    #[schema(min_length = 1, max_length = 255)]
    issuer: Option<String>,
    /// The expected value of the `aud` claim. Defaults to `meetpoint:CLUSTER`.
    #[schema(min_length = 1, max_length = 255)]
    audience: Option<String>,
    /// One or more PEM-encoded public keys, or a certificate.
    public_key: Option<String>,
    /// The public keys as a JWK Set (RFC 7517).
    #[schema(value_type = Option<serde_json::Map<String, Value>>)]
    jwks: Option<Value>,
    /// The HTTPS URL of a JWK Set. The server fetches it immediately, every five minutes, and when
    /// a pass is signed with an unknown key. If the first request fails, the issuer is still saved,
    /// and the response contains `jwks_error`.
    jwks_url: Option<String>,
    /// The issuer URL of an OIDC provider, or the URL of its discovery document. The issuer is only
    /// saved if the server can fetch the document and the keys.
    oidc_url: Option<String>,
    /// The claim that must contain the node's ID. Defaults to `node`. Use `nonce` for ID tokens.
    #[schema(min_length = 1, max_length = 255)]
    node_claim: Option<String>,
    /// The claim that identifies the user. Defaults to `sub`.
    #[schema(min_length = 1, max_length = 255)]
    owner_claim: Option<String>,
    /// The claim that lists the node's tags, or an empty string for none. Defaults to `tags`.
    #[schema(max_length = 255)]
    tags_claim: Option<String>,
    /// The claim that lists the allowed rooms, or an empty string for none. Defaults to `rooms`.
    #[schema(max_length = 255)]
    rooms_claim: Option<String>,
    /// Whether the rooms claim can contain wildcards. Defaults to `auto`.
    room_syntax: Option<RoomSyntax>,
    /// The claim that contains the node's name, or an empty string for none. Defaults to none if
    /// `oidc_url` is set or `node_claim` is `nonce`, and to `name` otherwise.
    #[schema(max_length = 255)]
    name_claim: Option<String>,
    /// Text to prepend to each owner, which keeps the users of different issuers apart.
    #[schema(max_length = 63)]
    owner_prefix: Option<String>,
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
    /// The URL of the OIDC discovery document, if one is configured.
    oidc_url: Option<String>,
    /// The claim that must contain the node's ID.
    node_claim: String,
    /// The claim that identifies the user.
    owner_claim: String,
    /// The claim that lists the node's tags, or an empty string for none.
    tags_claim: String,
    /// The claim that lists the allowed rooms, or an empty string for none.
    rooms_claim: String,
    /// Whether the rooms claim can contain wildcards.
    room_syntax: RoomSyntax,
    /// The claim that contains the node's name, or an empty string for none.
    name_claim: String,
    /// The text that is prepended to each owner.
    owner_prefix: String,
    /// Possible mistakes in the configuration, such as a missing owner prefix.
    warnings: Vec<String>,
}

/// One of an issuer's public keys.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerKeyView {
    /// The key's ID in the JWK Set.
    kid: Option<String>,
    /// The signature algorithm, such as `EdDSA` or `ES256`. An RSA key that does not specify one is
    /// listed as `RS256`, and also accepts the other RSA algorithms.
    algorithm: String,
}

/// The issuers of a cluster.
#[derive(Serialize, ToSchema)]
pub(crate) struct IssuerList {
    /// The issuers, sorted by name. A cluster can have up to 16.
    items: Vec<IssuerView>,
}

impl IssuerView {
    fn new(known: &Issuer, all: &[Issuer]) -> Self {
        let IssuerRow { name, issuer, audience, jwks_url, keys, oidc_url, mapping, .. } = known.row.clone();
        let view = |key: IssuerKey| IssuerKeyView { kid: key.kid, algorithm: format!("{:?}", key.algorithm) };
        Self {
            name,
            issuer,
            audience,
            keys: keys.into_iter().map(view).collect(),
            jwks_url,
            jwks_error: known.jwks.as_ref().and_then(|jwks| jwks.error()),
            oidc_url,
            node_claim: mapping.node,
            owner_claim: mapping.owner,
            tags_claim: mapping.tags,
            rooms_claim: mapping.rooms,
            room_syntax: mapping.room_syntax,
            name_claim: mapping.name,
            owner_prefix: mapping.owner_prefix,
            warnings: known.owner_warnings(all).into_iter().chain(known.room_syntax_warning()).collect(),
        }
    }
}

impl NewIssuer {
    /// Validates the issuer. If the body has no source of keys, the issuer gets `kept_keys`.
    fn check(
        &self,
        cluster: &Cluster,
        name: &str,
        kept_keys: Option<&[IssuerKey]>,
    ) -> Result<IssuerRow, String> {
        name.parse::<NodeName>().map_err(|error| format!("name: {error}"))?;
        let audience = self.audience.clone().unwrap_or_else(|| default_audience(&cluster.name));
        let mut row = IssuerRow {
            cluster: cluster.id,
            name: name.to_owned(),
            issuer: checked("issuer", self.issuer.as_deref().unwrap_or(name), 1, MAX_CLAIM_LEN)?,
            audience: checked("audience", &audience, 1, MAX_CLAIM_LEN)?,
            jwks_url: None,
            keys: Vec::new(),
            oidc_url: None,
            mapping: self.mapping()?,
        };

        match (&self.public_key, &self.jwks, &self.jwks_url, &self.oidc_url) {
            (Some(pem), None, None, None) => {
                row.keys = keys::from_pem(pem).map_err(|why| format!("public_key: {why}"))?;
            }
            (None, Some(set), None, None) => {
                row.keys = keys::from_jwks(set).map_err(|why| format!("jwks: {why}"))?;
            }
            (None, None, Some(url), None) => {
                row.jwks_url =
                    Some(provider::parse_url(url).map_err(|why| format!("jwks_url: {why}"))?.into());
            }
            (None, None, None, Some(url)) => {
                row.oidc_url =
                    Some(provider::discovery_url(url).map_err(|why| format!("oidc_url: {why}"))?.into());
            }
            (None, None, None, None) if let Some(keys) = kept_keys => row.keys = keys.to_vec(),
            _ => {
                return Err(
                    "exactly one of `public_key`, `jwks`, `jwks_url` and `oidc_url` must be set".to_owned()
                );
            }
        }
        Ok(row)
    }

    fn mapping(&self) -> Result<ClaimMapping, String> {
        let uses_id_tokens = self.node_claim.as_deref() == Some("nonce");
        if uses_id_tokens && self.oidc_url.is_some() && self.audience.is_none() {
            return Err(
                "audience: to accept ID tokens, set --audience to your application's client ID".to_owned()
            );
        }

        let mut default = ClaimMapping::default();
        if uses_id_tokens || self.oidc_url.is_some() {
            // In OpenID Connect, `name` is a person's name, which is neither unique nor verified.
            default.name.clear();
        }

        let claim = |field, given: &Option<String>, default: &str, min_len| {
            checked(field, given.as_deref().unwrap_or(default), min_len, MAX_CLAIM_LEN)
        };
        let prefix = self.owner_prefix.as_deref().unwrap_or_default();
        Ok(ClaimMapping {
            node: claim("node_claim", &self.node_claim, &default.node, 1)?,
            owner: claim("owner_claim", &self.owner_claim, &default.owner, 1)?,
            tags: claim("tags_claim", &self.tags_claim, &default.tags, 0)?,
            rooms: claim("rooms_claim", &self.rooms_claim, &default.rooms, 0)?,
            name: claim("name_claim", &self.name_claim, &default.name, 0)?,
            owner_prefix: checked("owner_prefix", prefix, 0, MAX_PREFIX_LEN)?,
            room_syntax: self.room_syntax.unwrap_or_default(),
        })
    }

    /// Warns about each setting of a replaced issuer that changes only because it was omitted.
    fn reset_warnings(&self, old: &IssuerRow, new: &IssuerRow) -> Vec<String> {
        let syntax = |syntax: RoomSyntax| syntax.as_str().to_owned();
        let settings = [
            ("issuer", &self.issuer, &old.issuer, &new.issuer),
            ("audience", &self.audience, &old.audience, &new.audience),
            ("node_claim", &self.node_claim, &old.mapping.node, &new.mapping.node),
            ("owner_claim", &self.owner_claim, &old.mapping.owner, &new.mapping.owner),
            ("tags_claim", &self.tags_claim, &old.mapping.tags, &new.mapping.tags),
            ("rooms_claim", &self.rooms_claim, &old.mapping.rooms, &new.mapping.rooms),
            (
                "room_syntax",
                &self.room_syntax.map(syntax),
                &syntax(old.mapping.room_syntax),
                &syntax(new.mapping.room_syntax),
            ),
            ("name_claim", &self.name_claim, &old.mapping.name, &new.mapping.name),
            ("owner_prefix", &self.owner_prefix, &old.mapping.owner_prefix, &new.mapping.owner_prefix),
        ];

        let mut warnings = Vec::new();
        for (field, given, old, new) in settings {
            if given.is_none() && old != new {
                warnings.push(format!(
                    "`{field}` was omitted, so it changed from {old:?} to {new:?}; to undo this, add the \
                     issuer again with the previous value"
                ));
            }
        }
        warnings
    }

    /// Completes the row with what the issuer publishes. A failing `jwks_url` is returned instead
    /// of being rejected, because a backend may register itself before it starts listening.
    async fn fetch_into(&self, row: &mut IssuerRow) -> Result<Option<FetchError>, String> {
        let Some(source) = row.key_source() else { return Ok(None) };
        let published = match provider::fetch(&source).await {
            Ok(published) => published,
            Err(error) if row.oidc_url.is_none() => return Ok(Some(error)),
            Err(error) => return Err(format!("oidc_url: failed to read {error}")),
        };

        if let (Some(url), Some(issuer), None) = (&row.oidc_url, &published.issuer, &self.issuer) {
            row.issuer = checked("issuer", issuer, 1, MAX_CLAIM_LEN)?;
            provider::check_discovered_issuer(url, issuer).map_err(|why| format!("oidc_url: {why}"))?;
        }
        row.jwks_url = Some(published.jwks_url);
        row.keys = published.keys;
        Ok(None)
    }
}

fn checked(field: &str, text: &str, min_len: usize, max_len: usize) -> Result<String, String> {
    if !(min_len..=max_len).contains(&text.chars().count()) || text.contains(char::is_control) {
        return Err(format!(
            "{field}: must be {min_len} to {max_len} characters long, with no control characters"
        ));
    }
    Ok(text.to_owned())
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
    let all = app.service.issuers();
    let own = all.iter().filter(|known| known.row.cluster == cluster.id);
    Ok(Json(IssuerList { items: own.map(|known| IssuerView::new(known, &all)).collect() }))
}

/// Get an issuer
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/issuers/{name}", tag = "access", operation_id = "get_issuer", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = IssuerView, description = "The issuer"))
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Path((cluster, name)): Path<(String, String)>,
) -> Result<Json<IssuerView>, Problem> {
    let cluster = app.service.cluster(&cluster)?;
    let all = app.service.issuers();
    let known = all.iter().find(|known| known.row.cluster == cluster.id && known.row.name == name);
    Ok(Json(IssuerView::new(known.ok_or(ServiceError::UnknownIssuer)?, &all)))
}

/// Create or replace an issuer
///
/// Nodes that have already joined stay connected until their passes (JWTs) expire. To rotate a key,
/// configure both the old and the new key until all passes signed with the old key have expired.
/// Omitted settings return to their defaults, and `warnings` lists those that changed as a result.
/// If you send back the response of `GET`, the issuer keeps its configured keys.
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
    Replacement { mut body, read_only, .. }: Replacement<NewIssuer, IssuerView>,
) -> Result<Json<IssuerView>, Problem> {
    let cluster = app.service.cluster(&cluster)?;
    let is_target = |known: &&Issuer| known.row.cluster == cluster.id && known.row.name == name;
    let old = app.service.issuers().iter().find(is_target).map(|old| old.row.clone());

    // The response of GET only summarizes the keys, and includes the discovered `jwks_url`.
    let is_written_back = read_only.contains_key("keys");
    if is_written_back && body.oidc_url.is_some() {
        body.jwks_url = None;
    }
    let kept_keys =
        old.as_ref().filter(|old| is_written_back && old.jwks_url.is_none()).map(|old| &old.keys[..]);

    let invalid = |detail: String| Problem::new(ProblemCode::Invalid, detail);
    let mut row = body.check(&cluster, &name, kept_keys).map_err(invalid)?;
    let fetch_error = body.fetch_into(&mut row).await.map_err(invalid)?;

    let resets = old.map(|old| body.reset_warnings(&old, &row));
    let ambiguity = ambiguity_warning(&app.service.issuers(), &row);
    app.service.put_issuer(UnixMs::now(), actor, &cluster, row).await?;

    let all = app.service.issuers();
    let saved = all.iter().find(is_target).ok_or(ServiceError::UnknownIssuer)?;
    saved.set_fetch_error(fetch_error);

    let mut view = IssuerView::new(saved, &all);
    view.warnings.extend(resets.unwrap_or_default());
    view.warnings.extend(ambiguity);
    Ok(Json(view))
}

/// Warns if saving an issuer invalidates the passes without `aud` that another one accepts. The
/// other issuer may belong to another cluster, so it is not identified.
fn ambiguity_warning(known: &[Issuer], new: &IssuerRow) -> Option<String> {
    let mut same = known.iter().map(|known| &known.row).filter(|row| row.issuer == new.issuer);
    let only = same.next().filter(|_| same.next().is_none())?;
    let is_replaced = only.cluster == new.cluster && only.name == new.name;

    (!is_replaced && only.audience.starts_with("meetpoint:")).then(|| {
        "another issuer on this server has the same `iss`, so passes without `aud` are now rejected by \
         both; add `aud` to the passes, or set each issuer's --audience to its client ID"
            .to_owned()
    })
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
