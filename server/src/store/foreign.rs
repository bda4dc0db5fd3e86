//! Stores foreign clusters, which are hosted by another server.

use meetpoint_proto::{ClusterName, PublicKey};
use sqlx::SqliteExecutor;

use super::{Change, StoreError, Tx, Unparsed, bytes, parse_rows, parse_text, with_name};

/// A registered foreign cluster.
#[derive(Debug, Clone)]
pub(crate) struct ForeignRow {
    pub(crate) name: ClusterName,
    pub(crate) public_key: PublicKey,
    pub(crate) created_ms: i64,
}

struct Raw {
    name: String,
    public_key: Vec<u8>,
    created_ms: i64,
}

impl TryFrom<Raw> for ForeignRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        Ok(Self {
            name: parse_text("foreign_clusters.name", &raw.name)?,
            public_key: PublicKey::from_bytes(bytes("foreign_clusters.public_key", &raw.public_key)?),
            created_ms: raw.created_ms,
        })
    }
}

/// All foreign clusters, ordered by name.
pub(crate) async fn all(db: impl SqliteExecutor<'_>) -> Result<Vec<ForeignRow>, StoreError> {
    let query =
        sqlx::query_as!(Raw, "SELECT name, public_key, created_ms FROM foreign_clusters ORDER BY name");
    Ok(parse_rows(query.fetch_all(db).await?, |raw: &Raw| with_name("name", &raw.name)))
}

/// Adds a foreign cluster, or replaces its key.
pub(crate) async fn put(tx: &mut Tx, row: &ForeignRow) -> Result<(), StoreError> {
    let (name, key) = (row.name.as_str(), row.public_key.as_bytes().as_slice());
    sqlx::query!(
        "INSERT INTO foreign_clusters (name, public_key, created_ms) VALUES (?, ?, ?)
         ON CONFLICT (name) DO UPDATE SET public_key = excluded.public_key",
        name,
        key,
        row.created_ms
    )
    .execute(&mut **tx)
    .await?;
    tx.mark_changed(Change::ForeignClusters);
    Ok(())
}

/// Deletes a foreign cluster. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, name: &ClusterName) -> Result<bool, StoreError> {
    let name = name.as_str();
    let done = sqlx::query!("DELETE FROM foreign_clusters WHERE name = ?", name).execute(&mut **tx).await?;
    tx.mark_changed(Change::ForeignClusters);
    Ok(done.rows_affected() > 0)
}
