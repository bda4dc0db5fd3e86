//! A write transaction that tracks changed rows so that they can be published after the commit.
//!
//! The server caches some rows in memory (clusters and their seeds, foreign clusters, and relay
//! users and secrets) and reacts to changes in others (removed nodes, terminated sessions and
//! leases). The store functions that write these rows mark them as changed automatically, so
//! callers do not have to.
//!
//! The new contents of the marked rows are read within the same transaction and delivered to the
//! service after the commit, in commit order. Changes are described in terms of rows rather than
//! the operation that made them, so commits replicated from another server are published in the
//! same way as local ones.

mod row_limits;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

use meetpoint_broker::{LeaseHolder, RoomBanKey};
use meetpoint_proto::access::Attributes;
use meetpoint_proto::{LeaseName, NodeId, NodeName};
use meetpoint_turn::Restrictions;
use sqlx::SqliteConnection;

use super::clusters::{ClusterId, ClusterRow};
use super::foreign::ForeignRow;
use super::issuers::{self, IssuerRow};
use super::relay::{SecretRow, UserRow};
use super::relay_limits::RestrictionUpdate;
use super::room_bans::{self, BanRow};
use super::scoped_tokens::{self, ScopedTokenRow};
use super::seeds::SeedRow;
use super::{
    StoreError, attestations, clusters, foreign, leases, relay, relay_limits, revocations, rules, seeds,
};
pub(crate) use row_limits::LimitedRows;

/// The maximum number of revocations that are read at once: as many as the broker keeps.
const MAX_REVOCATIONS: u32 = 10_000;

/// The writer's connection, inside the savepoint of one use case.
pub(crate) struct Tx {
    conn: SqliteConnection,
    changes: BTreeSet<Change>,
    /// Upper bounds on row counts, which are kept across transactions.
    row_bounds: BTreeMap<LimitedRows, i64>,
}

/// Rows that have changed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    /// Clusters, or their seeds.
    Clusters,
    /// Clusters whose home is another server.
    ForeignClusters,
    /// All static users of the relay.
    RelayUsers,
    /// One static user of the relay.
    RelayUser(String),
    /// The secrets of time-limited credentials.
    RelaySecrets,
    /// The relay's revoked credentials and exhausted quotas.
    RelayRestrictions,
    /// The revocations and exhausted quotas of these relay users.
    RestrictedUsers(Vec<String>),
    /// All revocations that end after this time, in seconds since 1970.
    Revocations(i64),
    /// The revocation of one node.
    Revocation(ClusterId, NodeId),
    /// The session that a node could come back to has ended.
    SessionEnd(ClusterId, NodeId),
    /// A node's name, or the approval that it waits for.
    Node(ClusterId, NodeId, NodeChange),
    /// A node has lost its row, its name or its session; `None`: any node may have.
    Registration(Option<NodeId>),
    /// The scoped tokens of the REST interface.
    ScopedTokens,
    /// All leases that are held.
    Leases,
    /// The holder of one lease.
    Lease(ClusterId, LeaseName),
    /// The access rules of one cluster, or of all.
    Rules(Option<ClusterId>),
    /// The issuers of passes.
    Issuers,
    /// The operator has set a node's owner and tags.
    Attributes(ClusterId, NodeId),
    /// An owner is locked out.
    LockOut(ClusterId, String),
    /// All room bans.
    RoomBans,
    /// One room ban.
    RoomBan(ClusterId, RoomBanKey),
    /// The issuer of a node's pass is removed.
    PassEnd(ClusterId, NodeId),
}

/// A change that concerns one node, with all that is published of it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeChange {
    /// The operator has given the node another name.
    Renamed { name: NodeName, former: NodeName, owner: Option<String> },
    /// The node has begun to wait for approval, or the operator has decided.
    Approval { name: NodeName, status: &'static str },
}

/// The new content of changed rows.
pub(crate) enum Rows {
    /// All clusters with their seeds.
    Clusters(Vec<(ClusterRow, Vec<SeedRow>)>),
    /// All foreign clusters.
    ForeignClusters(Vec<ForeignRow>),
    /// All static users of the relay.
    RelayUsers(Vec<UserRow>),
    /// The static user of this name; `None`: there is none any more.
    RelayUser(String, Option<UserRow>),
    /// All secrets of time-limited credentials, the current one first.
    RelaySecrets(Vec<SecretRow>),
    /// All revoked credentials and exhausted quotas of the relay.
    RelayRestrictions(Restrictions),
    /// See [`Change::RestrictedUsers`].
    RestrictedUsers(RestrictionUpdate),
    /// Until when the certificates of removed nodes may hold, in seconds since 1970; `None`: the node may come back.
    Revocations(Vec<(ClusterId, NodeId, Option<i64>)>),
    /// The session that this node could come back to has ended.
    SessionEnd(ClusterId, NodeId),
    /// A node's name, or the approval that it waits for.
    Node(ClusterId, NodeId, NodeChange),
    /// See [`Change::Registration`].
    Registration(Option<NodeId>),
    /// All scoped tokens.
    ScopedTokens(Vec<ScopedTokenRow>),
    /// The holders of these leases; `None` for a free lease.
    Leases(Vec<(ClusterId, LeaseName, Option<LeaseHolder>)>),
    /// The access rules of these clusters, as JSON.
    Rules(Vec<(ClusterId, Option<String>)>),
    /// All issuers of passes.
    Issuers(Vec<IssuerRow>),
    /// A node's owner and tags.
    Attributes(ClusterId, NodeId, Attributes),
    /// See [`Change::LockOut`].
    LockOut(ClusterId, String),
    /// Room bans that were stored or deleted.
    RoomBans(Vec<BanRow>),
    /// See [`Change::PassEnd`].
    PassEnd(ClusterId, NodeId),
}

impl Tx {
    pub(super) fn new(conn: SqliteConnection) -> Self {
        Self { conn, changes: BTreeSet::new(), row_bounds: BTreeMap::new() }
    }

    pub(super) fn into_inner(self) -> SqliteConnection {
        self.conn
    }

    /// Marks rows as changed. They are read before the commit, for the parts of the server that keep them in memory.
    pub(crate) fn mark_changed(&mut self, change: Change) {
        self.changes.insert(change);
    }

    /// Reads the present content of all rows marked as changed since the last call.
    pub(super) async fn take_rows(&mut self) -> Result<Vec<Rows>, StoreError> {
        let mut rows = Vec::new();
        for change in std::mem::take(&mut self.changes) {
            rows.push(read(&mut self.conn, change).await?);
        }
        Ok(rows)
    }

    /// Clears the marks after a rollback.
    pub(super) fn forget_changes(&mut self) {
        self.changes.clear();
    }
}

impl Deref for Tx {
    type Target = SqliteConnection;

    fn deref(&self) -> &SqliteConnection {
        &self.conn
    }
}

impl DerefMut for Tx {
    fn deref_mut(&mut self) -> &mut SqliteConnection {
        &mut self.conn
    }
}

async fn read(conn: &mut SqliteConnection, change: Change) -> Result<Rows, StoreError> {
    Ok(match change {
        Change::Clusters => {
            let mut with_seeds = Vec::new();
            for cluster in clusters::all(&mut *conn).await? {
                let seeds = seeds::all(&mut *conn, cluster.id).await?;
                with_seeds.push((cluster, seeds));
            }
            Rows::Clusters(with_seeds)
        }
        Change::ForeignClusters => Rows::ForeignClusters(foreign::all(conn).await?),
        Change::RelayUsers => Rows::RelayUsers(relay::users(conn).await?),
        Change::RelayUser(name) => {
            let row = relay::user(conn, &name).await?;
            Rows::RelayUser(name, row)
        }
        Change::RelayRestrictions => Rows::RelayRestrictions(relay_limits::restrictions(conn).await?),
        Change::RestrictedUsers(users) => Rows::RestrictedUsers(RestrictionUpdate::read(conn, &users).await?),
        Change::RelaySecrets => Rows::RelaySecrets(relay::secrets(conn).await?),
        Change::Revocations(now_s) => {
            let in_force = revocations::in_force(conn, now_s, MAX_REVOCATIONS).await?;
            let rows = in_force.into_iter().map(|(cluster, node, until_s)| (cluster, node, Some(until_s)));
            Rows::Revocations(rows.collect())
        }
        Change::Revocation(cluster, node) => {
            let until_s = revocations::until(conn, cluster, &node).await?;
            Rows::Revocations(vec![(cluster, node, until_s)])
        }
        Change::SessionEnd(cluster, node) => Rows::SessionEnd(cluster, node),
        Change::Node(cluster, node, change) => Rows::Node(cluster, node, change),
        Change::Registration(node) => Rows::Registration(node),
        Change::Rules(cluster) => Rows::Rules(rules::read(conn, cluster).await?),
        Change::Issuers => Rows::Issuers(issuers::all(conn).await?),
        Change::Attributes(cluster, node) => Rows::Attributes(
            cluster,
            node,
            attestations::find(conn, cluster, node.as_bytes()).await?.attributes,
        ),
        Change::LockOut(cluster, owner) => Rows::LockOut(cluster, owner),
        Change::RoomBans => Rows::RoomBans(room_bans::all(conn).await?),
        Change::RoomBan(cluster, key) => Rows::RoomBans(vec![room_bans::find(conn, cluster, key).await?]),
        Change::PassEnd(cluster, node) => Rows::PassEnd(cluster, node),
        Change::ScopedTokens => Rows::ScopedTokens(scoped_tokens::all(conn).await?),
        Change::Leases => {
            let held = leases::held(conn).await?;
            Rows::Leases(held.into_iter().map(|row| (row.cluster, row.name, row.holder)).collect())
        }
        Change::Lease(cluster, name) => {
            let row = leases::find(conn, cluster, &name).await?;
            Rows::Leases(vec![(cluster, name, row.and_then(|row| row.holder))])
        }
    })
}
