//! The files: opening them, and what writer and readers share.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use fjall::compaction::Leveled;
use fjall::config::FilterPolicy;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::Settings;
use crate::error::DirectoryError;
use crate::followers::Followers;
use crate::keys;
use crate::names::{Cluster, Names, Node};
use crate::read_latency::ReadLatency;
use crate::under_replicated;
use crate::values::Reader;
use crate::versions::Versions;

/// Updates stop while the disk has less room than this: the engine needs some to merge its files, and after a write that fails
/// it takes nothing until it is opened again.
pub(crate) const MIN_FREE_BYTES: u64 = 256 << 20;
/// Forgetting makes room, so it goes on for longer.
pub(crate) const MIN_FREE_BYTES_FOR_TIDY: u64 = 64 << 20;
/// Files of writes that are not merged yet. They are read when the store is opened.
const JOURNAL_BYTES: u64 = 256 << 20;
/// Writes in memory of each of the three keyspaces, until they go to a file of their own.
const MEMTABLE_BYTES: u64 = 32 << 20;
/// New files of a keyspace that are there before they are merged with the older ones. More of them cost a reader some more looks, and a writer
/// less work.
const MAX_UNMERGED_FILES: u8 = 8;
const MAX_UNMERGED_INDEX_FILES: u8 = 12;
/// Threads that merge files. Of several, the first one keeps asking the others whether they have finished, which takes a core.
const MERGING_THREADS: usize = 1;

/// Where a key is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Space {
    Blocks,
    Index,
    Lists,
}

/// How much of a copy of another server's store is there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyState {
    Partial,
    Whole,
}

pub(crate) struct Store {
    pub(crate) settings: Settings,
    pub(crate) db: Database,
    blocks: Keyspace,
    index: Keyspace,
    lists: Keyspace,
    names: RwLock<Names>,
    folder: PathBuf,
    pub(crate) followers: Followers,
    pub(crate) read_latency: ReadLatency,
}

impl Store {
    /// Opens the store for its own changes, at this time. What it has may be a copy of another server's.
    pub(crate) fn open_own(folder: &Path, settings: Settings, now_ms: u64) -> Result<Self, DirectoryError> {
        let store = Self::open(folder, settings.clone())?;
        match store.space(Space::Lists).get(keys::COPY)?.as_deref() {
            None => Ok(store),
            Some([state]) if *state == CopyState::Whole as u8 => store.take_over(now_ms),
            Some(_) => {
                // Half of a store contradicts itself. Nodes report again.
                drop(store);
                std::fs::remove_dir_all(folder).map_err(|error| DirectoryError::Io(Arc::new(error)))?;
                Self::open(folder, settings)
            }
        }
    }

    /// It has blocks, and is not the first part of a copy.
    pub(crate) fn is_whole(&self) -> Result<bool, DirectoryError> {
        let copied = self.space(Space::Lists).get(keys::COPY)?;
        let is_part = copied.is_some_and(|state| *state != [CopyState::Whole as u8]);
        Ok(!is_part && !self.blocks.is_empty()?)
    }

    fn take_over(self, now_ms: u64) -> Result<Self, DirectoryError> {
        let versions = self.names().versions.take_over(now_ms);
        let mut batch = self.db.batch().durability(Some(PersistMode::SyncData));
        batch.insert(&self.lists, keys::VERSIONS, versions.encode());
        batch.remove(&self.lists, keys::COPY);
        batch.commit()?;
        self.names_mut().versions = versions;
        Ok(self)
    }

    pub(crate) fn open(folder: &Path, settings: Settings) -> Result<Self, DirectoryError> {
        let builder = Database::builder(folder)
            // The other quarter is for the records that the writer keeps.
            .cache_size(settings.cache_bytes / 4 * 3)
            .max_journaling_size(JOURNAL_BYTES)
            .worker_threads(MERGING_THREADS);
        let db = builder.open().map_err(|error| match error {
            fjall::Error::Locked => DirectoryError::InUse { folder: folder.to_owned() },
            error => error.into(),
        })?;
        let options = |unmerged| {
            let merging = Leveled::default().with_l0_threshold(unmerged);
            let options = KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES);
            options.compaction_strategy(Arc::new(merging))
        };
        let blocks = db.keyspace("blocks", || options(MAX_UNMERGED_FILES))?;
        // Its keys are only listed, and filters serve to look one up.
        let index = || options(MAX_UNMERGED_INDEX_FILES).filter_policy(FilterPolicy::disabled());
        let index = db.keyspace("index", index)?;
        let lists = db.keyspace("lists", || options(MAX_UNMERGED_FILES))?;
        let names = RwLock::new(read_names(&lists)?);
        let store = Self {
            settings,
            db,
            blocks,
            index,
            lists,
            names,
            folder: folder.to_owned(),
            followers: Followers::default(),
            read_latency: ReadLatency::default(),
        };
        under_replicated::rebuild_index(&store)?;
        Ok(store)
    }

    pub(crate) fn space(&self, space: Space) -> &Keyspace {
        match space {
            Space::Blocks => &self.blocks,
            Space::Index => &self.index,
            Space::Lists => &self.lists,
        }
    }

    // A panic while the names are locked leaves them as they were: they are changed by plain inserts.
    pub(crate) fn names(&self) -> RwLockReadGuard<'_, Names> {
        self.names.read()
    }

    pub(crate) fn names_mut(&self) -> RwLockWriteGuard<'_, Names> {
        self.names.write()
    }

    /// A time that the store keeps under a key: 0 if there is none.
    pub(crate) fn time(&self, key: &[u8]) -> Result<u64, DirectoryError> {
        let time = self.lists.get(key)?;
        time.map_or(Ok(0), |time| Reader(&time).time().ok_or(DirectoryError::Unreadable("time")))
    }

    /// # Errors
    /// If the disk has less room than writes need.
    pub(crate) fn check_free_space(&self, needed: u64) -> Result<(), DirectoryError> {
        let disk =
            rustix::fs::statvfs(&self.folder).map_err(|error| DirectoryError::Io(Arc::new(error.into())))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        if free >= needed {
            return Ok(());
        }
        let folder = self.folder.clone();
        Err(DirectoryError::Full { folder, free_mib: free >> 20, needed_mib: needed >> 20 })
    }
}

fn read_names(lists: &Keyspace) -> Result<Names, DirectoryError> {
    let mut names = Names::default();
    for entry in lists.prefix([keys::CLUSTER]) {
        let (key, value) = entry.into_inner()?;
        names.set_cluster(Cluster::decode(&key, &value).ok_or(DirectoryError::Unreadable("cluster"))?);
    }
    for entry in lists.prefix([keys::NODE]) {
        let (key, value) = entry.into_inner()?;
        names.set_node(Node::decode(&key, &value).ok_or(DirectoryError::Unreadable("node"))?);
    }
    if let Some(next) = lists.get(keys::NEXT_NUMBER)? {
        names.next_number = Reader(&next).u32().ok_or(DirectoryError::Unreadable("number"))?;
    }
    names.versions = Versions::read(lists.get(keys::VERSIONS)?.as_deref())?;
    Ok(names)
}
