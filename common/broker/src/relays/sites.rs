//! Determines which STUN servers and relays are advertised to each member.
//!
//! A *site* is a machine that runs STUN servers and, optionally, a relay. In an effectively PUBLIC
//! cluster, each member learns about the server it is connected through, this server's public
//! addresses, and all linked seeds (`meetpoint seed` processes connected to this server). When a
//! seed is added or removed, members receive the new list over their existing control connections.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::wire::{
    MAX_OTHER_SITES, RelayState, ServerMessage, StunAccess, StunServer, TAKES_RELAY_CHOICE, relay_key,
};
use meetpoint_proto::{AddressClass, ClusterName, EffectiveNetwork, addr};

use super::member_relay::member_relay_access;
use crate::Broker;
use crate::api::{ConnId, LinkedSeed, RelayAccess, Seeds, Site, StunCredential};
use crate::state::Cluster;

impl Broker {
    /// Records the site of the server through which a connection arrived.
    pub(crate) fn set_site(&mut self, conn: ConnId, site: Arc<Site>) {
        if let Some(state) = self.conns.get_mut(&conn) {
            state.site = Some(site);
        }
    }

    /// Updates the addresses of a cluster's seeds and notifies the members of any changes.
    pub(crate) fn set_seeds(&mut self, now: Instant, name: &ClusterName, seeds: Seeds) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };

        // This machine's subnets change whenever a container starts or stops, but they are
        // irrelevant to members. Copy them before comparing so that they do not count as a change.
        cluster.seeds.lans.clone_from(&seeds.lans);
        if cluster.seeds == seeds {
            return;
        }

        // Likewise, copy the relay states to find out whether anything else has changed.
        for known in &mut cluster.seeds.linked {
            if let Some(updated) = seeds.linked.iter().find(|seed| seed.name == known.name) {
                known.state = updated.state;
            }
        }
        let addresses_changed = cluster.seeds != seeds;
        let has_more_links = seeds.linked.len() > cluster.seeds.linked.len();
        cluster.seeds = seeds;

        if cluster.config.effective == EffectiveNetwork::Private {
            return;
        }

        let members: Vec<ConnId> = cluster.members.values().copied().collect();
        for conn in members {
            if addresses_changed {
                self.send_cluster(conn);
                self.refresh_member_relay(now, conn);
                self.review_class_without_udp(now, conn);
            }
            self.review_relays(now, conn);
        }

        // A newly linked seed can send dial-backs to members that are not yet known to be
        // reachable.
        if has_more_links {
            self.repeat_missing_proofs(now, name);
        }
    }

    /// Returns the STUN servers and relays for a node, together with its credential.
    ///
    /// Returns `None` if the cluster is effectively private or there is no credential.
    pub(crate) fn stun_access(
        &self,
        conn: ConnId,
        cluster: &Cluster,
        credential: Option<StunCredential>,
        is_page: bool,
    ) -> Option<StunAccess> {
        if cluster.config.effective != EffectiveNetwork::Public {
            return None;
        }
        let credential = credential?;
        let Seeds { own, linked, unverified, .. } = &cluster.seeds;
        let listeners = &cluster.config.stun;

        let connected = match self.site(conn) {
            Some(site) => access(site.stun.clone(), &site.relay, &credential),
            None => access(listeners.clone(), &self.relay, &credential),
        };

        // A node that is connected through another server keeps using that server's relay.
        let no_relay = RelayAccess::default();
        let own_relay = if self.site(conn).is_some() { &no_relay } else { &self.relay };
        let access_at = |ip: &IpAddr, relay| {
            let listener = listener_at(listeners, *ip)?;
            Some(access(vec![listener], relay, &credential))
        };
        let own = own.iter().filter_map(|ip| access_at(ip, own_relay));
        let unverified = unverified.iter().filter_map(|ip| access_at(ip, &no_relay));

        // Older nodes use the first relay that responds, so list the relays in the `Open` state
        // first.
        let mut linked: Vec<&LinkedSeed> = linked.iter().collect();
        linked.sort_by_key(|seed| seed.state != RelayState::Open);
        let seed_sites = linked.iter().map(|seed| seed_access(seed, &credential));

        let private =
            self.private_listener(conn, cluster).map(|stun| access(vec![stun], &no_relay, &credential));
        let mut others: Vec<StunAccess> =
            own.chain(seed_sites).chain(unverified).chain(private).take(MAX_OTHER_SITES).collect();

        // If no listener has a public address, the node falls back to sending STUN requests to the
        // host it opened its control connection to. For a node on the internet, that host may be a
        // seed rather than this server, so list a site with an explicit address first.
        let is_on_internet = addr::is_public(self.conns.get(&conn)?.source.ip());
        let has_public_listener = connected.servers.iter().any(|server| addr::is_public(server.primary.ip()));
        let may_be_via_seed =
            is_on_internet && !has_public_listener && !linked.is_empty() && self.site(conn).is_none();
        let first = if may_be_via_seed { others.remove(0) } else { connected };

        if cluster.member_relay().is_some() {
            others.truncate(MAX_OTHER_SITES - 1);
            others.push(member_relay_access(credential.username));
        }

        let mut access = StunAccess { others, ..first };
        // A page reaches the relay even if it has no TCP or TLS port.
        if access.seed.is_none() && is_page {
            access.stream_nonce = credential.stream_nonce;
        }
        Some(access)
    }

    /// Returns this server's private IPv4 listener, for a neighbor that has connected over IPv6.
    /// Without hairpinning, the neighbor could not otherwise be observed over IPv4.
    fn private_listener(&self, conn: ConnId, cluster: &Cluster) -> Option<StunServer> {
        let source = self.conns.get(&conn)?.source.ip();
        let is_neighbor = source.is_ipv6() && addr::classify(source) == AddressClass::Private;
        if !is_neighbor || self.site(conn).is_some() {
            return None;
        }

        let listener = cluster.config.stun.iter().find(|listener| listener.primary.is_ipv4())?;
        let primary = SocketAddr::new(cluster.seeds.private_ipv4?, listener.primary.port());
        Some(StunServer { primary, alternate: None, ..*listener })
    }

    /// Returns the relays that a member may use.
    pub(crate) fn relays(&self, conn: ConnId) -> impl Iterator<Item = &RelayAccess> {
        self.relay_states(conn).map(|(relay, _)| relay)
    }

    /// Returns the relays that a member may use, together with their states.
    pub(crate) fn relay_states(&self, conn: ConnId) -> impl Iterator<Item = (&RelayAccess, RelayState)> {
        let connected = self.site(conn).map_or(&self.relay, |site| &site.relay);
        let others = self.other_servers(conn).map(|(_, relay)| relay);
        let servers = [connected].into_iter().chain(others).map(|relay| {
            let closed = relay_key(&relay.ips).and_then(|key| self.closed_relays.get(&key));
            (relay, closed.copied().unwrap_or(RelayState::Open))
        });

        let linked = self.cluster_of(conn).into_iter().flat_map(|cluster| &cluster.seeds.linked);
        let members =
            self.cluster_of(conn).and_then(Cluster::member_relay).map(|relay| (relay, RelayState::Open));
        linked.map(|seed| (&seed.site.relay, seed.state)).chain(servers).chain(members)
    }

    /// Returns whether any relay is advertised to a member.
    pub(crate) fn has_relay(&self, conn: ConnId) -> bool {
        self.relays(conn).any(|relay| !relay.ips.is_empty())
    }

    /// Returns the servers that have a public relay, excluding the member's own server.
    fn other_servers(&self, conn: ConnId) -> impl Iterator<Item = (&Vec<StunServer>, &RelayAccess)> {
        let connected = relay_key(&self.site(conn).map_or(&self.relay, |site| &site.relay).ips);

        let own = match self.cluster_of(conn) {
            Some(cluster) if !self.servers.is_empty() => Some((&cluster.config.stun, &self.relay)),
            _ => None,
        };
        let replicas = self.servers.iter().map(|site| (&site.stun, &site.relay));

        own.into_iter()
            .chain(replicas)
            .filter(move |(_, relay)| relay_key(&relay.ips).is_some_and(|key| Some(key) != connected))
            .take(MAX_OTHER_SITES)
    }

    /// Updates the list of sites for the other replicated servers that are currently up.
    pub(crate) fn set_servers(&mut self, now: Instant, servers: Vec<Arc<Site>>) {
        if self.servers == servers {
            return;
        }

        let has_grown = servers.len() > self.servers.len();
        self.servers = servers;
        self.review_all_relays(now);

        // Like a new seed, a new server can send dial-backs.
        if has_grown {
            for name in self.clusters.keys().cloned().collect::<Vec<ClusterName>>() {
                self.repeat_missing_proofs(now, &name);
            }
        }
    }

    /// Updates the states of the servers' relays. Only relays that are not open are stored.
    pub(crate) fn set_server_relay_states(&mut self, now: Instant, mut states: BTreeMap<IpAddr, RelayState>) {
        states.retain(|_, state| *state != RelayState::Open);

        // The relay's latest report may have been sent before draining started.
        if self.is_draining
            && let Some(key) = relay_key(&self.relay.ips)
        {
            states.insert(key, RelayState::Draining);
        }

        if self.closed_relays != states {
            self.closed_relays = states;
            self.review_all_relays(now);
        }
    }

    /// Marks this server's relay as draining, so that members move to other relays.
    pub(crate) fn drain_own_relay(&mut self, now: Instant) {
        self.is_draining = true;
        self.set_server_relay_states(now, self.closed_relays.clone());
    }

    /// Reevaluates the choice of relay for every member.
    fn review_all_relays(&mut self, now: Instant) {
        let members: Vec<ConnId> = self.presences.values().copied().collect();
        for conn in members {
            self.review_relays(now, conn);
        }
    }

    /// Sends a member the current lists of other servers and closed relays. Does nothing if the
    /// member is already up to date.
    ///
    /// Idle members are not updated until their next introduction.
    pub(crate) fn send_relay_list(&mut self, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        if !presence.supports(TAKES_RELAY_CHOICE) || cluster.config.effective == EffectiveNetwork::Private {
            return;
        }

        let server_keys: Vec<IpAddr> =
            self.other_servers(conn).filter_map(|(_, relay)| relay_key(&relay.ips)).collect();
        let closed: Vec<IpAddr> = self
            .relay_states(conn)
            .filter(|(_, state)| *state != RelayState::Open)
            .filter_map(|(relay, _)| relay_key(&relay.ips))
            .collect();
        if presence.relays.has_list(&server_keys, &closed) {
            return;
        }

        let servers = self.other_servers(conn).map(|(stun, relay)| server_access(stun, relay)).collect();
        if let Some(presence) = self.presence_mut(conn) {
            presence.relays.note_list_sent(server_keys, &closed);
        }
        self.send(conn, ServerMessage::Relays { servers, closed });
    }

    /// Returns the cluster that a member belongs to.
    pub(crate) fn cluster_of(&self, conn: ConnId) -> Option<&Cluster> {
        self.clusters.get(&self.presence(conn)?.cluster)
    }
}

/// Returns the STUN listener in the same address family as `ip`, with its address replaced by `ip`.
///
/// Returns `None` if there is no such listener, or if it already has a public address.
fn listener_at(listeners: &[StunServer], ip: IpAddr) -> Option<StunServer> {
    let listener = listeners.iter().find(|listener| listener.primary.is_ipv4() == ip.is_ipv4())?;
    if addr::is_public(listener.primary.ip()) {
        return None;
    }

    let primary = SocketAddr::new(ip, listener.primary.port());
    Some(StunServer { primary, alternate: None, ..*listener })
}

/// Builds the entry for one site from its STUN servers, its relay and the node's credential.
fn access(servers: Vec<StunServer>, relay: &RelayAccess, credential: &StunCredential) -> StunAccess {
    let StunCredential { username, password, stream_nonce } = credential.clone();
    let supports_streams = relay.tcp.is_some() || relay.tls.is_some();

    StunAccess {
        servers,
        username,
        password,
        relay: relay.ips.clone(),
        tcp: relay.tcp,
        tls: relay.tls,
        stream_nonce: if supports_streams { stream_nonce } else { None },
        ..StunAccess::default()
    }
}

/// Builds the entry for another server, without a credential. A listener that has no public address
/// is advertised at the relay's address.
fn server_access(listeners: &[StunServer], relay: &RelayAccess) -> StunAccess {
    let public = listeners.iter().copied().filter(|listener| addr::is_public(listener.primary.ip()));
    let servers = public.chain(relay.ips.iter().filter_map(|ip| listener_at(listeners, *ip))).collect();
    StunAccess { servers, relay: relay.ips.clone(), tcp: relay.tcp, tls: relay.tls, ..StunAccess::default() }
}

/// Builds the entry for a linked seed. The password is left empty for the server to fill in,
/// because the broker does not hold the seed's key.
fn seed_access(seed: &LinkedSeed, credential: &StunCredential) -> StunAccess {
    StunAccess {
        password: String::new(),
        stream_nonce: None,
        seed: Some(seed.name.to_string()),
        fingerprint: Some(seed.fingerprint),
        ..access(seed.site.stun.clone(), &seed.site.relay, credential)
    }
}
