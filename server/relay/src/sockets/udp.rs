//! Binds the UDP sockets for listeners and for relayed addresses.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::num::NonZeroU8;

use meetpoint_turn::ListenerRole;
use socket2::{Domain, Protocol, Socket, Type};

use super::{BindError, ListenerKind};

/// Attempts to find ports that are free on all addresses.
const PORT_ATTEMPTS: usize = 16;
/// The size of a listener's kernel buffers, for a burst of Bindings from many nodes.
const STUN_BUFFER_BYTES: usize = 1 << 20;
/// The size of a relay socket's receive buffer, for a video's key frame: some 450 packets, where Linux's default holds 92. Only waiting
/// packets take memory.
const RELAY_BUFFER_BYTES: usize = 512 << 10;
/// The size of the kernel buffers of a shared port, which must hold the key frames of many calls.
const SHARED_BUFFER_BYTES: usize = 4 << 20;

/// A bound UDP listener.
pub(crate) struct StunSocket {
    /// One socket for each shard, all bound to the same address.
    pub(crate) sockets: Vec<UdpSocket>,
    pub(crate) role: ListenerRole,
    /// The bound address.
    pub(crate) addr: SocketAddr,
}

/// Binds the STUN listeners: up to two addresses of each family, with two ports each.
pub(super) fn bind_stun(
    addrs: &[SocketAddr],
    alt_port: u16,
    shards: NonZeroU8,
) -> Result<Vec<StunSocket>, BindError> {
    let any_free_port = alt_port == 0 || addrs.iter().any(|addr| addr.port() == 0);
    let mut attempt = 1;
    loop {
        match try_bind_stun(addrs, alt_port, shards) {
            // The kernel picks a port that is free on the first address. On another one it may be in use.
            Err(BindError { source, .. })
                if any_free_port && attempt < PORT_ATTEMPTS && source.kind() == io::ErrorKind::AddrInUse =>
            {
                attempt += 1;
            }
            result => return result,
        }
    }
}

/// Binds all listeners, or none. Addresses with port 0 get the ports that the first address got.
fn try_bind_stun(
    addrs: &[SocketAddr],
    alt_port: u16,
    shards: NonZeroU8,
) -> Result<Vec<StunSocket>, BindError> {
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

fn bind_listener(addr: SocketAddr, role: ListenerRole, shards: NonZeroU8) -> Result<StunSocket, BindError> {
    let bind = || -> io::Result<(Vec<UdpSocket>, SocketAddr)> {
        // The first socket is bound alone, so that this fails if another program has the port.
        let first = stun_socket(addr)?;
        first.bind(&addr.into())?;
        let first = UdpSocket::from(first);
        let bound = first.local_addr()?;
        Ok((one_for_each_shard(first, shards)?, bound))
    };
    let kind = match role {
        ListenerRole::PrimaryMain | ListenerRole::AlternateMain => ListenerKind::Udp,
        ListenerRole::PrimaryAlt | ListenerRole::AlternateAlt => ListenerKind::UdpAltPort,
    };
    let (sockets, bound) = bind().map_err(|source| BindError { kind, addr, source })?;
    Ok(StunSocket { sockets, role, addr: bound })
}

/// Binds further sockets to the address of the first. The kernel spreads the clients over all of them.
#[cfg(target_os = "linux")]
fn one_for_each_shard(first: UdpSocket, shards: NonZeroU8) -> io::Result<Vec<UdpSocket>> {
    let bound = first.local_addr()?;
    socket2::SockRef::from(&first).set_reuse_port(shards.get() > 1)?;
    let mut sockets = vec![first];
    for _ in 1..shards.get() {
        let next = stun_socket(bound)?;
        next.set_reuse_port(true)?;
        next.bind(&bound.into())?;
        sockets.push(next.into());
    }
    Ok(sockets)
}

/// Other systems do not spread clients over several sockets, so they have one shard.
#[cfg(not(target_os = "linux"))]
fn one_for_each_shard(first: UdpSocket, _shards: NonZeroU8) -> io::Result<Vec<UdpSocket>> {
    Ok(vec![first])
}

fn stun_socket(addr: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
    if addr.is_ipv6() {
        // Each family has its own sockets. One for both would occupy the other family's port.
        socket.set_only_v6(true)?;
    }
    #[cfg(target_os = "linux")]
    if addr.ip().is_unspecified() {
        use nix::sys::socket::{setsockopt, sockopt};
        // The response has to leave from the address that the request was sent to.
        match addr {
            SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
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
    // Linux doubles the size, up to its limit. An operator may have set a larger default.
    if socket.recv_buffer_size()? < 2 * RELAY_BUFFER_BYTES {
        let _ = socket.set_recv_buffer_size(RELAY_BUFFER_BYTES);
    }
    socket.bind(&addr.into())?;
    Ok(socket.into())
}

/// Opens a relay port that all allocations share.
pub(crate) fn bind_shared(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::from(bind_relay(addr)?);
    let _ = socket.set_recv_buffer_size(SHARED_BUFFER_BYTES);
    let _ = socket.set_send_buffer_size(SHARED_BUFFER_BYTES);
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::addresses::both_families;

    #[test]
    fn a_relay_socket_holds_a_key_frame_that_is_not_read_yet() {
        const PACKETS: usize = 150;
        let relay = bind_relay(([127, 0, 0, 1], 0).into()).unwrap();
        let (peer, mut packet) = (UdpSocket::bind("127.0.0.1:0").unwrap(), [0; 1_200]);
        for _ in 0..PACKETS {
            peer.send_to(&packet, relay.local_addr().unwrap()).unwrap();
        }
        relay.set_read_timeout(Some(std::time::Duration::from_secs(5))).unwrap();
        assert_eq!((0..PACKETS).take_while(|_| relay.recv(&mut packet).is_ok()).count(), PACKETS);
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs several loopback addresses")]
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
