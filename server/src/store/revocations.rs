//! Stores revocations. Each one records a removed node and when its membership certificate expires.

use meetpoint_proto::{NodeId, NodeName};
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::nodes::{lower_bound, node_id, page_by_node_id};
use super::{Change, StoreError, Tx, Unparsed, bytes, parse_text};
use crate::util::page::Page;

/// A removed node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RevocationRow {
    pub(crate) node: NodeId,
    /// The node's name when it was removed.
    pub(crate) name: NodeName,
    pub(crate) revoked_ms: i64,
    pub(crate) until_s: i64,
}

struct Raw {
    node_id: Vec<u8>,
    name: String,
    revoked_ms: i64,
    until_s: i64,
}

impl TryFrom<Raw> for RevocationRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        Ok(Self {
            node: NodeId::from_bytes(bytes("revocations.node_id", &raw.node_id)?),
            name: parse_text("revocations.name", &raw.name)?,
            revoked_ms: raw.revoked_ms,
            until_s: raw.until_s,
        })
    }
}

/// At most `limit` revocations with a node id above `after`, ordered by id.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    after: Option<NodeId>,
    limit: u32,
) -> Result<Page<RevocationRow>, StoreError> {
    let (after, wanted) = (lower_bound(after), limit + 1);
    let rows = sqlx::query_as!(
        Raw,
        "SELECT node_id, name, revoked_ms, until_s FROM revocations
         WHERE cluster_id = ? AND node_id > ? ORDER BY node_id LIMIT ?",
        cluster.0,
        after,
        wanted
    )
    .fetch_all(db)
    .await?;
    Ok(page_by_node_id(rows, limit, |raw| &raw.node_id))
}

/// The revocations of all clusters that peers still have to know, the last to end first: cluster, node, and the expiry of the node's last
/// certificate in seconds since 1970.
pub(crate) async fn in_force(
    db: impl SqliteExecutor<'_>,
    now_s: i64,
    limit: u32,
) -> Result<Vec<(ClusterId, NodeId, i64)>, StoreError> {
    let rows = sqlx::query!(
        r#"SELECT cluster_id AS "cluster_id!", node_id, until_s FROM revocations
           WHERE until_s > ? ORDER BY until_s DESC LIMIT ?"#,
        now_s,
        limit
    )
    .fetch_all(db)
    .await?;
    Ok(rows
        .iter()
        .filter_map(|raw| Some((ClusterId(raw.cluster_id), node_id(&raw.node_id)?, raw.until_s)))
        .collect())
}

/// The time until which a removed node's certificates may be valid, in seconds since 1970. `None` if the node is not removed.
pub(crate) async fn until(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    node: &NodeId,
) -> Result<Option<i64>, StoreError> {
    let node = node.as_bytes().as_slice();
    let query = sqlx::query_scalar!(
        "SELECT until_s FROM revocations WHERE cluster_id = ? AND node_id = ?",
        cluster.0,
        node
    );
    Ok(query.fetch_optional(db).await?)
}

/// The number of revocations in a cluster.
pub(crate) async fn count(db: &mut SqliteConnection, cluster: ClusterId) -> Result<i64, StoreError> {
    let count = sqlx::query_scalar!("SELECT count(*) FROM revocations WHERE cluster_id = ?", cluster.0)
        .fetch_one(db)
        .await?;
    Ok(count)
}

/// Adds a revocation, or replaces the node's existing one.
pub(crate) async fn put(
    tx: &mut Tx,
    cluster: ClusterId,
    revocation: &RevocationRow,
) -> Result<(), StoreError> {
    tx.mark_changed(Change::Revocation(cluster, revocation.node));
    let (node, name) = (revocation.node.as_bytes().as_slice(), revocation.name.as_str());
    sqlx::query!(
        "INSERT INTO revocations (cluster_id, node_id, name, revoked_ms, until_s) VALUES (?, ?, ?, ?, ?)
         ON CONFLICT (cluster_id, node_id) DO UPDATE
         SET name = excluded.name, revoked_ms = excluded.revoked_ms, until_s = excluded.until_s",
        cluster.0,
        node,
        name,
        revocation.revoked_ms,
        revocation.until_s
    )
    .execute(&mut **tx)
    .await?;
    Ok(())
}

/// Lifts a revocation. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId, node: &NodeId) -> Result<bool, StoreError> {
    tx.mark_changed(Change::Revocation(cluster, *node));
    let node = node.as_bytes().as_slice();
    let done = sqlx::query!("DELETE FROM revocations WHERE cluster_id = ? AND node_id = ?", cluster.0, node)
        .execute(&mut **tx)
        .await?;
    Ok(done.rows_affected() > 0)
}
