//! The STUN servers and relays that the server names, in the order in which the node tries them.
//!
//! Only a public address shows a node how the internet sees it, so those come first, beginning with the one that the control
//! connection has reached. The private address by which the node came is the last resort: a router without hairpinning does not
//! let a node reach its neighbour's public address, and a seed may be down.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::addr;
use meetpoint_proto::wire::{MAX_OTHER_SITES, StunAccess, StunServer};

use crate::api::UNKNOWN_SERVER_IP;
use crate::control::Welcomed;
use crate::network::Network;
use crate::small;
use crate::{nat, relay};

/// STUN servers accepted of one site. The protocol has one for each address family.
const MAX_STUN_SERVERS: usize = 2;
/// How long a relay is skipped after a refusal. This ends the search when all relays refuse.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(20);

/// The sites of the newest welcome: machines with STUN servers, and perhaps a relay.
#[derive(Debug, Default)]
pub(super) struct Sites {
    pub(super) endpoints: Vec<nat::Endpoint>,
    pub(super) relays: Vec<relay::Server>,
    /// The relays that this round has tried in vain, each by its addresses.
    unreachable: Vec<Vec<IpAddr>>,
    /// The keys of the relays that the node has left because they had no room, and when.
    refusals: Vec<(IpAddr, Instant)>,
}

/// The server's additions to the welcome's relays.
#[derive(Debug, Default)]
pub(super) struct RelayList {
    pub(super) servers: Vec<StunAccess>,
    pub(super) closed: Vec<IpAddr>,
}

impl Sites {
    pub(super) fn new(membership: &Welcomed, network: &Network, list: &RelayList) -> Self {
        let Some(mut first) = membership.stun.clone() else { return Self::default() };
        let control = membership.server;
        let others = std::mem::take(&mut first.others).into_iter().take(MAX_OTHER_SITES);
        let nearby = at_private_address(&first, control);
        let all: Vec<StunAccess> = [first].into_iter().chain(others).chain(nearby).collect();
        let is_reached =
            |access: &StunAccess| access.servers.iter().any(|server| server.primary.ip() == control);
        let reached_seed =
            all.iter().filter(|access| is_reached(access)).find_map(|access| access.seed.clone());
        let credential = all.iter().find(|access| access.seed.is_none()).cloned();
        let mut sites = Self::default();
        for access in all {
            let stun = resolve(&access, control);
            // Streams go where the control connection has got through, if that is the same machine.
            let elsewhere = stun
                .iter()
                .map(|server| server.primary.ip())
                .find(|ip| network.has_outbound_ip(ip.is_ipv6()));
            let ip = elsewhere.filter(|_| access.seed != reached_seed).unwrap_or(control);
            let round_trip = membership.round_trip;
            sites.add(relay::Server { ip, stun, access, has_http_port: true, round_trip });
        }
        let rank =
            |server: &StunServer| (!addr::is_public(server.primary.ip()), server.primary.ip() != control);
        small::sort_by_key(&mut sites.endpoints, |endpoint| rank(&endpoint.server));
        small::sort_by_key(&mut sites.relays, |relay| {
            (relay.stun.is_empty(), relay.stun.iter().map(rank).min())
        });
        if let Some(credential) = credential {
            sites.relays.extend(
                list.servers
                    .iter()
                    .filter_map(|server| other_server(server, &credential, membership, network)),
            );
        }
        sites
    }

    fn add(&mut self, site: relay::Server) {
        let StunAccess { username, password, .. } = &site.access;
        for &server in &site.stun {
            if self.endpoints.iter().all(|known| known.server.primary != server.primary) {
                self.endpoints.push(nat::Endpoint {
                    server,
                    username: username.clone(),
                    password: password.clone(),
                });
            }
        }
        if !site.access.relay.is_empty() {
            self.relays.push(site);
        }
    }

    /// The relay to use: one that peers on the internet reach, preferably beside the STUN server that observes the node, whose
    /// keepalives hold the NAT open for it. In place of a closed or refusing relay it is the nearest one.
    pub(super) fn relay(
        &self,
        observer: Option<SocketAddr>,
        closed: &[IpAddr],
        survey: &relay::Survey,
    ) -> Option<relay::Server> {
        let is_other = |server: &StunServer| Some(server.primary) != observer;
        let is_private = |relay: &relay::Server| !relay.access.relay.iter().copied().any(addr::is_public);
        let best = self.relays.iter().min_by_key(|relay| {
            let is_closed = relay.key().is_some_and(|key| closed.contains(&key));
            let rtt = survey.rtt(relay).filter(|_| !closed.is_empty() || !self.refusals.is_empty());
            (
                self.is_unreachable(relay),
                is_private(relay),
                is_closed,
                self.has_refused(relay),
                relay.stun.iter().all(is_other),
                rtt.is_none(),
                rtt,
            )
        });
        let mut relay = best?.clone();
        small::sort_by_key(&mut relay.stun, is_other);
        Some(relay)
    }

    fn is_unreachable(&self, relay: &relay::Server) -> bool {
        self.unreachable.contains(&relay.access.relay)
    }

    /// Notes that a relay can't be reached. True if another one is left to try; else the next round begins.
    pub(super) fn give_up(&mut self, relay: &relay::Server) -> bool {
        self.unreachable.push(relay.access.relay.clone());
        let has_other = self.relays.iter().any(|relay| !self.is_unreachable(relay));
        if !has_other {
            self.unreachable.clear();
        }
        has_other
    }

    fn has_refused(&self, relay: &relay::Server) -> bool {
        self.refusals.iter().any(|(key, _)| relay.key() == Some(*key))
    }

    /// Notes that a relay has no room. True if an open one is left to try; else the node stays and asks again later.
    pub(super) fn note_refusal(&mut self, now: Instant, key: IpAddr, closed: &[IpAddr]) -> bool {
        self.refusals.retain(|(known, at)| *known != key && now < *at + REFUSAL_LIFETIME);
        let untried =
            self.relays.iter().filter(|relay| !self.is_unreachable(relay) && !self.has_refused(relay));
        let has_other =
            untried.filter_map(relay::Server::key).any(|other| other != key && !closed.contains(&other));
        self.refusals.extend(has_other.then_some((key, now)));
        has_other
    }

    pub(super) fn has_several_relays(&self) -> bool {
        let mut keys = self.relays.iter().filter_map(relay::Server::key);
        keys.next().is_some_and(|first| keys.any(|key| key != first))
    }

    /// The addresses that only send dial-backs.
    pub(super) fn alternates(&self) -> Vec<IpAddr> {
        self.endpoints.iter().filter_map(|endpoint| endpoint.server.alternate).collect()
    }
}

/// Another server of the service, which relays for this node and does not observe it.
fn other_server(
    server: &StunAccess,
    credential: &StunAccess,
    membership: &Welcomed,
    network: &Network,
) -> Option<relay::Server> {
    let stun = resolve(server, UNKNOWN_SERVER_IP);
    let ips = stun.iter().map(|server| server.primary.ip());
    let ip = ips.min_by_key(|ip| !network.has_outbound_ip(ip.is_ipv6()))?;
    let access = StunAccess {
        username: credential.username.clone(),
        password: credential.password.clone(),
        ..server.clone()
    };
    // The control channel's port leads to a different server.
    let has_http_port = access.http.is_some();
    Some(relay::Server { ip, stun, access, has_http_port, round_trip: membership.round_trip })
}

/// A server that names its public address, at the private one by which the node has reached it.
fn at_private_address(access: &StunAccess, control: IpAddr) -> Option<StunAccess> {
    let named = access.servers.iter().find(|server| server.primary.is_ipv6() == control.is_ipv6())?;
    let primary = SocketAddr::new(control, named.primary.port());
    let server = StunServer { primary, alternate: None, ..*named };
    let is_beside =
        addr::is_public(named.primary.ip()) && !addr::is_public(control) && control != UNKNOWN_SERVER_IP;
    is_beside.then(|| StunAccess { servers: vec![server], ..access.clone() })
}

/// The usable STUN servers of a site. An unspecified address stands for `control`, at which the node reached the server.
fn resolve(access: &StunAccess, control: IpAddr) -> Vec<StunServer> {
    let resolve = |server: &StunServer| {
        let mut server = *server;
        server.primary = addr::unmap(server.primary);
        if server.primary.ip().is_unspecified() {
            if server.primary.is_ipv6() != control.is_ipv6() || control == UNKNOWN_SERVER_IP {
                return None;
            }
            server.primary.set_ip(control);
        }
        let is_usable = |ip: &IpAddr| {
            !ip.is_unspecified() && ip.is_ipv6() == server.primary.is_ipv6() && *ip != server.primary.ip()
        };
        server.alternate = server.alternate.map(|ip| ip.to_canonical()).filter(is_usable);
        server.alternate_port =
            server.alternate_port.filter(|port| *port != 0 && *port != server.primary.port());
        (server.primary.port() != 0).then_some(server)
    };
    access.servers.iter().take(MAX_STUN_SERVERS).filter_map(resolve).collect()
}
