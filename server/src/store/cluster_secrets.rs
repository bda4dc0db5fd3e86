//! Stores the keys derived from cluster secrets, which are used to verify the HMAC sent by a node.

use meetpoint_proto::id::SecretId;
use meetpoint_proto::secret::SecretKey;
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::{StoreError, Unparsed, bytes, parse_rows, with_id};

/// A registered cluster secret.
#[derive(Debug, Clone)]
pub(crate) struct ClusterSecretRow {
    pub(crate) id: SecretId,
    pub(crate) key: SecretKey,
    pub(crate) created_ms: i64,
}

struct Raw {
    secret_id: Vec<u8>,
    mac_key: Vec<u8>,
    created_ms: i64,
}

impl TryFrom<Raw> for ClusterSecretRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        Ok(Self {
            id: SecretId::from_bytes(bytes("cluster_secrets.secret_id", &raw.secret_id)?),
            key: SecretKey::from_bytes(bytes("cluster_secrets.mac_key", &raw.mac_key)?),
            created_ms: raw.created_ms,
        })
    }
}

/// All secrets of a cluster, the newest first.
pub(crate) async fn all(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
) -> Result<Vec<ClusterSecretRow>, StoreError> {
    let rows = sqlx::query_as!(
        Raw,
        "SELECT secret_id, mac_key, created_ms FROM cluster_secrets
         WHERE cluster_id = ? ORDER BY created_ms DESC, secret_id",
        cluster.0
    )
    .fetch_all(db)
    .await?;
    Ok(parse_rows(rows, |raw: &Raw| with_id("secret_id", &raw.secret_id)))
}

/// Adds a secret.
pub(crate) async fn insert(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    secret: &ClusterSecretRow,
) -> Result<(), StoreError> {
    let (id, key) = (secret.id.as_bytes().as_slice(), secret.key.as_bytes().as_slice());
    sqlx::query!(
        "INSERT INTO cluster_secrets (cluster_id, secret_id, mac_key, created_ms) VALUES (?, ?, ?, ?)",
        cluster.0,
        id,
        key,
        secret.created_ms
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Deletes a secret. False if there is none.
pub(crate) async fn delete(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &SecretId,
) -> Result<bool, StoreError> {
    let id = id.as_bytes().as_slice();
    let done =
        sqlx::query!("DELETE FROM cluster_secrets WHERE cluster_id = ? AND secret_id = ?", cluster.0, id)
            .execute(db)
            .await?;
    Ok(done.rows_affected() > 0)
}
