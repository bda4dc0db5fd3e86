//! Test replicas that verify replication on every write to the registry.
//!
//! One replica is updated only through changesets. A second replica simulates a server running the
//! first Meetpoint version and receives the same changesets converted to the oldest schema. Before
//! applying each write, this module asserts that both replicas contain the same rows as the
//! original registry.

use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_raft_types::{Agreed, FIRST_SCHEMA};
use sqlx::SqliteConnection;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection};
use tokio::sync::{Mutex, oneshot};

use super::changeset::{Apply, Changeset, everything};
use super::older_schema::{OlderSchema, columns};
use super::{Replicas, StoreError, replica};

pub(crate) struct CheckedReplicas(Mutex<All>);

struct All {
    first: SqliteConnection,
    second: Follower,
    older: Follower,
    schema: OlderSchema,
    all_columns: Dump,
    older_columns: Dump,
}

/// A query that returns each replicated table as one string.
///
/// It runs for each write of each test, so it leaves the work for each row to SQLite.
struct Dump(String);

impl Dump {
    /// Covers the tables and columns that exist in this registry.
    async fn of(conn: &mut SqliteConnection) -> Self {
        let replicated = everything(conn).await;
        let mut tables = columns(conn).await.expect("the schema");
        tables.retain(|table, _| replicated.contains_key(table));

        let selects = tables.iter().map(|(table, columns)| {
            let quoted: Vec<_> = columns.iter().map(|column| format!("quote(\"{column}\")")).collect();
            let rows = format!("SELECT concat_ws(',', {}) AS row FROM \"{table}\"", quoted.join(", "));
            format!("SELECT '{table}', group_concat(row, char(10) ORDER BY row) FROM ({rows})")
        });
        Self(selects.collect::<Vec<_>>().join(" UNION ALL "))
    }

    async fn read(&self, conn: &mut SqliteConnection) -> Vec<(String, Option<String>)> {
        sqlx::query_as(AssertSqlSafe(self.0.as_str())).fetch_all(conn).await.expect("the rows")
    }
}

/// A registry that applies the changesets of another.
pub(super) struct Follower {
    pub(super) conn: SqliteConnection,
    apply: Apply,
}

impl Follower {
    pub(super) async fn new(mut conn: SqliteConnection) -> Self {
        let apply = Apply::new(&mut conn).await.expect("its schema");
        Self { conn, apply }
    }

    pub(super) async fn apply(&mut self, changeset: &Changeset) -> Result<(), StoreError> {
        let mut tx = self.conn.begin().await?;
        self.apply.apply(&mut tx, changeset).await?;
        Ok(tx.commit().await?)
    }
}

impl CheckedReplicas {
    /// Begins with a copy of the registry, which is made if there is none.
    pub(crate) async fn of(registry: &Path) -> Arc<dyn Replicas> {
        replica::open(registry).await.expect("a registry").close().await.expect("it closes");
        let (copy, older) = (registry.with_extension("shadow"), registry.with_extension("older"));
        // An earlier start may have left these files.
        for file in [&copy, &older] {
            for rest in ["", "-wal", "-shm"] {
                let _ = std::fs::remove_file(format!("{}{rest}", file.display()));
            }
        }
        replica::snapshot(registry, &copy).await.expect("a copy");
        let second = Follower::new(replica::open(&copy).await.expect("the copy")).await;
        let schema = OlderSchema::new(FIRST_SCHEMA).await.expect("a schema");
        schema.copy(&copy, &older).await.expect("an older copy");
        // Connect directly, so that this release's migrations are not applied.
        let older = SqliteConnectOptions::new().filename(&older).foreign_keys(false).connect().await;
        let mut older = Follower::new(older.expect("the older copy")).await;
        let first = SqliteConnectOptions::new().filename(registry).read_only(true).connect().await;
        let mut first = first.expect("the registry");

        let all_columns = Dump::of(&mut first).await;
        let older_columns = Dump::of(&mut older.conn).await;
        Arc::new(Self(Mutex::new(All { first, second, older, schema, all_columns, older_columns })))
    }
}

impl Replicas for CheckedReplicas {
    fn changed_files(&self) -> Vec<(&'static str, Vec<u8>)> {
        Vec::new()
    }

    fn agree(&self, changeset: Changeset) -> BoxFuture<'_, Result<Agreed, StoreError>> {
        Box::pin(async move {
            let All { first, second, older, schema, all_columns, older_columns } = &mut *self.0.lock().await;
            // This connection does not see the effects of the open transaction.
            assert_eq!(all_columns.read(first).await, all_columns.read(&mut second.conn).await);
            assert_eq!(older_columns.read(first).await, older_columns.read(&mut older.conn).await);

            second.apply(&changeset).await?;
            older.apply(&schema.fit(&changeset)).await?;
            Ok(Agreed { position: Vec::new(), committed: oneshot::channel().0 })
        })
    }
}
