//! Stores each cluster's seeds in the registry.
//!
//! Writing or deleting a seed causes the cluster cache to be reloaded after the commit. Validation
//! is left to the service layer.

use std::net::IpAddr;

use meetpoint_proto::id::TokenId;
use meetpoint_proto::{Code, NetworkType, PublicKey, SeedAddr, SeedName, SeedOrigin, SeedStatus};
use sqlx::{FromRow, SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::{Change, StoreError, Tx, Unparsed, bytes, parse_rows, parse_text, with_name};

/// A registered seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SeedRow {
    pub(crate) addr: SeedAddr,
    pub(crate) is_public: bool,
    pub(crate) created_ms: i64,
    pub(crate) origin: SeedOrigin,
    /// Whether an operator has approved the seed. Only approved seeds affect the cluster.
    pub(crate) approved: bool,
    /// The network type that was declared for the seed, if any.
    pub(crate) declared: Option<NetworkType>,
    /// The pinned seed key. The server at this address must prove that it owns this key.
    pub(crate) public_key: Option<PublicKey>,
    pub(crate) status: SeedStatus,
    /// Why the seed is not up.
    pub(crate) reason: Option<Code>,
    /// When the seed was last verified successfully.
    pub(crate) verified_ms: Option<i64>,
    /// The source address of the registration request, if the seed registered itself.
    pub(crate) registered_from: Option<IpAddr>,
    /// When the seed's most recent registration request was signed.
    pub(crate) issued_ms: Option<i64>,
    pub(crate) placement: Placement,
    /// Whether an operator is draining the seed's relay.
    pub(crate) is_draining: bool,
    /// Whether the operator has enabled the server's relay with this seed.
    pub(crate) relay: bool,
}

/// The region and capacity of a seed's relay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Placement {
    pub(crate) region: Option<String>,
    /// The number of allocations at which the relay is considered full.
    pub(crate) capacity: Option<u32>,
}

impl Placement {
    fn from_columns(region: Option<String>, capacity: Option<i64>) -> Self {
        Self { region, capacity: capacity.and_then(|capacity| capacity.try_into().ok()) }
    }
}

impl SeedRow {
    /// Returns whether this seed makes the server relay between the cluster's nodes.
    pub(crate) const fn enables_relay(&self) -> bool {
        self.relay && self.approved && self.is_public
    }

    /// Returns whether the seed has been invited but has not established its first link yet.
    pub(crate) fn is_invited(&self) -> bool {
        !self.approved && self.reason == Some(Code::SeedInvited)
    }

    /// Returns whether the seed is approved and public but has not been identified yet.
    ///
    /// If a node then reaches this server through the seed's address, the seed is assumed to point
    /// to this server.
    pub(crate) fn needs_inbound_confirmation(&self) -> bool {
        let is_undecided = matches!(self.status, SeedStatus::Unverified | SeedStatus::Down);
        self.approved && self.is_public && self.public_key.is_none() && is_undecided
    }

    /// Returns whether it is still unknown which machine, if any, is at the seed's address.
    pub(crate) fn is_unidentified(&self) -> bool {
        self.status == SeedStatus::Unverified && self.public_key.is_none()
    }

    /// Returns whether the seed is assumed to point to this server. In this state, a node has
    /// connected through the seed's address, but no key has been verified.
    pub(crate) fn is_assumed_local(&self) -> bool {
        self.status == SeedStatus::Up && self.public_key.is_none()
    }
}

/// An unparsed row of the `seeds` table.
#[derive(FromRow)]
struct RawSeed {
    name: String,
    host: String,
    port: i64,
    is_public: i64,
    created_ms: i64,
    origin: String,
    approved: i64,
    declared: Option<String>,
    public_key: Option<Vec<u8>>,
    status: String,
    reason: Option<String>,
    verified_ms: Option<i64>,
    registered_from: Option<String>,
    issued_ms: Option<i64>,
    region: Option<String>,
    capacity: Option<i64>,
    draining: i64,
    relay: i64,
}

impl TryFrom<RawSeed> for SeedRow {
    type Error = Unparsed;

    fn try_from(raw: RawSeed) -> Result<Self, Unparsed> {
        let addr = SeedAddr {
            name: parse_text("seeds.name", &raw.name)?,
            host: parse_text("seeds.host", &raw.host)?,
            port: u16::try_from(raw.port).map_err(|_| Unparsed("seeds.port"))?,
        };
        let key = raw.public_key.map(|key| bytes("seeds.public_key", &key)).transpose()?;
        let parse_code = |text: &str| Code::ALL.iter().copied().find(|code| code.as_str() == text);

        Ok(Self {
            addr,
            is_public: raw.is_public != 0,
            created_ms: raw.created_ms,
            origin: parse_text("seeds.origin", &raw.origin)?,
            approved: raw.approved != 0,
            declared: raw.declared.map(|text| parse_text("seeds.declared", &text)).transpose()?,
            public_key: key.map(PublicKey::from_bytes),
            status: parse_text("seeds.status", &raw.status)?,
            reason: raw.reason.map(|text| parse_code(&text).unwrap_or(Code::Unknown)),
            verified_ms: raw.verified_ms,
            registered_from: raw
                .registered_from
                .map(|text| parse_text("seeds.registered_from", &text))
                .transpose()?,
            issued_ms: raw.issued_ms,
            placement: Placement::from_columns(raw.region, raw.capacity),
            is_draining: raw.draining != 0,
            relay: raw.relay != 0,
        })
    }
}

/// Returns all seeds of a cluster, sorted by name.
pub(crate) async fn all(db: impl SqliteExecutor<'_>, cluster: ClusterId) -> Result<Vec<SeedRow>, StoreError> {
    let sql = "SELECT name, host, port, is_public, created_ms, origin, approved, declared, public_key, status, reason,
                      verified_ms, registered_from, issued_ms, region, capacity, draining, relay
               FROM seeds WHERE cluster_id = ? ORDER BY name";
    let rows: Vec<RawSeed> = sqlx::query_as(sql).bind(cluster.0).fetch_all(db).await?;

    Ok(parse_rows(rows, |raw: &RawSeed| with_name("name", &raw.name)))
}

/// Inserts or replaces a seed. An existing seed keeps its creation time.
pub(crate) async fn put(tx: &mut Tx, cluster: ClusterId, row: &SeedRow) -> Result<(), StoreError> {
    sqlx::query(
        "INSERT INTO seeds (cluster_id, name, host, port, is_public, created_ms, origin, approved, declared,
                            public_key, status, reason, verified_ms, registered_from, issued_ms, region, capacity, draining,
                            relay)
         VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
         ON CONFLICT (cluster_id, name) DO UPDATE
         SET host = excluded.host, port = excluded.port, is_public = excluded.is_public,
             origin = excluded.origin, approved = excluded.approved, declared = excluded.declared,
             public_key = excluded.public_key, status = excluded.status, reason = excluded.reason,
             verified_ms = excluded.verified_ms, registered_from = excluded.registered_from,
             issued_ms = excluded.issued_ms, region = excluded.region, capacity = excluded.capacity,
             draining = excluded.draining, relay = excluded.relay",
    )
    .bind(cluster.0)
    .bind(row.addr.name.as_str())
    .bind(row.addr.host.to_string())
    .bind(i64::from(row.addr.port))
    .bind(row.is_public)
    .bind(row.created_ms)
    .bind(row.origin.as_str())
    .bind(row.approved)
    .bind(row.declared.map(NetworkType::as_str))
    .bind(row.public_key.map(|key| key.as_bytes().to_vec()))
    .bind(row.status.as_str())
    .bind(row.reason.map(Code::as_str))
    .bind(row.verified_ms)
    .bind(row.registered_from.map(|ip| ip.to_string()))
    .bind(row.issued_ms)
    .bind(row.placement.region.as_deref())
    .bind(row.placement.capacity)
    .bind(row.is_draining)
    .bind(row.relay)
    .execute(&mut **tx)
    .await?;

    tx.mark_changed(Change::Clusters);
    Ok(())
}

/// Stores the region and capacity to assign to the seed that redeems the invitation `token`.
pub(crate) async fn set_invited_placement(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    token: &TokenId,
    placement: Placement,
) -> Result<(), StoreError> {
    sqlx::query(
        "UPDATE join_tokens SET seed_region = ?, seed_capacity = ? WHERE cluster_id = ? AND token_id = ?",
    )
    .bind(placement.region)
    .bind(placement.capacity)
    .bind(cluster.0)
    .bind(token.as_bytes().as_slice())
    .execute(db)
    .await?;
    Ok(())
}

/// Returns the region and capacity stored with the invitation `token`.
pub(crate) async fn invited_placement(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    token: &TokenId,
) -> Result<Placement, StoreError> {
    let sql = "SELECT seed_region, seed_capacity FROM join_tokens WHERE cluster_id = ? AND token_id = ?";
    let (region, capacity): (Option<String>, Option<i64>) =
        sqlx::query_as(sql).bind(cluster.0).bind(token.as_bytes().as_slice()).fetch_one(db).await?;

    Ok(Placement::from_columns(region, capacity))
}

/// Deletes a seed.
pub(crate) async fn delete(tx: &mut Tx, cluster: ClusterId, name: &SeedName) -> Result<(), StoreError> {
    let name = name.as_str();
    sqlx::query!("DELETE FROM seeds WHERE cluster_id = ? AND name = ?", cluster.0, name)
        .execute(&mut **tx)
        .await?;

    tx.mark_changed(Change::Clusters);
    Ok(())
}

/// Records that a seed configured with `--seed` was deleted via the REST API.
pub(crate) async fn record_deleted(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    name: &SeedName,
    now_ms: i64,
) -> Result<(), StoreError> {
    let name = name.as_str();
    sqlx::query!(
        "INSERT OR REPLACE INTO deleted_seeds (cluster_id, name, deleted_ms) VALUES (?, ?, ?)",
        cluster.0,
        name,
        now_ms
    )
    .execute(db)
    .await?;
    Ok(())
}

/// Removes and returns the names stored by [`record_deleted`].
pub(crate) async fn take_deleted(
    db: &mut SqliteConnection,
    cluster: ClusterId,
) -> Result<Vec<SeedName>, StoreError> {
    let names = sqlx::query_scalar!("SELECT name FROM deleted_seeds WHERE cluster_id = ?", cluster.0)
        .fetch_all(&mut *db)
        .await?;
    sqlx::query!("DELETE FROM deleted_seeds WHERE cluster_id = ?", cluster.0).execute(db).await?;

    Ok(names.iter().filter_map(|name| parse_text("deleted_seeds.name", name).ok()).collect())
}
