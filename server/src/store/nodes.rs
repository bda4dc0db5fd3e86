//! Stores registered nodes, both online and offline.

mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use data_encoding::HEXLOWER;
use meetpoint_broker::AdmitRequest;
use meetpoint_proto::id::TokenId;
use meetpoint_proto::name::folded_name;
use meetpoint_proto::wire::Profile;
use meetpoint_proto::{Evidence, NetworkClass, NetworkType, NodeId, NodeName};
use serde::Serialize;
use serde_json::{Value, json};
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::{Change, NodeChange, StoreError, Tx, Unparsed, bytes, parse_page, parse_text, with_id};
use crate::util::page::Page;

pub(crate) use search::search;

/// A registered node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeRow {
    pub(crate) id: NodeId,
    pub(crate) name: NodeName,
    /// The node is deleted when it leaves.
    pub(crate) ephemeral: bool,
    /// The node takes a name that the operator gives it.
    pub(crate) renamable: bool,
    pub(crate) declared: Option<NetworkType>,
    pub(crate) class: Option<NetworkClass>,
    pub(crate) evidence: Option<Evidence>,
    pub(crate) observed: Option<SocketAddr>,
    pub(crate) version: String,
    pub(crate) profile: Profile,
    pub(crate) session_expires_ms: Option<i64>,
    /// The join token that it came by, if that was noted.
    pub(crate) token: Option<TokenId>,
    pub(crate) first_seen_ms: i64,
    pub(crate) last_seen_ms: i64,
}

/// A registered node that may open connections by its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Machine {
    pub(crate) cluster: ClusterId,
    pub(crate) id: NodeId,
    pub(crate) name: NodeName,
    pub(crate) token: Option<TokenId>,
}

#[derive(sqlx::FromRow)]
struct Raw {
    node_id: Vec<u8>,
    name: String,
    ephemeral: i64,
    renamable: i64,
    declared: Option<String>,
    class: Option<String>,
    evidence: Option<String>,
    observed: Option<String>,
    version: String,
    capabilities: String,
    datacenter: Option<String>,
    rack: Option<String>,
    metadata: String,
    session_expires_ms: Option<i64>,
    token_id: Option<Vec<u8>>,
    first_seen_ms: i64,
    last_seen_ms: i64,
}

impl TryFrom<Raw> for NodeRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        Ok(Self {
            id: NodeId::from_bytes(bytes("nodes.node_id", &raw.node_id)?),
            name: parse_text("nodes.name", &raw.name)?,
            ephemeral: raw.ephemeral != 0,
            renamable: raw.renamable != 0,
            declared: raw.declared.map(|text| parse_text("nodes.declared", &text)).transpose()?,
            class: raw.class.map(|text| parse_text("nodes.class", &text)).transpose()?,
            evidence: raw.evidence.map(|text| parse_text("nodes.evidence", &text)).transpose()?,
            observed: raw.observed.map(|text| parse_text("nodes.observed", &text)).transpose()?,
            version: raw.version,
            profile: Profile {
                capabilities: json("nodes.capabilities", &raw.capabilities)?,
                datacenter: raw.datacenter,
                rack: raw.rack,
                metadata: json("nodes.metadata", &raw.metadata)?,
            },
            session_expires_ms: raw.session_expires_ms,
            token: raw.token_id.as_deref().map(token_id).transpose()?,
            first_seen_ms: raw.first_seen_ms,
            last_seen_ms: raw.last_seen_ms,
        })
    }
}

pub(super) fn json<T: serde::de::DeserializeOwned>(column: &'static str, text: &str) -> Result<T, Unparsed> {
    serde_json::from_str(text).map_err(|_| Unparsed(column))
}

/// Parses a node's id. Never `None` for a stored id, because the schema allows no other length.
pub(super) fn node_id(blob: &[u8]) -> Option<NodeId> {
    blob.try_into().ok().map(NodeId::from_bytes)
}

/// The exclusive lower bound of a query that is ordered by node id. Every id sorts above the empty blob.
pub(super) fn lower_bound(after: Option<NodeId>) -> Vec<u8> {
    after.map(|id| id.as_bytes().to_vec()).unwrap_or_default()
}

/// Parses a page from up to `limit + 1` rows that are ordered by their column `node_id`.
pub(super) fn page_by_node_id<R, T>(rows: Vec<R>, limit: u32, id: fn(&R) -> &[u8]) -> Page<T>
where
    T: TryFrom<R, Error = Unparsed>,
{
    let cursor = |raw: &R| node_id(id(raw)).map(|id| id.to_string()).unwrap_or_default();
    parse_page(Page::of(rows, limit, cursor), |raw| with_id("node_id", id(raw)))
}

/// The values that a join stores.
#[derive(Debug, Serialize)]
pub(crate) struct Join<'a> {
    /// In hexadecimal.
    id: String,
    name: &'a str,
    ephemeral: i64,
    renamable: i64,
    renamed: i64,
    declared: Option<&'static str>,
    class: Option<&'static str>,
    evidence: Option<&'static str>,
    version: &'a str,
    /// A list as JSON.
    capabilities: String,
    datacenter: Option<&'a str>,
    rack: Option<&'a str>,
    /// A map as JSON.
    metadata: String,
    session_hash: String,
    session_expires_ms: i64,
    /// In hexadecimal.
    token: Option<String>,
    now_ms: i64,
}

impl<'a> Join<'a> {
    pub(crate) fn new(
        request: &'a AdmitRequest,
        given_name: Option<&'a NodeName>,
        resume: &Resume,
        token: Option<TokenId>,
        now_ms: i64,
    ) -> Result<Self, StoreError> {
        let Profile { capabilities, datacenter, rack, metadata } = &request.profile;
        Ok(Self {
            id: HEXLOWER.encode(request.node.as_bytes()),
            name: given_name.unwrap_or(&request.name).as_str(),
            ephemeral: request.ephemeral.into(),
            renamable: (request.renamable && !request.ephemeral).into(),
            renamed: given_name.is_some().into(),
            declared: request.declared.map(NetworkType::as_str),
            class: request.class.map(|(class, _)| class.as_str()),
            evidence: request.class.map(|(_, evidence)| evidence.as_str()),
            version: &request.version,
            capabilities: text_of(capabilities)?,
            datacenter: datacenter.as_deref(),
            rack: rack.as_deref(),
            metadata: text_of(metadata)?,
            session_hash: HEXLOWER.encode(&resume.hash),
            session_expires_ms: resume.expires_ms,
            token: token.map(|token| HEXLOWER.encode(token.as_bytes())),
            now_ms,
        })
    }
}

/// The resume token with which a node of an earlier release comes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Resume {
    /// The hash of the token.
    pub(crate) hash: [u8; 32],
    pub(crate) expires_ms: i64,
}

/// The registered node that has a key or a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Holder {
    pub(crate) id: NodeId,
    pub(crate) name: NodeName,
    pub(crate) ephemeral: bool,
    /// The operator has given the node its name.
    pub(crate) renamed: bool,
    /// `None` if the operator has ended the node's session: its key alone does not admit it then.
    pub(crate) resume: Option<Resume>,
    /// The join token that it came by, if that was noted.
    pub(crate) token: Option<TokenId>,
}

/// The node with this id.
pub(crate) async fn find(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    id: &NodeId,
) -> Result<Option<NodeRow>, StoreError> {
    let id = id.as_bytes().as_slice();
    let row = sqlx::query_as!(
        Raw,
        "SELECT node_id, name, ephemeral, renamable, declared, class, evidence, observed, version, capabilities, datacenter,
         rack, metadata, session_expires_ms, token_id, first_seen_ms, last_seen_ms
         FROM nodes WHERE cluster_id = ? AND node_id = ?",
        cluster.0,
        id
    )
    .fetch_optional(db)
    .await?;
    let row = row.map(NodeRow::try_from).transpose();
    row.map_err(|unparsed| unparsed.in_row(with_id("node_id", id)))
}

/// At most `limit` nodes with an id above `after`, ordered by id.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    after: Option<NodeId>,
    limit: u32,
) -> Result<Page<NodeRow>, StoreError> {
    let (after, wanted) = (lower_bound(after), limit + 1);
    let rows = sqlx::query_as!(
        Raw,
        "SELECT node_id, name, ephemeral, renamable, declared, class, evidence, observed, version, capabilities, datacenter,
         rack, metadata, session_expires_ms, token_id, first_seen_ms, last_seen_ms
         FROM nodes WHERE cluster_id = ? AND node_id > ? ORDER BY node_id LIMIT ?",
        cluster.0,
        after,
        wanted
    )
    .fetch_all(db)
    .await?;
    Ok(page_by_node_id(rows, limit, |raw| &raw.node_id))
}

/// Whether a key is registered, or was removed by the operator.
pub(crate) async fn is_known(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    id: &NodeId,
) -> Result<bool, StoreError> {
    let id = id.as_bytes().as_slice();
    let known = sqlx::query_scalar!(
        r#"SELECT EXISTS (SELECT 1 FROM nodes WHERE cluster_id = ?1 AND node_id = ?2)
           OR EXISTS (SELECT 1 FROM revocations WHERE cluster_id = ?1 AND node_id = ?2) AS "known!: i64""#,
        cluster.0,
        id
    )
    .fetch_one(db)
    .await?;
    Ok(known != 0)
}

/// The id of the node with this name. Of two names that differ only in case, the exact match wins.
pub(crate) async fn id_of(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    name: &NodeName,
) -> Result<Option<NodeId>, StoreError> {
    let (name, folded) = (name.as_str(), folded_name(name.as_str()));
    let id = sqlx::query_scalar!(
        "SELECT node_id FROM nodes WHERE cluster_id = ?1 AND name COLLATE NOCASE IN (?2, ?2 || '.')
         ORDER BY name <> ?3 LIMIT 1",
        cluster.0,
        folded,
        name
    )
    .fetch_optional(db)
    .await?;
    Ok(id.as_deref().and_then(node_id))
}

/// As [`id_of`] for many nodes in one query. Each word is a name or an id.
pub(crate) async fn ids_of(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    words: &[&str],
) -> Result<Vec<Option<NodeId>>, StoreError> {
    let ids: Vec<Option<NodeId>> = words.iter().map(|word| word.parse().ok()).collect();
    let wanted = words.iter().zip(&ids).map(|(word, id)| match id {
        Some(id) => json!([HEXLOWER.encode(id.as_bytes()), null]),
        None => json!(["", folded_name(word)]),
    });
    let found = holders(db, cluster, &Value::Array(wanted.collect()).to_string()).await?.sound;
    let by_id: BTreeSet<NodeId> = found.iter().map(|node| node.id).collect();
    let by_name: BTreeMap<_, _> = found.iter().map(|node| (node.name.as_str(), node.id)).collect();
    let by_folded: BTreeMap<_, _> = by_name.iter().map(|(name, id)| (folded_name(name), *id)).collect();
    let matches = words.iter().zip(ids).map(|(word, id)| match id {
        Some(id) => by_id.get(&id).copied(),
        None => by_name.get(word).or_else(|| by_folded.get(&folded_name(word))).copied(),
    });
    Ok(matches.collect())
}

/// At most `limit` names of nodes.
pub(crate) async fn names(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    limit: u32,
) -> Result<Vec<String>, StoreError> {
    let names = sqlx::query_scalar!("SELECT name FROM nodes WHERE cluster_id = ? LIMIT ?", cluster.0, limit);
    Ok(names.fetch_all(db).await?)
}

/// The nodes that joined with a token.
pub(crate) async fn by_token(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    token: &TokenId,
) -> Result<Vec<NodeId>, StoreError> {
    let token = token.as_bytes().as_slice();
    let ids = sqlx::query_scalar!(
        "SELECT node_id FROM nodes WHERE cluster_id = ? AND token_id = ?",
        cluster.0,
        token
    )
    .fetch_all(db)
    .await?;
    Ok(ids.iter().filter_map(|id| node_id(id)).collect())
}

/// The number of nodes in a cluster.
pub(crate) async fn count(db: impl SqliteExecutor<'_>, cluster: ClusterId) -> Result<i64, StoreError> {
    let count = sqlx::query_scalar!("SELECT nodes FROM node_counts WHERE cluster_id = ?", cluster.0)
        .fetch_one(db)
        .await?;
    Ok(count)
}

/// Returns the IDs of the nodes that have not left, for all clusters. A cluster with more than
/// `limit` nodes yields one `None`.
pub(crate) async fn ids_by_cluster(
    db: impl SqliteExecutor<'_>,
    limit: u32,
) -> Result<Vec<(ClusterId, Option<NodeId>)>, StoreError> {
    let sql = "SELECT cluster_id, node_id FROM nodes
               WHERE cluster_id IN (SELECT cluster_id FROM node_counts WHERE nodes <= ?1)
                   AND (ephemeral OR session_expires_ms IS NOT NULL)
               UNION ALL SELECT cluster_id, x'' FROM node_counts WHERE nodes > ?1";
    let rows: Vec<(i64, Vec<u8>)> = sqlx::query_as(sql).bind(limit).fetch_all(db).await?;

    Ok(rows.into_iter().map(|(cluster, id)| (ClusterId(cluster), node_id(&id))).collect())
}

/// The facts about a cluster that decide whether nodes may join it.
#[derive(Debug, Default)]
pub(crate) struct Standing {
    /// The present and the maximum number of nodes.
    pub(crate) nodes: i64,
    pub(crate) max_nodes: i64,
    /// The joining nodes that were removed from the cluster and may not come back.
    pub(crate) revoked: Vec<NodeId>,
}

/// Reads a cluster's node count, its limit, and the revocations of joining nodes. `wanted` is the list that [`wanted`] makes.
pub(crate) async fn standing(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    wanted: &str,
) -> Result<Standing, StoreError> {
    let row = sqlx::query!(
        r#"SELECT nodes, max_nodes, (SELECT json_group_array(lower(hex(r.node_id)))
               FROM jsonb_each(?2) AS wanted CROSS JOIN revocations r
               WHERE r.cluster_id = ?1 AND r.node_id = unhex(wanted.value ->> 0)) AS "revoked!: String"
           FROM node_counts WHERE cluster_id = ?1"#,
        cluster.0,
        wanted
    )
    .fetch_one(db)
    .await?;
    // SQLite has made this list of ids that are among the wanted ones, so all of it parses.
    let revoked: Vec<String> = serde_json::from_str(&row.revoked).unwrap_or_default();
    let id = |hex: &String| node_id(&HEXLOWER.decode(hex.as_bytes()).ok()?);
    let (nodes, max_nodes) = (row.nodes, row.max_nodes);
    Ok(Standing { nodes, max_nodes, revoked: revoked.iter().filter_map(id).collect() })
}

/// Encodes the keys and names of joining nodes as the JSON list that [`standing`] and [`holders`] take.
pub(crate) fn wanted<'a>(joins: impl Iterator<Item = (&'a NodeId, &'a NodeName)>) -> String {
    let pair = |(id, name): (&NodeId, &NodeName)| {
        json!([HEXLOWER.encode(id.as_bytes()), folded_name(name.as_str())])
    };
    Value::Array(joins.map(pair).collect()).to_string()
}

/// The registered nodes that have a key or a name that joins ask for.
#[derive(Debug, Default)]
pub(crate) struct Holders {
    /// The nodes whose rows parse. A node may appear twice.
    pub(crate) sound: Vec<Holder>,
    /// The errors of joins that meet a damaged row, by their index in the list.
    pub(crate) damaged: BTreeMap<usize, StoreError>,
}

/// Finds the nodes that have the keys or names in `wanted`, the list that [`wanted`] makes.
pub(crate) async fn holders(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    wanted: &str,
) -> Result<Holders, StoreError> {
    // One look-up by each index: SQLite would go through the whole cluster for an OR.
    let rows = sqlx::query!(
        r#"SELECT wanted.key + 0 AS "join_number!: i64", node_id AS "node_id!", name AS "name!",
               ephemeral AS "ephemeral!", renamed AS "renamed!", session_hash, session_expires_ms, token_id
           FROM jsonb_each(?2) AS wanted CROSS JOIN nodes
           WHERE cluster_id = ?1 AND node_id = unhex(wanted.value ->> 0)
           UNION ALL
           SELECT wanted.key + 0, node_id, name, ephemeral, renamed, session_hash, session_expires_ms, token_id
           FROM jsonb_each(?2) AS wanted CROSS JOIN nodes INDEXED BY nodes_by_name
           WHERE cluster_id = ?1 AND name COLLATE NOCASE IN (wanted.value ->> 1, (wanted.value ->> 1) || '.')
             AND node_id <> unhex(wanted.value ->> 0)"#,
        cluster.0,
        wanted
    )
    .fetch_all(db)
    .await?;
    let mut holders = Holders::default();
    for row in rows {
        let resume = row.session_hash.as_deref().zip(row.session_expires_ms);
        let (ephemeral, renamed) = (row.ephemeral != 0, row.renamed != 0);
        match holder(&row.node_id, &row.name, ephemeral, renamed, resume, row.token_id.as_deref()) {
            Ok(holder) => holders.sound.push(holder),
            Err(unparsed) => {
                let (number, error) = (row.join_number, unparsed.in_row(with_id("node_id", &row.node_id)));
                holders.damaged.insert(usize::try_from(number).unwrap_or_default(), error);
            }
        }
    }
    Ok(holders)
}

fn holder(
    id: &[u8],
    name: &str,
    ephemeral: bool,
    renamed: bool,
    resume_of: Option<(&[u8], i64)>,
    token: Option<&[u8]>,
) -> Result<Holder, Unparsed> {
    let resume = |(hash, expires_ms)| Ok(Resume { hash: bytes("nodes.session_hash", hash)?, expires_ms });
    Ok(Holder {
        id: NodeId::from_bytes(bytes("nodes.node_id", id)?),
        name: parse_text("nodes.name", name)?,
        ephemeral,
        renamed,
        resume: resume_of.map(resume).transpose()?,
        token: token.map(token_id).transpose()?,
    })
}

fn token_id(blob: &[u8]) -> Result<TokenId, Unparsed> {
    bytes("nodes.token_id", blob).map(TokenId::from_bytes)
}

/// Stores joins in order, with one statement. The class from an earlier presence is replaced or cleared, because it is determined anew.
pub(crate) async fn join(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    joins: &[Join<'_>],
) -> Result<(), StoreError> {
    let joins = text_of(&joins)?;
    // Without a WHERE, SQLite parses ON as part of a JOIN.
    sqlx::query!(
        "INSERT INTO nodes (cluster_id, node_id, name, ephemeral, declared, version, first_seen_ms, last_seen_ms,
         capabilities, datacenter, rack, metadata, session_hash, session_expires_ms, token_id, renamable, renamed,
         class, evidence)
         SELECT ?1, unhex(value ->> 'id'), value ->> 'name', value ->> 'ephemeral', value ->> 'declared',
             value ->> 'version', value ->> 'now_ms', value ->> 'now_ms', value ->> 'capabilities',
             value ->> 'datacenter', value ->> 'rack', value ->> 'metadata', unhex(value ->> 'session_hash'),
             value ->> 'session_expires_ms', unhex(value ->> 'token'), value ->> 'renamable', value ->> 'renamed',
             value ->> 'class', value ->> 'evidence'
         FROM jsonb_each(?2) WHERE true ORDER BY key
         ON CONFLICT (cluster_id, node_id) DO UPDATE
         SET name = excluded.name, ephemeral = excluded.ephemeral, declared = excluded.declared,
             version = excluded.version, last_seen_ms = excluded.last_seen_ms,
             capabilities = excluded.capabilities, datacenter = excluded.datacenter, rack = excluded.rack,
             metadata = excluded.metadata, session_hash = excluded.session_hash,
             session_expires_ms = excluded.session_expires_ms, token_id = excluded.token_id,
             renamable = excluded.renamable, renamed = excluded.renamed, class = excluded.class,
             evidence = excluded.evidence, observed = NULL",
        cluster.0,
        joins
    )
    .execute(db)
    .await?;
    Ok(())
}

/// A value as JSON.
pub(crate) fn text_of<T: Serialize>(value: &T) -> Result<String, StoreError> {
    Ok(serde_json::to_string(value).map_err(|error| sqlx::Error::Encode(error.into()))?)
}

/// Extends a resume token. False if there is no such node, or it was removed.
pub(crate) async fn renew(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    id: &NodeId,
    expires_ms: i64,
) -> Result<bool, StoreError> {
    let id = id.as_bytes().as_slice();
    let done = sqlx::query!(
        "UPDATE nodes SET session_expires_ms = ?1 WHERE cluster_id = ?2 AND node_id = ?3 AND NOT EXISTS
         (SELECT 1 FROM revocations r WHERE r.cluster_id = ?2 AND r.node_id = ?3)",
        expires_ms,
        cluster.0,
        id
    )
    .execute(db)
    .await?;
    Ok(done.rows_affected() > 0)
}

/// Forgets the resume token with which a node could come back. False if there is no such node.
pub(crate) async fn forget_resume_token(
    tx: &mut Tx,
    cluster: ClusterId,
    id: &NodeId,
) -> Result<bool, StoreError> {
    tx.mark_changed(Change::Registration(Some(*id)));
    tx.mark_changed(Change::SessionEnd(cluster, *id));
    let id = id.as_bytes().as_slice();
    let done = sqlx::query!(
        "UPDATE nodes SET session_hash = NULL, session_expires_ms = NULL WHERE cluster_id = ? AND node_id = ?",
        cluster.0,
        id
    )
    .execute(&mut **tx)
    .await?;
    Ok(done.rows_affected() > 0)
}

/// Gives a node a name of the operator's.
pub(crate) async fn rename(
    tx: &mut Tx,
    cluster: ClusterId,
    node: &NodeRow,
    name: &NodeName,
) -> Result<(), StoreError> {
    let owner = super::attestations::find(&mut **tx, cluster, node.id.as_bytes()).await?.attributes.owner;
    let change = NodeChange::Renamed { name: name.clone(), former: node.name.clone(), owner };
    tx.mark_changed(Change::Registration(Some(node.id)));
    tx.mark_changed(Change::Node(cluster, node.id, change));
    let (id, name) = (node.id.as_bytes().as_slice(), name.as_str());
    sqlx::query!(
        "UPDATE nodes SET name = ?, renamed = 1 WHERE cluster_id = ? AND node_id = ?",
        name,
        cluster.0,
        id
    )
    .execute(&mut **tx)
    .await?;
    Ok(())
}

/// A pending update of a node, for which no caller waits.
#[derive(Debug, Clone, Default)]
pub(crate) struct Note {
    /// The time until which the node was connected.
    pub(crate) seen_ms: Option<i64>,
    /// The node's new class, its evidence, and the observed address.
    pub(crate) verdict: Option<(NetworkClass, Evidence, Option<SocketAddr>)>,
    /// The node has left, and is deleted if it is ephemeral.
    pub(crate) is_gone: bool,
}

/// Stores a batch of updates with at most two statements. Nodes that are not registered are skipped.
pub(crate) async fn note(
    tx: &mut Tx,
    cluster: ClusterId,
    notes: &[((ClusterId, NodeId), Note)],
) -> Result<(), StoreError> {
    let rows = |wanted: fn(&Note) -> bool| {
        let rows = notes.iter().filter(|(_, note)| wanted(note)).map(|((_, id), note)| {
            let (class, evidence, observed) = note.verdict.map_or((None, None, None), |verdict| {
                (Some(verdict.0.as_str()), Some(verdict.1.as_str()), verdict.2)
            });
            let id = HEXLOWER.encode(id.as_bytes());
            json!({ "cluster": cluster.0, "id": id, "seen": note.seen_ms, "class": class,
                    "evidence": evidence, "observed": observed })
        });
        Value::Array(rows.collect()).to_string()
    };
    let changed = rows(|note| note.seen_ms.is_some() || note.verdict.is_some());
    let gone = rows(|note| note.is_gone);
    if changed != NO_ROWS {
        sqlx::query!(
            "UPDATE nodes SET last_seen_ms = coalesce(note.value ->> 'seen', last_seen_ms),
                 class = coalesce(note.value ->> 'class', class),
                 evidence = coalesce(note.value ->> 'evidence', evidence),
                 observed = CASE WHEN note.value ->> 'class' IS NULL THEN observed
                            ELSE note.value ->> 'observed' END
             FROM jsonb_each(?) AS note
             WHERE cluster_id = note.value ->> 'cluster' AND node_id = unhex(note.value ->> 'id')
                 AND (note.value ->> 'seen' IS NOT NULL OR (class, evidence, observed) IS NOT
                     (note.value ->> 'class', note.value ->> 'evidence', note.value ->> 'observed'))",
            changed
        )
        .execute(&mut **tx)
        .await?;
    }
    if gone != NO_ROWS {
        for ((_, id), _) in notes.iter().filter(|(_, note)| note.is_gone) {
            tx.mark_changed(Change::Registration(Some(*id)));
        }
        sqlx::query!(
            "DELETE FROM nodes WHERE cluster_id = ? AND ephemeral = 1
                 AND node_id IN (SELECT unhex(note.value ->> 'id') FROM json_each(?) AS note)",
            cluster.0,
            gone
        )
        .execute(&mut **tx)
        .await?;
    }
    Ok(())
}

const NO_ROWS: &str = "[]";

/// Forgets a node. False if there is none.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId, id: &NodeId) -> Result<bool, StoreError> {
    tx.mark_changed(Change::Registration(Some(*id)));
    let id = id.as_bytes().as_slice();
    let done = sqlx::query!("DELETE FROM nodes WHERE cluster_id = ? AND node_id = ?", cluster.0, id)
        .execute(&mut **tx)
        .await?;
    Ok(done.rows_affected() > 0)
}

/// At most `limit` nodes that were last seen before a time and have an id above `after`, ordered by id.
pub(crate) async fn unseen(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    before_ms: i64,
    after: Option<NodeId>,
    limit: u32,
) -> Result<Vec<NodeId>, StoreError> {
    let after = lower_bound(after);
    let ids = sqlx::query_scalar!(
        "SELECT node_id FROM nodes WHERE cluster_id = ? AND node_id > ? AND last_seen_ms < ? ORDER BY node_id LIMIT ?",
        cluster.0,
        after,
        before_ms,
        limit
    )
    .fetch_all(db)
    .await?;
    Ok(ids.iter().filter_map(|id| node_id(id)).collect())
}

/// Deletes each of these nodes that was last seen before a time. Returns their number.
pub(crate) async fn forget(
    tx: &mut Tx,
    cluster: ClusterId,
    before_ms: i64,
    ids: &[NodeId],
) -> Result<u64, StoreError> {
    for id in ids {
        tx.mark_changed(Change::Registration(Some(*id)));
    }
    let ids = text_of(&ids.iter().map(|id| HEXLOWER.encode(id.as_bytes())).collect::<Vec<_>>())?;
    let done = sqlx::query!(
        "DELETE FROM nodes WHERE cluster_id = ? AND last_seen_ms < ?
             AND node_id IN (SELECT unhex(value) FROM json_each(?))",
        cluster.0,
        before_ms,
        ids
    )
    .execute(&mut **tx)
    .await?;
    Ok(done.rows_affected())
}

/// Forgets the ephemeral nodes that were last seen before a time.
pub(crate) async fn forget_unseen(tx: &mut Tx, before_ms: i64) -> Result<u64, StoreError> {
    let done = sqlx::query!("DELETE FROM nodes WHERE ephemeral = 1 AND last_seen_ms < ?", before_ms)
        .execute(&mut **tx)
        .await?;
    if done.rows_affected() > 0 {
        tx.mark_changed(Change::Registration(None));
    }
    Ok(done.rows_affected())
}
