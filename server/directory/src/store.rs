//! The store's files: opening them, and the state that the writer and the readers share.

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

/// Updates stop while the disk has less free space. The engine needs space to merge its files, and after a failed write it
/// accepts nothing until it is opened again.
pub(crate) const MIN_FREE_BYTES: u64 = 256 << 20;
/// Sweeps free space, so they continue down to this lower limit.
pub(crate) const MIN_FREE_BYTES_FOR_TIDY: u64 = 64 << 20;
/// Size limit of the journals, which hold the writes that are not merged yet and are replayed when the store is opened.
const JOURNAL_BYTES: u64 = 256 << 20;
/// Size of each of the three keyspaces' memtables before it is flushed to a file.
const MEMTABLE_BYTES: u64 = 32 << 20;
/// New files of a keyspace that accumulate before they are merged with older ones. More files cost readers more lookups, and save
/// the writer work.
const MAX_UNMERGED_FILES: u8 = 8;
const MAX_UNMERGED_INDEX_FILES: u8 = 12;
/// Threads that merge files. With several, the first one busy-polls the others, which takes a core.
const MERGING_THREADS: usize = 1;

/// The keyspace of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Space {
    Blocks,
    Index,
    Lists,
}

/// Whether the store is a copy of another server's, and whether that copy is complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyState {
    Partial,
    Whole,
}

/// The open database with its three keyspaces, and the state kept in memory beside it.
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
    /// Opens the store for this server's own writes. It takes over a copy of another server's store if the folder holds one.
    pub(crate) fn open_own(folder: &Path, settings: Settings, now_ms: u64) -> Result<Self, DirectoryError> {
        let store = Self::open(folder, settings.clone())?;
        match store.space(Space::Lists).get(keys::COPY)?.as_deref() {
            None => Ok(store),
            Some([state]) if *state == CopyState::Whole as u8 => store.take_over(now_ms),
            Some(_) => {
                // A partial copy is inconsistent, so it is discarded. The nodes will report again.
                drop(store);
                std::fs::remove_dir_all(folder).map_err(|error| DirectoryError::Io(Arc::new(error)))?;
                Self::open(folder, settings)
            }
        }
    }

    /// Whether the store has blocks and is not a partial copy.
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
        // The index is only scanned, and filters help only point lookups.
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
    /// If the disk has less free space than `needed`.
    pub(crate) fn check_free_space(&self, needed: u64) -> Result<(), DirectoryError> {
        let free = fs4::available_space(&self.folder).map_err(|error| DirectoryError::Io(Arc::new(error)))?;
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
