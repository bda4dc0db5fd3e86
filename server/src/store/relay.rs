//! Stores relay credentials: static users, and the secrets used to mint time-limited credentials.

use meetpoint_turn::LongTermKeys;
use sqlx::{SqliteConnection, SqliteExecutor};

use super::{Change, StoreError, Tx, Unparsed, bytes, parse_page, parse_rows, with_name};
use crate::util::page::Page;

/// A static user, with the keys that are derived from the password; the password itself is not stored.
#[derive(Debug, Clone)]
pub(crate) struct UserRow {
    pub(crate) name: String,
    pub(crate) keys: LongTermKeys,
    pub(crate) created_ms: i64,
    pub(crate) changed_ms: i64,
}

#[derive(sqlx::FromRow)]
struct RawUser {
    name: String,
    md5_key: Vec<u8>,
    sha256_key: Vec<u8>,
    created_ms: i64,
    changed_ms: i64,
}

impl TryFrom<RawUser> for UserRow {
    type Error = Unparsed;

    fn try_from(raw: RawUser) -> Result<Self, Unparsed> {
        let keys = LongTermKeys {
            md5: bytes("relay_users.md5_key", &raw.md5_key)?,
            sha256: bytes("relay_users.sha256_key", &raw.sha256_key)?,
        };
        Ok(Self { name: raw.name, keys, created_ms: raw.created_ms, changed_ms: raw.changed_ms })
    }
}

/// A credential secret. It has no `Debug`, so that it can't be logged.
#[derive(Clone)]
pub(crate) struct SecretRow {
    pub(crate) id: i64,
    pub(crate) secret: String,
    pub(crate) created_ms: i64,
    /// No credential minted with it, and no allocation made with such a credential, ends later.
    pub(crate) needed_until_ms: i64,
}

/// All users, by name.
pub(crate) async fn users(db: impl SqliteExecutor<'_>) -> Result<Vec<UserRow>, StoreError> {
    let rows = sqlx::query_as!(
        RawUser,
        "SELECT name, md5_key, sha256_key, created_ms, changed_ms FROM relay_users ORDER BY name"
    )
    .fetch_all(db)
    .await?;
    Ok(parse_rows(rows, found))
}

/// Returns the user with this name, if there is one.
pub(crate) async fn find_user(
    db: impl SqliteExecutor<'_>,
    name: &str,
) -> Result<Option<UserRow>, StoreError> {
    let sql = "SELECT name, md5_key, sha256_key, created_ms, changed_ms FROM relay_users WHERE name = ?";
    let rows = sqlx::query_as(sql).bind(name).fetch_all(db).await?;
    Ok(parse_rows(rows, found).pop())
}

fn found(raw: &RawUser) -> String {
    with_name("name", &raw.name)
}

/// The user of that name.
pub(crate) async fn user(db: impl SqliteExecutor<'_>, name: &str) -> Result<Option<UserRow>, StoreError> {
    let row = sqlx::query_as!(
        RawUser,
        "SELECT name, md5_key, sha256_key, created_ms, changed_ms FROM relay_users WHERE name = ?",
        name
    )
    .fetch_optional(db)
    .await?;
    Ok(parse_rows(row.into_iter().collect(), found).pop())
}

/// Whether there is a user of that name.
pub(crate) async fn has_user(db: &mut SqliteConnection, name: &str) -> Result<bool, StoreError> {
    let query = sqlx::query_scalar!(r#"SELECT 1 AS "one!" FROM relay_users WHERE name = ?"#, name);
    Ok(query.fetch_optional(db).await?.is_some())
}

/// The number of users.
pub(crate) async fn count_users(db: &mut SqliteConnection) -> Result<i64, StoreError> {
    Ok(sqlx::query_scalar!("SELECT count(*) FROM relay_users").fetch_one(db).await?)
}

/// At most `limit` users with a name above `after`, by name.
pub(crate) async fn page_users(
    db: impl SqliteExecutor<'_>,
    after: Option<&str>,
    limit: u32,
) -> Result<Page<UserRow>, StoreError> {
    // Every name sorts above the empty one.
    let (after, wanted) = (after.unwrap_or_default(), limit + 1);
    let rows = sqlx::query_as!(
        RawUser,
        "SELECT name, md5_key, sha256_key, created_ms, changed_ms FROM relay_users
         WHERE name > ? ORDER BY name LIMIT ?",
        after,
        wanted
    )
    .fetch_all(db)
    .await?;
    Ok(parse_page(Page::of(rows, limit, |raw| raw.name.clone()), found))
}

/// Adds a user, or replaces a known one's keys. Returns the new row.
pub(crate) async fn upsert_user(
    tx: &mut Tx,
    name: &str,
    keys: &LongTermKeys,
    now_ms: i64,
) -> Result<UserRow, StoreError> {
    let (md5, sha256) = (keys.md5.as_slice(), keys.sha256.as_slice());
    let row = sqlx::query_as!(
        RawUser,
        "INSERT INTO relay_users (name, md5_key, sha256_key, created_ms, changed_ms) VALUES (?1, ?2, ?3, ?4, ?4)
         ON CONFLICT (name) DO UPDATE
         SET md5_key = excluded.md5_key, sha256_key = excluded.sha256_key, changed_ms = excluded.changed_ms
         RETURNING name, md5_key, sha256_key, created_ms, changed_ms",
        name,
        md5,
        sha256,
        now_ms
    )
    .fetch_one(&mut **tx)
    .await?;
    tx.mark_changed(Change::RelayUser(name.to_owned()));
    UserRow::try_from(row).map_err(|unparsed| unparsed.in_row(with_name("name", name)))
}

/// Removes a user. False if there is none.
pub(crate) async fn delete_user(tx: &mut Tx, name: &str) -> Result<bool, StoreError> {
    let done = sqlx::query!("DELETE FROM relay_users WHERE name = ?", name).execute(&mut **tx).await?;
    tx.mark_changed(Change::RelayUser(name.to_owned()));
    Ok(done.rows_affected() > 0)
}

/// All secrets, the current one first.
pub(crate) async fn secrets(db: impl SqliteExecutor<'_>) -> Result<Vec<SecretRow>, StoreError> {
    let rows = sqlx::query_as!(
        SecretRow,
        r#"SELECT id AS "id!", secret, created_ms, needed_until_ms FROM relay_secrets ORDER BY id DESC"#
    )
    .fetch_all(db)
    .await?;
    Ok(rows)
}

/// Adds a secret, which is the current one from now on.
pub(crate) async fn insert_secret(
    tx: &mut Tx,
    secret: &str,
    needed_until_ms: i64,
    now_ms: i64,
) -> Result<(), StoreError> {
    sqlx::query!(
        "INSERT INTO relay_secrets (secret, created_ms, needed_until_ms) VALUES (?, ?, ?)",
        secret,
        now_ms,
        needed_until_ms
    )
    .execute(&mut **tx)
    .await?;
    tx.mark_changed(Change::RelaySecrets);
    Ok(())
}

/// Notes that a secret is needed at least until then.
pub(crate) async fn need_secret(tx: &mut Tx, id: i64, until_ms: i64) -> Result<(), StoreError> {
    sqlx::query!(
        "UPDATE relay_secrets SET needed_until_ms = max(needed_until_ms, ?) WHERE id = ?",
        until_ms,
        id
    )
    .execute(&mut **tx)
    .await?;
    tx.mark_changed(Change::RelaySecrets);
    Ok(())
}

/// Drops a secret.
pub(crate) async fn delete_secret(tx: &mut Tx, id: i64) -> Result<(), StoreError> {
    sqlx::query!("DELETE FROM relay_secrets WHERE id = ?", id).execute(&mut **tx).await?;
    tx.mark_changed(Change::RelaySecrets);
    Ok(())
}

/// Drops the secrets that no credential needs any more, except the current one.
pub(crate) async fn delete_unneeded_secrets(tx: &mut Tx, now_ms: i64) -> Result<(), StoreError> {
    sqlx::query!(
        "DELETE FROM relay_secrets
         WHERE needed_until_ms <= ? AND id < (SELECT max(id) FROM relay_secrets)",
        now_ms
    )
    .execute(&mut **tx)
    .await?;
    tx.mark_changed(Change::RelaySecrets);
    Ok(())
}
