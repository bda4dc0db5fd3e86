//! Copies of the whole state: as rows in a snapshot for another server, and as tables in a backup.

use std::io;
use std::path::Path;

use bytes::Bytes;
use rusqlite::types::{ToSqlOutput, ValueRef};
use rusqlite::{Connection, OpenFlags, ToSql, params_from_iter};
use serde::{Deserialize, Serialize};

use super::sql::Sql as _;
use super::{Disk, FILE, Store, history, set_standing, standing, unix_ms};
use crate::error::{Error, Result};

/// The tables that are the same on every server.
const TABLES: [&str; 9] =
    ["clusters", "logs", "entries", "keys", "ids", "groups", "unfinished", "writers", "standing"];
/// A part ends with the row that reaches this many bytes.
const PART_BYTES: usize = 256 << 10;
/// A backup has each table under its name with this prefix.
const BACKUP_PREFIX: &str = "backup_logs_";

/// A part of a copy.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Part {
    /// Rows of the table with this index in [`TABLES`].
    Rows(usize, Vec<Vec<Cell>>),
    /// The copy is complete.
    End,
}

/// A value in a row.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Cell {
    Null,
    Integer(i64),
    Text(Bytes),
    Blob(Bytes),
}

impl Cell {
    fn of(value: ValueRef<'_>) -> Self {
        match value {
            // No table has real numbers.
            ValueRef::Null | ValueRef::Real(_) => Self::Null,
            ValueRef::Integer(number) => Self::Integer(number),
            ValueRef::Text(text) => Self::Text(Bytes::copy_from_slice(text)),
            ValueRef::Blob(blob) => Self::Blob(Bytes::copy_from_slice(blob)),
        }
    }

    /// The bytes in memory.
    fn size(&self) -> usize {
        size_of::<Self>() + if let Self::Text(bytes) | Self::Blob(bytes) = self { bytes.len() } else { 0 }
    }
}

impl ToSql for Cell {
    fn to_sql(&self) -> rusqlite::Result<ToSqlOutput<'_>> {
        Ok(ToSqlOutput::Borrowed(match self {
            Self::Null => ValueRef::Null,
            Self::Integer(number) => ValueRef::Integer(*number),
            Self::Text(text) => ValueRef::Text(text),
            Self::Blob(blob) => ValueRef::Blob(blob),
        }))
    }
}

/// Passes the whole state to `send`, until that returns false. The caller holds a read transaction.
pub(crate) fn export(db: &Connection, mut send: impl FnMut(Part) -> bool) -> Result<()> {
    for (index, table) in TABLES.into_iter().enumerate() {
        let mut query = db.prepare(&format!("SELECT * FROM {table}"))?;
        let columns = query.column_count();
        let (mut rows, mut part, mut bytes) = (query.query(())?, Vec::new(), 0);
        while let Some(row) = rows.next()? {
            let cells = (0..columns)
                .map(|column| row.get_ref(column).map(Cell::of))
                .collect::<Result<Vec<_>, _>>()?;
            bytes += cells.iter().map(Cell::size).sum::<usize>();
            part.push(cells);
            if bytes >= PART_BYTES {
                bytes = 0;
                if !send(Part::Rows(index, std::mem::take(&mut part))) {
                    return Ok(());
                }
            }
        }
        if !send(Part::Rows(index, part)) {
            return Ok(());
        }
    }
    send(Part::End);
    Ok(())
}

impl Store {
    /// Replaces the state by a copy. It is one transaction: until its last part, readers and a restart see the old state.
    pub(crate) fn import(&self, mut receive: impl FnMut() -> Option<Vec<u8>>) -> Result<()> {
        let imported = self.write(true, |db| {
            for table in TABLES.iter().chain(&["journal"]) {
                db.execute_batch(&format!("DELETE FROM {table}"))?;
            }
            loop {
                let part = receive().ok_or_else(|| io::Error::other("the snapshot is incomplete"))?;
                let Part::Rows(table, rows) = postcard::from_bytes(&part)? else { return Ok(()) };
                if Disk::of(&self.folder).is_exhausted() {
                    return Err(Error::NoRoom);
                }
                let table = TABLES.get(table).ok_or(Error::Format)?;
                let places = vec!["?"; rows.first().map_or(0, Vec::len)].join(", ");
                let sql = format!("INSERT INTO {table} VALUES ({places})");
                rows.iter().try_for_each(|row| db.run(&sql, params_from_iter(row)).map(drop))?;
            }
        });
        // If a reader prevents this, a later checkpoint frees the space.
        let _ = self.db.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)");
        imported
    }
}

/// Adds the state in `folder` to a backup, a SQLite database that nobody else uses. The server goes on meanwhile. Without logs nothing is
/// added.
///
/// # Errors
/// The logs can't be read, or the backup can't be written.
pub fn add_to_backup(folder: &Path, backup: &Path) -> io::Result<()> {
    let add = || -> Result<()> {
        let db = Connection::open(backup)?;
        db.execute_batch("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF")?;
        attach(&db, &folder.join(FILE))?;
        db.execute_batch("BEGIN")?;
        for table in TABLES {
            db.execute_batch(&format!("CREATE TABLE {BACKUP_PREFIX}{table} AS SELECT * FROM other.{table}"))?;
        }
        Ok(db.execute_batch("COMMIT")?)
    };
    if folder.join(FILE).exists() { add().map_err(io::Error::other) } else { Ok(()) }
}

/// The number of entries and kept messages in a backup.
///
/// # Errors
/// The backup can't be read.
pub fn count_in_backup(backup: &Path) -> io::Result<u64> {
    let count = || -> Result<Option<u64>> {
        let db = Connection::open_with_flags(backup, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        if has_logs(&db)? {
            db.value(&format!("SELECT count(*) FROM {BACKUP_PREFIX}entries"), ())
        } else {
            Ok(None)
        }
    };
    count().map(Option::unwrap_or_default).map_err(io::Error::other)
}

/// Moves the logs from a copy of a backup into a new `folder`. Nothing happens if the backup has none.
///
/// # Errors
/// The copy can't be changed, or the folder can't be written.
pub fn move_from_backup(copy: &Path, folder: &Path) -> io::Result<()> {
    let restore = || -> Result<()> {
        let backup = Connection::open(copy)?;
        if !has_logs(&backup)? {
            return Ok(());
        }
        let store = Store::open(folder)?;
        attach(&store.db, copy)?;
        store.write(true, |db| {
            for table in TABLES {
                db.execute_batch(&format!("INSERT INTO {table} SELECT * FROM other.{BACKUP_PREFIX}{table}"))?;
            }
            history::renew(db, unix_ms())?;
            set_standing(db, standing(db)?.0, &[])
        })?;
        drop(store);
        let drop_table = |table| Ok(backup.execute_batch(&format!("DROP TABLE {BACKUP_PREFIX}{table}"))?);
        TABLES.iter().try_for_each(drop_table)
    };
    restore().map_err(io::Error::other)
}

fn has_logs(backup: &Connection) -> Result<bool> {
    Ok(backup.table_exists(None, format!("{BACKUP_PREFIX}standing").as_str())?)
}

/// Makes another database available as `other`.
fn attach(db: &Connection, path: &Path) -> Result<()> {
    let path = path.to_str().ok_or_else(|| rusqlite::Error::InvalidPath(path.to_owned()))?;
    db.run("ATTACH ? AS other", (path,)).map(drop)
}
