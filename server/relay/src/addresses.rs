//! Determines the server's local and public IP addresses.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use meetpoint_proto::{AddressClass, addr};
use meetpoint_turn::RelayIp;
use socket2::{Domain, Protocol, Socket, Type};

/// The server's current addresses. They can change while it runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Addresses {
    /// The public address, if the machine does not have it itself.
    pub external: Option<IpAddr>,
    /// The local addresses on which relay sockets are opened, at most one of each family.
    pub relay: Vec<IpAddr>,
}

impl Addresses {
    /// For IPv4 and then IPv6: the local address of the relay sockets, and the address that peers see.
    #[must_use]
    pub fn relay_ips(&self) -> [Option<RelayIp>; 2] {
        [true, false].map(|is_ipv4| {
            let bind = *self.relay.iter().find(|ip| ip.is_ipv4() == is_ipv4)?;
            Some(RelayIp { bind, seen: as_seen(SocketAddr::new(bind, 0), self.external).ip() })
        })
    }

    /// The addresses of this server, which the relay refuses as peers.
    pub(crate) fn own_ips(&self) -> Vec<IpAddr> {
        machine_ips().into_iter().chain(self.external).collect()
    }
}

/// Adds `0.0.0.0:PORT` before `[::]:PORT`, unless IPv4 addresses are given too. On a system without IPv6, `[::]:PORT` is left out.
pub(crate) fn both_families(addrs: &[SocketAddr]) -> Vec<SocketAddr> {
    let mut completed = completed(addrs);
    if completed.iter().any(SocketAddr::is_ipv4) && !has_ipv6() {
        completed.retain(|addr| addr.is_ipv4() || !addr.ip().is_unspecified());
    }
    completed
}

/// Whether the kernel supports IPv6. An interface without IPv6 makes no difference.
#[must_use]
pub fn has_ipv6() -> bool {
    Socket::new(Domain::IPV6, Type::DGRAM, Some(Protocol::UDP)).is_ok()
}

fn completed(addrs: &[SocketAddr]) -> Vec<SocketAddr> {
    let any = addrs.iter().find(|addr| addr.is_ipv6() && addr.ip().is_unspecified());
    let any = any.filter(|_| addrs.iter().all(SocketAddr::is_ipv6));
    let ipv4 = any.map(|any| SocketAddr::from((Ipv4Addr::UNSPECIFIED, any.port())));
    ipv4.into_iter().chain(addrs.iter().copied()).collect()
}

/// The address by which clients know a bound one: behind a 1:1 NAT that is the external one. An unspecified address stays as
/// it is; nodes then use the address by which they reached the control channel.
#[must_use]
pub fn as_seen(bound: SocketAddr, external: Option<IpAddr>) -> SocketAddr {
    match external {
        Some(ip) if ip.is_ipv4() == bound.is_ipv4() && addr::classify(bound.ip()) != AddressClass::Public => {
            SocketAddr::new(ip, bound.port())
        }
        _ => bound,
    }
}

/// The addresses of this machine, the most public first. Empty if the system does not list them.
#[must_use]
pub fn machine_ips() -> Vec<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let mut ips: Vec<IpAddr> = interfaces.iter().map(if_addrs::Interface::ip).collect();
    ips.sort_by_key(|ip| match addr::classify(*ip) {
        AddressClass::Public => 0,
        // A link-local IPv6 address is of no use without its zone.
        AddressClass::Private => 1 + u8::from(ip.is_ipv6()),
        AddressClass::Loopback | AddressClass::Special => 3,
    });
    ips
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn external_address_replaces_a_non_public_one_of_its_family() {
        let check = |bound: &str, external: Option<&str>, expect: &str| {
            let external = external.map(|text| text.parse().unwrap());
            assert_eq!(as_seen(bound.parse().unwrap(), external), expect.parse().unwrap(), "{bound}");
        };
        check("0.0.0.0:3478", None, "0.0.0.0:3478");
        check("0.0.0.0:3478", Some("20.0.0.1"), "20.0.0.1:3478");
        check("10.0.0.5:3478", Some("20.0.0.1"), "20.0.0.1:3478");
        check("20.0.0.9:3478", Some("20.0.0.1"), "20.0.0.9:3478");
        check("[::]:3478", Some("20.0.0.1"), "[::]:3478");
        check("[::]:3478", Some("2a00::1"), "[2a00::1]:3478");
    }

    /// `[::]` alone is both families, with the same ports. Given together with an IPv4 address it is IPv6 alone.
    #[test]
    fn an_unspecified_ipv6_address_is_completed() {
        let check = |given: &[&str], expected: &[&str]| {
            let parse = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<_>>();
            assert_eq!(completed(&parse(given)), parse(expected), "{given:?}");
        };
        check(&["[::]:3478"], &["0.0.0.0:3478", "[::]:3478"]);
        check(&["0.0.0.0:3478", "[::]:3478"], &["0.0.0.0:3478", "[::]:3478"]);
        check(&["20.0.0.1:3478", "[::]:3478"], &["20.0.0.1:3478", "[::]:3478"]);
        check(&["0.0.0.0:3478"], &["0.0.0.0:3478"]);
        check(&["[2a00::1]:3478"], &["[2a00::1]:3478"]);
    }
}
