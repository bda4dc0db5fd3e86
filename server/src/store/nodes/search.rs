//! Searches the registered nodes of a cluster.

use meetpoint_proto::NodeId;
use meetpoint_proto::id::TokenId;
use sqlx::{AssertSqlSafe, SqliteExecutor};

use super::{NodeRow, Raw, lower_bound, page_by_node_id};
use crate::store::StoreError;
use crate::store::clusters::ClusterId;
use crate::util::page::Page;

const ALL_NODES: &str = "nodes WHERE ? IS NULL";
/// `CROSS JOIN` makes SQLite start at the index, which is ordered by node ID for each owner.
const NODES_OF_OWNER: &str = "node_attestations INDEXED BY node_attestations_by_owner
    CROSS JOIN nodes USING (cluster_id, node_id)
    WHERE json_valid(attestation) AND json_extract(attestation, '$.attributes.owner') = ?";

/// A page of the nodes that have `text` in their name, version or observed address, or as their id or that of their join token.
///
/// An empty text matches every node. With an `owner`, only that user's nodes are examined.
pub(crate) async fn search(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    text: &str,
    owner: Option<&str>,
    after: Option<NodeId>,
    limit: u32,
) -> Result<Page<NodeRow>, StoreError> {
    let nodes = if owner.is_some() { NODES_OF_OWNER } else { ALL_NODES };
    let sql = format!("SELECT node_id, name, ephemeral, renamable, declared, class, evidence, observed, version, capabilities, datacenter,
               rack, metadata, session_expires_ms, token_id, first_seen_ms, last_seen_ms
               FROM {nodes} AND cluster_id = ? AND node_id > ?
               AND (instr(lower(name || ' ' || version || ' ' || coalesce(observed, '')), ?) OR node_id = ? OR token_id = ?)
               ORDER BY node_id LIMIT ?");

    let rows: Vec<Raw> = sqlx::query_as(AssertSqlSafe(sql))
        .bind(owner)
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
