//! Stores clusters and their limits.

use meetpoint_broker::OriginPattern;
use meetpoint_proto::{ClusterName, ClusterNetwork};
use sqlx::SqliteExecutor;

use super::{Change, StoreError, Tx, Unparsed, bytes, parse_rows, parse_text, with_name};

/// A cluster's number inside the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ClusterId(pub(crate) i64);

/// A registered cluster.
#[derive(Clone)]
pub(crate) struct ClusterRow {
    pub(crate) id: ClusterId,
    pub(crate) name: ClusterName,
    pub(crate) kind: ClusterNetwork,
    /// The seed of the cluster's signing key.
    pub(crate) signing_key: [u8; 32],
    pub(crate) created_ms: i64,
    /// Whether nodes that can only be relayed are admitted.
    pub(crate) admit_relayed: bool,
    /// The maximum number of nodes.
    pub(crate) max_nodes: i64,
    pub(crate) allowed_origins: Vec<OriginPattern>,
}

/// The settings of a cluster that the operator may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClusterLimits {
    pub(crate) admit_relayed: bool,
    pub(crate) max_nodes: i64,
}

struct Raw {
    id: i64,
    name: String,
    kind: String,
    signing_key: Vec<u8>,
    created_ms: i64,
    admit_relayed: i64,
    max_nodes: i64,
    allowed_origins: String,
}

impl TryFrom<Raw> for ClusterRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        Ok(Self {
            id: ClusterId(raw.id),
            name: parse_text("clusters.name", &raw.name)?,
            kind: parse_text("clusters.kind", &raw.kind)?,
            signing_key: bytes("clusters.signing_key", &raw.signing_key)?,
            created_ms: raw.created_ms,
            admit_relayed: raw.admit_relayed != 0,
            max_nodes: raw.max_nodes,
            // A newer version may have stored a pattern that this one does not support.
            allowed_origins: raw.allowed_origins.split(' ').filter_map(|text| text.parse().ok()).collect(),
        })
    }
}

/// All clusters, ordered by name.
pub(crate) async fn all(db: impl SqliteExecutor<'_>) -> Result<Vec<ClusterRow>, StoreError> {
    let rows = sqlx::query_as!(
        Raw,
        r#"SELECT id AS "id!", name, kind, signing_key, created_ms, admit_relayed, max_nodes, allowed_origins
           FROM clusters JOIN node_counts ON cluster_id = id ORDER BY name"#
    )
    .fetch_all(db)
    .await?;
    Ok(parse_rows(rows, |raw: &Raw| with_name("name", &raw.name)))
}

/// Adds a cluster unless it exists.
pub(crate) async fn insert(
    tx: &mut Tx,
    name: &ClusterName,
    kind: ClusterNetwork,
    signing_key: &[u8; 32],
    now_ms: i64,
) -> Result<(), StoreError> {
    let (name, kind, key) = (name.as_str(), kind.as_str(), signing_key.as_slice());
    sqlx::query!(
        "INSERT INTO clusters (name, kind, signing_key, created_ms) VALUES (?, ?, ?, ?)
         ON CONFLICT (name) DO NOTHING",
        name,
        kind,
        key,
        now_ms
    )
    .execute(&mut **tx)
    .await?;
    tx.mark_changed(Change::Clusters);
    Ok(())
}

pub(crate) async fn set_limits(
    tx: &mut Tx,
    cluster: ClusterId,
    limits: ClusterLimits,
) -> Result<(), StoreError> {
    let ClusterLimits { admit_relayed, max_nodes } = limits;
    sqlx::query!("UPDATE clusters SET admit_relayed = ? WHERE id = ?", admit_relayed, cluster.0)
        .execute(&mut **tx)
        .await?;
    sqlx::query!("UPDATE node_counts SET max_nodes = ? WHERE cluster_id = ?", max_nodes, cluster.0)
        .execute(&mut **tx)
        .await?;
    tx.mark_changed(Change::Clusters);
    Ok(())
}

/// Replaces the allowed origins, which must be in normalized form.
pub(crate) async fn set_origins(
    tx: &mut Tx,
    cluster: ClusterId,
    origins: &[String],
) -> Result<(), StoreError> {
    let origins = origins.join(" ");
    sqlx::query!("UPDATE clusters SET allowed_origins = ? WHERE id = ?", origins, cluster.0)
        .execute(&mut **tx)
        .await?;
    tx.mark_changed(Change::Clusters);
    Ok(())
}

/// Removes a cluster with its seeds, tokens and secrets.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId) -> Result<(), StoreError> {
    sqlx::query!("DELETE FROM clusters WHERE id = ?", cluster.0).execute(&mut **tx).await?;
    tx.mark_changed(Change::ScopedTokens);
    tx.mark_changed(Change::Clusters);
    tx.mark_changed(Change::Rules(Some(cluster)));
    tx.mark_changed(Change::Issuers);
    Ok(())
}
