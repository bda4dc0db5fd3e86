//! The endpoint that lists each relay's URLs, ports and certificate.

use axum::extract::State;
use axum::{Extension, Json};
use meetpoint_broker::server_relay_id;
use serde::Serialize;
use utoipa::ToSchema;

use super::ice::{self, Endpoint};
use crate::http::App;
use crate::http::middleware::extract::Reader;
use crate::net::identity::CertificateSummary;
use crate::service::broker_channel::Via;

/// The TURN relays of all servers and linked seeds.
#[derive(Serialize, ToSchema)]
pub(crate) struct RelayEndpointList {
    /// The relays. The list is empty if no relay is enabled.
    items: Vec<RelayEndpointView>,
}

/// How clients reach a relay.
#[derive(Serialize, ToSchema)]
struct RelayEndpointView {
    /// The ID of the server or seed, as listed by `GET /v1/sites`.
    #[schema(example = "seed:paris")]
    relay: String,
    /// The cluster that the seed belongs to. `null` if the relay is a server.
    cluster: Option<String>,
    /// The STUN and TURN URLs to give to clients.
    urls: Vec<String>,
    /// The URLs that are left out of `urls` and `iceServers` because they cannot work at present.
    withheld: Vec<WithheldUrlView>,
    /// The UDP ports that peers must be able to reach. `null` if the relay runs an older build.
    #[schema(example = "49152-65535")]
    ports: Option<String>,
    /// The flag that sets `ports`.
    #[schema(example = "--relay-ports")]
    ports_setting: &'static str,
    /// The certificate for `turns:` URLs. `null` if the relay runs an older build.
    certificate: Option<RelayCertificateView>,
}

/// A URL that is not advertised.
#[derive(Serialize, ToSchema)]
struct WithheldUrlView {
    /// The URL.
    url: String,
    /// Why clients cannot use it.
    reason: &'static str,
}

/// A relay's TLS certificate.
#[derive(Serialize, ToSchema)]
struct RelayCertificateView {
    /// The organization and common name of the issuer.
    #[schema(example = "Let's Encrypt E7")]
    issuer: String,
    /// Whether the certificate is self-signed. Browsers reject such a certificate.
    self_signed: bool,
    /// Whether the certificate is valid for the host in the `turns:` URLs.
    matches_urls: bool,
    /// When the certificate expires, in milliseconds since the Unix epoch.
    expires_unix_ms: i64,
}

/// List relay URLs
///
/// Returns the URLs, ports and certificate of each relay. Use these URLs in applications that
/// generate their own credentials.
#[utoipa::path(
    get, path = "/v1/relay/endpoints", tag = "relay", operation_id = "list_relay_endpoints", security(("viewer" = []), ("admin" = [])),
    responses(
        (status = OK, body = RelayEndpointList, description = "The relays")
    )
)]
pub(crate) async fn list(
    _: Reader,
    State(app): State<App>,
    via: Option<Extension<Via>>,
) -> Json<RelayEndpointList> {
    let mut endpoints = ice::of_servers(&app, via.as_deref());
    for cluster in app.service.cache().clusters().values() {
        endpoints.extend(ice::of_seeds(&app, cluster));
    }

    Json(RelayEndpointList { items: endpoints.into_iter().map(RelayEndpointView::from).collect() })
}

impl From<Endpoint> for RelayEndpointView {
    fn from(Endpoint { relay, web, urls, withheld, is_certified, .. }: Endpoint) -> Self {
        let report = relay.map(|relay| relay.report);
        let certificate = |CertificateSummary { issuer, is_self_signed, not_after_s }| RelayCertificateView {
            issuer,
            self_signed: is_self_signed,
            matches_urls: is_certified,
            expires_unix_ms: i64::try_from(not_after_s.saturating_mul(1000)).unwrap_or(i64::MAX),
        };

        Self {
            cluster: report.as_ref().and_then(|report| report.cluster.as_ref()).map(ToString::to_string),
            relay: report.map_or_else(|| server_relay_id(None), |report| report.id),
            urls,
            withheld: withheld.into_iter().map(|(url, reason)| WithheldUrlView { url, reason }).collect(),
            ports: web.relay_ports.map(|(first, last)| format!("{first}-{last}")),
            ports_setting: if web.shares_ports { "--relay-shared-ports" } else { "--relay-ports" },
            certificate: web.certificate.map(certificate),
        }
    }
}
