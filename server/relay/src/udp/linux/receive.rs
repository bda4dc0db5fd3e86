//! Receives multiple datagrams in a single system call (`recvmmsg`).
//!
//! If a listener is bound to a wildcard address, the `IP_PKTINFO` or `IPV6_PKTINFO` control message
//! reports each datagram's destination address, so that the response can be sent from that address.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, MultiHeaders, RecvMsg, SockaddrStorage, recvmmsg};
use rustix::net::{RecvFlags, recvfrom};

use crate::udp::socket_types::{MAX_DATAGRAM_BYTES, MAX_DATAGRAMS_PER_CALL, SocketKind};

/// The distance from one buffer to the next. Without the extra cache lines all buffers would start in the same set of the
/// processor's cache.
const BUFFER_STRIDE_BYTES: usize = MAX_DATAGRAM_BYTES + 3 * 64;
/// The longest datagram that fits an Ethernet frame; longer ones come in fragments.
const ETHERNET_MTU_BYTES: usize = 1500;
/// The fewest datagrams for which a call prepares headers. The number follows the load, because preparing a header takes about as long as
/// looking up an allocation.
const MIN_DATAGRAMS_PER_CALL: usize = 8;

impl SocketKind {
    /// All kinds, in the order of [`Self::index`].
    const ALL: [Self; 4] = [
        Self { is_ipv6: false, has_local: false },
        Self { is_ipv6: false, has_local: true },
        Self { is_ipv6: true, has_local: false },
        Self { is_ipv6: true, has_local: true },
    ];

    const fn index(self) -> usize {
        (self.is_ipv6 as usize) << 1 | self.has_local as usize
    }

    /// Room for one control message with the address.
    fn control_space(self) -> Option<Vec<u8>> {
        match self {
            Self { has_local: false, .. } => None,
            Self { is_ipv6: false, .. } => Some(nix::cmsg_space!(in_pktinfo)),
            Self { is_ipv6: true, .. } => Some(nix::cmsg_space!(in6_pktinfo)),
        }
    }
}

/// The buffers for received datagrams. Beyond the usual length of a datagram their memory is used only if a longer one
/// comes.
pub(in crate::udp) struct Receiver {
    buffers: Box<[u8]>,
    /// One set of headers for each [`SocketKind`]. The kernel writes the lengths of address and control message into a header, and would
    /// truncate the next datagram's to these lengths. Within one kind the lengths are always the same.
    headers: [MultiHeaders<SockaddrStorage>; 4],
    batch_len: usize,
}

impl Receiver {
    pub(in crate::udp) fn new() -> Self {
        let headers =
            |kind: SocketKind| MultiHeaders::preallocate(MAX_DATAGRAMS_PER_CALL, kind.control_space());
        let mut buffers = vec![0; MAX_DATAGRAMS_PER_CALL * BUFFER_STRIDE_BYTES].into_boxed_slice();
        // The memory for usual datagrams is taken now, so that a flood does not increase resident memory.
        for buffer in buffers.as_chunks_mut::<BUFFER_STRIDE_BYTES>().0 {
            buffer[..ETHERNET_MTU_BYTES].fill(1);
        }
        Self { buffers, headers: SocketKind::ALL.map(headers), batch_len: MIN_DATAGRAMS_PER_CALL }
    }

    /// Like [`Self::receive`], but for one datagram and without its local address. This saves the message headers, and the second read by
    /// which `recvmmsg` finds the socket empty.
    pub(in crate::udp) fn receive_one(
        &mut self,
        socket: &UdpSocket,
        take: impl FnOnce(Option<IpAddr>, SocketAddr, &[u8]),
    ) -> io::Result<usize> {
        let (len, _, source) =
            match recvfrom(socket, &mut self.buffers[..MAX_DATAGRAM_BYTES], RecvFlags::DONTWAIT) {
                Err(rustix::io::Errno::AGAIN) => return Ok(0),
                received => received?,
            };
        if let Some(source) = source.and_then(|source| source.try_into().ok()) {
            take(None, source, &self.buffers[..len]);
        }
        Ok(1)
    }

    /// Receives one batch, and calls `take` for each datagram: with the local address that it was sent to (if the socket reports that), its
    /// source and its payload. Returns the number of datagrams.
    ///
    /// # Errors
    /// The socket's pending error, for example a peer's "port unreachable". The socket does not report it again.
    pub(in crate::udp) fn receive(
        &mut self,
        socket: &UdpSocket,
        kind: SocketKind,
        mut take: impl FnMut(Option<IpAddr>, SocketAddr, &[u8]),
    ) -> io::Result<usize> {
        let (buffers, _) = self.buffers.as_chunks_mut::<BUFFER_STRIDE_BYTES>();
        let mut slices: Vec<_> = buffers
            .iter_mut()
            .take(self.batch_len)
            .map(|buffer| [IoSliceMut::new(&mut buffer[..MAX_DATAGRAM_BYTES])])
            .collect();
        let headers = &mut self.headers[kind.index()];
        let received =
            match recvmmsg(socket.as_raw_fd(), headers, slices.iter_mut(), MsgFlags::MSG_DONTWAIT, None) {
                Ok(received) => received,
                Err(Errno::EAGAIN) => return Ok(0),
                Err(error) => return Err(error.into()),
            };
        let mut count = 0;
        for message in received {
            count += 1;
            let source = message.address.as_ref().and_then(socket_addr);
            let payload = message.iovs().next().unwrap_or_default();
            if let Some(source) = source {
                let local = if kind.has_local { local_address(&message) } else { None };
                take(local, source, payload);
            }
        }
        self.batch_len = (2 * count).clamp(MIN_DATAGRAMS_PER_CALL, MAX_DATAGRAMS_PER_CALL);
        Ok(count)
    }
}

pub(super) fn socket_addr(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| SocketAddr::V4(SocketAddrV4::from(*v4)));
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| SocketAddr::V6(SocketAddrV6::from(*v6))))
}

/// The machine's address that a datagram was sent to.
fn local_address(message: &RecvMsg<'_, '_, SockaddrStorage>) -> Option<IpAddr> {
    message.cmsgs().ok()?.find_map(|control| match control {
        // `ipi_spec_dst` is the address to respond from. For a broadcast it differs from the header's
        // destination.
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            Some(Ipv4Addr::from(info.ipi_spec_dst.s_addr.to_ne_bytes()).into())
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => {
            Some(Ipv6Addr::from(info.ipi6_addr.s6_addr)).filter(|ip| !ip.is_multicast()).map(IpAddr::V6)
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_read_takes_one_whole_datagram_and_never_waits() {
        let mut receiver = Receiver::new();
        for bind in ["127.0.0.1:0", "[::1]:0"] {
            let socket = UdpSocket::bind(bind).unwrap();
            let addr = socket.local_addr().unwrap();
            let sent = [vec![], vec![7; 60_000]].map(|payload| (addr, payload));
            for (to, payload) in &sent {
                socket.send_to(payload, to).unwrap();
            }
            let mut arrived = Vec::new();
            for count in [1, 1, 0] {
                let read =
                    receiver.receive_one(&socket, |_, from, payload| arrived.push((from, payload.to_vec())));
                assert_eq!(read.unwrap(), count);
            }
            assert_eq!(arrived, sent);
        }
    }

    #[test]
    fn an_ipv6_source_is_read_whole_after_an_ipv4_one() {
        let mut receiver = Receiver::new();
        for (bind, is_ipv6) in
            [("127.0.0.1:0", false), ("[::1]:0", true), ("127.0.0.1:0", false), ("[::1]:0", true)]
        {
            let (target, from) = (UdpSocket::bind(bind).unwrap(), UdpSocket::bind(bind).unwrap());
            from.send_to(b"x", target.local_addr().unwrap()).unwrap();
            let mut sources = Vec::new();
            let kind = SocketKind { is_ipv6, has_local: false };
            receiver.receive(&target, kind, |_, source, _| sources.push(source)).unwrap();
            assert_eq!(sources, [from.local_addr().unwrap()]);
        }
    }
}
