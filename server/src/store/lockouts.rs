//! Stores lockouts, which block any node owned by a given user from joining.

use data_encoding::HEXLOWER;
use meetpoint_proto::NodeId;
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

/// Returns the time of an owner's lockout, if there is one.
pub(crate) async fn since_ms(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    owner: &str,
) -> Result<Option<i64>, StoreError> {
    let sql = "SELECT since_ms FROM lockouts WHERE cluster_id = ? AND owner = ?";
    Ok(sqlx::query_scalar(sql).bind(cluster.0).bind(owner).fetch_optional(db).await?)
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

/// Returns each node's pass expiry in Unix seconds. The result is 0 if its owner is locked out, and
/// the largest integer for an unregistered node in a cluster with issuers.
pub(crate) async fn access_expiries(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    nodes: Vec<NodeId>,
) -> Result<Vec<(NodeId, Option<u64>)>, StoreError> {
    let sql = "SELECT CASE
            WHEN NOT EXISTS (SELECT 1 FROM nodes WHERE cluster_id = ?1 AND node_id = unhex(wanted.value))
                THEN (SELECT ?3 FROM issuers WHERE cluster_id = ?1)
            WHEN EXISTS (SELECT 1 FROM lockouts
                WHERE cluster_id = ?1 AND owner = attestation ->> '$.attributes.owner') THEN 0
            ELSE CAST(attestation ->> '$.pass.terms.until_unix_s' AS INTEGER) END
        FROM json_each(?2) AS wanted LEFT JOIN node_attestations
            ON cluster_id = ?1 AND node_id = unhex(wanted.value) AND json_valid(attestation)
        ORDER BY wanted.key";
    let ids = text_of(&nodes.iter().map(|id| HEXLOWER.encode(id.as_bytes())).collect::<Vec<_>>())?;

    let times: Vec<Option<i64>> =
        sqlx::query_scalar(sql).bind(cluster.0).bind(ids).bind(i64::MAX).fetch_all(db).await?;
    Ok(nodes.into_iter().zip(times).map(|(node, time)| (node, time.map(i64::unsigned_abs))).collect())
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
