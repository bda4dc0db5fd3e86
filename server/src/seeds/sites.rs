//! Determines which STUN addresses a cluster's nodes can use. These include this server's public
//! addresses and those of the cluster's seeds.
//!
//! The broker task calls into this module and must not block. To make that possible, a background
//! task resolves seed host names, lists the machine's interfaces and caches the results.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use if_addrs::{IfAddr, Interface};
use meetpoint_broker::Seeds;
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::secret::channel::MAX_SEEDS;
use meetpoint_proto::seed::Host;
use meetpoint_proto::wire::{StunAccess, relay_key};
use meetpoint_proto::{EffectiveNetwork, SeedAddr, SeedStatus, addr};
use meetpoint_relay::machine_ips;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::sleep;

use super::link_table::LinkTable;
use super::relay_tunnel::{MAX_TUNNELS, TUNNEL_WARNING_INTERVAL};
use super::relays::{Relay, Relays};
use super::seed_identity::SeedIdentity;
use crate::net::listen::listening_ips;
use crate::relay::ListenAddrs;
use crate::relay::members::MemberRelay;
use crate::service::{Cluster, Service};
use crate::store::seeds::SeedRow;
use crate::types::seed_host::lookup;
use crate::util::uplink::uplink_ips;

const ALL_IPV4: RangeInclusive<Ipv4Addr> = Ipv4Addr::UNSPECIFIED..=Ipv4Addr::BROADCAST;

/// How often host names and network interfaces are refreshed.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

/// The addresses, links and relay states of the seeds of all clusters.
pub(crate) struct Sites {
    identity: Arc<SeedIdentity>,
    listen_addrs: ListenAddrs,
    /// The most recently resolved addresses for each host name.
    resolved: Mutex<BTreeMap<String, Vec<IpAddr>>>,
    machine: Mutex<Machine>,
    pub(crate) links: LinkTable,
    pub(crate) relays: Relays,
    pub(crate) member_relay: MemberRelay,
    /// Limits the number of TURN streams that this server forwards to seeds.
    pub(super) tunnels: Arc<Semaphore>,
    pub(super) tunnel_warnings: Mutex<TokenBucket>,
    /// Notified when the result of [`Self::seeds_of`] or [`Relays::server_states`] may have
    /// changed.
    pub(crate) changed: Notify,
}

/// A snapshot of this machine's addresses.
struct Machine {
    ips: Vec<IpAddr>,
    uplinks: Vec<IpAddr>,
    /// The IPv4 subnets for which the machine appears to be the gateway, such as Docker's bridges.
    networks: Vec<RangeInclusive<Ipv4Addr>>,
}

impl Machine {
    fn read() -> Self {
        let subnet = |interface: Interface| match interface.addr {
            IfAddr::V4(v4) if !v4.ip.is_loopback() => gateway_subnet(v4.ip, v4.netmask),
            IfAddr::V4(_) | IfAddr::V6(_) => None,
        };
        let networks = if_addrs::get_if_addrs().into_iter().flatten().filter_map(subnet).collect();

        Self { ips: machine_ips(), uplinks: uplink_ips(&[]), networks }
    }
}

/// Returns the subnet of `ip` if that is its first or last host address, as a gateway's is by
/// convention. In any other subnet, such as a cloud's private network, the other machines reach the
/// internet from an address that this one does not know.
fn gateway_subnet(ip: Ipv4Addr, netmask: Ipv4Addr) -> Option<RangeInclusive<Ipv4Addr>> {
    let first = ip & netmask;
    let last = ip | !netmask;

    let is_gateway = ip.to_bits() - first.to_bits() == 1 || last.to_bits() - ip.to_bits() == 1;
    is_gateway.then_some(first..=last)
}

impl Sites {
    pub(crate) fn new(identity: Arc<SeedIdentity>, listen_addrs: ListenAddrs) -> Self {
        Self {
            identity,
            listen_addrs,
            resolved: Mutex::default(),
            machine: Mutex::new(Machine::read()),
            links: LinkTable::default(),
            relays: Relays::default(),
            member_relay: MemberRelay::default(),
            tunnels: Arc::new(Semaphore::new(MAX_TUNNELS)),
            tunnel_warnings: Mutex::new(TokenBucket::new(1, TUNNEL_WARNING_INTERVAL)),
            changed: Notify::new(),
        }
    }

    /// Keeps the addresses and relay states up to date. Never returns.
    pub(crate) async fn run(&self, service: &Service) {
        tokio::join!(self.watch_addresses(service), self.relays.follow(service, &self.changed));
    }

    /// Refreshes the cached addresses periodically, and whenever a cluster or this server's
    /// addresses change.
    async fn watch_addresses(&self, service: &Service) {
        let mut clusters = service.cache().watch_clusters();
        let mut addresses = self.identity.addresses.subscribe();

        loop {
            // DNS lookups can be slow, so publish the interface addresses first.
            *self.machine.lock() = Machine::read();
            self.changed.notify_one();

            self.resolve(service).await;
            self.changed.notify_one();

            tokio::select! {
                _ = clusters.changed() => {}
                _ = addresses.changed() => {}
                () = sleep(LOOKUP_INTERVAL) => {}
            }
        }
    }

    /// Resolves the host names of all approved public seeds. A name that fails to resolve keeps its
    /// previous addresses.
    async fn resolve(&self, service: &Service) {
        let clusters = service.cache().clusters();
        let mut by_host: BTreeMap<&String, &SeedAddr> = BTreeMap::new();
        for seed in clusters.values().flat_map(|cluster| public_seeds(cluster)) {
            if let Host::Dns(name) = &seed.addr.host {
                by_host.insert(name, &seed.addr);
            }
        }

        let found = join_all(by_host.values().copied().map(lookup)).await;

        let mut resolved = self.resolved.lock();
        resolved.retain(|name, _| by_host.contains_key(name));
        for (name, mut ips) in by_host.into_keys().zip(found).filter(|(_, ips)| !ips.is_empty()) {
            ips.sort();
            resolved.insert(name.clone(), ips);
        }
    }

    /// Returns a seed's public IP addresses, using the cache for host names.
    fn public_ips(&self, seed: &SeedRow) -> impl Iterator<Item = IpAddr> + use<> {
        let ips = match &seed.addr.host {
            Host::Ip(ip) => vec![ip.to_canonical()],
            Host::Dns(name) => self.resolved.lock().get(name).cloned().unwrap_or_default(),
        };
        ips.into_iter().filter(|ip| addr::is_public(*ip))
    }

    /// Returns the addresses of a cluster's seeds in the form that the broker expects.
    pub(crate) fn seeds_of(&self, cluster: &Cluster) -> Seeds {
        let machine = self.machine.lock();

        let mut linked = self.links.seeds(&cluster.name);
        for seed in &mut linked {
            if let Some(row) = cluster.seed(seed.name.as_str()) {
                seed.state = self.relays.seed_state(&cluster.name, row);
            }
        }

        let listeners = self.listen_addrs.stun_servers(self.identity.addresses.now().external);
        let listener_ips = || listeners.iter().map(|listener| listener.primary.ip());
        // A wildcard listener serves every local address of its family.
        let is_served = |ip: &IpAddr| {
            machine.ips.contains(ip)
                && listener_ips().any(|bound| bound.is_unspecified() && bound.is_ipv4() == ip.is_ipv4())
        };
        let seed_ips = |include: &dyn Fn(&SeedRow) -> bool| -> Vec<IpAddr> {
            public_seeds(cluster)
                .filter(|seed| include(seed))
                .flat_map(|seed| self.public_ips(seed))
                .collect()
        };

        // Prefer the listeners' public addresses, followed by seed addresses on local interfaces.
        let mut own: Vec<IpAddr> = listener_ips().filter(|ip| addr::is_public(*ip)).collect();
        own.extend(seed_ips(&|_| true).into_iter().filter(is_served));

        // For any address family that is still missing, fall back to the machine's uplink
        // addresses. Skip this step if the server relies entirely on linked seeds: it is probably
        // behind a firewall, even if it has a public address.
        if linked.is_empty() || !own.is_empty() {
            own.extend(ips_of_missing_families(&own, machine.uplinks.iter().copied().filter(is_served)));
        }

        // Finally, use seed addresses that a NAT forwards to this server.
        let is_proxied = |seed: &SeedRow| self.identity.proxied.as_ref() == Some(&seed.addr);
        own.extend(ips_of_missing_families(&own, seed_ips(&|seed| self.is_own(seed) && !is_proxied(seed))));

        let may_be_own = |seed: &SeedRow| is_unverified(seed) || self.is_own(seed);
        let unverified = ips_of_missing_families(&own, seed_ips(&may_be_own));

        let lans = match own.iter().find(|ip| ip.is_ipv4()) {
            Some(ip) if machine.ips.contains(ip) => machine.networks.clone(),
            // The server is behind a NAT, so any private network may share its public address.
            Some(_) => vec![ALL_IPV4],
            None => Vec::new(),
        };

        let private_ipv4 = machine.uplinks.iter().copied().find(|ip| ip.is_ipv4() && !addr::is_public(*ip));

        let listed =
            cluster.seeds.iter().filter(|seed| seed.approved).map(|seed| seed.addr.clone()).collect();

        // The member relay cannot exchange packets with other relays, so it yields to them.
        let has_relay = self.has_server_relay() || linked.iter().any(|seed| !seed.site.relay.ips.is_empty());
        let member_relay = cluster.enables_relay() && !has_relay;

        Seeds { listed, own, linked, unverified, lans, private_ipv4, member_relay }
    }

    /// Returns whether this server or one of its replicas runs a TURN relay.
    fn has_server_relay(&self) -> bool {
        let has_relay = |relay: &Relay| !relay.report.site.relay.ips.is_empty();
        !self.identity.addresses.now().relay.is_empty() || self.relays.of_servers().iter().any(has_relay)
    }

    /// Returns the HTTP address of another server as `HOST:PORT`.
    ///
    /// If a seed points exclusively to that server, the seed's address is used. If there is no such
    /// seed, the server is assumed to listen on the same port as this one.
    pub(crate) fn http_addr_of_server(&self, cluster: &Cluster, server: &StunAccess) -> Option<String> {
        let key = relay_key(&server.relay)?;

        let is_server_ip = |ip: IpAddr| {
            server.relay.contains(&ip) || server.servers.iter().any(|stun| stun.primary.ip() == ip)
        };
        let points_to_server = |seed: &&SeedRow| {
            let mut ips = self.public_ips(seed).filter(|ip| ip.is_ipv4() == key.is_ipv4()).peekable();
            ips.peek().is_some() && ips.all(is_server_ip)
        };

        match public_seeds(cluster).find(points_to_server) {
            Some(seed) => Some(format!("{}:{}", seed.addr.host, seed.addr.port)),
            None => Some(SocketAddr::new(key, self.identity.http.port()).to_string()),
        }
    }

    /// Returns whether a seed is known to be this server, either because it has this server's key
    /// or because a node has connected through its address.
    pub(crate) fn is_own(&self, seed: &SeedRow) -> bool {
        seed.public_key == Some(self.identity.public_key()) || seed.is_assumed_local()
    }

    /// Returns whether a seed's address is one of this server's known addresses.
    pub(crate) fn has_local_address(&self, seed: &SeedRow) -> bool {
        self.public_ips(seed).any(|ip| self.identity.is_at(SocketAddr::new(ip, seed.addr.port)))
    }

    /// Returns whether a seed may be this server's own address on a NAT. Unless the NAT supports
    /// hairpinning, the server cannot connect to that address even if nodes can.
    pub(crate) fn may_be_own_nat(&self, seed: &SeedRow) -> bool {
        let has_public_ipv4 = self.machine.lock().ips.iter().any(|ip| ip.is_ipv4() && addr::is_public(*ip));
        seed.needs_inbound_confirmation() && !has_public_ipv4
    }

    /// Returns whether a seed is remote: it is public and does not point to this server or one of
    /// its replicas. A remote seed may run its own relay.
    pub(crate) fn is_remote(&self, seed: &SeedRow) -> bool {
        seed.is_public && !self.is_own(seed) && !self.has_local_address(seed)
    }

    /// Returns whether connections to a public seed's address end up at this server or its
    /// replicas, either through a NAT or over a link.
    pub(crate) fn routes_to_this_server(&self, cluster: &Cluster, seed: &SeedRow) -> bool {
        let forwards = self.links.with(&cluster.name, seed.addr.name.as_str(), |link| link.forwards);
        forwards == Some(true) || (seed.is_public && self.is_own(seed) && seed.status == SeedStatus::Up)
    }

    /// Returns the approved public seed with the address `at`, if any.
    pub(crate) fn seed_at<'a>(&self, cluster: &'a Cluster, at: SocketAddr) -> Option<&'a SeedRow> {
        public_seeds(cluster)
            .find(|seed| seed.addr.port == at.port() && self.public_ips(seed).any(|ip| ip == at.ip()))
    }

    /// Returns the seeds to advertise to a member that is connected from `source`.
    pub(crate) fn advertised_seeds(&self, cluster: &Cluster, source: IpAddr) -> Vec<String> {
        if cluster.effective == EffectiveNetwork::Public && source.is_loopback() {
            self.loopback_alternatives(cluster)
        } else {
            cluster.seeds_for(source)
        }
    }

    /// Returns the seeds that nodes on this machine should use instead of loopback. A public
    /// cluster rejects loopback connections.
    ///
    /// A non-loopback address of the HTTP listener is preferred. If there is none, for example
    /// behind a reverse proxy, the nodes have to use the public seeds.
    pub(crate) fn loopback_alternatives(&self, cluster: &Cluster) -> Vec<String> {
        let machine = self.machine.lock();

        let listening = listening_ips(self.identity.http, &machine.ips);
        let seed_ips = public_seeds(cluster).flat_map(|seed| self.public_ips(seed));
        let local_ip = seed_ips.chain(machine.uplinks.iter().copied()).find(|ip| listening.contains(ip));
        if let Some(ip) = local_ip {
            return vec![format!("local@{}", SocketAddr::new(ip, self.identity.http.port()))];
        }

        let seeds = public_seeds(cluster).filter(|seed| seed.status == SeedStatus::Up);
        seeds.take(MAX_SEEDS).map(|seed| seed.addr.to_string()).collect()
    }
}

/// Returns a cluster's approved public seeds.
fn public_seeds(cluster: &Cluster) -> impl Iterator<Item = &SeedRow> {
    cluster.seeds.iter().filter(|seed| seed.approved && seed.is_public)
}

/// Returns whether the identity of the server at a seed's address is still unknown.
fn is_unverified(seed: &SeedRow) -> bool {
    seed.public_key.is_none() && seed.status != SeedStatus::Refused
}

/// Returns the public addresses in `candidates` whose address family is missing from `known`.
fn ips_of_missing_families(known: &[IpAddr], candidates: impl IntoIterator<Item = IpAddr>) -> Vec<IpAddr> {
    let is_missing = |ip: &IpAddr| known.iter().all(|known| known.is_ipv4() != ip.is_ipv4());
    candidates.into_iter().filter(|ip| addr::is_public(*ip) && is_missing(ip)).collect()
}
