//! Reports changes to the machine's addresses, routes and clock to the agent.

use std::net::SocketAddr;

use meetpoint_agent::Input;

use super::Driver;
use super::control::ServerRoute;
use super::port_mapping::PortMapping;
use crate::clock;
use crate::network::interfaces;
use crate::socket::mux::Mux;

/// An event of the [`NetworkMonitor`].
#[derive(Clone, Copy)]
pub(super) enum NetworkEvent {
    /// The router has mapped this address to the main socket, or has removed the mapping.
    PortMapped(Option<SocketAddr>),
    /// A main socket has been retired, and must be replaced.
    SocketRetired,
    /// The machine's addresses or routes may have changed.
    InterfacesChanged,
}

/// Detects the changes that affect the node's own addresses.
pub(super) struct NetworkMonitor {
    interfaces: interfaces::Watch,
}

impl NetworkMonitor {
    /// Subscribes to changes. This must be called on the runtime that runs the driver.
    pub(super) fn new() -> Self {
        Self { interfaces: interfaces::Watch::new() }
    }

    /// Waits for the next event. This method is cancel safe.
    pub(super) async fn next(&mut self, mux: &Mux, port_mapping: &mut PortMapping) -> NetworkEvent {
        tokio::select! {
            addr = port_mapping.changed() => NetworkEvent::PortMapped(addr),
            () = mux.retired() => NetworkEvent::SocketRetired,
            () = self.interfaces.changed() => NetworkEvent::InterfacesChanged,
        }
    }
}

impl Driver {
    pub(super) fn on_network_event(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::PortMapped(addr) => self.feed(Input::Mapped { addrs: addr.into_iter().collect() }),
            NetworkEvent::SocketRetired => self.reopening.schedule(clock::now()),
            NetworkEvent::InterfacesChanged => self.refresh_interfaces(),
        }
    }

    /// Reports the addresses and ports from which the agent derives its host candidates.
    pub(super) fn report_interfaces(&mut self) {
        let mut list = match interfaces::list() {
            Ok(list) => list,
            Err(error) => return tracing::warn!(%error, "failed to list local addresses"),
        };

        let nat64 = &self.parts.egress.nat64;
        if nat64.is_active() {
            nat64.review(clock::now(), interfaces::ipv6_only_source());
            list.extend(nat64.interface());
        }

        let ports: Vec<SocketAddr> =
            self.parts.mux.local_addrs().filter(|_| !self.parts.is_relay_only).collect();
        // The system only lists one loopback address, but the socket may be bound to another.
        if let Some(bound) = ports.iter().find(|addr| addr.is_ipv4() && addr.ip().is_loopback()) {
            for interface in list.iter_mut().filter(|own| own.ip.is_ipv4() && own.ip.is_loopback()) {
                interface.ip = bound.ip();
            }
        }

        let port = |v4: bool| ports.iter().find(|addr| addr.is_ipv4() == v4).map(SocketAddr::port);
        self.feed(Input::Tunnels(interfaces::tunnels()));
        self.feed(Input::Interfaces { list, port_v4: port(true), port_v6: port(false) });
    }

    /// Reports the machine's addresses, and its route to the server if that has changed.
    pub(super) fn refresh_interfaces(&mut self) {
        self.report_interfaces();

        if let Some(&ServerRoute { source, .. }) = self.link.refresh_route() {
            tracing::info!(source = source.map(tracing::field::display), "route to server changed");
            self.port_mapping.recheck_gateway();
            self.feed(Input::Rerouted { source });
        }
    }

    /// Handles a jump of the wall clock, which means that it was set or that the machine has slept.
    pub(super) fn on_clock_change(&mut self) {
        tracing::info!("detected system sleep or a clock change; requesting server time");
        self.refresh_interfaces();
        self.parts.agent.set_local_time(clock::now(), clock::unix_ms());
        self.feed(Input::ClockSet);
    }
}
