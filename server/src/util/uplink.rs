//! Determines which addresses other hosts can use to reach this machine, based on the local
//! interfaces and routes.

use std::fs::read_to_string;
use std::net::IpAddr;

use meetpoint_proto::{AddressClass, addr};

/// The positions of three columns in a routing table of `/proc/net`.
#[derive(Clone, Copy)]
struct RouteColumns {
    interface: usize,
    destination: usize,
    mask: usize,
}

const IPV4_COLUMNS: RouteColumns = RouteColumns { interface: 0, destination: 1, mask: 7 };
const IPV6_COLUMNS: RouteColumns = RouteColumns { interface: 9, destination: 0, mask: 1 };

/// At most one address of each family. Those among `preferred` come first, then those of interfaces with a default route, then public ones.
pub(crate) fn uplink_ips(preferred: &[IpAddr]) -> Vec<IpAddr> {
    let mut ips = ranked_ips();
    ips.sort_by_key(|ip| !preferred.contains(ip));
    let first = |is_ipv4| ips.iter().copied().find(|ip| ip.is_ipv4() == is_ipv4);
    [first(true), first(false)].into_iter().flatten().collect()
}

/// A public address of this machine. IPv4 is preferred, because not every node has IPv6.
pub(crate) fn public_ip() -> Option<IpAddr> {
    ranked_ips()
        .into_iter()
        .filter(|ip| addr::classify(*ip) == AddressClass::Public)
        .min_by_key(IpAddr::is_ipv6)
}

/// The machine's addresses, the best first. Private IPv6 addresses are left out: no peer outside reaches them, and no NAT leads to them.
fn ranked_ips() -> Vec<IpAddr> {
    let uplinks = uplinks();
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let mut found: Vec<(bool, bool, IpAddr)> = Vec::new();
    for interface in &interfaces {
        let ip = interface.ip();
        let has_route = uplinks.contains(&interface.name);
        match addr::classify(ip) {
            AddressClass::Public => found.push((!has_route, false, ip)),
            AddressClass::Private if ip.is_ipv4() => found.push((!has_route, true, ip)),
            AddressClass::Private | AddressClass::Loopback | AddressClass::Special => {}
        }
    }
    // A cloud's NAT leads to an interface's primary IPv4 address, which the system lists first.
    found.sort_by_key(|&(lacks_route, is_private, ip)| (lacks_route, is_private, ip.is_ipv6().then_some(ip)));
    found.into_iter().map(|(.., ip)| ip).collect()
}

/// The interfaces with a default route. Only Linux has these tables.
fn uplinks() -> Vec<String> {
    let (ipv4, ipv6) = (read_to_string("/proc/net/route"), read_to_string("/proc/net/ipv6_route"));
    let mut names = default_routes(&ipv4.unwrap_or_default(), IPV4_COLUMNS);
    names.extend(default_routes(&ipv6.unwrap_or_default(), IPV6_COLUMNS));
    names
}

/// The interfaces of the routes whose destination and mask are zero. The loopback interface is left out: such routes on it mark destinations
/// as unreachable.
fn default_routes(table: &str, at: RouteColumns) -> Vec<String> {
    let is_zero = |column: &str| column.bytes().all(|digit| digit == b'0');
    let route = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let is_default = is_zero(columns.get(at.destination)?) && is_zero(columns.get(at.mask)?);
        columns.get(at.interface).filter(|name| is_default && **name != "lo").map(|name| (*name).to_owned())
    };
    table.lines().filter_map(route).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_routes_are_found_in_both_tables() {
        let ipv4 = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
                    eth0\t00000000\t0100A8C0\t0003\t0\t0\t100\t00000000\t0\t0\t0\n\
                    docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n";
        assert_eq!(default_routes(ipv4, IPV4_COLUMNS), ["eth0"]);
        let zeros = "0".repeat(32);
        let line = |to: &str, len: &str, name: &str| {
            format!("{to} {len} {zeros} 00 {zeros} 00000400 00000001 00000000 00000003 {name}\n")
        };
        let net = format!("2a00{}", "0".repeat(28));
        let ipv6 = [line(&net, "40", "eth0"), line(&zeros, "00", "wan0"), line(&zeros, "00", "lo")].concat();
        assert_eq!(default_routes(&ipv6, IPV6_COLUMNS), ["wan0"]);
    }
}
