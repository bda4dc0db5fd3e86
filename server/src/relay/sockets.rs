//! Binds the configured STUN and TURN listeners and derives the addresses to advertise to nodes.

use std::net::{IpAddr, SocketAddr};

use meetpoint_broker::RelayAccess;
use meetpoint_proto::wire::StunServer;
use meetpoint_relay::{
    Addresses, BindConfig, BindError, ListenerAddrs, ListenerKind, Sockets, StreamKind, as_seen,
};
use meetpoint_turn::ListenerRole;

use crate::config::{ConfigError, STUN_ALT_PORT, ServeConfig};
use crate::types::warning::Warning;

/// The bound sockets of the STUN and TURN server.
pub(crate) struct TurnSockets(pub(super) Sockets);

impl TurnSockets {
    /// An address that the operator gave has to be bound. A default address may be missing: if another program has port 5349, the server
    /// must start all the same.
    pub(crate) fn bind(config: &ServeConfig) -> Result<Self, ConfigError> {
        let bound = Sockets::bind(&BindConfig {
            udp: ListenerAddrs { addrs: &config.stun, is_optional: config.listens_by_default.stun },
            udp_alt_port: config.stun_alt_port,
            tcp: ListenerAddrs { addrs: &config.stun_tcp.addrs, is_optional: !config.stun_tcp.is_given },
            tls: ListenerAddrs { addrs: &config.stun_tls.addrs, is_optional: !config.stun_tls.is_given },
            shards: config.stun_threads,
        });
        bound.map(Self).map_err(|BindError { kind, addr, source }| ConfigError::Bind {
            flag: flag(kind),
            addr,
            source,
        })
    }

    pub(crate) fn listen_addrs(&self) -> ListenAddrs {
        ListenAddrs {
            udp: self.0.udp_addrs(),
            tcp: self.0.stream_addrs(StreamKind::Tcp),
            tls: self.0.stream_addrs(StreamKind::Tls),
            missing: self.0.skipped().iter().map(warning).collect(),
        }
    }
}

/// The addresses on which the STUN and TURN server listens.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListenAddrs {
    pub(crate) udp: Vec<(ListenerRole, SocketAddr)>,
    pub(crate) tcp: Vec<SocketAddr>,
    pub(crate) tls: Vec<SocketAddr>,
    /// Warnings about default addresses that could not be bound.
    pub(crate) missing: Vec<Warning>,
}

impl ListenAddrs {
    /// The relayed IP addresses, and the ports at which nodes reach the relay by TCP and TLS. The relay's UDP address is among the STUN
    /// servers.
    pub(crate) fn relay_access(&self, addresses: &Addresses) -> RelayAccess {
        if addresses.relay.is_empty() {
            return RelayAccess::default();
        }
        let port = |addrs: &[SocketAddr]| addrs.first().map(SocketAddr::port);
        let ips = addresses.relay_ips().into_iter().flatten().map(|ip| ip.seen).collect();
        RelayAccess { ips, tcp: port(&self.tcp), tls: port(&self.tls) }
    }

    /// The STUN servers as nodes are told about them: one entry for each address family.
    pub(crate) fn stun_servers(&self, external: Option<IpAddr>) -> Vec<StunServer> {
        let find = |role: ListenerRole, ipv4: bool| {
            let mut sockets = self.udp.iter();
            let found = sockets.find(move |(its, addr)| *its == role && addr.is_ipv4() == ipv4);
            found.map(|(_, addr)| *addr)
        };
        let server = |ipv4| {
            let primary = find(ListenerRole::PrimaryMain, ipv4)?;
            Some(StunServer {
                primary: as_seen(primary, external),
                alternate: find(ListenerRole::AlternateMain, ipv4).map(|addr| addr.ip()),
                alternate_port: find(ListenerRole::PrimaryAlt, ipv4).map(|addr| addr.port()),
            })
        };
        [server(true), server(false)].into_iter().flatten().collect()
    }
}

/// The flag that sets a listener's port.
const fn flag(kind: ListenerKind) -> &'static str {
    match kind {
        ListenerKind::Udp => "--stun",
        ListenerKind::UdpAltPort => STUN_ALT_PORT,
        ListenerKind::Stream(StreamKind::Tcp) => "--stun-tcp",
        ListenerKind::Stream(StreamKind::Tls) => "--stun-tls",
    }
}

/// The warning about a default address that could not be bound.
fn warning(skipped: &BindError) -> Warning {
    let (flag, addr, reason) = (flag(skipped.kind), skipped.addr, skipped.source.to_string());
    match skipped.kind {
        ListenerKind::Udp | ListenerKind::UdpAltPort => Warning::NoIpv6 { flag, addr, reason },
        ListenerKind::Stream(_) => Warning::NoStream { flag, addr, reason },
    }
}
