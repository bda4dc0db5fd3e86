//! Reads ICMP errors about undeliverable datagrams from a socket's error queue.
//!
//! The kernel has already checked that the original datagram embedded in each error was sent from
//! this socket.

use std::io::{self, IoSliceMut};
use std::net::UdpSocket;
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg};

use super::receive::socket_addr;
use crate::udp::socket_types::IcmpError;

/// The origin of an entry (linux/errqueue.h).
const ORIGIN_LOCAL: u8 = 1;
const ORIGIN_ICMP: u8 = 2;
const ORIGIN_ICMP6: u8 = 3;
/// The ICMP type and code for a datagram that is already too long for this machine's own interface: fragmentation needed
/// (RFC 792), packet too big (RFC 4443).
const FRAGMENTATION_NEEDED: (u8, u8) = (3, 4);
const PACKET_TOO_BIG: (u8, u8) = (2, 0);
/// Room for the error and the address of the host that reports it.
const CONTROL_BYTES: usize = 64;

/// Takes one entry from a socket's error queue. `None` if the entry is not an ICMP error.
///
/// # Errors
/// `WouldBlock` if the queue is empty, or another error of the socket.
pub(in crate::udp) fn next_error(socket: &UdpSocket) -> io::Result<Option<IcmpError>> {
    let mut control = nix::cmsg_space!([u8; CONTROL_BYTES]);
    // The datagram itself is not needed.
    let mut none: [u8; 0] = [];
    let mut slices = [IoSliceMut::new(&mut none)];
    let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
    let message = recvmsg::<SockaddrStorage>(socket.as_raw_fd(), &mut slices, Some(&mut control), flags)?;
    let Some(peer) = message.address.as_ref().and_then(socket_addr) else { return Ok(None) };
    let error = message.cmsgs()?.find_map(|control| match control {
        ControlMessageOwned::Ipv4RecvErr(error, _) | ControlMessageOwned::Ipv6RecvErr(error, _) => {
            Some(error)
        }
        _ => None,
    });
    Ok(error.and_then(|error| {
        let icmp = match error.ee_origin {
            ORIGIN_ICMP | ORIGIN_ICMP6 => Some((error.ee_type, error.ee_code)),
            ORIGIN_LOCAL if error.ee_errno == Errno::EMSGSIZE as u32 && peer.is_ipv4() => {
                Some(FRAGMENTATION_NEEDED)
            }
            ORIGIN_LOCAL if error.ee_errno == Errno::EMSGSIZE as u32 => Some(PACKET_TOO_BIG),
            _ => None,
        };
        let data = error.ee_info.to_be_bytes();
        icmp.map(|(kind, code)| IcmpError { peer, kind, code, data })
    }))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use nix::sys::socket::setsockopt;
    use nix::sys::socket::sockopt::{Ipv4RecvErr, Ipv6RecvErr};

    use super::*;

    /// Checks the error that a datagram to a closed port causes.
    fn check(local: &str, kind: u8, code: u8) {
        let closed = UdpSocket::bind(local).unwrap().local_addr().unwrap();
        let socket = UdpSocket::bind(local).unwrap();
        setsockopt(&socket, Ipv4RecvErr, &true).unwrap();
        if closed.is_ipv6() {
            setsockopt(&socket, Ipv6RecvErr, &true).unwrap();
        }
        assert_eq!(next_error(&socket).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        socket.send_to(b"knock", closed).unwrap();
        let deadline = Instant::now() + Duration::from_secs(10);
        let icmp = loop {
            match next_error(&socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    assert!(Instant::now() < deadline, "no answer");
                }
                icmp => break icmp.unwrap().unwrap(),
            }
        };
        assert_eq!(icmp, IcmpError { peer: closed, kind, code, data: [0; 4] });
    }

    #[test]
    fn closed_port_is_reported_as_unreachable() {
        check("127.0.0.1:0", 3, 3);
        check("[::1]:0", 1, 4);
    }
}
