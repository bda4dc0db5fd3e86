//! Selects the relays for each pair of relayed nodes.
//!
//! The primary relay is the one that minimizes the sum of the two nodes' round-trip times, and the
//! second-best relay serves as a standby.
//!
//! The broker waits until both nodes have reported a relayed path to each other. Otherwise, a node
//! could use the selection to learn about a node it has no connection to. Each report includes the
//! relays currently in use, so the selection survives a leader change.

use std::net::IpAddr;
use std::time::Instant;

use meetpoint_proto::wire::{MAX_RELAYS, RELAYS_PER_PAIR, RelayRtt, RelayState, ServerMessage, relay_key};
use meetpoint_proto::{NodeId, TicketId};

use crate::Broker;
use crate::api::ConnId;
use crate::state::Review;

/// The gain for which a pair moves, besides a third of its round trip.
const MIN_GAIN_US: u64 = 10_000;
/// Stands for a round trip that a node could not measure, and bounds the others.
const MAX_RTT_US: u32 = 2_000_000;

/// A relay, as one pair sees it.
#[derive(Debug, Clone, Copy)]
struct Rated {
    relay: IpAddr,
    state: RelayState,
    rtt_us: u64,
}

impl Broker {
    pub(crate) fn relays_measured(&mut self, now: Instant, conn: ConnId, rtts: Vec<RelayRtt>) {
        let keys = self.relays(conn).filter_map(|relay| relay_key(&relay.ips));
        let find = |key| rtts.iter().take(MAX_RELAYS).find(|rtt| rtt.relay == key && rtt.rtt_us < MAX_RTT_US);
        let known: Vec<RelayRtt> = keys.filter_map(find).copied().collect();
        let Some(source) = self.conns.get(&conn).map(|conn| conn.source.ip()) else { return };
        let Some(cluster) = self.presence(conn).map(|presence| presence.cluster.clone()) else { return };
        self.round_trips.note(&cluster, source, &known);
        if let Some(presence) = self.presence_mut(conn) {
            // A seed may link to a new leader after the node has reported it.
            presence.relays.report_rtts(rtts);
        }
        self.send_relay_list(conn);

        let pairs = self.presence(conn).map_or(0, |presence| presence.relays.pairs().len());
        self.plan_review(now, conn, Review::Relays, pairs);
    }

    pub(crate) fn pair_relayed(
        &mut self,
        now: Instant,
        conn: ConnId,
        peer: NodeId,
        relays: &[IpAddr],
        failed: &[IpAddr],
    ) {
        self.make_room_for_reports(now, conn, &peer);
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.relays.report_pair(peer, relays, failed);

        if !relays.is_empty() {
            self.choose_relays(now, conn, peer);
        }
    }

    /// Chooses anew for a member's pairs, and has it leave a draining relay.
    pub(crate) fn review_relays(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        let peers: Vec<NodeId> = presence.relays.pairs().keys().copied().collect();
        let is_draining = |ip| {
            self.relay_states(conn)
                .any(|(relay, state)| state == RelayState::Draining && relay.ips.contains(&ip))
        };
        if !peers.is_empty() || presence.relays.reported().iter().any(|addr| is_draining(addr.ip())) {
            self.send_relay_list(conn);
        }
        for peer in peers {
            self.choose_relays(now, conn, peer);
        }
    }

    fn choose_relays(&mut self, now: Instant, conn: ConnId, peer: NodeId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let Some(&other) = cluster.members.get(&peer) else { return };
        let sides = [(conn, peer), (other, presence.node)];
        let Some(relays) = self.best_relays(sides) else { return };
        let mut has_changed = false;
        for (conn, peer) in sides {
            if !self.presence_mut(conn).is_some_and(|presence| presence.relays.select(peer, &relays)) {
                continue;
            }

            has_changed = true;
            self.send_relay_list(conn);
            self.send(conn, ServerMessage::RelayChoice { peer, relays: relays.clone() });
        }
        if has_changed {
            self.show_chosen(now, conn, other);
            self.show_chosen(now, other, conn);
        }
    }

    /// Adds the chosen relays to the running tickets of a pair.
    fn show_chosen(&mut self, now: Instant, asker: ConnId, target: ConnId) {
        let (Some(from), Some(to)) = (self.presence(asker), self.presence(target)) else { return };
        for ticket in from.introductions.tickets_to(&to.introductions).copied().collect::<Vec<TicketId>>() {
            self.show_relays(now, asker, target, ticket);
            self.show_relays(now, target, asker, ticket);
        }
    }

    /// `None` unless both sides have reported the pair.
    fn best_relays(&self, sides: [(ConnId, NodeId); 2]) -> Option<Vec<IpAddr>> {
        let [own, other] = sides.map(|(conn, peer)| {
            let member = &self.presence(conn)?.relays;
            Some((member, member.pairs().get(&peer)?))
        });
        let both = [own?, other?];
        let rated = self.relay_states(sides[0].0).filter_map(|(relay, state)| {
            let relay = relay_key(&relay.ips)?;
            let measured = both.iter().filter(|(member, _)| member.has_rtts());
            let rtt_us =
                measured.map(|(member, _)| u64::from(member.rtt_us(relay).unwrap_or(MAX_RTT_US))).sum();
            if both.iter().all(|(_, pair)| !pair.failed.contains(&relay)) {
                return Some(Rated { relay, state, rtt_us });
            }
            // A failed relay may only be slow, so the pair keeps it while no other can take its
            // place.
            (state == RelayState::Open).then_some(Rated { relay, state: RelayState::Full, rtt_us: u64::MAX })
        });
        // A report may have crossed a newer choice.
        let (_, current) = both.iter().max_by_key(|(_, pair)| pair.is_sent)?;
        Some(choose(rated.collect(), &current.relays))
    }
}

/// Fills each place with the relay that the pair has, unless an open one is clearly quicker.
fn choose(mut rated: Vec<Rated>, current: &[IpAddr]) -> Vec<IpAddr> {
    rated.retain(|rated| match rated.state {
        RelayState::Open => true,
        RelayState::Full => current.contains(&rated.relay),
        RelayState::Failing => current.first() == Some(&rated.relay),
        RelayState::Draining => false,
    });
    let next = || {
        let kept = current.iter().find_map(|relay| rated.iter().find(|rated| rated.relay == *relay));
        let open = rated.iter().filter(|rated| rated.state == RelayState::Open);
        let best = open.min_by_key(|rated| (rated.rtt_us, rated.relay));
        let is_gain = |best: &&Rated| {
            kept.is_none_or(|kept| best.rtt_us + MIN_GAIN_US.max(kept.rtt_us / 3) <= kept.rtt_us)
        };
        let relay = best.filter(is_gain).or(kept)?.relay;
        rated.retain(|rated| rated.relay != relay);
        Some(relay)
    };
    std::iter::from_fn(next).take(RELAYS_PER_PAIR).collect()
}
