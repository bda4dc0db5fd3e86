//! Holds connect requests for peers that are expected to reconnect soon.
//!
//! After a restart or a leader change, nodes reconnect one by one, and the first to arrive may try
//! to connect to peers that have not reconnected yet. Instead of failing, a request for a
//! registered node waits until [`Limits::return_timeout`](crate::Limits::return_timeout) has
//! elapsed since the broker started. There is no wait if the peer has already rejoined and left
//! again.
//!
//! Requests also wait for a peer that was disconnected by a seed, server or proxy failure, that has
//! left a draining server, or that lost its connection while it was overloaded.
//!
//! When a leader fails, all of its nodes rejoin at once. The broker prioritizes nodes that are the
//! target of a pending request. Until those nodes have rejoined, it withholds the `challenge`
//! message from all other nodes, and then sends the challenges in small batches.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::wire::{Challenge, ServerMessage};
use meetpoint_proto::{ClusterName, NodeId, NodeName};

use crate::Broker;
use crate::api::{ConnId, Output};
use crate::state::{Presence, Timer};

/// How long requests wait for a node that was cut off. An idle node notices a silent failure at its
/// next keepalive, which is at most 23 s away, and then needs a few seconds to reconnect.
pub const CUT_OFF_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for returns lasts at least this long after each resumption within it.
const AFTER_RESUMPTION: Duration = Duration::from_secs(5);
/// The joins that are never deferred. Nodes that want to connect come first, because they skip
/// their backoff.
const JOIN_BURST: u32 = 256;
/// The time between two further such joins, and between two releases of deferred challenges.
const JOIN_INTERVAL: Duration = Duration::from_millis(20);
const JOINS_PER_RELEASE: usize = 32;
/// How long deferred challenges stay back after an awaited node has come. The remaining ones may be
/// offline.
const AWAITED_TIMEOUT: Duration = Duration::from_millis(400);
/// The longest deferral, well within the timeout of a handshake.
const MAX_DEFERRAL: Duration = Duration::from_secs(4);

/// The time in which the nodes of the broker before come back.
#[derive(Debug)]
pub(crate) struct Returns {
    until: Instant,
    /// The nodes that have been present in that time, and have left.
    left: BTreeSet<(ClusterName, NodeId)>,
    /// The nodes that requests have asked for, and that are not back.
    awaited: BTreeSet<NodeId>,
    /// A connection was resumed, so this broker follows another leader's.
    is_failover: bool,
    joins: TokenBucket,
    deferred: BTreeMap<ConnId, (NodeId, Challenge)>,
}

impl Broker {
    /// Begins the time for returns at the first call. A later one frees its memory.
    pub(crate) fn time_returns(&mut self, now: Instant) {
        let until = now + self.limits.return_timeout;
        let returns = self.returns.get_or_insert_with(|| Returns {
            until,
            left: BTreeSet::new(),
            awaited: BTreeSet::new(),
            is_failover: false,
            joins: TokenBucket::new(JOIN_BURST, JOIN_INTERVAL),
            deferred: BTreeMap::new(),
        });
        if returns.until <= now {
            returns.left.clear();
            returns.awaited.clear();
        }
    }

    pub(crate) fn note_departure(&mut self, now: Instant, cluster: &ClusterName, node: NodeId) {
        if let Some(returns) = self.running_returns(now) {
            returns.left.insert((cluster.clone(), node));
        }
    }

    /// Records whether requests should wait for a node that has just disconnected.
    pub(crate) fn expect_return(&mut self, now: Instant, presence: &Presence, is_expected: bool) {
        let timer = Timer::Return(Box::new((presence.cluster.clone(), presence.node)));
        self.timers.set(timer, is_expected.then_some(now + CUT_OFF_TIMEOUT));
    }

    /// Returns the time until which the member at `conn` should wait for a peer that was cut off.
    pub(crate) fn cut_off_until(&self, conn: ConnId, peer: Option<NodeId>) -> Option<Instant> {
        let cluster = self.presence(conn)?.cluster.clone();
        self.timers.get(&Timer::Return(Box::new((cluster, peer?))))
    }

    /// Lets a request wait for a node, whose key may be unknown. Returns `false` if that node is
    /// not expected to reconnect.
    pub(crate) fn await_return(
        &mut self,
        now: Instant,
        conn: ConnId,
        request: u32,
        node: Option<NodeId>,
    ) -> bool {
        let Some(asker) =
            self.presence(conn).filter(|asker| asker.introductions.requests().contains_key(&request))
        else {
            return false;
        };
        let after_start = self.returns.as_ref().and_then(|Returns { until, left, .. }| {
            let has_left = node.is_some_and(|node| left.contains(&(asker.cluster.clone(), node)));
            (now < *until && !has_left).then_some(*until)
        });
        let Some(until) = self.cut_off_until(conn, node).or(after_start) else { return false };

        self.timers.set(Timer::Request(conn, request), Some(until));
        if let Some(node) = node {
            self.prefer_return(now, node);
        }
        true
    }

    /// The cluster in which the I/O layer should look up a request's peer, for
    /// [`Self::prefer_return`]. This concerns the requests that cause no [`Output::Search`].
    #[must_use]
    pub fn unreturned(&self, now: Instant, conn: ConnId, peer: &str, wait: bool) -> Option<&ClusterName> {
        self.returns.as_ref().filter(|returns| returns.is_failover && now < returns.until)?;
        let (presence, cluster) = self.with_cluster(conn)?;
        let is_valid = peer.parse::<NodeName>().is_ok() || peer.parse::<NodeId>().is_ok();
        (is_valid && (wait || self.has_rules(conn)) && cluster.find(peer).is_none())
            .then_some(&presence.cluster)
    }

    /// Has a registered node resumed or admitted before the others. Then poll the outputs.
    pub fn prefer_return(&mut self, now: Instant, node: NodeId) {
        // The node may have come while the registry was asked.
        let is_back = self.clusters.values().any(|cluster| cluster.members.contains_key(&node));
        let Some(returns) = self.running_returns(now).filter(|_| !is_back) else { return };
        if returns.awaited.insert(node)
            && let Some((&conn, _)) = returns.deferred.iter().find(|(_, (joining, _))| *joining == node)
        {
            self.challenge_due(conn);
        }
        self.outputs.push_back(Output::Awaited { node });
    }

    /// The nodes of earlier [`Output::Awaited`] that are not back, for a server that links later.
    #[must_use]
    pub fn awaited(&self) -> Vec<NodeId> {
        self.returns.iter().flat_map(|returns| &returns.awaited).copied().collect()
    }

    pub(crate) fn note_resumption(&mut self, now: Instant) {
        if let Some(returns) = self.running_returns(now) {
            returns.is_failover = true;
            returns.until = returns.until.max(now + AFTER_RESUMPTION);
        }
    }

    pub(crate) fn note_return(&mut self, now: Instant, node: NodeId) {
        if let Some(returns) = &mut self.returns
            && returns.awaited.remove(&node)
            && !returns.deferred.is_empty()
        {
            let pause = if returns.awaited.is_empty() { JOIN_INTERVAL } else { AWAITED_TIMEOUT };
            self.timers.set(Timer::DeferredJoins, Some(now + pause));
        }
    }

    /// Returns whether new joins may have to wait for the members of a failed leader.
    pub(crate) fn is_failing_over(&mut self, now: Instant) -> bool {
        self.running_returns(now).is_some_and(|returns| returns.is_failover)
    }

    /// Sends a challenge, or defers it. The node has not proven its key yet, but a false one gains
    /// only an earlier refusal.
    pub(crate) fn send_challenge(&mut self, now: Instant, conn: ConnId, node: NodeId, challenge: Challenge) {
        if let Some(returns) = self.running_returns(now)
            && returns.is_failover
            && !returns.awaited.is_empty()
            && !returns.awaited.contains(&node)
            && returns.joins.pass(now).is_none()
        {
            returns.deferred.insert(conn, (node, challenge));
            let next = self.timers.get(&Timer::DeferredJoins).unwrap_or(now + AWAITED_TIMEOUT);
            self.timers.set(Timer::DeferredJoins, Some(next));
            return self.timers.set(Timer::Challenge(conn), Some(now + MAX_DEFERRAL));
        }
        self.send(conn, ServerMessage::Challenge(challenge));
    }

    /// Sends the oldest deferred challenges.
    pub(crate) fn release_joins(&mut self, now: Instant) {
        let deferred = self.returns.iter().flat_map(|returns| returns.deferred.keys());
        let oldest: Vec<ConnId> = deferred.take(JOINS_PER_RELEASE).copied().collect();
        self.timers.set(Timer::DeferredJoins, (!oldest.is_empty()).then_some(now + JOIN_INTERVAL));
        oldest.into_iter().for_each(|conn| self.challenge_due(conn));
    }

    pub(crate) fn challenge_due(&mut self, conn: ConnId) {
        if let Some(challenge) = self.take_deferred(conn) {
            self.send(conn, ServerMessage::Challenge(challenge));
        }
    }

    pub(crate) fn take_deferred(&mut self, conn: ConnId) -> Option<Challenge> {
        self.returns.as_mut()?.deferred.remove(&conn).map(|(_, challenge)| challenge)
    }

    /// Returns whether the members of an earlier broker may still be reconnecting. Idle ones take
    /// longer than requests wait for them.
    pub(crate) fn expects_earlier_members(&self, now: Instant) -> bool {
        self.returns.as_ref().is_none_or(|returns| now < returns.until + CUT_OFF_TIMEOUT)
    }

    fn running_returns(&mut self, now: Instant) -> Option<&mut Returns> {
        self.returns.as_mut().filter(|returns| now < returns.until)
    }
}
