//! Stores the login with which each node last proved its nonce.

use meetpoint_proto::NodeId;
use sqlx::{SqliteConnection, SqliteExecutor};

use super::StoreError;
use super::clusters::ClusterId;

/// Identifies a login at a provider, without revealing who logged in.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Login {
    pub(crate) user: [u8; 32],
    pub(crate) session: [u8; 32],
}

/// Returns whether the node has used this login after `since_ms`.
pub(crate) async fn has_used(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    node: NodeId,
    login: Login,
    since_ms: i64,
) -> Result<bool, StoreError> {
    let sql = "SELECT EXISTS (SELECT 1 FROM node_logins
               WHERE cluster_id = ? AND node_id = ? AND user = ? AND session = ? AND used_ms > ?)";
    let query = sqlx::query_scalar(sql)
        .bind(cluster.0)
        .bind(node.as_bytes().to_vec())
        .bind(login.user.to_vec())
        .bind(login.session.to_vec())
        .bind(since_ms);

    Ok(query.fetch_one(db).await?)
}

/// Replaces the node's login, and keeps only the `limit` most recently used nodes of its user.
pub(crate) async fn put(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    node: NodeId,
    login: Login,
    now_ms: i64,
    limit: u32,
) -> Result<(), StoreError> {
    let sql = "INSERT INTO node_logins (cluster_id, node_id, user, session, used_ms) VALUES (?, ?, ?, ?, ?)
               ON CONFLICT (cluster_id, node_id) DO UPDATE
               SET user = excluded.user, session = excluded.session, used_ms = excluded.used_ms";
    sqlx::query(sql)
        .bind(cluster.0)
        .bind(node.as_bytes().to_vec())
        .bind(login.user.to_vec())
        .bind(login.session.to_vec())
        .bind(now_ms)
        .execute(&mut *db)
        .await?;

    let sql = "DELETE FROM node_logins WHERE cluster_id = ?1 AND node_id IN (SELECT node_id FROM node_logins
               WHERE cluster_id = ?1 AND user = ?2 ORDER BY used_ms DESC LIMIT -1 OFFSET ?3)";
    sqlx::query(sql).bind(cluster.0).bind(login.user.to_vec()).bind(limit).execute(db).await?;
    Ok(())
}

/// Deletes a few logins that were last used before `before_ms`.
pub(crate) async fn prune(db: &mut SqliteConnection, before_ms: i64) -> Result<(), StoreError> {
    let sql = "DELETE FROM node_logins WHERE (cluster_id, node_id) IN
               (SELECT cluster_id, node_id FROM node_logins WHERE used_ms < ? LIMIT 16)";
    sqlx::query(sql).bind(before_ms).execute(db).await?;
    Ok(())
}
