//! Tracks the members that may still return to their rooms after an outage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::ROOM_RETURN_TIMEOUT;
use meetpoint_proto::{NodeId, Timers};

use crate::api::ConnId;

/// The capacity of each table.
const MAX_RECORDS: usize = 100_000;
/// A longer list of awaited members is omitted, so that a receipt stays below 16 KiB.
const MAX_AWAITED: usize = 256;
/// A node requests all of its rooms within this time after it has joined.
const SETTLE_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct RoomReturns {
    /// When this broker began to serve the cluster.
    started_at: Option<Instant>,
    /// When each earlier node counts as having restored its rooms. `None` until it has joined.
    restored_at: BTreeMap<NodeId, Option<Instant>>,
    /// The time at which the rooms are complete, if they may lack members of an earlier broker.
    complete_at: Option<Instant>,
    /// The members that have received a partial list of a room.
    pub(crate) partial_lists: BTreeSet<(ConnId, String)>,
    /// The highest order of any member so far.
    last_order: u64,
    disconnected: BTreeSet<(String, NodeId)>,
    deadlines: Timers<(String, NodeId)>,
}

impl RoomReturns {
    pub(crate) fn start(&mut self, now: Instant) {
        self.started_at = Some(now);
    }

    pub(crate) fn uptime(&self, now: Instant) -> Duration {
        self.started_at.map_or(Duration::MAX, |at| now.saturating_duration_since(at))
    }

    /// Returns how much longer the members of an earlier broker may take to return.
    pub(crate) fn recovery_left(&self, now: Instant) -> Duration {
        ROOM_RETURN_TIMEOUT.saturating_sub(self.uptime(now))
    }

    /// Waits for these nodes, or for the whole timeout if they are not known.
    pub(crate) fn expect(&mut self, now: Instant, nodes: Option<Vec<NodeId>>) {
        let is_empty = nodes.as_ref().is_some_and(Vec::is_empty);
        self.complete_at = (!is_empty).then(|| now + self.recovery_left(now));
        self.restored_at = nodes.into_iter().flatten().map(|node| (node, None)).collect();
    }

    /// Returns how much longer the rooms may lack members, or `None` if they are complete.
    pub(crate) fn incomplete_for(&self, now: Instant) -> Option<Duration> {
        self.complete_at.filter(|at| now < *at).map(|at| at - now)
    }

    /// Records that a node has joined. Returns the time of completion if that may have changed.
    pub(crate) fn note_join(&mut self, now: Instant, node: NodeId) -> Option<Instant> {
        self.set_restored(now, node, now + SETTLE_TIME)
    }

    /// Records that a node will have to repeat a request for a room, for example with a new pass.
    pub(crate) fn note_deferral(&mut self, now: Instant, node: NodeId) {
        if self.restored_at.get(&node).is_some_and(|at| at.is_none_or(|at| now < at)) {
            self.set_restored(now, node, now + ROOM_RETURN_TIMEOUT);
        }
    }

    fn set_restored(&mut self, now: Instant, node: NodeId, at: Instant) -> Option<Instant> {
        if self.incomplete_for(now).is_none() {
            self.restored_at.clear();
        }
        *self.restored_at.get_mut(&node)? = Some(at);

        let deadline = now + self.recovery_left(now);
        self.complete_at = self.restored_at.values().map(|at| at.unwrap_or(deadline).min(deadline)).max();
        self.complete_at
    }

    /// Returns the order of a new stay. It follows the clock, so that it also exceeds the orders
    /// that earlier brokers have issued.
    pub(crate) fn next_order(&mut self, now_unix_ms: u64) -> u64 {
        self.last_order = now_unix_ms.max(self.last_order + 1);
        self.last_order
    }

    /// Records the order of a stay that an earlier broker has issued.
    pub(crate) fn note_order(&mut self, order: u64) {
        self.last_order = self.last_order.max(order);
    }

    pub(crate) fn note_disconnect(&mut self, now: Instant, room: &str, node: NodeId) {
        self.expire(now);
        if self.disconnected.len() < MAX_RECORDS {
            let key = (room.to_owned(), node);
            self.deadlines.set(key.clone(), Some(now + ROOM_RETURN_TIMEOUT));
            self.disconnected.insert(key);
        }
    }

    /// Stops waiting for a member. Returns `true` if it was awaited.
    pub(crate) fn forget(&mut self, room: &str, node: NodeId) -> bool {
        let key = (room.to_owned(), node);
        self.deadlines.set(key.clone(), None);
        self.disconnected.remove(&key)
    }

    /// Returns the members that may still return (`None` if any may), and how long to wait.
    pub(crate) fn awaited(&mut self, now: Instant, room: &str) -> (Option<Vec<NodeId>>, Duration) {
        self.expire(now);
        let [first, last] = [0, u8::MAX].map(|byte| (room.to_owned(), NodeId::from_bytes([byte; 32])));
        let keys: Vec<_> = self.disconnected.range(first..=last).take(MAX_AWAITED + 1).collect();
        if keys.len() > MAX_AWAITED {
            return (None, ROOM_RETURN_TIMEOUT);
        }

        let recovery = self.recovery_left(now);
        let deadline =
            keys.iter().filter_map(|key| self.deadlines.get(key)).fold(now + recovery, Instant::max);
        let nodes = recovery.is_zero().then(|| keys.iter().map(|(_, node)| *node).collect());
        (nodes, deadline - now)
    }

    fn expire(&mut self, now: Instant) {
        while let Some(key) = self.deadlines.pop_due(now) {
            self.disconnected.remove(&key);
        }
    }
}
