//! Limits the disk space that the registry takes.
//!
//! SQLite does not release space by itself: neither the pages of removed rows, nor the length that the write-ahead log reached during a
//! long read such as a backup.

use sqlx::SqliteConnection;
use tracing::{info, warn};

/// The write-ahead log is truncated to this length once no reader needs the rest. It usually has a quarter of that.
pub(crate) const WAL_LIMIT_BYTES: &str = "16777216";
/// Less free space than this is not worth rewriting the registry.
const MIN_FREE_BYTES: i64 = 16 << 20;

/// Releases the pages of removed rows if they are the greater part of the file. The registry must not be in use yet.
pub(super) async fn shrink(conn: &mut SqliteConnection) {
    match free_bytes(conn).await {
        Ok(Some(bytes)) => match sqlx::query("VACUUM").execute(conn).await {
            Ok(_) => info!(bytes, "the registry has given free room back to the disk"),
            // VACUUM needs some free space itself.
            Err(error) => warn!(%error, bytes, "the registry can't give free room back to the disk yet"),
        },
        Ok(None) => {}
        Err(error) => warn!(%error, "the registry does not say how much of it is free"),
    }
}

/// The bytes that a VACUUM would release; `None` if that is not worth it.
async fn free_bytes(conn: &mut SqliteConnection) -> sqlx::Result<Option<i64>> {
    let sql = "SELECT freelist_count * page_size, page_count * page_size FROM pragma_freelist_count, pragma_page_count, pragma_page_size";
    let (free, all): (i64, i64) = sqlx::query_as(sql).fetch_one(conn).await?;
    Ok((free >= MIN_FREE_BYTES && free > all / 2).then_some(free))
}
