//! Stores pending and recently granted approval requests, both from nodes and from
//! `meetpoint login`.
//!
//! Expired rows are treated as if they did not exist.

use std::net::IpAddr;

use meetpoint_proto::id::TokenId;
use meetpoint_proto::{NodeId, NodeName};
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::nodes::{lower_bound, page_by_node_id};
use super::{StoreError, Unparsed, bytes, parse_text, with_id};
use crate::util::page::Page;

/// A node or a login that asks for approval.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Candidate {
    /// A node's key; for a login, the key of the machine's own join token.
    pub(crate) id: NodeId,
    pub(crate) name: NodeName,
    pub(crate) source: IpAddr,
    /// The join token that it has shown.
    pub(crate) token: TokenId,
    pub(crate) is_login: bool,
}

/// A candidate in the registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PendingRow {
    pub(crate) candidate: Candidate,
    pub(crate) is_approved: bool,
    pub(crate) since_ms: i64,
    pub(crate) last_ms: i64,
}

/// A candidate that waits, with the label of its join token.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) row: PendingRow,
    pub(crate) token_label: String,
}

struct Raw {
    node_id: Vec<u8>,
    name: String,
    source: String,
    token_id: Vec<u8>,
    label: String,
    is_login: i64,
    is_approved: i64,
    since_ms: i64,
    last_ms: i64,
}

impl TryFrom<Raw> for Waiting {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        let candidate = Candidate {
            id: NodeId::from_bytes(bytes("pending.node_id", &raw.node_id)?),
            name: parse_text("pending.name", &raw.name)?,
            source: parse_text("pending.source", &raw.source)?,
            token: TokenId::from_bytes(bytes("pending.token_id", &raw.token_id)?),
            is_login: raw.is_login != 0,
        };
        let Raw { is_approved, since_ms, last_ms, label, .. } = raw;
        let row = PendingRow { candidate, is_approved: is_approved != 0, since_ms, last_ms };
        Ok(Self { row, token_label: label })
    }
}

/// The candidate with this id, unless its token is revoked.
pub(crate) async fn find(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &NodeId,
    now_ms: i64,
) -> Result<Option<PendingRow>, StoreError> {
    let id = id.as_bytes().as_slice();
    let row = sqlx::query_as!(
        Raw,
        "SELECT node_id, name, source, token_id, label, is_login, is_approved, since_ms, last_ms
         FROM pending JOIN join_tokens USING (cluster_id, token_id)
         WHERE cluster_id = ? AND node_id = ? AND pending.expires_ms > ? AND revoked_ms IS NULL",
        cluster.0,
        id,
        now_ms
    )
    .fetch_optional(db)
    .await?;
    let row = row.map(|raw| Waiting::try_from(raw).map(|waiting| waiting.row)).transpose();
    row.map_err(|unparsed| unparsed.in_row(with_id("node_id", id)))
}

/// At most `limit` candidates that are not approved and have an id above `after`, ordered by id. Those of revoked tokens are left out.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    now_ms: i64,
    after: Option<NodeId>,
    limit: u32,
) -> Result<Page<Waiting>, StoreError> {
    let (after, wanted) = (lower_bound(after), limit + 1);
    let rows = sqlx::query_as!(
        Raw,
        "SELECT node_id, name, source, token_id, label, is_login, is_approved, since_ms, last_ms
         FROM pending JOIN join_tokens USING (cluster_id, token_id)
         WHERE cluster_id = ? AND node_id > ? AND pending.expires_ms > ? AND revoked_ms IS NULL AND is_approved = 0
         ORDER BY node_id LIMIT ?",
        cluster.0,
        after,
        now_ms,
        wanted
    )
    .fetch_all(db)
    .await?;
    Ok(page_by_node_id(rows, limit, |raw| &raw.node_id))
}

/// The number of rows of a token that are not approved, expired or not.
pub(crate) async fn count_waiting(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    token: &TokenId,
) -> Result<i64, StoreError> {
    let token = token.as_bytes().as_slice();
    let count = sqlx::query_scalar!(
        "SELECT count(*) FROM pending WHERE cluster_id = ? AND token_id = ? AND is_approved = 0",
        cluster.0,
        token
    );
    Ok(count.fetch_one(db).await?)
}

/// Adds a row, or replaces the one with its id.
pub(crate) async fn put(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    row: &PendingRow,
    expires_ms: i64,
) -> Result<(), StoreError> {
    let Candidate { id, name, source, token, is_login } = &row.candidate;
    let (id, token) = (id.as_bytes().as_slice(), token.as_bytes().as_slice());
    let (name, source) = (name.as_str(), source.to_string());
    sqlx::query!(
        "INSERT INTO pending (cluster_id, node_id, name, source, token_id, is_login, is_approved, since_ms, last_ms, expires_ms)
         VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT (cluster_id, node_id) DO UPDATE
         SET name = excluded.name, source = excluded.source, token_id = excluded.token_id, is_login = excluded.is_login,
             is_approved = excluded.is_approved, since_ms = excluded.since_ms, last_ms = excluded.last_ms,
             expires_ms = excluded.expires_ms",
        cluster.0,
        id,
        name,
        source,
        token,
        is_login,
        row.is_approved,
        row.since_ms,
        row.last_ms,
        expires_ms
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Deletes the row with this id, if there is one.
pub(crate) async fn delete(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &NodeId,
) -> Result<(), StoreError> {
    let id = id.as_bytes().as_slice();
    sqlx::query!("DELETE FROM pending WHERE cluster_id = ? AND node_id = ?", cluster.0, id)
        .execute(db)
        .await?;
    Ok(())
}

/// Deletes the rows of a cluster that have expired.
pub(crate) async fn forget_expired(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    now_ms: i64,
) -> Result<(), StoreError> {
    sqlx::query!("DELETE FROM pending WHERE cluster_id = ? AND expires_ms <= ?", cluster.0, now_ms)
        .execute(db)
        .await?;
    Ok(())
}
