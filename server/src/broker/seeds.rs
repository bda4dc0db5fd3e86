//! Keeps the broker informed about seeds and adds seed details to the broker's outgoing messages.
//!
//! The broker is a state machine without I/O. This module feeds it the addresses collected by
//! [`Sites`](crate::seeds::sites::Sites), and fills in message fields that the broker cannot
//! supply, such as the relay passwords for remote seeds.

use std::time::Instant;

use meetpoint_broker::{ConnId, Input};
use meetpoint_proto::ClusterName;
use meetpoint_proto::wire::{ServerMessage, StunAccess, Welcome};
use meetpoint_relay::StunRequest;

use super::BrokerTask;
use crate::service::DEFAULT_CLUSTER;
use crate::service::broker_channel::Outgoing;
use crate::util::clock::UnixMs;

impl BrokerTask {
    /// Updates the broker with the current relay states and the seed addresses of every cluster.
    pub(super) fn refresh_sites(&mut self) {
        self.broker.handle(Instant::now(), Input::ServerRelayStates(self.sites.relays.server_states()));

        let home = self.service.cache().clusters();
        let foreign = self.service.cache().foreign();
        for name in home.keys().chain(foreign.keys()) {
            self.refresh_seeds(name);
        }
    }

    /// Updates the broker with the seed addresses of one cluster.
    ///
    /// A foreign cluster uses the addresses of this server's default cluster, without its linked
    /// seeds and its member relay.
    pub(super) fn refresh_seeds(&mut self, name: &ClusterName) {
        let cache = self.service.cache();
        let is_foreign = cache.foreign().contains_key(name);
        let home = if is_foreign { DEFAULT_CLUSTER.parse().ok() } else { Some(name.clone()) };
        let Some(cluster) = home.and_then(|home| cache.clusters().get(&home).cloned()) else { return };

        let mut seeds = Box::new(self.sites.seeds_of(&cluster));
        if is_foreign {
            seeds.linked.clear();
            seeds.member_relay = false;
        }

        // If a TURN relay takes over, pairs keep the member relay until they have moved.
        self.share_member_relay(name, !is_foreign && cluster.enables_relay());

        self.broker.handle(Instant::now(), Input::Seeds { cluster: name.clone(), seeds });
    }

    /// Sends an event, such as an introduction or the end of a session, to all of a cluster's
    /// relays.
    pub(super) fn notify_relays(&mut self, cluster: &ClusterName, request: StunRequest) {
        self.stun.tell(request);
        self.notify_member_relay(cluster, request);
        self.sites.links.request(cluster, None, request);
    }

    /// Completes a message that lists STUN servers or relays by adding the passwords for linked
    /// seeds and the member relay, and the HTTP addresses of the relays.
    pub(super) fn add_relay_details(&mut self, conn: ConnId, message: &mut ServerMessage) {
        let access = match message {
            ServerMessage::Welcome(welcome) => &mut welcome.stun,
            ServerMessage::Resumed(resumption) => &mut resumption.stun,
            ServerMessage::Certificate(renewal) => &mut renewal.stun,
            ServerMessage::Cluster { stun, .. } => stun,
            ServerMessage::Relays { servers, .. } => return self.add_http_addrs(conn, servers),
            _ => return,
        };

        let Some(access) = access else { return };
        self.authorize_member_relay(access);

        if let Some((cluster, _)) = self.broker.origin(conn) {
            self.sites.links.authorize(UnixMs::now(), cluster, access);
            self.add_seed_addrs(cluster, access);
        }
    }

    /// Sets the HTTP address of each of the other servers in a `Relays` message.
    fn add_http_addrs(&self, conn: ConnId, servers: &mut [StunAccess]) {
        let Some((cluster, _)) = self.broker.origin(conn) else { return };
        let Ok(cluster) = self.service.cluster(cluster.as_str()) else { return };

        for server in servers {
            server.http = self.sites.http_addr_of_server(&cluster, server);
        }
    }

    /// Sets the HTTP address of each seed in `access`, including its nested entries.
    fn add_seed_addrs(&self, cluster: &ClusterName, access: &mut StunAccess) {
        for other in &mut access.others {
            self.add_seed_addrs(cluster, other);
        }

        let seed = access.seed.as_ref().and_then(|name| self.service.seed(cluster.as_str(), name).ok());
        access.http = seed.map(|seed| format!("{}:{}", seed.addr.host, seed.addr.port));
    }

    /// Adds the cluster's approved seeds to a `Welcome` message.
    ///
    /// If there is only one seed, the list is omitted. That seed would just point to this server,
    /// possibly at an address the node cannot reach.
    pub(super) fn add_seeds_to_welcome(&self, welcome: &mut Welcome) {
        let Ok(cluster) = self.service.cluster(&welcome.certificate.cluster) else { return };

        welcome.trust = Some(self.service.host_trust());
        if cluster.seeds.iter().filter(|seed| seed.approved).count() > 1 {
            welcome.seeds = cluster.seeds_for(welcome.observed.ip());
        }
    }

    /// Sends a member the current list of its cluster's seeds.
    pub(super) fn send_seeds(&mut self, conn: ConnId) {
        let Some((cluster, source)) = self.broker.origin(conn) else { return };
        let Ok(cluster) = self.service.cluster(cluster.as_str()) else { return };

        let seeds = self.sites.advertised_seeds(&cluster, source);
        let trust = Some(self.service.host_trust());
        self.deliver(conn, Outgoing::Message(Box::new(ServerMessage::Seeds { seeds, trust })));
    }

    /// Tells a node that connected over loopback which addresses to join through instead.
    pub(super) fn redirect(&mut self, conn: ConnId, cluster: &ClusterName) {
        let Ok(cluster) = self.service.cluster(cluster.as_str()) else { return };

        let seeds = self.sites.loopback_alternatives(&cluster);
        if !seeds.is_empty() {
            self.deliver(conn, Outgoing::Message(Box::new(ServerMessage::Redirect { seeds })));
        }
    }
}
