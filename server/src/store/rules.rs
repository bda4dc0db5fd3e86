//! Stores the access rules of each cluster as a single JSON document.

use meetpoint_proto::access::Document;
use sqlx::SqliteConnection;

use super::clusters::ClusterId;
use super::nodes::text_of;
use super::{Change, StoreError, Tx};

/// The document of one cluster, which may have none, or the documents of all that have one.
pub(crate) async fn read(
    db: &mut SqliteConnection,
    cluster: Option<ClusterId>,
) -> Result<Vec<(ClusterId, Option<String>)>, StoreError> {
    let sql = "SELECT cluster_id, document FROM access_rules WHERE ?1 IS NULL OR cluster_id = ?1";
    let rows: Vec<(i64, String)> = sqlx::query_as(sql).bind(cluster.map(|id| id.0)).fetch_all(db).await?;
    let without = cluster.filter(|_| rows.is_empty()).map(|id| (id, None));
    Ok(rows.into_iter().map(|(id, text)| (ClusterId(id), Some(text))).chain(without).collect())
}

/// Stores a document. False if the cluster has the same one.
pub(crate) async fn put(tx: &mut Tx, cluster: ClusterId, document: &Document) -> Result<bool, StoreError> {
    let sql = "INSERT INTO access_rules (cluster_id, document) VALUES (?, ?)
               ON CONFLICT (cluster_id) DO UPDATE SET document = excluded.document WHERE document <> excluded.document";
    let text = text_of(document)?;
    tx.mark_changed(Change::Rules(Some(cluster)));
    Ok(sqlx::query(sql).bind(cluster.0).bind(text).execute(&mut **tx).await?.rows_affected() > 0)
}

/// Deletes a document. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId) -> Result<bool, StoreError> {
    let sql = "DELETE FROM access_rules WHERE cluster_id = ?";
    tx.mark_changed(Change::Rules(Some(cluster)));
    Ok(sqlx::query(sql).bind(cluster.0).execute(&mut **tx).await?.rows_affected() > 0)
}
