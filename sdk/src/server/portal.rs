//! Detects a captive portal after a connection to a server has failed.
//!
//! The node sends a plain HTTP request to the server's host. A response with status 511 (RFC 6585,
//! section 6), or a redirect to another host, indicates a portal. No third party is contacted.

use std::time::Duration;

use meetpoint_proto::addr;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::http::Uri;
use tokio_tungstenite::tungstenite::http::header::LOCATION;

use super::stream::{OpenError, OpenOptions};
use super::url::ServerUrl;
use crate::network::http::{self, Request};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const PROBE_PATH: &str = "/healthz";
const HTTP_PORT: u16 = 80;
const NETWORK_AUTHENTICATION_REQUIRED: u16 = 511;

/// Replaces an error by [`OpenError::CaptivePortal`] if that is its cause.
pub(super) async fn diagnose(options: &OpenOptions, error: OpenError) -> OpenError {
    let may_be_portal = error.is_foreign() || matches!(error, OpenError::TimedOut { .. });
    if !may_be_portal || matches!(error, OpenError::HomeOffline { .. }) {
        return error;
    }
    match timeout(PROBE_TIMEOUT, portal_page(options)).await {
        Ok(Some(page)) => OpenError::CaptivePortal { server: options.server.clone(), page },
        Ok(None) | Err(_) => error,
    }
}

async fn portal_page(options: &OpenOptions) -> Option<String> {
    let plain = ServerUrl::of_host(false, options.server.host.clone(), HTTP_PORT);
    // A portal may forge the address of a name, but does not stand before an address in the own network.
    if plain.host == "localhost" || plain.host.parse().is_ok_and(|ip| !addr::is_public(ip)) {
        return None;
    }
    let mut stream = options.egress.dial(&plain.host, plain.port).direct().await.ok()?;
    let answer =
        http::exchange(&mut stream, &Request::get(plain.authority(), PROBE_PATH).close()).await.ok()?;
    if answer.status == NETWORK_AUTHENTICATION_REQUIRED {
        return Some(plain.to_string());
    }
    let page: Uri = answer.headers.get(LOCATION)?.to_str().ok()?.parse().ok()?;
    // The host's own web server may redirect to HTTPS or to its main name, but keeps the path.
    let is_elsewhere =
        !page.host()?.trim_matches(['[', ']']).eq_ignore_ascii_case(&plain.host) && page.path() != PROBE_PATH;
    is_elsewhere.then(|| page.to_string())
}
