//! Buffers node status updates and writes them to the registry in the background.
//!
//! These updates, called *notes* in the code, record a node's network class, the time it was last
//! seen, or the departure of an ephemeral node. Nothing waits for them to be written. They arrive
//! in bursts: a server shutdown, for example, can produce ten thousand at once. While the writer is
//! busy, updates are coalesced into one note per node and then written in batches of several
//! hundred per SQL statement.
//!
//! A note can overtake a regular write that was queued earlier. This is harmless, because joins are
//! never written as notes, and the broker task does not create notes for a node that is joining.
//!
//! When many nodes join at the same time, recording their network classes would cause many small
//! commits, so these notes are throttled after an initial burst. A note that records the end of a
//! session is never throttled. It also flushes all other pending notes, ensuring that they are
//! written before the node rejoins.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::{ClusterName, Evidence, NetworkClass, NodeId};
use parking_lot::Mutex;
use tokio_util::task::TaskTracker;
use tracing::warn;

use super::Service;
use crate::store::clusters::ClusterId;
use crate::store::nodes::{self, Note};
use crate::store::{Store, StoreError};
use crate::util::clock::UnixMs;

/// Nodes with a note that is not written yet: more than can be connected at once.
const MAX_NOTES: usize = 1 << 20;
/// Notes in one statement: some 64 KiB.
const NOTES_PER_STATEMENT: usize = 256;
/// Writes of paced notes that may follow each other at once.
const WRITE_BURST: u32 = 32;
/// The time between two writes of paced notes after the burst.
const WRITE_INTERVAL: Duration = Duration::from_millis(200);

/// Updates of nodes that are written later, many at a time.
#[derive(Debug, Clone)]
pub(super) struct WriteBehind {
    waiting: Arc<Mutex<Waiting>>,
    /// Owns the timer of paced notes.
    tasks: TaskTracker,
}

#[derive(Debug)]
struct Waiting {
    notes: BTreeMap<(ClusterId, NodeId), Note>,
    /// Whether a job is queued that will write the notes.
    is_queued: bool,
    /// Whether a timer runs that will queue such a job.
    is_timed: bool,
    writes: TokenBucket,
}

/// When a note is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Timing {
    AtOnce,
    Paced,
}

impl WriteBehind {
    pub(super) fn new(tasks: TaskTracker) -> Self {
        let writes = TokenBucket::new(WRITE_BURST, WRITE_INTERVAL);
        let waiting = Waiting { notes: BTreeMap::new(), is_queued: false, is_timed: false, writes };
        Self { waiting: Arc::new(Mutex::new(waiting)), tasks }
    }

    fn add(&self, store: &Store, node: (ClusterId, NodeId), timing: Timing, change: impl FnOnce(&mut Note)) {
        let mut waiting = self.waiting.lock();
        if waiting.notes.len() >= MAX_NOTES && !waiting.notes.contains_key(&node) {
            return warn!(node = %node.1, "registry write queue is full; dropping node status update");
        }
        change(waiting.notes.entry(node).or_default());
        if waiting.is_queued || (waiting.is_timed && timing == Timing::Paced) {
            return;
        }
        let delay = match timing {
            Timing::AtOnce => Duration::ZERO,
            Timing::Paced => waiting.writes.delay(Instant::now()),
        };
        if delay.is_zero() {
            waiting.is_queued = self.queue(store);
        } else {
            waiting.is_timed = true;
            self.tasks.spawn(self.clone().queue_after(delay, store.clone()));
        }
    }

    async fn queue_after(self, delay: Duration, store: Store) {
        tokio::time::sleep(delay).await;
        let mut waiting = self.waiting.lock();
        waiting.is_timed = false;
        if !waiting.is_queued && !waiting.notes.is_empty() {
            waiting.is_queued = self.queue(&store);
        }
    }

    /// Queues the job that writes the notes. Returns false if the writer's queue is full; the next note tries again.
    fn queue(&self, store: &Store) -> bool {
        let waiting = Arc::clone(&self.waiting);
        store.post::<(), StoreError, _>(move |tx| {
            Box::pin(async move {
                let notes = {
                    let mut waiting = waiting.lock();
                    waiting.is_queued = false;
                    std::mem::take(&mut waiting.notes)
                };
                let notes: Vec<_> = notes.into_iter().collect();
                for of_cluster in notes.chunk_by(|((a, _), _), ((b, _), _)| a == b) {
                    for some in of_cluster.chunks(NOTES_PER_STATEMENT) {
                        nodes::note(tx, some[0].0.0, some).await?;
                    }
                }
                Ok(())
            })
        })
    }
}

impl Service {
    /// Notes a node's class. That changes no row if the registry has the same, from the join or from before a resumption.
    pub(crate) fn note_class(
        &self,
        cluster: &ClusterName,
        id: NodeId,
        verdict: (NetworkClass, Evidence, Option<SocketAddr>),
    ) {
        self.note_node(cluster, id, Timing::Paced, |note| note.verdict = Some(verdict));
    }

    /// Notes that a node was there until now.
    pub(crate) fn note_seen(&self, now: UnixMs, cluster: &ClusterName, id: NodeId) {
        self.note_node(cluster, id, Timing::AtOnce, |note| note.seen_ms = Some(now.0));
    }

    /// Records that an ephemeral node has resumed without a join. Otherwise it would be removed as a leftover
    /// of an earlier run.
    pub(super) fn note_resumed(&self, now: UnixMs, cluster: &ClusterName, id: NodeId) {
        self.note_node(cluster, id, Timing::Paced, |note| note.seen_ms = Some(now.0));
    }

    /// Forgets a node if it is an ephemeral one.
    pub(crate) fn forget(&self, cluster: &ClusterName, id: NodeId) {
        self.note_node(cluster, id, Timing::AtOnce, |note| note.is_gone = true);
    }

    /// Waits until a node that is to be forgotten is gone. Its join could else enter a group that is queued already, and be undone.
    pub(super) async fn finish_forgetting(&self, cluster: ClusterId, id: NodeId) -> Result<(), StoreError> {
        let is_waiting =
            self.write_behind.waiting.lock().notes.get(&(cluster, id)).is_some_and(|note| note.is_gone);
        if is_waiting { self.store.write(|_| Box::pin(async { Ok(()) })).await } else { Ok(()) }
    }

    fn note_node(&self, cluster: &ClusterName, id: NodeId, timing: Timing, change: impl FnOnce(&mut Note)) {
        if let Ok(cluster) = self.cluster(cluster.as_str()) {
            self.write_behind.add(&self.store, (cluster.id, id), timing, change);
        }
    }
}
