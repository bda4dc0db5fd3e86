//! Updates the rest of the agent when the machine's addresses, routes or NAT mappings change.

use std::net::IpAddr;

use meetpoint_proto::wire::ClientMessage;
use web_time::Instant;

use super::Agent;
use crate::api::Event;
use crate::network::Network;
use crate::{nat, path};

impl Agent {
    pub(super) fn on_interfaces(&mut self, now: Instant, network: Network) {
        let reach = self.network.reach().cloned();
        self.set_network(now, network.with_reach(reach));
    }

    /// Handles a change to the machine's network interfaces.
    pub(super) fn set_network(&mut self, now: Instant, network: Network) {
        if network == self.network {
            return;
        }
        if network.is_reordered(&self.network) {
            // The addresses are the same, but the default route has moved to another interface.
            self.network = network;
            return self.send_candidates();
        }

        let has_lost_address = self.network.has_more_than(&network);
        let has_gained_address = network.has_gained_address(&self.network);
        let has_changed_port = network.has_changed_port(&self.network);
        self.network = network;
        self.env.quiet = None;

        if has_gained_address || has_changed_port {
            self.review_paths_soon(now);
        }
        if has_lost_address || has_changed_port {
            self.rendezvous.moved();
            // A candidate pair may have been using the lost address.
            self.feed_paths(now, || path::Input::Revalidate);
        }

        self.nat.forget(&mut self.env);
        self.nat.review_mapping(&mut self.env, &self.network);
        self.budget.history.clear();
        self.survey.reset(&mut self.env);

        self.send_candidates();
        self.nat.refresh(now);
        self.relays.probe(now, &mut self.env);
        self.feed_paths(now, || path::Input::NewNetwork);
        self.nat.start(&mut self.env, &self.network, now);

        if has_gained_address {
            self.control(now, |control, env| control.on_network_available(env, now));
        }
    }

    /// Handles a change to the machine's addresses or routes. `source` is the local address that is
    /// now used to reach the server.
    ///
    /// If that address has changed, the node reconnects to the server, discovers its new NAT
    /// mapping, and requests a new introduction to each connected peer, all concurrently. The
    /// introductions are needed because a peer's NAT may drop all packets from the new address.
    /// Keys, paths and the application's connections are preserved.
    pub(super) fn on_route_changed(&mut self, now: Instant, source: Option<IpAddr>) {
        let has_moved = source.is_some() && self.source != source;
        self.source = source.or(self.source);

        self.control(now, |control, env| control.on_route_changed(env, now, has_moved));
        self.nat.refresh(now);
        self.feed_paths(now, || path::Input::Revalidate);

        if has_moved {
            self.survey.reset(&mut self.env);
            for peer in self.peers_to_reintroduce() {
                self.request_reintroduction(now, peer);
            }
        }
    }

    /// Handles the pending events of the NAT state machine.
    pub(super) fn drain_nat(&mut self, now: Instant) {
        while let Some(event) = self.nat.poll_event() {
            match event {
                nat::NatEvent::Asked => {
                    self.choose_relay();
                    self.relays.await_udp(now);
                }
                nat::NatEvent::Switched => {
                    self.choose_relay();
                    self.replace_relays(now);
                }
                nat::NatEvent::Answered => {
                    self.on_udp_response(now);
                    if self.nat.fixed_port.is_some() {
                        self.send_candidates();
                    }
                }
                nat::NatEvent::Unblocked => self.feed_paths(now, || path::Input::NewNetwork),
                nat::NatEvent::Rebound => self.on_nat_rebinding(now),
                nat::NatEvent::Mapping(mapping) => {
                    self.on_mapping_discovered(now, mapping);
                    self.send_candidates();
                }
                nat::NatEvent::Behavior(behavior) if self.control.is_member() => {
                    self.env.send(ClientMessage::Behavior { behavior });
                    self.env.event(Event::Behavior(behavior));
                }
                nat::NatEvent::Behavior(_) => {}
            }
        }
    }

    /// Handles a NAT rebinding, which gives the node a new external address.
    pub(super) fn on_nat_rebinding(&mut self, now: Instant) {
        self.control.on_nat_rebinding(&mut self.env, now);
        self.migrate_allocations(now);
        for peer in self.peers_to_reintroduce() {
            self.feed_path(now, peer, path::Input::Rebound);
        }
    }
}
