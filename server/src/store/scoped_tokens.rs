//! Stores scoped API tokens.

use sqlx::SqliteConnection;

use super::clusters::ClusterId;
use super::{Change, StoreError, Tx, Unparsed, bytes, parse_rows, parse_text, with_name};
use crate::types::api_scope::{Scopes, TokenName};

/// The first data format that supports the scopes `relay-issue` and `relay-quotas`.
pub(crate) const RELAY_SCOPES_SCHEMA: i64 = 25;

/// A scoped token, without its value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScopedTokenRow {
    pub(crate) name: TokenName,
    pub(crate) digest: [u8; 32],
    pub(crate) scopes: Scopes,
    /// The cluster to which the token is bound.
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) created_ms: i64,
    pub(crate) expires_ms: Option<i64>,
    pub(crate) last_used_ms: Option<i64>,
}

type Raw = (String, Vec<u8>, String, Option<i64>, i64, Option<i64>, Option<i64>, bool);

impl TryFrom<Raw> for ScopedTokenRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        let (name, digest, scopes, cluster, created_ms, expires_ms, last_used_ms, predates_quotas) = raw;
        let scopes = Scopes::from_words(&scopes);

        Ok(Self {
            name: parse_text("scoped_tokens.name", &name)?,
            digest: bytes("scoped_tokens.digest", &digest)?,
            scopes: if predates_quotas { scopes.without_quotas() } else { scopes },
            cluster: cluster.map(ClusterId),
            created_ms,
            expires_ms,
            last_used_ms,
        })
    }
}

/// All tokens, also expired ones.
pub(crate) async fn all(db: &mut SqliteConnection) -> Result<Vec<ScopedTokenRow>, StoreError> {
    let sql = "SELECT name, digest, scopes, cluster_id, created_ms, expires_ms, last_used_ms, predates_quotas
               FROM scoped_tokens";
    let rows: Vec<Raw> = sqlx::query_as(sql).fetch_all(db).await?;
    Ok(parse_rows(rows, |raw: &Raw| with_name("name", &raw.0)))
}

/// Adds a token.
pub(crate) async fn insert(tx: &mut Tx, row: &ScopedTokenRow) -> Result<(), StoreError> {
    let sql = "INSERT INTO scoped_tokens (name, digest, scopes, cluster_id, created_ms, expires_ms)
               VALUES (?, ?, ?, ?, ?, ?)";
    sqlx::query(sql)
        .bind(row.name.to_string())
        .bind(row.digest.to_vec())
        .bind(row.scopes.words())
        .bind(row.cluster.map(|cluster| cluster.0))
        .bind(row.created_ms)
        .bind(row.expires_ms)
        .execute(&mut **tx)
        .await?;
    tx.mark_changed(Change::ScopedTokens);
    Ok(())
}

/// Deletes a token. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, name: &str) -> Result<bool, StoreError> {
    let done = sqlx::query("DELETE FROM scoped_tokens WHERE name = ?").bind(name).execute(&mut **tx).await?;
    tx.mark_changed(Change::ScopedTokens);
    Ok(done.rows_affected() > 0)
}

/// Stores a token's last use. The copy in memory has it already.
pub(crate) async fn note_use(tx: &mut Tx, digest: [u8; 32], at_ms: i64) -> Result<(), StoreError> {
    let sql = "UPDATE scoped_tokens SET last_used_ms = ? WHERE digest = ?";
    sqlx::query(sql).bind(at_ms).bind(digest.to_vec()).execute(&mut **tx).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use sqlx::sqlite::SqlitePoolOptions;

    use crate::store::MIGRATIONS;

    #[tokio::test]
    async fn only_tokens_from_before_quotas_lose_access_to_them() {
        for (format, expected) in [(20, "read relay-issue"), (24, "read relay-credentials")] {
            let pool = SqlitePoolOptions::new().max_connections(1).connect("sqlite::memory:").await.unwrap();
            MIGRATIONS.run_to(format, &pool).await.unwrap();
            let history = "UPDATE _sqlx_migrations SET installed_on = '2020-01-01 00:00:00';
                INSERT INTO scoped_tokens (name, digest, scopes, created_ms)
                VALUES ('web', zeroblob(32), 'read relay-credentials', 1000 * unixepoch())";
            sqlx::raw_sql(history).execute(&pool).await.unwrap();

            MIGRATIONS.run(&pool).await.unwrap();
            let tokens = super::all(&mut pool.acquire().await.unwrap()).await.unwrap();
            assert_eq!(tokens[0].scopes.words(), expected);
        }
    }
}
