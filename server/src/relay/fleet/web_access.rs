//! Determines the ports that a relay offers to WebRTC clients, and which of them are closed.

use std::net::SocketAddr;

use super::messages::{ClosedPort, ClosedReason, WebAccess};
use crate::config::ServeConfig;
use crate::net::addresses::AddressWatch;
use crate::relay::ListenAddrs;
use crate::types::warning::Warning;

/// Returns what is known from the configuration alone.
pub(super) fn configured(config: &ServeConfig, listeners: &ListenAddrs) -> WebAccess {
    let relay = config.relay.as_ref();
    let ports = relay.map(|relay| relay.shared_ports.unwrap_or(relay.ports));
    let tcp = config.web_port_for_tcp(!listeners.tcp.is_empty());
    let tls = config.web_port_for_tls(!listeners.tls.is_empty());

    // Without a TLS listener, the port in `--turns-port` can only lead to the HTTP port.
    let is_disabled = !config.allows_turn_over_http() && listeners.tls.is_empty();
    let closed =
        tls.filter(|_| is_disabled).map(|port| ClosedPort { port, reason: ClosedReason::HttpDisabled });

    WebAccess {
        tcp,
        tls,
        no_udp: !config.allows_turn_over_udp(),
        relay_ports: ports.map(|ports| (ports.first, ports.last)),
        shares_ports: relay.is_some_and(|relay| relay.shared_ports.is_some()),
        closed: closed.into_iter().collect(),
        ..WebAccess::default()
    }
}

/// Returns the ports that are closed because of the machine's current state.
pub(super) fn closed_now(
    web: &WebAccess,
    listeners: &ListenAddrs,
    addresses: &AddressWatch,
) -> Vec<ClosedPort> {
    let mut closed = Vec::new();
    for fault in addresses.faults() {
        if let Warning::ProxyDown(proxy) = fault {
            closed.push(ClosedPort { port: proxy.port(), reason: ClosedReason::ProxyDown });
        }
    }

    let is_loopback = |addr: &SocketAddr| addr.ip().is_loopback();
    let is_local = listeners.udp.iter().all(|(_, addr)| is_loopback(addr));
    for addrs in [&listeners.tcp, &listeners.tls] {
        let Some(port) = addrs.first().map(SocketAddr::port) else { continue };

        // The operator may have a proxy that forwards the same public port to the listener.
        let is_forwarded = web.tls == Some(port);
        if !is_local && !is_forwarded && addrs.iter().all(is_loopback) {
            closed.push(ClosedPort { port, reason: ClosedReason::Loopback });
        }
    }
    closed
}
