//! Stores the access rules of each cluster as a single JSON document.

use meetpoint_proto::access::{Document, strip_comments};
use sqlx::{SqliteConnection, SqliteExecutor};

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

/// Returns a cluster's document as it was submitted, if it had comments or trailing commas.
pub(crate) async fn source(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
) -> Result<Option<String>, StoreError> {
    let sql = "SELECT document, source FROM access_rules WHERE cluster_id = ? AND source IS NOT NULL";
    let row: Option<(String, String)> = sqlx::query_as(sql).bind(cluster.0).fetch_optional(db).await?;

    // An older server replaces the document without clearing the source.
    let parse = |text: &str| serde_json::from_slice::<Document>(&strip_comments(text.as_bytes())).ok();
    Ok(row.filter(|(document, source)| parse(document) == parse(source)).map(|(_, source)| source))
}

/// Stores a document and its [`source`]. Returns `false` if neither has changed.
pub(crate) async fn put(
    tx: &mut Tx,
    cluster: ClusterId,
    document: &Document,
    source: Option<String>,
) -> Result<bool, StoreError> {
    let sql = "INSERT INTO access_rules (cluster_id, document, source) VALUES (?, ?, ?)
               ON CONFLICT (cluster_id) DO UPDATE SET document = excluded.document, source = excluded.source
               WHERE document <> excluded.document OR source IS NOT excluded.source";
    let text = text_of(document)?;
    tx.mark_changed(Change::Rules(Some(cluster)));
    Ok(sqlx::query(sql).bind(cluster.0).bind(text).bind(source).execute(&mut **tx).await?.rows_affected() > 0)
}

/// Deletes a document. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId) -> Result<bool, StoreError> {
    let sql = "DELETE FROM access_rules WHERE cluster_id = ?";
    tx.mark_changed(Change::Rules(Some(cluster)));
    Ok(sqlx::query(sql).bind(cluster.0).execute(&mut **tx).await?.rows_affected() > 0)
}
