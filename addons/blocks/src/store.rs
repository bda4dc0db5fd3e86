//! The store's files: opening them, and the state that the writer and the readers share.

use std::path::Path;
use std::sync::Arc;

use fjall::compaction::Leveled;
use fjall::config::FilterPolicy;
use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use meetpoint_raft_types::StoreState;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use serde::{Deserialize, Serialize};

use crate::Settings;
use crate::error::DirectoryError;
use crate::keys;
use crate::names::{Cluster, Names, Node};
use crate::read_latency::ReadLatency;
use crate::rules::MAX_DISORDER_MS;
use crate::under_replicated;
use crate::values::Reader;
use crate::versions::Versions;

/// Updates stop while the disk has less free space. The engine needs space to merge its files, and after a failed write it
/// accepts nothing until it is opened again.
pub(crate) const MIN_FREE_BYTES: u64 = 256 << 20;
/// Sweeps free space, so they continue down to this lower limit. So does a server that follows the leader.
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Space {
    Blocks,
    Index,
    Lists,
}

/// The open database with its three keyspaces, and the state kept in memory beside it.
pub(crate) struct Store {
    pub(crate) settings: Settings,
    pub(crate) db: Database,
    blocks: Keyspace,
    index: Keyspace,
    lists: Keyspace,
    names: RwLock<Names>,
    pub(crate) read_latency: ReadLatency,
}

impl Store {
    /// Whether an earlier release left an incomplete copy, which is inconsistent.
    pub(crate) fn is_partial_copy(&self) -> Result<bool, DirectoryError> {
        Ok(self.lists.get(keys::COPY)?.is_some_and(|mark| *mark != [1_u8]))
    }

    /// `None` before the first commit. Stores to which a node has reported rank first, and then by the time of their last commit.
    pub(crate) fn state(&self) -> Result<Option<StoreState>, DirectoryError> {
        if !self.lists.contains_key(keys::NOW)? {
            return Ok(None);
        }
        let position = self.lists.get(keys::POSITION)?.map(|position| position.to_vec()).unwrap_or_default();
        // A leader's store is never behind its copies, although its last batch may have an earlier time.
        let advantage_ms = if self.lists.contains_key(keys::COPY)? { 0 } else { MAX_DISORDER_MS };
        let has_reports = self.names().next_number > 0;
        let rank = vec![u64::from(has_reports), self.time(keys::NOW)? + advantage_ms];
        Ok(Some(StoreState { position, rank }))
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
        let store = Self { settings, db, blocks, index, lists, names, read_latency: ReadLatency::default() };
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
        time.map_or(Ok(0), |time| Reader(&time).time().ok_or(DirectoryError::Unreadable("timestamp")))
    }
}

/// Fails if the disk of a folder, which need not exist yet, has less free space than `needed`.
pub(crate) fn check_free_space(folder: &Path, needed: u64) -> Result<(), DirectoryError> {
    let free = fs4::available_space(folder).or_else(|_| fs4::available_space(folder.with_file_name(".")))?;
    if free >= needed {
        return Ok(());
    }
    Err(DirectoryError::Full { folder: folder.to_owned(), free_mib: free >> 20, needed_mib: needed >> 20 })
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
        names.next_number = Reader(&next).u32().ok_or(DirectoryError::Unreadable("ID counter"))?;
    }
    names.versions = Versions::read(lists.get(keys::VERSIONS)?.as_deref())?;
    Ok(names)
}
