//! Stores the number of bytes relayed per user per day.

use meetpoint_turn::Usage;
use serde_json::json;
use sqlx::SqliteExecutor;

use super::{StoreError, Tx};
use crate::util::page::Page;

/// The day, the user, the bytes to peers and the bytes to the client.
pub(crate) type UsageRow = (String, String, i64, i64);

/// Selects rows. An empty field selects all.
pub(crate) struct UsageFilter {
    /// A prefix of the day.
    pub(crate) period: String,
    pub(crate) user: String,
}

/// Adds bytes to the day of `now_s`.
pub(crate) async fn add(tx: &mut Tx, now_s: i64, usage: &Usage) -> Result<(), StoreError> {
    // Without a WHERE clause, SQLite reads ON as part of a join.
    let sql = "INSERT INTO relayed_bytes (day, user, to_peer, to_client)
        SELECT date(?, 'unixepoch'), key, value ->> 0, value ->> 1 FROM json_each(?) WHERE true
        ON CONFLICT (day, user) DO UPDATE SET to_peer = to_peer + excluded.to_peer, to_client = to_client + excluded.to_client";
    let usage = json!(usage).to_string();
    sqlx::query(sql).bind(now_s).bind(usage).execute(&mut **tx).await?;
    Ok(())
}

/// At most `limit` rows behind the cursor `after`, by day and user.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    filter: &UsageFilter,
    after: &str,
    limit: u32,
) -> Result<Page<UsageRow>, StoreError> {
    let (day, user) = after.split_once('/').unwrap_or((after, "")).max((filter.period.as_str(), ""));
    let sql = "SELECT day, user, to_peer, to_client FROM relayed_bytes
        WHERE (day, user) > (?1, ?2) AND day < ?3 || '~' AND ?4 IN ('', user) ORDER BY day, user LIMIT ?5";
    let query = sqlx::query_as(sql).bind(day).bind(user).bind(&filter.period).bind(&filter.user);
    let rows: Vec<UsageRow> = query.bind(limit + 1).fetch_all(db).await?;
    Ok(Page::of(rows, limit, |(day, user, ..)| format!("{day}/{user}")))
}

/// The day of `since_s`, or the day that the newest `rows` rows reach back to, whichever is later.
pub(crate) async fn first_day(
    db: impl SqliteExecutor<'_>,
    since_s: i64,
    rows: u32,
) -> Result<String, StoreError> {
    let sql = "SELECT max(date(?, 'unixepoch'), coalesce((SELECT day FROM relayed_bytes ORDER BY day DESC LIMIT 1 OFFSET ?), ''))";
    Ok(sqlx::query_scalar(sql).bind(since_s).bind(rows).fetch_one(db).await?)
}

/// Deletes at most `limit` rows from before a day. True if there may be more.
pub(crate) async fn delete_before(tx: &mut Tx, day: &str, limit: u32) -> Result<bool, StoreError> {
    let sql = "DELETE FROM relayed_bytes WHERE (day, user) IN (SELECT day, user FROM relayed_bytes WHERE day < ? LIMIT ?)";
    let done = sqlx::query(sql).bind(day).bind(limit).execute(&mut **tx).await?;
    Ok(done.rows_affected() == u64::from(limit))
}
