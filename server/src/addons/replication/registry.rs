//! The registry's file as the consensus uses it: changesets of the leader's transactions, snapshots, and copies for older releases.
//!
//! While this server leads, its [`Store`](crate::store::Store) writes to the file instead.
//!
//! A follower defers the changesets of joins for a moment, and applies them as one. That loses nothing: the Raft log has them, and the file's
//! position says from where to apply it after a crash. Whatever else uses the file applies them first.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_io::file::{AtomicFile, Mode, remove_if_exists};
use meetpoint_raft::{Changeset, Downgrade, Registry, RegistryWriter};
use sqlx::{Connection as _, SqliteConnection};
use tokio::sync::{Mutex, Notify};
use tokio::time::sleep;
use tracing::warn;

use crate::config::data_dir::DataDir;
use crate::config::data_dir::files::{self, ENCLOSED_FILES};
use crate::store::changeset::joined::JoinedChangesets;
use crate::store::changeset::{self, Apply};
use crate::store::older_schema::OlderSchema;
use crate::store::{newest_schema, peek, relay_limits, replica};

/// How long the changesets of joins are deferred. A new leader applies what is left before it serves: some 5 ms.
const DEFER_TIME: Duration = Duration::from_millis(250);
/// The time between two attempts to apply them.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// If more restrictions than this have changed, the relay reloads all of them.
const MAX_RESTRICTED_USERS: usize = 10_000;

/// The registry in a data directory. Clones share their state.
#[derive(Clone)]
pub(super) struct RegistryFile(Arc<Shared>);

struct Shared {
    data: PathBuf,
    writer: Mutex<FollowerWriter>,
    credentials_changed: Notify,
    restricted_users: parking_lot::Mutex<Option<Vec<String>>>,
    /// Changesets may be deferred, because [`RegistryFile::apply_deferred`] runs.
    may_defer: AtomicBool,
    has_deferred: Notify,
}

impl RegistryFile {
    pub(super) fn new(data: &Path) -> Self {
        Self(Arc::new(Shared {
            data: data.to_path_buf(),
            writer: Mutex::new(FollowerWriter { data: data.to_path_buf(), open: None }),
            credentials_changed: Notify::new(),
            restricted_users: parking_lot::Mutex::default(),
            may_defer: AtomicBool::new(false),
            has_deferred: Notify::new(),
        }))
    }

    /// Waits until another server has changed the relay's credentials or the shared files.
    pub(super) async fn credentials_changed(&self) {
        self.0.credentials_changed.notified().await;
    }

    /// Returns whether the files that all servers share have been written to the data directory.
    pub(super) async fn has_shared_files(&self) -> bool {
        let Ok(Some(mut conn)) = peek(&self.path(), "replica_files").await else { return false };
        let are_stored = changeset::files(&mut conn).await.is_ok_and(|files| !files.is_empty());

        // The writer holds this lock from the commit until it has written the files.
        let _written = self.0.writer.lock().await;
        are_stored
    }

    /// Returns the relay users whose restrictions have changed since the last call, or `None` if
    /// any user may be affected.
    pub(super) fn take_restricted_users(&self) -> Option<Vec<String>> {
        self.0.restricted_users.lock().replace(Vec::new())
    }

    fn note_restricted_users(&self, changeset: &Changeset) {
        let mut pending = self.0.restricted_users.lock();
        if let Some(users) = &mut *pending {
            users.extend(relay_limits::users_in(changeset).cloned());
            if users.len() > MAX_RESTRICTED_USERS {
                *pending = None;
            }
        }
    }

    /// Lets changesets be deferred, and applies them in time. Never returns.
    pub(super) async fn apply_deferred(&self) {
        loop {
            self.0.may_defer.store(true, Ordering::Relaxed);
            self.0.has_deferred.notified().await;
            sleep(DEFER_TIME).await;
            while let Err(error) = self.flush().await {
                // The next changeset is applied at once, so the consensus gets the error too.
                self.0.may_defer.store(false, Ordering::Relaxed);
                warn!(%error, "failed to write recent joins to the local registry; retrying");
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn flush(&self) -> io::Result<()> {
        self.0.writer.lock().await.flush().await
    }

    fn path(&self) -> PathBuf {
        self.0.data.join(files::REGISTRY)
    }
}

impl Registry for RegistryFile {
    fn writer(&self) -> Box<dyn RegistryWriter> {
        Box::new(self.clone())
    }

    fn sync(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            self.flush().await?;
            replica::sync(&self.path()).await
        })
    }

    fn snapshot<'a>(&'a self, copy: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            self.flush().await?;
            replica::snapshot(&self.path(), copy).await.map_err(io::Error::other)
        })
    }

    fn position_of<'a>(&'a self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move { replica::applied(snapshot).await.map_err(io::Error::other) })
    }

    fn schema(&self) -> i64 {
        newest_schema()
    }

    fn check_joiner(&self, schema: i64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let is_older = schema < newest_schema();
            if is_older && replica::has_restrictions(&self.path(), schema).await.map_err(io::Error::other)? {
                return Err(io::Error::other(
                    "the joining server is running an older Meetpoint version that would ignore \
                     the configured access rules, issuers, lockouts, room removals or relay limits; \
                     upgrade it first",
                ));
            }
            Ok(())
        })
    }

    fn downgrade(&self, schema: i64) -> BoxFuture<'_, io::Result<Arc<dyn Downgrade>>> {
        Box::pin(async move {
            let schema: Arc<dyn Downgrade> =
                Arc::new(OlderSchema::new(schema).await.map_err(io::Error::other)?);
            Ok(schema)
        })
    }
}

impl Downgrade for OlderSchema {
    fn changeset(&self, changeset: &Changeset) -> Changeset {
        self.fit(changeset)
    }

    fn snapshot<'a>(&'a self, snapshot: &'a Path, copy: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { self.copy(snapshot, copy).await.map_err(io::Error::other) })
    }
}

impl RegistryWriter for RegistryFile {
    fn position(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let mut writer = self.0.writer.lock().await;
            writer.flush().await?;
            changeset::applied(&mut writer.open().await?.conn).await.map_err(io::Error::other)
        })
    }

    fn forget_position(&mut self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let mut writer = self.0.writer.lock().await;
            writer.flush().await?;
            replica::forget_position(&mut writer.open().await?.conn).await.map_err(io::Error::other)
        })
    }

    fn apply<'a>(
        &'a mut self,
        position: &'a [u8],
        changeset: &'a Changeset,
    ) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let mut writer = self.0.writer.lock().await;
            if self.0.may_defer.load(Ordering::Relaxed) && writer.open().await?.defer(position, changeset) {
                self.0.has_deferred.notify_one();
                return Ok(());
            }
            writer.flush().await?;
            let Open { conn, apply, .. } = writer.open().await?;
            commit(conn, apply, position, changeset).await?;
            self.note_restricted_users(changeset);
            if changeset::has_files(changeset) {
                writer.write_files().await?;
            }
            if changeset::has_credentials(changeset) || changeset::has_files(changeset) {
                self.0.credentials_changed.notify_one();
            }
            Ok(())
        })
    }

    fn replace<'a>(&'a mut self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.0.writer.lock().await.replace_file(snapshot).await?;
            *self.0.restricted_users.lock() = None;
            self.0.credentials_changed.notify_one();
            Ok(())
        })
    }

    fn close(&mut self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let mut writer = self.0.writer.lock().await;
            writer.flush().await?;
            match writer.open.take() {
                Some(open) => open.conn.close().await.map_err(io::Error::other),
                None => Ok(()),
            }
        })
    }
}

/// Writes to the registry of a server that does not lead.
struct FollowerWriter {
    data: PathBuf,
    open: Option<Open>,
}

struct Open {
    conn: SqliteConnection,
    apply: Apply,
    deferred: JoinedChangesets,
    /// The position of the last deferred changeset; `None` if there is none.
    deferred_position: Option<Vec<u8>>,
    /// Locks the directory.
    dir: DataDir,
}

impl Open {
    /// Defers a changeset, unless it has to be applied on its own.
    fn defer(&mut self, position: &[u8], changeset: &Changeset) -> bool {
        let is_deferred = self.deferred.add(&self.apply, changeset);
        if is_deferred {
            self.deferred_position = Some(position.to_vec());
        }
        is_deferred
    }
}

/// Applies a changeset and stores its position, in one transaction.
async fn commit(
    conn: &mut SqliteConnection,
    apply: &Apply,
    position: &[u8],
    changeset: &Changeset,
) -> io::Result<()> {
    let mut tx = conn.begin_with("BEGIN IMMEDIATE").await.map_err(io::Error::other)?;
    apply.apply(&mut tx, changeset).await.map_err(|error| match error.is_of_constraint() {
        true => io::Error::new(io::ErrorKind::InvalidData, error),
        false => io::Error::other(error),
    })?;
    changeset::set_applied(&mut tx, position).await.map_err(io::Error::other)?;
    tx.commit().await.map_err(io::Error::other)
}

impl FollowerWriter {
    /// Locks the directory and opens the file, creating it if it is missing.
    async fn open(&mut self) -> io::Result<&mut Open> {
        if self.open.is_none() {
            let dir = DataDir::open(&self.data).map_err(io::Error::other)?;
            let mut conn = replica::open(&dir.file(files::REGISTRY)).await.map_err(io::Error::other)?;
            let apply = Apply::new(&mut conn).await.map_err(io::Error::other)?;
            self.open = Some(Open {
                conn,
                apply,
                deferred: JoinedChangesets::default(),
                deferred_position: None,
                dir,
            });
        }
        self.open.as_mut().ok_or_else(|| io::Error::other("the registry is closed"))
    }

    /// Applies the deferred changesets. They stay if that fails.
    async fn flush(&mut self) -> io::Result<()> {
        if let Some(Open { conn, apply, deferred, deferred_position, .. }) = &mut self.open
            && let Some(position) = deferred_position
        {
            commit(conn, apply, position, deferred.changeset()).await?;
            (*deferred, *deferred_position) = Default::default();
        }
        Ok(())
    }

    /// Replaces the registry by a copy of another file.
    async fn replace_file(&mut self, by: &Path) -> io::Result<()> {
        self.open().await?;
        let Some(Open { conn, dir, .. }) = self.open.take() else { return Ok(()) };
        conn.close().await.map_err(io::Error::other)?;
        let file = dir.file(files::REGISTRY);
        for rest in ["-wal", "-shm"] {
            let mut name = file.clone().into_os_string();
            name.push(rest);
            remove_if_exists(Path::new(&name))?;
        }
        // The snapshot stays for servers that ask this one for it.
        let copy = AtomicFile::create(&file, "new", Mode::Private)?;
        std::fs::copy(by, copy.path())?;
        copy.commit()?;
        drop(dir);
        self.write_files().await
    }

    /// Writes the files that all servers share into the data directory, also for the operator's commands on this machine.
    async fn write_files(&mut self) -> io::Result<()> {
        let Open { conn, dir, .. } = self.open().await?;
        for (name, content) in changeset::files(conn).await.map_err(io::Error::other)? {
            if !ENCLOSED_FILES.contains(&name.as_str()) {
                continue;
            }
            if let Some((folder, _)) = name.split_once('/') {
                dir.make_dir(folder).map_err(io::Error::other)?;
            }
            let text = String::from_utf8(content).map_err(io::Error::other)?;
            dir.write_secret(&name, &text).map_err(io::Error::other)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_raft::{TableChanges, Value};

    use super::*;

    /// The changeset of one entry of the audit log.
    fn audit_entry(seq: i64, action: &str) -> Changeset {
        let text = |text: &str| Value::Text(text.to_owned());
        let (seq, at_ms, hash) =
            (Value::Integer(seq), Value::Integer(1_000), Value::Blob(vec![0; 32].into()));
        let row =
            vec![seq, at_ms, text("server"), Value::Null, text(action), text("default"), text("{}"), hash];
        let columns = ["seq", "at_ms", "actor", "source", "action", "target", "detail", "hash"];
        let columns = columns.map(str::to_owned).to_vec();
        vec![TableChanges { table: "audit".to_owned(), columns, rows: vec![row], gone: Vec::new() }]
    }

    /// A recovery leaves out such a changeset, and describes it by its entries of the audit log.
    #[tokio::test]
    async fn changeset_that_breaks_a_constraint_is_refused_as_invalid_data() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut writer = RegistryFile::new(dir.path()).writer();
        writer.apply(b"1", &audit_entry(1, "first")).await.expect("a new entry");
        let second = audit_entry(1, "second");
        let refused = writer.apply(b"2", &second).await.expect_err("the number is taken");
        assert_eq!(refused.kind(), io::ErrorKind::InvalidData);
        assert_eq!(writer.position().await.expect("a position"), Some(b"1".to_vec()));
        assert_eq!(changeset::audited(&second), ["second default"]);
    }

    #[tokio::test]
    async fn older_server_joins_only_without_restrictions() {
        let dir = tempfile::tempdir().expect("a directory");
        let registry = RegistryFile::new(dir.path());
        let mut conn = replica::open(&registry.path()).await.expect("the file");
        registry.check_joiner(16).await.expect("nothing is restricted");
        sqlx::query("INSERT INTO lockouts VALUES (1, 'ann', 0)").execute(&mut conn).await.expect("a row");
        registry.check_joiner(16).await.expect_err("it would admit ann");
        registry.check_joiner(newest_schema()).await.expect("it enforces the lock-out");

        registry.check_joiner(20).await.expect("no room was closed");
        let ban = sqlx::query("INSERT INTO room_bans VALUES (1, 'game', '*', 0, 0, NULL)");
        ban.execute(&mut conn).await.expect("a row");
        registry.check_joiner(20).await.expect_err("it would reopen the room");
    }

    #[tokio::test]
    async fn snapshot_restores_rows_and_position() {
        let dir = tempfile::tempdir().expect("a directory");
        let (registry, snapshot) = (RegistryFile::new(dir.path()), dir.path().join("snapshot"));
        let mut writer = registry.writer();
        assert_eq!(writer.position().await.expect("a new registry"), None);
        writer.apply(b"1", &audit_entry(1, "first")).await.expect("a new entry");
        let first = Some(b"1".to_vec());
        assert_eq!(registry.snapshot(&snapshot).await.expect("a snapshot"), first);
        writer.apply(b"2", &audit_entry(2, "second")).await.expect("a new entry");
        registry.sync().await.expect("a sync");

        writer.replace(&snapshot).await.expect("the older registry");
        assert_eq!(writer.position().await.expect("a position"), first);
        assert_eq!(registry.position_of(&snapshot).await.expect("the snapshot stays"), first);
        writer.apply(b"2", &audit_entry(2, "another")).await.expect("the number is free again");
        writer.forget_position().await.expect("a write");
        assert_eq!(writer.position().await.expect("a position"), None);
    }

    /// The changeset of a node's row. `count` is the number of nodes, if it has changed.
    fn node(key: u8, name: &str, count: Option<i64>) -> Changeset {
        let part = |table: &str, row: Vec<(&str, Value)>| {
            let (columns, row) = row.into_iter().map(|(column, value)| (column.to_owned(), value)).unzip();
            TableChanges { table: table.to_owned(), columns, rows: vec![row], gone: Vec::new() }
        };
        let (one, text) = (Value::Integer(1), Value::Text(name.to_owned()));
        let mut row =
            vec![("node_id", Value::Blob(vec![key; 32].into())), ("name", text.clone()), ("version", text)];
        row.extend(
            ["cluster_id", "ephemeral", "first_seen_ms", "last_seen_ms"].map(|column| (column, one.clone())),
        );
        let count = count
            .map(|count| part("node_counts", vec![("cluster_id", one), ("nodes", Value::Integer(count))]));
        [part("nodes", row)].into_iter().chain(count).collect()
    }

    /// A registry that defers changesets. The caller applies them.
    fn deferring(data: &Path) -> RegistryFile {
        let registry = RegistryFile::new(data);
        registry.0.may_defer.store(true, Ordering::Relaxed);
        registry
    }

    async fn stored_position(registry: &RegistryFile) -> Option<Vec<u8>> {
        replica::applied(&registry.path()).await.expect("a position")
    }

    #[tokio::test]
    async fn deferred_changesets_give_the_rows_of_single_ones() {
        let changesets = [
            node(1, "a", Some(1)),
            node(2, "b", Some(2)),
            node(1, "c", None),
            node(2, "a", None),
            audit_entry(1, "between"),
            node(2, "d", None),
            node(3, "a", Some(3)),
        ];
        let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let (mut single, mut joined) = (RegistryFile::new(dirs[0].path()), deferring(dirs[1].path()));
        for (position, changeset) in (0..).zip(&changesets) {
            single.apply(&[position], changeset).await.expect("it is applied");
            joined.apply(&[position], changeset).await.expect("it is taken");
        }
        assert_eq!(
            stored_position(&joined).await,
            Some(vec![4]),
            "a crash would leave the file at the audit entry"
        );
        let mut rows = Vec::new();
        for mut registry in [single, joined] {
            registry.close().await.expect("it closes");
            assert_eq!(stored_position(&registry).await, Some(vec![6]));
            rows.push(
                changeset::everything(&mut replica::open(&registry.path()).await.expect("the file")).await,
            );
        }
        assert_eq!(rows[0], rows[1]);
    }

    #[tokio::test]
    async fn deferred_changesets_are_applied_before_the_file_is_used_and_in_time() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut registry = deferring(dir.path());
        registry.apply(&[1], &node(1, "a", Some(1))).await.expect("it is taken");
        registry.sync().await.expect("a sync");
        assert_eq!(stored_position(&registry).await, Some(vec![1]));
        registry.apply(&[2], &node(1, "b", None)).await.expect("it is taken");
        assert_eq!(registry.snapshot(&dir.path().join("copy")).await.expect("a copy"), Some(vec![2]));
        registry.apply(&[3], &node(1, "c", None)).await.expect("it is taken");
        let applied = async { while stored_position(&registry).await != Some(vec![3]) {} };
        tokio::select! {
            () = registry.apply_deferred() => {}
            applied = tokio::time::timeout(Duration::from_secs(30), applied) => applied.expect("it is applied"),
        }
    }

    #[tokio::test]
    async fn deferred_changesets_outlast_a_full_disk() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut registry = deferring(dir.path());
        let applier = registry.clone();
        let limit_pages = async |pages: u32| {
            let mut writer = applier.0.writer.lock().await;
            let limit = sqlx::query(sqlx::AssertSqlSafe(format!("PRAGMA max_page_count = {pages}")));
            limit.execute(&mut writer.open().await.expect("it opens").conn).await.expect("a limit");
        };
        limit_pages(1).await;
        for key in 0..200 {
            registry.apply(&[key], &node(key, &format!("{key:063}"), None)).await.expect("it is taken");
        }
        let noticed = async {
            while applier.0.may_defer.load(Ordering::Relaxed) {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            () = applier.apply_deferred() => {}
            noticed = tokio::time::timeout(Duration::from_secs(30), noticed) => noticed.expect("the write fails"),
        }
        let next = node(200, "next", None);
        registry.apply(&[200], &next).await.expect_err("the consensus learns of it");
        assert_eq!(stored_position(&registry).await, None);
        limit_pages(1_000_000).await;
        registry.apply(&[200], &next).await.expect("there is room");
        let mut conn = replica::open(&registry.path()).await.expect("the file");
        let count: i64 =
            sqlx::query_scalar("SELECT count(*) FROM nodes").fetch_one(&mut conn).await.expect("a count");
        assert_eq!((count, stored_position(&registry).await), (201, Some(vec![200])));
    }
}
