//! Stores decisions, which are write-once values: the first value that a node writes under a given
//! name wins.

use meetpoint_proto::LeaseName;
use sqlx::SqliteConnection;

use super::StoreError;
use super::clusters::ClusterId;
use crate::util::clock::UnixMs;

/// The value that was decided under this name.
pub(crate) async fn find(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    name: &LeaseName,
) -> Result<Option<Vec<u8>>, StoreError> {
    let name = name.as_str();
    let value =
        sqlx::query_scalar!("SELECT value FROM decisions WHERE cluster_id = ? AND name = ?", cluster.0, name)
            .fetch_optional(db)
            .await?;
    Ok(value)
}

/// The number of decisions in a cluster.
pub(crate) async fn count(db: &mut SqliteConnection, cluster: ClusterId) -> Result<i64, StoreError> {
    let count = sqlx::query_scalar!("SELECT count(*) FROM decisions WHERE cluster_id = ?", cluster.0)
        .fetch_one(db)
        .await?;
    Ok(count)
}

/// Stores a decision under a name that has none yet.
pub(crate) async fn add(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    name: &LeaseName,
    value: &[u8],
    now: UnixMs,
) -> Result<(), StoreError> {
    let name = name.as_str();
    sqlx::query!(
        "INSERT INTO decisions (cluster_id, name, value, made_at) VALUES (?, ?, ?, ?)",
        cluster.0,
        name,
        value,
        now.0
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Deletes the decision with this name, if there is one.
pub(crate) async fn forget(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    name: &LeaseName,
) -> Result<(), StoreError> {
    let name = name.as_str();
    sqlx::query!("DELETE FROM decisions WHERE cluster_id = ? AND name = ?", cluster.0, name)
        .execute(db)
        .await?;
    Ok(())
}

/// Deletes the decisions that were made before a time.
pub(crate) async fn forget_older(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    than: UnixMs,
) -> Result<(), StoreError> {
    sqlx::query!("DELETE FROM decisions WHERE cluster_id = ? AND made_at < ?", cluster.0, than.0)
        .execute(db)
        .await?;
    Ok(())
}
