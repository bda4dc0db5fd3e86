//! Translates coturn's addresses, listeners and certificate.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use meetpoint_proto::addr::is_public;

use super::state::{Import, Section, validate};
use super::syntax::Line;

const ANY_IP: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);
const STUN_PORT: u16 = 3478;
const TLS_PORT: u16 = 5349;
const HTTP_PORT: u16 = 8080;
/// coturn's default for `prometheus-port`.
const METRICS_PORT: u16 = 9641;

/// The addresses in `external-ip=PUBLIC/PRIVATE`.
#[derive(Clone, Copy)]
pub(super) struct NatMapping {
    pub(super) public: Option<IpAddr>,
    pub(super) private: IpAddr,
}

pub(super) fn translate(import: &mut Import) -> Option<NatMapping> {
    let (external, mapping) = external_ip(import).unzip();
    let mapping = mapping.flatten();
    let private = mapping.map(|mapping| mapping.private);
    let listening = listening_ips(import, private);
    let relay = relay_ips(import, &listening, private);

    match external.or_else(|| relay.iter().find(|ip| is_public(**ip)).map(ToString::to_string)) {
        Some(host) if host.parse().is_ok_and(|ip| !is_public(ip)) => import.set("external-ip", host),
        Some(host) => import.set("public", host),
        None => import.note(
            "No public address was imported. Add `public = \"NAME\"` with this server's DNS name \
             if it is behind a NAT, or if you want to use Meetpoint nodes or automatic certificates.",
        ),
    }

    let disabled = ["stun-only", "no-udp-relay"].map(|key| import.take_switch(key));
    if disabled.iter().any(Option::is_some) {
        import.set("relay-ip", "off");
        import.note("Without a relay, the HTTP port also responds to STUN over TCP and TLS.");
    } else if relay.is_empty() {
        import.set("relay-ip", "auto");
    } else {
        import.set_list("relay-ip", relay);
    }

    listeners(import, if listening.is_empty() { &[ANY_IP] } else { &listening });
    metrics(import);
    mapping
}

/// Selects one external address. IPv4 is preferred because IPv6 addresses are rarely translated.
fn external_ip(import: &mut Import) -> Option<(String, Option<NatMapping>)> {
    let mut lines = import.take_all("external-ip");
    lines.sort_by_key(|line| line.value.contains(':'));

    let mut selected = None;
    for line in lines {
        match parse_external(&line.value) {
            Ok(external) if selected.is_none() => selected = Some(external),
            Ok(_) => import.reject(
                &line,
                "Meetpoint supports one external address; a public address in relay-ip is \
                 advertised without this setting",
            ),
            Err(reason) => import.reject(&line, reason),
        }
    }
    selected
}

fn parse_external(value: &str) -> Result<(String, Option<NatMapping>), String> {
    let (host, private) = value.split_once('/').unzip();
    let host = host.unwrap_or(value).trim();
    validate("external-ip", &[host])?;

    let private = private.map(|ip| ip.trim().parse::<IpAddr>()).transpose();
    let private = private.map_err(|_| format!("expected PUBLIC or PUBLIC/PRIVATE, found {value:?}"))?;
    let mapping = private.map(|private| NatMapping { public: host.parse().ok(), private });
    Ok((host.to_owned(), mapping))
}

/// Returns the addresses to listen on, or an empty list for all of them.
fn listening_ips(import: &mut Import, mapped: Option<IpAddr>) -> Vec<IpAddr> {
    let has_ip = import.contains("listening-ip");
    let has_device = import.contains("listening-device");
    let ips = local_ips(import, "listening-ip", 2, mapped);

    // A restriction that cannot be translated must not turn into a listener on every address.
    let is_restriction_lost = if ips.is_empty() {
        has_ip || has_device
    } else {
        has_device && ips.iter().any(IpAddr::is_unspecified)
    };
    if is_restriction_lost {
        import.note(
            "The server only listens on loopback, because coturn's addresses could not be determined. \
             Set listening-ip to a specific IP address, and import the file again.",
        );
        return vec![Ipv4Addr::LOCALHOST.into()];
    }
    ips
}

/// Selects up to `limit` addresses per family, starting with those that remote clients can reach.
fn local_ips(import: &mut Import, key: &str, limit: usize, mapped: Option<IpAddr>) -> Vec<IpAddr> {
    let lines = import.take_all(key).into_iter();
    let mut candidates: Vec<(IpAddr, Line)> =
        lines.filter_map(|line| Some((import.parse(&line, "an IP address")?, line))).collect();
    candidates.sort_by_key(|&(ip, _)| {
        (ip.is_ipv6(), !ip.is_unspecified(), Some(ip) != mapped, !is_public(ip), ip.is_loopback())
    });

    let mut selected: Vec<IpAddr> = Vec::new();
    for (ip, line) in candidates {
        let family: Vec<_> = selected.iter().filter(|other| other.is_ipv4() == ip.is_ipv4()).collect();
        if family.iter().any(|other| other.is_unspecified() || **other == ip) {
            import.remark(Section::NotNeeded, &line, "another line covers this address");
        } else if family.len() == limit {
            import.reject(&line, format!("{ip} exceeds the limit of {limit} per address family"));
        } else {
            selected.push(ip);
        }
    }
    selected
}

/// Returns the relay's addresses, or an empty list if the server should detect them.
fn relay_ips(import: &mut Import, listening: &[IpAddr], mapped: Option<IpAddr>) -> Vec<IpAddr> {
    let mut ips = local_ips(import, "relay-ip", 1, mapped);
    let is_explicit = !ips.is_empty();

    // By default, coturn relays from the address that the client connected to.
    if !is_explicit {
        ips.extend(mapped.iter().chain(listening));
        ips.sort_by_key(IpAddr::is_ipv6);
        ips.dedup_by_key(|ip| ip.is_ipv6());
    }
    if ips.first().is_some_and(IpAddr::is_unspecified) {
        return Vec::new();
    }
    ips.retain(|ip| !ip.is_unspecified());

    let accepts_ipv6 = listening.is_empty() || listening.contains(&ANY_IP);
    if !is_explicit && accepts_ipv6 && matches!(ips[..], [IpAddr::V4(_)]) {
        import.note("To relay to IPv6 peers as well, add this host's IPv6 address to relay-ip.");
    }
    ips
}

fn listeners(import: &mut Import, ips: &[IpAddr]) {
    let port = import.take_port("listening-port").unwrap_or(STUN_PORT);
    let tls_port = import.take_port("tls-listening-port").unwrap_or(TLS_PORT);
    let has_tcp = import.take_switch("no-tcp").is_none();
    let allows_tls = import.take_switch("no-tls").is_none();
    let has_certificate = certificate(import);
    // coturn disables TLS if it has no certificate.
    let has_tls = allows_tls && has_certificate;
    let addrs = |port| ips.iter().map(move |ip| SocketAddr::new(*ip, port));

    import.set_list("stun", addrs(port));
    alternate_port(import, port);
    if let Some(line) = import.take_switch("no-udp") {
        import.set("relay-no-udp", true);
        import.remark(Section::Check, &line, "TURN over UDP is disabled, but STUN over UDP remains enabled");
    }

    // Each listener accepts both transports, but the two cannot bind the same port.
    if !has_tcp {
        import.set("stun-tcp", "off");
    } else if has_tls && tls_port == port {
        let spare = if port == STUN_PORT { TLS_PORT } else { STUN_PORT };
        import.set_list("stun-tcp", addrs(spare));
        import.note(format!("TCP port {port} accepts both plain TCP and TLS, and so does port {spare}."));
    }
    if !has_tls {
        import.set("stun-tls", "off");
    } else if tls_port != TLS_PORT {
        import.set_list("stun-tls", addrs(tls_port));
    }

    let has_dtls = import.take_switch("no-dtls").is_none();
    if allows_tls && !has_certificate {
        import.note(format!(
            "TLS is disabled because there is no certificate. For turns: URLs, set tls-cert and tls-key \
             or enable acme, and set `stun-tls = \"{}\"`.",
            SocketAddr::new(ips[0], tls_port)
        ));
    }
    if has_certificate {
        import.note("Set `public` to the DNS name in your certificate, so that the server's URLs match it.");
    }
    if has_dtls && has_certificate && tls_port != port {
        import.note(format!(
            "Port {tls_port} does not accept UDP or DTLS. Clients that use UDP must connect to port {port}."
        ));
    }

    let http_port = (HTTP_PORT..u16::MAX).find(|free| ![port, tls_port].contains(free)).unwrap_or(HTTP_PORT);
    http_listener(import, ips, http_port);
}

/// Configures the HTTP port, which coturn does not have, so that it does not expose the relay.
fn http_listener(import: &mut Import, ips: &[IpAddr], port: u16) {
    let is_private = ips.iter().all(|ip| !ip.is_unspecified() && !is_public(*ip));
    let ip = match ips.first() {
        Some(first) if is_private => *first,
        _ => ANY_IP,
    };

    if is_private || port != HTTP_PORT {
        import.set("http", SocketAddr::new(ip, port).to_string());
    }
    import.set("relay-no-http", true);

    let scope = if is_private { ip.to_string() } else { "all addresses".to_owned() };
    let example = SocketAddr::new(ip, 8090);
    import.note(format!(
        "Meetpoint also serves its API on TCP port {port} on {scope}. If that port is in use, set \
         another one, for example `http = \"{example}\"`."
    ));
    import.note(
        "TURN is disabled on the HTTP port. Remove relay-no-http if you use Meetpoint nodes in web \
         pages or behind HTTP proxies.",
    );
}

fn alternate_port(import: &mut Import, port: u16) {
    let line = import.take("alt-listening-port");
    let given = line.and_then(|line| import.parse::<u16>(&line, "a port from 0 to 65535"));

    // In coturn, zero selects the port after the main one.
    let alternate = given.filter(|given| ![0, port].contains(given)).unwrap_or(port.wrapping_add(1));
    if alternate != STUN_PORT + 1 {
        import.set("stun-alt-port", alternate);
    }
    import.note(format!("The server also listens on UDP port {alternate}, which is used for NAT discovery."));
}

/// Returns whether a certificate was imported.
fn certificate(import: &mut Import) -> bool {
    match (import.take("cert"), import.take("pkey")) {
        (Some(cert), Some(key)) if !cert.value.is_empty() && !key.value.is_empty() => {
            for (setting, line) in [("tls-cert", cert), ("tls-key", key)] {
                let path = Path::new(&line.value);
                if path.is_relative() {
                    let advice =
                        "use an absolute path, because Meetpoint does not search coturn's directories";
                    import.remark(Section::Check, &line, advice);
                } else if !path.exists() {
                    import.remark(Section::Check, &line, "the file is missing or inaccessible on this host");
                }
                import.set(setting, line.value);
            }
            true
        }
        (cert, key) => {
            for line in cert.iter().chain(&key) {
                import.reject(line, "cert and pkey must both be set");
            }
            false
        }
    }
}

fn metrics(import: &mut Import) {
    let Some(line) = import.take_switch("prometheus") else { return };
    let port = import.take_port("prometheus-port").unwrap_or(METRICS_PORT);
    let ip = match import.take("prometheus-address") {
        Some(address) => import.parse(&address, "an IP address"),
        None => Some(ANY_IP),
    };

    if let Some(ip) = ip {
        import.set("metrics", SocketAddr::new(ip, port).to_string());
        import.remark(Section::Check, &line, "the metrics have different names, so update your dashboards");
    } else {
        import.reject(&line, "prometheus-address is invalid");
    }
}
