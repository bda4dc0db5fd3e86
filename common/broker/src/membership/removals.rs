//! Notifies members when a node is removed from a cluster that has no access rules.
//!
//! The timing depends on the member:
//!
//! * Members that receive live directory updates are notified immediately, as are members that this
//!   broker has introduced to the removed node.
//! * Other members that have at least one peer are notified in batches. They need to know because
//!   they may have connected to the removed node before a failover, or may be introduced to it
//!   later by a peer.
//! * Members with no peers cannot reach any node without the server's help, so their notification
//!   is deferred until just before their first introduction.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::MAX_REVOCATIONS;
use meetpoint_proto::{ClusterName, NodeId};

use crate::Broker;
use crate::api::{ConnId, Output};
use crate::state::Timer;

const MEMBERS_PER_STEP: usize = 500;
const STEP_INTERVAL: Duration = Duration::from_millis(10);

impl Broker {
    /// Tells of a removal. `peers` are the members that were introduced to the node.
    pub(crate) fn spread_removal(
        &mut self,
        now: Instant,
        name: &ClusterName,
        node: NodeId,
        peers: Vec<ConnId>,
    ) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        let Some(frame) = cluster.revocation_frame(node) else { return };
        let first: BTreeSet<ConnId> = cluster.subscribers.iter().copied().chain(peers).collect();
        self.outputs
            .extend(first.into_iter().map(|conn| Output::SendFrame { conn, frame: Arc::clone(&frame) }));
        let removals = &mut cluster.removals;
        removals.recent.truncate(MAX_REVOCATIONS - 1);
        removals.recent.push_front((now, node));
        let Some(&next) = removals.with_peers.first() else { return };
        if removals.pending.is_empty() {
            self.timers.set(Timer::Removals(name.clone()), Some(now));
        } else if removals.pending.len() >= self.limits.revocations {
            removals.pending.pop_front();
        }
        removals.pending.push_back((node, next));
    }

    pub(crate) fn removals_due(&mut self, now: Instant, name: ClusterName) {
        let Some(cluster) = self.clusters.get_mut(&name) else { return };
        let Some((node, next)) = cluster.removals.pending.pop_front() else { return };
        if let Some(frame) = cluster.revocation_frame(node) {
            let mut members = cluster.removals.with_peers.range(next..).copied();
            let step = members.by_ref().take(MEMBERS_PER_STEP);
            self.outputs.extend(step.map(|conn| Output::SendFrame { conn, frame: Arc::clone(&frame) }));
            if let Some(next) = members.next() {
                cluster.removals.pending.push_front((node, next));
            }
        }
        if !cluster.removals.pending.is_empty() {
            self.timers.set(Timer::Removals(name), Some(now + STEP_INTERVAL));
        }
    }

    /// Tells a member of the removals since its welcome, and of all further ones.
    pub(crate) fn may_have_peers(&mut self, conn: ConnId) {
        // A peer's earlier departure must not follow its introduction.
        self.catch_up(conn, None);
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return };
        if cluster.subscribers.contains(&conn) || !cluster.removals.with_peers.insert(conn) {
            return;
        }
        let missed = cluster.removals.recent.iter().take_while(|(at, _)| presence.since <= *at);
        let frames: Vec<Arc<str>> = missed.filter_map(|(_, node)| cluster.revocation_frame(*node)).collect();
        self.outputs.extend(frames.into_iter().map(|frame| Output::SendFrame { conn, frame }));
    }
}
