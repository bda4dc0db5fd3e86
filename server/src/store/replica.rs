//! Opens, syncs and copies the registry on a follower.

use std::io;
use std::path::Path;

use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous};
use sqlx::{ConnectOptions, SqliteConnection};
use tokio::fs::File;

use super::{BUSY_TIMEOUT, MIGRATIONS, OpenError, StoreError, changeset, issuers, room_bans, space};

/// A commit does not wait for the disk: after a power cut the newest changes are applied again from the Raft log, which is on disk before
/// anything is acknowledged. [`sync`] is called before that log is shortened or records a later position.
pub(crate) const SYNC: SqliteSynchronous = SqliteSynchronous::Normal;

/// The first data format whose servers enforce rules, passes, scopes and the relay's limits.
pub(crate) const ENFORCING_SCHEMA: i64 = 19;

/// Opens a registry to apply changesets to it, and creates it if it is missing. Foreign keys are off, because rows that a cascade has removed
/// are in the changeset too.
pub(crate) async fn open(path: &Path) -> Result<SqliteConnection, OpenError> {
    let options = SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(true)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(SYNC)
        .pragma("fullfsync", "ON")
        .foreign_keys(false)
        .pragma("secure_delete", "ON")
        .pragma("temp_store", space::TEMP_STORE)
        .pragma("journal_size_limit", space::WAL_LIMIT_BYTES)
        .busy_timeout(BUSY_TIMEOUT)
        .disable_statement_logging();
    // Use a pool: the compiler can't prove that a future with migrations on a plain connection is `Send`.
    let pool = SqlitePoolOptions::new().max_connections(1).connect_with(options.clone()).await?;
    MIGRATIONS.run(&pool).await?;
    pool.close().await;
    let mut conn = options.connect().await?;
    changeset::prepare(&mut conn).await?;
    Ok(conn)
}

/// Waits until all that was committed to a registry is on the disk.
pub(crate) async fn sync(registry: &Path) -> io::Result<()> {
    let mut log = registry.as_os_str().to_owned();
    log.push("-wal");
    // Windows syncs only files that are open for writing.
    match File::options().read(true).write(cfg!(windows)).open(log).await {
        Ok(log) => log.sync_data().await,
        // SQLite has moved everything to the registry's file, and has synced that.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Writes a consistent copy of a registry, and returns the position of its last change.
pub(crate) async fn snapshot(registry: &Path, copy: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    let mut conn = read(registry).await?;
    let path = copy.to_str();
    let path =
        path.ok_or_else(|| sqlx::Error::Configuration("the directory path is not valid UTF-8".into()))?;
    sqlx::query("VACUUM INTO ?").bind(path).execute(&mut conn).await?;
    applied(copy).await
}

/// The position of the last change in a copy.
pub(crate) async fn applied(copy: &Path) -> Result<Option<Vec<u8>>, StoreError> {
    changeset::applied(&mut read(copy).await?).await
}

/// Returns whether a registry has restrictions that a server with this data format would ignore.
pub(crate) async fn has_restrictions(registry: &Path, schema: i64) -> sqlx::Result<bool> {
    let sql = "SELECT (? AND EXISTS (SELECT 1 FROM access_rules UNION ALL SELECT 1 FROM issuers
                       UNION ALL SELECT 1 FROM lockouts UNION ALL SELECT 1 FROM relay_quotas
                       UNION ALL SELECT 1 FROM relay_revocations))
                   OR (? AND EXISTS (SELECT 1 FROM issuers WHERE mapping != '{}' OR oidc_url IS NOT NULL))
                   OR (? AND EXISTS (SELECT 1 FROM room_bans))";
    let mut conn = read(registry).await?;
    sqlx::query_scalar(sql)
        .bind(schema < ENFORCING_SCHEMA)
        .bind(schema < issuers::MAPPING_SCHEMA)
        .bind(schema < room_bans::SCHEMA)
        .fetch_one(&mut conn)
        .await
}

async fn read(registry: &Path) -> sqlx::Result<SqliteConnection> {
    let options = SqliteConnectOptions::new().filename(registry).read_only(true);
    options.busy_timeout(BUSY_TIMEOUT).disable_statement_logging().connect().await
}

/// Clears a registry's position in the Raft log: its rows become the initial state of another log.
pub(crate) async fn forget_position(registry: &mut SqliteConnection) -> sqlx::Result<()> {
    let has_position = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'replica_state')";
    if sqlx::query_scalar(has_position).fetch_one(&mut *registry).await? {
        sqlx::query("UPDATE replica_state SET applied = NULL").execute(registry).await?;
    }
    Ok(())
}
