//! Ranks the advertised STUN servers and relays, and selects which relay to use.
//!
//! Only a STUN server at a public address can reveal the node's public address, so public servers
//! are tried first, starting with the one on the same IP address as the control connection.
//!
//! If the node joined via a private address, that address is kept as a last resort. The public
//! addresses may all be unreachable: a remote seed (a server endpoint on another machine) may be
//! down, and a node on the server's LAN cannot reach the server's public address unless the router
//! supports hairpinning.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::wire::{MAX_OTHER_SITES, StunAccess, StunServer};
use meetpoint_proto::{EffectiveNetwork, addr};
use web_time::{Duration, Instant};

use crate::api::UNKNOWN_SERVER_IP;
use crate::control::WelcomeInfo;
use crate::network::Network;
use crate::small;
use crate::{nat, relay};

/// The maximum number of STUN servers accepted per site (see [`Sites`]). The protocol uses one per
/// address family.
const MAX_STUN_SERVERS: usize = 2;
/// How long a relay is avoided after it rejects an allocation. This keeps the node from cycling
/// through the relays when all of them are full.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(20);

/// The sites from the most recent `Welcome` message. A site is a machine with STUN servers and,
/// optionally, a relay.
#[derive(Debug, Default)]
pub(super) struct Sites {
    /// The STUN servers, in order of preference.
    pub(super) endpoints: Vec<nat::Endpoint>,
    pub(super) relays: Vec<relay::Server>,
    /// The addresses of each relay that could not be reached in the current round of attempts.
    unreachable: Vec<Vec<IpAddr>>,
    /// The identifying IP address and rejection time of each relay that the node left because it
    /// was full.
    refusals: Vec<(IpAddr, Instant)>,
}

/// Relay information that the server sends after the `Welcome` message.
#[derive(Debug, Default)]
pub(super) struct RelayList {
    /// The other replicated servers that have a relay.
    pub(super) servers: Vec<StunAccess>,
    /// The identifying IP addresses of relays that are not accepting new clients.
    pub(super) closed: Vec<IpAddr>,
    /// The member relay, if this node has needed it to reach a page, or is a page.
    pub(super) members: Option<StunAccess>,
}

impl Sites {
    /// Collects the advertised sites and sorts them by preference.
    pub(super) fn new(membership: &WelcomeInfo, network: &Network, list: &RelayList, is_page: bool) -> Self {
        let first = match membership.effective {
            EffectiveNetwork::Public => &membership.stun,
            EffectiveNetwork::Private => &list.members,
        };
        let Some(mut first) = first.clone() else { return Self::default() };
        let control_ip = membership.server;
        let round_trip = membership.round_trip;

        let others = std::mem::take(&mut first.others).into_iter().take(MAX_OTHER_SITES);
        let fallback = at_private_address(&first, control_ip);
        let mut all: Vec<StunAccess> = [first].into_iter().chain(others).chain(fallback).collect();
        if all.iter().all(|access| access.relay.is_empty()) && list.servers.is_empty() {
            all.extend(list.members.clone());
        }

        let is_connected =
            |access: &StunAccess| access.servers.iter().any(|server| server.primary.ip() == control_ip);
        let connected_seed =
            all.iter().filter(|access| is_connected(access)).find_map(|access| access.seed.clone());
        // Each seed has its own password, whereas the replicated servers share one.
        let credential = all.iter().find(|access| access.seed.is_none()).cloned();

        let mut sites = Self::default();
        for access in all {
            // A page cannot resolve the server's name, but the relay runs on the same machine.
            let relay_ip =
                if is_page && control_ip == UNKNOWN_SERVER_IP { access.relay.first() } else { None };
            let stun = usable_stun_servers(&access, relay_ip.copied().unwrap_or(control_ip));

            // If the control connection goes to the same machine, use its address for TCP and TLS
            // streams too, because it is known to work.
            let ip = if access.seed == connected_seed {
                control_ip
            } else {
                stun.iter()
                    .map(|server| server.primary.ip())
                    .find(|ip| network.has_outbound_ip(ip.is_ipv6()))
                    .unwrap_or(control_ip)
            };
            sites.add(relay::Server { ip, stun, access, has_http_port: true, round_trip });
        }

        // Public addresses sort first, and ties go to the address of the control connection.
        let rank =
            |server: &StunServer| (!addr::is_public(server.primary.ip()), server.primary.ip() != control_ip);
        small::sort_by_key(&mut sites.endpoints, |endpoint| rank(&endpoint.server));
        small::sort_by_key(&mut sites.relays, |relay| {
            (relay.stun.is_empty(), relay.stun.iter().map(rank).min())
        });

        if is_page {
            // A page cannot reach other servers, and its traffic to a seed passes through its own
            // server.
            small::sort_by_key(&mut sites.relays, |relay| relay.access.seed.is_some());
        } else if let Some(credential) = credential {
            let replicas = list
                .servers
                .iter()
                .filter_map(|server| replica_relay(server, &credential, membership, network));
            sites.relays.extend(replicas);
        }

        sites
    }

    /// Adds a site's STUN servers, skipping duplicates, and its relay if it has one.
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

    /// Selects the relay to use.
    ///
    /// The relay should be reachable by peers on the internet. Ideally, it is on the same machine
    /// as `observer`, the STUN server that reports the node's mapping, because the STUN keepalives
    /// then also keep the NAT mapping to the relay open. If that relay is not accepting clients or
    /// has rejected the node, the one with the lowest round-trip time is used instead.
    pub(super) fn relay(
        &self,
        observer: Option<SocketAddr>,
        closed: &[IpAddr],
        survey: &relay::Survey,
    ) -> Option<relay::Server> {
        let is_not_observer = |server: &StunServer| Some(server.primary) != observer;
        let is_private = |relay: &relay::Server| !relay.access.relay.iter().copied().any(addr::is_public);
        let compare_rtt = !closed.is_empty() || !self.refusals.is_empty();

        let best = self.relays.iter().min_by_key(|relay| {
            let is_closed = relay.key().is_some_and(|key| closed.contains(&key));
            let rtt = if compare_rtt { survey.rtt(relay) } else { None };

            // The criteria are listed by priority, and `false` sorts first.
            (
                self.is_unreachable(relay),
                is_private(relay),
                is_closed,
                self.has_refused(relay),
                relay.stun.iter().all(is_not_observer),
                rtt.is_none(),
                rtt,
            )
        });

        let mut relay = best?.clone();
        small::sort_by_key(&mut relay.stun, is_not_observer);
        Some(relay)
    }

    fn is_unreachable(&self, relay: &relay::Server) -> bool {
        self.unreachable.contains(&relay.access.relay)
    }

    /// Marks a relay as unreachable and returns whether there is another one to try.
    ///
    /// Once every relay has failed, the marks are cleared and a new round begins.
    pub(super) fn mark_unreachable(&mut self, relay: &relay::Server) -> bool {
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

    /// Handles a rejection from a full relay and returns whether there is another open relay to
    /// try.
    ///
    /// If there is none, the node stays with this relay and retries later.
    pub(super) fn handle_relay_full(&mut self, now: Instant, key: IpAddr, closed: &[IpAddr]) -> bool {
        self.refusals.retain(|(known, at)| *known != key && now < *at + REFUSAL_LIFETIME);

        let has_other = self
            .relays
            .iter()
            .filter(|relay| !self.is_unreachable(relay) && !self.has_refused(relay))
            .filter_map(relay::Server::key)
            .any(|other| other != key && !closed.contains(&other));
        if has_other {
            self.refusals.push((key, now));
        }

        has_other
    }

    /// Returns whether there are at least two distinct public relays to choose from.
    pub(super) fn has_several_relays(&self) -> bool {
        let mut keys = self.relays.iter().filter_map(relay::Server::key);
        keys.next().is_some_and(|first| keys.any(|key| key != first))
    }

    /// Returns the alternate addresses of the STUN servers, which are reserved for dial-backs
    /// (inbound reachability tests).
    pub(super) fn alternates(&self) -> Vec<IpAddr> {
        self.endpoints.iter().filter_map(|endpoint| endpoint.server.alternate).collect()
    }
}

/// Builds the relay entry for another replicated server. The node uses that server only as a relay,
/// not to discover its address.
fn replica_relay(
    server: &StunAccess,
    credential: &StunAccess,
    membership: &WelcomeInfo,
    network: &Network,
) -> Option<relay::Server> {
    let stun = usable_stun_servers(server, UNKNOWN_SERVER_IP);
    let ips = stun.iter().map(|server| server.primary.ip());
    let ip = ips.min_by_key(|ip| !network.has_outbound_ip(ip.is_ipv6()))?;

    let access = StunAccess {
        username: credential.username.clone(),
        password: credential.password.clone(),
        ..server.clone()
    };

    // The control channel's port cannot serve as a fallback, because it leads to a different
    // server.
    let has_http_port = access.http.is_some();
    Some(relay::Server { ip, stun, access, has_http_port, round_trip: membership.round_trip })
}

/// Returns a copy of `access` that uses the private address of the control connection.
///
/// This applies when the server advertises a public address but the node connected via a private
/// one. Otherwise, returns `None`.
fn at_private_address(access: &StunAccess, control_ip: IpAddr) -> Option<StunAccess> {
    if addr::is_public(control_ip) || control_ip == UNKNOWN_SERVER_IP {
        return None;
    }

    let advertised = access.servers.iter().find(|server| server.primary.is_ipv6() == control_ip.is_ipv6())?;
    if !addr::is_public(advertised.primary.ip()) {
        return None;
    }

    let primary = SocketAddr::new(control_ip, advertised.primary.port());
    let server = StunServer { primary, alternate: None, ..*advertised };
    Some(StunAccess { servers: vec![server], ..access.clone() })
}

/// Returns the usable STUN servers of a site.
fn usable_stun_servers(access: &StunAccess, control_ip: IpAddr) -> Vec<StunServer> {
    access.servers.iter().take(MAX_STUN_SERVERS).filter_map(|server| normalize(*server, control_ip)).collect()
}

/// Validates an advertised STUN server and replaces an unspecified address with `control_ip`, the
/// address of the control connection. Returns `None` if the server is unusable.
fn normalize(mut server: StunServer, control_ip: IpAddr) -> Option<StunServer> {
    server.primary = addr::unmap(server.primary);
    if server.primary.port() == 0 {
        return None;
    }

    if server.primary.ip().is_unspecified() {
        if server.primary.is_ipv6() != control_ip.is_ipv6() || control_ip == UNKNOWN_SERVER_IP {
            return None;
        }
        server.primary.set_ip(control_ip);
    }

    // An alternate address or port is only useful if it differs from the primary one.
    let primary = server.primary;
    let is_usable =
        |ip: &IpAddr| !ip.is_unspecified() && ip.is_ipv6() == primary.is_ipv6() && *ip != primary.ip();
    server.alternate = server.alternate.map(|ip| ip.to_canonical()).filter(is_usable);
    server.alternate_port = server.alternate_port.filter(|port| *port != 0 && *port != primary.port());

    Some(server)
}
