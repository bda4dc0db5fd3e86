//! Stores which credentials came from a server's settings, and which of them have been replaced.

use meetpoint_proto::id::TokenId;
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::{StoreError, bytes};

/// Where a server has read its own join token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenSource {
    /// `--join-token`, its variable or its key in the configuration file.
    Setting,
    /// The file in the data directory.
    File,
}

impl TokenSource {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Setting => "setting",
            Self::File => "file",
        }
    }

    fn parse(text: &str) -> Option<Self> {
        [Self::Setting, Self::File].into_iter().find(|source| source.as_str() == text)
    }
}

/// Returns the unrevoked tokens that a server has started with. Those from before the source was
/// recorded have none, and are recognized by their `label`.
pub(crate) async fn start_tokens(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    label: &str,
) -> Result<Vec<(TokenId, Option<TokenSource>)>, StoreError> {
    let sql = "SELECT token_id, start_source FROM join_tokens
               WHERE cluster_id = ? AND revoked_ms IS NULL AND (start_source IS NOT NULL OR label = ?)";
    let rows: Vec<(Vec<u8>, Option<String>)> =
        sqlx::query_as(sql).bind(cluster.0).bind(label).fetch_all(db).await?;

    let parse = |(id, source): (Vec<u8>, Option<String>)| {
        let id = TokenId::from_bytes(id.try_into().ok()?);
        Some((id, source.as_deref().and_then(TokenSource::parse)))
    };
    Ok(rows.into_iter().filter_map(parse).collect())
}

/// Returns whether a usable token for nodes exists that no server has started with. `label` is that
/// of the start tokens.
pub(crate) async fn has_created_token(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    label: &str,
    now_ms: i64,
) -> Result<bool, StoreError> {
    let sql = "SELECT EXISTS (SELECT 1 FROM join_tokens
               WHERE cluster_id = ?1 AND start_source IS NULL AND label != ?2 AND came_by IS NULL AND scope != 'seed'
                 AND revoked_ms IS NULL AND coalesce(expires_ms > ?3, 1) AND coalesce(uses < max_uses, 1))";
    Ok(sqlx::query_scalar(sql).bind(cluster.0).bind(label).bind(now_ms).fetch_one(db).await?)
}

/// Records where a server has read a token.
pub(crate) async fn set_source(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &TokenId,
    source: TokenSource,
) -> Result<(), StoreError> {
    sqlx::query(
        "UPDATE join_tokens SET start_source = ?1
         WHERE cluster_id = ?2 AND token_id = ?3 AND start_source IS NOT ?1",
    )
    .bind(source.as_str())
    .bind(cluster.0)
    .bind(id.as_bytes().as_slice())
    .execute(db)
    .await?;
    Ok(())
}

/// Records whether a token was revoked only because a setting has changed.
pub(crate) async fn set_replaced(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &TokenId,
    is_replaced: bool,
) -> Result<(), StoreError> {
    sqlx::query("UPDATE join_tokens SET replaced = ? WHERE cluster_id = ? AND token_id = ?")
        .bind(is_replaced)
        .bind(cluster.0)
        .bind(id.as_bytes().as_slice())
        .execute(db)
        .await?;
    Ok(())
}

/// Makes a replaced token valid again. Returns `false` if the token was not replaced.
pub(crate) async fn reinstate(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &TokenId,
) -> Result<bool, StoreError> {
    let sql = "UPDATE join_tokens SET revoked_ms = NULL, replaced = 0
               WHERE cluster_id = ? AND token_id = ? AND replaced = 1";
    let done = sqlx::query(sql).bind(cluster.0).bind(id.as_bytes().as_slice()).execute(db).await?;
    Ok(done.rows_affected() > 0)
}

/// Returns the digest of the API token that is valid instead of this one, if it has been replaced.
pub(crate) async fn successor(
    db: &mut SqliteConnection,
    role: &str,
    digest: &[u8; 32],
) -> Result<Option<[u8; 32]>, StoreError> {
    let sql = "SELECT successor FROM replaced_api_tokens WHERE role = ? AND digest = ?";
    let found: Option<Vec<u8>> =
        sqlx::query_scalar(sql).bind(role).bind(digest.as_slice()).fetch_optional(db).await?;

    let parsed = found.map(|found| bytes("replaced_api_tokens.successor", &found)).transpose();
    parsed.map_err(|unparsed| unparsed.in_row(super::with_name("role", role)))
}

/// Records that an API token has been replaced. Its successor also succeeds all that it replaced.
pub(crate) async fn replace_api_token(
    db: &mut SqliteConnection,
    role: &str,
    digest: &[u8; 32],
    successor: &[u8; 32],
) -> Result<(), StoreError> {
    for sql in [
        "INSERT INTO replaced_api_tokens (role, digest, successor) VALUES (?1, ?2, ?3) ON CONFLICT DO NOTHING",
        "UPDATE replaced_api_tokens SET successor = ?3 WHERE role = ?1 AND successor = ?2",
    ] {
        sqlx::query(sql)
            .bind(role)
            .bind(digest.as_slice())
            .bind(successor.as_slice())
            .execute(&mut *db)
            .await?;
    }
    Ok(())
}
