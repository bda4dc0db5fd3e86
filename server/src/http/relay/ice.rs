//! The relay's addresses in the form of WebRTC's `RTCIceServer` (RFC 7064, RFC 7065).
//!
//! The request's `Host` is not used: a backend often reaches the server by an address that its users can't.

use std::net::SocketAddr;

use meetpoint_broker::{RelayAccess, Site};
use meetpoint_proto::seed::Host;
use meetpoint_proto::wire::StunServer;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;

/// An `RTCIceServer`.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct IceServer {
    /// The addresses for STUN, and for TURN over UDP, TCP and TLS.
    urls: Vec<String>,
    /// The username.
    username: String,
    /// The password.
    credential: String,
}

/// The relay of the server that has forwarded the request, if it has one, or else this server's.
pub(super) fn servers(app: &App, forwarder: Option<&Site>, username: &str, password: &str) -> Vec<IceServer> {
    let ports = &app.stun.ports;
    let ips = app.stun.addresses.now().relay_ips().into_iter().flatten().map(|ip| ip.seen).collect();
    let own = Site {
        stun: app.service.cache().stun_servers(),
        relay: RelayAccess { ips, tcp: ports.tcp, tls: ports.tls },
    };
    let site = forwarder.filter(|site| !site.relay.ips.is_empty()).unwrap_or(&own);
    let urls = urls(site, app.keys.identity.certified_host().zip(ports.tls));
    // Browsers refuse an entry without URLs.
    if urls.is_empty() {
        return Vec::new();
    }
    vec![IceServer { urls, username: username.to_owned(), credential: password.to_owned() }]
}

/// `named_tls` is the name that the certificate is for, with the TLS port there.
fn urls(site: &Site, named_tls: Option<(Host, u16)>) -> Vec<String> {
    let address = |server: &StunServer| {
        let listener = server.primary;
        if !listener.ip().is_unspecified() {
            return Some(listener);
        }
        let ip = site.relay.ips.iter().find(|ip| ip.is_ipv4() == listener.is_ipv4())?;
        Some(SocketAddr::new(*ip, listener.port()))
    };
    let addrs: Vec<SocketAddr> = site.stun.iter().filter_map(address).collect();
    let Some(first) = addrs.first() else { return Vec::new() };
    // A browser allocates at each URL, so only UDP is listed for both address families.
    let host = Host::Ip(first.ip());
    let mut urls = vec![format!("stun:{first}")];
    urls.extend(addrs.iter().map(|addr| format!("turn:{addr}?transport=udp")));
    urls.extend(site.relay.tcp.map(|port| format!("turn:{host}:{port}?transport=tcp")));
    let tls = named_tls.or_else(|| site.relay.tls.map(|port| (host, port)));
    urls.extend(tls.map(|(host, port)| format!("turns:{host}:{port}?transport=tcp")));
    urls
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_on_all_addresses_are_named_by_the_relays() {
        let server =
            |addr: &str| StunServer { primary: addr.parse().unwrap(), alternate: None, alternate_port: None };
        let site = Site {
            stun: vec![server("0.0.0.0:3478"), server("[::]:3478")],
            relay: RelayAccess { ips: vec!["2001:db8::1".parse().unwrap()], tcp: Some(80), tls: Some(5349) },
        };
        let expected = [
            "stun:[2001:db8::1]:3478",
            "turn:[2001:db8::1]:3478?transport=udp",
            "turn:[2001:db8::1]:80?transport=tcp",
            "turns:example.org:443?transport=tcp",
        ];
        assert_eq!(urls(&site, Some((Host::Dns("example.org".to_owned()), 443))), expected);
    }
}
