//! The Raft log, this server's vote and other persistent state, in SQLite: `raft/log.db` in the data directory.
//!
//! An entry is synced to disk before it is acknowledged. Entries that a snapshot covers are removed. Writes that belong together are one
//! transaction, because a server may be killed at any moment. The table `notes` holds all state other than entries, by name.

mod queue;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, VoteOf};
use openraft::{EntryPayload, OptionalSend, RaftTypeConfig};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous};
use sqlx::{ConnectOptions as _, SqliteConnection, SqlitePool};

use crate::codec::{failed, from_bytes, to_bytes};
use crate::confirmations::Confirmations;
use crate::history::History;
use crate::types::{Confirmed, LogId, Types, size};
use crate::{ABANDONED, HAD, ID, REJOIN_AT};
use queue::{Queue, Write};

/// The size of the pool: the replication to each other server reads, and the consensus writes.
const MAX_SQLITE_CONNECTIONS: u32 = 8;
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
const VOTE: &str = "vote";
const PURGED: &str = "purged";
const CONFIRMED: &str = "confirmed";

/// The number of entries that are also kept in memory: each is read for every other server, and again to be applied.
const MAX_CACHED_ENTRIES: usize = 64;
const MAX_CACHED_BYTES: usize = 4 << 20;
/// A request to another server ends with the entry that reaches this many bytes.
const REQUEST_BYTES: usize = 1 << 20;
/// The number of changes of the leader that the [`History`] has.
const MAX_BOUNDARIES: u32 = 256;
/// The file is rewritten if it has more free pages, as after a server has caught up for long: 256 MiB.
const MAX_FREE_PAGES: i64 = 65_536;

/// The log of changes and votes. Clones are the same log.
#[derive(Clone)]
pub(crate) struct Log {
    pool: SqlitePool,
    queue: Queue,
    /// The newest entries, without gaps.
    recent: Arc<Mutex<BTreeMap<u64, EntryOf<Types>>>>,
    /// The confirmations of other servers. They are stored together with entries, which costs no sync of its own.
    pub(crate) confirmations: Confirmations,
}

/// A row of the table `notes`: a name and its serialised value.
pub(crate) type Note = (&'static str, Vec<u8>);

impl Log {
    pub(crate) async fn open(path: &Path) -> io::Result<Self> {
        let options = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            .synchronous(SqliteSynchronous::Full)
            // On macOS, a plain sync leaves the data in the disk's cache.
            .pragma("fullfsync", "ON")
            // The system's temporary folder may be full.
            .pragma("temp_store", "MEMORY")
            .row_buffer_size(4)
            .busy_timeout(BUSY_TIMEOUT)
            .disable_statement_logging();
        // A connection to a file needs no test, which would cost each entry a round trip to the connection's thread.
        let pool =
            SqlitePoolOptions::new().max_connections(MAX_SQLITE_CONNECTIONS).test_before_acquire(false);
        let pool = pool.connect_with(options).await;
        let log = Self {
            pool: pool.map_err(failed)?,
            queue: Queue::default(),
            recent: Arc::default(),
            confirmations: Confirmations::default(),
        };
        for sql in [
            "CREATE TABLE IF NOT EXISTS entries (place INTEGER PRIMARY KEY, entry BLOB NOT NULL) STRICT",
            "CREATE TABLE IF NOT EXISTS boundaries (place INTEGER PRIMARY KEY, ids BLOB NOT NULL) STRICT",
            "CREATE TABLE IF NOT EXISTS notes (name TEXT PRIMARY KEY, value BLOB NOT NULL) STRICT, WITHOUT ROWID",
        ] {
            sqlx::query(sql).execute(&log.pool).await.map_err(failed)?;
        }
        // Earlier versions noted what is purged, and removed it in a second step, before which they may have been killed.
        if let Some(purged) = log.note::<LogId>(PURGED).await? {
            log.remove("DELETE FROM entries WHERE place <= ?", purged.index).await?;
        }
        log.confirmations.load(log.note(CONFIRMED).await?.unwrap_or_default(), log.newest().await?);
        Ok(log)
    }

    /// Reads the note with this name.
    pub(crate) async fn note<T: DeserializeOwned>(&self, name: &str) -> io::Result<Option<T>> {
        self.raw_note(name).await?.map(|value| from_bytes(&value)).transpose()
    }

    async fn raw_note(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        let value = sqlx::query_scalar("SELECT value FROM notes WHERE name = ?").bind(name);
        value.fetch_optional(&self.pool).await.map_err(failed)
    }

    pub(crate) async fn set_note<T: Serialize>(&self, name: &'static str, value: &T) -> io::Result<()> {
        self.set_notes(&[(name, to_bytes(value)?)]).await
    }

    /// Writes several notes atomically.
    pub(crate) async fn set_notes(&self, notes: &[Note]) -> io::Result<()> {
        let mut tx = self.pool.begin_with("BEGIN IMMEDIATE").await.map_err(failed)?;
        for note in notes {
            set(&mut tx, note).await?;
        }
        tx.commit().await.map_err(failed)
    }

    /// Stores the confirmations of other servers that came after the last entry.
    pub(crate) async fn store_confirmed(&self) -> io::Result<()> {
        match self.confirmations.take_unstored() {
            Some(confirmed) => {
                let stored = self.set_note(CONFIRMED, &confirmed).await;
                stored.inspect_err(|_| self.confirmations.keep_unstored())
            }
            None => Ok(()),
        }
    }

    /// The newest entry that this log has on disk, or had.
    pub(crate) async fn newest(&self) -> io::Result<Option<LogId>> {
        if let Some((_, cached)) = self.recent.lock().last_key_value() {
            return Ok(Some(cached.log_id));
        }
        Ok(self.last().await?.or(self.note(PURGED).await?))
    }

    /// Restarts the log after this id, with these notes.
    pub(crate) async fn begin_at(&self, place: LogId, notes: Vec<Note>) -> io::Result<()> {
        self.clear((PURGED, to_bytes(&place)?), notes).await
    }

    /// Empties the log, except for these notes. The server then votes as if it had the entry `had`.
    pub(crate) async fn forget(&self, had: Option<LogId>, notes: Vec<Note>) -> io::Result<()> {
        self.clear((HAD, to_bytes(&Confirmed { leader: None, last: had })?), notes).await
    }

    /// As [`begin_anew`](Self::begin_anew), but keeps the server's id, its vote and the abandoned
    /// servers, unless `notes` replaces them.
    async fn clear(&self, first: Note, notes: Vec<Note>) -> io::Result<()> {
        let mut all = vec![first];
        for name in [ID, VOTE, ABANDONED] {
            all.extend(self.raw_note(name).await?.map(|value| (name, value)));
        }
        all.extend(notes);
        self.begin_anew(&all).await
    }

    /// What this server had confirmed, if it has ever lacked that.
    pub(crate) async fn had(&self) -> io::Result<Confirmed> {
        Ok(self.note(HAD).await?.unwrap_or_default())
    }

    /// Whether this server has given up its registry, and still lacks entries of the one that replaces it.
    pub(crate) async fn is_rejoining(&self) -> io::Result<bool> {
        let needed = self.note::<Option<LogId>>(REJOIN_AT).await?.flatten();
        Ok(self.newest().await? < needed)
    }

    pub(crate) async fn close(&self) {
        self.pool.close().await;
    }

    /// The log's part of the history, for the comparison at this entry.
    pub(crate) async fn history(&self, at: LogId) -> io::Result<History> {
        let query =
            sqlx::query_scalar("SELECT ids FROM boundaries ORDER BY place DESC LIMIT ?").bind(MAX_BOUNDARIES);
        let boundaries: Vec<Vec<u8>> = query.fetch_all(&self.pool).await.map_err(failed)?;
        let boundaries = boundaries.iter().map(|ids| from_bytes(ids)).collect::<io::Result<_>>()?;
        let proposal = self.entry(at).await?.map(|entry| match entry.payload {
            EntryPayload::Normal(change) => change.proposal,
            _ => 0,
        });
        Ok(History { boundaries, proposal, last: self.newest().await?, ..History::default() })
    }

    async fn entry(&self, id: LogId) -> io::Result<Option<EntryOf<Types>>> {
        Ok(self.read(id.index, id.index + 1, usize::MAX).await?.pop().filter(|entry| entry.log_id == id))
    }

    /// The entries from `first` to before `end`, up to the one that reaches `max_bytes`.
    async fn read(&self, first: u64, end: u64, max_bytes: usize) -> io::Result<Vec<EntryOf<Types>>> {
        let mut bytes = 0;
        let mut fits = |entry: &EntryOf<Types>| {
            bytes += size(entry);
            bytes - size(entry) < max_bytes
        };
        {
            let recent = self.recent.lock();
            if recent.first_key_value().is_some_and(|(oldest, _)| *oldest <= first) {
                return Ok(recent
                    .range(first..end.max(first))
                    .map(|(_, entry)| entry.clone())
                    .take_while(fits)
                    .collect());
            }
        }
        let query = sqlx::query_scalar::<_, Vec<u8>>(
            "SELECT entry FROM entries WHERE place >= ? AND place < ? ORDER BY place",
        );
        let mut rows = query.bind(first.cast_signed()).bind(end.cast_signed()).fetch(&self.pool);
        let mut entries = Vec::new();
        while let Some(row) = rows.try_next().await.map_err(failed)?
            && let Some(entry) = Some(from_bytes(&row)?).filter(&mut fits)
        {
            entries.push(entry);
        }
        Ok(entries)
    }

    /// Replaces all entries and notes by these notes.
    pub(crate) async fn begin_anew(&self, notes: &[Note]) -> io::Result<()> {
        self.recent.lock().clear();
        let mut tx = self.pool.begin_with("BEGIN IMMEDIATE").await.map_err(failed)?;
        for sql in ["DELETE FROM entries", "DELETE FROM boundaries", "DELETE FROM notes"] {
            sqlx::query(sql).execute(&mut *tx).await.map_err(failed)?;
        }
        for note in notes {
            set(&mut tx, note).await?;
        }
        tx.commit().await.map_err(failed)
    }

    /// Adds entries and syncs them to disk.
    pub(crate) async fn store(&self, entries: Vec<EntryOf<Types>>) -> io::Result<()> {
        let mut last = self.newest().await?;
        let mut tx = self.pool.begin_with("BEGIN IMMEDIATE").await.map_err(failed)?;
        for entry in &entries {
            if let Some(before) =
                last.replace(entry.log_id).filter(|before| before.leader_id != entry.log_id.leader_id)
            {
                let insert = sqlx::query("REPLACE INTO boundaries VALUES (?, ?)")
                    .bind(entry.log_id.index.cast_signed());
                insert.bind(to_bytes(&(before, entry.log_id))?).execute(&mut *tx).await.map_err(failed)?;
            }
            sqlx::query("INSERT OR REPLACE INTO entries (place, entry) VALUES (?, ?)")
                .bind(entry.log_id().index.cast_signed())
                .bind(to_bytes(entry)?)
                .execute(&mut *tx)
                .await
                .map_err(failed)?;
        }
        if let Some(confirmed) = self.confirmations.take_unstored() {
            set(&mut tx, &(CONFIRMED, to_bytes(&confirmed)?)).await?;
        }
        tx.commit().await.map_err(failed)?;
        let mut recent = self.recent.lock();
        recent.extend(entries.into_iter().map(|entry| (entry.log_id().index, entry)));
        let mut bytes: usize = recent.values().map(size).sum();
        while (recent.len() > MAX_CACHED_ENTRIES || bytes > MAX_CACHED_BYTES)
            && let Some((_, oldest)) = recent.pop_first()
        {
            bytes -= size(&oldest);
        }
        Ok(())
    }

    /// Removes the entries that a snapshot covers.
    async fn remove_up_to(&self, upto: LogId) -> io::Result<()> {
        // If a snapshot replaces the log, its last boundaries may never have been committed.
        let kept = if self.entry(upto).await?.is_some() { MAX_BOUNDARIES } else { 0 };
        self.recent.lock().retain(|place, _| *place > upto.index);
        let mut tx = self.pool.begin_with("BEGIN IMMEDIATE").await.map_err(failed)?;
        let sql = "DELETE FROM boundaries
            WHERE place NOT IN (SELECT place FROM boundaries ORDER BY place DESC LIMIT ?)";
        sqlx::query(sql).bind(kept).execute(&mut *tx).await.map_err(failed)?;
        set(&mut tx, &(PURGED, to_bytes(&upto)?)).await?;
        let covered = sqlx::query("DELETE FROM entries WHERE place <= ?").bind(upto.index.cast_signed());
        covered.execute(&mut *tx).await.map_err(failed)?;
        let free: i64 =
            sqlx::query_scalar("PRAGMA freelist_count").fetch_one(&mut *tx).await.map_err(failed)?;
        let all: i64 = sqlx::query_scalar("PRAGMA page_count").fetch_one(&mut *tx).await.map_err(failed)?;
        tx.commit().await.map_err(failed)?;
        if free > MAX_FREE_PAGES && all - free < MAX_FREE_PAGES / 2 {
            // If this fails, the next purge tries again.
            let _ = sqlx::query("VACUUM").execute(&self.pool).await;
        }
        Ok(())
    }

    async fn last(&self) -> io::Result<Option<LogId>> {
        let entry: Option<Vec<u8>> =
            sqlx::query_scalar("SELECT entry FROM entries ORDER BY place DESC LIMIT 1")
                .fetch_optional(&self.pool)
                .await
                .map_err(failed)?;
        let entry: Option<EntryOf<Types>> = entry.map(|entry| from_bytes(&entry)).transpose()?;
        Ok(entry.map(|entry| entry.log_id()))
    }

    async fn remove(&self, sql: &'static str, place: u64) -> io::Result<()> {
        sqlx::query(sql).bind(place.cast_signed()).execute(&self.pool).await.map_err(failed)?;
        Ok(())
    }
}

async fn set(conn: &mut SqliteConnection, (name, value): &Note) -> io::Result<()> {
    let sql = "INSERT INTO notes (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value";
    sqlx::query(sql).bind(name).bind(value).execute(conn).await.map(drop).map_err(failed)
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<EntryOf<Types>>, io::Error> {
        let first = match range.start_bound() {
            Bound::Included(first) => *first,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => i64::MAX.unsigned_abs(),
        };
        self.queue.settled_before(end).await?;
        self.read(first, end, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, first: u64, end: u64) -> io::Result<Vec<EntryOf<Types>>> {
        let settled = self.queue.settled_before(end.min(first + 1)).await?;
        self.read(first, end.min(settled), REQUEST_BYTES).await
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<Types>>, io::Error> {
        self.note(VOTE).await
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        self.flush().await?;
        let last_purged_log_id: Option<LogId> = self.note(PURGED).await?;
        let last_log_id = self.newest().await?;
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<(), io::Error> {
        self.flush().await?;
        self.set_note(VOTE, vote).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = <Types as RaftTypeConfig>::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.enqueue(Write::Append(entries.into_iter().collect(), vec![callback])).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        self.flush().await?;
        let first = last.map_or(0, |last| last.index + 1);
        self.recent.lock().retain(|place, _| *place < first);

        let mut tx = self.pool.begin_with("BEGIN IMMEDIATE").await.map_err(failed)?;
        for sql in ["DELETE FROM boundaries WHERE place >= ?", "DELETE FROM entries WHERE place >= ?"] {
            sqlx::query(sql).bind(first.cast_signed()).execute(&mut *tx).await.map_err(failed)?;
        }
        tx.commit().await.map_err(failed)
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        self.enqueue(Write::Purge(upto)).await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use openraft::type_config::TypeConfigExt as _;
    use openraft::type_config::alias::LeaderIdOf;

    use super::*;

    /// Earlier versions noted what is purged before they removed it. A server that was killed in between never started again.
    #[tokio::test]
    async fn a_purge_that_was_interrupted_is_completed() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("log.db");
        let place = |index| LogId::new(LeaderIdOf::<Types> { term: 1, node_id: 1 }, index);
        for (purged, last) in [(2, 3), (5, 5)] {
            let log = Log::open(&path).await.expect("a log");
            log.store((1..=3).map(|index| EntryOf::<Types>::new_blank(place(index))).collect())
                .await
                .expect("entries");
            log.set_note(PURGED, &place(purged)).await.expect("a note");
            let state =
                Log::open(&path).await.expect("the same log").get_log_state().await.expect("its state");
            assert_eq!(
                (state.last_purged_log_id, state.last_log_id),
                (Some(place(purged)), Some(place(last)))
            );
        }
    }

    /// Another connection holds the write lock, which stalls the log as a slow disk does.
    #[tokio::test]
    async fn a_stalled_write_delays_its_acknowledgement_and_its_readers_only() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = Log::open(&dir.path().join("log.db")).await.expect("a log");
        let id = |index| LogId::new(LeaderIdOf::<Types> { term: 1, node_id: 1 }, index);
        let entry = |index| EntryOf::<Types>::new_blank(id(index));
        log.store(vec![entry(0), entry(1)]).await.expect("entries");

        let stall = log.pool.begin_with("BEGIN IMMEDIATE").await.expect("the lock");
        let (sender, mut flushed) = Types::oneshot();
        log.append([entry(2)], IOFlushed::noop()).await.expect("it does not wait");
        log.append([entry(3)], IOFlushed::signal(sender)).await.expect("it does not wait");
        assert_eq!(log.limited_get_log_entries(1, 4).await.expect("those on disk").len(), 1);
        assert!(log.limited_get_log_entries(2, 4).now_or_never().is_none());
        log.purge(id(0)).await.expect("it does not wait");
        assert!((&mut flushed).now_or_never().is_none());

        stall.rollback().await.expect("the lock is released");
        assert_eq!(log.try_get_log_entries(..).await.expect("all entries").len(), 3);
        flushed.await.expect("a callback").expect("the entry is on disk");
    }

    /// A trigger interrupts each removal after its first statement, as a crash could.
    #[tokio::test]
    async fn an_interrupted_removal_keeps_the_boundaries_of_its_entries() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut log = Log::open(&dir.path().join("log.db")).await.expect("a log");
        let id = |index| LogId::new(LeaderIdOf::<Types> { term: index, node_id: 1 }, index);
        log.store((1..=3).map(id).map(EntryOf::<Types>::new_blank).collect()).await.expect("entries");
        let sql = "CREATE TRIGGER crash BEFORE DELETE ON entries BEGIN SELECT RAISE(ABORT, 'crash'); END";
        sqlx::query(sql).execute(&log.pool).await.expect("a trigger");

        log.truncate_after(Some(id(1))).await.expect_err("the truncation is interrupted");
        log.remove_up_to(id(9)).await.expect_err("the purge is interrupted");

        assert_eq!(log.history(id(3)).await.expect("the history").boundaries.len(), 2);
    }

    #[tokio::test]
    async fn commits_flush_the_cache_of_the_disk() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(&dir.path().join("log.db")).await.expect("a log");
        let is_on: bool = sqlx::query_scalar("PRAGMA fullfsync").fetch_one(&log.pool).await.expect("a value");
        assert!(is_on);
    }
}
