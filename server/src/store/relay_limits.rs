//! Stores daily quotas and credential revocations for relay users.

use meetpoint_turn::{Restrictions, Usage, UserTimes};
use serde_json::json;
use sqlx::query::QueryScalar;
use sqlx::sqlite::SqliteArguments;
use sqlx::{Sqlite, SqliteConnection, SqliteExecutor};

use super::changeset::{Changeset, Value};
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
             ON CONFLICT (user) DO UPDATE SET until_s = excluded.until_s WHERE until_s != excluded.until_s
             RETURNING user"
        )
    };
}

/// The current restrictions of some users: the time of the revocation in milliseconds, and the end
/// of the exhausted quota in seconds.
pub(crate) struct RestrictionUpdate(Vec<(String, Option<i64>, Option<i64>)>);

impl RestrictionUpdate {
    pub(crate) async fn read(db: &mut SqliteConnection, users: &[String]) -> Result<Self, StoreError> {
        let sql = "SELECT value, (SELECT revoked_ms FROM relay_revocations WHERE user = value),
            (SELECT until_s FROM relay_exhausted WHERE user = value) FROM json_each(?)";
        Ok(Self(sqlx::query_as(sql).bind(json!(users).to_string()).fetch_all(db).await?))
    }

    pub(crate) fn apply(self, restrictions: &mut Restrictions) {
        for (user, revoked_ms, until_s) in self.0 {
            restrictions.revoked_unix_ms.set(&user, revoked_ms.map(i64::unsigned_abs));
            restrictions.exhausted_until_unix_s.set(&user, until_s.map(i64::unsigned_abs));
        }
    }
}

/// Returns the users whose restrictions a changeset modifies.
pub(crate) fn users_in(changeset: &Changeset) -> impl Iterator<Item = &String> {
    let parts =
        changeset.iter().filter(|part| matches!(&*part.table, "relay_revocations" | "relay_exhausted"));
    parts.flat_map(|part| part.rows.iter().chain(&part.gone)).filter_map(|row| match row.first() {
        Some(Value::Text(user)) => Some(user),
        _ => None,
    })
}

/// All revocations and exhausted quotas.
pub(crate) async fn restrictions(db: &mut SqliteConnection) -> Result<Restrictions, StoreError> {
    Ok(Restrictions {
        revoked_unix_ms: by_user(db, "SELECT user, revoked_ms FROM relay_revocations").await?,
        exhausted_until_unix_s: by_user(db, "SELECT user, until_s FROM relay_exhausted").await?,
    })
}

async fn by_user(db: &mut SqliteConnection, sql: &'static str) -> Result<UserTimes, StoreError> {
    let rows: Vec<(String, i64)> = sqlx::query_as(sql).fetch_all(db).await?;
    Ok(rows.into_iter().map(|(user, time)| (user, time.unsigned_abs())).collect())
}

/// Whether the registry has these tables. That of a follower is read before its migrations have run.
pub(crate) async fn exist(db: &mut SqliteConnection) -> Result<bool, StoreError> {
    let sql = "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'relay_revocations')";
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

/// Returns a user's bytes per day, if a quota is set.
pub(crate) async fn quota(db: impl SqliteExecutor<'_>, user: &str) -> Result<Option<i64>, StoreError> {
    let sql = "SELECT bytes_per_day FROM relay_quotas WHERE user = ?";
    Ok(sqlx::query_scalar(sql).bind(user).fetch_optional(db).await?)
}

/// Returns the time of a user's revocation, if there is one.
pub(crate) async fn revoked_ms(db: impl SqliteExecutor<'_>, user: &str) -> Result<Option<i64>, StoreError> {
    let sql = "SELECT revoked_ms FROM relay_revocations WHERE user = ?";
    Ok(sqlx::query_scalar(sql).bind(user).fetch_optional(db).await?)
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

    let sql = "DELETE FROM relay_exhausted WHERE ? IN ('*', user) AND user NOT GLOB 'node:*' RETURNING user";
    change(tx, sqlx::query_scalar(sql).bind(user)).await?;

    let sql = note_exhausted!("?2 IN ('*', user)");
    change(tx, sqlx::query_scalar(sql).bind(now_s).bind(user)).await
}

/// Notes those of these users who have used up their quota.
pub(crate) async fn note_exhausted(tx: &mut Tx, now_s: i64, users: &Usage) -> Result<(), StoreError> {
    let sql = note_exhausted!("user IN (SELECT key FROM json_each(?2))");
    change(tx, sqlx::query_scalar(sql).bind(now_s).bind(json!(users).to_string())).await
}

/// Blocks each user until the given Unix time in seconds, or unblocks it if there is no time.
pub(crate) async fn set_exhausted(tx: &mut Tx, users: &[(String, Option<u64>)]) -> Result<(), StoreError> {
    let users = json!(users).to_string();
    let sql =
        "DELETE FROM relay_exhausted WHERE user IN (SELECT value ->> 0 FROM json_each(?)) RETURNING user";
    change(tx, sqlx::query_scalar(sql).bind(&users)).await?;

    let sql = "INSERT INTO relay_exhausted (user, until_s)
        SELECT value ->> 0, value ->> 1 FROM json_each(?) WHERE value ->> 1 IS NOT NULL RETURNING user";
    change(tx, sqlx::query_scalar(sql).bind(&users)).await
}

/// Stores a revocation. Its time is later than that of the user's last one, even if the clock was set back.
pub(crate) async fn revoke(tx: &mut Tx, user: &str, now_ms: i64) -> Result<(), StoreError> {
    let sql = "INSERT INTO relay_revocations (user, revoked_ms) VALUES (?, ?)
        ON CONFLICT (user) DO UPDATE SET revoked_ms = max(revoked_ms + 1, excluded.revoked_ms) RETURNING user";
    change(tx, sqlx::query_scalar(sql).bind(user).bind(now_ms)).await
}

/// Deletes a user's revocation, if there is one.
pub(crate) async fn restore(tx: &mut Tx, user: &str) -> Result<(), StoreError> {
    let sql = "DELETE FROM relay_revocations WHERE user = ? RETURNING user";
    change(tx, sqlx::query_scalar(sql).bind(user)).await
}

/// Deletes the exhaustions that have ended, and the revocations from before `revoked_ms`.
pub(crate) async fn delete_ended(tx: &mut Tx, now_s: i64, revoked_ms: i64) -> Result<(), StoreError> {
    let sql = "DELETE FROM relay_exhausted WHERE until_s <= ? RETURNING user";
    change(tx, sqlx::query_scalar(sql).bind(now_s)).await?;

    let sql = "DELETE FROM relay_revocations WHERE revoked_ms < ? RETURNING user";
    change(tx, sqlx::query_scalar(sql).bind(revoked_ms)).await
}

/// Runs a statement that returns the users whose restrictions it changes, and marks them.
async fn change(
    tx: &mut Tx,
    statement: QueryScalar<'_, Sqlite, String, SqliteArguments>,
) -> Result<(), StoreError> {
    let users = statement.fetch_all(&mut **tx).await?;
    if !users.is_empty() {
        tx.mark_changed(Change::RestrictedUsers(users));
    }
    Ok(())
}
