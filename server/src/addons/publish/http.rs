//! REST: who may publish, and what is published.

mod tunnel;

use axum::extract::State;
use axum::http::StatusCode;
use axum::{Json, Router, routing};
use meetpoint_ingress::{AccessKeys, Ingress, MAX_PUBLICATIONS, tunnel_path};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::publishing::{Published, unix_ms};
use super::store::{Grant, PublisherRow};
use crate::http::App;
use crate::http::middleware::boxed_handler::routes;
use crate::http::middleware::extract::{Admin, Body, Path, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::route_groups::Routes;
use crate::service::ServiceError;
use crate::util::clock::UnixMs;

const DEFAULT_MAX_ADDRESSES: u32 = 10;
const DEFAULT_MAX_CONNECTIONS: u32 = 4_096;
/// The patterns of one grant. They fit one entry of the audit log.
const MAX_PATTERNS: usize = 24;

pub(crate) fn routes() -> Routes {
    let api = OpenApiRouter::new()
        .routes(routes!(publishers))
        .routes(routes!(allow, deny))
        .routes(routes!(publications))
        .routes(routes!(release));
    let upgrades = Router::new().route(&tunnel_path("{cluster}"), routing::get(tunnel::upgrade));
    Routes { api, upgrades, ..Routes::default() }
}

/// The addresses that a machine may publish, and its limits.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPublisher {
    /// Labels below the public domain, full names and ports. The first label may have one `*`. `OFFER-MACHINE` is always allowed. If absent
    /// or empty: any free label below the public domain, and any free public port.
    #[serde(default)]
    #[schema(max_items = 24)]
    addresses: Vec<String>,
    /// The addresses that each machine may have. Default: 10.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 64)]
    max_addresses: Option<u64>,
    /// The requests and connections that the visitors of each machine may have open at a time. Default: 4096.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 16_384)]
    max_connections: Option<u64>,
}

/// A machine that may publish, or a join token whose machines may.
#[derive(Serialize, ToSchema)]
struct PublisherView {
    /// The machine's id, or `token:` and the token's id.
    publisher: String,
    /// The machine's name, or the token's label.
    name: Option<String>,
    /// The allowed addresses; empty for any free label below the public domain, and any free public port.
    addresses: Vec<String>,
    /// The addresses that each machine may have.
    max_addresses: u32,
    /// The requests and connections that the visitors of each machine may have open at a time.
    max_connections: u32,
}

/// All who may publish.
#[derive(Serialize, ToSchema)]
struct PublisherList {
    /// By name.
    items: Vec<PublisherView>,
}

/// A published offer.
#[derive(Serialize, ToSchema)]
struct PublicationView {
    /// A host name, or a port of the server.
    address: String,
    /// The URL for visitors; null for a port.
    url: Option<String>,
    /// The machine's id.
    node: String,
    /// The machine's name.
    name: String,
    /// The offer's name.
    offer: String,
    /// Where TLS ends: `https` (at the server), `sealed` (at the machine), `passthrough` (at the service), or `tcp` for a port.
    mode: &'static str,
    /// Whether the server asks visitors for a password. It does not know that of a sealed offer, or while the machine is away.
    password: bool,
    /// Whether the server admits visitors by links.
    links: bool,
    /// Whether the machine has a tunnel.
    online: bool,
    /// Since when the machine has none.
    away_since_unix_ms: Option<i64>,
    /// The requests and connections of visitors that are open.
    connections: u32,
    /// When the certificate that the server has ordered expires.
    certificate_expires_unix_ms: Option<u64>,
    /// Why the last order of a certificate has failed.
    certificate_error: Option<String>,
}

/// The public addresses of a cluster.
#[derive(Serialize, ToSchema)]
struct PublicationList {
    /// The server's --public-domain.
    domain: Option<String>,
    /// Whether the server takes visitors by HTTPS.
    https: bool,
    /// The server's --public-ports, as `MIN-MAX`.
    ports: Option<String>,
    /// By address.
    items: Vec<PublicationView>,
}

impl From<PublisherRow> for PublisherView {
    fn from(PublisherRow { subject, name, grant, .. }: PublisherRow) -> Self {
        let Grant { addresses, max_addresses, max_connections } = grant;
        let addresses = addresses.iter().map(ToString::to_string).collect();
        Self { publisher: subject.to_string(), name, addresses, max_addresses, max_connections }
    }
}

impl From<Published> for PublicationView {
    fn from(Published { row, route, url, certificate }: Published) -> Self {
        let (access, away_since) = (route.publication().access.as_ref(), route.away_since());
        Self {
            address: row.address.to_string(),
            url,
            node: row.machine.id.to_string(),
            name: row.machine.name.to_string(),
            offer: row.offer,
            mode: row.mode.as_str(),
            password: access.is_some_and(AccessKeys::has_password),
            links: access.is_some_and(AccessKeys::takes_links),
            online: away_since.is_none(),
            away_since_unix_ms: away_since.map(unix_ms),
            connections: route.connections(),
            certificate_expires_unix_ms: certificate.not_after_s.map(|seconds| seconds * 1_000),
            certificate_error: certificate.error,
        }
    }
}

impl TryFrom<NewPublisher> for Grant {
    type Error = Problem;

    fn try_from(body: NewPublisher) -> Result<Self, Problem> {
        let invalid = |detail: String| Problem::new(ProblemCode::Invalid, detail);
        let limit = |name: &str, given: Option<u64>, default: u32, max: usize| match given {
            None => Ok(default),
            Some(number) if (1..=max as u64).contains(&number) => Ok(number as u32),
            Some(_) => Err(invalid(format!("{name}: expected 1 to {max}"))),
        };
        if body.addresses.len() > MAX_PATTERNS {
            return Err(invalid(format!("addresses: at most {MAX_PATTERNS}; `*` in a name stands for many")));
        }
        let addresses = body.addresses.iter().map(|text| text.parse()).collect::<Result<_, _>>();
        Ok(Self {
            addresses: addresses.map_err(|error| invalid(format!("addresses: {error}")))?,
            max_addresses: limit(
                "max_addresses",
                body.max_addresses,
                DEFAULT_MAX_ADDRESSES,
                MAX_PUBLICATIONS,
            )?,
            max_connections: limit(
                "max_connections",
                body.max_connections,
                DEFAULT_MAX_CONNECTIONS,
                Ingress::MAX_CONNECTIONS,
            )?,
        })
    }
}

/// Lists the machines and join tokens that may publish.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/publishers", tag = "publishing", operation_id = "list_publishers", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = PublisherList, description = "All who may publish"))
)]
async fn publishers(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<Json<PublisherList>, Problem> {
    let cluster = app.service.cluster(&cluster)?.id;
    let rows = app.service.publishers().await?.into_iter().filter(|row| row.cluster == cluster);
    Ok(Json(PublisherList { items: rows.map(PublisherView::from).collect() }))
}

/// Lets a machine publish, or all machines of a join token.
///
/// This replaces an earlier grant; addresses that the new one does not cover are withdrawn at once. A machine's own grant replaces that
/// of its token.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/publishers/{publisher}", tag = "publishing", operation_id = "put_publisher", security(("admin" = [])),
    params(("publisher" = String, Path, description = "The machine's name or id, or `token:` and a join token's id", example = "alice")),
    request_body = NewPublisher,
    responses((status = OK, body = PublisherView, description = "The grant"))
)]
async fn allow(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, publisher)): Path<(String, String)>,
    Body(body): Body<NewPublisher>,
) -> Result<Json<PublisherView>, Problem> {
    let (grant, service) = (body.try_into()?, app.service.clone());
    let change =
        async move { service.allow_publisher(UnixMs::now(), actor, &cluster, &publisher, grant).await };
    Ok(Json(put_in_force(&app, change).await?.into()))
}

/// Takes a grant back.
///
/// Its addresses are withdrawn, and their visitors are cut off.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/publishers/{publisher}", tag = "publishing", operation_id = "remove_publisher", security(("admin" = [])),
    params(("publisher" = String, Path, description = "The machine's name or id, or `token:` and a join token's id", example = "alice")),
    responses((status = NO_CONTENT, description = "Taken back"))
)]
async fn deny(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, publisher)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    let service = app.service.clone();
    put_in_force(
        &app,
        async move { service.deny_publisher(UnixMs::now(), actor, &cluster, &publisher).await },
    )
    .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Changes a grant, and returns when the ingress follows it.
async fn put_in_force<T: Send + 'static>(
    app: &App,
    change: impl Future<Output = Result<T, ServiceError>> + Send + 'static,
) -> Result<T, Problem> {
    let publishing = app.publishing().cloned();
    app.finish(async move {
        let changed = change.await?;
        if let Some(publishing) = publishing {
            publishing.settle().await;
        }
        Ok::<_, ServiceError>(changed)
    })
    .await
}

/// Lists the published offers.
///
/// Those of machines that are away are included.
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/publications", tag = "publishing", operation_id = "list_publications", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = PublicationList, description = "The public addresses"))
)]
async fn publications(
    _: Reader,
    State(app): State<App>,
    Path(cluster): Path<String>,
) -> Result<Json<PublicationList>, Problem> {
    let cluster = app.service.cluster(&cluster)?.id;
    let space = app.publishing().map(|publishing| &publishing.space);
    let published = app.publishing().into_iter().flat_map(|publishing| publishing.published());
    Ok(Json(PublicationList {
        domain: space.and_then(|space| space.domain.as_ref()).map(ToString::to_string),
        https: space.is_some_and(|space| space.has_https),
        ports: space.and_then(|space| space.ports).map(|ports| format!("{}-{}", ports.first, ports.last)),
        items: published
            .filter(|one| one.row.machine.cluster == cluster)
            .map(PublicationView::from)
            .collect(),
    }))
}

/// Frees the address of a machine that is away.
///
/// Another machine can then have it.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/publications/{address}", tag = "publishing", operation_id = "release_publication", security(("admin" = [])),
    params(("address" = String, Path, description = "The host name, its label below the public domain, or the port", example = "photos")),
    responses((status = NO_CONTENT, description = "Freed"))
)]
async fn release(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, address)): Path<(String, String)>,
) -> Result<StatusCode, Problem> {
    app.service.cluster(&cluster)?;
    let (publishing, address) =
        app.publishing().cloned().zip(address.parse().ok()).ok_or(ServiceError::UnknownPublication)?;
    app.finish(async move { publishing.release(actor, &cluster, address).await }).await?;
    Ok(StatusCode::NO_CONTENT)
}
