//! The storage layer for the registry, the server's SQLite database.
//!
//! This module contains only SQL and no business logic.
//!
//! Reads use a small connection pool, and all writes go through the single [`writer`] task. Readers
//! and the writer share the same write-ahead log, so a read sees every write that has already been
//! acknowledged. A standalone server uses `synchronous=FULL`, so acknowledged writes survive a
//! power failure. Replicated servers rely on the Raft log for durability instead (see
//! [`replica::SYNC`]).

pub(crate) mod attestations;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod certificates;
pub(crate) mod changeset;
mod check;
pub(crate) mod cluster_secrets;
pub(crate) mod clusters;
pub(crate) mod credentials;
mod damage;
pub(crate) mod decisions;
pub(crate) mod foreign;
pub(crate) mod host_proofs;
pub(crate) mod issuers;
pub(crate) mod leases;
pub(crate) mod lockouts;
pub(crate) mod logins;
pub(crate) mod nodes;
pub(crate) mod older_schema;
pub(crate) mod pending;
pub(crate) mod relay;
pub(crate) mod relay_limits;
pub(crate) mod relay_usage;
pub(crate) mod replica;
pub(crate) mod revocations;
pub(crate) mod room_bans;
pub(crate) mod rules;
pub(crate) mod scoped_tokens;
pub(crate) mod seeds;
mod space;
#[cfg(test)]
pub(crate) mod test_replicas;
pub(crate) mod tokens;
mod tx;
mod writer;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use sqlx::migrate::MigrateError;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous};
use sqlx::{ConnectOptions, Connection, SqliteConnection, SqlitePool};
use thiserror::Error;
use tokio::sync::mpsc;
use tokio_util::task::TaskTracker;

use crate::telemetry::metrics::instruments::{SqliteOp, SqliteTimes};
pub(crate) use check::check_at_start;
pub(crate) use damage::{Damaged, Unparsed};
use damage::{parse_page, parse_rows, with_id, with_name};
pub(crate) use tx::{Change, LimitedRows, NodeChange, Rows, Tx};
use writer::Writer;
pub(crate) use writer::{Commit, Ended, Job, Replicas};

/// The maximum number of concurrent readers. A read takes well under a millisecond; with a few readers joins don't wait for an operator's
/// lists.
const MAX_READERS: u32 = 4;
/// How long a connection waits for a lock. Only a checkpoint or an outside tool holds one that long.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// Older versions can corrupt a write-ahead log (SQLite's release notes of 3.51.3).
const MIN_SQLITE: (u32, u32, u32) = (3, 51, 3);
/// SQLite's result codes for a full disk: SQLITE_FULL, and SQLITE_IOERR_SHMSIZE if the log's index can't grow.
const CODES_FULL: [&str; 2] = ["13", "4874"];

/// `SQLITE_CONSTRAINT`.
const CODE_CONSTRAINT: u32 = 19;

#[cfg(not(packaged))]
static MIGRATIONS: sqlx::migrate::Migrator = sqlx::migrate!("../migrations");
#[cfg(packaged)]
static MIGRATIONS: sqlx::migrate::Migrator = sqlx::migrate!("./migrations");

/// The number of the newest change of the schema that this program knows.
#[must_use]
pub fn newest_schema() -> i64 {
    MIGRATIONS.iter().map(|migration| migration.version).max().unwrap_or(0)
}

/// Why the registry did not answer. A refused write changed nothing.
#[derive(Debug, Clone, Error)]
pub(crate) enum StoreError {
    #[error("the disk is full")]
    Full,
    #[error("the registry is closed")]
    Closed,
    #[error("the registry is overloaded: too many pending writes")]
    Busy,
    #[error("the registry is corrupt: {0}")]
    Damaged(Damaged),
    #[error("the registry has no {0}")]
    Missing(&'static str),
    #[error("this server is no longer the leader; the change may or may not have been applied")]
    NotLeading,
    #[error("no leader is available because the servers have lost quorum")]
    NoLeader,
    #[error("the registry was modified by a newer Meetpoint version; upgrade this server")]
    Newer,
    #[error("registry database error: {0}")]
    Database(Arc<sqlx::Error>),
}

impl StoreError {
    /// Whether a constraint or a trigger of the registry has refused a change.
    pub(crate) fn is_of_constraint(&self) -> bool {
        let Self::Database(error) = self else { return false };
        let code = error.as_database_error().and_then(|error| error.code()?.parse::<u32>().ok());
        // The low byte is the primary result code (sqlite.org/rescode.html).
        code.is_some_and(|code| code & 0xff == CODE_CONSTRAINT)
    }
}

impl From<sqlx::Error> for StoreError {
    fn from(error: sqlx::Error) -> Self {
        let code = error.as_database_error().and_then(|error| error.code());
        if code.is_some_and(|code| CODES_FULL.contains(&&*code)) {
            return Self::Full;
        }
        Self::Database(Arc::new(error))
    }
}

/// Why the registry can't be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The file can't be made.
    #[error("failed to access the registry file: {0}")]
    File(#[from] io::Error),
    /// This SQLite may lose data.
    #[error("SQLite {found} is too old; version 3.51.3 or later is required")]
    OldSqlite {
        /// The version of SQLite.
        found: String,
    },
    /// A newer release has changed the schema.
    #[error(
        "the registry was migrated by a newer Meetpoint version (found migration {found}, but this version \
         only supports up to {known}); run the newer version, or restore a backup from before the upgrade"
    )]
    Newer {
        /// The migration that this program lacks.
        found: i64,
        /// The newest migration that this program has.
        known: i64,
    },
    /// The schema does not fit.
    #[error("failed to migrate the registry schema: {0}")]
    Migrate(MigrateError),
    /// The file is a backup, which still contains its keys and tokens.
    #[error(
        "{}: this file is a backup, not a registry; move it elsewhere and restore it with `meetpoint \
         restore FILE --data DIR`",
        path.display()
    )]
    IsBackup {
        /// The file.
        path: PathBuf,
    },
    /// SQLite finds the file damaged.
    #[error(
        "{}: database is corrupt ({fault}), possibly because it was copied while the server was running; \
         {remedy}",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// SQLite's message.
        fault: String,
        /// The advice for the operator.
        remedy: &'static str,
    },
    /// Any other error of SQLite.
    #[error("failed to open the registry: {0}")]
    Database(#[from] sqlx::Error),
}

impl From<MigrateError> for OpenError {
    fn from(error: MigrateError) -> Self {
        match error {
            MigrateError::VersionMissing(found) => Self::Newer { found, known: newest_schema() },
            other => Self::Migrate(other),
        }
    }
}

/// The open registry: its writer task and its pool of readers. Clones share both.
#[derive(Clone)]
pub(crate) struct Store {
    writer: Writer,
    reads: SqlitePool,
    times: SqliteTimes,
    is_replicated: bool,
}

impl Store {
    /// Opens the registry, creating and migrating it as needed. The writer task runs on `tasks` and
    /// ends when the last [`Store`] is gone.
    /// With `replicas` the registry is that of several servers.
    pub(crate) async fn open(
        path: &Path,
        tasks: &TaskTracker,
        replicas: Option<Arc<dyn Replicas>>,
    ) -> Result<(Self, Ended), OpenError> {
        // SQLite gives its log and shared memory the mode of the database.
        meetpoint_io::file::open_private(path)?;
        let options = SqliteConnectOptions::new()
            .filename(path)
            .journal_mode(SqliteJournalMode::Wal)
            .synchronous(if replicas.is_some() { replica::SYNC } else { SqliteSynchronous::Full })
            // On macOS, a plain sync leaves the data in the disk's cache.
            .pragma("fullfsync", "ON")
            .foreign_keys(true)
            // Keys that were dropped are overwritten.
            .pragma("secure_delete", "ON")
            .pragma("temp_store", space::TEMP_STORE)
            .pragma("journal_size_limit", space::WAL_LIMIT_BYTES)
            .busy_timeout(BUSY_TIMEOUT)
            .disable_statement_logging();
        let mut conn = options.connect().await?;
        check_version(&mut conn).await?;
        // With `run` instead of `run_direct`, the compiler can't prove that this future is `Send`, which
        // spawning the server needs.
        MIGRATIONS.run_direct(None, &mut conn, false).await?;
        space::shrink(&mut conn).await;
        let reads = SqlitePoolOptions::new()
            .max_connections(MAX_READERS)
            // A connection to a file does not break, and the test costs two context switches.
            .test_before_acquire(false)
            .connect_with(options.clone().read_only(true))
            .await?;
        let (times, is_replicated) = (SqliteTimes::default(), replicas.is_some());
        let (writer, ended) = writer::start(conn, options, times.clone(), tasks, replicas);
        Ok((Self { writer, reads, times, is_replicated }, ended))
    }

    /// Whether other servers have this registry too.
    pub(crate) const fn is_replicated(&self) -> bool {
        self.is_replicated
    }

    /// Runs a use case in the writer's transaction and answers after its commit.
    pub(crate) async fn write<T, E, F>(&self, work: F) -> Result<T, E>
    where
        F: for<'c> FnOnce(&'c mut Tx) -> BoxFuture<'c, Result<T, E>> + Send + 'static,
        T: Send + 'static,
        E: From<StoreError> + std::fmt::Display + Send + 'static,
    {
        self.writer.run(work).await
    }

    /// Queues a use case in the order of the calls, and does not wait for it. A failure is logged. False if the queue
    /// is full.
    pub(crate) fn post<T, E, F>(&self, work: F) -> bool
    where
        F: for<'c> FnOnce(&'c mut Tx) -> BoxFuture<'c, Result<T, E>> + Send + 'static,
        T: Send + 'static,
        E: From<StoreError> + std::fmt::Display + Send + 'static,
    {
        self.writer.post(work)
    }

    /// Queues a use case that takes care of its answer itself.
    pub(crate) fn enqueue(&self, job: Box<dyn Job>) -> Result<(), StoreError> {
        self.writer.enqueue(job)
    }

    /// Subscribes to all further commits that have changed published rows, in their order. The receiver has to answer each of them.
    pub(crate) fn follow(&self) -> mpsc::Receiver<Commit> {
        self.writer.follow()
    }

    /// The pool of read-only connections.
    pub(crate) fn reads(&self) -> &SqlitePool {
        &self.reads
    }

    /// Measures how long a read takes.
    pub(crate) async fn timed<T>(&self, read: impl Future<Output = T>) -> T {
        let begun = Instant::now();
        let read = read.await;
        self.times.note(SqliteOp::Read, begun.elapsed());
        read
    }

    /// The measured times.
    pub(crate) fn times(&self) -> &SqliteTimes {
        &self.times
    }

    /// Closes the readers, so that the writer's last checkpoint can fold the whole log in.
    pub(crate) async fn close(self) {
        self.reads.close().await;
    }

    /// Proves that a write becomes durable.
    pub(crate) async fn probe(&self, now_ms: i64) -> Result<(), StoreError> {
        self.write(move |tx| {
            Box::pin(async move {
                sqlx::query!("UPDATE probe SET at_ms = ? WHERE id = 1", now_ms).execute(&mut **tx).await?;
                Ok(())
            })
        })
        .await
    }
}

async fn check_version(conn: &mut SqliteConnection) -> Result<(), OpenError> {
    let found: String = sqlx::query_scalar("SELECT sqlite_version()").fetch_one(conn).await?;
    let mut parts = found.split('.').map(|part| part.parse::<u32>().unwrap_or(0));
    let mut next = || parts.next().unwrap_or(0);
    if (next(), next(), next()) < MIN_SQLITE {
        return Err(OpenError::OldSqlite { found });
    }
    Ok(())
}

/// Opens a connection that is not the writer's, to look at a registry before it is taken into use.
pub(crate) async fn peek_kind(path: &Path, cluster: &str) -> Result<Option<String>, OpenError> {
    let Some(mut conn) = peek(path, "clusters").await? else { return Ok(None) };
    let kind = sqlx::query_scalar!("SELECT kind FROM clusters WHERE name = ?", cluster)
        .fetch_optional(&mut conn)
        .await?;
    conn.close().await?;
    Ok(kind)
}

/// Checks that no newer release has migrated the registry, without taking it into use.
pub(crate) async fn check_not_newer(path: &Path) -> Result<(), OpenError> {
    let Some(mut conn) = peek(path, "_sqlx_migrations").await? else { return Ok(()) };
    let sql = "SELECT coalesce(max(version), 0) FROM _sqlx_migrations";
    let found: i64 = sqlx::query_scalar(sql).fetch_one(&mut conn).await?;
    conn.close().await?;

    let known = newest_schema();
    if found > known { Err(OpenError::Newer { found, known }) } else { Ok(()) }
}

/// Opens a connection that can only read, to look at an audit log without taking the registry into use.
/// `None` if it has no such log.
pub(crate) async fn peek_audit(path: &Path) -> Result<Option<SqliteConnection>, OpenError> {
    peek(path, "audit").await
}

/// Opens a connection that can only read, for the relay's credentials. `None` if there are none yet.
pub(crate) async fn peek_relay(path: &Path) -> Result<Option<SqliteConnection>, OpenError> {
    peek(path, "relay_secrets").await
}

/// Opens the registry read-only. Returns `None` if it does not contain this table yet.
pub(crate) async fn peek(path: &Path, table: &str) -> Result<Option<SqliteConnection>, OpenError> {
    let options = SqliteConnectOptions::new().filename(path).read_only(true).busy_timeout(BUSY_TIMEOUT);
    let mut conn = options.connect().await?;
    let has_table: i64 = sqlx::query_scalar("SELECT count(*) FROM sqlite_schema WHERE name = ?")
        .bind(table)
        .fetch_one(&mut conn)
        .await?;
    Ok((has_table > 0).then_some(conn))
}

/// Reads a fixed-size blob.
pub(crate) fn bytes<const N: usize>(column: &'static str, blob: &[u8]) -> Result<[u8; N], Unparsed> {
    blob.try_into().map_err(|_| Unparsed(column))
}

/// Parses a column of text.
pub(crate) fn parse_text<T: std::str::FromStr>(column: &'static str, text: &str) -> Result<T, Unparsed> {
    text.parse().map_err(|_| Unparsed(column))
}

#[cfg(test)]
mod tests;
