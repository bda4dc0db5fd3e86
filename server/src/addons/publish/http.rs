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
use crate::http::middleware::extract::{Admin, Path, Reader, whole};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::http::middleware::replacement::Replacement;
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
        .routes(routes!(publisher, allow, deny))
        .routes(routes!(publications))
        .routes(routes!(release));
    let upgrades = Router::new().route(&tunnel_path("{cluster}"), routing::get(tunnel::upgrade));
    Routes { api, upgrades, ..Routes::default() }
}

/// A publishing grant: the addresses that a node may publish, and the limits that apply to it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPublisher {
    /// The allowed addresses. Each is a subdomain of the public domain (given as a single label), a
    /// full host name, or a port. The first label may contain one `*` wildcard. The default
    /// subdomain, `OFFER-MACHINE`, is always allowed. If the list is omitted or empty, the node may
    /// use any available subdomain or public port.
    #[serde(default)]
    #[schema(max_items = 24)]
    addresses: Vec<String>,
    /// The maximum number of addresses per node. Defaults to 10.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 64)]
    max_addresses: Option<u64>,
    /// The maximum number of concurrent visitor requests and connections per node. Defaults to
    /// 4096.
    #[serde(default, deserialize_with = "whole")]
    #[schema(minimum = 1, maximum = 16_384)]
    max_connections: Option<u64>,
}

/// A node that is allowed to publish, or a join token that grants this permission to the nodes that
/// joined with it.
#[derive(Serialize, ToSchema)]
struct PublisherView {
    /// The node ID, or `token:` followed by the ID of the join token.
    publisher: String,
    /// The node name, or the label of the join token.
    name: Option<String>,
    /// The allowed addresses. An empty list allows any available subdomain of the public domain and
    /// any available public port.
    addresses: Vec<String>,
    /// The maximum number of addresses per node.
    max_addresses: u32,
    /// The maximum number of concurrent visitor requests and connections per node.
    max_connections: u32,
}

/// The nodes and join tokens that are allowed to publish.
#[derive(Serialize, ToSchema)]
struct PublisherList {
    /// The publishers, sorted by name.
    items: Vec<PublisherView>,
}

/// A service (offer) that a node has published at a public address.
#[derive(Serialize, ToSchema)]
struct PublicationView {
    /// The public address, which is either a host name or a port on the server.
    address: String,
    /// The public URL, or `null` if the address is a port.
    url: Option<String>,
    /// The ID of the publishing node.
    node: String,
    /// The name of the publishing node.
    name: String,
    /// The name of the published offer.
    offer: String,
    /// How traffic is handled. TLS is terminated by the server in `https` mode, by the node in
    /// `sealed` mode, and by the service itself in `passthrough` mode. Published ports use `tcp`
    /// mode.
    mode: &'static str,
    /// Whether the server requires visitors to enter a password. This is always false in `sealed`
    /// mode and while the node is offline, because the server then has no information about the
    /// password.
    password: bool,
    /// Whether visitors can get access using an access link.
    links: bool,
    /// Whether the node's tunnel to the server is connected.
    online: bool,
    /// When the tunnel disconnected, in milliseconds since the Unix epoch. It is `null` while the
    /// node is online.
    away_since_unix_ms: Option<i64>,
    /// The number of visitor requests and connections that are currently open.
    connections: u32,
    /// When the certificate that the server obtained for this address expires, in milliseconds
    /// since the Unix epoch.
    certificate_expires_unix_ms: Option<u64>,
    /// The error from the most recent attempt to obtain a certificate, if it failed.
    certificate_error: Option<String>,
}

/// The public addresses of a cluster.
#[derive(Serialize, ToSchema)]
struct PublicationList {
    /// The server's public domain (`--public-domain`).
    domain: Option<String>,
    /// Whether the server accepts HTTPS traffic for published services.
    https: bool,
    /// The server's public port range (`--public-ports`), in `MIN-MAX` format.
    ports: Option<String>,
    /// The published services, sorted by address.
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
            Some(number) => Err(invalid(format!("invalid {name} {number}: must be between 1 and {max}"))),
        };
        if body.addresses.len() > MAX_PATTERNS {
            return Err(invalid(format!(
                "too many addresses: {} (limit {MAX_PATTERNS}); use a `*` wildcard to match several names",
                body.addresses.len()
            )));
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

/// List the nodes and join tokens that are allowed to publish
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/publishers", tag = "publishing", operation_id = "list_publishers", security(("viewer" = []), ("admin" = [])),
    responses((status = OK, body = PublisherList, description = "The list of publishers"))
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

/// Get the permission of a node or join token to publish
#[utoipa::path(
    get, path = "/v1/clusters/{cluster}/publishers/{publisher}", tag = "publishing", operation_id = "get_publisher", security(("viewer" = []), ("admin" = [])),
    params(("publisher" = String, Path, description = "A node name or ID, or `token:` followed by the ID of a join token", example = "alice")),
    responses((status = OK, body = PublisherView, description = "The grant"))
)]
async fn publisher(
    _: Reader,
    State(app): State<App>,
    Path((cluster, publisher)): Path<(String, String)>,
) -> Result<Json<PublisherView>, Problem> {
    Ok(Json(app.service.publisher(&cluster, &publisher).await?.into()))
}

/// Allow a node or join token to publish services
///
/// A grant for a join token applies to all nodes that joined with that token. A grant for an
/// individual node takes precedence over the grant for its token.
///
/// This operation replaces any existing grant. Published addresses that the new grant does not
/// cover are withdrawn immediately.
#[utoipa::path(
    put, path = "/v1/clusters/{cluster}/publishers/{publisher}", tag = "publishing", operation_id = "put_publisher", security(("admin" = [])),
    params(("publisher" = String, Path, description = "A node name or ID, or `token:` followed by the ID of a join token", example = "alice")),
    request_body = NewPublisher,
    responses((status = OK, body = PublisherView, description = "The created or updated grant"))
)]
async fn allow(
    Admin(actor): Admin,
    State(app): State<App>,
    Path((cluster, publisher)): Path<(String, String)>,
    Replacement { body, .. }: Replacement<NewPublisher, PublisherView>,
) -> Result<Json<PublisherView>, Problem> {
    let (grant, service) = (body.try_into()?, app.service.clone());
    let change =
        async move { service.allow_publisher(UnixMs::now(), actor, &cluster, &publisher, grant).await };
    Ok(Json(put_in_force(&app, change).await?.into()))
}

/// Revoke permission to publish
///
/// The addresses published under this grant are withdrawn, and their visitors are disconnected.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/publishers/{publisher}", tag = "publishing", operation_id = "remove_publisher", security(("admin" = [])),
    params(("publisher" = String, Path, description = "A node name or ID, or `token:` followed by the ID of a join token", example = "alice")),
    responses((status = NO_CONTENT, description = "The grant was revoked"))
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

/// List published services
///
/// The list includes the services of offline nodes.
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

/// Release a public address held by an offline node
///
/// The address becomes available to other nodes.
#[utoipa::path(
    delete, path = "/v1/clusters/{cluster}/publications/{address}", tag = "publishing", operation_id = "release_publication", security(("admin" = [])),
    params(("address" = String, Path, description = "A full host name, a subdomain of the public domain (as a single label), or a port", example = "photos")),
    responses((status = NO_CONTENT, description = "The address was released"))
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
