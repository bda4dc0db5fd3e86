//! Socket options for relay sockets on Linux.

use std::io;
use std::net::UdpSocket;

use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{Ipv4RecvErr, Ipv6RecvErr};
use rustix::net::sockopt::{self, Ipv4PathMtuDiscovery, Ipv6PathMtuDiscovery};

/// Makes the kernel queue ICMP errors about sent datagrams (RFC 8656, section 11.5).
pub(in crate::udp) fn ask_for_errors(socket: &UdpSocket, is_ipv6: bool) -> io::Result<()> {
    Ok(if is_ipv6 { setsockopt(socket, Ipv6RecvErr, &true) } else { setsockopt(socket, Ipv4RecvErr, &true) }?)
}

/// Sets whether datagrams may be fragmented (RFC 8656, sections 12 and 15).
pub(in crate::udp) fn set_dont_fragment(
    socket: &UdpSocket,
    is_ipv6: bool,
    dont_fragment: bool,
) -> io::Result<()> {
    let set = if is_ipv6 {
        let mode = if dont_fragment { Ipv6PathMtuDiscovery::DO } else { Ipv6PathMtuDiscovery::DONT };
        sockopt::set_ipv6_mtu_discover(socket, mode)
    } else {
        let mode = if dont_fragment { Ipv4PathMtuDiscovery::DO } else { Ipv4PathMtuDiscovery::DONT };
        sockopt::set_ip_mtu_discover(socket, mode)
    };
    Ok(set?)
}
