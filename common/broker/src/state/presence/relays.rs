//! A member's relayed addresses, and its state for relay selection.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;
use meetpoint_proto::wire::{MAX_RELAYS, RELAYS_PER_PAIR, RelayRtt};

use crate::state::allowance::Allowance;

/// What a member has reported about relays, and what it was sent.
#[derive(Debug, Default)]
pub(crate) struct MemberRelays {
    /// The relayed addresses that the node has reported.
    reported: Vec<SocketAddr>,
    /// The newest allocation according to the relay, until the node has reported it too.
    unreported: Option<Allocation>,
    rtts: Box<[RelayRtt]>,
    pairs: BTreeMap<NodeId, RelayedPair>,
    allowance: Allowance,
    /// The other servers' relays in the last list that the node was sent.
    sent_servers: Vec<IpAddr>,
    /// The closed relays in that list.
    sent_closed: Box<[IpAddr]>,
    /// When the node last received a credential for the member relay.
    member_relay_offered_at: Option<Instant>,
}

/// One side of a relayed pair.
#[derive(Debug)]
pub(crate) struct RelayedPair {
    pub(crate) relays: Vec<IpAddr>,
    pub(crate) failed: Vec<IpAddr>,
    /// Whether the member was sent `relays` after its last report.
    pub(crate) is_sent: bool,
}

#[derive(Debug)]
struct Allocation {
    relayed: Vec<SocketAddr>,
    until: Instant,
}

impl MemberRelays {
    /// Returns the reported relayed addresses, followed by those of an unreported allocation.
    pub(crate) fn addrs(&self, now: Instant) -> Vec<SocketAddr> {
        let allocation = self.unreported.iter().filter(|allocation| now < allocation.until);
        let allocated = allocation.flat_map(|allocation| &allocation.relayed);
        let unreported = allocated.filter(|addr| !self.reported.contains(addr));

        self.reported.iter().chain(unreported).copied().collect()
    }

    pub(crate) fn reported(&self) -> &[SocketAddr] {
        &self.reported
    }

    /// Returns whether the node or a relay has reported an allocation.
    pub(crate) fn has_allocation(&self) -> bool {
        !self.reported.is_empty() || self.unreported.is_some()
    }

    /// Replaces the reported addresses. They supersede an allocation that they include.
    pub(crate) fn report_addrs(&mut self, addrs: Vec<SocketAddr>) {
        self.unreported.take_if(|allocation| allocation.relayed.iter().all(|addr| addrs.contains(addr)));
        self.reported = addrs;
    }

    /// Records an allocation that a relay has granted. It counts until the given time.
    pub(crate) fn note_allocation(&mut self, relayed: Vec<SocketAddr>, until: Instant) {
        self.unreported = Some(Allocation { relayed, until });
    }

    pub(crate) fn report_rtts(&mut self, mut rtts: Vec<RelayRtt>) {
        rtts.truncate(MAX_RELAYS);
        self.rtts = rtts.into();
    }

    pub(crate) fn has_rtts(&self) -> bool {
        !self.rtts.is_empty()
    }

    pub(crate) fn rtt_us(&self, relay: IpAddr) -> Option<u32> {
        self.rtts.iter().find(|rtt| rtt.relay == relay).map(|rtt| rtt.rtt_us)
    }

    pub(crate) fn pairs(&self) -> &BTreeMap<NodeId, RelayedPair> {
        &self.pairs
    }

    /// Records the relays that the member uses for a peer. An empty list removes the pair.
    pub(crate) fn report_pair(&mut self, peer: NodeId, relays: &[IpAddr], failed: &[IpAddr]) {
        if relays.is_empty() {
            self.pairs.remove(&peer);
            return;
        }

        let relays = relays.iter().copied().take(RELAYS_PER_PAIR).collect();
        let failed = failed.iter().copied().take(MAX_RELAYS).collect();
        self.pairs.insert(peer, RelayedPair { relays, failed, is_sent: false });
    }

    /// Stores the relays selected for a pair. Returns whether they must be sent to the member.
    pub(crate) fn select(&mut self, peer: NodeId, relays: &[IpAddr]) -> bool {
        let Some(pair) = self.pairs.get_mut(&peer) else { return false };
        if pair.is_sent && pair.relays == relays {
            return false;
        }

        relays.clone_into(&mut pair.relays);
        pair.is_sent = true;
        true
    }

    /// Makes room for the pair with `peer`. Returns `false` if needed pairs had to be dropped.
    pub(crate) fn make_room(
        &mut self,
        peer: &NodeId,
        budget: &mut usize,
        is_needed: impl Fn(&NodeId) -> bool,
    ) -> bool {
        self.allowance.make_room(&mut self.pairs, peer, budget, is_needed)
    }

    /// Returns the number of entries that the pairs have taken from the shared budget.
    pub(crate) fn used_budget(&self) -> usize {
        self.allowance.0
    }

    /// Returns whether this is the last relay list that the member was sent.
    pub(crate) fn has_list(&self, servers: &[IpAddr], closed: &[IpAddr]) -> bool {
        self.sent_servers == servers && *self.sent_closed == *closed
    }

    pub(crate) fn note_list_sent(&mut self, servers: Vec<IpAddr>, closed: &[IpAddr]) {
        self.sent_servers = servers;
        self.sent_closed = closed.into();
    }

    pub(crate) fn is_member_relay_offer_due(&self, now: Instant, interval: Duration) -> bool {
        self.member_relay_offered_at.is_none_or(|at| at + interval <= now)
    }

    pub(crate) fn note_member_relay_offer(&mut self, now: Instant) {
        self.member_relay_offered_at = Some(now);
    }
}
