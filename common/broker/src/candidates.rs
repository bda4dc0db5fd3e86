//! The candidates that a node is shown of its peer, and the ports at which it may guess.
//!
//! Public addresses are shown only if the server has observed the node at their IP. So no node can have others send to a victim. A
//! node's private addresses are shown in effectively PRIVATE clusters, and else only to peers from which a route may lead there.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Instant;

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::{Candidate, CandidateKind, MAX_GUESSED_PORTS, PortWindow};
use meetpoint_proto::{Allocator, EffectiveNetwork, Mapping};

use crate::Broker;
use crate::source::same_site;
use crate::state::Presence;

/// The prefixes that two addresses of one private network are presumed to share: the usual size of a cloud's network, and that of a
/// site's unique local addresses (RFC 4193).
const PRIVATE_PREFIX_V4: u32 = 16;
const PRIVATE_PREFIX_V6: u32 = 48;

impl Broker {
    /// Names the private networks that are routed to each other. Without any, addresses with a common prefix are presumed to be.
    #[must_use]
    pub fn with_private_networks(self, private_networks: Vec<RangeInclusive<IpAddr>>) -> Self {
        Self { private_networks, ..self }
    }

    /// True if there is no candidate and no relayed address of `of` for `to`.
    pub(crate) fn is_nowhere(
        &self,
        now: Instant,
        effective: EffectiveNetwork,
        of: &Presence,
        to: &Presence,
    ) -> bool {
        of.is_dormant || (of.relayed(now).is_empty() && self.candidates_for(effective, of, to).is_empty())
    }

    /// The candidates of `of` that `to` gets, without relayed addresses.
    pub(crate) fn candidates_for(
        &self,
        effective: EffectiveNetwork,
        of: &Presence,
        to: &Presence,
    ) -> Vec<Candidate> {
        let host = |addr: &SocketAddr| Candidate { kind: CandidateKind::Host, addr: *addr };
        let local = |addr: &&SocketAddr| addr::classify(addr.ip()) != AddressClass::Public;
        let locals = of.hosts.iter().filter(local);
        if effective == EffectiveNetwork::Private {
            return locals.map(host).collect();
        }
        let mut list: Vec<Candidate> =
            of.mappings().map(|addr| Candidate { kind: CandidateKind::Srflx, addr }).collect();
        if let Some(addr) = of.node_addr.filter(|addr| of.has_observed(addr.ip())) {
            list.push(Candidate { kind: CandidateKind::Mapped, addr });
        }
        list.extend(of.mapped().map(|mapping| Candidate { kind: CandidateKind::Mapped, addr: mapping.addr }));
        // A node's own public addresses were taken only if they are observed.
        let observed_hosts =
            of.hosts.iter().filter(|addr| !local(addr) && !of.mappings().any(|known| known == **addr));
        list.extend(observed_hosts.map(host));
        let is_same_site =
            of.mappings().any(|mine| to.mappings().any(|theirs| same_site(mine.ip(), theirs.ip())));
        if is_same_site || (of.is_inside && to.is_inside && !list.is_empty()) {
            list.extend(locals.map(host));
        } else if !list.is_empty() || !of.relays.is_empty() || of.relay_allocation.is_some() {
            // These addresses are a guess, so they alone must not cause an introduction.
            list.extend(locals.filter(|addr| self.may_have_route(to, addr.ip())).map(host));
        }
        list.dedup_by_key(|candidate| candidate.addr);
        list
    }

    /// Whether a node may reach a private address of a peer that has another public address.
    fn may_have_route(&self, from: &Presence, ip: IpAddr) -> bool {
        let mut own = from.hosts.iter().map(SocketAddr::ip);
        // Each Docker host has 172.17.0.1.
        if ip.is_loopback() || own.clone().any(|own| own == ip) {
            return false;
        }
        if self.private_networks.is_empty() {
            return own.any(|own| has_common_prefix(own, ip));
        }
        let is_named = |ip: IpAddr| self.private_networks.iter().any(|network| network.contains(&ip));
        is_named(ip) && own.any(is_named)
    }
}

fn has_common_prefix(one: IpAddr, other: IpAddr) -> bool {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => {
            (one.to_bits() ^ other.to_bits()).leading_zeros() >= PRIVATE_PREFIX_V4
        }
        (IpAddr::V6(one), IpAddr::V6(other)) => {
            (one.to_bits() ^ other.to_bits()).leading_zeros() >= PRIVATE_PREFIX_V6
        }
        _ => false,
    }
}

/// The ports from which `of` may come if its NAT is symmetric. The node's claim chooses the ports, and the IP is one that
/// was observed.
pub(crate) fn window(effective: EffectiveNetwork, of: &Presence) -> Option<PortWindow> {
    let behavior = of.behavior.filter(|_| effective == EffectiveNetwork::Public)?;
    if !matches!(behavior.mapping, Some(Mapping::AddressDependent | Mapping::AddressAndPortDependent)) {
        return None;
    }
    let ip = of.mappings().map(|addr| addr.ip()).find(IpAddr::is_ipv4)?;
    let (first, last) = match behavior.allocator? {
        Allocator::Preserving => return None,
        Allocator::Sequential { delta, newest } => {
            (newest.checked_add(delta)?, newest.saturating_add(delta.saturating_mul(MAX_GUESSED_PORTS)))
        }
        // The ports that the node has seen are somewhere in the block.
        Allocator::Block { first, last } => {
            let unseen = MAX_GUESSED_PORTS.saturating_sub(last.saturating_sub(first)) / 2;
            (first.saturating_sub(unseen).max(FIRST_PORT), last.saturating_add(unseen))
        }
        Allocator::Random => (FIRST_PORT, u16::MAX),
    };
    Some(PortWindow { ip, first, last })
}

/// NATs use no well-known ports (RFC 4787, REQ-3), so none is guessed.
const FIRST_PORT: u16 = 1_024;
