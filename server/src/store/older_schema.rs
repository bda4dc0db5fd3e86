//! Converts registry data for servers that run an older Meetpoint version with fewer tables and
//! columns.
//!
//! During a rolling upgrade, some servers have a newer schema than others. A newer server only
//! sends the tables and columns that the older server knows about, both in changesets
//! ([`OlderSchema::fit`]) and in snapshots ([`OlderSchema::copy`]). For this to work, migrations
//! may only add tables and columns, and the default value of a new column must be correct for rows
//! written by an older server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use meetpoint_raft_types::FIRST_SCHEMA;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePoolOptions};
use sqlx::{AssertSqlSafe, ConnectOptions as _, Connection as _, SqliteConnection};

use super::changeset::{self, Changeset, TableChanges};
use super::replica;
use super::{MIGRATIONS, OpenError, Store, StoreError, newest_schema};

/// The name of the shared file that stores the newest schema that all servers know. Servers ignore names that they do not know.
const COMMON_SCHEMA_FILE: &str = "schema";
/// The number of rows that one transaction replicates again.
const MAX_ROWS_PER_RESEND: usize = 1_000;

/// An index, trigger or view: its kind, name and definition.
type SchemaObject = (String, String, String);

/// The tables and columns that servers of an older release know.
#[derive(Debug)]
pub(crate) struct OlderSchema {
    /// The number of the schema's newest migration.
    number: i64,
    tables: BTreeMap<String, BTreeSet<String>>,
    /// Indexes and triggers.
    parts: BTreeSet<SchemaObject>,
}

impl OlderSchema {
    /// The schema up to this migration.
    pub(crate) async fn new(number: i64) -> Result<Self, OpenError> {
        // Use a pool: the compiler can't prove that a future with migrations on a plain connection is `Send`.
        let pool = SqlitePoolOptions::new().max_connections(1).connect("sqlite::memory:").await?;
        MIGRATIONS.run_to(number, &pool).await?;
        let mut conn = pool.acquire().await?;
        changeset::prepare(&mut conn).await?;
        let (tables, parts) = (columns(&mut conn).await?, parts(&mut conn).await?);
        conn.close().await?;
        Ok(Self { number, tables, parts })
    }

    /// The part of a changeset that such a server knows.
    pub(crate) fn fit(&self, changeset: &Changeset) -> Changeset {
        let known = changeset.iter().filter_map(|part| Some((part, self.tables.get(&part.table)?)));
        known.map(|(part, columns)| with_columns(part, |column| columns.contains(column))).collect()
    }

    /// Copies a registry to a new file as such a server would have it.
    pub(crate) async fn copy(&self, registry: &Path, copy: &Path) -> Result<(), StoreError> {
        replica::snapshot(registry, copy).await?;
        let options = SqliteConnectOptions::new().filename(copy).foreign_keys(false);
        let mut conn = options.disable_statement_logging().connect().await?;
        let mut tx = conn.begin().await?;
        let now = parts(&mut tx).await?;
        for (kind, name, _) in now.difference(&self.parts) {
            run(&mut tx, format!("DROP {kind} \"{name}\"")).await?;
        }
        for (table, columns) in columns(&mut tx).await? {
            match self.tables.get(&table) {
                None => run(&mut tx, format!("DROP TABLE \"{table}\"")).await?,
                Some(known) => {
                    for column in columns.difference(known) {
                        run(&mut tx, format!("ALTER TABLE \"{table}\" DROP COLUMN \"{column}\"")).await?;
                    }
                }
            }
        }
        for (_, _, definition) in self.parts.difference(&now) {
            run(&mut tx, definition.clone()).await?;
        }
        sqlx::query("DELETE FROM _sqlx_migrations WHERE version > ?")
            .bind(self.number)
            .execute(&mut *tx)
            .await?;
        tx.commit().await?;
        Ok(conn.close().await?)
    }
}

impl OlderSchema {
    /// Replicates all rows again that have more columns in the schema `now` than in this one. Tables in neither schema belong to outside
    /// tools, and the other servers do not have them.
    pub(crate) async fn resend_missing(&self, now: &Self, store: &Store) -> Result<(), StoreError> {
        for table in changeset::tables(&mut *store.reads().acquire().await?).await? {
            let (Some(now), before) = (now.tables.get(table.name()), self.tables.get(table.name())) else {
                continue;
            };
            let newer = now.iter().find(|column| before.is_none_or(|before| !before.contains(*column)));
            // Entries of the audit log can't be changed, so no migration adds a column there.
            let Some(column) = newer.filter(|_| table.name() != "audit") else { continue };
            let mut last = None;
            loop {
                let next = table.key_after(store, last.as_ref(), MAX_ROWS_PER_RESEND).await?;
                table.touch(store, column, last.take(), next.clone()).await?;
                if next.is_none() {
                    break;
                }
                last = next;
            }
        }
        Ok(())
    }
}

/// The newest schema for which all servers have all data.
pub(crate) async fn common_schema(store: &Store) -> Result<i64, StoreError> {
    let sql = "SELECT content FROM replica_files WHERE name = ?";
    let kept: Option<Vec<u8>> =
        sqlx::query_scalar(sql).bind(COMMON_SCHEMA_FILE).fetch_optional(store.reads()).await?;
    let number = kept.and_then(|kept| String::from_utf8(kept).ok()?.parse().ok());
    Ok(number.unwrap_or(FIRST_SCHEMA))
}

/// Sets the common schema of a registry that belongs to no service yet. A founder is the only server, and a joiner's registry is replaced.
pub(crate) async fn init_common_schema(registry: &mut SqliteConnection) -> Result<(), StoreError> {
    changeset::write_file(registry, COMMON_SCHEMA_FILE, newest_schema().to_string().as_bytes()).await
}

pub(crate) async fn set_common_schema(store: &Store, schema: i64) -> Result<(), StoreError> {
    let content = schema.to_string().into_bytes();
    store
        .write(move |tx| {
            Box::pin(async move { changeset::write_file(tx, COMMON_SCHEMA_FILE, &content).await })
        })
        .await
}

/// The changeset of a table, reduced to the known columns.
fn with_columns(part: &TableChanges, is_known: impl Fn(&str) -> bool) -> TableChanges {
    let indices: Vec<usize> = (0..part.columns.len()).filter(|at| is_known(&part.columns[*at])).collect();
    let row = |row: &Vec<changeset::Value>| indices.iter().filter_map(|at| row.get(*at).cloned()).collect();
    TableChanges {
        table: part.table.clone(),
        columns: indices.iter().map(|at| part.columns[*at].clone()).collect(),
        rows: part.rows.iter().map(row).collect(),
        gone: part.gone.clone(),
    }
}

pub(super) async fn columns(conn: &mut SqliteConnection) -> sqlx::Result<BTreeMap<String, BTreeSet<String>>> {
    let all: Vec<(String, String)> = sqlx::query_as(
        "SELECT s.name, c.name FROM main.sqlite_schema AS s, pragma_table_info(s.name) AS c
         WHERE s.type = 'table' AND s.name NOT LIKE 'sqlite_%'",
    )
    .fetch_all(conn)
    .await?;
    let mut tables: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (table, column) in all {
        tables.entry(table).or_default().insert(column);
    }
    Ok(tables)
}

/// All indexes, triggers and views, except those that are part of a table's definition.
async fn parts(conn: &mut SqliteConnection) -> sqlx::Result<BTreeSet<SchemaObject>> {
    let sql = "SELECT type, name, sql FROM main.sqlite_schema WHERE type IN ('index', 'trigger', 'view') AND sql IS NOT NULL";
    Ok(sqlx::query_as(sql).fetch_all(conn).await?.into_iter().collect())
}

/// All names in the statement come from the registry's own schema.
async fn run(conn: &mut SqliteConnection, sql: String) -> sqlx::Result<()> {
    sqlx::query(AssertSqlSafe(sql)).execute(conn).await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::future::BoxFuture;
    use meetpoint_raft_types::Agreed;
    use tokio::sync::{Mutex, oneshot};
    use tokio_util::task::TaskTracker;

    use super::super::changeset::{Apply, Capture, everything};
    use super::super::test_replicas::Follower;
    use super::super::{Replicas, newest_schema};
    use super::*;

    const CLUSTER: &str = "INSERT INTO clusters (id, name, kind, signing_key, created_ms) VALUES (1, 'default', 'PRIVATE', zeroblob(32), 0)";
    const NODE: &str = "INSERT INTO nodes (cluster_id, node_id, name, ephemeral, version, first_seen_ms, last_seen_ms) VALUES (1, zeroblob(32), 'alice', 0, '1', 0, 0)";

    async fn open(path: &Path) -> SqliteConnection {
        let options = SqliteConnectOptions::new().filename(path).foreign_keys(false);
        options.connect().await.expect("a registry")
    }

    /// The changeset that a leader sends for these changes.
    async fn changeset(
        conn: &mut SqliteConnection,
        capture: &Capture,
        changes: &[&'static str],
    ) -> Changeset {
        for change in changes {
            sqlx::query(*change).execute(&mut *conn).await.expect("a change");
        }
        capture.take(conn).await.expect("a changeset")
    }

    /// A newer server leads, then an older one, then the newer one gives the older one its registry.
    async fn lead_in_turn(older: i64) {
        let dir = tempfile::tempdir().expect("a directory");
        let [newer_file, older_file, copy] = ["newer", "older", "copy"].map(|name| dir.path().join(name));
        replica::open(&newer_file).await.expect("a registry").close().await.expect("it closes");
        let schema = OlderSchema::new(older).await.expect("a schema");
        schema.copy(&newer_file, &older_file).await.expect("an older registry");
        let (mut new, mut old) = (open(&newer_file).await, open(&older_file).await);
        assert_eq!(columns(&mut old).await.expect("its columns"), schema.tables, "{older}");
        assert_eq!(parts(&mut old).await.expect("its parts"), schema.parts, "{older}");
        let (to_new, to_old) =
            (Apply::new(&mut new).await.expect("tables"), Apply::new(&mut old).await.expect("tables"));

        let capture = Capture::install(&mut new).await.expect("triggers");
        let set = "UPDATE nodes SET datacenter = 'north', metadata = '{\"a\":1}'";
        let sent = changeset(&mut new, &capture, &[CLUSTER, NODE, set]).await;
        to_old.apply(&mut old, &schema.fit(&sent)).await.expect("a changeset of a newer server");

        let capture = Capture::install(&mut old).await.expect("triggers");
        let sent = changeset(&mut old, &capture, &["UPDATE nodes SET name = 'bob'"]).await;
        to_new.apply(&mut new, &sent).await.expect("a changeset of an older server");
        let node: (String, String) =
            sqlx::query_as("SELECT name, datacenter FROM nodes").fetch_one(&mut new).await.expect("a node");
        assert_eq!(node, ("bob".to_owned(), "north".to_owned()), "{older}");

        schema.copy(&newer_file, &copy).await.expect("an older registry");
        assert_eq!(everything(&mut open(&copy).await).await, everything(&mut old).await, "{older}");
        // The older server is upgraded.
        drop(old);
        let mut upgraded = replica::open(&older_file).await.expect("the migrations");
        assert_eq!(
            columns(&mut upgraded).await.expect("its columns"),
            columns(&mut new).await.expect("its columns")
        );
    }

    /// Migration 4 has added columns to nodes, 7 has replaced a trigger, 10 has added a table.
    #[tokio::test]
    async fn servers_with_different_schemas_lead_in_turn() {
        for older in 3..newest_schema() {
            lead_in_turn(older).await;
        }
    }

    /// A follower that was of an older release.
    struct Upgraded(Mutex<Follower>);

    impl Replicas for Upgraded {
        fn changed_files(&self) -> Vec<(&'static str, Vec<u8>)> {
            Vec::new()
        }

        fn agree(&self, changeset: Changeset) -> BoxFuture<'_, Result<Agreed, StoreError>> {
            Box::pin(async move {
                self.0.lock().await.apply(&changeset).await?;
                Ok(Agreed { position: Vec::new(), committed: oneshot::channel().0 })
            })
        }
    }

    /// An upgraded server lacks the columns that it could not store before, so the leader sends them again.
    #[tokio::test]
    async fn upgraded_server_receives_the_columns_it_lacked() {
        let dir = tempfile::tempdir().expect("a directory");
        let [file, older] = ["newer", "older"].map(|name| dir.path().join(name));
        let mut conn = replica::open(&file).await.expect("a registry");
        // More rows than one transaction resends.
        let decisions = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2001)
            INSERT INTO decisions (cluster_id, name, value, made_at) SELECT 1, 'n' || i, x'00', i FROM n";
        let quota = "UPDATE node_counts SET max_nodes = 5";
        for change in [CLUSTER, decisions, quota, "CREATE TABLE of_a_tool (id INTEGER PRIMARY KEY)"] {
            sqlx::query(change).execute(&mut conn).await.expect("a change");
        }
        let before = OlderSchema::new(8).await.expect("a schema");
        before.copy(&file, &older).await.expect("an older registry");
        let upgraded = Follower::new(replica::open(&older).await.expect("the migrations")).await;
        let upgraded = Arc::new(Upgraded(Mutex::new(upgraded)));

        let replicas: Arc<dyn Replicas> = upgraded.clone();
        let (store, _) = Store::open(&file, &TaskTracker::new(), Some(replicas)).await.expect("the registry");
        let now = OlderSchema::new(newest_schema()).await.expect("a schema");
        before.resend_missing(&now, &store).await.expect("it is told");
        let mut expected = everything(&mut conn).await;
        expected.remove("of_a_tool");
        assert_eq!(everything(&mut upgraded.0.lock().await.conn).await, expected);

        assert_eq!(common_schema(&store).await.expect("a number"), FIRST_SCHEMA);
        set_common_schema(&store, 12).await.expect("it is noted");
        assert_eq!(common_schema(&store).await.expect("a number"), 12);
    }
}
