//! Binds the sockets of the STUN and TURN server.

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::num::NonZeroU8;

use meetpoint_broker::RelayAccess;
use meetpoint_proto::wire::StunServer;
use meetpoint_turn::ListenerRole;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{Ipv4PacketInfo, Ipv6RecvPacketInfo};
use socket2::{Domain, Protocol, SockRef, Socket, Type};

use super::stream::{StreamKind, StreamSockets};
use crate::addresses::Addresses;
use crate::config::{ConfigError, STUN_ALT_PORT, ServeConfig};
use crate::listen::{as_seen, both_families};
use crate::warning::Warning;

/// Attempts to find ports that are free on all addresses.
const PORT_ATTEMPTS: usize = 16;
/// Room in the kernel for a burst of Bindings from many nodes.
const STUN_BUFFER_BYTES: usize = 1 << 20;

/// The sockets of the STUN and TURN server.
pub(crate) struct TurnSockets {
    pub(crate) stun: Vec<StunSocket>,
    pub(crate) streams: StreamSockets,
}

/// The addresses on which the STUN and TURN server listens.
#[derive(Debug, Clone)]
pub(crate) struct ListenAddrs {
    pub(crate) udp: Vec<(ListenerRole, SocketAddr)>,
    pub(crate) tcp: Vec<SocketAddr>,
    pub(crate) tls: Vec<SocketAddr>,
    /// The addresses on which it should listen and can not.
    pub(crate) missing: Vec<Warning>,
}

/// A STUN listener.
pub(crate) struct StunSocket {
    /// One for each shard, all bound to the same address.
    pub(crate) sockets: Vec<UdpSocket>,
    pub(crate) role: ListenerRole,
    /// The bound address.
    pub(crate) addr: SocketAddr,
}

impl TurnSockets {
    pub(crate) fn bind(config: &ServeConfig) -> Result<Self, ConfigError> {
        let bind = |addrs: &[SocketAddr]| bind_stun(addrs, config.stun_alt_port, config.stun_threads);
        let addrs = both_families(&config.stun);
        let (stun, missing) = match bind(&addrs) {
            Err(ConfigError::Bind { flag, addr, source })
                if config.listens_by_default.stun && addr.is_ipv6() && addrs[0].is_ipv4() =>
            {
                (bind(&addrs[..1])?, Some(Warning::NoIpv6 { flag, addr, reason: source.to_string() }))
            }
            stun => (stun?, None),
        };
        let mut streams = StreamSockets::bind(&config.stun_tcp, &config.stun_tls)?;
        streams.missing.extend(missing);
        Ok(Self { stun, streams })
    }

    pub(crate) fn listen_addrs(&self) -> ListenAddrs {
        ListenAddrs {
            udp: self.stun.iter().map(|socket| (socket.role, socket.addr)).collect(),
            tcp: self.streams.addrs(StreamKind::Tcp),
            tls: self.streams.addrs(StreamKind::Tls),
            missing: self.streams.missing.clone(),
        }
    }
}

impl ListenAddrs {
    /// Under which addresses this server relays, and where nodes reach its relay by TCP and TLS. Its UDP address is among the
    /// STUN servers.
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

/// Binds the STUN listeners: up to two addresses of each family, with two ports each.
fn bind_stun(addrs: &[SocketAddr], alt_port: u16, shards: NonZeroU8) -> Result<Vec<StunSocket>, ConfigError> {
    let any_free_port = alt_port == 0 || addrs.iter().any(|addr| addr.port() == 0);
    let mut attempt = 1;
    loop {
        match try_bind_stun(addrs, alt_port, shards) {
            // The kernel picks a port that is free on the first address. On another one it may be in use.
            Err(ConfigError::Bind { source, .. })
                if any_free_port && attempt < PORT_ATTEMPTS && source.kind() == io::ErrorKind::AddrInUse =>
            {
                attempt += 1;
            }
            result => return result,
        }
    }
}

/// Binds all of them, or none. Where the port is 0, they all get the ports that the first address got.
fn try_bind_stun(
    addrs: &[SocketAddr],
    alt_port: u16,
    shards: NonZeroU8,
) -> Result<Vec<StunSocket>, ConfigError> {
    use ListenerRole::{AlternateAlt, AlternateMain, PrimaryAlt, PrimaryMain};
    let mut sockets: Vec<StunSocket> = Vec::with_capacity(8);
    let roles = [(PrimaryMain, PrimaryAlt), (AlternateMain, AlternateAlt)];
    let (mut free_port, mut free_alt_port) = (0, alt_port);
    for family in addrs.chunk_by(|a, b| a.is_ipv4() == b.is_ipv4()) {
        for (addr, (main, alternate)) in family.iter().zip(roles) {
            let port = if addr.port() == 0 { free_port } else { addr.port() };
            let bound = bind_listener(SocketAddr::new(addr.ip(), port), main, shards)?;
            free_port = bound.addr.port();
            sockets.push(bound);
            let bound = bind_listener(SocketAddr::new(addr.ip(), free_alt_port), alternate, shards)?;
            free_alt_port = bound.addr.port();
            sockets.push(bound);
        }
    }
    Ok(sockets)
}

fn bind_listener(addr: SocketAddr, role: ListenerRole, shards: NonZeroU8) -> Result<StunSocket, ConfigError> {
    let bind = || -> io::Result<(Vec<UdpSocket>, SocketAddr)> {
        // The first socket is bound alone, so that this fails if another program has the port. Then the others are bound to the
        // same address, and the kernel spreads the clients over all of them.
        let first = stun_socket(addr)?;
        first.bind(&addr.into())?;
        let mut sockets = vec![UdpSocket::from(first)];
        let bound = sockets[0].local_addr()?;
        if shards.get() > 1 {
            SockRef::from(&sockets[0]).set_reuse_port(true)?;
        }
        for _ in 1..shards.get() {
            let next = stun_socket(bound)?;
            next.set_reuse_port(true)?;
            next.bind(&bound.into())?;
            sockets.push(next.into());
        }
        Ok((sockets, bound))
    };
    let flag = match role {
        ListenerRole::PrimaryMain | ListenerRole::AlternateMain => "--stun",
        ListenerRole::PrimaryAlt | ListenerRole::AlternateAlt => STUN_ALT_PORT,
    };
    let (sockets, bound) = bind().map_err(|source| ConfigError::Bind { flag, addr, source })?;
    Ok(StunSocket { sockets, role, addr: bound })
}

fn stun_socket(addr: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
    if addr.is_ipv6() {
        // Each family has its own sockets. One for both would occupy the other family's port.
        socket.set_only_v6(true)?;
    }
    if addr.ip().is_unspecified() {
        // The response has to leave from the address that the request was sent to.
        match addr {
            SocketAddr::V4(_) => setsockopt(&socket, Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&socket, Ipv6RecvPacketInfo, &true)?,
        }
    }
    // The kernel may give less. Then only large bursts are lost.
    let _ = socket.set_recv_buffer_size(STUN_BUFFER_BYTES);
    let _ = socket.set_send_buffer_size(STUN_BUFFER_BYTES);
    Ok(socket)
}

/// Opens a relay socket on exactly this address.
pub(crate) fn bind_relay(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
    if addr.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.bind(&addr.into())?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_addresses_get_the_same_two_free_ports() {
        let addrs = ["127.0.0.1:0".parse().unwrap(), "127.0.0.2:0".parse().unwrap()];
        let sockets = bind_stun(&addrs, 0, NonZeroU8::MIN).unwrap();
        let ports: Vec<u16> = sockets.iter().map(|socket| socket.addr.port()).collect();
        assert_eq!(sockets.len(), 4);
        assert_eq!((ports[0], ports[1]), (ports[2], ports[3]));
        assert_ne!(ports[0], ports[1]);
    }

    #[test]
    fn an_unspecified_ipv6_address_has_the_same_ports_in_both_families() {
        let any = ["[::]:0".parse().unwrap()];
        let sockets = bind_stun(&both_families(&any), 0, NonZeroU8::MIN).unwrap();
        let addrs: Vec<_> = sockets.iter().map(|socket| socket.addr).collect();
        assert_eq!(addrs.len(), 4);
        assert!(addrs[0].is_ipv4() && addrs[2].is_ipv6());
        assert_eq!([addrs[0].port(), addrs[1].port()], [addrs[2].port(), addrs[3].port()]);
    }
}
