//! Updates that nobody waits for: a node's class, when it was last seen, ephemeral nodes that have left.
//!
//! These updates come in bursts: ten thousand when a server stops. So they are collected while the writer is busy, one note per node,
//! and several hundred are written by one statement. A note may be written before a use case that was queued earlier. That is harmless:
//! joins are not notes, and the broker's task notes nothing about a node whose join is under way.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_proto::{ClusterName, Evidence, NetworkClass, NodeId};
use parking_lot::Mutex;
use tracing::warn;

use super::Service;
use crate::clock::UnixMs;
use crate::store::clusters::ClusterId;
use crate::store::nodes::{self, Note};
use crate::store::{Store, StoreError};

/// Nodes with a note that is not written yet: more than can be connected at once.
const MAX_NOTES: usize = 65_536;
/// Notes in one statement: some 64 KiB.
const NOTES_PER_STATEMENT: usize = 256;

/// Updates of nodes that are written later, many at a time.
#[derive(Debug, Clone, Default)]
pub(super) struct WriteBehind(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    notes: BTreeMap<(ClusterId, NodeId), Note>,
    /// Whether a job is queued that will write the notes.
    is_queued: bool,
}

impl WriteBehind {
    fn add(&self, store: &Store, cluster: ClusterId, id: NodeId, change: impl FnOnce(&mut Note)) {
        let mut waiting = self.0.lock();
        if waiting.notes.len() >= MAX_NOTES && !waiting.notes.contains_key(&(cluster, id)) {
            return warn!(node = %id, "the registry does not keep up; a note about a node was dropped");
        }
        change(waiting.notes.entry((cluster, id)).or_default());
        if !waiting.is_queued {
            waiting.is_queued = self.queue(store);
        }
    }

    /// Queues the job that writes the notes. Returns false if the writer's queue is full; the next note tries again.
    fn queue(&self, store: &Store) -> bool {
        let waiting = Arc::clone(&self.0);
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
    /// Notes a node's class.
    pub(crate) fn note_class(
        &self,
        now: UnixMs,
        cluster: &ClusterName,
        id: NodeId,
        verdict: (NetworkClass, Evidence, Option<SocketAddr>),
    ) {
        self.note_node(cluster, id, |note| {
            note.seen_ms = Some(now.0);
            note.verdict = Some(verdict);
        });
    }

    /// Notes that a node was there until now.
    pub(crate) fn note_seen(&self, now: UnixMs, cluster: &ClusterName, id: NodeId) {
        self.note_node(cluster, id, |note| note.seen_ms = Some(now.0));
    }

    /// Forgets a node if it is an ephemeral one.
    pub(crate) fn forget(&self, cluster: &ClusterName, id: NodeId) {
        self.note_node(cluster, id, |note| note.is_gone = true);
    }

    fn note_node(&self, cluster: &ClusterName, id: NodeId, change: impl FnOnce(&mut Note)) {
        if let Ok(cluster) = self.cluster(cluster.as_str()) {
            self.write_behind.add(&self.store, cluster.id, id, change);
        }
    }
}
