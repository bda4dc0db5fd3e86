//! Finds the addresses at which a cluster's nodes can be observed: this server's public ones, and those of its seeds.
//!
//! The broker's task asks here, so nothing waits: a task looks up the names of seeds and the machine's addresses beforehand.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use if_addrs::{IfAddr, Interface};
use meetpoint_broker::Seeds;
use meetpoint_proto::secret::channel::MAX_SEEDS;
use meetpoint_proto::seed::Host;
use meetpoint_proto::wire::{StunAccess, relay_key};
use meetpoint_proto::{EffectiveNetwork, SeedAddr, SeedStatus, addr};
use meetpoint_relay::machine_ips;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::sleep;

use super::link_table::LinkTable;
use super::relay_tunnel::MAX_TUNNELS;
use super::relays::Relays;
use super::seed_identity::SeedIdentity;
use crate::net::listen::listening_ips;
use crate::relay::ListenAddrs;
use crate::service::{Cluster, Service};
use crate::store::seeds::SeedRow;
use crate::types::seed_host::lookup;
use crate::util::uplink::uplink_ips;

/// How often names and interfaces are looked up.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

/// The addresses of all clusters' seeds.
pub(crate) struct Sites {
    identity: Arc<SeedIdentity>,
    listen_addrs: ListenAddrs,
    /// The last known addresses of host names.
    resolved: Mutex<BTreeMap<String, Vec<IpAddr>>>,
    machine: Mutex<Machine>,
    pub(crate) links: LinkTable,
    pub(crate) relays: Relays,
    /// Limits the TURN streams that this server forwards to seeds.
    pub(super) tunnels: Arc<Semaphore>,
    /// Notified when [`Self::of`] or [`Relays::server_states`] may have another result.
    pub(crate) changed: Notify,
}

/// This machine's addresses.
struct Machine {
    ips: Vec<IpAddr>,
    uplinks: Vec<IpAddr>,
    /// The IPv4 networks to which it is attached.
    networks: Vec<RangeInclusive<Ipv4Addr>>,
}

impl Machine {
    fn read() -> Self {
        let network = |interface: Interface| match interface.addr {
            IfAddr::V4(own) if !own.ip.is_loopback() => Some(own.ip & own.netmask..=own.ip | !own.netmask),
            IfAddr::V4(_) | IfAddr::V6(_) => None,
        };
        let networks = if_addrs::get_if_addrs().into_iter().flatten().filter_map(network).collect();
        Self { ips: machine_ips(), uplinks: uplink_ips(&[]), networks }
    }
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
            tunnels: Arc::new(Semaphore::new(MAX_TUNNELS)),
            changed: Notify::new(),
        }
    }

    /// Keeps the addresses and the relays' states up to date. Never returns.
    pub(crate) async fn follow(&self, service: &Service) {
        tokio::join!(self.follow_addresses(service), self.relays.follow(service, &self.changed));
    }

    async fn follow_addresses(&self, service: &Service) {
        let mut clusters = service.cache().watch_clusters();
        let mut addresses = self.identity.addresses.subscribe();
        loop {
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

    /// Looks up the names of public seeds. One that does not resolve keeps its addresses.
    async fn resolve(&self, service: &Service) {
        let clusters = service.cache().clusters();
        let mut named: BTreeMap<&String, &SeedAddr> = BTreeMap::new();
        for seed in clusters.values().flat_map(|cluster| public_seeds(cluster)) {
            if let Host::Dns(name) = &seed.addr.host {
                named.insert(name, &seed.addr);
            }
        }
        let found = join_all(named.values().copied().map(lookup)).await;
        let mut resolved = self.resolved.lock();
        resolved.retain(|name, _| named.contains_key(name));
        for (name, mut ips) in named.into_keys().zip(found).filter(|(_, ips)| !ips.is_empty()) {
            ips.sort();
            resolved.insert(name.clone(), ips);
        }
    }

    fn public_ips(&self, seed: &SeedRow) -> impl Iterator<Item = IpAddr> + use<> {
        let ips = match &seed.addr.host {
            Host::Ip(ip) => vec![ip.to_canonical()],
            Host::Dns(name) => self.resolved.lock().get(name).cloned().unwrap_or_default(),
        };
        ips.into_iter().filter(|ip| addr::is_public(*ip))
    }

    /// A cluster's seeds, as the broker needs them.
    pub(crate) fn of(&self, cluster: &Cluster) -> Seeds {
        let machine = self.machine.lock();
        let mut linked = self.links.seeds(&cluster.name);
        for seed in &mut linked {
            if let Some(row) = cluster.seed(seed.name.as_str()) {
                seed.state = self.relays.seed_state(&cluster.name, row);
            }
        }
        let listeners = self.listen_addrs.stun_servers(self.identity.addresses.now().external);
        let listeners = || listeners.iter().map(|listener| listener.primary.ip());
        let is_served = |ip: &IpAddr| {
            machine.ips.contains(ip)
                && listeners().any(|any| any.is_unspecified() && any.is_ipv4() == ip.is_ipv4())
        };
        let ips_of = |fits: &dyn Fn(&SeedRow) -> bool| -> Vec<IpAddr> {
            public_seeds(cluster).filter(|seed| fits(seed)).flat_map(|seed| self.public_ips(seed)).collect()
        };
        let mut own: Vec<IpAddr> = listeners().filter(|ip| addr::is_public(*ip)).collect();
        own.extend(ips_of(&|_| true).into_iter().filter(is_served));
        // A server that leaves the outside to its seeds is probably behind a firewall, even if it has a public address.
        if linked.is_empty() || !own.is_empty() {
            own.extend(of_missing_families(&own, machine.uplinks.iter().copied().filter(is_served)));
        }
        let is_proxied = |seed: &SeedRow| self.identity.proxied.as_ref() == Some(&seed.addr);
        own.extend(of_missing_families(&own, ips_of(&|seed| self.is_own(seed) && !is_proxied(seed))));
        let may_be_own = |seed: &SeedRow| is_unverified(seed) || self.is_own(seed);
        let unverified = of_missing_families(&own, ips_of(&may_be_own));
        let lans = match own.iter().find(|ip| ip.is_ipv4()) {
            Some(ip) if machine.ips.contains(ip) => machine.networks.clone(),
            Some(_) => vec![Ipv4Addr::UNSPECIFIED..=Ipv4Addr::BROADCAST],
            None => Vec::new(),
        };
        let listed =
            cluster.seeds.iter().filter(|seed| seed.approved).map(|seed| seed.addr.clone()).collect();
        Seeds { listed, own, linked, unverified, lans }
    }

    /// `HOST:PORT` of another server's HTTP port. This is the seed address that leads to that server
    /// alone. Without one, the server is assumed to listen on the same port as this one.
    pub(crate) fn http_addr_of_server(&self, cluster: &Cluster, server: &StunAccess) -> Option<String> {
        let key = relay_key(&server.relay)?;
        let is_its = |ip: IpAddr| {
            server.relay.contains(&ip) || server.servers.iter().any(|stun| stun.primary.ip() == ip)
        };
        let leads_there = |seed: &&SeedRow| {
            let mut ips = self.public_ips(seed).filter(|ip| ip.is_ipv4() == key.is_ipv4()).peekable();
            ips.peek().is_some() && ips.all(is_its)
        };

        Some(match public_seeds(cluster).find(leads_there) {
            Some(seed) => format!("{}:{}", seed.addr.host, seed.addr.port),
            None => SocketAddr::new(key, self.identity.http.port()).to_string(),
        })
    }

    /// Whether a seed has proven this server's own key, or nodes have arrived here using its address.
    pub(crate) fn is_own(&self, seed: &SeedRow) -> bool {
        seed.public_key == Some(self.identity.public_key()) || seed.is_presumed_own()
    }

    /// Whether a seed is at an address that this server knows as its own.
    pub(crate) fn is_here(&self, seed: &SeedRow) -> bool {
        self.public_ips(seed).any(|ip| self.identity.is_at(SocketAddr::new(ip, seed.addr.port)))
    }

    /// Whether a seed is a public machine outside this service, and so may have a relay of its own.
    pub(crate) fn is_remote(&self, seed: &SeedRow) -> bool {
        seed.is_public && !self.is_own(seed) && !self.is_here(seed)
    }

    /// Whether clients reach this service by a public seed's address, through a NAT or a link.
    pub(crate) fn leads_here(&self, cluster: &Cluster, seed: &SeedRow) -> bool {
        let forwards = self.links.with(&cluster.name, seed.addr.name.as_str(), |link| link.forwards);
        forwards == Some(true) || (seed.is_public && self.is_own(seed) && seed.status == SeedStatus::Up)
    }

    /// The approved public seed at this address.
    pub(crate) fn seed_at<'a>(&self, cluster: &'a Cluster, at: SocketAddr) -> Option<&'a SeedRow> {
        public_seeds(cluster)
            .find(|seed| seed.addr.port == at.port() && self.public_ips(seed).any(|ip| ip == at.ip()))
    }

    /// The seeds to send to a member at `source`.
    pub(crate) fn names_for(&self, cluster: &Cluster, source: IpAddr) -> Vec<String> {
        if cluster.effective == EffectiveNetwork::Public && source.is_loopback() {
            self.instead_of_loopback(cluster)
        } else {
            cluster.seeds_for(source)
        }
    }

    /// The addresses for nodes on this machine, because a public cluster rejects them on loopback.
    ///
    /// That is another address of the listener. If it has none, for example behind a reverse proxy,
    /// the nodes have to use the public seeds.
    pub(crate) fn instead_of_loopback(&self, cluster: &Cluster) -> Vec<String> {
        let machine = self.machine.lock();
        let of_seeds = public_seeds(cluster).flat_map(|seed| self.public_ips(seed));
        let listening = listening_ips(self.identity.http, &machine.ips);
        let ip = of_seeds.chain(machine.uplinks.iter().copied()).find(|ip| listening.contains(ip));
        if let Some(ip) = ip {
            return vec![format!("local@{}", SocketAddr::new(ip, self.identity.http.port()))];
        }

        let seeds = public_seeds(cluster).filter(|seed| seed.status == SeedStatus::Up);
        seeds.take(MAX_SEEDS).map(|seed| seed.addr.to_string()).collect()
    }
}

fn public_seeds(cluster: &Cluster) -> impl Iterator<Item = &SeedRow> {
    cluster.seeds.iter().filter(|seed| seed.approved && seed.is_public)
}

/// Whether it is still unknown which server answers at a seed's address.
fn is_unverified(seed: &SeedRow) -> bool {
    seed.public_key.is_none() && seed.status != SeedStatus::Refused
}

/// The public ones of `more` whose address family `known` lacks.
fn of_missing_families(known: &[IpAddr], more: impl IntoIterator<Item = IpAddr>) -> Vec<IpAddr> {
    let is_missing = |ip: &IpAddr| known.iter().all(|known| known.is_ipv4() != ip.is_ipv4());
    more.into_iter().filter(|ip| addr::is_public(*ip) && is_missing(ip)).collect()
}
