//! Detects a corrupted registry before it is used.
//!
//! Copying the data directory while a server is running produces an inconsistent registry, because
//! the database pages and the write-ahead log are captured at different times. SQLite opens such a
//! database without complaint and only fails once it reads an inconsistent page. At startup, the
//! server therefore checks as much of the registry as it can within [`START_CHECK_TIMEOUT`].
//! [`Store::fault`] performs a full check while the server is running.

use std::path::Path;
use std::time::{Duration, Instant};

use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, SqliteConnection};

use super::{BUSY_TIMEOUT, OpenError, Store, StoreError};
use crate::config::data_dir::files;

/// How long a start may check a registry. A disk reads some hundred megabytes in this time.
pub(crate) const START_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of instructions of SQLite's virtual machine, or of pages, between two checks of the deadline.
const STEPS_PER_DEADLINE_CHECK: i32 = 100;
/// SQLITE_INTERRUPT: the time was over.
const CODE_INTERRUPTED: &str = "9";
/// SQLITE_CORRUPT and SQLITE_NOTADB, the low byte of an extended code.
const CODES_DAMAGED: [i32; 2] = [11, 26];

/// Looks for damage in a database that no server uses yet. `remedy` is for its error.
pub(crate) async fn check_at_start(path: &Path, remedy: &'static str) -> Result<(), OpenError> {
    if !path.exists() {
        return Ok(());
    }
    let mut conn = open(path).await?;
    let is_backup = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'backup_files')";
    // Refuse a backup in place of the registry, unless a seed key shows that a server has already run on it.
    if !path.with_file_name(files::SEED_KEY).exists()
        && sqlx::query_scalar::<_, bool>(is_backup).fetch_one(&mut conn).await.unwrap_or(false)
    {
        return Err(OpenError::IsBackup { path: path.into() });
    }
    let deadline = Instant::now() + START_CHECK_TIMEOUT;
    conn.lock_handle()
        .await?
        .set_progress_handler(STEPS_PER_DEADLINE_CHECK, move || Instant::now() < deadline);
    let found = integrity(&mut conn).await;
    conn.lock_handle().await?.remove_progress_handler();
    conn.close().await?;
    match found? {
        Some(fault) => Err(OpenError::Damaged { path: path.into(), fault, remedy }),
        None => Ok(()),
    }
}

/// The first fault that SQLite's integrity check finds. `None` if there is none, or if the check was interrupted.
async fn integrity(conn: &mut SqliteConnection) -> Result<Option<String>, sqlx::Error> {
    let said: Result<String, _> = sqlx::query_scalar("PRAGMA integrity_check(1)").fetch_one(conn).await;
    match said {
        Ok(said) => Ok((said != "ok").then(|| said.lines().last().unwrap_or_default().to_owned())),
        Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(CODE_INTERRUPTED) => Ok(None),
        Err(sqlx::Error::Database(error)) if is_damage(error.code().as_deref()) => {
            Ok(Some(error.message().to_owned()))
        }
        Err(error) => Err(error),
    }
}

fn is_damage(code: Option<&str>) -> bool {
    let code = code.and_then(|code| code.parse::<i32>().ok());
    code.is_some_and(|code| CODES_DAMAGED.contains(&(code & 0xFF)))
}

async fn open(path: &Path) -> Result<SqliteConnection, sqlx::Error> {
    let options = SqliteConnectOptions::new().filename(path).read_only(true).busy_timeout(BUSY_TIMEOUT);
    options.disable_statement_logging().connect().await
}

impl Store {
    /// The first fault in the whole registry, if any. This is one long read, which blocks no other access.
    pub(crate) async fn fault(&self) -> Result<Option<String>, StoreError> {
        let mut conn = self.reads.connect_options().connect().await?;
        let fault = fault(&mut conn).await?;
        conn.close().await?;
        Ok(fault)
    }
}

/// The first fault in a database's pages or foreign keys, if any.
pub(super) async fn fault(conn: &mut SqliteConnection) -> Result<Option<String>, sqlx::Error> {
    if let Some(fault) = integrity(conn).await? {
        return Ok(Some(fault));
    }
    let dangling = sqlx::query("PRAGMA foreign_key_check").fetch_optional(conn).await?;
    Ok(dangling.map(|_| "foreign key violation: a row references a missing row".to_owned()))
}
