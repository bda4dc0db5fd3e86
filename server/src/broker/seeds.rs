//! The broker's knowledge of seeds, and the parts of its messages that concern them.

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
    /// Gives the broker the present addresses of all clusters' seeds, and the states of all relays.
    pub(super) fn refresh_sites(&mut self) {
        self.broker.handle(Instant::now(), Input::ServerRelayStates(self.sites.relays.server_states()));
        let own = self.service.cache().clusters();
        let foreign = self.service.cache().foreign();
        own.keys().chain(foreign.keys()).for_each(|name| self.refresh_seeds(name));
    }

    /// Gives the broker the seeds of one cluster. A foreign one has the addresses that this server has in its own.
    pub(super) fn refresh_seeds(&mut self, name: &ClusterName) {
        let cache = self.service.cache();
        let is_foreign = cache.foreign().contains_key(name);
        let own = if is_foreign { DEFAULT_CLUSTER.parse().ok() } else { Some(name.clone()) };
        let Some(cluster) = own.and_then(|own| cache.clusters().get(&own).cloned()) else { return };
        let mut seeds = Box::new(self.sites.of(&cluster));
        if is_foreign {
            seeds.linked.clear();
        }
        self.broker.handle(Instant::now(), Input::Seeds { cluster: name.clone(), seeds });
    }

    /// Tells all relays that a cluster's nodes may use of an introduction, or of the end of a presence.
    pub(super) fn tell_relays(&mut self, cluster: &ClusterName, request: StunRequest) {
        self.stun.tell(request);
        self.sites.links.request(cluster, None, request);
    }

    /// Adds the passwords for seeds, and the HTTP addresses of relays, to a message that lists them.
    pub(super) fn authorize(&self, conn: ConnId, message: &mut ServerMessage) {
        let access = match message {
            ServerMessage::Welcome(welcome) => &mut welcome.stun,
            ServerMessage::Resumed(resumption) => &mut resumption.stun,
            ServerMessage::Certificate(renewal) => &mut renewal.stun,
            ServerMessage::Cluster { stun, .. } => stun,
            ServerMessage::Relays { servers, .. } => return self.add_http_addrs(conn, servers),
            _ => return,
        };
        if let (Some(access), Some((cluster, _))) = (access, self.broker.origin(conn)) {
            self.sites.links.authorize(UnixMs::now(), cluster, access);
            self.add_seed_addrs(cluster, access);
        }
    }

    fn add_http_addrs(&self, conn: ConnId, servers: &mut [StunAccess]) {
        let Some((cluster, _)) = self.broker.origin(conn) else { return };
        let Ok(cluster) = self.service.cluster(cluster.as_str()) else { return };
        for server in servers {
            server.http = self.sites.http_addr_of_server(&cluster, server);
        }
    }

    fn add_seed_addrs(&self, cluster: &ClusterName, access: &mut StunAccess) {
        for other in &mut access.others {
            self.add_seed_addrs(cluster, other);
        }

        let seed = access.seed.as_ref().and_then(|name| self.service.seed(cluster.as_str(), name).ok());
        access.http = seed.map(|seed| format!("{}:{}", seed.addr.host, seed.addr.port));
    }

    /// Adds the cluster's seeds to a welcome. A single seed is left out: it is this server, perhaps at an address that the node can't reach.
    pub(super) fn name_seeds(&self, welcome: &mut Welcome) {
        let Ok(cluster) = self.service.cluster(&welcome.certificate.cluster) else { return };
        if cluster.seeds.iter().filter(|seed| seed.approved).count() > 1 {
            welcome.seeds = cluster.seeds_for(welcome.observed.ip());
        }
    }

    /// Sends a member the seeds of its cluster, which may have changed.
    pub(super) fn send_seeds(&mut self, conn: ConnId) {
        let Some((cluster, source)) = self.broker.origin(conn) else { return };
        let Ok(cluster) = self.service.cluster(cluster.as_str()) else { return };
        let seeds = self.sites.names_for(&cluster, source);
        self.deliver(conn, Outgoing::Message(Box::new(ServerMessage::Seeds { seeds })));
    }

    /// Sends a node on loopback the addresses at which the cluster would admit it.
    pub(super) fn redirect(&mut self, conn: ConnId, cluster: &ClusterName) {
        let Ok(cluster) = self.service.cluster(cluster.as_str()) else { return };
        let seeds = self.sites.instead_of_loopback(&cluster);
        if !seeds.is_empty() {
            self.deliver(conn, Outgoing::Message(Box::new(ServerMessage::Redirect { seeds })));
        }
    }
}
