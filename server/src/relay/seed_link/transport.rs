//! Opens the connection that carries a seed link.
//!
//! The link uses an HTTPS connection to the remote side's regular port, upgraded in the same way as
//! a WebSocket.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;
use hyper::header::{CONNECTION, HOST, UPGRADE};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper::{HeaderMap, Request, StatusCode};
use hyper_util::rt::TokioIo;
use meetpoint_io::ByteStream;
use meetpoint_io::dial::Dial;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{SeedAddr, addr};
use rustls::pki_types::ServerName;
use tokio::time::timeout;

use super::LinkError;
use crate::net::unverified_tls::unverified_connector;
use crate::types::seed_host::lookup;
use crate::util::header_list;

/// The value of `Upgrade`. It is also offered by ALPN, by which a seed tells a link from the clients that it passes on.
pub(crate) const PROTOCOL: &str = "meetpoint-seed/1";
/// The timeout of a direct TCP connection. A new attempt notices the end of an outage sooner than
/// TCP's retransmissions do.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for TLS and the upgrade together.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before a lost link is dialled again. Nodes and their connections are waiting for it.
const REDIAL_DELAY: Duration = Duration::from_millis(750);
/// The same after a rejection, which usually lasts until an operator intervenes.
const REJECTED_REDIAL_DELAY: Duration = Duration::from_secs(4);

/// An upgraded connection. Nothing is known about its other end.
pub(crate) type Transport = TokioIo<Upgraded>;

/// The path at which a seed takes the link of a cluster's home server.
pub(crate) fn path_at_seed(cluster: &str) -> String {
    format!("/v1/clusters/{cluster}/home-link")
}

/// The path at which a home server takes the link of a seed.
pub(crate) fn path_at_home(cluster: &str) -> String {
    format!("/v1/clusters/{cluster}/seed-link")
}

/// Returns how long either side waits before it dials again.
pub(crate) fn redial_delay(outcome: &Result<(), LinkError>) -> Duration {
    match outcome {
        Err(LinkError::Refused(_)) => REJECTED_REDIAL_DELAY,
        Err(error) if error.is_unsupported() => REJECTED_REDIAL_DELAY,
        Ok(()) | Err(LinkError::Io(_)) => REDIAL_DELAY,
    }
}

/// Connects to a public address of a host, preferring IPv4. Also returns the host's address.
pub(crate) async fn dial(to: &SeedAddr, path: &str) -> io::Result<(Transport, IpAddr)> {
    let mut ips = lookup(to).await;
    if ips.is_empty() {
        return Err(io::Error::other(
            "failed to resolve the host name; check the name and this machine's DNS settings",
        ));
    }
    ips.retain(|ip| addr::is_public(*ip));
    ips.sort_by_key(IpAddr::is_ipv6);

    let host = to.host.to_string();
    let mut failure = io::Error::other("the host does not resolve to a public address");
    let mut addresses: Vec<SocketAddr> = ips.iter().map(|ip| SocketAddr::new(*ip, to.port)).collect();
    while let Some(preferred) = addresses.first().copied() {
        let dial = Dial::new(&host, to.port).addresses(&addresses).timeout(CONNECT_TIMEOUT);
        let connection = dial.connect(true).await?;
        // A proxy hides the address, and NAT64 translates it.
        let reached = connection.remote.filter(|remote| addresses.contains(remote));

        failure = match timeout(UPGRADE_TIMEOUT, boxed_upgrade(to, connection.stream, path)).await {
            Ok(Ok(transport)) => return Ok((transport, reached.unwrap_or(preferred).ip())),
            Ok(Err(error)) => error,
            Err(_) => io::Error::other(format!(
                "connected, but the TLS handshake and HTTP upgrade timed out after {UPGRADE_TIMEOUT:?}"
            )),
        };
        // Another address of the host may lead to the right server.
        addresses.retain(|address| reached.is_some_and(|reached| reached != *address));
    }
    Err(failure)
}

/// The compiler can prove that this future is `Send` only while the stream's type is generic.
fn boxed_upgrade<'a>(
    to: &'a SeedAddr,
    tcp: impl ByteStream + 'static,
    path: &'a str,
) -> BoxFuture<'a, io::Result<Transport>> {
    Box::pin(upgrade(to, tcp, path))
}

async fn upgrade(to: &SeedAddr, tcp: impl ByteStream + 'static, path: &str) -> io::Result<Transport> {
    let name = match &to.host {
        Host::Dns(name) => ServerName::try_from(name.clone()).map_err(io::Error::other)?,
        Host::Ip(ip) => ServerName::from(*ip),
    };
    let protocols = vec![PROTOCOL.into(), "http/1.1".into()];
    let tls = unverified_connector()?.with_alpn(protocols).connect(name, tcp).await;
    let tls = tls.map_err(|error| io::Error::other(format!("TLS handshake failed: {error}")))?;
    let request = Request::get(path).header(HOST, format!("{}:{}", to.host, to.port));
    let request = request.header(CONNECTION, "upgrade").header(UPGRADE, PROTOCOL);
    let request = request.body(Body::empty()).map_err(io::Error::other)?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(tls)).await.map_err(io::Error::other)?;
    let exchange = async move {
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => upgraded(hyper::upgrade::on(response)).await,
            StatusCode::NOT_FOUND => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "the server at this address does not accept seed links for this cluster (404 Not Found)",
            )),
            StatusCode::UPGRADE_REQUIRED => Err(io::Error::other(
                "the `Upgrade` header of the link request did not reach the server (426 Upgrade Required); \
                 configure the reverse proxy to forward it",
            )),
            status => Err(io::Error::other(format!("link request failed with status {status}"))),
        }
    };
    // The exchange gets the errors of the connection too.
    tokio::join!(exchange, connection.with_upgrades()).0
}

/// Returns whether the client requested an upgrade to a seed link (RFC 9110, section 7.8).
pub(crate) fn is_requested(headers: &HeaderMap) -> bool {
    header_list::elements(headers, "upgrade").any(|protocol| protocol.eq_ignore_ascii_case(PROTOCOL))
}

/// The response that accepts a request for a link.
pub(crate) fn switching_protocols() -> Response {
    (StatusCode::SWITCHING_PROTOCOLS, [(CONNECTION, "upgrade"), (UPGRADE, PROTOCOL)]).into_response()
}

/// Waits until the response has passed.
pub(crate) async fn upgraded(upgrade: OnUpgrade) -> io::Result<Transport> {
    upgrade.await.map(TokioIo::new).map_err(io::Error::other)
}
