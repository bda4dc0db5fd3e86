//! Selects the best relays for a client and formats them as WebRTC `RTCIceServer` entries (RFC
//! 7064, RFC 7065).
//!
//! The URLs are not derived from the request's `Host` header, because the request often comes from
//! an application backend, which may use an address that end users cannot reach.

mod ranking;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use meetpoint_broker::{RelayAccess, Site, server_relay_id};
use meetpoint_proto::addr;
use meetpoint_proto::name::is_same_name;
use meetpoint_proto::seed::Host;
use meetpoint_proto::wire::StunServer;
use serde::Serialize;
use utoipa::ToSchema;

use self::ranking::Rating;
use crate::http::App;
use crate::http::middleware::problem::Problem;
use crate::relay::fleet::{ClosedPort, ClosedReason, WebAccess};
use crate::seeds::relays::Relay;
use crate::service::broker_channel::Via;
use crate::service::{Cluster, DEFAULT_CLUSTER};

/// A WebRTC `RTCIceServer` entry.
#[derive(Serialize, ToSchema)]
pub(crate) struct IceServer {
    /// The URLs for STUN and for TURN over UDP, TCP and TLS.
    urls: Vec<String>,
    /// The TURN username.
    username: String,
    /// The TURN password.
    credential: String,
}

/// A client, with its credential for the service's servers.
pub(super) struct Client<'a> {
    pub(super) username: &'a str,
    pub(super) password: &'a str,
    pub(super) region: Option<&'a str>,
    pub(super) ip: Option<IpAddr>,
    /// The ID of the only relay to list.
    pub(super) relay: Option<&'a str>,
}

/// A relay with its URLs.
pub(super) struct Endpoint {
    /// `None` for a server that has not reported.
    pub(super) relay: Option<Relay>,
    pub(super) web: WebAccess,
    pub(super) urls: Vec<String>,
    /// The URLs that are known not to work, each with the reason.
    pub(super) withheld: Vec<(String, &'static str)>,
    /// Whether the certificate covers the host in the `turns:` URLs.
    pub(super) is_certified: bool,
    is_public: bool,
}

impl Endpoint {
    /// Returns `None` if the relay is disabled. `certified` is the host that its certificate covers.
    fn new(relay: Option<Relay>, site: &Site, certified: Option<Host>, web: WebAccess) -> Option<Self> {
        if site.relay.ips.is_empty() {
            return None;
        }

        let is_certified = certified.is_some();
        let mut urls = urls(site, certified, web.tcp, web.tls);
        let mut withheld = Vec::new();
        urls.retain(|url| {
            let reason = closed_reason(url, &web);
            withheld.extend(reason.map(|reason| (url.clone(), reason)));
            reason.is_none()
        });

        let is_public = site.relay.ips.iter().any(|ip| addr::is_public(*ip));
        Some(Self { relay, web, urls, withheld, is_certified, is_public })
    }

    /// Returns the entry for a client, unless the client cannot use this relay.
    fn entry(&self, app: &App, client: &Client<'_>) -> Option<IceServer> {
        let report = self.relay.as_ref().map(|relay| &relay.report);
        let is_other = client.relay.is_some_and(|id| report.is_some_and(|report| report.id != id));
        // Browsers reject an entry without URLs.
        if is_other || self.urls.is_empty() {
            return None;
        }

        let (username, credential) = match report.filter(|report| report.cluster.is_some()) {
            Some(seed) => app.service.fleet().client_credential(seed, client.username)?,
            None => (client.username.to_owned(), client.password.to_owned()),
        };
        Some(IceServer { urls: self.urls.clone(), username, credential })
    }
}

/// The best relays among the servers, and the seeds of the user's cluster.
pub(super) async fn servers(
    app: &App,
    via: Option<&Via>,
    client: &Client<'_>,
) -> Result<Vec<IceServer>, Problem> {
    let cluster = cluster_of(app, client.username);
    let mut endpoints = of_servers(app, via);
    if let Some(cluster) = &cluster {
        endpoints.extend(of_seeds(app, cluster));
    }
    let offers: Vec<_> =
        endpoints.into_iter().filter_map(|endpoint| Some((endpoint.entry(app, client)?, endpoint))).collect();

    let measured = match cluster.zip(client.ip).filter(|_| offers.len() > 1) {
        Some((cluster, ip)) => {
            app.broker.query(move |broker| broker.relay_round_trips(Some(&cluster.name), Some(ip))).await?
        }
        None => Vec::new(),
    };
    let rate = |(entry, Endpoint { relay, is_public, .. })| {
        let Some(relay) = relay else { return (Rating { is_public, ..Rating::default() }, entry) };
        let rating = Rating {
            state: relay.state,
            is_in_region: client.region.zip(relay.region.as_deref()).is_some_and(|(a, b)| is_same_name(a, b)),
            rtt: measured.iter().find(|trip| trip.relay == relay.report.id).map(|trip| trip.typical),
            is_public,
            load_percent: relay.load_percent(),
        };
        (rating, entry)
    };
    let mut entries = ranking::best(offers.into_iter().map(rate).collect());
    if let [first, second] = entries.as_mut_slice() {
        // Servers share the name in their certificate.
        second.urls.retain(|url| !first.urls.contains(url));
    }
    entries.retain(|entry| !entry.urls.is_empty());
    Ok(entries)
}

/// The cluster in a username of the form `TIME:CLUSTER/NAME`, or else the default one.
fn cluster_of(app: &App, username: &str) -> Option<Arc<Cluster>> {
    let named = username.split_once(':').and_then(|(_, user)| user.split_once('/'));
    named
        .map(|(name, _)| name)
        .into_iter()
        .chain([DEFAULT_CLUSTER])
        .find_map(|name| app.service.cluster(name).ok())
}

/// The servers' relays. That of the server that was asked is the first one, and needs no report.
pub(super) fn of_servers(app: &App, via: Option<&Via>) -> Vec<Endpoint> {
    let ports = &app.stun.ports;
    let ips = app.stun.addresses.now().relay_ips().into_iter().flatten().map(|ip| ip.seen).collect();
    let own = Site {
        stun: app.service.cache().stun_servers(),
        relay: RelayAccess { ips, tcp: ports.tcp, tls: ports.tls },
    };
    let own_web = app.links.homes.responder.web_access();
    let certified = app.keys.identity.certified_host();
    let offer = |relay: Option<&Relay>, site: &Site| {
        let reported = relay.map(|relay| &relay.report).filter(|report| report.link_rtt.is_some());
        let mut web = reported.map_or(&own_web, |report| &report.web).clone();

        let mut site = site.clone();
        let mut name = web.certified_host();
        if name.is_none() && certified.is_some() {
            // All servers accept the same credentials, so this server can stand in for TLS.
            name.clone_from(&certified);
            site.relay.tls = ports.tls;
            web.certificate.clone_from(&own_web.certificate);
        }

        Endpoint::new(relay.cloned(), &site, name, web)
    };
    let is_asked = |relay: &Relay| match via {
        Some(via) => relay.report.id == server_relay_id(Some(via.server)),
        None => relay.report.link_rtt.is_none(),
    };
    let (asked, others): (Vec<Relay>, Vec<Relay>) =
        app.links.linker.sites.relays.of_servers().into_iter().partition(is_asked);
    let asked = offer(asked.first(), via.map_or(&own, |via| &*via.site));
    asked
        .into_iter()
        .chain(others.iter().filter_map(|relay| offer(Some(relay), &relay.report.site)))
        .collect()
}

pub(super) fn of_seeds(app: &App, cluster: &Cluster) -> Vec<Endpoint> {
    let offer = |relay: Relay| {
        let mut site = relay.report.site.clone();
        let mut web = relay.report.web.clone();
        web.tcp = None;

        let certified = web.certified_host();
        if certified.is_none() {
            // Browsers reject the seed's self-signed certificate.
            site.relay.tls = None;
            web.tls = None;
        }
        Endpoint::new(Some(relay), &site, certified, web)
    };
    let relays = &app.links.linker.sites.relays;
    cluster.seeds.iter().filter_map(|seed| relays.of_seed(&cluster.name, seed)).filter_map(offer).collect()
}

/// Returns the URLs of a relay. `certified` is the host that its certificate covers, and the ports
/// are those of [`WebAccess`].
fn urls(site: &Site, certified: Option<Host>, web_tcp: Option<u16>, web_tls: Option<u16>) -> Vec<String> {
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

    // If browsers can use TLS on the HTTPS port, plain TCP there would only add an allocation.
    let needs_web_tcp = certified.is_none() || site.relay.tcp.is_none();
    let tcp = site.relay.tcp.into_iter().chain(if needs_web_tcp { web_tcp } else { None });
    urls.extend(tcp.map(|port| format!("turn:{host}:{port}?transport=tcp")));

    let host = certified.unwrap_or(host);
    let tls = site.relay.tls.into_iter().chain(web_tls);
    urls.extend(tls.map(|port| format!("turns:{host}:{port}?transport=tcp")));
    urls.dedup();
    urls
}

/// Returns why clients cannot use a URL, if that is known.
fn closed_reason(url: &str, web: &WebAccess) -> Option<&'static str> {
    if web.no_udp && url.ends_with("?transport=udp") {
        return Some("TURN over UDP is disabled (--relay-no-udp)");
    }

    let has_port = |closed: &&ClosedPort| url.ends_with(&format!(":{}?transport=tcp", closed.port));
    Some(match web.closed.iter().find(has_port)?.reason {
        ClosedReason::Loopback => "the listener is bound to loopback (--stun-tcp or --stun-tls)",
        ClosedReason::ProxyDown => "the reverse proxy on this port is not accepting connections",
        ClosedReason::HttpDisabled => "TURN is disabled on the HTTP port (--relay-no-http)",
        ClosedReason::Unknown => "the relay reports that this port is closed",
    })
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
            "turns:example.org:5349?transport=tcp",
            "turns:example.org:443?transport=tcp",
        ];
        assert_eq!(urls(&site, Some(Host::Dns("example.org".to_owned())), Some(443), Some(443)), expected);

        let self_signed = urls(&site, None, Some(443), Some(443));
        assert!(self_signed.contains(&"turn:[2001:db8::1]:443?transport=tcp".to_owned()));
    }
}
