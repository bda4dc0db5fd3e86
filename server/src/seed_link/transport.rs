//! The connection that carries a link: HTTPS at the other side's usual port, upgraded as a WebSocket is.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use hyper::header::{CONNECTION, HOST, UPGRADE};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{SeedAddr, addr};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::seed_facts::lookup;
use crate::unverified_tls::unverified_connector;

/// The value of `Upgrade`. It is also offered by ALPN, by which a seed tells a link from the clients that it passes on.
pub(crate) const PROTOCOL: &str = "meetpoint-seed/1";
/// Timeout for one address, from the first packet to the upgrade.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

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

/// Tries the public addresses of a host, IPv4 first. Also returns the one that has answered.
pub(crate) async fn dial(to: &SeedAddr, path: &str) -> io::Result<(Transport, IpAddr)> {
    let mut ips = lookup(to).await;
    ips.sort_by_key(IpAddr::is_ipv6);
    let mut failure = io::Error::other("the host has no public address");
    for ip in ips.into_iter().filter(|ip| addr::is_public(*ip)) {
        match timeout(DIAL_TIMEOUT, upgrade(to, ip, path)).await {
            Ok(Ok(transport)) => return Ok((transport, ip)),
            Ok(Err(error)) => failure = error,
            Err(elapsed) => failure = elapsed.into(),
        }
    }
    Err(failure)
}

async fn upgrade(to: &SeedAddr, ip: IpAddr, path: &str) -> io::Result<Transport> {
    let tcp = TcpStream::connect(SocketAddr::new(ip, to.port)).await?;
    tcp.set_nodelay(true)?;
    let name = match &to.host {
        Host::Dns(name) => ServerName::try_from(name.clone()).map_err(io::Error::other)?,
        Host::Ip(ip) => ServerName::from(*ip),
    };
    let protocols = vec![PROTOCOL.into(), "http/1.1".into()];
    let tls = unverified_connector()?.with_alpn(protocols).connect(name, tcp).await?;
    let request = Request::get(path).header(HOST, format!("{}:{}", to.host, to.port));
    let request = request.header(CONNECTION, "upgrade").header(UPGRADE, PROTOCOL);
    let request = request.body(Body::empty()).map_err(io::Error::other)?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(tls)).await.map_err(io::Error::other)?;
    let exchange = async move {
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => upgraded(hyper::upgrade::on(response)).await,
            status => Err(io::Error::other(format!("the request for a link is answered with {status}"))),
        }
    };
    // The exchange gets the errors of the connection too.
    tokio::join!(exchange, connection.with_upgrades()).0
}

/// The response that accepts a request for a link.
pub(crate) fn switching_protocols() -> Response {
    (StatusCode::SWITCHING_PROTOCOLS, [(CONNECTION, "upgrade"), (UPGRADE, PROTOCOL)]).into_response()
}

/// Waits until the response has passed.
pub(crate) async fn upgraded(upgrade: OnUpgrade) -> io::Result<Transport> {
    upgrade.await.map(TokioIo::new).map_err(io::Error::other)
}
