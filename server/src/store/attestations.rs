//! Stores the owner and tags assigned to each node or join token. For a node that joined with a
//! pass (JWT), the details of the pass are stored too.
//!
//! Each row is deleted together with its node or token.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use meetpoint_proto::NodeId;
use meetpoint_proto::access::{Attributes, PassTerms};
use meetpoint_proto::id::TokenId;
use serde::{Deserialize, Serialize};
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::nodes::{json, node_id, text_of};
use super::{Change, StoreError, Tx, with_id};

/// What the server attests about a node, or about the new nodes of a join token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attestation {
    pub(crate) attributes: Attributes,
    pub(crate) pass: Option<PassRecord>,
}

/// The pass by which a node has joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PassRecord {
    /// The issuer's name in the registry.
    pub(crate) issuer: String,
    pub(crate) terms: PassTerms,
}

impl Attestation {
    pub(crate) const fn is_empty(&self) -> bool {
        self.attributes.is_empty() && self.pass.is_none()
    }

    /// The end of the pass, in seconds since 1970; the largest number without one.
    pub(crate) fn until_unix_s(&self) -> u64 {
        self.pass.as_ref().map_or(u64::MAX, |pass| pass.terms.until_unix_s)
    }
}

/// Attestations by the id of a node or a join token. A damaged row fails only its own look-up.
#[derive(Debug, Default)]
pub(crate) struct Attestations(BTreeMap<Vec<u8>, Result<Attestation, StoreError>>);

impl Attestations {
    /// The attestation for this id; an empty one if there is none.
    pub(crate) fn of(&self, id: &[u8]) -> Result<Attestation, StoreError> {
        self.0.get(id).cloned().transpose().map(Option::unwrap_or_default)
    }

    pub(crate) fn insert(&mut self, id: &[u8], attestation: Attestation) {
        self.0.insert(id.to_vec(), Ok(attestation));
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Attestation> {
        self.0.values().flatten()
    }
}

/// Reads the attestations of nodes and join tokens with one statement. Their ids differ in length.
pub(crate) async fn find_all(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    ids: &[&[u8]],
) -> Result<Attestations, StoreError> {
    let sql = "SELECT node_id, attestation FROM json_each(?2) AS wanted CROSS JOIN node_attestations
               WHERE cluster_id = ?1 AND node_id = unhex(wanted.value)
               UNION ALL
               SELECT token_id, attestation FROM json_each(?2) AS wanted CROSS JOIN token_attestations
               WHERE cluster_id = ?1 AND token_id = unhex(wanted.value)";
    let ids = text_of(&ids.iter().map(|id| HEXLOWER.encode(id)).collect::<Vec<_>>())?;
    let rows: Vec<(Vec<u8>, String)> = sqlx::query_as(sql).bind(cluster.0).bind(ids).fetch_all(db).await?;
    let parse = |(id, text): (Vec<u8>, String)| {
        let (column, key) = match id.len() {
            NodeId::LEN => ("node_attestations.attestation", "node_id"),
            _ => ("token_attestations.attestation", "token_id"),
        };
        let parsed =
            json::<Attestation>(column, &text).map_err(|unparsed| unparsed.in_row(with_id(key, &id)));
        (id, parsed)
    };
    Ok(Attestations(rows.into_iter().map(parse).collect()))
}

/// The attestation of one node or join token.
pub(crate) async fn find(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    id: &[u8],
) -> Result<Attestation, StoreError> {
    find_all(db, cluster, &[id]).await?.of(id)
}

/// Stores the attestations of registered nodes in order, with one statement.
pub(crate) async fn put_nodes(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    rows: &[(NodeId, &Attestation)],
) -> Result<(), StoreError> {
    let sql = "INSERT INTO node_attestations (cluster_id, node_id, attestation)
               SELECT ?1, unhex(value ->> 0), value ->> 1 FROM jsonb_each(?2) WHERE true ORDER BY key
               ON CONFLICT (cluster_id, node_id) DO UPDATE SET attestation = excluded.attestation
               WHERE attestation <> excluded.attestation";
    let rows =
        text_of(&rows.iter().map(|(id, row)| (HEXLOWER.encode(id.as_bytes()), row)).collect::<Vec<_>>())?;
    sqlx::query(sql).bind(cluster.0).bind(rows).execute(db).await?;
    Ok(())
}

/// Sets the attributes that a join token gives to new nodes.
pub(crate) async fn put_token(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &TokenId,
    attributes: Attributes,
) -> Result<(), StoreError> {
    let sql = "INSERT INTO token_attestations (cluster_id, token_id, attestation) VALUES (?, ?, ?)
               ON CONFLICT (cluster_id, token_id) DO UPDATE SET attestation = excluded.attestation";
    let text = text_of(&Attestation { attributes, pass: None })?;
    sqlx::query(sql).bind(cluster.0).bind(id.as_bytes().as_slice()).bind(text).execute(db).await?;
    Ok(())
}

/// The nodes of an owner.
pub(crate) async fn nodes_of(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    owner: &str,
) -> Result<Vec<NodeId>, StoreError> {
    let sql = "SELECT node_id FROM node_attestations INDEXED BY node_attestations_by_owner
               WHERE cluster_id = ? AND json_valid(attestation)
               AND json_extract(attestation, '$.attributes.owner') = ?";
    let ids: Vec<Vec<u8>> = sqlx::query_scalar(sql).bind(cluster.0).bind(owner).fetch_all(db).await?;
    Ok(ids.iter().filter_map(|id| node_id(id)).collect())
}

/// Forgets the nodes that have joined by an issuer's passes. Returns their number.
pub(crate) async fn end_passes(tx: &mut Tx, cluster: ClusterId, issuer: &str) -> Result<usize, StoreError> {
    let sql = "DELETE FROM nodes WHERE cluster_id = ?1 AND node_id IN (SELECT node_id FROM node_attestations
                   WHERE cluster_id = ?1 AND json_valid(attestation) AND attestation ->> '$.pass.issuer' = ?2)
               RETURNING node_id";
    let ids: Vec<Vec<u8>> = sqlx::query_scalar(sql).bind(cluster.0).bind(issuer).fetch_all(&mut **tx).await?;
    for id in ids.iter().filter_map(|id| node_id(id)) {
        tx.mark_changed(Change::Registration(Some(id)));
        tx.mark_changed(Change::PassEnd(cluster, id));
    }
    Ok(ids.len())
}
