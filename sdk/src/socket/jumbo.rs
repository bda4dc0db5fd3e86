//! Detects *jumbo paths*, which can carry large packets.
//!
//! A jumbo path either stays within this machine or crosses a private network with jumbo frames.
//! Most of QUIC's processing cost is per packet, so large packets increase throughput by about 50%.
//!
//! All other paths use 1,200-byte packets, because raising the size to the 1,452 bytes that
//! Ethernet allows makes no measurable difference. Falling back from a jumbo path to smaller
//! packets is rare, because most path changes happen on laptops, which do not use jumbo frames.

use std::net::SocketAddr;

use meetpoint_proto::addr::{self, AddressClass};

/// The packet length that every path has to carry (RFC 9000, section 14). It also fits behind a relay's header.
pub(crate) const BASE_PACKET_LEN: u16 = 1200;
/// The packet length on a jumbo path. QUIC sends ten packets as one UDP datagram, which has 65,507 bytes at most.
pub(crate) const JUMBO_PACKET_LEN: u16 = 6400;
/// The headers of IPv6 and UDP.
const HEADERS_LEN: u16 = 48;

/// Whether this machine would send a packet of [`JUMBO_PACKET_LEN`] to a private or local address. Only a probe shows that it arrives.
pub(crate) fn is_jumbo(remote: SocketAddr) -> bool {
    #[cfg(feature = "simulation")]
    if crate::simulation::current_host().is_some() {
        return false;
    }

    addr::classify(remote.ip()) != AddressClass::Public
        && route_mtu(remote).is_some_and(|mtu| mtu >= i32::from(JUMBO_PACKET_LEN + HEADERS_LEN))
}

/// The MTU of the route to an address. Connecting a UDP socket sends nothing.
#[cfg(target_os = "linux")]
fn route_mtu(remote: SocketAddr) -> Option<i32> {
    use nix::sys::socket::{getsockopt, sockopt};
    use socket2::{Domain, Socket, Type};

    let socket = Socket::new(Domain::for_address(remote), Type::DGRAM, None).ok()?;
    socket.connect(&remote.into()).ok()?;
    // Linux answers this option for IPv6 too.
    getsockopt(&socket, sockopt::IpMtu).ok()
}

#[cfg(not(target_os = "linux"))]
const fn route_mtu(_remote: SocketAddr) -> Option<i32> {
    None
}
