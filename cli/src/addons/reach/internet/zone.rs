//! Classifies an address as part of the internet or of the exit's own networks. Does no I/O.
//!
//! The address ranges alone don't: a home's devices have global IPv6 addresses, and many routers show their settings to a machine of the LAN
//! that connects to their public address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use meetpoint_proto::AddressClass;
use meetpoint_proto::addr::{canonical, classify};

/// The length of an IPv6 link's prefix (RFC 4291, section 2.5.1). An address from DHCPv6 is listed with 128, although its link has this.
const IPV6_LINK_PREFIX_LEN: u8 = 64;

/// Addresses outside the link-local ranges at which providers of virtual machines give a machine its secrets: Alibaba, Azure, AWS, Google.
const METADATA_SERVICES: [IpAddr; 4] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
];

/// Where an address leads, seen from the exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Zone {
    Internet,
    /// A private range, or one of the exit's own networks.
    Lan,
    /// Loopback, link-local and special-purpose addresses. No offer leads there.
    Forbidden,
}

/// A network of the exit.
#[derive(Debug, Clone, Copy)]
pub(super) struct Prefix {
    ip: IpAddr,
    len: u8,
}

impl Prefix {
    /// The link of an interface's address. A length of 0 means that the system has reported none.
    pub(super) fn of_interface(ip: IpAddr, len: u8) -> Self {
        let longest = match ip {
            IpAddr::V4(_) => 32,
            IpAddr::V6(Ipv6Addr::LOCALHOST) => 128,
            IpAddr::V6(_) => IPV6_LINK_PREFIX_LEN,
        };
        Self { ip, len: if len == 0 { longest } else { len.min(longest) } }
    }

    /// The address under which the internet sees the exit.
    pub(super) fn of_observed(ip: IpAddr) -> Self {
        Self::of_interface(ip.to_canonical(), 0)
    }

    fn contains(self, ip: IpAddr) -> bool {
        let common = match (self.ip, ip) {
            (IpAddr::V4(own), IpAddr::V4(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(ip)) => (own.to_bits() ^ ip.to_bits()).leading_zeros(),
            _ => return false,
        };
        common >= self.len.into()
    }
}

/// The zone of an address. An IPv6 address that stands for an IPv4 address is judged as both.
pub(super) fn zone(ip: IpAddr, own: &[Prefix]) -> Zone {
    let inner = canonical(ip);
    let is_link_local = match inner {
        IpAddr::V4(v4) => v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    // A connection to the unspecified address arrives at the machine itself.
    if is_link_local || inner.is_unspecified() || METADATA_SERVICES.contains(&inner) {
        return Zone::Forbidden;
    }
    let is_own = own.iter().any(|prefix| prefix.contains(ip) || prefix.contains(inner));
    match (classify(ip), is_own) {
        (AddressClass::Loopback, _) | (AddressClass::Special, false) => Zone::Forbidden,
        (AddressClass::Private, _) | (AddressClass::Public | AddressClass::Special, true) => Zone::Lan,
        (AddressClass::Public, false) => Zone::Internet,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_tells_its_own_networks_from_the_internet() {
        let ip = |text: &str| text.parse::<IpAddr>().expect("an address");
        let interfaces = [
            ("127.0.0.1", 8),
            ("::1", 128),
            ("0.0.0.0", 8),
            ("169.254.3.4", 16),
            ("fe80::2", 64),
            ("192.0.2.2", 24),
            ("21.0.0.2", 29),
            ("22.0.0.2", 0),
            ("2a0f:0:0:1::2", 128),
            ("2a0f:0:1::2", 48),
            ("2002:1700:1::2", 64),
        ];
        let mut own = interfaces.map(|(own, len)| Prefix::of_interface(ip(own), len)).to_vec();
        own.push(Prefix::of_observed(ip("::ffff:20.0.0.11")));
        let internet = "20.0.0.1 20.0.0.10 21.0.0.8 22.0.0.3 172.32.0.1 2a0f::1 2a0f:0:0:2::2 ::ffff:20.0.0.1 64:ff9b::20.0.0.1";
        let ranges = "10.0.0.1 172.16.0.1 192.168.1.1 100.64.0.1 fd00::1 ::ffff:10.0.0.1 ::10.0.0.1 64:ff9b::10.0.0.1 2002:a00:1::";
        let links = "192.0.2.1 21.0.0.2 21.0.0.7 22.0.0.2 2a0f:0:0:1::99 2a0f:0:1:5::1 2002:1700:1::9 ::ffff:21.0.0.1 64:ff9b::21.0.0.1";
        let router = "20.0.0.11 64:ff9b::20.0.0.11";
        let machine = "127.0.0.1 127.9.9.9 ::1 0.0.0.0 :: ::ffff:127.0.0.1 ::ffff:0.0.0.0 64:ff9b::127.0.0.1";
        let link_local = "169.254.169.254 fe80::1 ::ffff:169.254.0.1 64:ff9b::169.254.0.1";
        let special = "224.0.0.1 255.255.255.255 198.51.100.1 ff02::1 2001::1 2001:db8::1";
        let metadata = "100.100.100.200 168.63.129.16 fd00:ec2::254 fd20:ce::254 ::ffff:168.63.129.16";
        for (expect, rows) in [
            (Zone::Internet, &[internet][..]),
            (Zone::Lan, &[ranges, links, router]),
            (Zone::Forbidden, &[machine, link_local, special, metadata]),
        ] {
            for text in rows.iter().flat_map(|row| row.split(' ')) {
                assert_eq!(zone(ip(text), &own), expect, "{text}");
            }
        }
    }
}
