//! Counts the gossip that each neighbor has not confirmed yet.
//!
//! A neighbor confirms an announcement only when it has the announced message. Until then, the
//! message stays available and counts in full, just as if it had been sent.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use meetpoint::NodeId;
use meetpoint_cluster_machine::{MessageId, Published};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// A publisher waits while even its fastest neighbor is this far behind.
const WINDOW_BYTES: usize = 4 << 20;
/// A neighbor that is further behind is notified of new messages instead of receiving them.
const MAX_BEHIND_BYTES: usize = 16 << 20;
/// The limit that includes those notifications, and the responses to the neighbor's requests.
const MAX_BACKLOG_BYTES: usize = 64 << 20;
/// The memory that an entry uses in addition to its payload.
const OVERHEAD_BYTES: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Backlogs {
    all: Mutex<HashMap<NodeId, Backlog>>,
    /// Notified when a backlog has shrunk, or the neighbors have changed.
    pub(super) changed: Notify,
}

#[derive(Debug, Default)]
struct Backlog {
    bytes: usize,
    announced: HashMap<MessageId, Published>,
}

impl Backlogs {
    /// Returns whether a publisher may continue.
    pub(super) fn has_space(&self, neighbors: &BTreeSet<NodeId>) -> bool {
        neighbors.is_empty() || neighbors.iter().any(|neighbor| self.bytes(*neighbor) < WINDOW_BYTES)
    }

    pub(super) fn is_too_far_behind(&self, neighbor: NodeId) -> bool {
        self.bytes(neighbor) >= MAX_BEHIND_BYTES
    }

    /// Returns a message that was announced to a neighbor, unless it has confirmed it.
    pub(super) fn announced(&self, neighbor: NodeId, id: MessageId) -> Option<Published> {
        self.all.lock().get(&neighbor)?.announced.get(&id).cloned()
    }

    /// Adds `len` bytes to a backlog, together with the message that they announce. Returns `None`
    /// if the backlog is full.
    pub(super) fn charge(
        self: &Arc<Self>,
        neighbor: NodeId,
        len: usize,
        announced: Option<Published>,
    ) -> Option<Charge> {
        let mut all = self.all.lock();
        let backlog = all.entry(neighbor).or_default();
        if backlog.bytes >= MAX_BACKLOG_BYTES {
            return None;
        }

        let bytes = OVERHEAD_BYTES + len + announced.as_ref().map_or(0, |message| message.payload.len());
        let id = announced.as_ref().map(|message| message.id);
        backlog.bytes += bytes;
        if backlog.bytes >= MAX_BACKLOG_BYTES {
            tracing::warn!(
                member = %neighbor,
                "a member is too slow for the published messages, and cannot even be notified of those \
                 that it misses; publish less, or check its connection"
            );
        }
        backlog.announced.extend(id.zip(announced));

        Some(Charge { backlogs: Arc::clone(self), neighbor, bytes, announced: id })
    }

    fn bytes(&self, neighbor: NodeId) -> usize {
        self.all.lock().get(&neighbor).map_or(0, |backlog| backlog.bytes)
    }
}

/// An entry in a backlog. Dropping it removes the entry.
#[derive(Debug)]
pub(in crate::messages) struct Charge {
    backlogs: Arc<Backlogs>,
    neighbor: NodeId,
    bytes: usize,
    announced: Option<MessageId>,
}

impl Drop for Charge {
    fn drop(&mut self) {
        let mut all = self.backlogs.all.lock();
        let Some(backlog) = all.get_mut(&self.neighbor) else { return };

        backlog.bytes -= self.bytes;
        if let Some(id) = self.announced {
            backlog.announced.remove(&id);
        }
        if backlog.bytes == 0 {
            all.remove(&self.neighbor);
        }

        self.backlogs.changed.notify_waiters();
    }
}
