//! Who may publish, which addresses are published, and their certificates.

use std::fmt;

use meetpoint_ingress::{Address, AddressPattern, Mode};
use meetpoint_proto::NodeId;
use meetpoint_proto::id::TokenId;
use sqlx::{SqliteConnection, SqliteExecutor};

use crate::store::clusters::ClusterId;
use crate::store::nodes::Machine;
use crate::store::{StoreError, Unparsed, bytes, parse_text};

/// The holder of a right to publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    Node(NodeId),
    /// Each node that came by this join token.
    Token(TokenId),
}

/// The extent of a right to publish. The limits are for each node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Grant {
    /// Empty: any free name below the public domain, and any free public port.
    pub(crate) addresses: Vec<AddressPattern>,
    pub(crate) max_addresses: u32,
    pub(crate) max_connections: u32,
}

/// A right to publish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublisherRow {
    pub(crate) cluster: ClusterId,
    pub(crate) subject: Subject,
    /// The node's name or the token's label.
    pub(crate) name: Option<String>,
    pub(crate) grant: Grant,
}

/// A published address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublicationRow {
    pub(crate) address: Address,
    pub(crate) machine: Machine,
    pub(crate) offer: String,
    pub(crate) mode: Mode,
    pub(crate) away_since_ms: Option<i64>,
}

impl Subject {
    /// The prefix of a token's id in REST and on the command line.
    pub(crate) const TOKEN_PREFIX: &str = "token:";

    fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Node(id) => id.as_bytes(),
            Self::Token(id) => id.as_bytes(),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => id.fmt(f),
            Self::Token(id) => write!(f, "{}{id}", Self::TOKEN_PREFIX),
        }
    }
}

struct RawPublisher {
    cluster_id: i64,
    subject: Vec<u8>,
    name: Option<String>,
    addresses: String,
    max_addresses: i64,
    max_connections: i64,
}

impl TryFrom<RawPublisher> for PublisherRow {
    type Error = Unparsed;

    fn try_from(raw: RawPublisher) -> Result<Self, Unparsed> {
        let subject = match raw.subject.as_slice().try_into() {
            Ok(node) => Subject::Node(NodeId::from_bytes(node)),
            Err(_) => Subject::Token(TokenId::from_bytes(bytes("publishers.subject", &raw.subject)?)),
        };
        let addresses = raw.addresses.split_whitespace().map(|text| parse_text("publishers.addresses", text));
        let limit = |number: i64| number.try_into().unwrap_or(u32::MAX);
        let grant = Grant {
            addresses: addresses.collect::<Result<_, _>>()?,
            max_addresses: limit(raw.max_addresses),
            max_connections: limit(raw.max_connections),
        };
        Ok(Self { cluster: ClusterId(raw.cluster_id), subject, name: raw.name, grant })
    }
}

struct RawPublication {
    address: String,
    cluster_id: i64,
    node_id: Vec<u8>,
    name: String,
    token_id: Option<Vec<u8>>,
    offer: String,
    mode: String,
    away_since_ms: Option<i64>,
}

impl TryFrom<RawPublication> for PublicationRow {
    type Error = Unparsed;

    fn try_from(raw: RawPublication) -> Result<Self, Unparsed> {
        let machine = Machine {
            cluster: ClusterId(raw.cluster_id),
            id: NodeId::from_bytes(bytes("publications.node_id", &raw.node_id)?),
            name: parse_text("nodes.name", &raw.name)?,
            token: raw.token_id.map(|id| bytes("nodes.token_id", &id)).transpose()?.map(TokenId::from_bytes),
        };
        let (address, mode) =
            (parse_text("publications.address", &raw.address)?, parse_text("publications.mode", &raw.mode)?);
        Ok(Self { address, machine, offer: raw.offer, mode, away_since_ms: raw.away_since_ms })
    }
}

/// The rights to publish, of all clusters.
pub(crate) async fn publishers(db: impl SqliteExecutor<'_>) -> Result<Vec<PublisherRow>, StoreError> {
    let rows = sqlx::query_as!(
        RawPublisher,
        r#"SELECT publishers.cluster_id, subject, coalesce(nodes.name, join_tokens.label) AS "name?: String",
               addresses, max_addresses, max_connections
           FROM publishers
           LEFT JOIN nodes ON nodes.cluster_id = publishers.cluster_id AND nodes.node_id = subject
           LEFT JOIN join_tokens ON join_tokens.cluster_id = publishers.cluster_id AND join_tokens.token_id = subject
           ORDER BY 3, 2"#
    )
    .fetch_all(db)
    .await?;
    Ok(readable(rows))
}

/// Adds a right to publish, or replaces it.
pub(crate) async fn put_publisher(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    subject: Subject,
    grant: &Grant,
) -> Result<(), StoreError> {
    let node = matches!(subject, Subject::Node(_)).then(|| subject.as_bytes());
    let addresses = grant.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    let subject = subject.as_bytes();
    sqlx::query!(
        "INSERT INTO publishers (cluster_id, subject, node_id, addresses, max_addresses, max_connections)
         VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (cluster_id, subject) DO UPDATE
         SET addresses = excluded.addresses, max_addresses = excluded.max_addresses, max_connections = excluded.max_connections",
        cluster.0,
        subject,
        node,
        addresses,
        grant.max_addresses,
        grant.max_connections
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Removes a right to publish. False if there is none.
pub(crate) async fn delete_publisher(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    subject: Subject,
) -> Result<bool, StoreError> {
    let subject = subject.as_bytes();
    let query =
        sqlx::query!("DELETE FROM publishers WHERE cluster_id = ? AND subject = ?", cluster.0, subject);
    Ok(query.execute(db).await?.rows_affected() > 0)
}

/// The published addresses of all clusters.
pub(crate) async fn publications(db: impl SqliteExecutor<'_>) -> Result<Vec<PublicationRow>, StoreError> {
    let rows = sqlx::query_as!(
        RawPublication,
        "SELECT address, cluster_id, node_id, name, token_id, offer, mode, away_since_ms
         FROM publications CROSS JOIN nodes USING (cluster_id, node_id)"
    )
    .fetch_all(db)
    .await?;
    Ok(readable(rows))
}

/// Adds a published address, or replaces it.
pub(crate) async fn put_publication(
    db: &mut SqliteConnection,
    row: &PublicationRow,
) -> Result<(), StoreError> {
    let (address, node, mode) =
        (row.address.to_string(), row.machine.id.as_bytes().as_slice(), row.mode.as_str());
    sqlx::query!(
        "INSERT INTO publications (address, cluster_id, node_id, offer, mode, away_since_ms) VALUES (?, ?, ?, ?, ?, ?)
         ON CONFLICT (address) DO UPDATE SET cluster_id = excluded.cluster_id, node_id = excluded.node_id,
             offer = excluded.offer, mode = excluded.mode, away_since_ms = excluded.away_since_ms",
        address,
        row.machine.cluster.0,
        node,
        row.offer,
        mode,
        row.away_since_ms
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Frees an address of a cluster. False if it has none such.
pub(crate) async fn delete_publication(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    address: &Address,
) -> Result<bool, StoreError> {
    let address = address.to_string();
    let query =
        sqlx::query!("DELETE FROM publications WHERE cluster_id = ? AND address = ?", cluster.0, address);
    Ok(query.execute(db).await?.rows_affected() > 0)
}

/// The rows that can be read. A damaged one grants nothing, and must not take the other addresses away.
fn readable<Raw, Row: TryFrom<Raw>>(rows: Vec<Raw>) -> Vec<Row> {
    rows.into_iter().filter_map(|raw| raw.try_into().ok()).collect()
}
