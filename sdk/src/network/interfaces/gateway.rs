//! Reads the default IPv4 gateway from the system's routing table.

use std::net::{IpAddr, Ipv4Addr};

/// A default router for IPv4, and its interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Gateway {
    pub(crate) ip: Ipv4Addr,
    interface: String,
}

#[cfg(target_os = "linux")]
pub(super) fn find(_source: impl FnOnce() -> Option<IpAddr>) -> Option<Gateway> {
    parse_routes(&std::fs::read_to_string("/proc/net/route").ok()?)
}

/// Other systems take milliseconds to answer. So the answer is kept while the default route has the same `source` address, for a minute
/// at most.
#[cfg(not(target_os = "linux"))]
pub(super) fn find(source: impl FnOnce() -> Option<IpAddr>) -> Option<Gateway> {
    use std::time::{Duration, Instant};

    const MAX_AGE: Duration = Duration::from_secs(60);
    static LAST: parking_lot::Mutex<Option<(IpAddr, Instant, Option<Gateway>)>> =
        parking_lot::Mutex::new(None);

    let source = source()?;
    let mut last = LAST.lock();
    last.take_if(|(known, at, _)| *known != source || crate::clock::since(*at) > MAX_AGE);
    last.get_or_insert_with(|| (source, crate::clock::now(), ask_system(source))).2.clone()
}

/// The router of the adapter that has the `source` address.
#[cfg(windows)]
fn ask_system(source: IpAddr) -> Option<Gateway> {
    let adapter = ipconfig::get_adapters()
        .ok()?
        .into_iter()
        .find(|adapter| adapter.ip_addresses().contains(&source))?;
    adapter.gateways().iter().find_map(|ip| match *ip {
        IpAddr::V4(ip) => Some(Gateway { ip, interface: adapter.adapter_name().to_owned() }),
        IpAddr::V6(_) => None,
    })
}

#[cfg(all(unix, not(target_os = "linux")))]
fn ask_system(_source: IpAddr) -> Option<Gateway> {
    let output =
        std::process::Command::new("/sbin/route").args(["-n", "get", "-inet", "default"]).output().ok()?;
    parse_route_get(&String::from_utf8_lossy(&output.stdout))
}

/// The output of `route get` on macOS and the BSDs: lines of `name: value`.
#[cfg(any(all(unix, not(target_os = "linux")), test))]
fn parse_route_get(text: &str) -> Option<Gateway> {
    let value = |name: &str| text.lines().find_map(|line| line.trim().strip_prefix(name)).map(str::trim);
    Some(Gateway { ip: value("gateway:")?.parse().ok()?, interface: value("interface:")?.to_owned() })
}

/// Columns of the kernel's table: interface, destination, gateway, flags, ..., metric at 6, mask at 7; addresses as
/// hexadecimal numbers in the machine's byte order.
#[cfg(any(target_os = "linux", test))]
fn parse_routes(table: &str) -> Option<Gateway> {
    let defaults = table.lines().skip(1).filter_map(|line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let number = |at: usize| u32::from_str_radix(columns.get(at)?, 16).ok();
        let address = |at: usize| Some(Ipv4Addr::from(number(at)?.to_ne_bytes()));
        let is_default = number(1)? == 0 && number(7)? == 0;
        let metric: u32 = columns.get(6)?.parse().ok()?;
        let ip = address(2).filter(|ip| is_default && !ip.is_unspecified())?;
        Some((metric, Gateway { ip, interface: (*columns.first()?).to_owned() }))
    });
    defaults.min_by_key(|(metric, _)| *metric).map(|(_, gateway)| gateway)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_get_names_a_router_unless_the_link_is_a_tunnel() {
        let wifi = "   route to: default\ndestination: default\n    gateway: 192.168.1.1\n  interface: en0\n";
        assert_eq!(
            parse_route_get(wifi),
            Some(Gateway { ip: [192, 168, 1, 1].into(), interface: "en0".into() })
        );
        assert_eq!(parse_route_get("   route to: default\n  interface: utun3\n"), None);
    }

    #[test]
    fn default_gateway_with_the_lowest_metric_wins() {
        let head = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n";
        let hex = |ip: [u8; 4]| format!("{:08X}", u32::from_ne_bytes(ip));
        let route = |interface: &str, to: [u8; 4], via: [u8; 4], metric: u32, mask: [u8; 4]| {
            format!("{interface}\t{}\t{}\t0003\t0\t0\t{metric}\t{}\t0\t0\t0\n", hex(to), hex(via), hex(mask))
        };
        let lan = route("eth0", [10, 0, 0, 0], [0; 4], 0, [255, 255, 255, 0]);
        let (first, second) = (
            route("eth0", [0; 4], [10, 0, 0, 1], 200, [0; 4]),
            route("wlan0", [0; 4], [10, 1, 0, 1], 100, [0; 4]),
        );
        let point_to_point = route("ppp0", [0; 4], [0; 4], 0, [0; 4]);
        for (routes, expect) in [
            (vec![], None),
            (vec![&lan], None),
            (vec![&lan, &first], Some("10.0.0.1")),
            (vec![&first, &lan, &second], Some("10.1.0.1")),
            (vec![&point_to_point, &first], Some("10.0.0.1")),
        ] {
            let table: String =
                std::iter::once(head).chain(routes.iter().map(|route| route.as_str())).collect();
            let found = parse_routes(&table).map(|gateway| gateway.ip.to_string());
            assert_eq!(found.as_deref(), expect, "{table}");
        }
        assert_eq!(parse_routes("garbage\n\n1 2 3\nx y z 1 2 3 4 5 6 7 8"), None);
    }
}
