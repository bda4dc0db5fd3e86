//! Limits the disk space used by the registry.
//!
//! SQLite does not return space to the file system automatically. Pages freed by deleted rows stay
//! in the database file, and the write-ahead log never shrinks after growing during a long read
//! such as a backup.

use sqlx::{AssertSqlSafe, SqliteConnection};
use tracing::{info, warn};

/// The write-ahead log is truncated to this length once no reader needs the rest. It usually has a quarter of that.
pub(crate) const WAL_LIMIT_BYTES: &str = "16777216";
/// Where SQLite keeps the journal of a statement that changes many rows. With a file, such writes fail if the system's temporary folder is
/// full or read-only.
pub(super) const TEMP_STORE: &str = "MEMORY";
/// Less free space than this is not worth rewriting the registry.
const MIN_FREE_BYTES: i64 = 16 << 20;

/// Releases the pages of removed rows if they are the greater part of the file. The registry must not be in use yet.
pub(super) async fn shrink(conn: &mut SqliteConnection) {
    match free_bytes(conn).await {
        Ok(Some(bytes)) => match vacuum(conn).await {
            Ok(()) => info!(bytes, "compacted the registry to reclaim disk space"),
            // VACUUM needs some free space itself.
            Err(error) => warn!(%error, bytes, "failed to compact the registry"),
        },
        Ok(None) => {}
        Err(error) => warn!(%error, "failed to determine the amount of unused space in the registry"),
    }
}

/// Rewrites the registry by way of a temporary file, because a copy of it may not fit into memory.
async fn vacuum(conn: &mut SqliteConnection) -> sqlx::Result<()> {
    let outcome = sqlx::query("PRAGMA temp_store = FILE; VACUUM").execute(&mut *conn).await;
    sqlx::query(AssertSqlSafe(format!("PRAGMA temp_store = {TEMP_STORE}"))).execute(conn).await?;
    outcome.map(drop)
}

/// The bytes that a VACUUM would release; `None` if that is not worth it.
async fn free_bytes(conn: &mut SqliteConnection) -> sqlx::Result<Option<i64>> {
    let sql = "SELECT freelist_count * page_size, page_count * page_size FROM pragma_freelist_count, pragma_page_count, pragma_page_size";
    let (free, all): (i64, i64) = sqlx::query_as(sql).fetch_one(conn).await?;
    Ok((free >= MIN_FREE_BYTES && free > all / 2).then_some(free))
}
