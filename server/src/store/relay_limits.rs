//! Stores daily quotas and credential revocations for relay users.

use std::collections::BTreeMap;

use meetpoint_turn::{Restrictions, Usage};
use serde_json::json;
use sqlx::sqlite::SqliteQueryResult;
use sqlx::{SqliteConnection, SqliteExecutor};

use super::{Change, StoreError, Tx};
use crate::util::page::Page;

/// The statement that notes the users who match a condition and have used up their quota on the day of `?1`.
macro_rules! note_exhausted {
    ($condition:literal) => {
        concat!(
            "INSERT INTO relay_exhausted (user, until_s)
             SELECT user, (?1 / 86400 + 1) * 86400 FROM relayed_bytes AS used WHERE day = date(?1, 'unixepoch') AND ",
            $condition,
            " AND to_peer + to_client >= coalesce(
                 (SELECT bytes_per_day FROM relay_quotas WHERE user = used.user),
                 (SELECT bytes_per_day FROM relay_quotas WHERE user = '*'))
             ON CONFLICT (user) DO UPDATE SET until_s = excluded.until_s WHERE until_s != excluded.until_s"
        )
    };
}

/// All revocations and exhausted quotas.
pub(crate) async fn restrictions(db: &mut SqliteConnection) -> Result<Restrictions, StoreError> {
    Ok(Restrictions {
        revoked_unix_ms: by_user(db, "SELECT user, revoked_ms FROM relay_revocations").await?,
        exhausted_until_unix_s: by_user(db, "SELECT user, until_s FROM relay_exhausted").await?,
    })
}

async fn by_user(db: &mut SqliteConnection, sql: &'static str) -> Result<BTreeMap<String, u64>, StoreError> {
    let rows: Vec<(String, i64)> = sqlx::query_as(sql).fetch_all(db).await?;
    Ok(rows.into_iter().map(|(user, time)| (user, time.unsigned_abs())).collect())
}

/// Whether the registry has these tables. That of a follower is read before its migrations have run.
pub(crate) async fn exist(db: &mut SqliteConnection) -> Result<bool, StoreError> {
    let sql = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'relay_revocations')";
    Ok(sqlx::query_scalar(sql).fetch_one(db).await?)
}

/// The number of quotas or of revocations, whichever is greater.
pub(crate) async fn count(db: &mut SqliteConnection) -> Result<i64, StoreError> {
    let sql = "SELECT max((SELECT count(*) FROM relay_quotas), (SELECT count(*) FROM relay_revocations))";
    Ok(sqlx::query_scalar(sql).fetch_one(db).await?)
}

/// At most `limit` users above `after`, each with its bytes per day.
pub(crate) async fn page_quotas(
    db: impl SqliteExecutor<'_>,
    after: &str,
    limit: u32,
) -> Result<Page<(String, i64)>, StoreError> {
    let sql = "SELECT user, bytes_per_day FROM relay_quotas WHERE user > ? ORDER BY user LIMIT ?";
    let rows: Vec<(String, i64)> = sqlx::query_as(sql).bind(after).bind(limit + 1).fetch_all(db).await?;
    Ok(Page::of(rows, limit, |(user, _)| user.clone()))
}

/// Sets or removes a quota, and compares it with the bytes of the day.
pub(crate) async fn set_quota(
    tx: &mut Tx,
    now_s: i64,
    user: &str,
    bytes: Option<i64>,
) -> Result<(), StoreError> {
    sqlx::query("DELETE FROM relay_quotas WHERE user = ?").bind(user).execute(&mut **tx).await?;
    if let Some(bytes) = bytes {
        let sql = "INSERT INTO relay_quotas (user, bytes_per_day) VALUES (?, ?)";
        sqlx::query(sql).bind(user).bind(bytes).execute(&mut **tx).await?;
    }
    let sql = "DELETE FROM relay_exhausted WHERE ? IN ('*', user)";
    let done = sqlx::query(sql).bind(user).execute(&mut **tx).await?;
    mark(tx, &done);
    let sql = note_exhausted!("?2 IN ('*', user)");
    let done = sqlx::query(sql).bind(now_s).bind(user).execute(&mut **tx).await?;
    mark(tx, &done);
    Ok(())
}

/// Notes those of these users who have used up their quota.
pub(crate) async fn note_exhausted(tx: &mut Tx, now_s: i64, users: &Usage) -> Result<(), StoreError> {
    let sql = note_exhausted!("user IN (SELECT key FROM json_each(?2))");
    let users = json!(users).to_string();
    let done = sqlx::query(sql).bind(now_s).bind(users).execute(&mut **tx).await?;
    mark(tx, &done);
    Ok(())
}

/// Stores a revocation. Its time is later than that of the user's last one, even if the clock was set back.
pub(crate) async fn revoke(tx: &mut Tx, user: &str, now_ms: i64) -> Result<(), StoreError> {
    let sql = "INSERT INTO relay_revocations (user, revoked_ms) VALUES (?, ?)
        ON CONFLICT (user) DO UPDATE SET revoked_ms = max(revoked_ms + 1, excluded.revoked_ms)";
    let done = sqlx::query(sql).bind(user).bind(now_ms).execute(&mut **tx).await?;
    mark(tx, &done);
    Ok(())
}

/// Deletes a user's revocation, if there is one.
pub(crate) async fn restore(tx: &mut Tx, user: &str) -> Result<(), StoreError> {
    let done =
        sqlx::query("DELETE FROM relay_revocations WHERE user = ?").bind(user).execute(&mut **tx).await?;
    mark(tx, &done);
    Ok(())
}

/// Deletes the exhaustions that have ended, and the revocations from before `revoked_ms`.
pub(crate) async fn delete_ended(tx: &mut Tx, now_s: i64, revoked_ms: i64) -> Result<(), StoreError> {
    let done =
        sqlx::query("DELETE FROM relay_exhausted WHERE until_s <= ?").bind(now_s).execute(&mut **tx).await?;
    mark(tx, &done);
    let sql = "DELETE FROM relay_revocations WHERE revoked_ms < ?";
    let done = sqlx::query(sql).bind(revoked_ms).execute(&mut **tx).await?;
    mark(tx, &done);
    Ok(())
}

fn mark(tx: &mut Tx, done: &SqliteQueryResult) {
    if done.rows_affected() > 0 {
        tx.mark_changed(Change::RelayRestrictions);
    }
}
