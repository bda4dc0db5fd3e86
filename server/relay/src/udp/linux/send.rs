//! Sends datagrams in batches, using `sendmmsg` and UDP generic segmentation offload (GSO).
//!
//! `sendmmsg` sends many datagrams in one system call. With GSO, datagrams to the same destination
//! are passed as a single buffer, which the kernel splits into segments of equal size.
//!
//! Most of the time it takes to relay a packet is spent in the kernel, and most of that is fixed
//! overhead per system call and per pass through the IP stack. To amortize this overhead, datagrams
//! that were received together are sent together, sorted by destination. The order of datagrams to
//! the same destination is preserved.
//!
//! If a listener is bound to a wildcard address, the `IP_PKTINFO` or `IPV6_PKTINFO` control message
//! sets the response's source address to the one the request was sent to. A NAT would drop a
//! response from any other address. The control message does not specify an interface, so the
//! routing table selects one, as it does for TCP and for sockets bound to a specific address.

use std::io::IoSlice;
use std::net::{IpAddr, UdpSocket};
use std::ops::Range;
use std::os::fd::{AsRawFd, RawFd};

use nix::errno::Errno;
use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{ControlMessage, MsgFlags, MultiHeaders, SockaddrStorage, sendmmsg, sendmsg};
use rustix::net::{SendFlags, sendto};
use tracing::{debug, trace};

use crate::udp::socket_types::Packet;

/// The most datagrams that the kernel accepts as one buffer (its UDP_MAX_SEGMENTS before version 6.9).
const MAX_SEGMENTS: usize = 64;
/// The most bytes in one buffer, which goes through the IP stack as one datagram.
const MAX_SEGMENTED_BYTES: usize = 65_507;
/// Longer datagrams may exceed the path's MTU, and a datagram that has to be fragmented can't be a segment.
const MAX_SEGMENT_BYTES: usize = 1452;
/// The most messages of one `sendmmsg` call.
const MAX_MESSAGES_PER_CALL: usize = 64;

/// The socket and the address that a group of packets leaves from.
#[derive(Clone, Copy)]
struct Origin {
    socket: RawFd,
    /// The source address, if the socket is bound to all addresses of the machine.
    local: Option<IpAddr>,
}

/// A datagram, or several to one destination that go as one buffer.
struct Outgoing {
    /// The indices of the packets in their group.
    packets: Range<usize>,
    /// The length of each datagram but the last, if there are several.
    segment: Option<u16>,
    /// The length of the longest datagram.
    len: usize,
}

pub(in crate::udp) struct Sender {
    /// One set for each combination of control messages, see [`Self::headers`].
    headers: [Option<MultiHeaders<SockaddrStorage>>; 6],
    /// True until the kernel refuses segmentation offload.
    can_segment: bool,
}

impl Sender {
    pub(in crate::udp) fn new() -> Self {
        Self { headers: Default::default(), can_segment: true }
    }

    /// A set of headers with room for exactly the control messages of these datagrams.
    fn headers(
        headers: &mut [Option<MultiHeaders<SockaddrStorage>>; 6],
        local: Option<IpAddr>,
        is_segmented: bool,
    ) -> &mut MultiHeaders<SockaddrStorage> {
        let (index, space) = match (local, is_segmented) {
            (None, false) => (0, None),
            (None, true) => (1, Some(nix::cmsg_space!(u16))),
            (Some(IpAddr::V4(_)), false) => (2, Some(nix::cmsg_space!(in_pktinfo))),
            (Some(IpAddr::V4(_)), true) => (3, Some(nix::cmsg_space!(in_pktinfo, u16))),
            (Some(IpAddr::V6(_)), false) => (4, Some(nix::cmsg_space!(in6_pktinfo))),
            (Some(IpAddr::V6(_)), true) => (5, Some(nix::cmsg_space!(in6_pktinfo, u16))),
        };
        headers[index].get_or_insert_with(|| MultiHeaders::preallocate(MAX_MESSAGES_PER_CALL, space))
    }

    /// Sends the packets of one socket.
    pub(in crate::udp) fn send(
        &mut self,
        socket: &UdpSocket,
        local: Option<IpAddr>,
        arena: &[u8],
        group: &[Packet],
    ) {
        // `sendto` copies no message header. After an error, the general path tries again.
        if let ([packet], None) = (group, local)
            && sendto(socket, &arena[packet.start..][..packet.len], SendFlags::DONTWAIT, &packet.to).is_ok()
        {
            return;
        }
        let origin = Origin { socket: socket.as_raw_fd(), local };
        let slice = |packet: &Packet| IoSlice::new(&arena[packet.start..packet.start + packet.len]);
        let slices: Vec<_> = group.iter().map(slice).collect();
        let outgoing = self.merge(group);
        let mut rest = outgoing.as_slice();
        // An ICMP error about an earlier datagram is returned by the next call, which then sends nothing. So an error is
        // about this datagram only if it is returned again.
        let mut is_repeated = false;
        while !rest.is_empty() {
            let (count, segment) = next_batch(rest);
            let sent = self.send_batch(origin, &slices, group, &rest[..count], segment);
            rest = match sent {
                Ok(sent) => {
                    is_repeated = false;
                    &rest[sent..]
                }
                Err(Errno::EINTR) => rest,
                // The socket's buffer is full, so the remaining packets are dropped too.
                Err(Errno::EAGAIN) => return,
                Err(_) if !is_repeated => {
                    is_repeated = true;
                    rest
                }
                Err(error) => {
                    is_repeated = false;
                    let (first, others) = (&rest[0], &rest[1..]);
                    trace!(%error, "failed to send datagram");
                    if segment.is_some() && first.segment.is_some() {
                        self.send_singly(origin, &slices, group, first, error);
                    }
                    others
                }
            };
        }
    }

    /// Puts packets together that can go as one buffer.
    fn merge(&self, group: &[Packet]) -> Vec<Outgoing> {
        let mut all: Vec<Outgoing> = Vec::with_capacity(group.len());
        for (at, packet) in group.iter().enumerate() {
            if let Some(last) = all.last_mut().filter(|_| self.can_segment) {
                let first = &group[last.packets.start];
                let before = &group[at - 1];
                let count = last.packets.len();
                let fits = first.to == packet.to
                    && before.len == first.len
                    && (1..=first.len).contains(&packet.len)
                    && first.len <= MAX_SEGMENT_BYTES
                    && count < MAX_SEGMENTS
                    && count * first.len + packet.len <= MAX_SEGMENTED_BYTES;
                if fits {
                    last.packets.end = at + 1;
                    last.segment = Some(first.len as u16);
                    continue;
                }
            }
            all.push(Outgoing { packets: at..at + 1, segment: None, len: packet.len });
        }
        all
    }

    /// Sends messages that have the same control messages. Returns how many were sent.
    fn send_batch(
        &mut self,
        Origin { socket, local }: Origin,
        slices: &[IoSlice<'_>],
        group: &[Packet],
        messages: &[Outgoing],
        segment: Option<u16>,
    ) -> Result<usize, Errno> {
        let iovecs: Vec<_> = messages.iter().map(|message| &slices[message.packets.clone()]).collect();
        let address = |message: &Outgoing| Some(SockaddrStorage::from(group[message.packets.start].to));
        let addresses: Vec<_> = messages.iter().map(address).collect();
        let headers = Self::headers(&mut self.headers, local, segment.is_some());
        let sent = with_control(local, segment, |control| {
            Ok(sendmmsg(socket, headers, &iovecs, &addresses, control, MsgFlags::MSG_DONTWAIT)?.count())
        })?;
        // A successful `sendmmsg` has sent at least one message.
        Ok(sent.max(1))
    }

    /// Sends one by one the datagrams that the kernel did not accept as one buffer. If that works, the kernel or the interface can't
    /// segment.
    fn send_singly(
        &mut self,
        Origin { socket, local }: Origin,
        slices: &[IoSlice<'_>],
        group: &[Packet],
        message: &Outgoing,
        error: Errno,
    ) {
        let mut is_sent = false;
        for at in message.packets.clone() {
            let to = SockaddrStorage::from(group[at].to);
            is_sent |= with_control(local, None, |control| {
                sendmsg(socket, &slices[at..=at], control, MsgFlags::MSG_DONTWAIT, Some(&to))
            })
            .is_ok();
        }
        if is_sent && matches!(error, Errno::EIO | Errno::EOPNOTSUPP | Errno::ENOPROTOOPT) {
            debug!(%error, "UDP segmentation offload is unavailable; sending datagrams individually");
            self.can_segment = false;
        }
    }
}

/// Calls `send` with the control messages for this local address and segment size.
fn with_control<T>(
    local: Option<IpAddr>,
    segment: Option<u16>,
    send: impl FnOnce(&[ControlMessage<'_>]) -> Result<T, Errno>,
) -> Result<T, Errno> {
    let segments = segment.as_ref().map(ControlMessage::UdpGsoSegments);
    match local {
        None => send(segments.as_slice()),
        Some(IpAddr::V4(ip)) => {
            let ipi_spec_dst = in_addr { s_addr: u32::from_ne_bytes(ip.octets()) };
            let info = in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr: in_addr { s_addr: 0 } };
            let info = ControlMessage::Ipv4PacketInfo(&info);
            match segments {
                None => send(&[info]),
                Some(segments) => send(&[info, segments]),
            }
        }
        Some(IpAddr::V6(ip)) => {
            let info = in6_pktinfo { ipi6_addr: in6_addr { s6_addr: ip.octets() }, ipi6_ifindex: 0 };
            let info = ControlMessage::Ipv6PacketInfo(&info);
            match segments {
                None => send(&[info]),
                Some(segments) => send(&[info, segments]),
            }
        }
    }
}

/// How many of these messages one call can send, and with which segment size. A single datagram can go with any segment size
/// that is not shorter than itself.
fn next_batch(messages: &[Outgoing]) -> (usize, Option<u16>) {
    let mut segment = None;
    let mut longest = 0;
    let mut count = 0;
    for message in messages.iter().take(MAX_MESSAGES_PER_CALL) {
        let fits = match (segment, message.segment) {
            (None, None) => true,
            (None, Some(own)) => longest <= usize::from(own),
            (Some(all), None) => message.len <= usize::from(all),
            (Some(all), Some(own)) => all == own,
        };
        if !fits {
            break;
        }
        segment = segment.or(message.segment);
        longest = longest.max(message.len);
        count += 1;
    }
    (count, segment)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use nix::sys::socket::setsockopt;
    use nix::sys::socket::sockopt::{Ipv4PacketInfo, Ipv4RecvErr, Ipv6RecvPacketInfo};

    use super::*;
    use crate::udp::outbox::Outbox;
    use crate::udp::socket_types::{SocketKind, Via};
    use crate::udp::system::Receiver;

    const PLAIN: SocketKind = SocketKind { is_ipv6: false, has_local: false };
    const LISTENER: Via = Via::Listener { index: 0, local: None };

    fn socket() -> (UdpSocket, SocketAddr) {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let addr = socket.local_addr().unwrap();
        (socket, addr)
    }

    /// The datagrams that wait at a socket. On loopback everything has arrived when the sending call returns.
    fn arrived(receiver: &mut Receiver, socket: &UdpSocket) -> Vec<Vec<u8>> {
        let mut all = Vec::new();
        while receiver.receive(socket, PLAIN, |_, _, payload| all.push(payload.to_vec())).unwrap() > 0 {}
        all
    }

    fn check(can_segment: bool, lens: &[usize]) {
        let (from, _) = socket();
        let targets = [socket(), socket()];
        let mut outbox = Outbox::new();
        outbox.sender.can_segment = can_segment;
        let payload = |at: usize, len: usize| vec![at as u8; len];
        // Two destinations in turn.
        for (at, &len) in lens.iter().enumerate() {
            for (_, to) in &targets {
                outbox.push(LISTENER, *to, [&payload(at, len), b"", b""]);
            }
        }
        outbox.flush(|_, group| group.send(&from));
        let mut receiver = Receiver::new();
        let expected: Vec<_> = lens.iter().enumerate().map(|(at, &len)| payload(at, len)).collect();
        for (target, _) in &targets {
            assert_eq!(arrived(&mut receiver, target), expected, "{can_segment} {lens:?}");
        }
    }

    #[test]
    fn datagrams_arrive_whole_and_in_order() {
        for can_segment in [false, true] {
            check(can_segment, &[120]);
            check(can_segment, &[120; 3]);
            check(can_segment, &[120, 120, 7, 120, 120]);
            check(can_segment, &[0, 1, 0, 1]);
            check(can_segment, &[7, 120, 1200, 1200, 1200, 30]);
            check(can_segment, &[1452; 50]);
            check(can_segment, &[1453; 3]);
            check(can_segment, &[20_000, 20_000, 60_000]);
            check(can_segment, &[64; 2 * MAX_SEGMENTS + 1]);
        }
    }

    /// A request to one of a machine's addresses is answered from that address, whether the responses are segments of one buffer or are
    /// sent one by one. Without the local address the kernel would choose 127.0.0.1 each time.
    #[test]
    fn a_response_leaves_from_the_address_that_was_asked() {
        let check = |bind: &str, asked: &[&str]| {
            let server = UdpSocket::bind(bind).unwrap();
            let is_ipv6 = server.local_addr().unwrap().is_ipv6();
            if is_ipv6 {
                setsockopt(&server, Ipv6RecvPacketInfo, &true).unwrap();
            } else {
                setsockopt(&server, Ipv4PacketInfo, &true).unwrap();
            }
            let port = server.local_addr().unwrap().port();
            let client = UdpSocket::bind(if is_ipv6 { "[::1]:0" } else { "127.0.0.1:0" }).unwrap();
            let (mut receiver, mut outbox) = (Receiver::new(), Outbox::new());
            for can_segment in [true, false] {
                outbox.sender.can_segment = can_segment;
                for ip in asked {
                    client.send_to(b"request", (*ip, port)).unwrap();
                }
                let kind = SocketKind { is_ipv6, has_local: true };
                let received = receiver.receive(&server, kind, |local, source, payload| {
                    assert_eq!(payload, b"request");
                    for part in [b"one", b"two"] {
                        outbox.push(Via::Listener { index: 0, local }, source, [part, b"", b""]);
                    }
                });
                assert_eq!(received.unwrap(), asked.len());
                outbox.flush(|_, group| group.send(&server));
                let mut responses = Vec::new();
                let kind = SocketKind { is_ipv6, has_local: false };
                while receiver
                    .receive(&client, kind, |_, from, payload| {
                        responses.push((from, payload.to_vec()));
                    })
                    .unwrap()
                    > 0
                {}
                let expected = asked.iter().flat_map(|ip| {
                    let from = SocketAddr::new(ip.parse().unwrap(), port);
                    [(from, b"one".to_vec()), (from, b"two".to_vec())]
                });
                assert_eq!(responses, expected.collect::<Vec<_>>(), "{bind} {can_segment}");
            }
        };
        check("0.0.0.0:0", &["127.0.0.1", "127.0.0.2", "127.9.9.9"]);
        check("[::]:0", &["::1"]);
    }

    #[test]
    fn a_datagram_that_cant_be_sent_does_not_affect_others() {
        let (from, _) = socket();
        let (target, to) = socket();
        let mut outbox = Outbox::new();
        let unreachable = "240.0.0.1:9".parse().unwrap();
        for at in 0..3 {
            outbox.push(LISTENER, unreachable, [&[at], b"", b""]);
            outbox.push(LISTENER, to, [&[at], b"", b""]);
            outbox.push(Via::Relay { index: 1, dont_fragment: false }, to, [b"closed", b"", b""]);
        }
        outbox.flush(|via, group| {
            if via == LISTENER {
                group.send(&from);
            }
        });
        assert_eq!(arrived(&mut Receiver::new(), &target), [[0], [1], [2]]);
        outbox.flush(|via, _| panic!("packets for {via:?} are left"));
    }

    /// The ICMP error about an earlier datagram is returned by the call that sends the next one.
    #[test]
    fn an_icmp_error_does_not_affect_other_datagrams() {
        let (from, _) = socket();
        setsockopt(&from, Ipv4RecvErr, &true).unwrap();
        let (target, to) = socket();
        let (closed, nobody) = socket();
        drop(closed);
        let mut outbox = Outbox::new();
        outbox.push(LISTENER, nobody, [b"knock", b"", b""]);
        outbox.flush(|_, group| group.send(&from));
        // On loopback the error is there when the call returns.
        outbox.push(LISTENER, to, [b"hello", b"", b""]);
        outbox.flush(|_, group| group.send(&from));
        assert_eq!(arrived(&mut Receiver::new(), &target), [b"hello"]);
    }

    #[test]
    fn parts_make_one_datagram() {
        let (from, _) = socket();
        let (target, to) = socket();
        let mut outbox = Outbox::new();
        outbox.push(LISTENER, to, [b"head", b"payload", b"tail"]);
        outbox.flush(|_, group| group.send(&from));
        assert_eq!(arrived(&mut Receiver::new(), &target), [b"headpayloadtail"]);
    }
}
