//! Queries the kernel for network devices, routes and neighbors (see `rtnetlink(7)`).
//!
//! Lookups return `None` if the entry does not exist or an error occurs.

use std::io;
use std::net::{IpAddr, SocketAddr};

use nix::libc;
use nix::sys::socket::SockProtocol;

use super::netlink::{Netlink, attribute, attribute_u32};

// The sizes of `rtmsg`, `ifinfomsg`, `ndmsg` and `genlmsghdr`.
const ROUTE_LEN: usize = 12;
const LINK_LEN: usize = 16;
const NEIGHBOUR_LEN: usize = 12;
const GENERIC_LEN: usize = 4;

// From linux/rtnetlink.h, linux/neighbour.h and linux/netdev.h, which `libc` lacks for some targets.
const RTM_F_FIB_MATCH: u32 = 0x2000;
const RTA_VIA: u16 = 18;
const RTA_ENCAP: u16 = 22;
const RTA_IP_PROTO: u16 = 27;
const RTA_SPORT: u16 = 28;
const RTA_DPORT: u16 = 29;
const RTAX_MTU: u16 = 2;
const NTF_EXT_LEARNED: u8 = 0x10;
const NETDEV_CMD_DEV_GET: u8 = 1;
const NETDEV_A_DEV_IFINDEX: u16 = 1;
const NETDEV_A_DEV_XDP_FEATURES: u16 = 3;
const NETDEV_XDP_ACT_NDO_XMIT: u64 = 4;

/// A network device.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) name: String,
    /// `None` unless it is an Ethernet device.
    pub(super) mac: Option<[u8; 6]>,
    pub(super) mtu: u32,
    /// A veth whose other end has neither GRO nor an XDP program silently drops what XDP sends.
    pub(super) drops_xdp_packets: bool,
}

/// The route of a datagram that leaves the machine.
pub(super) struct Route {
    pub(super) device: u32,
    pub(super) gateway: Option<IpAddr>,
    /// The MTU of the route or the path, if it has its own.
    pub(super) mtu: Option<u32>,
}

pub(super) struct Network {
    routing: Netlink,
    generic: Netlink,
}

impl Network {
    pub(super) fn open() -> io::Result<Self> {
        Ok(Self {
            routing: Netlink::open(SockProtocol::NetlinkRoute)?,
            generic: Netlink::open(SockProtocol::NetlinkGeneric)?,
        })
    }

    /// The index of the device that has this address.
    pub(super) fn device_of(&mut self, ip: IpAddr) -> Option<u32> {
        let request = route_request(ip, RTM_F_FIB_MATCH);
        let response = self.routing.request(libc::RTM_GETROUTE, &request, &[(libc::RTA_DST, &octets(ip))])?;
        attribute_u32(route_attributes(response, libc::RTN_LOCAL)?, libc::RTA_OIF)
    }

    /// The route that a socket's datagram would take, with the same routing rules and choice among several paths.
    pub(super) fn route(&mut self, source: SocketAddr, destination: SocketAddr) -> Option<Route> {
        let question: [(u16, &[u8]); 5] = [
            (libc::RTA_SRC, &octets(source.ip())),
            (libc::RTA_DST, &octets(destination.ip())),
            (RTA_IP_PROTO, &[libc::IPPROTO_UDP as u8]),
            (RTA_SPORT, &source.port().to_be_bytes()),
            (RTA_DPORT, &destination.port().to_be_bytes()),
        ];
        let response = self.routing.request(libc::RTM_GETROUTE, &route_request(source.ip(), 0), &question)?;
        let found = route_attributes(response, libc::RTN_UNICAST)
            .filter(|found| attribute(found, RTA_ENCAP).is_none())?;
        // `RTA_VIA` holds a gateway of the other address family, after a two-byte family number.
        let gateway = attribute(found, libc::RTA_GATEWAY).or_else(|| attribute(found, RTA_VIA)?.get(2..));
        Some(Route {
            device: attribute_u32(found, libc::RTA_OIF)?,
            gateway: gateway.and_then(ip_of),
            mtu: attribute(found, libc::RTA_METRICS).and_then(|metrics| attribute_u32(metrics, RTAX_MTU)),
        })
    }

    /// The hardware address of a neighbour. The kernel checks a stale address only when it is used, and does not see the program's
    /// packets; so it is told of the use here.
    pub(super) fn use_neighbour(&mut self, device: u32, ip: IpAddr) -> Option<[u8; 6]> {
        let mut request = [0; NEIGHBOUR_LEN];
        request[0] = family(ip);
        request[4..8].copy_from_slice(&device.to_ne_bytes());
        let question = [(libc::NDA_DST, &*octets(ip))];
        let response = self.routing.request(libc::RTM_GETNEIGH, &request, &question)?;
        let (fixed, found) = response.split_at_checked(NEIGHBOUR_LEN)?;
        let mac = attribute(found, libc::NDA_LLADDR)?.try_into().ok()?;
        if u16::from_ne_bytes([fixed[8], fixed[9]]) == libc::NUD_STALE && fixed[10] & NTF_EXT_LEARNED == 0 {
            request[10] = libc::NTF_USE;
            self.routing.request(libc::RTM_NEWNEIGH, &request, &question);
        }
        Some(mac)
    }

    pub(super) fn link(&mut self, device: u32) -> Option<Link> {
        let mut request = [0; LINK_LEN];
        request[4..8].copy_from_slice(&device.to_ne_bytes());
        let (fixed, found) =
            self.routing.request(libc::RTM_GETLINK, &request, &[])?.split_at_checked(LINK_LEN)?;
        let is_ethernet = u16::from_ne_bytes([fixed[2], fixed[3]]) == libc::ARPHRD_ETHER;
        let kind =
            attribute(found, libc::IFLA_LINKINFO).and_then(|info| attribute(info, libc::IFLA_INFO_KIND));
        let is_veth = kind == Some(b"veth\0");
        Some(Link {
            name: String::from_utf8_lossy(attribute(found, libc::IFLA_IFNAME)?.strip_suffix(b"\0")?)
                .into_owned(),
            mac: attribute(found, libc::IFLA_ADDRESS)
                .and_then(|mac| mac.try_into().ok())
                .filter(|_| is_ethernet),
            mtu: attribute_u32(found, libc::IFLA_MTU)?,
            drops_xdp_packets: is_veth
                && self.xdp_features(device).is_none_or(|features| features & NETDEV_XDP_ACT_NDO_XMIT == 0),
        })
    }

    fn xdp_features(&mut self, device: u32) -> Option<u64> {
        let (request, name) = ([libc::CTRL_CMD_GETFAMILY as u8, 1, 0, 0], libc::CTRL_ATTR_FAMILY_NAME as u16);
        let found = self
            .generic
            .request(libc::GENL_ID_CTRL as u16, &request, &[(name, b"netdev\0")])?
            .get(GENERIC_LEN..)?;
        let family = u16::from_ne_bytes(attribute(found, libc::CTRL_ATTR_FAMILY_ID as u16)?.try_into().ok()?);
        let question = [(NETDEV_A_DEV_IFINDEX, &device.to_ne_bytes()[..])];
        let found =
            self.generic.request(family, &[NETDEV_CMD_DEV_GET, 1, 0, 0], &question)?.get(GENERIC_LEN..)?;
        Some(u64::from_ne_bytes(attribute(found, NETDEV_A_DEV_XDP_FEATURES)?.try_into().ok()?))
    }
}

fn route_request(ip: IpAddr, flags: u32) -> [u8; ROUTE_LEN] {
    let prefix_len = if ip.is_ipv4() { 32 } else { 128 };
    let mut request = [0; ROUTE_LEN];
    request[..3].copy_from_slice(&[family(ip), prefix_len, prefix_len]);
    request[8..].copy_from_slice(&flags.to_ne_bytes());
    request
}

/// The attributes of a route, if it is of this type.
fn route_attributes(response: &[u8], kind: u8) -> Option<&[u8]> {
    let (fixed, attributes) = response.split_at_checked(ROUTE_LEN)?;
    (fixed[7] == kind).then_some(attributes)
}

const fn family(ip: IpAddr) -> u8 {
    (if ip.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 }) as u8
}

fn octets(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

fn ip_of(octets: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(octets)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from))
        .ok()
}
