//! Keeps the shared state equal to that of the neighbors.

use std::time::Duration;

use bytes::Bytes;
use meetpoint::NodeId;
use meetpoint_cluster_machine::{Change, Digest, WriteError};

use super::{CHANGES, Gossip, GossipMessage};
use crate::access::MESSAGES;
use crate::messages::{Messenger, Priority};

/// Bytes of changes in one message.
const MAX_CHANGES_LEN: usize = 256 << 10;
/// How long a new member waits for one neighbor's state while no data arrives, and how many
/// neighbors it asks.
const SYNCHRONIZE_TIMEOUT: Duration = Duration::from_millis(2_500);
const MAX_SYNCHRONIZE_ATTEMPTS: usize = 3;

impl Gossip {
    /// Waits until a neighbor has sent its state. The oldest ones are asked first, because the
    /// others may be starting too.
    pub(crate) async fn synchronize(&self, messenger: &Messenger) {
        let mut neighbors: Vec<NodeId> = self.neighbours.lock().iter().copied().collect();
        neighbors.retain(|id| !messenger.is_gone(id));
        neighbors.sort_by_cached_key(|id| {
            messenger.members().lock().member(id).map(|member| member.profile.started_unix_ms)
        });

        let mut has_timed_out = false;
        for neighbor in neighbors.iter().take(MAX_SYNCHRONIZE_ATTEMPTS) {
            if *self.is_synchronized.borrow() {
                return;
            }

            let fetch = self.fetch(messenger, *neighbor);
            let is_alive = || !messenger.is_gone(neighbor);
            has_timed_out |= messenger.while_data_flows(SYNCHRONIZE_TIMEOUT, fetch, is_alive).await.is_none();
        }

        if has_timed_out && !*self.is_synchronized.borrow() {
            tracing::warn!("the shared state has not arrived yet; continuing without it");
        }
    }

    /// Returns `false` if the neighbor is unreachable, or the access rules exclude the shared state.
    async fn fetch(&self, messenger: &Messenger, neighbor: NodeId) -> bool {
        let shared = messenger.connections().get(messenger, neighbor, Priority::Normal).await;
        if !shared.is_ok_and(|shared| shared.connection.may(MESSAGES) && shared.connection.peer_may(MESSAGES))
        {
            return false;
        }

        let digest = self.state.lock().digest();
        self.send(messenger, neighbor, &GossipMessage::Digest { digest, is_answer: false }, None);
        self.is_synchronized.subscribe().wait_for(|is_synchronized| *is_synchronized).await.is_ok()
    }

    /// Compares the shared state with a neighbour's. Sends nothing if this member's state is empty.
    pub(super) fn compare(&self, messenger: &Messenger, neighbor: NodeId) {
        let state = self.state.lock();
        if state.is_empty() {
            return;
        }

        let sum = state.digest().sum();
        drop(state);
        self.send(messenger, neighbor, &GossipMessage::Compare(sum), None);
    }

    pub(super) fn on_compare(&self, messenger: &Messenger, from: NodeId, sum: u64) {
        let digest = self.state.lock().digest();
        if digest.sum() != sum {
            self.send(messenger, from, &GossipMessage::Digest { digest, is_answer: false }, None);
        }
    }

    /// A response follows the neighbor's changes on the same stream, so they have all arrived.
    pub(super) fn on_digest(&self, messenger: &Messenger, from: NodeId, digest: &Digest, is_response: bool) {
        let state = self.state.lock();
        let differing = state.differing(digest);
        let own = state.digest();
        drop(state);

        self.send_changes(messenger, from, differing);
        if is_response {
            self.is_synchronized.send_replace(true);
        } else {
            self.send(messenger, from, &GossipMessage::Digest { digest: own, is_answer: true }, None);
        }
    }

    pub(super) fn changed(&self, change: Change) {
        if self.state.lock().merge(&change) {
            let _ = self.changes.lock().send((change.key, change.value));
        }
    }

    pub(super) async fn write(
        &self,
        messenger: &Messenger,
        key: &str,
        value: Option<Bytes>,
    ) -> Result<(), WriteError> {
        let change = self.state.lock().write(self.clock.unix_ms(), key, value.clone())?;
        let _ = self.changes.lock().send((key.to_owned(), value));

        self.publish(messenger, CHANGES, postcard::to_vec(&change).unwrap_or_default().into()).await;
        Ok(())
    }

    /// Uses as many messages as the changes need.
    fn send_changes(&self, messenger: &Messenger, to: NodeId, changes: Vec<Change>) {
        let mut part = Vec::new();
        let mut len = 0;

        for change in changes {
            len += change.key.len() + change.value.as_ref().map_or(0, Bytes::len);
            part.push(change);
            if len >= MAX_CHANGES_LEN {
                self.send(messenger, to, &GossipMessage::Changes(std::mem::take(&mut part)), None);
                len = 0;
            }
        }
        if !part.is_empty() {
            self.send(messenger, to, &GossipMessage::Changes(part), None);
        }
    }
}
