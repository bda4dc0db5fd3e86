//! Notifies a node's long-lived connections when its registration becomes invalid.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Service, ServiceError};
use crate::store::clusters::ClusterId;
use crate::store::nodes::{self, Machine};
use crate::util::clock::UnixMs;

/// The delay before a registry that could not be read is asked again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The tasks that wait for a change of a node's registration, so that a change wakes only those of its node.
#[derive(Default)]
pub(super) struct Watchers(Mutex<HashMap<NodeId, Weak<Notify>>>);

impl Watchers {
    fn of(&self, node: NodeId) -> Arc<Notify> {
        let mut all = self.0.lock();
        if let Some(known) = all.get(&node).and_then(Weak::upgrade) {
            return known;
        }
        if all.len() == all.capacity() {
            all.retain(|_, watcher| watcher.strong_count() > 0);
        }
        let new = Arc::default();
        all.insert(node, Arc::downgrade(&new));
        new
    }

    /// Wakes the watchers of a node, or those of all nodes.
    pub(super) fn wake(&self, node: Option<NodeId>) {
        let all = self.0.lock();
        let wake =
            |watcher: &Weak<Notify>| watcher.upgrade().iter().for_each(|watcher| watcher.notify_waiters());
        match node {
            Some(node) => all.get(&node).into_iter().for_each(wake),
            None => all.values().for_each(wake),
        }
    }
}

impl Service {
    /// A node that is registered, whose session and pass have not ended, and whose owner is not locked out.
    pub(crate) async fn machine(
        &self,
        cluster: ClusterId,
        id: NodeId,
    ) -> Result<Option<Machine>, ServiceError> {
        Ok(self.machine_until(cluster, id).await?.map(|(machine, _)| machine))
    }

    /// Like [`Self::machine`], with the time that is left of the node's pass.
    async fn machine_until(
        &self,
        cluster: ClusterId,
        id: NodeId,
    ) -> Result<Option<(Machine, Duration)>, ServiceError> {
        let now = UnixMs::now();
        let left = match self.attestation_in_force(now, cluster, &id).await {
            Ok(attestation) => {
                Duration::from_secs(attestation.until_unix_s().saturating_sub(now.unsigned() / 1000))
            }
            Err(ServiceError::LockedOut | ServiceError::PassExpired { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        let row = self.store.timed(nodes::find(self.store.reads(), cluster, &id)).await?;
        let row = row.filter(|row| row.session_expires_ms.is_some());
        Ok(row.map(|row| (Machine { cluster, id, name: row.name, token: row.token }, left)))
    }

    /// A node that may open connections by its key.
    pub(crate) async fn registered(&self, cluster: &str, id: NodeId) -> Result<Machine, ServiceError> {
        self.machine(self.cluster(cluster)?.id, id).await?.ok_or(ServiceError::UnknownNode)
    }

    /// Resolves when the node is removed, forgotten, renamed or locked out, or its session or pass ends.
    pub(crate) async fn registration_ended(&self, node: &Machine) {
        let changes = self.cache.watchers.of(node.id);
        loop {
            // Created before the registry is read, so that no change is missed.
            let changed = changes.notified();
            match self.machine_until(node.cluster, node.id).await {
                Ok(Some((now, left))) if now.name == node.name => {
                    tokio::time::timeout(left, changed).await.unwrap_or_default();
                }
                Ok(_) => return,
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }
}
