//! Detects problems in the network of a server or seed from the symptoms of its nodes.
//!
//! A node cannot tell whether its own firewall or the server's has dropped a packet. If nodes on
//! several unrelated networks have the same symptom at one machine, and no node contradicts them,
//! that machine is suspected.
//!
//! Suspicions are computed on demand from a bounded sample of the members, so they disappear with
//! the symptoms and need no replication. They are purely informational, because nodes can lie.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::{Refusal, StunServer, TAKES_ONE_ADDRESS, relay_key};
use meetpoint_proto::{
    ClusterName, ClusterNetwork, Code, EffectiveNetwork, Mapping, NatBehavior, NodeId, SeedName, addr,
};

use crate::Broker;
use crate::api::{ConnId, StunHost, Suspicion, Symptom};
use crate::state::{Cluster, Conn, Presence, Rewrite, SilentJoin};

/// The number of connections that a query examines, starting with the newest.
const SAMPLE_SIZE: usize = 1_024;
/// How many networks must share a rewritten source address, which rarely happens by chance.
const MIN_REWRITTEN_NETWORKS: usize = 2;
/// How many networks must fail to reach a port. Two may well both block UDP themselves.
const MIN_BLOCKED_NETWORKS: usize = 3;
/// The number of [`SilentJoin`] records that are kept. The oldest is dropped first.
const MAX_SILENT_JOINS: usize = 64;
/// How long a symptom counts if it does not recur. This gives the operator time to see it.
const EVIDENCE_LIFETIME: Duration = Duration::from_secs(10 * 60);
/// The time without a rewritten request after which an intact one shows that the proxy is gone. It
/// exceeds the keepalive interval, because a proxy for only one IP version makes the two alternate.
const REWRITE_LIFETIME: Duration = Duration::from_secs(40);

impl Broker {
    /// Returns the problems that servers and seeds are currently suspected of.
    #[must_use]
    pub fn suspicions(&self, now: Instant) -> Vec<Suspicion> {
        let mut tally = Tally::default();
        for join in self.silent_joins.iter().filter(|join| now < join.at + EVIDENCE_LIFETIME) {
            tally.affected.entry(join.suspicion.clone()).or_default().insert(join.network);
        }
        for member in self.conns.keys().rev().take(SAMPLE_SIZE).filter_map(|conn| self.stun_client(*conn)) {
            tally.add(&member);
        }

        let suspicions =
            tally.affected.iter().filter(|(suspicion, networks)| tally.holds(suspicion, networks));
        suspicions.map(|(suspicion, _)| suspicion.clone()).collect()
    }

    /// Returns whether a node, which is online or was rejected, has the symptom of a suspicion.
    #[must_use]
    pub fn is_affected(&self, cluster: &ClusterName, node: &NodeId, suspicion: &Suspicion) -> bool {
        let conn = self.clusters.get(cluster).and_then(|cluster| cluster.members.get(node));
        let Some(member) = conn.and_then(|conn| self.stun_client(*conn)) else {
            let Some(rejected) = self.refused(cluster, node) else { return false };
            let is_same = |join: &SilentJoin| join.source == rejected.source && join.suspicion == *suspicion;
            return rejected.code == Code::Unreachable && self.silent_joins.iter().any(is_same);
        };

        let mut tally = Tally::default();
        tally.add(&member);
        tally.affected.contains_key(suspicion)
    }

    /// Names the STUN ports that do not respond to an online node, if there are any. Either end can
    /// be the cause.
    #[must_use]
    pub fn silent_ports(&self, cluster: &ClusterName, node: &NodeId) -> Option<String> {
        let member = self.stun_client(*self.clusters.get(cluster)?.members.get(node)?)?;
        let mut tally = Tally::default();
        tally.add(&member);

        name_ports(tally.affected.keys())
    }

    /// Returns the error for a member whose STUN requests have not arrived.
    pub(crate) fn no_response_error(&self, conn: ConnId) -> Refusal {
        let refusal = Refusal::new(Code::Unreachable);
        let member = self.stun_client(conn).filter(|member| member.rewrite().is_none());
        let Some(ports) = member.and_then(|member| name_ports(&member.primary_ports())) else {
            return refusal;
        };

        let hint = format!(
            "the node received no STUN response from {ports}; allow UDP to that port, both on the node's \
             network and in that machine's firewall"
        );
        let allows_relay =
            self.cluster_of(conn).is_some_and(|cluster| cluster.config.kind != ClusterNetwork::Public);
        let alternative =
            if allows_relay { ", or ask the operator to enable the relay for nodes without UDP" } else { "" };
        Refusal { hint: hint + alternative, ..refusal }
    }

    /// Records that a seed, or else the member's server, has received a request from `source`. Must
    /// be called before the member's observed addresses are updated.
    pub(crate) fn note_stun_source(
        &mut self,
        now: Instant,
        conn: ConnId,
        seed: Option<SeedName>,
        source: IpAddr,
    ) {
        let Some(member) = self.stun_client(conn) else { return };
        let is_rewritten = member.is_rewritten(seed.as_ref(), source);
        if !self.silent_joins.is_empty() && (is_rewritten || member.is_external(source)) {
            let open = member.primary_ports();
            let intact = if is_rewritten { None } else { member.host(seed.as_ref()).map(|(host, _)| host) };
            self.silent_joins.retain(|SilentJoin { suspicion, .. }| {
                !open.contains(suspicion) && intact.as_ref() != Some(&suspicion.host)
            });
        }

        let Some(presence) = self.presence_mut(conn) else { return };
        if is_rewritten {
            if presence.addresses.note_rewritten_request(Rewrite { seed, proxy: source, at: now }) {
                self.unmute(conn);
            }
        } else if addr::is_public(source) {
            let is_new = !presence.addresses.has_observed(source);
            let disproves_proxy = presence.addresses.rewrite().is_some_and(|rewrite| {
                // A proxy may forward IPv6 over IPv4, as Docker does, but not the reverse.
                let is_same_route = rewrite.seed == seed && (rewrite.proxy.is_ipv4() || source.is_ipv6());
                let age = now.saturating_duration_since(rewrite.at);
                age >= EVIDENCE_LIFETIME || (is_same_route && (is_new || age >= REWRITE_LIFETIME))
            });
            presence.addresses.note_intact_request(seed, source, disproves_proxy);
        }
    }

    /// Records that a member is being rejected because none of its STUN requests have arrived.
    pub(crate) fn note_silent_join(&mut self, now: Instant, conn: ConnId) {
        let Some(member) = self.stun_client(conn) else { return };
        let source = member.conn.source.ip();
        let network = member.network();
        // A seed's observations are discarded if they are private, so the member only seems silent.
        let suspicions = member.rewrite().map_or_else(|| member.primary_ports(), |rewrite| vec![rewrite]);

        for suspicion in suspicions {
            self.silent_joins.retain(|join| join.network != network || join.suspicion != suspicion);
            self.silent_joins.truncate(MAX_SILENT_JOINS - 1);
            self.silent_joins.push_front(SilentJoin { suspicion, source, network, at: now });
        }
    }

    /// Returns the member on a connection, provided that it is expected to send STUN requests.
    fn stun_client(&self, conn: ConnId) -> Option<StunClient<'_>> {
        let (presence, cluster) = self.with_cluster(conn)?;
        if cluster.config.effective != EffectiveNetwork::Public
            || presence.is_page()
            || presence.liveness.is_dormant()
        {
            return None;
        }

        let (listeners, relay) = match self.site(conn) {
            Some(site) => (&site.stun, &site.relay),
            None => (&cluster.config.stun, &self.relay),
        };
        let listener_ip = listeners.iter().map(|stun| stun.primary.ip()).find(|ip| addr::is_public(*ip));
        let server_ip = listener_ip.or_else(|| relay_key(&relay.ips));

        Some(StunClient { conn: self.conns.get(&conn)?, presence, cluster, listeners, server_ip })
    }
}

/// Lists the ports that some suspicions refer to, as in "UDP port 3478 of the server".
fn name_ports<'a>(suspicions: impl IntoIterator<Item = &'a Suspicion>) -> Option<String> {
    let name = |suspicion: &Suspicion| match suspicion.symptom {
        Symptom::PortBlocked(port) | Symptom::AlternatePortBlocked(port) => {
            Some(format!("UDP port {port} of {}", suspicion.host))
        }
        Symptom::SourceRewritten(_) => None,
    };

    let names: Vec<String> = suspicions.into_iter().filter_map(name).collect();
    (!names.is_empty()).then(|| names.join(" or "))
}

/// The evidence for and against each suspicion.
#[derive(Default)]
struct Tally {
    /// The networks on which a node has the symptom.
    affected: BTreeMap<Suspicion, BTreeSet<IpAddr>>,
    /// The suspicions about ports that a node has reached.
    contradicted: BTreeSet<Suspicion>,
    /// The machines that see the real address of a node on the internet.
    unproxied: BTreeSet<StunHost>,
}

impl Tally {
    /// Adds a member's evidence. Members must be added from the newest to the oldest.
    fn add(&mut self, member: &StunClient<'_>) {
        let presence = member.presence;
        let mut symptoms = Vec::new();

        if presence.addresses.is_udp_blocked() {
            symptoms = member.primary_ports();
        } else if let Some(rewrite) = member.rewrite() {
            self.contradicted.extend(member.primary_ports());
            symptoms.push(rewrite);
        } else if presence.addresses.observed().any(|mapping| member.is_external(mapping.ip()))
            && let Some((host, stun)) = member.host(presence.addresses.observing_seed())
        {
            self.contradicted.extend(member.primary_ports());
            self.unproxied.insert(host.clone());

            if let Some((port, is_reached)) = stun.alternate_port.zip(member.reaches_alternate_port()) {
                let suspicion = Suspicion { host, symptom: Symptom::AlternatePortBlocked(port) };
                // Nodes do not keep testing this port, so a success only overrides older failures.
                if is_reached {
                    self.contradicted.insert(suspicion);
                } else if !self.contradicted.contains(&suspicion) {
                    symptoms.push(suspicion);
                }
            }
        }

        for suspicion in symptoms {
            self.affected.entry(suspicion).or_default().insert(member.network());
        }
    }

    fn holds(&self, suspicion: &Suspicion, networks: &BTreeSet<IpAddr>) -> bool {
        match suspicion.symptom {
            Symptom::SourceRewritten(proxy) => {
                // Only a proxy can give a private address to a node that is on the internet.
                let is_proven = !addr::is_public(proxy) && networks.iter().copied().any(addr::is_public);
                is_proven
                    || (networks.len() >= MIN_REWRITTEN_NETWORKS && !self.unproxied.contains(&suspicion.host))
            }
            Symptom::PortBlocked(_) => {
                networks.len() >= MIN_BLOCKED_NETWORKS && !self.contradicted.contains(suspicion)
            }
            Symptom::AlternatePortBlocked(_) => networks.len() >= MIN_BLOCKED_NETWORKS,
        }
    }
}

/// A member, together with the server that it is connected to.
struct StunClient<'a> {
    conn: &'a Conn,
    presence: &'a Presence,
    cluster: &'a Cluster,
    listeners: &'a [StunServer],
    server_ip: Option<IpAddr>,
}

impl StunClient<'_> {
    /// Returns a linked seed, or else the member's server, with its first STUN listener.
    fn host(&self, seed: Option<&SeedName>) -> Option<(StunHost, &StunServer)> {
        let Some(name) = seed else {
            return Some((StunHost::Server(self.server_ip), self.listeners.first()?));
        };

        let seed = self.cluster.seeds.linked.iter().find(|seed| seed.name == *name)?;
        Some((StunHost::Seed(self.presence.cluster.clone(), name.clone()), seed.site.stun.first()?))
    }

    /// Returns a suspicion for each STUN port that the member tries before it gives up on UDP.
    fn primary_ports(&self) -> Vec<Suspicion> {
        let seeds = &self.cluster.seeds;
        let relies_on_seeds = self.server_ip.is_none() && seeds.own.is_empty() && !seeds.linked.is_empty();
        let server = if relies_on_seeds { None } else { self.host(None) };

        let hosts = seeds.linked.iter().filter_map(|seed| self.host(Some(&seed.name))).chain(server);
        hosts
            .map(|(host, stun)| Suspicion { host, symptom: Symptom::PortBlocked(stun.primary.port()) })
            .collect()
    }

    fn rewrite(&self) -> Option<Suspicion> {
        let rewrite = self.presence.addresses.rewrite()?;
        let (host, _) = self.host(rewrite.seed.as_ref())?;
        Some(Suspicion { host, symptom: Symptom::SourceRewritten(rewrite.proxy) })
    }

    /// Returns `None` if the member's report does not show whether the alternate port responds.
    fn reaches_alternate_port(&self) -> Option<bool> {
        let behavior = self.presence.addresses.reported_behavior()?;
        let is_tested = self.presence.supports(TAKES_ONE_ADDRESS)
            && behavior != NatBehavior::default()
            && behavior.mapping != Some(Mapping::None);

        // If the port responds, a node behind a NAT reports at least one of these fields.
        is_tested.then_some(behavior.mapping.is_some() || behavior.early_inbound.is_some())
    }

    /// Returns whether `source` appears to belong to neither the member nor its router.
    fn is_rewritten(&self, seed: Option<&SeedName>, source: IpAddr) -> bool {
        if addr::is_public(source) {
            let control_ip = self.conn.source.ip();
            let is_comparable = control_ip.is_ipv4() == source.is_ipv4();
            return is_comparable && !self.is_external(source) && self.is_external(control_ip);
        }

        let is_neighbor = seed.is_none() && self.presence.is_neighbor();
        !is_neighbor && !self.presence.is_in_subnet(source)
    }

    /// Returns whether `ip` is public and belongs to neither the server nor a seed.
    fn is_external(&self, ip: IpAddr) -> bool {
        let seeds = &self.cluster.seeds;
        let mut seed_listeners = seeds.linked.iter().flat_map(|seed| &seed.site.stun);

        addr::is_public(ip)
            && self.server_ip != Some(ip)
            && !seeds.own.contains(&ip)
            && seed_listeners.all(|stun| stun.primary.ip() != ip)
    }

    /// Identifies the member's network by its public IPv4 address or IPv6 /48. If a proxy hides
    /// the address, the member's local subnet is used instead.
    fn network(&self) -> IpAddr {
        // The subnets of the server's own network are all related.
        if self.presence.is_neighbor() {
            return Ipv4Addr::UNSPECIFIED.into();
        }

        let control_ip = self.conn.source.ip();
        let ip = if self.is_external(control_ip) { control_ip } else { self.presence.identity.local_ip() };
        match ip {
            IpAddr::V4(_) if addr::is_public(ip) => ip,
            IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() & !(u32::MAX >> 24)).into(),
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !(u128::MAX >> 48)).into(),
        }
    }
}
