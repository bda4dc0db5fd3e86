//! The consensus as the leader's store uses it: a transaction is committed only after a majority has stored its changeset.

use std::path::PathBuf;

use futures_util::future::BoxFuture;
use meetpoint_io::file::Stamp;
use meetpoint_raft::{Agreed, Changeset, NotLeading, Proposer};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::config::data_dir::files::ENCLOSED_FILES;
use crate::store::{Replicas, StoreError};

/// The consensus ends for good if its log can't be written, so changes are refused before the disk is full.
const MIN_FREE_BYTES: u64 = 64 << 20;

/// Proposes the leader's transactions, together with the shared files that have changed, while the disk has room.
pub(super) struct RaftReplicas {
    proposer: Proposer,
    data: PathBuf,
    /// The stamps of the shared files when they were last read.
    stamps: Mutex<Vec<Option<Stamp>>>,
    /// Notified when a change is refused for lack of disk space.
    is_full: Notify,
}

impl RaftReplicas {
    pub(super) fn new(proposer: Proposer, data: PathBuf) -> Self {
        Self { proposer, data, stamps: Mutex::default(), is_full: Notify::new() }
    }

    /// To be called when this server begins to lead.
    pub(super) fn begin(&self) {
        self.stamps.lock().clear();
        self.proposer.begin();
    }

    /// Waits until a proposal has failed, after which this server can't lead any longer.
    pub(super) async fn failed(&self) {
        self.proposer.failed().await;
    }

    /// Waits until a change was refused for lack of disk space.
    pub(super) async fn full(&self) {
        self.is_full.notified().await;
    }

    fn has_room(&self) -> bool {
        // If the free space can't be determined, assume that there is enough.
        fs4::available_space(&self.data).map_or(true, |free| free >= MIN_FREE_BYTES)
    }
}

impl Replicas for RaftReplicas {
    fn changed_files(&self) -> Vec<(&'static str, Vec<u8>)> {
        let now: Vec<Option<Stamp>> =
            ENCLOSED_FILES.iter().map(|name| Stamp::of(&self.data.join(name))).collect();
        let mut stamps = self.stamps.lock();
        let changed =
            ENCLOSED_FILES.into_iter().enumerate().filter(|(at, _)| stamps.get(*at) != now.get(*at));
        let read = |(_, name): (usize, &'static str)| Some((name, std::fs::read(self.data.join(name)).ok()?));
        let files = changed.filter_map(read).collect();
        *stamps = now;
        files
    }

    fn agree(&self, changeset: Changeset) -> BoxFuture<'_, Result<Agreed, StoreError>> {
        Box::pin(async move {
            if self.proposer.has_failed() {
                return Err(StoreError::NotLeading);
            }
            if !self.has_room() {
                self.stamps.lock().clear();
                self.is_full.notify_one();
                return Err(StoreError::Full);
            }
            self.proposer.agree(changeset).await.map_err(|NotLeading| StoreError::NotLeading)
        })
    }
}
