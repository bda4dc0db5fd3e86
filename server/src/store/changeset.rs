//! Row-based replication. The rows modified by a transaction are captured in a *changeset*, which
//! is then applied on the other servers.
//!
//! Temporary triggers on the writer's connection record the key of every modified row. Just before
//! the commit, those rows are read once to build the changeset. A server that applies all
//! changesets in order ends up with identical rows, regardless of the clock, random values or
//! Meetpoint version that produced them. As a result, business logic and SQL statements do not need
//! to be aware of replication.
//!
//! Changesets are applied with foreign keys disabled, because they already include the rows removed
//! by cascading deletes. A changeset from an older server may have fewer columns, in which case the
//! missing columns are left unchanged.

pub(crate) mod joined;

use std::collections::BTreeMap;

pub(crate) use meetpoint_raft_types::{Changeset, TableChanges, Value};
use sqlx::sqlite::{SqliteArguments, SqliteRow};
use sqlx::{AssertSqlSafe, Row, SqliteConnection, TypeInfo, ValueRef};

use super::{Store, StoreError};

/// Tables about this file, not about the cluster.
const LOCAL_TABLES: [&str; 3] = ["_sqlx_migrations", "probe", STATE_TABLE];
/// The table with the position of the last applied changeset.
const STATE_TABLE: &str = "replica_state";
/// The table that is written first, because audit entries can be deleted only after it records that they were
/// dropped.
const TABLE_WRITTEN_FIRST: &str = "audit_dropped";
/// SQLite takes at most 32,766 values in one statement.
const MAX_ROWS_PER_STATEMENT: usize = 256;
/// The maximum number of columns in a primary key.
const MAX_KEY_COLUMNS: usize = 3;

/// A table of the registry.
#[derive(Debug)]
pub(super) struct Table {
    name: String,
    columns: Vec<String>,
    /// The columns of the primary key.
    keys: Vec<String>,
    /// Whether all changed rows are deleted before they are written. That lets rows swap values of a unique
    /// column, and takes few statements. False if a trigger would insert other rows a second time.
    is_replaced: bool,
}

/// Creates the tables of a replicated registry: the position of the last changeset, and the files that all servers share.
pub(super) async fn prepare(conn: &mut SqliteConnection) -> sqlx::Result<()> {
    for sql in [
        "CREATE TABLE IF NOT EXISTS replica_state (id INTEGER PRIMARY KEY CHECK (id = 1), applied BLOB) STRICT",
        "INSERT OR IGNORE INTO replica_state (id, applied) VALUES (1, NULL)",
        "CREATE TABLE IF NOT EXISTS replica_files (name TEXT PRIMARY KEY, content BLOB NOT NULL) STRICT, WITHOUT ROWID",
    ] {
        sqlx::query(sql).execute(&mut *conn).await?;
    }
    Ok(())
}

/// The position of the last applied changeset in the Raft log.
pub(crate) async fn applied(conn: &mut SqliteConnection) -> Result<Option<Vec<u8>>, StoreError> {
    Ok(sqlx::query_scalar("SELECT applied FROM replica_state").fetch_one(conn).await?)
}

/// Stores the position of a changeset. To be called in the transaction that has the changeset's effects.
pub(crate) async fn set_applied(conn: &mut SqliteConnection, applied: &[u8]) -> Result<(), StoreError> {
    sqlx::query("UPDATE replica_state SET applied = ?").bind(applied).execute(conn).await?;
    Ok(())
}

/// Stores a file that all servers share.
pub(super) async fn write_file(
    conn: &mut SqliteConnection,
    name: &str,
    content: &[u8],
) -> Result<(), StoreError> {
    let sql = "INSERT INTO replica_files (name, content) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET content = excluded.content";
    sqlx::query(sql).bind(name).bind(content).execute(conn).await?;
    Ok(())
}

/// Whether a changeset changes files that all servers share.
pub(crate) fn has_files(changeset: &Changeset) -> bool {
    changeset.iter().any(|part| part.table == "replica_files")
}

/// The action and the target of each audit entry in a changeset.
pub(crate) fn audited(changeset: &Changeset) -> Vec<String> {
    let entries = changeset.iter().filter(|part| part.table == "audit");
    let said = |part: &TableChanges, row: &Vec<Value>| {
        let text = |column: &str| match row.get(part.columns.iter().position(|name| name == column)?)? {
            Value::Text(text) => Some(text.clone()),
            _ => None,
        };
        Some(format!("{} {}", text("action")?, text("target")?))
    };
    entries.flat_map(|part| part.rows.iter().filter_map(move |row| said(part, row))).collect()
}

/// Whether a changeset changes credentials of the relay, or certificates.
pub(crate) fn has_credentials(changeset: &Changeset) -> bool {
    changeset.iter().any(|part| part.table.starts_with("relay_") || part.table == "certificates")
}

/// The files that all servers share.
pub(crate) async fn files(conn: &mut SqliteConnection) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
    Ok(sqlx::query_as("SELECT name, content FROM replica_files").fetch_all(conn).await?)
}

/// All replicated tables. Tables that the triggers of others write to come last.
pub(super) async fn tables(conn: &mut SqliteConnection) -> Result<Vec<Table>, StoreError> {
    let names: Vec<String> = sqlx::query_scalar(
        "SELECT name FROM main.sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%' ORDER BY name",
    )
    .fetch_all(&mut *conn)
    .await?;
    let triggers: Vec<String> =
        sqlx::query_scalar("SELECT sql FROM main.sqlite_schema WHERE type = 'trigger'")
            .fetch_all(&mut *conn)
            .await?;
    let mut tables = Vec::new();
    for name in names.into_iter().filter(|name| !LOCAL_TABLES.contains(&name.as_str())) {
        tables.push(Table::read(conn, name).await?);
    }
    let is_written_to = |table: &Table| {
        let [update, insert] = ["UPDATE", "INSERT INTO"].map(|verb| format!("{verb} {} ", table.name));
        triggers.iter().any(|sql| sql.contains(&update) || sql.contains(&insert))
    };
    tables.sort_by_key(is_written_to);
    Ok(tables)
}

impl Table {
    async fn read(conn: &mut SqliteConnection, name: String) -> Result<Self, StoreError> {
        let columns: Vec<(String, i64)> =
            sqlx::query_as("SELECT name, pk FROM pragma_table_info(?) ORDER BY cid")
                .bind(&name)
                .fetch_all(&mut *conn)
                .await?;
        let mut keys: Vec<_> = columns.iter().filter(|(_, place)| *place > 0).collect();
        keys.sort_by_key(|(_, place)| *place);
        let keys = keys.into_iter().map(|(name, _)| name.clone()).collect();
        let is_replaced: bool = sqlx::query_scalar(
            "SELECT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'u') AND NOT EXISTS (
                SELECT 1 FROM main.sqlite_schema WHERE type = 'trigger' AND tbl_name = ?1 AND sql LIKE '%INSERT INTO%')",
        )
        .bind(&name)
        .fetch_one(&mut *conn)
        .await?;
        Ok(Self { name, columns: columns.into_iter().map(|(name, _)| name).collect(), keys, is_replaced })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// The key of the row that is `rows` rows after `after`, or after the beginning. `None` if there are fewer rows.
    pub(super) async fn key_after(
        &self,
        store: &Store,
        after: Option<&Vec<Value>>,
        rows: usize,
    ) -> Result<Option<Vec<Value>>, StoreError> {
        let keys = quoted(&self.keys);
        let range =
            after.map_or(String::new(), |_| format!("WHERE ({keys}) > {}", marks(self.keys.len(), 1)));
        let sql = format!(
            "SELECT {keys} FROM main.\"{}\" {range} ORDER BY {keys} LIMIT 1 OFFSET {}",
            self.name,
            rows.saturating_sub(1)
        );
        let found = read(&mut *store.reads().acquire().await?, sql, after.into_iter().flatten()).await?;
        Ok(found.into_iter().next())
    }

    /// Sets a column of the rows between two keys to its own value, so that these rows are replicated again.
    pub(super) async fn touch(
        &self,
        store: &Store,
        column: &str,
        after: Option<Vec<Value>>,
        upto: Option<Vec<Value>>,
    ) -> Result<(), StoreError> {
        let (keys, key) = (quoted(&self.keys), marks(self.keys.len(), 1));
        let after_it = after.as_ref().map(|_| format!("({keys}) > {key}"));
        let upto_it = upto.as_ref().map(|_| format!("({keys}) <= {key}"));
        let bounds: Vec<String> = [after_it, upto_it, Some("1".to_owned())].into_iter().flatten().collect();
        let sql = format!(
            "UPDATE main.\"{}\" SET \"{column}\" = \"{column}\" WHERE {}",
            self.name,
            bounds.join(" AND ")
        );
        let values: Vec<Value> = after.into_iter().chain(upto).flatten().collect();
        store.write(move |tx| Box::pin(async move { execute(tx, sql, &values).await.map(drop) })).await
    }

    /// Joins the comparisons that `of` makes for the key's columns: `a = X AND b = Y`.
    fn is_key(&self, of: impl Fn(usize, &str) -> String) -> String {
        let parts = self.keys.iter().enumerate().map(|(at, key)| of(at, key));
        parts.collect::<Vec<_>>().join(" AND ")
    }
}

/// Records the rows that are touched on the writer's connection.
pub(super) struct Capture {
    tables: Vec<Table>,
}

impl Capture {
    pub(super) async fn install(conn: &mut SqliteConnection) -> Result<Self, StoreError> {
        let tables = tables(conn).await?;
        run(conn, "CREATE TEMP TABLE touched (t INTEGER, k0, k1, k2)".to_owned()).await?;
        for (number, table) in tables.iter().enumerate() {
            let note = |row: &str| {
                let keys = (0..MAX_KEY_COLUMNS)
                    .map(|at| table.keys.get(at).map_or("NULL".to_owned(), |key| format!("{row}.\"{key}\"")));
                format!("INSERT INTO touched VALUES ({number}, {});", keys.collect::<Vec<_>>().join(", "))
            };
            for (event, body) in
                [("INSERT", note("NEW")), ("DELETE", note("OLD")), ("UPDATE", note("OLD") + &note("NEW"))]
            {
                let name = &table.name;
                run(conn, format!("CREATE TEMP TRIGGER touched_{event}_{name} AFTER {event} ON main.\"{name}\" BEGIN {body} END"))
                    .await?;
            }
        }
        Ok(Self { tables })
    }

    /// The changeset of the rows touched since the last call. To be called in the writer's transaction, before its commit.
    pub(super) async fn take(&self, conn: &mut SqliteConnection) -> Result<Changeset, StoreError> {
        let touched: Vec<i64> = sqlx::query_scalar("SELECT DISTINCT t FROM temp.touched ORDER BY t")
            .fetch_all(&mut *conn)
            .await?;
        let mut changeset = Vec::new();
        for number in &touched {
            let Some(table) = usize::try_from(*number).ok().and_then(|at| self.tables.get(at)) else {
                continue;
            };
            let from = format!("(SELECT DISTINCT k0, k1, k2 FROM temp.touched WHERE t = {number}) AS x");
            let is_it = table.is_key(|at, key| format!("r.\"{key}\" = x.k{at}"));
            let list = |names: &[String], of: &str| {
                names.iter().map(|name| format!("{of}.\"{name}\"")).collect::<Vec<_>>().join(", ")
            };
            let (name, keys) = (&table.name, list(&table.keys, "r"));
            let rows = format!(
                "SELECT {} FROM {from} JOIN main.\"{name}\" AS r ON {is_it} ORDER BY {keys}",
                list(&table.columns, "r")
            );
            let gone: Vec<String> = (0..table.keys.len()).map(|at| format!("x.k{at}")).collect();
            let gone = format!(
                "SELECT {} FROM {from} WHERE NOT EXISTS (SELECT 1 FROM main.\"{name}\" AS r WHERE {is_it})",
                gone.join(", ")
            );
            let (rows, gone) = (read(conn, rows, []).await?, read(conn, gone, []).await?);
            changeset.push(TableChanges { table: name.clone(), columns: table.columns.clone(), rows, gone });
        }
        if !touched.is_empty() {
            run(conn, "DELETE FROM temp.touched".to_owned()).await?;
        }
        Ok(changeset)
    }
}

/// Applies changesets to a registry whose schema it has read.
pub(crate) struct Apply {
    tables: BTreeMap<String, Table>,
}

impl Apply {
    pub(crate) async fn new(conn: &mut SqliteConnection) -> Result<Self, StoreError> {
        let tables = tables(conn).await?;
        Ok(Self { tables: tables.into_iter().map(|table| (table.name.clone(), table)).collect() })
    }

    /// Applies one changeset. To be called in a transaction.
    pub(crate) async fn apply(
        &self,
        conn: &mut SqliteConnection,
        changeset: &Changeset,
    ) -> Result<(), StoreError> {
        let parts: Vec<(&TableChanges, &Table)> =
            changeset.iter().map(|part| Ok((part, self.table(part)?))).collect::<Result<_, StoreError>>()?;
        for (part, table) in parts.iter().filter(|(part, _)| part.table == TABLE_WRITTEN_FIRST) {
            write(conn, part, table).await?;
        }
        let mut kept = Vec::new();
        for (part, table) in &parts {
            delete(conn, table, &part.gone).await?;
            if table.is_replaced {
                let keys: Vec<_> = part.rows.iter().map(|row| key_of(part, table, row)).collect();
                kept.push((table, newer_columns(conn, part, table, &keys).await?));
                delete(conn, table, &keys).await?;
            }
        }
        for (part, table) in parts.iter().filter(|(part, _)| part.table != TABLE_WRITTEN_FIRST) {
            write(conn, part, table).await?;
        }
        for (table, kept) in &kept {
            write_each(conn, kept, table).await?;
        }
        Ok(())
    }

    fn table(&self, part: &TableChanges) -> Result<&Table, StoreError> {
        let table = self.tables.get(&part.table);
        let is_known = |table: &&Table| part.columns.iter().all(|column| table.columns.contains(column));
        table.filter(is_known).ok_or(StoreError::Newer)
    }
}

fn key_of(part: &TableChanges, table: &Table, row: &[Value]) -> Vec<Value> {
    let place = |key: &String| part.columns.iter().position(|column| column == key);
    table.keys.iter().filter_map(|key| row.get(place(key)?).cloned()).collect()
}

async fn delete(conn: &mut SqliteConnection, table: &Table, keys: &[Vec<Value>]) -> Result<(), StoreError> {
    let names: Vec<String> = table.keys.iter().map(|key| format!("\"{key}\"")).collect();
    for keys in keys.chunks(MAX_ROWS_PER_STATEMENT) {
        let (names, marks) = (names.join(", "), marks(names.len(), keys.len()));
        let sql = format!("DELETE FROM main.\"{}\" WHERE ({names}) IN (VALUES {marks})", table.name);
        execute(conn, sql, keys.iter().flatten()).await?;
    }
    Ok(())
}

/// Reads the values that these rows have in columns which the changeset of an older server lacks.
async fn newer_columns(
    conn: &mut SqliteConnection,
    part: &TableChanges,
    table: &Table,
    keys: &[Vec<Value>],
) -> Result<TableChanges, StoreError> {
    let newer = table.columns.iter().filter(|column| !part.columns.contains(column));
    let columns: Vec<String> = table.keys.iter().chain(newer).cloned().collect();
    let mut rows = Vec::new();
    if columns.len() > table.keys.len() {
        for chunk in keys.chunks(MAX_ROWS_PER_STATEMENT) {
            let sql = format!(
                "SELECT {} FROM main.\"{}\" WHERE ({}) IN (VALUES {})",
                quoted(&columns),
                table.name,
                quoted(&table.keys),
                marks(table.keys.len(), chunk.len())
            );
            rows.extend(read(conn, sql, chunk.iter().flatten()).await?);
        }
    }
    Ok(TableChanges { table: table.name.clone(), columns, rows, gone: Vec::new() })
}

fn quoted(names: &[String]) -> String {
    names.iter().map(|name| format!("\"{name}\"")).collect::<Vec<_>>().join(", ")
}

/// Builds SQL placeholders such as `(?, ?), (?, ?)` for the given numbers of columns and rows.
fn marks(columns: usize, rows: usize) -> String {
    let row = format!("({})", vec!["?"; columns].join(", "));
    vec![row; rows].join(", ")
}

async fn write(conn: &mut SqliteConnection, part: &TableChanges, table: &Table) -> Result<(), StoreError> {
    if !table.is_replaced {
        return write_each(conn, part, table).await;
    }
    let (insert, columns) = (insert_into(part), part.columns.len());
    for rows in part.rows.chunks(MAX_ROWS_PER_STATEMENT) {
        let sql = format!("{insert} {}", marks(columns, rows.len()));
        execute(conn, sql, rows.iter().flatten()).await?;
    }
    Ok(())
}

fn insert_into(part: &TableChanges) -> String {
    let columns: Vec<String> = part.columns.iter().map(|column| format!("\"{column}\"")).collect();
    format!("INSERT INTO main.\"{}\" ({}) VALUES", part.table, columns.join(", "))
}

/// Rows that exist are changed rather than replaced: triggers of the registry refuse to have some replaced.
async fn write_each(
    conn: &mut SqliteConnection,
    part: &TableChanges,
    table: &Table,
) -> Result<(), StoreError> {
    let insert = insert_into(part);
    let columns: Vec<String> = part.columns.iter().map(|column| format!("\"{column}\"")).collect();
    let set: Vec<String> = columns.iter().map(|column| format!("{column} = ?")).collect();
    let is_it = table.is_key(|_, key| format!("\"{key}\" = ?"));
    let update = format!("UPDATE main.\"{}\" SET {} WHERE {is_it}", table.name, set.join(", "));
    for row in &part.rows {
        let key = key_of(part, table, row);
        if execute(conn, update.clone(), row.iter().chain(&key)).await? == 0 {
            execute(conn, format!("{insert} {}", marks(columns.len(), 1)), row).await?;
        }
    }
    Ok(())
}

async fn run(conn: &mut SqliteConnection, sql: String) -> Result<(), StoreError> {
    execute(conn, sql, []).await.map(drop)
}

/// Returns the number of changed rows. All names in the statement come from the registry's own schema.
async fn execute<'v>(
    conn: &mut SqliteConnection,
    sql: String,
    values: impl IntoIterator<Item = &'v Value>,
) -> Result<u64, StoreError> {
    Ok(query(sql, values).execute(conn).await?.rows_affected())
}

fn query<'q, 'v>(sql: String, values: impl IntoIterator<Item = &'v Value>) -> Query<'q> {
    values.into_iter().fold(sqlx::query(AssertSqlSafe(sql)), bind)
}

type Query<'q> = sqlx::query::Query<'q, sqlx::Sqlite, SqliteArguments>;

fn bind<'q>(query: Query<'q>, value: &Value) -> Query<'q> {
    match value {
        Value::Null => query.bind(None::<i64>),
        Value::Integer(number) => query.bind(*number),
        Value::Real(number) => query.bind(*number),
        Value::Text(text) => query.bind(text.clone()),
        Value::Blob(bytes) => query.bind(bytes.to_vec()),
    }
}

async fn read<'v>(
    conn: &mut SqliteConnection,
    sql: String,
    values: impl IntoIterator<Item = &'v Value>,
) -> Result<Vec<Vec<Value>>, StoreError> {
    let rows = query(sql, values).fetch_all(conn).await?;
    rows.iter().map(|row| (0..row.len()).map(|at| value(row, at)).collect()).collect()
}

fn value(row: &SqliteRow, at: usize) -> Result<Value, StoreError> {
    let raw = row.try_get_raw(at)?;
    if raw.is_null() {
        return Ok(Value::Null);
    }
    let kind = raw.type_info().name().to_owned();
    Ok(match kind.as_str() {
        "INTEGER" => Value::Integer(row.try_get_unchecked(at)?),
        "REAL" => Value::Real(row.try_get_unchecked(at)?),
        "TEXT" => Value::Text(row.try_get_unchecked(at)?),
        _ => Value::Blob(row.try_get_unchecked::<Vec<u8>, _>(at)?.into()),
    })
}

/// All rows of a registry, for comparing two registries.
#[cfg(test)]
pub(crate) async fn everything(conn: &mut SqliteConnection) -> BTreeMap<String, Vec<Vec<Value>>> {
    let mut all = BTreeMap::new();
    for table in tables(conn).await.expect("the schema") {
        let keys: Vec<String> = table.keys.iter().map(|key| format!("\"{key}\"")).collect();
        let sql = format!("SELECT * FROM main.\"{}\" ORDER BY {}", table.name, keys.join(", "));
        all.insert(table.name, read(conn, sql, []).await.expect("its rows"));
    }
    all
}
