//! Captures every packet that a lab machine sends, and checks whether it stays in the private network.
//!
//! A packet socket in the machine's namespace sees each packet on each interface, whether a process, a resolver or the
//! kernel sent it. It is opened before the observed process starts. The kernel queues the packets, and reports if it
//! dropped any.

use std::collections::BTreeSet;
use std::fmt;
use std::io::IoSliceMut;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::time::{Duration, Instant};

use meetpoint_lab::Host;
use nix::cmsg_space;
use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, ControlMessageOwned, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, recvmsg,
    setsockopt, socket, sockopt,
};

/// Size of the socket's receive buffer: about ten thousand unread packets.
const BUFFER_BYTES: usize = 16 << 20;
/// Bytes captured of each packet: enough for all headers that are parsed.
const SNAP_BYTES: usize = 128;
/// Pause between two reads while waiting for a packet.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// `PACKET_OUTGOING` of packet(7): the machine itself has sent it.
const OUTGOING: u8 = 4;

const ETHERTYPE_IPV4: u16 = 0x0800;
const ETHERTYPE_ARP: u16 = 0x0806;
const ETHERTYPE_IPV6: u16 = 0x86DD;

/// Opcode of an ARP request (RFC 826).
const ARP_REQUEST: [u8; 2] = [0, 1];
const ICMPV6: u8 = 58;
/// ICMPv6 type of a neighbor solicitation (RFC 4861, section 4.3).
const NEIGHBOR_SOLICITATION: u8 = 135;

/// A packet that the machine has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packet {
    /// The packet's destination, or the address that it resolves.
    pub to: Destination,
    /// The packet's first bytes, from the network header on.
    pub head: Vec<u8>,
}

/// The destination of a captured packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// The destination in the IP header, or the target of an ARP request or neighbor solicitation.
    Ip(IpAddr),
    /// A packet of an unexpected protocol.
    Unknown {
        /// The EtherType of the frame.
        ethertype: u16,
    },
}

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to {
            Destination::Ip(ip) => write!(f, "to {ip}:")?,
            Destination::Unknown { ethertype } => write!(f, "of type {ethertype:#06x}:")?,
        }
        self.head.iter().try_for_each(|byte| write!(f, " {byte:02x}"))
    }
}

impl Packet {
    fn new(ethertype: u16, head: &[u8]) -> Self {
        let to = destination(ethertype, head).map_or(Destination::Unknown { ethertype }, Destination::Ip);
        Self { to, head: head.to_vec() }
    }

    /// Whether the packet goes to this machine, to a private network, or to all hosts on the link.
    pub fn stays_at_home(&self) -> bool {
        match self.to {
            Destination::Ip(IpAddr::V4(ip)) => is_private_v4(ip),
            Destination::Ip(IpAddr::V6(ip)) => is_home_v6(ip),
            Destination::Unknown { .. } => false,
        }
    }
}

fn destination(ethertype: u16, head: &[u8]) -> Option<IpAddr> {
    let v6 = |at: usize| -> Option<IpAddr> {
        let octets: [u8; 16] = head.get(at..at + 16)?.try_into().ok()?;
        Some(Ipv6Addr::from(octets).into())
    };
    let v4 = |at: usize| -> Option<IpAddr> {
        let octets: [u8; 4] = head.get(at..at + 4)?.try_into().ok()?;
        Some(Ipv4Addr::from(octets).into())
    };
    match ethertype {
        ETHERTYPE_IPV4 => v4(16),
        // An ARP request is judged by its target, a reply by its recipient.
        ETHERTYPE_ARP if head.get(6..8)? == ARP_REQUEST => v4(24),
        ETHERTYPE_ARP => Some(Ipv4Addr::BROADCAST.into()),
        ETHERTYPE_IPV6 if head.get(6) == Some(&ICMPV6) && head.get(40) == Some(&NEIGHBOR_SOLICITATION) => {
            v6(48)
        }
        ETHERTYPE_IPV6 => v6(24),
        _ => None,
    }
}

/// Deliberately independent of the product's own address classifier, which is under test.
fn is_private_v4(ip: Ipv4Addr) -> bool {
    let local_multicast = matches!(ip.octets(), [224, 0, 0, _] | [239, ..]);
    ip.is_loopback() || ip.is_private() || ip.is_link_local() || ip.is_broadcast() || local_multicast
}

fn is_home_v6(ip: Ipv6Addr) -> bool {
    // Interface-local and link-local scope (RFC 4291, section 2.7).
    let local_multicast = ip.is_multicast() && matches!(ip.segments()[0] & 0xF, 1 | 2);
    ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local() || local_multicast
}

/// A running capture of one machine's outgoing packets.
pub struct Capture {
    socket: OwnedFd,
    sent: Vec<Packet>,
}

impl Capture {
    /// Begins to listen on a machine of the lab.
    pub fn start(host: &Host) -> Self {
        let open = || -> nix::Result<OwnedFd> {
            let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
            let socket = socket(AddressFamily::Packet, SockType::Datagram, flags, SockProtocol::EthAll)?;
            setsockopt(&socket, sockopt::RcvBufForce, &BUFFER_BYTES)?;
            setsockopt(&socket, sockopt::RxqOvfl, &1)?;
            Ok(socket)
        };
        let socket = host.run_in(open).expect("the machine").expect("a packet socket");
        Self { socket, sent: Vec::new() }
    }

    pub fn sent(&mut self) -> &[Packet] {
        while let Some(packet) = self.next() {
            self.sent.extend(packet);
        }
        &self.sent
    }

    /// Reads the next packet. Returns `None` if there is none, and `Some(None)` if the machine did not send it.
    fn next(&self) -> Option<Option<Packet>> {
        let mut bytes = [0; SNAP_BYTES];
        let mut control = cmsg_space!(u32);
        let mut slices = [IoSliceMut::new(&mut bytes)];
        let fd = self.socket.as_raw_fd();
        let received = match recvmsg::<LinkAddr>(fd, &mut slices, Some(&mut control), MsgFlags::MSG_DONTWAIT)
        {
            Ok(received) => received,
            Err(Errno::EAGAIN) => return None,
            Err(errno) => panic!("the capture broke: {errno}"),
        };
        for message in received.cmsgs().expect("control messages") {
            assert!(!matches!(message, ControlMessageOwned::RxqOvfl(1..)), "the capture has lost packets");
        }
        let (link, len) = (received.address.expect("a link"), received.bytes.min(SNAP_BYTES));
        let ethertype = u16::from_be(link.protocol());
        Some((link.pkttype() == OUTGOING).then(|| Packet::new(ethertype, &bytes[..len])))
    }

    /// Asserts that at least one packet was captured, and that none has left the private network.
    pub fn assert_silent(&mut self, case: &str) {
        let sent = self.sent();
        assert!(!sent.is_empty(), "{case}: the capture has seen nothing at all");
        let out: Vec<String> =
            sent.iter().filter(|packet| !packet.stays_at_home()).map(ToString::to_string).collect();
        assert!(
            out.is_empty(),
            "{case}: {} packets left the private network:\n{}",
            out.len(),
            out.join("\n")
        );
    }

    /// Waits until the machine has sent something to each of these.
    pub fn await_packets_to(&mut self, ips: &[IpAddr], timeout: Duration, case: &str) {
        let deadline = Instant::now() + timeout;
        loop {
            let seen: BTreeSet<Destination> = self.sent().iter().map(|packet| packet.to).collect();
            let missing: Vec<&IpAddr> =
                ips.iter().filter(|ip| !seen.contains(&Destination::Ip(**ip))).collect();
            if missing.is_empty() {
                return;
            }
            assert!(Instant::now() < deadline, "{case}: nothing was sent to {missing:?}, but to {seen:?}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn home_is_what_no_router_passes_on() {
        let home = "127.0.0.1 10.0.0.1 172.31.255.255 192.168.1.1 169.254.1.1 224.0.0.251 239.1.2.3 \
                    255.255.255.255 ::1 fd00::1 fe80::1 ff02::1 ff01::1";
        let away = "20.0.0.1 100.64.0.1 172.32.0.1 8.8.8.8 224.0.1.1 0.0.0.0 2600::1 64:ff9b::a00:1 \
                    ::ffff:10.0.0.1 ff05::2 ff0e::1 ::";
        for (list, expect) in [(home, true), (away, false)] {
            for ip in list.split_whitespace() {
                let to = Destination::Ip(ip.parse().expect("an address"));
                assert_eq!(Packet { to, head: Vec::new() }.stays_at_home(), expect, "{ip}");
            }
        }
    }

    #[test]
    fn questions_are_judged_by_what_they_ask_for() {
        let mut arp = vec![0; 28];
        arp[7] = 1;
        arp[24..28].copy_from_slice(&[20, 0, 0, 1]);
        assert!(!Packet::new(ETHERTYPE_ARP, &arp).stays_at_home());
        arp[7] = 2;
        assert!(Packet::new(ETHERTYPE_ARP, &arp).stays_at_home(), "an answer");
        let mut solicitation = vec![0; 64];
        solicitation[6] = ICMPV6;
        solicitation[24..26].copy_from_slice(&[0xFF, 0x02]);
        assert!(Packet::new(ETHERTYPE_IPV6, &solicitation).stays_at_home());
        solicitation[40] = NEIGHBOR_SOLICITATION;
        solicitation[48..50].copy_from_slice(&[0x26, 0]);
        assert!(!Packet::new(ETHERTYPE_IPV6, &solicitation).stays_at_home());
        for (ethertype, head) in [(ETHERTYPE_IPV4, &[0x45][..]), (0x88CC, &[0; 64])] {
            assert!(!Packet::new(ethertype, head).stays_at_home(), "{ethertype:#x}");
        }
    }
}
