//! Reads the rows of a server's registry and logs from their files.

use std::collections::BTreeMap;
use std::path::Path;

use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions as _, SqliteConnection};

/// Tables that are not replicated: they describe the file, not the cluster.
const LOCAL_TABLES: [&str; 3] = ["_sqlx_migrations", "probe", "replica_state"];
const LOCAL_LOG_TABLES: [&str; 3] = ["standing", "journal", "position"];

/// Rows, by table.
pub type Rows = BTreeMap<String, Vec<String>>;

/// Returns all replicated rows of the registry.
///
/// # Errors
/// If the file is missing, or is being replaced.
pub async fn rows(data: &Path) -> Result<Rows, sqlx::Error> {
    read(&data.join("meetpoint.db"), &LOCAL_TABLES).await
}

/// Returns all replicated rows of the logs and mailboxes.
///
/// # Errors
/// As for [`rows`].
pub async fn log_rows(data: &Path) -> Result<Rows, sqlx::Error> {
    read(&data.join("entries/logs.db"), &LOCAL_LOG_TABLES).await
}

async fn read(file: &Path, local_tables: &[&str]) -> Result<Rows, sqlx::Error> {
    let options = SqliteConnectOptions::new().filename(file).read_only(true);
    let mut conn: SqliteConnection = options.connect().await?;
    let tables: Vec<String> = sqlx::query_scalar("SELECT name FROM sqlite_schema WHERE type = 'table'")
        .fetch_all(&mut conn)
        .await?;
    let mut all = BTreeMap::new();
    for table in tables.into_iter().filter(|table| !local_tables.contains(&table.as_str())) {
        let columns: Vec<String> = sqlx::query_scalar("SELECT name FROM pragma_table_info(?)")
            .bind(&table)
            .fetch_all(&mut conn)
            .await?;
        let quoted: Vec<String> = columns.iter().map(|column| format!("quote(\"{column}\")")).collect();
        let sql = format!("SELECT {} AS row FROM \"{table}\" ORDER BY row", quoted.join(" || ',' || "));
        let rows = sqlx::query_scalar(AssertSqlSafe(sql)).fetch_all(&mut conn).await?;
        all.insert(table, rows);
    }
    Ok(all)
}
