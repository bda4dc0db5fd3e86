//! Reads and writes backups, which are SQLite databases.
//!
//! A backup is a snapshot of the registry with two extra tables: one for metadata and one for the
//! files from the data directory. These tables are not created by a migration, so their queries are
//! not checked at compile time.

use std::path::Path;

use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqliteSynchronous};
use sqlx::{ConnectOptions, Connection, Row, SqliteConnection};

use super::{MIGRATIONS, OpenError, Store, StoreError, check};

/// The format of the two tables.
pub(crate) const FORMAT: i64 = 1;

const CREATE: &str = "CREATE TABLE backup (
         format INTEGER NOT NULL, server_version TEXT NOT NULL, made_ms INTEGER NOT NULL, fingerprint TEXT NOT NULL
     ) STRICT;
     CREATE TABLE backup_files (name TEXT PRIMARY KEY, content BLOB NOT NULL) STRICT, WITHOUT ROWID";

/// A backup's description.
#[derive(Debug, Clone)]
pub(crate) struct Label {
    pub(crate) format: i64,
    pub(crate) server_version: String,
    pub(crate) made_ms: i64,
    /// The fingerprint of the server's certificate at that time.
    pub(crate) fingerprint: String,
}

/// A file of the data directory.
pub(crate) struct Enclosed {
    pub(crate) name: String,
    pub(crate) content: Vec<u8>,
}

impl Store {
    /// Writes a consistent copy of the registry into an existing, empty file. This is one long read, which blocks neither readers nor the
    /// writer.
    pub(crate) async fn copy_to(&self, path: &Path) -> Result<(), StoreError> {
        let options = self.reads.connect_options();
        let mut conn = options.connect().await?;
        let path = path
            .to_str()
            .ok_or_else(|| sqlx::Error::Configuration("the data directory path is not valid UTF-8".into()))?;
        sqlx::query("VACUUM INTO ?").bind(path).execute(&mut conn).await?;
        Ok(conn.close().await?)
    }
}

/// Turns a copy of the registry into a backup by adding the label and the files.
pub(crate) async fn enclose(path: &Path, label: &Label, files: Vec<Enclosed>) -> Result<(), StoreError> {
    // Nobody uses the copy yet, so it need not survive a crash.
    let options = SqliteConnectOptions::new()
        .filename(path)
        .journal_mode(SqliteJournalMode::Memory)
        .synchronous(SqliteSynchronous::Off)
        .disable_statement_logging();
    let mut conn = options.connect().await?;
    sqlx::query(CREATE).execute(&mut conn).await?;
    sqlx::query("INSERT INTO backup (format, server_version, made_ms, fingerprint) VALUES (?, ?, ?, ?)")
        .bind(label.format)
        .bind(&label.server_version)
        .bind(label.made_ms)
        .bind(&label.fingerprint)
        .execute(&mut conn)
        .await?;
    for file in files {
        sqlx::query("INSERT INTO backup_files (name, content) VALUES (?, ?)")
            .bind(file.name)
            .bind(file.content)
            .execute(&mut conn)
            .await?;
    }
    Ok(conn.close().await?)
}

/// A backup that is open for reading.
pub(crate) struct Opened(SqliteConnection);

impl Opened {
    /// Opens a file read-only, without creating any file beside it.
    pub(crate) async fn read(path: &Path) -> Result<Self, StoreError> {
        let options = SqliteConnectOptions::new().filename(path).read_only(true).immutable(true);
        Ok(Self(options.disable_statement_logging().connect().await?))
    }

    /// The first fault that SQLite finds in the backup, if any.
    pub(crate) async fn fault(&mut self) -> Result<Option<String>, StoreError> {
        Ok(check::fault(&mut self.0).await?)
    }

    /// The backup's description; `None` if the file is no backup.
    pub(crate) async fn label(&mut self) -> Result<Option<Label>, StoreError> {
        let tables: i64 = sqlx::query_scalar(
            "SELECT count(*) FROM sqlite_schema WHERE name IN ('backup', 'backup_files', 'audit')",
        )
        .fetch_one(&mut self.0)
        .await?;
        if tables < 3 {
            return Ok(None);
        }
        let row = sqlx::query("SELECT format, server_version, made_ms, fingerprint FROM backup")
            .fetch_optional(&mut self.0)
            .await?;
        row.map(|row| {
            Ok(Label {
                format: row.try_get("format")?,
                server_version: row.try_get("server_version")?,
                made_ms: row.try_get("made_ms")?,
                fingerprint: row.try_get("fingerprint")?,
            })
        })
        .transpose()
    }

    /// Returns the version of the newest applied migration. The inner error is the version of a migration
    /// that this program does not know.
    pub(crate) async fn schema(&mut self) -> Result<Result<i64, i64>, StoreError> {
        let rows =
            sqlx::query("SELECT version, checksum FROM _sqlx_migrations WHERE success ORDER BY version");
        let mut newest = 0;
        for row in rows.fetch_all(&mut self.0).await? {
            let (version, checksum): (i64, Vec<u8>) = (row.try_get("version")?, row.try_get("checksum")?);
            let known = MIGRATIONS.iter().find(|known| known.version == version);
            if known.is_none_or(|known| *known.checksum != *checksum) {
                return Ok(Err(version));
            }
            newest = version;
        }
        Ok(Ok(newest))
    }

    /// The numbers of clusters, nodes and join tokens.
    pub(crate) async fn counts(&mut self) -> Result<[(&'static str, i64); 3], StoreError> {
        let mut counts = [("clusters", 0), ("nodes", 0), ("join_tokens", 0)];
        let query = "SELECT (SELECT count(*) FROM clusters), (SELECT count(*) FROM nodes), (SELECT count(*) FROM join_tokens)";
        let row = sqlx::query(query).fetch_one(&mut self.0).await?;
        for (at, (_, count)) in counts.iter_mut().enumerate() {
            *count = row.try_get(at)?;
        }
        Ok(counts)
    }

    /// The names of the backup's tables.
    pub(crate) async fn tables(&mut self) -> Result<Vec<String>, StoreError> {
        let names = sqlx::query_scalar("SELECT name FROM sqlite_schema WHERE type = 'table'");
        Ok(names.fetch_all(&mut self.0).await?)
    }

    /// The enclosed files of the data directory.
    pub(crate) async fn files(&mut self) -> Result<Vec<Enclosed>, StoreError> {
        let rows = sqlx::query("SELECT name, content FROM backup_files ORDER BY name").fetch_all(&mut self.0);
        let file = |row: sqlx::sqlite::SqliteRow| {
            Ok(Enclosed { name: row.try_get("name")?, content: row.try_get("content")? })
        };
        rows.await?.into_iter().map(file).collect()
    }

    /// The connection, for reading the registry's own tables.
    pub(crate) fn registry(&mut self) -> &mut SqliteConnection {
        &mut self.0
    }
}

/// Opens and migrates a copy of a backup that is to become a registry. [`strip`] completes that.
pub(crate) async fn adopt(path: &Path) -> Result<SqliteConnection, OpenError> {
    let options = SqliteConnectOptions::new()
        .filename(path)
        .journal_mode(SqliteJournalMode::Delete)
        .synchronous(SqliteSynchronous::Full)
        .pragma("fullfsync", "ON")
        .foreign_keys(true)
        .disable_statement_logging();
    let mut conn = options.connect().await?;
    MIGRATIONS.run(&mut conn).await?;
    Ok(conn)
}

/// Removes the backup's own tables, with the secrets in them, from a copy, and closes it.
pub(crate) async fn strip(mut conn: SqliteConnection) -> Result<(), StoreError> {
    sqlx::query("DROP TABLE backup; DROP TABLE backup_files").execute(&mut conn).await?;
    // Dropped rows stay on free pages until a VACUUM.
    sqlx::query("VACUUM").execute(&mut conn).await?;
    Ok(conn.close().await?)
}
