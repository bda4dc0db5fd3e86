//! Stores lockouts, which block any node owned by a given user from joining.

use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::nodes::text_of;
use super::{Change, StoreError, Tx, attestations};
use crate::util::page::Page;

/// Those of these owners who are locked out.
pub(crate) async fn among(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    owners: &[String],
) -> Result<Vec<String>, StoreError> {
    if owners.is_empty() {
        return Ok(Vec::new());
    }
    let sql = "SELECT owner FROM lockouts WHERE cluster_id = ? AND owner IN (SELECT value FROM json_each(?))";
    let owners = text_of(&owners)?;
    Ok(sqlx::query_scalar(sql).bind(cluster.0).bind(owners).fetch_all(db).await?)
}

/// At most `limit` owners above `after`, each with the time of the lock-out.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    after: &str,
    limit: u32,
) -> Result<Page<(String, i64)>, StoreError> {
    let sql =
        "SELECT owner, since_ms FROM lockouts WHERE cluster_id = ? AND owner > ? ORDER BY owner LIMIT ?";
    let rows: Vec<(String, i64)> =
        sqlx::query_as(sql).bind(cluster.0).bind(after).bind(limit + 1).fetch_all(db).await?;
    Ok(Page::of(rows, limit, |(owner, _)| owner.clone()))
}

pub(crate) async fn count(db: &mut SqliteConnection, cluster: ClusterId) -> Result<i64, StoreError> {
    Ok(sqlx::query_scalar("SELECT count(*) FROM lockouts WHERE cluster_id = ?")
        .bind(cluster.0)
        .fetch_one(db)
        .await?)
}

/// Locks an owner out. False if the owner was locked out already.
pub(crate) async fn insert(
    tx: &mut Tx,
    cluster: ClusterId,
    owner: &str,
    now_ms: i64,
) -> Result<bool, StoreError> {
    let sql = "INSERT INTO lockouts (cluster_id, owner, since_ms) VALUES (?, ?, ?) ON CONFLICT DO NOTHING";
    let done = sqlx::query(sql).bind(cluster.0).bind(owner).bind(now_ms).execute(&mut **tx).await?;
    for node in attestations::nodes_of(tx, cluster, owner).await? {
        tx.mark_changed(Change::Registration(Some(node)));
    }
    tx.mark_changed(Change::LockOut(cluster, owner.to_owned()));
    Ok(done.rows_affected() > 0)
}

/// Lifts a lock-out. False if there is none.
pub(crate) async fn delete(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    owner: &str,
) -> Result<bool, StoreError> {
    let sql = "DELETE FROM lockouts WHERE cluster_id = ? AND owner = ?";
    Ok(sqlx::query(sql).bind(cluster.0).bind(owner).execute(db).await?.rows_affected() > 0)
}
