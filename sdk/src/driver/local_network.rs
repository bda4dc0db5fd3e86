//! Reports changes to the machine's addresses, routes and clock to the agent.

use std::net::SocketAddr;

use meetpoint_agent::Input;
use web_time::Instant;

use super::Driver;
use crate::network::interfaces;

impl Driver {
    pub(super) fn report_interfaces(&mut self) {
        let mut list = match interfaces::list() {
            Ok(list) => list,
            Err(error) => return tracing::warn!(%error, "failed to list local addresses"),
        };
        let nat64 = &self.parts.egress.nat64;
        if nat64.is_active() {
            nat64.review(Instant::now(), interfaces::ipv6_only_source());
            list.extend(nat64.interface());
        }
        let ports: Vec<SocketAddr> =
            self.parts.mux.local_addrs().filter(|_| !self.parts.is_relay_only).collect();
        // The system lists one of its many loopback addresses, and the socket may be bound to another.
        if let Some(bound) = ports.iter().find(|addr| addr.is_ipv4() && addr.ip().is_loopback()) {
            for interface in list.iter_mut().filter(|own| own.ip.is_ipv4() && own.ip.is_loopback()) {
                interface.ip = bound.ip();
            }
        }
        let port = |v4: bool| ports.iter().find(|addr| addr.is_ipv4() == v4).map(SocketAddr::port);
        let (port_v4, port_v6) = (port(true), port(false));
        self.feed(Input::Tunnels(interfaces::tunnels()));
        self.feed(Input::Interfaces { list, port_v4, port_v6 });
    }

    /// The machine's addresses or routes may have changed.
    pub(super) fn refresh_interfaces(&mut self) {
        self.report_interfaces();
        let Some(server) = self.server_addr else { return };
        let route = (interfaces::source_towards(server), interfaces::default_gateway());
        if route != self.route {
            let source = route.0;
            self.route = route;
            self.is_websocket_mute = false;
            tracing::info!(source = source.map(tracing::field::display), "route to server changed");
            if let Some(portmap) = &self.portmap {
                portmap.recheck_gateway();
            }
            self.feed(Input::Rerouted { source });
        }
    }

    /// The machine has slept, or its clock was set.
    pub(super) fn clock_set(&mut self) {
        tracing::info!("detected system sleep or a clock change; requesting server time");
        self.refresh_interfaces();
        self.parts.agent.set_local_time(Instant::now(), crate::clock::unix_ms());
        self.feed(Input::ClockSet);
    }
}
