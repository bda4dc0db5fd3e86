//! Routing table lookups.
//!
//! A lookup connects a UDP socket, which selects a route without sending any packets.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Addresses to which only a default route leads (RFC 5737, RFC 3849).
pub const DEFAULT_ROUTE_ADDRS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// Returns the source address that this machine would use for `remote`, or `None` without a route.
#[must_use]
pub fn source_towards(remote: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if remote.is_ipv6() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(remote).ok()?;
    Some(socket.local_addr().ok()?.ip().to_canonical())
}

/// Returns this machine's source address if it has a default route for IPv6 and none for IPv4.
#[must_use]
pub fn ipv6_only_source() -> Option<IpAddr> {
    let source = |ip| source_towards(SocketAddr::new(ip, 1));
    let [v4, v6] = DEFAULT_ROUTE_ADDRS;
    source(v4).is_none().then(|| source(v6))?
}
