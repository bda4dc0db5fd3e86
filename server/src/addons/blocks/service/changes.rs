//! The feed of block changes for subscribers.
//!
//! While a cluster has no subscriber, a report costs one extra lookup. Otherwise the ids of changed blocks are collected, and once a
//! second each block is read and published. So a block that changes constantly is published once a second, and the last message shows
//! its current state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_directory::RawBatch;
use meetpoint_proto::ClusterName;
use meetpoint_proto::directory::{Accepted, BlockId, Metadata, Update};
use parking_lot::Mutex;
use tokio::sync::broadcast;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Blocks, BlocksError};
use crate::util::clock::UnixMs;

/// How often the collected changes are published.
const COLLECT_INTERVAL: Duration = Duration::from_secs(1);
/// Blocks with changed metadata per interval. Beyond that, subscribers get [`BlockChange::Missed`].
const MAX_CHANGED_BLOCKS: usize = 2_048;
/// Blocks whose uses are counted per interval. Uses of further blocks are ignored.
const MAX_USED_BLOCKS: usize = 4_096;
/// Temperatures that are read per interval, for the blocks with the most uses.
const MAX_TEMPERATURE_READS: usize = 256;
/// Changes queued for a subscriber. Beyond that it misses the oldest ones, and is notified of the gap.
const MAX_WAITING_CHANGES: usize = 1_024;
/// The lowest temperature that is published. Above it, each doubling is published.
const MIN_NOTABLE_TEMPERATURE: f64 = 8.0;

/// A change of a cluster's blocks.
#[derive(Debug, PartialEq)]
pub(crate) enum BlockChange {
    /// The metadata of a block, as it is now.
    Metadata(BlockId, Metadata),
    /// A block's temperature has passed 8, 16, 32 and so on.
    Temperature(BlockId, f64),
    /// More blocks have changed than were published.
    Missed,
}

/// Collects block changes for each cluster that has a subscriber.
#[derive(Default)]
pub(super) struct ChangeFeed(Mutex<BTreeMap<ClusterName, ClusterFeed>>);

struct ClusterFeed {
    listeners: broadcast::Sender<Arc<BlockChange>>,
    collected: Collected,
}

/// The changes that were reported in the current interval.
#[derive(Default)]
struct Collected {
    changed: BTreeSet<BlockId>,
    used: BTreeMap<BlockId, f64>,
    is_missed: bool,
}

impl ChangeFeed {
    fn listen(&self, cluster: &ClusterName) -> broadcast::Receiver<Arc<BlockChange>> {
        let new = || ClusterFeed {
            listeners: broadcast::Sender::new(MAX_WAITING_CHANGES),
            collected: Collected::default(),
        };
        self.0.lock().entry(cluster.clone()).or_insert_with(new).listeners.subscribe()
    }

    /// Parses a batch's updates if the cluster has a subscriber. The directory rejects invalid ones anyway.
    pub(super) fn read(&self, cluster: &ClusterName, batch: &RawBatch) -> Option<Vec<Option<Update>>> {
        self.0.lock().contains_key(cluster).then_some(())?;
        Some(batch.updates.iter().map(|update| serde_json::from_str(update.get()).ok()).collect())
    }

    /// Collects the accepted updates of a batch.
    pub(super) fn note(&self, cluster: &ClusterName, updates: Vec<Option<Update>>, accepted: &Accepted) {
        let mut clusters = self.0.lock();
        let Some(followed) = clusters.get_mut(cluster).filter(|_| !accepted.repeated) else { return };
        let rejected: BTreeSet<usize> = accepted.rejected.iter().map(|rejected| rejected.index).collect();
        let counting = updates.into_iter().enumerate().filter(|(index, _)| !rejected.contains(index));
        counting.filter_map(|(_, update)| update).for_each(|update| followed.collected.add(update));
    }

    /// Takes the collected changes, and forgets clusters without subscribers.
    fn take(&self) -> Vec<(ClusterName, broadcast::Sender<Arc<BlockChange>>, Collected)> {
        let mut clusters = self.0.lock();
        clusters.retain(|_, followed| followed.listeners.receiver_count() > 0);
        let all = clusters.iter_mut().map(|(name, followed)| {
            (name.clone(), followed.listeners.clone(), std::mem::take(&mut followed.collected))
        });
        all.collect()
    }
}

impl Collected {
    fn add(&mut self, update: Update) {
        match update {
            Update::Location { .. } => {}
            Update::Metadata { block_id, .. } => {
                if self.changed.len() < MAX_CHANGED_BLOCKS {
                    self.changed.insert(block_id);
                } else {
                    self.is_missed |= !self.changed.contains(&block_id);
                }
            }
            Update::Temperature { block_id, data } => {
                if let Some(uses) = self.used.get_mut(&block_id) {
                    *uses += data.amount;
                } else if self.used.len() < MAX_USED_BLOCKS {
                    self.used.insert(block_id, data.amount);
                }
            }
        }
    }

    /// The blocks with the most uses.
    fn most_used(&mut self) -> Vec<(BlockId, f64)> {
        let mut used: Vec<_> = std::mem::take(&mut self.used).into_iter().collect();
        used.sort_by(|a, b| b.1.total_cmp(&a.1));
        used.truncate(MAX_TEMPERATURE_READS);
        used
    }
}

/// Whether the latest uses have raised a temperature past [`MIN_NOTABLE_TEMPERATURE`] or one of its doublings.
fn is_notable(temperature: f64, uses: f64) -> bool {
    let doublings = |temperature: f64| (temperature / MIN_NOTABLE_TEMPERATURE).log2().floor();
    temperature >= MIN_NOTABLE_TEMPERATURE
        && doublings(temperature) > doublings((temperature - uses).max(MIN_NOTABLE_TEMPERATURE / 2.0))
}

impl Blocks {
    /// Subscribes to the future changes of a cluster's blocks.
    pub(crate) fn listen(&self, cluster: &ClusterName) -> broadcast::Receiver<Arc<BlockChange>> {
        self.changes.listen(cluster)
    }

    /// Publishes the collected changes once per interval, until `stop`.
    pub(crate) async fn publish_changes(self: Arc<Self>, stop: CancellationToken) {
        let mut tick = interval(COLLECT_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(tick.tick()).await.is_some() {
            for (cluster, listeners, collected) in self.changes.take() {
                if let Err(error) = self.tell(&cluster, &listeners, collected).await {
                    warn!(%error, %cluster, "failed to send block changes to subscribers");
                    // The last subscriber may be gone.
                    let _ = listeners.send(Arc::new(BlockChange::Missed));
                }
            }
        }
    }

    async fn tell(
        &self,
        cluster: &ClusterName,
        listeners: &broadcast::Sender<Arc<BlockChange>>,
        mut collected: Collected,
    ) -> Result<(), BlocksError> {
        let now = UnixMs::now().unsigned();
        // The last subscriber may be gone.
        let say = |news| drop(listeners.send(Arc::new(news)));
        for (id, uses) in collected.most_used() {
            let block = self.directory.block(cluster, &id, now).await?;
            let temperature = block.map_or(0.0, |block| block.temperature);
            if is_notable(temperature, uses) {
                say(BlockChange::Temperature(id, temperature));
            }
        }
        for id in collected.changed {
            let block = self.directory.block(cluster, &id, now).await?;
            if let Some(metadata) = block.and_then(|block| block.metadata) {
                say(BlockChange::Metadata(id, metadata));
            }
        }
        if collected.is_missed {
            say(BlockChange::Missed);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temperature_is_notable_each_time_it_has_doubled() {
        for (before, uses, is_told) in [
            (0.0, 7.9, false),
            (0.0, 8.0, true),
            (7.0, 1.0, true),
            (8.0, 7.0, false),
            (8.0, 8.0, true),
            (15.0, 2.0, true),
            (16.0, 1.0, false),
            (0.0, 1e9, true),
        ] {
            assert_eq!(is_notable(before + uses, uses), is_told, "{before} and {uses}");
        }
    }

    #[test]
    fn collected_changes_are_bounded() {
        let mut collected = Collected::default();
        let update = |text: String| serde_json::from_str::<Update>(&text).unwrap();
        for number in 0..MAX_USED_BLOCKS + 10 {
            collected.add(update(format!(
                r#"{{"type":"TEMPERATURE","blockId":"{number}","data":{{"amount":{}}}}}"#,
                number + 1
            )));
            collected.add(update(format!(
                r#"{{"type":"METADATA","blockId":"{}","data":{{}}}}"#,
                number % MAX_CHANGED_BLOCKS
            )));
        }
        assert_eq!((collected.used.len(), collected.changed.len()), (MAX_USED_BLOCKS, MAX_CHANGED_BLOCKS));
        assert!(!collected.is_missed, "each change is told");
        collected.add(update(r#"{"type":"METADATA","blockId":"one more","data":{}}"#.to_owned()));
        assert!(collected.is_missed);
        let most = collected.most_used();
        assert_eq!((most.len(), most[0].1), (MAX_TEMPERATURE_READS, MAX_USED_BLOCKS as f64));
    }
}
