//! Lists the ports that a configuration needs, and checks that they are available without keeping
//! them open.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use meetpoint_relay::has_ipv6;
use serde::{Deserialize, Serialize};
use socket2::{Domain, Socket, Type};

use super::listen::overlaps;
use crate::addons;
use crate::config::{ConfigError, STUN_ALT_PORT, ServeConfig, StreamAddr};

/// Another check may hold a port for a moment, so a port only counts as taken after this many tries.
const ATTEMPTS: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// A TCP or UDP port at an address of one family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Port {
    is_udp: bool,
    addr: SocketAddr,
}

/// A port that the server binds when it starts.
#[derive(Debug)]
pub(crate) struct NeededPort {
    pub(crate) port: Port,
    flag: &'static str,
    /// The server also starts if this port is not available.
    is_optional: bool,
}

/// Whether a listener must be bound.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Required,
    OnlyIpv4,
    Optional,
}

impl Port {
    /// Returns whether both ports cannot be bound at the same time.
    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.is_udp == other.is_udp
            && self.addr.is_ipv4() == other.addr.is_ipv4()
            && overlaps(self.addr, other.addr)
    }

    async fn probe(self) -> io::Result<()> {
        for _ in 1..ATTEMPTS {
            if self.bind().is_ok() {
                return Ok(());
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        self.bind()
    }

    fn bind(self) -> io::Result<()> {
        let kind = if self.is_udp { Type::DGRAM } else { Type::STREAM };
        let socket = Socket::new(Domain::for_address(self.addr), kind, None)?;
        if self.addr.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        socket.set_reuse_address(cfg!(unix) && !self.is_udp)?;
        socket.bind(&self.addr.into())
    }
}

/// Returns the ports of a server with these relay addresses, in the order in which it binds them.
pub(crate) fn needed(config: &ServeConfig, relay_ips: &[IpAddr]) -> Vec<NeededPort> {
    let mut ports = Vec::new();
    let mut add = |flag, is_udp, addrs: &[SocketAddr], need| {
        ports.extend(by_family(addrs).map(|addr| NeededPort {
            port: Port { is_udp, addr },
            flag,
            is_optional: need == Need::Optional || (need == Need::OnlyIpv4 && addr.is_ipv6()),
        }));
    };
    let need = |is_default| if is_default { Need::OnlyIpv4 } else { Need::Required };

    add("--http", false, &[config.http], need(config.listens_by_default.http));
    add("--metrics", false, config.metrics.as_slice(), Need::Required);
    add("--raft-addr", false, config.raft.as_ref().map(|raft| raft.addr).as_slice(), Need::Required);

    let alternate = |addr: &SocketAddr| SocketAddr::new(addr.ip(), config.stun_alt_port);
    let alternates: Vec<_> = config.stun.iter().map(alternate).collect();
    add("--stun", true, &config.stun, need(config.listens_by_default.stun));
    add(STUN_ALT_PORT, true, &alternates, need(config.listens_by_default.stun));
    for (flag, streams) in [("--stun-tcp", &config.stun_tcp), ("--stun-tls", &config.stun_tls)] {
        add(flag, false, &streams.addrs, if streams.is_given { Need::Required } else { Need::Optional });
    }

    let of_addons = addons::listeners(config);
    for (flag, addr) in &of_addons {
        add(flag, false, &[*addr], Need::Required);
    }

    // These listeners respond to challenges themselves, so they may share the port.
    let responding = of_addons.iter().filter(|(flag, _)| *flag == "--public-http").map(|(_, addr)| *addr);
    if let Some(addr) = config.acme_http()
        && !responding.chain([config.http]).any(|other| overlaps(addr, other))
    {
        let is_given = matches!(config.acme.acme_http, Some(StreamAddr::At(_)));
        add("--acme-http", false, &[addr], if is_given { Need::Required } else { Need::Optional });
    }

    let shared = config.relay.as_ref().and_then(|relay| relay.shared_ports);
    for port in shared.into_iter().flat_map(|range| range.first..=range.last) {
        let addrs: Vec<_> = relay_ips.iter().map(|ip| SocketAddr::new(*ip, port)).collect();
        add("--relay-shared-ports", true, &addrs, Need::Required);
    }
    ports
}

/// Splits the IPv6 wildcard into one address per family, unless an IPv4 address is listed as well.
fn by_family(addrs: &[SocketAddr]) -> impl Iterator<Item = SocketAddr> {
    let is_wildcard = |addr: &SocketAddr| addr.ip() == Ipv6Addr::UNSPECIFIED;
    let wildcard = addrs.iter().find(|addr| is_wildcard(addr) && !addrs.iter().any(SocketAddr::is_ipv4));
    let ipv4 = wildcard.map(|addr| SocketAddr::from((Ipv4Addr::UNSPECIFIED, addr.port())));

    ipv4.into_iter().chain(addrs.iter().copied().filter(move |addr| !is_wildcard(addr) || has_ipv6()))
}

/// Checks that the ports do not conflict with each other or with other programs. `will_be_free`
/// selects the ports of the server that is going to be restarted.
pub(crate) async fn check(
    needed: &[NeededPort],
    will_be_free: impl Fn(Port) -> bool,
) -> Result<(), ConfigError> {
    for (index, &NeededPort { port, flag, is_optional }) in needed.iter().enumerate() {
        if is_optional {
            continue;
        }

        let failed = |source| ConfigError::Bind { flag, addr: port.addr, source };
        if let Some(other) = needed[..index].iter().find(|other| other.port.overlaps(port)) {
            let reason = format!("{} uses the same port", other.flag);
            return Err(failed(io::Error::new(io::ErrorKind::AddrInUse, reason)));
        }

        match port.probe().await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && will_be_free(port) => {}
            outcome => outcome.map_err(failed)?,
        }
    }
    Ok(())
}
