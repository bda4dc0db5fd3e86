//! The STUN servers and relays that a member is told of: those of the server that it has reached, and those of all seeds.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::wire::{
    MAX_OTHER_SITES, RelayState, ServerMessage, StunAccess, StunServer, TAKES_RELAY_CHOICE, relay_key,
};
use meetpoint_proto::{ClusterName, EffectiveNetwork, addr};

use crate::Broker;
use crate::api::{ConnId, LinkedSeed, RelayAccess, Seeds, Site, StunCredential};
use crate::state::Cluster;

impl Broker {
    pub(crate) fn set_site(&mut self, conn: ConnId, site: Arc<Site>) {
        if let Some(state) = self.conns.get_mut(&conn) {
            state.site = Some(site);
        }
    }

    /// Takes the addresses of a cluster's seeds, and tells the members of a change.
    pub(crate) fn set_seeds(&mut self, now: Instant, name: &ClusterName, seeds: Seeds) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        // Members need not know of this machine's networks, which change with each container.
        cluster.seeds.lans.clone_from(&seeds.lans);
        if cluster.seeds == seeds {
            return;
        }
        for known in &mut cluster.seeds.linked {
            known.state = seeds
                .linked
                .iter()
                .find(|seed| seed.name == known.name)
                .map_or(known.state, |seed| seed.state);
        }
        let has_same_addresses = cluster.seeds == seeds;
        let has_more_links = seeds.linked.len() > cluster.seeds.linked.len();
        cluster.seeds = seeds;
        if cluster.config.effective == EffectiveNetwork::Private {
            return;
        }
        for conn in cluster.members.values().copied().collect::<Vec<ConnId>>() {
            if !has_same_addresses {
                self.send_cluster(conn);
            }
            self.review_relays(now, conn);
        }
        if has_more_links {
            self.repeat_missing_proofs(now, name);
        }
    }

    /// A node's access to STUN and relays; none in effectively PRIVATE clusters.
    pub(crate) fn stun_access(
        &self,
        conn: ConnId,
        cluster: &Cluster,
        credential: Option<StunCredential>,
    ) -> Option<StunAccess> {
        let credential = credential.filter(|_| cluster.config.effective == EffectiveNetwork::Public)?;
        let Seeds { own, linked, unverified, .. } = &cluster.seeds;
        let listeners = &cluster.config.stun;
        let reached = match self.site(conn) {
            Some(site) => access(site.stun.clone(), &site.relay, &credential),
            None => access(listeners.clone(), &self.relay, &credential),
        };
        // A node that has come by way of another server keeps that one's relay.
        let no_relay = RelayAccess::default();
        let own_relay = if self.site(conn).is_some() { &no_relay } else { &self.relay };
        let at = |ip: &IpAddr, relay| Some(access(vec![listener_at(listeners, *ip)?], relay, &credential));
        let own = own.iter().filter_map(|ip| at(ip, own_relay));
        // Nodes of earlier releases take the first relay that answers.
        let mut linked: Vec<&LinkedSeed> = linked.iter().collect();
        linked.sort_by_key(|seed| seed.state != RelayState::Open);
        let of_seeds = linked.iter().map(|seed| seed_access(seed, &credential));
        let unverified = unverified.iter().filter_map(|ip| at(ip, &no_relay));
        let mut others: Vec<StunAccess> =
            own.chain(of_seeds).chain(unverified).take(MAX_OTHER_SITES).collect();
        // A node from outside may have come through a seed. The address that it has reached is then not this server's.
        let is_outside = addr::is_public(self.conns.get(&conn)?.source.ip());
        let is_named = reached.servers.iter().any(|server| addr::is_public(server.primary.ip()));
        let may_be_seed = is_outside && !is_named && !linked.is_empty() && self.site(conn).is_none();
        let first = if may_be_seed { others.remove(0) } else { reached };
        Some(StunAccess { others, ..first })
    }

    /// The relays that a member may use.
    pub(crate) fn relays(&self, conn: ConnId) -> impl Iterator<Item = &RelayAccess> {
        self.relay_states(conn).map(|(relay, _)| relay)
    }

    /// The relays that a member may use, with their states.
    pub(crate) fn relay_states(&self, conn: ConnId) -> impl Iterator<Item = (&RelayAccess, RelayState)> {
        let reached = self.site(conn).map_or(&self.relay, |site| &site.relay);
        let others = self.other_servers(conn).map(|(_, relay)| relay);
        let servers = [reached].into_iter().chain(others).map(|relay| {
            let closed = relay_key(&relay.ips).and_then(|key| self.closed_relays.get(&key));
            (relay, closed.copied().unwrap_or(RelayState::Open))
        });
        let linked = self.cluster_of(conn).into_iter().flat_map(|cluster| &cluster.seeds.linked);
        linked.map(|seed| (&seed.site.relay, seed.state)).chain(servers)
    }

    /// The servers with a public relay, besides the one that a member has reached.
    fn other_servers(&self, conn: ConnId) -> impl Iterator<Item = (&Vec<StunServer>, &RelayAccess)> {
        let reached = relay_key(&self.site(conn).map_or(&self.relay, |site| &site.relay).ips);
        let own = self
            .cluster_of(conn)
            .filter(|_| !self.servers.is_empty())
            .map(|cluster| (&cluster.config.stun, &self.relay));
        let all = own.into_iter().chain(self.servers.iter().map(|site| (&site.stun, &site.relay)));
        all.filter(move |(_, relay)| relay_key(&relay.ips).is_some_and(|key| Some(key) != reached))
            .take(MAX_OTHER_SITES)
    }

    pub(crate) fn set_servers(&mut self, now: Instant, servers: Vec<Arc<Site>>) {
        if self.servers != servers {
            self.servers = servers;
            self.review_all_relays(now);
        }
    }

    pub(crate) fn set_server_relay_states(&mut self, now: Instant, mut states: BTreeMap<IpAddr, RelayState>) {
        states.retain(|_, state| *state != RelayState::Open);
        // The relay's last report may be older than the drain.
        if self.is_draining {
            states.extend(relay_key(&self.relay.ips).map(|key| (key, RelayState::Draining)));
        }
        if self.closed_relays != states {
            self.closed_relays = states;
            self.review_all_relays(now);
        }
    }

    pub(crate) fn drain_own_relay(&mut self, now: Instant) {
        self.is_draining = true;
        self.set_server_relay_states(now, self.closed_relays.clone());
    }

    fn review_all_relays(&mut self, now: Instant) {
        for conn in self.presences.values().copied().collect::<Vec<ConnId>>() {
            self.review_relays(now, conn);
        }
    }

    /// Tells a member of the other servers and the closed relays, if they have changed. Idle members learn it with their next introduction.
    pub(crate) fn tell_relays(&mut self, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        if presence.revision < TAKES_RELAY_CHOICE || cluster.config.effective == EffectiveNetwork::Private {
            return;
        }
        let keys: Vec<IpAddr> =
            self.other_servers(conn).filter_map(|(_, relay)| relay_key(&relay.ips)).collect();
        let closed = self.relay_states(conn).filter(|(_, state)| *state != RelayState::Open);
        let closed: Vec<IpAddr> = closed.filter_map(|(relay, _)| relay_key(&relay.ips)).collect();
        if presence.relay_choice.told_servers == keys && presence.relay_choice.told_closed == closed {
            return;
        }
        let servers = self.other_servers(conn).map(|(stun, relay)| server_access(stun, relay)).collect();
        if let Some(presence) = self.presence_mut(conn) {
            presence.relay_choice.told_servers = keys;
            presence.relay_choice.told_closed.clone_from(&closed);
        }
        self.send(conn, ServerMessage::Relays { servers, closed });
    }

    pub(crate) fn cluster_of(&self, conn: ConnId) -> Option<&Cluster> {
        self.clusters.get(&self.presence(conn)?.cluster)
    }
}

/// The listener that a public address leads to, unless the listener of that family has a public address of its own.
fn listener_at(listeners: &[StunServer], ip: IpAddr) -> Option<StunServer> {
    let listener = listeners.iter().find(|listener| listener.primary.is_ipv4() == ip.is_ipv4())?;
    let primary = SocketAddr::new(ip, listener.primary.port());
    (!addr::is_public(listener.primary.ip())).then_some(StunServer { primary, alternate: None, ..*listener })
}

fn access(servers: Vec<StunServer>, relay: &RelayAccess, credential: &StunCredential) -> StunAccess {
    let StunCredential { username, password, stream_nonce } = credential.clone();
    StunAccess {
        servers,
        username,
        password,
        relay: relay.ips.clone(),
        tcp: relay.tcp,
        tls: relay.tls,
        stream_nonce: stream_nonce.filter(|_| relay.tcp.is_some() || relay.tls.is_some()),
        ..StunAccess::default()
    }
}

/// The access to another server, without a credential. A listener without a public address is reached at the relay's.
fn server_access(listeners: &[StunServer], relay: &RelayAccess) -> StunAccess {
    let named = listeners.iter().copied().filter(|listener| addr::is_public(listener.primary.ip()));
    let servers = named.chain(relay.ips.iter().filter_map(|ip| listener_at(listeners, *ip))).collect();
    StunAccess { servers, relay: relay.ips.clone(), tcp: relay.tcp, tls: relay.tls, ..StunAccess::default() }
}

/// The access to a linked seed, without the password that the shell adds.
fn seed_access(seed: &LinkedSeed, credential: &StunCredential) -> StunAccess {
    StunAccess {
        password: String::new(),
        stream_nonce: None,
        seed: Some(seed.name.to_string()),
        fingerprint: Some(seed.fingerprint),
        ..access(seed.site.stun.clone(), &seed.site.relay, credential)
    }
}
