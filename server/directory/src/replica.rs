//! The receiving side of replication: a copy of another server's store. [`followers`](crate::followers) is the sending side.
//!
//! The copy always equals the other store at some moment, because the differences that a comparison finds are written atomically.
//! Only if they do not fit in memory, for example the first time, are they written in parts; the copy is then unusable until the
//! last part is written.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use fjall::Snapshot;
use parking_lot::Mutex;

use crate::error::DirectoryError;
use crate::store::{CopyState, MIN_FREE_BYTES, Space, Store};
use crate::values::Reader;
use crate::writes::{self, Position, Write, decode_bytes, digest};
use crate::{Settings, blocking, keys};

/// Bytes of entries that are compared by one digest. If one of them differs, all are sent.
const RANGE_LEN: usize = 1 << 10;
/// The most ranges in one question: about 100 KB of digests.
const MAX_RANGES: usize = 4_096;
/// The most bytes of differences that are buffered until the comparison ends.
const MAX_FOUND_LEN: usize = 64 << 20;
/// A small cache suffices: a replica seldom reads the same data twice.
const CACHE_BYTES: u64 = 16 << 20;

/// A copy of another server's directory. Clones are handles to the same replica.
#[derive(Clone)]
pub struct Replica(Arc<Mutex<Option<ReplicaState>>>);

struct ReplicaState {
    store: Store,
    /// The store when the comparison began.
    snapshot: Snapshot,
    /// All entries before this position have been compared.
    position: Position,
    /// The encoded writes to apply when the comparison ends.
    found: Vec<u8>,
}

impl Replica {
    /// Opens the copy in a folder, which is created if it is missing.
    ///
    /// # Errors
    /// As [`Directory::open`](crate::Directory::open).
    pub async fn open(folder: &Path) -> Result<Self, DirectoryError> {
        let folder = folder.to_owned();
        blocking(move || {
            let store = Store::open(&folder, Settings { cache_bytes: CACHE_BYTES, ..Settings::default() })?;
            let (snapshot, position) = (store.db.snapshot(), Position::begin_of(0));
            let copying = ReplicaState { store, snapshot, position, found: Vec::new() };
            Ok(Self(Arc::new(Mutex::new(Some(copying)))))
        })
        .await
    }

    /// Closes the folder after the current operation has finished.
    ///
    /// # Errors
    /// None today.
    pub async fn close(&self) -> Result<(), DirectoryError> {
        let copying = Arc::clone(&self.0);
        blocking(move || {
            drop(copying.lock().take());
            Ok(())
        })
        .await
    }

    /// Whether the replica can replace the other store: it has blocks, and is not a partial copy.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn is_whole(&self) -> Result<bool, DirectoryError> {
        self.with(|copying| copying.store.is_whole()).await
    }

    /// Starts a full comparison with the other store.
    ///
    /// # Errors
    /// [`DirectoryError::Stopped`]
    pub async fn begin(&self) -> Result<(), DirectoryError> {
        self.with(|copying| {
            copying.snapshot = copying.store.db.snapshot();
            copying.position = Position::begin_of(0);
            copying.found.clear();
            Ok(())
        })
        .await
    }

    /// The next question for [`Comparison::answer`](crate::Comparison::answer). `None` if the comparison is complete.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn question(&self) -> Result<Option<Vec<u8>>, DirectoryError> {
        self.with(|copying| copying.question()).await
    }

    /// Applies the answer to the last question.
    ///
    /// # Errors
    /// If the store can't be read or written, or the answer is malformed.
    pub async fn answer(&self, answer: Vec<u8>) -> Result<(), DirectoryError> {
        self.with(move |copying| copying.answer(&answer)).await
    }

    /// Applies a commit of the other server. Call it only after the comparison is complete.
    ///
    /// # Errors
    /// If the store can't be written, or the writes are malformed.
    pub async fn commit(&self, writes: Vec<u8>) -> Result<(), DirectoryError> {
        self.with(move |copying| {
            copying.store.check_free_space(MIN_FREE_BYTES)?;
            copying.store.write(&writes)
        })
        .await
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut ReplicaState) -> Result<T, DirectoryError> + Send + 'static,
    ) -> Result<T, DirectoryError> {
        let copying = Arc::clone(&self.0);
        blocking(move || {
            let mut copying = copying.lock();
            work(copying.as_mut().ok_or(DirectoryError::Stopped)?)
        })
        .await
    }
}

impl ReplicaState {
    fn question(&self) -> Result<Option<Vec<u8>>, DirectoryError> {
        if self.position.is_end() {
            return Ok(None);
        }
        let (mut question, mut entries, mut ranges) = (Vec::new(), Vec::new(), 0);
        self.position.encode(&mut question);
        let mut end_range = |last: &Position, entries: &mut Vec<u8>| {
            last.encode(&mut question);
            question.extend(digest(entries));
            entries.clear();
        };
        let (space, end) = (Space::of(self.position.space)?, Position::begin_of(self.position.space + 1));
        for entry in self.store.entries(&self.snapshot, &self.position, &end)? {
            let (key, value) = entry?;
            Write { space, key: &key, value: Some(&value) }.encode(&mut entries);
            if entries.len() >= RANGE_LEN {
                end_range(&Position { space: self.position.space, key: key.to_vec() }, &mut entries);
                ranges += 1;
                if ranges == MAX_RANGES {
                    return Ok(Some(question));
                }
            }
        }
        end_range(&end, &mut entries);
        Ok(Some(question))
    }

    fn answer(&mut self, answer: &[u8]) -> Result<(), DirectoryError> {
        let mut answer = Reader(answer);
        let reached = Position::decode(&mut answer)?;
        while !answer.0.is_empty() {
            let (after, last) = (Position::decode(&mut answer)?, Position::decode(&mut answer)?);
            self.replace(&after, &last, decode_bytes(&mut answer)?)?;
        }
        self.position = reached;
        match self.position.is_end() {
            true => self.write_found(CopyState::Whole),
            false if self.found.len() >= MAX_FOUND_LEN => self.write_found(CopyState::Partial),
            false => Ok(()),
        }
    }

    /// Buffers the writes that make a range contain exactly these entries.
    fn replace(&mut self, after: &Position, last: &Position, entries: &[u8]) -> Result<(), DirectoryError> {
        let space = Space::of(after.space)?;
        let mut wanted = BTreeMap::new();
        for entry in writes::decode(entries) {
            let Write { key, value, .. } = entry?;
            wanted.insert(key, value);
        }
        for entry in self.store.entries(&self.snapshot, after, last)? {
            let (key, value) = entry?;
            match wanted.get(&*key) {
                Some(wanted_value) if *wanted_value == Some(&*value) => {
                    wanted.remove(&*key);
                }
                Some(_) => {}
                None => Write { space, key: &key, value: None }.encode(&mut self.found),
            }
        }
        wanted.iter().for_each(|(key, value)| Write { space, key, value: *value }.encode(&mut self.found));
        Ok(())
    }

    fn write_found(&mut self, now: CopyState) -> Result<(), DirectoryError> {
        self.store.check_free_space(MIN_FREE_BYTES)?;
        let state = [now as u8];
        let mark = Write { space: Space::Lists, key: keys::COPY, value: Some(&state) };
        mark.encode(&mut self.found);
        self.store.write(&self.found)?;
        self.found = Vec::new();
        Ok(())
    }
}
