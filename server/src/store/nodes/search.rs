//! Searches the registered nodes of a cluster.

use meetpoint_proto::NodeId;
use meetpoint_proto::id::TokenId;
use sqlx::SqliteExecutor;

use super::{NodeRow, Raw, lower_bound, page_by_node_id};
use crate::store::StoreError;
use crate::store::clusters::ClusterId;
use crate::util::page::Page;

/// A page of the nodes that have `text` in their name, version or observed address, or as their id or that of their join token.
pub(crate) async fn search(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    text: &str,
    after: Option<NodeId>,
    limit: u32,
) -> Result<Page<NodeRow>, StoreError> {
    let sql = "SELECT node_id, name, ephemeral, renamable, declared, class, evidence, observed, version, capabilities, datacenter,
               rack, metadata, session_expires_ms, token_id, first_seen_ms, last_seen_ms
               FROM nodes WHERE cluster_id = ? AND node_id > ?
               AND (instr(lower(name || ' ' || version || ' ' || coalesce(observed, '')), ?) OR node_id = ? OR token_id = ?)
               ORDER BY node_id LIMIT ?";
    let rows: Vec<Raw> = sqlx::query_as(sql)
        .bind(cluster.0)
        .bind(lower_bound(after))
        .bind(text.to_ascii_lowercase())
        .bind(text.parse::<NodeId>().ok().map(|id| id.as_bytes().to_vec()))
        .bind(text.parse::<TokenId>().ok().map(|id| id.as_bytes().to_vec()))
        .bind(limit + 1)
        .fetch_all(db)
        .await?;
    Ok(page_by_node_id(rows, limit, |raw| &raw.node_id))
}
