//! One server's copy of all logs: a SQLite database with the applied state, the newest batches, and at most one proposed batch.
//!
//! * `apply`: the rules of a batch's commands. They use `log`, `groups`, `mailboxes`, `sweep` and `writers`, and decide the same on every
//!   server.
//! * `read`: queries. `copy`: the whole state, for another server or a backup. `disk`: the free space.
//!
//! Everything here blocks.

pub(crate) mod apply;
pub(crate) mod copy;
pub(crate) mod disk;
mod groups;
mod log;
mod mailboxes;
pub(crate) mod read;
mod sql;
pub(crate) mod sweep;
mod writers;

use std::path::{Path, PathBuf};

use meetpoint_io::file::{Mode, create_private_folder, sync_folder};
use rusqlite::{Connection, OpenFlags};
use serde::{Deserialize, Serialize};

use crate::batch::{Batch, Epoch, Position, encode};
use crate::error::{Error, Result};
use apply::Applied;
use disk::Disk;
pub(crate) use log::LogKey;
use sql::{Sql as _, decoded};

/// The database's file in the folder of the logs.
pub(crate) const FILE: &str = "logs.db";
/// The version of `schema.sql`, in SQLite's `user_version`.
const FORMAT: u32 = 1;
const SCHEMA: &str = include_str!("store/schema.sql");
/// The writer's settings. No write depends on the system's temporary folder, which may be full.
const PRAGMAS: &str = "PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL; PRAGMA fullfsync = ON; PRAGMA cache_size = -8192;
                       PRAGMA temp_store = MEMORY";
/// The size at which the write-ahead log is checkpointed. After a long transaction it is cut back to twice that.
const WAL_BYTES: u64 = 16 << 20;
/// SQLite's default.
const PAGE_BYTES: u64 = 4_096;
/// More than there are statements.
const CACHED_STATEMENTS: usize = 96;
/// The bytes that each batch counts in the journal besides its body, which limits the number of small ones.
const BATCH_OVERHEAD: u64 = 1_024;
/// The free pages that the file keeps for new entries. Further ones go back to the file system.
const KEPT_FREE_PAGES: u64 = 1_024;
/// The most pages that go back after one update: more than a sweep deletes.
const MAX_RELEASED_PAGES: u64 = 8_192;

/// A server's part in the replication.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    /// The server takes nothing from leaders of earlier epochs.
    pub(crate) promised: Epoch,
    /// The newest batch in the state. It is chosen, like all before it.
    pub(crate) applied: Position,
    /// The time of that batch, in milliseconds since 1970.
    pub(crate) applied_at_ms: u64,
    /// The epoch in which the batch after `applied` was accepted, if there is one.
    pub(crate) accepted: Option<Epoch>,
    journal_bytes: u64,
}

/// What a leader sends to bring a server forward.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Update {
    /// A chosen position that the server has applied or accepted.
    pub(crate) prev: Position,
    /// The chosen batches after `prev`.
    pub(crate) chosen: Vec<Batch>,
    /// The proposal for the position after those.
    pub(crate) proposal: Option<Batch>,
}

impl Update {
    /// The position that a server has applied after this update.
    pub(crate) fn end(&self) -> Position {
        self.chosen.last().map_or(self.prev, Batch::position)
    }
}

/// The connection that writes.
pub(crate) struct Store {
    db: Connection,
    folder: PathBuf,
    standing: Standing,
    /// The proposed batch, which the journal has too.
    proposal: Option<Batch>,
}

impl Store {
    /// Opens the database, and creates it with its folder if it is missing.
    pub(crate) fn open(folder: &Path) -> Result<Self> {
        let path = folder.join(FILE);
        if !path.exists() {
            create_private_folder(folder).map_err(Error::Folder)?;
            Mode::Private.create_new(&path).map_err(Error::Folder)?;
            folder.ancestors().take(2).try_for_each(sync_folder).map_err(Error::Folder)?;
        }
        let db = Connection::open(path)?;
        db.set_prepared_statement_cache_capacity(CACHED_STATEMENTS);
        db.execute_batch(PRAGMAS)?;
        let wal_bytes = Disk::of(folder).limit(WAL_BYTES);
        db.pragma_update(None, "wal_autocheckpoint", wal_bytes / PAGE_BYTES)?;
        db.pragma_update(None, "journal_size_limit", 2 * wal_bytes)?;
        match db.value::<u32>("PRAGMA user_version", ())? {
            Some(0) => create_tables(&db)?,
            Some(FORMAT) => {}
            _ => return Err(Error::Format),
        }
        let standing = standing(&db)?;
        let proposal = batch(&db, standing.applied.number + 1)?;
        Ok(Self { db, folder: folder.to_owned(), standing, proposal })
    }

    pub(crate) fn standing(&self) -> Standing {
        self.standing
    }

    pub(crate) fn proposal(&self) -> Option<&Batch> {
        self.proposal.as_ref()
    }

    /// Promises on stable storage to take nothing of an earlier epoch.
    pub(crate) fn promise(&mut self, epoch: Epoch) -> Result<()> {
        self.check_epoch(epoch)?;
        if epoch > self.standing.promised {
            self.write(true, |_, standing| {
                standing.promised = epoch;
                Ok(())
            })?;
        }
        Ok(())
    }

    fn check_epoch(&self, epoch: Epoch) -> Result<()> {
        if epoch < self.standing.promised { Err(Error::Superseded(self.standing.promised)) } else { Ok(()) }
    }

    /// Applies the chosen batches of an update, and stores its proposal. Only a proposal has to reach stable storage: what is chosen is
    /// there already, on a majority. The journal keeps `journal_limit` bytes, or less on a small disk.
    pub(crate) fn update(&mut self, epoch: Epoch, update: Update, journal_limit: u64) -> Result<Applied> {
        self.check_epoch(epoch)?;
        let Update { prev, chosen, proposal } = update;
        let accepted = self.proposal.clone().filter(|batch| batch.position() == prev);
        if accepted.is_none() && prev != self.standing.applied {
            return Err(Error::Gap);
        }
        let mut applied = Applied::default();
        if accepted.is_none() && chosen.is_empty() && proposal.is_none() {
            return Ok(applied);
        }
        let disk = Disk::of(&self.folder);
        if disk.is_exhausted() && chosen.iter().chain(&proposal).any(|batch| batch.has_payloads) {
            return Err(Error::NoRoom);
        }
        self.write(proposal.is_some(), |db, standing| {
            if let Some(batch) = &accepted {
                apply_chosen(db, standing, batch, &mut applied)?;
            }
            for batch in &chosen {
                add_to_journal(db, standing, batch)?;
                apply_chosen(db, standing, batch, &mut applied)?;
            }
            if let Some(batch) = &proposal {
                add_to_journal(db, standing, batch)?;
            }
            standing.accepted = proposal.as_ref().map(|_| epoch);
            shorten_journal(db, standing, disk.limit(journal_limit))
        })?;
        self.proposal = proposal;
        // The update holds even if this fails, and the next one tries again.
        let _ = release_free_pages(&self.db, disk);
        Ok(applied)
    }

    /// Runs one transaction, which also stores the standing.
    fn write(
        &mut self,
        is_durable: bool,
        work: impl FnOnce(&Connection, &mut Standing) -> Result<()>,
    ) -> Result<()> {
        self.begin(is_durable)?;
        let mut standing = self.standing;
        let written = work(&self.db, &mut standing).and_then(|()| self.commit(standing));
        written.inspect_err(|_| self.roll_back())
    }

    fn begin(&self, is_durable: bool) -> Result<()> {
        self.roll_back();
        self.db.execute_batch(if is_durable {
            "PRAGMA synchronous = FULL"
        } else {
            "PRAGMA synchronous = NORMAL"
        })?;
        self.db.run("BEGIN IMMEDIATE", ()).map(drop)
    }

    fn commit(&mut self, standing: Standing) -> Result<()> {
        self.db.run("REPLACE INTO standing VALUES (1, ?)", (encode(&standing),))?;
        self.db.run("COMMIT", ())?;
        self.standing = standing;
        Ok(())
    }

    /// Ends a transaction that has failed, or whose copy has broken off.
    fn roll_back(&self) {
        if !self.db.is_autocommit() {
            // If this fails too, so does the next `BEGIN`.
            let _ = self.db.execute_batch("ROLLBACK");
        }
    }
}

/// Opens a connection that only reads, to a database that a [`Store`] has open.
pub(crate) fn open_reader(folder: &Path) -> Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let db = Connection::open_with_flags(folder.join(FILE), flags)?;
    db.set_prepared_statement_cache_capacity(CACHED_STATEMENTS);
    Ok(db)
}

/// A database without logs, in memory.
pub(crate) fn empty() -> Result<Connection> {
    let db = Connection::open_in_memory()?;
    create_tables(&db)?;
    Ok(db)
}

fn create_tables(db: &Connection) -> Result<()> {
    Ok(db.execute_batch(&format!("BEGIN; {SCHEMA} PRAGMA user_version = {FORMAT}; COMMIT"))?)
}

fn standing(db: &Connection) -> Result<Standing> {
    Ok(db.row("SELECT standing FROM standing", (), |row| decoded(row, 0))?.unwrap_or_default())
}

fn batch(db: &Connection, number: u64) -> Result<Option<Batch>> {
    db.row("SELECT batch FROM journal WHERE number = ?", (number,), |row| decoded(row, 0))
}

/// The chosen batches after `from`, up to the number `until` and about `max_bytes`. `None` if the journal does not reach back to `from`, or
/// if `from` is not in this server's history.
pub(crate) fn chosen_since(
    db: &Connection,
    from: Position,
    until: u64,
    max_bytes: usize,
) -> Result<Option<Vec<Batch>>> {
    let applied = standing(db)?.applied;
    let (mut batches, mut bytes, mut prev) = (Vec::new(), 0, from);
    while prev != applied && bytes < max_bytes {
        let next = batch(db, prev.number + 1)?.filter(|next| next.prev == prev);
        let Some(next) = next else { return Ok(None) };
        if prev.number >= until {
            break;
        }
        (prev, bytes) = (next.position(), bytes + next.body.len() + BATCH_OVERHEAD as usize);
        batches.push(next);
    }
    Ok(Some(batches))
}

/// Stores the batch after the applied one, in place of an earlier proposal.
fn add_to_journal(db: &Connection, standing: &mut Standing, batch: &Batch) -> Result<()> {
    if batch.prev != standing.applied {
        return Err(Error::Gap);
    }
    let (number, encoded) = (batch.position().number, encode(batch));
    remove_from_journal(db, standing, number)?;
    standing.journal_bytes += encoded.len() as u64 + BATCH_OVERHEAD;
    db.run("INSERT INTO journal VALUES (?, ?)", (number, encoded)).map(drop)
}

fn remove_from_journal(db: &Connection, standing: &mut Standing, number: u64) -> Result<()> {
    if let Some(len) = db.value::<u64>("SELECT length(batch) FROM journal WHERE number = ?", (number,))? {
        db.run("DELETE FROM journal WHERE number = ?", (number,))?;
        standing.journal_bytes -= len + BATCH_OVERHEAD;
    }
    Ok(())
}

fn shorten_journal(db: &Connection, standing: &mut Standing, limit: u64) -> Result<()> {
    while standing.journal_bytes > limit
        && let Some(oldest) = db.value(
            "SELECT number FROM journal WHERE number <= ? ORDER BY number LIMIT 1",
            (standing.applied.number,),
        )?
    {
        remove_from_journal(db, standing, oldest)?;
    }
    Ok(())
}

fn apply_chosen(
    db: &Connection,
    standing: &mut Standing,
    batch: &Batch,
    applied: &mut Applied,
) -> Result<()> {
    standing.applied_at_ms = apply::batch(db, batch, applied)?;
    standing.applied = batch.position();
    Ok(())
}

/// Gives free pages back to the file system. The pages that move pass through the write-ahead log, so each transaction takes only a few.
fn release_free_pages(db: &Connection, disk: Disk) -> Result<()> {
    let kept = if disk.has_room() { KEPT_FREE_PAGES } else { 0 };
    let step = (disk.limit(WAL_BYTES) / PAGE_BYTES / 4).max(1);
    for _ in 0..MAX_RELEASED_PAGES / step {
        if db.value::<u64>("PRAGMA freelist_count", ())? <= Some(kept) {
            break;
        }
        db.rows(&format!("PRAGMA incremental_vacuum({step})"), (), |_| Ok(()))?;
    }
    if !disk.has_room() {
        // The file shrinks only at a checkpoint.
        db.execute_batch("PRAGMA wal_checkpoint(PASSIVE)")?;
    }
    Ok(())
}
