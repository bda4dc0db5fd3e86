//! The startup summary shown to the operator, including addresses, the URL, tokens and warnings.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::wire::StunServer;
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, JoinToken};
use meetpoint_relay::machine_ips;
use meetpoint_turn::ListenerRole;
use tracing::{info, warn};

use super::sockets::Sockets;
use super::start::{NetworkDecision, own_seed};
use crate::config::{Secret, ServeConfig};
use crate::net::identity::Identity;
use crate::net::listen::listening_ips;
use crate::relay::ListenAddrs;
use crate::seeds::Verdict;
use crate::service::Established;
use crate::types::warning::Warning;

/// The summary of a start for the operator. It contains secrets: show them on a terminal only.
#[derive(Debug, Clone)]
pub struct Info {
    /// The bound control and REST address. By default it is 0.0.0.0, and IPv6 clients are served too.
    pub http: SocketAddr,
    /// The IP addresses at which `http` is reachable, the most public first.
    pub http_ips: Vec<IpAddr>,
    /// The best URL for nodes to reach the server.
    pub url: String,
    /// The STUN servers, as nodes are told.
    pub stun: Vec<StunServer>,
    /// The bound address of the listener for metrics, if there is one.
    pub metrics: Option<SocketAddr>,
    /// The bound address at which visitors reach published names by HTTPS, if there is one.
    pub public_https: Option<SocketAddr>,
    /// The bound address that redirects visitors from plain HTTP, if there is one.
    pub public_http: Option<SocketAddr>,
    /// The addresses of STUN and TURN over TCP.
    pub stun_tcp: Vec<SocketAddr>,
    /// The addresses of STUN and TURN over TLS.
    pub stun_tls: Vec<SocketAddr>,
    /// The cluster's effective type.
    pub effective: EffectiveNetwork,
    /// The cluster's type.
    pub kind: ClusterNetwork,
    /// The TLS identity.
    pub fingerprint: Fingerprint,
    /// SHA-256 over the certificate, as browsers show it: pairs of hexadecimal digits. It changes with each renewal.
    pub certificate_sha256: String,
    /// The join token for nodes. `None` if it is revoked.
    pub join_token: Option<JoinToken>,
    /// The admin token, if this start has made it.
    pub new_admin_token: Option<Secret>,
    /// Warnings for the operator.
    pub warnings: Vec<Warning>,
}

impl Info {
    pub(super) fn new(
        config: &ServeConfig,
        sockets: &Sockets,
        decision: &NetworkDecision,
        cluster: &Established,
        identity: &Identity,
        join_token: Option<JoinToken>,
        new_admin_token: Option<Secret>,
    ) -> Self {
        let [public_https, public_http] = sockets.addons.public_addrs();
        Self {
            http: sockets.http_shown,
            http_ips: reachable_ips(sockets),
            url: url(config, sockets, &decision.verdict),
            stun: sockets.listen_addrs.stun_servers(sockets.external()),
            metrics: sockets.metrics.as_ref().and_then(|socket| socket.local_addr().ok()),
            public_https,
            public_http,
            stun_tcp: sockets.listen_addrs.tcp.clone(),
            stun_tls: sockets.listen_addrs.tls.clone(),
            effective: cluster.effective,
            kind: decision.kind,
            fingerprint: identity.fingerprint(),
            certificate_sha256: identity.certificate_sha256(),
            warnings: warnings(config, sockets, &decision.verdict, cluster, join_token.is_some()),
            join_token,
            new_admin_token,
        }
    }

    /// Logs the warnings, and where the dashboard is: journald and the logs of containers have no other place for that.
    pub(super) fn log(&self) {
        for warning in &self.warnings {
            warn!(code = warning.code(), "{warning}");
        }

        let Self { http, effective, fingerprint, certificate_sha256, .. } = self;
        info!(%http, %effective, dashboard = format!("{}/", self.url), %fingerprint, certificate_sha256, "serving");
    }
}

fn warnings(
    config: &ServeConfig,
    sockets: &Sockets,
    verdict: &Verdict,
    Established { effective, returned, .. }: &Established,
    token_usable: bool,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    warnings.extend(sockets.listen_addrs.missing.iter().cloned());
    let is_public = *effective == EffectiveNetwork::Public;
    if !is_public && config.development_key.is_none() && !config.may_be_turn_only() {
        warnings.push(Warning::PrivateOnly { no_seed: config.seeds.is_empty() });
    }
    if config.open_join {
        warnings.push(Warning::OpenJoin);
    }
    warnings.extend(verdict.unresolved.iter().cloned().map(Warning::UnresolvedSeed));
    warnings.extend(returned.iter().cloned().map(Warning::SeedReturned));
    if verdict.own.is_none() {
        warnings.push(Warning::NotASeed);
    }
    if !token_usable && !config.open_join {
        warnings.push(Warning::JoinTokenRevoked);
    }
    warnings
}

/// The addresses under which this machine answers, the most public first.
fn reachable_ips(sockets: &Sockets) -> Vec<IpAddr> {
    listening_ips(sockets.http_addr, &machine_ips())
}

/// The best URL for nodes to reach the server: its own seed, its external address, or the most public of its addresses. Unless IPv6 was
/// configured explicitly, IPv4 is preferred, because not every node has IPv6.
fn url(config: &ServeConfig, sockets: &Sockets, verdict: &Verdict) -> String {
    if let Some(seed) = own_seed(config, verdict) {
        return format!("https://{}:{}", seed.host, seed.port);
    }
    let ips = reachable_ips(sockets);
    let ipv4 = ips.iter().find(|ip| config.listens_by_default.http && ip.is_ipv4() && !ip.is_loopback());
    let ip = sockets.external().or(ipv4.or(ips.first()).copied());
    let ip = ip.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    format!("https://{}", SocketAddr::new(ip, sockets.http_addr.port()))
}

/// The primary STUN socket as the server itself reaches it.
pub(crate) fn probe_address(listen_addrs: &ListenAddrs) -> SocketAddr {
    let primary = listen_addrs.udp.iter().find(|(role, _)| *role == ListenerRole::PrimaryMain);
    let addr = primary.map_or(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), |(_, addr)| *addr);
    match addr.ip() {
        ip if !ip.is_unspecified() => addr,
        IpAddr::V4(_) => SocketAddr::from((Ipv4Addr::LOCALHOST, addr.port())),
        IpAddr::V6(_) => SocketAddr::from((Ipv6Addr::LOCALHOST, addr.port())),
    }
}
