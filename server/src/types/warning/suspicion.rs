//! Describes suspected problems in the network of a server or seed.

use std::fmt;

use meetpoint_broker::{Suspicion, Symptom};

pub(super) const fn code(suspicion: &Suspicion) -> &'static str {
    match suspicion.symptom {
        Symptom::SourceRewritten(_) => "udp_proxy",
        Symptom::PortBlocked(_) => "stun_blocked",
        Symptom::AlternatePortBlocked(_) => "stun_alt_port_blocked",
    }
}

pub(super) fn describe(f: &mut fmt::Formatter<'_>, suspicion: &Suspicion) -> fmt::Result {
    let host = &suspicion.host;

    let (port, effect) = match suspicion.symptom {
        Symptom::SourceRewritten(ip) => {
            return write!(
                f,
                "a proxy at {ip} appears to be rewriting the source address of STUN requests to {host} (as \
                 rootless containers do, and Docker does for IPv6), so the affected nodes cannot discover \
                 their public address or NAT type; use host networking, or forward the UDP ports without a \
                 proxy or masquerading",
            );
        }
        Symptom::PortBlocked(port) => (port, "they cannot connect directly"),
        Symptom::AlternatePortBlocked(port) => (port, "they cannot detect their NAT type"),
    };

    write!(
        f,
        "nodes on several networks get no response from UDP port {port} of {host}, so {effect}; the port \
         is probably blocked at that machine, so allow inbound UDP port {port} in its firewall, security \
         group and port forwarding rules",
    )
}
