//! One server's copy of all logs: a SQLite database.
//!
//! * `apply`: the rules of a batch's commands. They use `log`, `groups`, `mailboxes`, `sweep` and `writers`, and decide the same on every
//!   server.
//! * `read`: queries. `copy`: the whole state, for another server or a backup. `disk`: the free space. `history`: restores.
//!
//! Everything here blocks.

pub(crate) mod apply;
pub(crate) mod copy;
pub(crate) mod disk;
mod groups;
mod history;
mod log;
mod mailboxes;
pub(crate) mod read;
mod sql;
pub(crate) mod sweep;
mod writers;

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use meetpoint_io::file::{Mode, create_private_folder, sync_folder};
use meetpoint_raft_types::StoreState;
use rusqlite::{Connection, OpenFlags, Transaction, TransactionBehavior};
use serde::{Deserialize, Serialize};

use crate::batch::{Batch, encode};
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
const WAL_BYTES: u64 = 4 << 20;
/// SQLite's default.
const PAGE_BYTES: u64 = 4_096;
/// More than there are statements.
const CACHED_STATEMENTS: usize = 96;
/// The free pages that the file keeps for new entries. Further ones go back to the file system.
const KEPT_FREE_PAGES: u64 = 1_024;
/// The most pages that go back after one update: more than a sweep deletes.
const MAX_RELEASED_PAGES: u64 = 8_192;

/// The newest applied batch. The layout is that of data format 16, whose epochs only order the copies of an upgrade.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Standing {
    _promised_epoch: u64,
    epoch: u64,
    /// Counts batches, from 1.
    pub(crate) number: u64,
    /// The time of that batch, in milliseconds since 1970.
    pub(crate) at_ms: u64,
    /// The epoch in which the next batch was put into the journal, if it was.
    accepted_epoch: Option<u64>,
    _journal_bytes: u64,
}

/// The connection that writes.
pub(crate) struct Store {
    pub(crate) db: Connection,
    folder: PathBuf,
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
        Ok(Self { db, folder: folder.to_owned() })
    }

    pub(crate) fn state(&self) -> Result<StoreState> {
        let (Standing { epoch, number, accepted_epoch, .. }, position) = standing(&self.db)?;
        Ok(StoreState { position, rank: vec![epoch, number, accepted_epoch.unwrap_or(0)] })
    }

    /// Applies a batch. Without a position no Raft log has it, so it goes to stable storage.
    pub(crate) fn apply(&self, position: &[u8], batch: Batch) -> Result<Applied> {
        let applied = self.write(position.is_empty(), |db| apply_next(db, position, batch))?;
        // The batch holds even if this fails, and the next one tries again.
        let _ = release_free_pages(&self.db, Disk::of(&self.folder));
        Ok(applied)
    }

    /// Makes this copy the first state of a Raft group, or without a position that of a single server.
    pub(crate) fn adopt(&self, position: &[u8]) -> Result<()> {
        self.write(true, |db| {
            let (before, former_position) = standing(db)?;
            // The last batch of a journal may have been acknowledged. Three numbers and a flag precede it.
            let sql = "SELECT batch FROM journal WHERE number = ?";
            let last: Option<([u64; 3], bool, Vec<u8>)> =
                db.row(sql, (before.number + 1,), |row| decoded(row, 0))?;
            if let Some((_, _, batch)) = last {
                apply_next(db, position, postcard::from_bytes(&batch)?)?;
            }
            db.run("DELETE FROM journal", ())?;
            // The other servers of the former group may have had more.
            if !former_position.is_empty() {
                history::renew(db, unix_ms())?;
            }
            set_standing(db, standing(db)?.0, position)
        })
    }

    /// Brings all batches to stable storage. SQLite syncs only a transaction that writes.
    pub(crate) fn sync(&self) -> Result<()> {
        self.write(true, |db| Ok(db.pragma_update(None, "user_version", FORMAT)?))
    }

    /// Runs one transaction.
    fn write<T>(&self, is_durable: bool, work: impl FnOnce(&Connection) -> Result<T>) -> Result<T> {
        self.db.pragma_update(None, "synchronous", if is_durable { "FULL" } else { "NORMAL" })?;
        let transaction = Transaction::new_unchecked(&self.db, TransactionBehavior::Immediate)?;
        let result = work(&transaction)?;
        transaction.commit()?;
        Ok(result)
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

/// The newest batch, and its position in the Raft group.
pub(crate) fn standing(db: &Connection) -> Result<(Standing, Vec<u8>)> {
    let Some(row) = db.value::<Vec<u8>>("SELECT standing FROM standing", ())? else {
        return Ok(Default::default());
    };
    let (standing, position) = postcard::take_from_bytes(&row)?;
    Ok((standing, position.to_vec()))
}

fn set_standing(db: &Connection, standing: Standing, position: &[u8]) -> Result<()> {
    let standing = encode(&Standing { accepted_epoch: None, _journal_bytes: 0, ..standing });
    db.run("REPLACE INTO standing VALUES (1, ?)", ([&standing, position].concat(),)).map(drop)
}

fn apply_next(db: &Connection, position: &[u8], batch: Batch) -> Result<Applied> {
    let (before, _) = standing(db)?;
    let number = before.number + 1;
    set_standing(db, Standing { number, at_ms: batch.at_ms, ..before }, position)?;
    apply::batch(db, number, batch)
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

/// The time in milliseconds since 1970.
pub(crate) fn unix_ms() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

pub(crate) fn millis(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
