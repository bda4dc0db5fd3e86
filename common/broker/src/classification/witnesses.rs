//! Selects the sender of a dial-back, the packet that tests whether a node is publicly reachable.
//!
//! A dial-back only proves reachability if it comes from an address that the node has never
//! contacted. If the server has a second address, the dial-back is sent from there. Otherwise, the
//! broker asks other machines, called *witnesses*, to send it. It prefers seeds and replicated
//! servers, and falls back to publicly reachable members if those have no suitable address.
//!
//! If the node has already contacted a witness, a dial-back from that witness proves nothing and
//! the node must ignore it. Nodes with an older protocol revision do not implement this rule, so
//! witnesses are not used for them.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::wire::{RETRIES_CHECKS, ServerMessage, StunServer, TAKES_WITNESSES};
use meetpoint_proto::{ClusterName, Filtering, NetworkClass, addr};

use super::Trigger;
use crate::Broker;
use crate::api::{ConnId, Output};
use crate::source::same_site;
use crate::state::{Cluster, DialBack, Occasion, Presence};

/// The number of seeds or servers that send each dial-back. The node may use one for STUN and another as its
/// relay.
const MAX_SEED_WITNESSES: usize = 3;
/// The number of members that send each dial-back.
const MAX_NODE_WITNESSES: usize = 2;
/// The number of members that are examined to find those.
const MAX_WITNESS_CANDIDATES: usize = 32;

/// What can be concluded if a requested dial-back does not arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    /// The address is unreachable.
    Conclusive,
    /// Nothing, because the sender may be at fault.
    Inconclusive,
    /// Nothing was requested, because there is no suitable sender.
    NoSender,
}

impl Broker {
    /// Requests a dial-back from the best available senders.
    pub(super) fn send_dial_back(&mut self, conn: ConnId, dial_back: DialBack) -> Delivery {
        let DialBack { nonce, to, .. } = dial_back;
        if self.has_alternate(conn, to.is_ipv4()) {
            self.outputs.push_back(Output::DialBack { conn, to, nonce });
            return Delivery::Conclusive;
        }

        let Some((presence, cluster)) = self.with_cluster(conn) else { return Delivery::NoSender };
        if !presence.supports(TAKES_WITNESSES) || !addr::is_public(to.ip()) {
            return Delivery::NoSender;
        }
        if let Some(orders) =
            by_seeds(cluster, conn, dial_back).or_else(|| self.by_servers(presence, dial_back))
        {
            self.outputs.extend(orders);
            return Delivery::Conclusive;
        }

        // A proven member is a witness itself, so its routine tests do not burden a few others.
        if dial_back.occasion == Occasion::Routine && !presence.addresses.has_proof() {
            return Delivery::NoSender;
        }

        let orders = self.by_members(cluster, conn, dial_back);
        if orders.is_empty() {
            return Delivery::NoSender;
        }

        // A member's own firewall may drop the dial-back, so its silence does not count against a
        // node that has received unsolicited packets from the server.
        let behavior = presence.addresses.reported_behavior();
        let may_be_open =
            behavior.is_some_and(|nat| nat.filtering != Some(Filtering::AddressAndPortDependent));
        self.outputs.extend(orders);

        if may_be_open { Delivery::Inconclusive } else { Delivery::Conclusive }
    }

    /// Tests the members that are not proven to be reachable again, using a new witness.
    pub(crate) fn repeat_missing_proofs(&mut self, now: Instant, cluster: &ClusterName) {
        let members = self.clusters.get(cluster).into_iter().flat_map(|cluster| cluster.members.values());

        for conn in members.copied().collect::<Vec<ConnId>>() {
            self.classify(now, conn, Trigger::WitnessAvailable);
        }
    }

    /// Returns whether the member's server has a second address in this family.
    fn has_alternate(&self, conn: ConnId, is_ipv4: bool) -> bool {
        let own = self.cluster_of(conn).map(|cluster| &cluster.config.stun);
        let servers = self.site(conn).map(|site| &site.stun).or(own);
        let has_alternate = |stun: &StunServer| stun.alternate.is_some_and(|ip| ip.is_ipv4() == is_ipv4);
        servers.is_some_and(|servers| servers.iter().any(has_alternate))
    }

    /// Returns the requests to the replicated servers, or `None` if they all have the same address.
    ///
    /// Most nodes are behind a NAT that filters, and are not made to wait for a test that fails.
    fn by_servers(&self, presence: &Presence, dial_back: DialBack) -> Option<Vec<Output>> {
        let DialBack { nonce, to, .. } = dial_back;
        if !presence.supports(RETRIES_CHECKS) || presence.addresses.likely_reachable().is_none() {
            return None;
        }

        let sites = self.servers.iter().flat_map(|site| &site.stun);
        let own = &self.clusters.get(&presence.cluster)?.config.stun;
        let ips = sites.chain(own).map(|stun| stun.primary.ip()).filter(|ip| is_elsewhere(*ip, to));
        if ips.collect::<BTreeSet<IpAddr>>().len() < 2 {
            return None;
        }

        let servers = [None].into_iter().chain(self.round_trips.other_servers().iter().copied().map(Some));
        Some(
            servers
                .take(MAX_SEED_WITNESSES)
                .map(|server| Output::DialBackByServer { server, to, nonce })
                .collect(),
        )
    }

    /// Returns the requests to members, which are selected using the random nonce.
    fn by_members(&self, cluster: &Cluster, conn: ConnId, dial_back: DialBack) -> Vec<Output> {
        if cluster.access.rules.is_some() {
            // The node and its witness would learn each other's address.
            return Vec::new();
        }

        let DialBack { nonce, to, .. } = dial_back;
        let witnesses = &cluster.witnesses;
        let (Some(oldest), Some(newest)) = (witnesses.first(), witnesses.last()) else { return Vec::new() };
        let [a, b, c, d, ..] = *nonce.as_bytes();
        let first =
            ConnId(oldest.0 + u64::from(u32::from_be_bytes([a, b, c, d])) % (newest.0 - oldest.0 + 1));
        let candidates =
            witnesses.range(first..).chain(witnesses.range(..first)).take(MAX_WITNESS_CANDIDATES);

        let fits = |witness: &&ConnId| {
            let observed =
                self.presence(**witness).into_iter().flat_map(|presence| presence.addresses.observed());
            let mut addrs = observed.chain(self.conns.get(witness).map(|state| state.source));
            **witness != conn && addrs.any(|addr| is_elsewhere(addr.ip(), to))
        };
        let order = |&conn| Output::Send { conn, message: ServerMessage::Witness { to, nonce } };
        candidates.filter(fits).take(MAX_NODE_WITNESSES).map(order).collect()
    }

    /// Updates whether a member can be a witness, after its class has been assigned.
    pub(crate) fn review_witness(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        let class = presence.classification.class();
        let is_reachable = matches!(class, Some(NetworkClass::PublicReachable | NetworkClass::PublicOpen));
        let is_witness =
            is_reachable && !presence.liveness.is_dormant() && presence.supports(TAKES_WITNESSES);
        // If this member is proven, the others have had their dial-backs too.
        let is_needed = !presence.classification.is_proven() && !self.has_alternate(conn, true);

        let name = presence.cluster.clone();
        let Some(cluster) = self.clusters.get_mut(&name) else { return };
        if !is_witness {
            cluster.witnesses.remove(&conn);
        } else if cluster.witnesses.insert(conn) && cluster.witnesses.len() == 1 && is_needed {
            self.repeat_missing_proofs(now, &name);
        }
    }
}

/// Returns the requests to this server and its seeds, or `None` if their only address is the one
/// that observes the node.
fn by_seeds(cluster: &Cluster, conn: ConnId, dial_back: DialBack) -> Option<Vec<Output>> {
    let DialBack { nonce, to, .. } = dial_back;
    let mut orders = Vec::new();
    let mut has_alternate = false;
    if cluster.seeds.own.iter().any(|ip| is_elsewhere(*ip, to)) {
        orders.push(Output::DialBack { conn, to, nonce });
    }
    for seed in &cluster.seeds.linked {
        if let Some(stun) = seed.site.stun.iter().find(|stun| is_elsewhere(stun.primary.ip(), to)) {
            has_alternate |= stun.alternate.is_some();
            let cluster = cluster.config.name.clone();
            orders.push(Output::DialBackBySeed { cluster, seed: seed.name.clone(), to, nonce });
        }
    }

    orders.truncate(MAX_SEED_WITNESSES);
    (orders.len() > 1 || has_alternate).then_some(orders)
}

/// Returns whether a datagram from `witness` reaches the target over the internet.
fn is_elsewhere(witness: IpAddr, target: SocketAddr) -> bool {
    addr::is_public(witness) && witness.is_ipv4() == target.is_ipv4() && !same_site(witness, target.ip())
}
