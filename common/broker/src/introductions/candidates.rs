//! Selects the candidate addresses to share with a node's peer. For a node behind a symmetric NAT,
//! this module also predicts the port range that the peer should try.
//!
//! A public address is only shared if the server has observed the node at that IP address. This
//! prevents a node from directing its peers' traffic at a third party. Until the first observation,
//! the IP address of the control connection qualifies too.
//!
//! Private addresses are always shared between nodes that a private cluster would admit, so that an
//! upgrade of the cluster never disconnects a pair. Otherwise, they are only shared with peers that
//! may have a route to them.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Instant;

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::{Candidate, CandidateKind, MAX_GUESSED_PORTS, PortWindow};
use meetpoint_proto::{Allocator, EffectiveNetwork, Mapping, NatBehavior};

use crate::Broker;
use crate::relays::member_relay::is_on_member_relay;
use crate::source::same_site;
use crate::state::Presence;

/// The assumed prefix length of a private IPv4 network. A /16 is the typical size of a cloud VPC.
const PRIVATE_PREFIX_V4: u32 = 16;
/// The length of the site prefix in a unique local IPv6 address (RFC 4193).
const PRIVATE_PREFIX_V6: u32 = 48;
/// The lowest port to try when guessing. NATs do not assign well-known ports (RFC 4787, REQ-3).
const FIRST_PORT: u16 = 1_024;

impl Broker {
    /// Sets the private address ranges that are routable to each other.
    ///
    /// If the list is empty, private addresses that share a prefix are assumed to be mutually
    /// reachable.
    #[must_use]
    pub fn with_private_networks(self, private_networks: Vec<RangeInclusive<IpAddr>>) -> Self {
        Self { private_networks, ..self }
    }

    /// Returns whether `node` is awake and has a candidate or relayed address that can be shared
    /// with `recipient`.
    pub(crate) fn has_address_for(
        &self,
        now: Instant,
        effective: EffectiveNetwork,
        node: &Presence,
        recipient: &Presence,
    ) -> bool {
        if node.liveness.is_dormant() {
            return false;
        }

        let relayed = node.relays.addrs(now);
        if self.needs_member_relay(node, recipient) {
            return relayed.iter().any(is_on_member_relay);
        }

        let is_usable = |addr| !is_on_member_relay(addr) || self.shares_member_relay(node);
        relayed.iter().any(is_usable) || !self.candidates_for(effective, node, recipient).is_empty()
    }

    /// Returns the candidates of `node` that are shared with `recipient`, excluding relayed
    /// addresses.
    pub(crate) fn candidates_for(
        &self,
        effective: EffectiveNetwork,
        node: &Presence,
        recipient: &Presence,
    ) -> Vec<Candidate> {
        let host = |addr: &SocketAddr| Candidate { kind: CandidateKind::Host, addr: *addr };
        let is_local = |addr: &&SocketAddr| addr::classify(addr.ip()) != AddressClass::Public;
        let local_hosts = node.addresses.hosts().iter().filter(is_local);
        if effective == EffectiveNetwork::Private {
            return local_hosts.map(host).collect();
        }

        let srflx = |addr| Candidate { kind: CandidateKind::Srflx, addr };
        let mut candidates: Vec<Candidate> = if recipient.addresses.accepts_claims() {
            node.addresses.observed_or_claimed().map(srflx).collect()
        } else {
            node.addresses.observed().map(srflx).collect()
        };

        if let Some(addr) = node.identity.node_addr()
            && node.addresses.has_observed(addr.ip())
        {
            candidates.push(Candidate { kind: CandidateKind::Mapped, addr });
        }
        for addr in node.addresses.mapped() {
            candidates.push(Candidate { kind: CandidateKind::Mapped, addr });
        }

        // All public addresses in `hosts` have been confirmed by the server's own observations.
        let public_hosts = node
            .addresses
            .hosts()
            .iter()
            .filter(|addr| !is_local(addr) && !node.addresses.observed().any(|known| known == **addr));
        candidates.extend(public_hosts.map(host));

        let is_same_site = site_ips(node).any(|own| site_ips(recipient).any(|other| same_site(own, other)));
        let is_page_inside = recipient.identity.page_ip().is_some_and(|ip| !addr::is_public(ip));
        let is_private_pair = node.identity.has_private_source() && recipient.identity.has_private_source();

        let has_other_address = !candidates.is_empty() || node.relays.has_allocation();
        // A new member's first observation is imminent, and is worth waiting for.
        let is_enough = (is_same_site || is_private_pair) && !node.classification.awaits_first_class();

        if is_enough || (has_other_address && (is_same_site || is_page_inside || is_private_pair)) {
            candidates.extend(local_hosts.map(host));
        } else if has_other_address {
            // The recipient may not have a route to these addresses, so they are not enough to
            // justify an introduction. Add them only if the node also has another candidate or a
            // relay.
            candidates.extend(local_hosts.filter(|addr| self.may_have_route(recipient, addr.ip())).map(host));
        }

        candidates.dedup_by_key(|candidate| candidate.addr);
        candidates
    }

    /// Returns whether `from` might have a route to `ip`, the private address of a peer that is
    /// behind a different NAT.
    fn may_have_route(&self, from: &Presence, ip: IpAddr) -> bool {
        let mut own_ips = from.addresses.hosts().iter().map(SocketAddr::ip);

        // If both nodes have the same address, packets sent to it never reach the peer. For
        // example, every Docker host has 172.17.0.1.
        if ip.is_loopback() || own_ips.clone().any(|own| own == ip) {
            return false;
        }

        if self.private_networks.is_empty() {
            return own_ips.any(|own| has_common_prefix(own, ip));
        }

        let is_listed = |ip: IpAddr| self.private_networks.iter().any(|network| network.contains(&ip));
        is_listed(ip) && own_ips.any(is_listed)
    }
}

/// Returns the addresses at which the server sees a node. If it has seen no UDP packet, the control
/// connection still reveals the node's site.
fn site_ips(node: &Presence) -> impl Iterator<Item = IpAddr> {
    let mut observed = node.addresses.observed_or_claimed().map(|addr| addr.ip()).peekable();
    let fallback = if observed.peek().is_none() { node.identity.public_source() } else { None };

    observed.chain(fallback).chain(node.identity.page_ip())
}

/// Returns whether two private addresses are likely to be in the same network.
fn has_common_prefix(a: IpAddr, b: IpAddr) -> bool {
    match (a, b) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= PRIVATE_PREFIX_V4,
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= PRIVATE_PREFIX_V6,
        _ => false,
    }
}

/// Returns the range of external ports that a node may send from if its NAT is symmetric.
///
/// The ports are derived from the node's self-reported `behavior`, but the IP address is always
/// one that the server has observed.
pub(crate) fn window(
    effective: EffectiveNetwork,
    node: &Presence,
    behavior: Option<NatBehavior>,
) -> Option<PortWindow> {
    let behavior = behavior?.for_planning();
    let is_symmetric = behavior.mapping.is_some_and(Mapping::is_symmetric);
    if effective != EffectiveNetwork::Public || !is_symmetric {
        return None;
    }

    let ip = node.addresses.observed().map(|addr| addr.ip()).find(IpAddr::is_ipv4)?;
    let (first, last) = match behavior.allocator? {
        Allocator::Preserving => return None,
        Allocator::Sequential { delta, newest } => {
            (newest.checked_add(delta)?, newest.saturating_add(delta.saturating_mul(MAX_GUESSED_PORTS)))
        }
        // The node has only seen part of the NAT's port block, so extend the range in both
        // directions.
        Allocator::Block { first, last } => {
            let margin = MAX_GUESSED_PORTS.saturating_sub(last.saturating_sub(first)) / 2;
            (first.saturating_sub(margin).max(FIRST_PORT), last.saturating_add(margin))
        }
        Allocator::Random => (FIRST_PORT, u16::MAX),
    };

    Some(PortWindow { ip, first, last })
}
