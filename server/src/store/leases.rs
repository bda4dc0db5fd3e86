//! Stores leases (named locks that expire unless renewed), including each lease's holder and saved
//! state.

use std::time::Duration;

use meetpoint_broker::{LeaseHolder, LeaseTaker};
use meetpoint_proto::{LeaseName, NodeId};
use sqlx::{SqliteConnection, SqliteExecutor};

use super::clusters::ClusterId;
use super::{Change, StoreError, Tx, Unparsed, bytes, parse_page, parse_rows, parse_text, with_name};
use crate::util::clock::{UnixMs, signed_millis};
use crate::util::page::Page;

/// A lease, held or free.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeaseRow {
    pub(crate) cluster: ClusterId,
    pub(crate) name: LeaseName,
    /// The fencing token of the last grant.
    pub(crate) token: u64,
    /// `None` if the lease is free.
    pub(crate) holder: Option<LeaseHolder>,
    /// The length of the stored state.
    pub(crate) state_bytes: i64,
}

struct Raw {
    cluster_id: i64,
    name: String,
    token: i64,
    holder: Option<Vec<u8>>,
    holder_name: Option<String>,
    request: i64,
    ttl_ms: i64,
    state_bytes: i64,
}

impl TryFrom<Raw> for LeaseRow {
    type Error = Unparsed;

    fn try_from(raw: Raw) -> Result<Self, Unparsed> {
        let token = number("leases.token", raw.token)?;
        let holder = |(node, name): (Vec<u8>, String)| {
            Ok(LeaseHolder {
                node: NodeId::from_bytes(bytes("leases.holder", &node)?),
                name: parse_text("leases.holder_name", &name)?,
                request: number("leases.request", raw.request)?,
                token,
                ttl: Duration::from_millis(number("leases.ttl_ms", raw.ttl_ms)?),
            })
        };
        Ok(Self {
            cluster: ClusterId(raw.cluster_id),
            name: parse_text("leases.name", &raw.name)?,
            token,
            holder: raw.holder.zip(raw.holder_name).map(holder).transpose()?,
            state_bytes: raw.state_bytes,
        })
    }
}

fn number<T: TryFrom<i64>>(column: &'static str, value: i64) -> Result<T, Unparsed> {
    value.try_into().map_err(|_| Unparsed(column))
}

/// A token as SQLite stores it. No token gets so large.
fn stored(token: u64) -> i64 {
    i64::try_from(token).unwrap_or(i64::MAX)
}

/// The leases of all clusters that are held.
pub(crate) async fn held(db: impl SqliteExecutor<'_>) -> Result<Vec<LeaseRow>, StoreError> {
    let rows = sqlx::query_as!(
        Raw,
        r#"SELECT cluster_id, name, token, holder, holder_name, request, ttl_ms, length(state) AS "state_bytes!: i64"
         FROM leases WHERE holder IS NOT NULL"#
    )
    .fetch_all(db)
    .await?;
    Ok(parse_rows(rows, |raw: &Raw| with_name("name", &raw.name)))
}

/// The lease with this name.
pub(crate) async fn find(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    name: &LeaseName,
) -> Result<Option<LeaseRow>, StoreError> {
    let name = name.as_str();
    let row = sqlx::query_as!(
        Raw,
        r#"SELECT cluster_id, name, token, holder, holder_name, request, ttl_ms, length(state) AS "state_bytes!: i64"
         FROM leases WHERE cluster_id = ? AND name = ?"#,
        cluster.0,
        name
    )
    .fetch_optional(db)
    .await?;
    row.map(LeaseRow::try_from).transpose().map_err(|unparsed| unparsed.in_row(with_name("name", name)))
}

/// At most `limit` leases with a name after `after`, ordered by name.
pub(crate) async fn page(
    db: impl SqliteExecutor<'_>,
    cluster: ClusterId,
    after: Option<String>,
    limit: u32,
) -> Result<Page<LeaseRow>, StoreError> {
    // Every name sorts after the empty text.
    let (after, wanted) = (after.unwrap_or_default(), limit + 1);
    let rows = sqlx::query_as!(
        Raw,
        r#"SELECT cluster_id, name, token, holder, holder_name, request, ttl_ms, length(state) AS "state_bytes!: i64"
         FROM leases WHERE cluster_id = ? AND name > ? ORDER BY name LIMIT ?"#,
        cluster.0,
        after,
        wanted
    )
    .fetch_all(db)
    .await?;
    Ok(parse_page(Page::of(rows, limit, |raw| raw.name.clone()), |raw| with_name("name", &raw.name)))
}

/// The number of leases that a node holds.
pub(crate) async fn count_of(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    node: &NodeId,
) -> Result<i64, StoreError> {
    let node = node.as_bytes().as_slice();
    let count = sqlx::query_scalar!(
        "SELECT count(*) FROM leases WHERE cluster_id = ? AND holder = ?",
        cluster.0,
        node
    )
    .fetch_one(db)
    .await?;
    Ok(count)
}

/// The number of leases in a cluster, with the free ones.
pub(crate) async fn count(db: &mut SqliteConnection, cluster: ClusterId) -> Result<i64, StoreError> {
    let count = sqlx::query_scalar!("SELECT count(*) FROM leases WHERE cluster_id = ?", cluster.0)
        .fetch_one(db)
        .await?;
    Ok(count)
}

/// Forgets the free lease that was taken longest ago, with its state. False if all are held.
pub(crate) async fn forget_oldest(db: &mut SqliteConnection, cluster: ClusterId) -> Result<bool, StoreError> {
    let done = sqlx::query!(
        "DELETE FROM leases WHERE cluster_id = ?1 AND token =
         (SELECT min(token) FROM leases WHERE cluster_id = ?1 AND holder IS NULL)",
        cluster.0
    )
    .execute(db)
    .await?;
    Ok(done.rows_affected() > 0)
}

/// Gives a free lease to a node. Returns the token of this grant.
pub(crate) async fn take(
    tx: &mut Tx,
    cluster: ClusterId,
    name: &LeaseName,
    taker: &LeaseTaker,
) -> Result<u64, StoreError> {
    tx.mark_changed(Change::Lease(cluster, name.clone()));
    let token = sqlx::query_scalar!(
        "INSERT INTO lease_tokens (cluster_id, token) VALUES (?, 1)
         ON CONFLICT (cluster_id) DO UPDATE SET token = token + 1 RETURNING token",
        cluster.0
    )
    .fetch_one(&mut **tx)
    .await?;
    let (name, node, holder) = (name.as_str(), taker.node.as_bytes().as_slice(), taker.name.as_str());
    let ttl_ms = signed_millis(taker.ttl);
    sqlx::query!(
        "INSERT INTO leases (cluster_id, name, token, holder, holder_name, request, ttl_ms, renewals, state)
         VALUES (?, ?, ?, ?, ?, ?, ?, 0, x'')
         ON CONFLICT (cluster_id, name) DO UPDATE
         SET token = excluded.token, holder = excluded.holder, holder_name = excluded.holder_name,
             request = excluded.request, ttl_ms = excluded.ttl_ms, renewals = 0",
        cluster.0,
        name,
        token,
        node,
        holder,
        taker.request,
        ttl_ms
    )
    .execute(&mut **tx)
    .await?;
    Ok(token.unsigned_abs())
}

/// Raises the tokens above all that a lost history has granted: to the time in microseconds, which grows faster than grants are made.
///
/// A held lease may have had later holders, so it gets a new token too. Its holder can't renew it, and it is free after its TTL.
pub(crate) async fn skip_lost_tokens(db: &mut SqliteConnection, now: UnixMs) -> sqlx::Result<()> {
    let counters =
        "INSERT INTO lease_tokens (cluster_id, token) SELECT id, ? * 1000 + 1 FROM clusters WHERE TRUE
         ON CONFLICT (cluster_id) DO UPDATE SET token = max(token + 1, excluded.token)";
    sqlx::query(counters).bind(now.0).execute(&mut *db).await?;
    let held =
        "UPDATE leases SET token = (SELECT token FROM lease_tokens WHERE cluster_id = leases.cluster_id)
         WHERE holder IS NOT NULL";
    sqlx::query(held).execute(db).await.map(drop)
}

/// The state that the holders of a lease have stored.
pub(crate) async fn state(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    name: &LeaseName,
) -> Result<Vec<u8>, StoreError> {
    let name = name.as_str();
    let state =
        sqlx::query_scalar!("SELECT state FROM leases WHERE cluster_id = ? AND name = ?", cluster.0, name)
            .fetch_optional(db)
            .await?;
    Ok(state.unwrap_or_default())
}

/// Records a renewal, and the new state if there is one. False if the grant has ended.
pub(crate) async fn renew(
    db: &mut SqliteConnection,
    cluster: ClusterId,
    name: &LeaseName,
    token: u64,
    state: Option<&[u8]>,
) -> Result<bool, StoreError> {
    let (name, token) = (name.as_str(), stored(token));
    let done = sqlx::query!(
        "UPDATE leases SET renewals = renewals + 1, state = coalesce(?, state)
         WHERE cluster_id = ? AND name = ? AND token = ? AND holder IS NOT NULL",
        state,
        cluster.0,
        name,
        token
    )
    .execute(db)
    .await?;
    Ok(done.rows_affected() > 0)
}

/// Frees a lease. One without a state is forgotten. False if the grant has ended.
pub(crate) async fn end(
    tx: &mut Tx,
    cluster: ClusterId,
    name: &LeaseName,
    token: u64,
) -> Result<bool, StoreError> {
    tx.mark_changed(Change::Lease(cluster, name.clone()));
    let (name, token) = (name.as_str(), stored(token));
    let done = sqlx::query!(
        "UPDATE leases SET holder = NULL, holder_name = NULL
         WHERE cluster_id = ? AND name = ? AND token = ? AND holder IS NOT NULL",
        cluster.0,
        name,
        token
    )
    .execute(&mut **tx)
    .await?;
    sqlx::query!(
        "DELETE FROM leases WHERE cluster_id = ? AND name = ? AND holder IS NULL AND state = x''",
        cluster.0,
        name
    )
    .execute(&mut **tx)
    .await?;
    Ok(done.rows_affected() > 0)
}

/// Frees all leases of a node.
pub(crate) async fn end_all_of(tx: &mut Tx, cluster: ClusterId, node: &NodeId) -> Result<(), StoreError> {
    let is_of = |lease: &LeaseRow| {
        lease.cluster == cluster && lease.holder.as_ref().is_some_and(|holder| holder.node == *node)
    };
    for LeaseRow { name, token, .. } in held(&mut **tx).await?.into_iter().filter(is_of) {
        end(tx, cluster, &name, token).await?;
    }
    Ok(())
}
