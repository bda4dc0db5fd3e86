//! Replicas for tests: a second registry that receives only the changesets of the first, and a third that receives them as a server of the
//! first release does. Each write to the first registry asserts that all three had the same rows before.

use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_raft_types::{Agreed, FIRST_SCHEMA};
use sqlx::SqliteConnection;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection};
use tokio::sync::{Mutex, oneshot};

use super::changeset::{Apply, Changeset, everything};
use super::older_schema::OlderSchema;
use super::{Replicas, StoreError, replica};

pub(crate) struct CheckedReplicas(Mutex<All>);

struct All {
    first: SqliteConnection,
    second: Follower,
    older: Follower,
    schema: OlderSchema,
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
        let older = Follower::new(older.expect("the older copy")).await;
        let first = SqliteConnectOptions::new().filename(registry).read_only(true).connect().await;
        let first = first.expect("the registry");
        Arc::new(Self(Mutex::new(All { first, second, older, schema })))
    }
}

impl Replicas for CheckedReplicas {
    fn changed_files(&self) -> Vec<(&'static str, Vec<u8>)> {
        Vec::new()
    }

    fn agree(&self, changeset: Changeset) -> BoxFuture<'_, Result<Agreed, StoreError>> {
        Box::pin(async move {
            let All { first, second, older, schema } = &mut *self.0.lock().await;
            // This connection does not see the effects of the open transaction.
            let rows = everything(first).await;
            assert_eq!(rows, everything(&mut second.conn).await);
            for (table, known) in everything(&mut older.conn).await {
                // New columns are the last ones.
                let width = known.first().map_or(0, Vec::len);
                let expected: Vec<_> = rows[&table].iter().map(|row| row[..width].to_vec()).collect();
                assert_eq!(known, expected, "{table}");
            }
            second.apply(&changeset).await?;
            older.apply(&schema.fit(&changeset)).await?;
            Ok(Agreed { position: Vec::new(), committed: oneshot::channel().0 })
        })
    }
}
