//! The leading server's side: before its registry commits, a majority has to have the change.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use futures_util::future::BoxFuture;
use nix::sys::statvfs::statvfs;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tracing::warn;

use super::machine::Handover;
use super::types::{Change, Raft};
use crate::data_dir::files::ENCLOSED_FILES;
use crate::store::image::Image;
use crate::store::{Agreed, Replicas, StoreError};

/// The consensus ends for good if its log can't be written, so changes are refused before the disk is full.
const MIN_FREE_BYTES: u64 = 64 << 20;

/// How long a majority may need.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// Proposes the transactions of the leading server to the others, and waits for a majority.
pub(super) struct Proposer {
    raft: Raft,
    handover: Handover,
    data: PathBuf,
    last: AtomicU64,
    /// The shared files as they were last read.
    seen: Mutex<Vec<Option<Stamp>>>,
    /// A change was not agreed upon in time. That may happen later, so the registry here can't go on from where it is.
    has_failed: watch::Sender<bool>,
    /// Changes are refused for want of space.
    is_full: Notify,
}

type Stamp = (u64, u64, Option<SystemTime>);

impl Proposer {
    pub(super) fn new(raft: Raft, handover: Handover, data: PathBuf) -> io::Result<Self> {
        // Another server, or this one before it was restarted, has other numbers.
        let last = AtomicU64::new(getrandom::u64().map_err(super::log::failed)?);
        Ok(Self {
            raft,
            handover,
            data,
            last,
            seen: Mutex::default(),
            has_failed: watch::Sender::new(false),
            is_full: Notify::new(),
        })
    }

    /// This server begins to lead.
    pub(super) fn begin(&self) {
        self.seen.lock().clear();
        self.has_failed.send_replace(false);
    }

    /// Waits until it can lead no longer.
    pub(super) async fn failed(&self) {
        let mut failed = self.has_failed.subscribe();
        // The sender is here.
        let _ = failed.wait_for(|has_failed| *has_failed).await;
    }

    /// Waits until a change was refused for want of space.
    pub(super) async fn full(&self) {
        self.is_full.notified().await;
    }

    fn stamp(&self, name: &str) -> Option<Stamp> {
        let meta = std::fs::metadata(self.data.join(name)).ok()?;
        Some((meta.ino(), meta.len(), meta.modified().ok()))
    }

    fn has_room(&self) -> bool {
        // If the free space can't be determined, assume that there is enough.
        statvfs(&self.data).map_or(true, |disk| {
            disk.blocks_available().saturating_mul(disk.fragment_size()) >= MIN_FREE_BYTES
        })
    }
}

impl Replicas for Proposer {
    fn changed_files(&self) -> Vec<(&'static str, Vec<u8>)> {
        let now: Vec<Option<Stamp>> = ENCLOSED_FILES.iter().map(|name| self.stamp(name)).collect();
        let mut seen = self.seen.lock();
        let changed = ENCLOSED_FILES.into_iter().enumerate().filter(|(at, _)| seen.get(*at) != now.get(*at));
        let read = |(_, name): (usize, &'static str)| Some((name, std::fs::read(self.data.join(name)).ok()?));
        let files = changed.filter_map(read).collect();
        *seen = now;
        files
    }

    fn agree(&self, image: Image) -> BoxFuture<'_, Result<Agreed, StoreError>> {
        Box::pin(async move {
            // The change would be made on a registry that lacks the one before, which may still be agreed upon.
            if *self.has_failed.borrow() {
                return Err(StoreError::NotLeading);
            }
            if !self.has_room() {
                self.seen.lock().clear();
                self.is_full.notify_one();
                return Err(StoreError::Full);
            }
            let proposal = self.last.fetch_add(1, Ordering::Relaxed);
            let agreed = self.handover.wait_for(proposal);
            let write = self.raft.client_write(Change { proposal, image: Arc::new(image) });
            tokio::select! {
                biased;
                Ok(agreed) = agreed => return Ok(agreed),
                outcome = write => {
                    if let Err(error) = outcome {
                        warn!(%error, "the other servers did not take a change");
                    }
                }
                () = sleep(AGREEMENT_TIMEOUT) => warn!("too few other servers answer: this one stops leading"),
            }
            self.handover.forget();
            self.has_failed.send_replace(true);
            Err(StoreError::NotLeading)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use meetpoint_proto::ClusterSecret;

    use super::super::channel::Key;
    use super::super::log::Log;
    use super::super::machine::Machine;
    use super::super::peer::Network;
    use super::super::types::{Address, until};
    use super::super::{RAFT_FOLDER, RAFT_LOG};
    use super::*;

    /// The one that has failed may still be agreed upon, and the next one would be made without it: no server could go on with both.
    #[tokio::test]
    async fn no_change_follows_one_that_has_failed() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(dir.path().join(RAFT_FOLDER)).expect("a directory");
        let log = Log::open(&dir.path().join(RAFT_FOLDER).join(RAFT_LOG)).await.expect("a log");
        let machine = Machine::new(log.clone(), dir.path());
        let key = Key::new(&ClusterSecret::from_phrase("a phrase of all servers")).expect("a key");
        let network = Network::new(
            crate::unverified_tls::unverified_connector().expect("TLS"),
            key,
            log.memory.clone(),
            &[],
        );
        let config = super::super::consensus().expect("a configuration");
        let raft = Raft::new(1, config, network, log, machine.clone()).await.expect("a server");
        let proposer = Proposer::new(raft.clone(), machine.handover.clone(), dir.path().to_path_buf());
        let proposer = proposer.expect("the leading side");
        let agree = async || proposer.agree(Image::new()).await;
        assert!(agree().await.is_err(), "nobody leads");

        raft.initialize(BTreeMap::from([(1, Address::default())])).await.expect("it founds a service");
        until(&raft, None, |now| now.current_leader == Some(1)).await.expect("it leads");
        assert!(matches!(agree().await, Err(StoreError::NotLeading)), "it does not know its registry");
        proposer.begin();
        agree().await.expect("it begins to lead").committed.send(true).expect("it is applied");
        raft.shutdown().await.expect("a clean end");
    }
}
