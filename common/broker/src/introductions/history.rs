//! A history of the recent introductions between each pair of nodes, and their outcomes.
//!
//! The history is used to explain why two nodes have no direct path. It is based on the nodes' own
//! reports and is purely informational. It is kept in memory, is bounded in size, and covers the
//! last hour.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use meetpoint_proto::explain::{BlackHole, RateLimited, RelayLimit};
use meetpoint_proto::wire::{CandidateKind, ServerMessage, TicketOutcome};
use meetpoint_proto::{ClusterName, NatBehavior, NetworkClass, NodeId, TicketId};

use crate::Broker;
use crate::api::{ConnId, PairAttempt, TicketSide};

/// Introductions that are kept for each pair: the first one and some that follow it.
const MAX_ATTEMPTS_PER_PAIR: usize = 4;
/// Pairs that are kept, the newest ones.
const MAX_PAIRS: usize = 4_096;
/// Age up to which introductions are shown. Networks change.
const MAX_ATTEMPT_AGE: Duration = Duration::from_secs(60 * 60);

/// Both ids, the lower one first.
type Key = (ClusterName, NodeId, NodeId);

/// The last introductions of all pairs.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    records: BTreeMap<Key, Record>,
    /// In the order of their last introductions or rate limit reports.
    order: BTreeSet<(Instant, Key)>,
}

#[derive(Debug)]
struct Record {
    last: Instant,
    /// The newest first.
    attempts: VecDeque<Attempt>,
    black_hole: Option<BlackHole>,
    rate_limited: Option<RateLimited>,
}

/// One side of an introduction, as it was at the beginning.
#[derive(Debug, Clone)]
pub(crate) struct Side {
    pub(crate) node: NodeId,
    pub(crate) class: Option<NetworkClass>,
    pub(crate) behavior: Option<NatBehavior>,
    pub(crate) offered: Vec<CandidateKind>,
}

#[derive(Debug)]
struct Attempt {
    ticket: TicketId,
    at: Instant,
    /// The node that asked comes first.
    sides: [Side; 2],
    reported: [Option<TicketOutcome>; 2],
    over: bool,
}

fn key(cluster: &ClusterName, a: NodeId, b: NodeId) -> Key {
    (cluster.clone(), a.min(b), a.max(b))
}

impl Pairs {
    fn began(&mut self, now: Instant, cluster: &ClusterName, ticket: TicketId, sides: [Side; 2]) {
        let record = self.touch(now, key(cluster, sides[0].node, sides[1].node));
        record.attempts.truncate(MAX_ATTEMPTS_PER_PAIR - 1);
        record.attempts.reserve_exact(1);
        record.attempts.push_front(Attempt { ticket, at: now, sides, reported: [None; 2], over: false });
    }

    /// Returns the record of a pair, which is created if necessary and becomes the newest one.
    fn touch(&mut self, now: Instant, key: Key) -> &mut Record {
        let mut record = self.records.remove(&key).unwrap_or_else(|| Record {
            last: now,
            attempts: VecDeque::new(),
            black_hole: None,
            rate_limited: None,
        });
        self.order.remove(&(record.last, key.clone()));
        record.last = now;

        while let Some((oldest, _)) = self.order.first()
            && (self.records.len() >= MAX_PAIRS || *oldest + MAX_ATTEMPT_AGE <= now)
            && let Some((_, forgotten)) = self.order.pop_first()
        {
            self.records.remove(&forgotten);
        }
        self.order.insert((now, key.clone()));
        self.records.entry(key).or_insert(record)
    }

    fn attempt(
        &mut self,
        cluster: &ClusterName,
        nodes: [NodeId; 2],
        ticket: TicketId,
    ) -> Option<&mut Attempt> {
        let record = self.records.get_mut(&key(cluster, nodes[0], nodes[1]))?;
        record.attempts.iter_mut().find(|attempt| attempt.ticket == ticket)
    }

    /// A side says how its ticket ended.
    pub(crate) fn record_outcome(
        &mut self,
        cluster: &ClusterName,
        nodes: [NodeId; 2],
        ticket: TicketId,
        (side, outcome): (usize, TicketOutcome),
    ) {
        if let Some(attempt) = self.attempt(cluster, nodes, ticket)
            && let Some(said) = attempt.reported.get_mut(side)
        {
            *said = Some(outcome);
        }
    }

    /// The ticket has ended. Returns its sides, if they are known.
    pub(crate) fn ended(
        &mut self,
        cluster: &ClusterName,
        nodes: [NodeId; 2],
        ticket: TicketId,
    ) -> [TicketSide; 2] {
        let Some(attempt) = self.attempt(cluster, nodes, ticket) else { return Default::default() };
        attempt.over = true;
        let side = |Side { class, behavior, .. }: &Side, said| TicketSide {
            class: *class,
            behavior: *behavior,
            said,
        };
        [side(&attempt.sides[0], attempt.reported[0]), side(&attempt.sides[1], attempt.reported[1])]
    }
}

impl Broker {
    /// The last introductions of two nodes, the newest first.
    #[must_use]
    pub fn pair(&self, now: Instant, cluster: &ClusterName, a: NodeId, b: NodeId) -> Vec<PairAttempt> {
        let attempts = self.pairs.records.get(&key(cluster, a, b)).into_iter();
        let recent =
            attempts.flat_map(|record| &record.attempts).filter(|attempt| now < attempt.at + MAX_ATTEMPT_AGE);
        recent.map(|attempt| attempt.view(now)).collect()
    }

    /// Notes that two nodes are being introduced.
    pub(crate) fn note_pair(&mut self, now: Instant, both: [ConnId; 2], ticket: TicketId) {
        let [Some(asker), Some(target)] = both.map(|conn| self.presence(conn)) else { return };
        let Some(cluster) = self.clusters.get(&asker.cluster) else { return };
        let effective = cluster.config.effective;
        let sides = [(asker, target), (target, asker)].map(|(of, to)| Side {
            node: of.node,
            class: of.classification.class(),
            behavior: of.addresses.credible_behavior(),
            offered: self.candidates_for(effective, of, to).iter().map(|candidate| candidate.kind).collect(),
        });
        let cluster = asker.cluster.clone();
        let has_path = asker.paths.0.contains_key(&target.node) && target.paths.0.contains_key(&asker.node);
        if !has_path && asker.introductions.ticket_count() == 0 {
            self.note_black_hole(both[0], target.node, None);
        }
        self.pairs.began(now, &cluster, ticket, sides);
    }

    /// A member says that a path to a peer drops data, or that none does any more.
    pub(crate) fn note_black_hole(&mut self, conn: ConnId, peer: NodeId, drops: Option<BlackHole>) {
        let pair = self.presence(conn).map(|presence| key(&presence.cluster, presence.node, peer));
        if let Some(record) = pair.and_then(|pair| self.pairs.records.get_mut(&pair)) {
            record.black_hole = drops;
        }
    }

    /// Records a member's report that a relay is limiting its traffic with a peer.
    pub(crate) fn note_rate_limit(&mut self, now: Instant, conn: ConnId, peer: NodeId, limit: RelayLimit) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let Some(&peer_conn) = cluster.members.get(&peer) else { return };
        let node = presence.node;
        let pair = key(&presence.cluster, node, peer);

        // Only nodes that have met may report on each other. If an earlier leader introduced them,
        // there is no record, but the peer reports its path again.
        let has_path = self.presence(peer_conn).is_some_and(|peer| peer.paths.0.contains_key(&node));
        if !has_path && !self.pairs.records.contains_key(&pair) {
            return;
        }

        self.pairs.touch(now, pair).rate_limited = Some(RateLimited { limit, at: now });
        self.send(peer_conn, ServerMessage::RateLimited { peer: node, limit });
    }

    /// Returns the most recent report that a relay limited the traffic between two nodes.
    #[must_use]
    pub fn rate_limited(&self, cluster: &ClusterName, a: NodeId, b: NodeId) -> Option<RateLimited> {
        self.pairs.records.get(&key(cluster, a, b))?.rate_limited
    }

    /// The packets that a path between two nodes drops, as they last said.
    #[must_use]
    pub fn black_hole(&self, cluster: &ClusterName, a: NodeId, b: NodeId) -> Option<BlackHole> {
        self.pairs.records.get(&key(cluster, a, b))?.black_hole
    }
}

impl Attempt {
    fn view(&self, now: Instant) -> PairAttempt {
        let [asker, target] = &self.sides;
        PairAttempt {
            ago: now.saturating_duration_since(self.at),
            nodes: [asker.node, target.node],
            classes: [asker.class, target.class],
            behaviors: [asker.behavior, target.behavior],
            offered: [asker.offered.clone(), target.offered.clone()],
            said: self.reported,
            over: self.over,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: usize) -> NodeId {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        NodeId::from_bytes(bytes)
    }

    fn sides(a: usize, b: usize) -> [Side; 2] {
        [a, b].map(|n| Side { node: node(n), class: None, behavior: None, offered: Vec::new() })
    }

    #[test]
    #[allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test starts its own clock")]
    fn history_of_pairs_is_bounded() {
        let (start, cluster) = (Instant::now(), "default".parse::<ClusterName>().unwrap());
        let mut pairs = Pairs::default();
        for number in 0..MAX_PAIRS + 10 {
            for attempt in 0..2 * MAX_ATTEMPTS_PER_PAIR {
                let ticket = TicketId::from_bytes([u8::try_from(attempt).unwrap(); 16]);
                let now = start + Duration::from_millis(number as u64);
                // Either may ask.
                let sides = if attempt % 2 == 0 { sides(0, number + 1) } else { sides(number + 1, 0) };
                pairs.began(now, &cluster, ticket, sides);
            }
        }
        assert_eq!((pairs.records.len(), pairs.order.len()), (MAX_PAIRS, MAX_PAIRS));
        assert!(pairs.records.values().all(|record| record.attempts.len() == MAX_ATTEMPTS_PER_PAIR));
        assert!(!pairs.records.contains_key(&key(&cluster, node(0), node(1))), "the oldest are forgotten");
        pairs.began(start + MAX_ATTEMPT_AGE * 2, &cluster, TicketId::from_bytes([9; 16]), sides(1, 2));
        assert_eq!((pairs.records.len(), pairs.order.len()), (1, 1));
    }
}
