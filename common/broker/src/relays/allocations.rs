//! Tracks each member's relayed (TURN) addresses and forwards them to its peers.
//!
//! An address is only accepted if it belongs to a relay that the server has advertised to the node.
//!
//! Introductions never wait for a TURN allocation. If a node obtains a relayed address during a
//! connection attempt, the broker forwards the address to the peer in a separate `candidates`
//! message.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::{
    Candidate, CandidateKind, MAX_RELAY_CANDIDATES, MAX_RELAYS, ServerMessage, TAKES_RELAY_CHOICE, relay_key,
};
use meetpoint_proto::{ClusterName, NodeId, PresenceId, TicketId, addr};

use crate::Broker;
use crate::api::ConnId;
use crate::relays::member_relay::is_on_member_relay;

/// How long an allocation counts before the node has reported it, which takes a round trip. This
/// bounds the lifetime of an allocation that the node deletes without ever reporting it.
const MAX_UNREPORTED_TIME: Duration = Duration::from_secs(3);

impl Broker {
    /// Returns an online node's session, and the owner who is charged for its relay traffic.
    #[must_use]
    pub fn session_owner(&self, cluster: &ClusterName, node: &NodeId) -> Option<(PresenceId, Option<&str>)> {
        let presence = self.presence(*self.clusters.get(cluster)?.members.get(node)?)?;
        Some((presence.id, presence.access.authorization.owner()))
    }

    /// Notifies a member about its owner's daily quota. The relays enforce the quota.
    pub(crate) fn set_relay_quota(&mut self, presence: PresenceId, exhausted: bool) {
        let Some(&conn) = self.presences.get(&presence) else { return };
        let Some(presence) = self.presence_mut(conn) else { return };

        presence.access.is_over_relay_quota = exhausted;
        self.send(conn, ServerMessage::RelayQuota { exhausted });
    }

    /// Handles a member's report of its relayed addresses.
    pub(crate) fn relay_candidates(&mut self, now: Instant, conn: ConnId, relays: Vec<SocketAddr>) {
        let relays = self.own_relays(conn, relays);
        let Some(presence) = self.presence_mut(conn) else { return };
        let before = presence.relays.addrs(now);
        presence.relays.report_addrs(relays);

        self.send_relay_list(conn);
        self.show_if_changed(now, conn, &before);
    }

    /// Handles an allocation that a relay has granted. The node's peers are notified now, a round
    /// trip before the node can report it.
    pub(crate) fn allocated(&mut self, now: Instant, presence: PresenceId, relayed: Vec<SocketAddr>) {
        let Some(&conn) = self.presences.get(&presence) else { return };
        let relayed = self.own_relays(conn, relayed);
        let Some(presence) = self.presence_mut(conn) else { return };
        let before = presence.relays.addrs(now);
        presence.relays.note_allocation(relayed, now + MAX_UNREPORTED_TIME);

        self.show_if_changed(now, conn, &before);
        self.retry_own_requests(now, conn);
        self.retry_waiting_for(now, conn);
    }

    /// The addresses that are at a relay that the node may use.
    fn own_relays(&self, conn: ConnId, relays: Vec<SocketAddr>) -> Vec<SocketAddr> {
        let fits = |addr: &SocketAddr| {
            let is_listed = self.relays(conn).any(|relay| relay.ips.contains(&addr.ip()));
            addr.port() != 0 && (is_listed || is_on_member_relay(addr))
        };
        relays.into_iter().map(addr::unmap).filter(fits).take(MAX_RELAYS).collect()
    }

    /// Sends a node's relayed addresses to the peers of its active tickets, if they have changed.
    fn show_if_changed(&mut self, now: Instant, conn: ConnId, before: &[SocketAddr]) {
        let Some(presence) = self.presence(conn) else { return };
        if presence.relays.addrs(now) == before {
            return;
        }
        let tickets: Vec<TicketId> = presence.introductions.tickets().copied().collect();
        for ticket in tickets {
            let Some(record) = self.tickets.get(&ticket) else { continue };
            let other = if record.asker == conn { record.target } else { record.asker };
            self.show_relays(now, conn, other, ticket);
        }
    }

    /// Sends one side of a ticket the other's relayed addresses.
    pub(crate) fn show_relays(&mut self, now: Instant, of: ConnId, to: ConnId, ticket: TicketId) {
        let Some(presence) = self.presence(of) else { return };
        let mut relayed = presence.relays.addrs(now);
        let uses_member_relay = self.pair_uses_member_relay([of, to]);
        relayed.retain(|addr| is_on_member_relay(addr) == uses_member_relay);

        if presence.supports(TAKES_RELAY_CHOICE) {
            // The other allocations are for other pairs.
            let pair = self.presence(to).and_then(|peer| presence.relays.pairs().get(&peer.node));
            let key = |addr: &SocketAddr| {
                relay_key(&self.relays(of).find(|relay| relay.ips.contains(&addr.ip()))?.ips)
            };
            let is_chosen =
                |addr: &SocketAddr| pair.zip(key(addr)).is_some_and(|(pair, key)| pair.relays.contains(&key));
            let home = relayed.first().and_then(key);
            relayed.retain(|addr| is_chosen(addr) || key(addr) == home);
            relayed.sort_by_key(|addr| !is_chosen(addr));
        }
        let candidate = |addr| Candidate { kind: CandidateKind::Relay, addr };
        let candidates: Vec<Candidate> =
            relayed.into_iter().take(MAX_RELAY_CANDIDATES).map(candidate).collect();
        if candidates.is_empty() {
            return;
        }
        self.send(to, ServerMessage::Candidates { ticket, candidates });
    }
}
