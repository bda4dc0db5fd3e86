//! Tracks the members that may still return to their rooms after an outage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::ROOM_RETURN_TIMEOUT;
use meetpoint_proto::{NodeId, Timers};

/// The capacity of each table.
const MAX_RECORDS: usize = 100_000;
/// A longer list of awaited members is omitted, so that a receipt stays below 16 KiB.
const MAX_AWAITED: usize = 256;
/// A node requests all of its rooms together, so the others follow the first within this time.
const SETTLE_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct RoomReturns {
    /// When this broker began to serve the cluster.
    started_at: Option<Instant>,
    /// When each node counts as having restored its rooms. Only filled right after the start.
    restored_at: BTreeMap<NodeId, Instant>,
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

    /// Records a request to enter a room. `is_final` is false if the node may repeat it.
    pub(crate) fn note_request(&mut self, now: Instant, node: NodeId, is_final: bool) {
        if self.recovery_left(now).is_zero() {
            self.restored_at.clear();
        } else if self.restored_at.len() < MAX_RECORDS {
            let at = self.restored_at.entry(node).or_insert(now + SETTLE_TIME);
            if !is_final && now < *at {
                *at = now + ROOM_RETURN_TIMEOUT;
            }
        }
    }

    pub(crate) fn is_restored(&self, now: Instant, node: &NodeId) -> bool {
        self.restored_at.get(node).is_some_and(|at| *at <= now)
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
