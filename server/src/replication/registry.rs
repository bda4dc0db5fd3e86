//! The registry's file as the consensus uses it: images of the leader's transactions, snapshots, and copies for older releases.
//!
//! While this server leads, its [`Store`](crate::store::Store) writes to the file instead.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use meetpoint_io::file::{AtomicFile, Mode, remove_if_exists};
use meetpoint_raft::{Downgrade, Image, Registry, RegistryWriter};
use sqlx::{Connection as _, SqliteConnection};
use tokio::sync::Notify;

use crate::data_dir::DataDir;
use crate::data_dir::files::{self, ENCLOSED_FILES};
use crate::store::image::{self, Apply};
use crate::store::older_schema::OlderSchema;
use crate::store::{newest_schema, replica};

/// The registry in a data directory.
#[derive(Clone)]
pub(super) struct RegistryFile {
    data: PathBuf,
    credentials_changed: Arc<Notify>,
}

impl RegistryFile {
    pub(super) fn new(data: &Path) -> Self {
        Self { data: data.to_path_buf(), credentials_changed: Arc::default() }
    }

    /// Waits until another server has changed the relay's credentials or the shared files.
    pub(super) async fn credentials_changed(&self) {
        self.credentials_changed.notified().await;
    }

    fn path(&self) -> PathBuf {
        self.data.join(files::REGISTRY)
    }
}

impl Registry for RegistryFile {
    fn writer(&self) -> Box<dyn RegistryWriter> {
        Box::new(FollowerWriter { file: self.clone(), open: None })
    }

    fn sync(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { replica::sync(&self.path()).await })
    }

    fn snapshot<'a>(&'a self, copy: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move { replica::snapshot(&self.path(), copy).await.map_err(io::Error::other) })
    }

    fn position_of<'a>(&'a self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move { replica::applied(snapshot).await.map_err(io::Error::other) })
    }

    fn schema(&self) -> i64 {
        newest_schema()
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
    fn image(&self, image: &Image) -> Image {
        self.fit(image)
    }

    fn snapshot<'a>(&'a self, snapshot: &'a Path, copy: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { self.copy(snapshot, copy).await.map_err(io::Error::other) })
    }
}

/// Writes to the registry of a server that does not lead.
struct FollowerWriter {
    file: RegistryFile,
    open: Option<Open>,
}

struct Open {
    conn: SqliteConnection,
    apply: Apply,
    /// Locks the directory.
    dir: DataDir,
}

impl RegistryWriter for FollowerWriter {
    fn position(&mut self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        Box::pin(async move { image::applied(&mut self.open().await?.conn).await.map_err(io::Error::other) })
    }

    fn forget_position(&mut self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            replica::forget_position(&mut self.open().await?.conn).await.map_err(io::Error::other)
        })
    }

    fn apply<'a>(&'a mut self, position: &'a [u8], image: &'a Image) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.apply_image(position, image).await?;
            if image::has_credentials(image) || image::has_files(image) {
                self.file.credentials_changed.notify_one();
            }
            Ok(())
        })
    }

    fn replace<'a>(&'a mut self, snapshot: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.replace_file(snapshot).await?;
            self.file.credentials_changed.notify_one();
            Ok(())
        })
    }

    fn close(&mut self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            match self.open.take() {
                Some(open) => open.conn.close().await.map_err(io::Error::other),
                None => Ok(()),
            }
        })
    }
}

impl FollowerWriter {
    /// Locks the directory and opens the file, creating it if it is missing.
    async fn open(&mut self) -> io::Result<&mut Open> {
        if self.open.is_none() {
            let dir = DataDir::open(&self.file.data).map_err(io::Error::other)?;
            let mut conn = replica::open(&self.file.path()).await.map_err(io::Error::other)?;
            let apply = Apply::new(&mut conn).await.map_err(io::Error::other)?;
            self.open = Some(Open { conn, apply, dir });
        }
        self.open.as_mut().ok_or_else(|| io::Error::other("the registry is closed"))
    }

    async fn apply_image(&mut self, position: &[u8], image: &Image) -> io::Result<()> {
        let Open { conn, apply, .. } = self.open().await?;
        let mut tx = conn.begin_with("BEGIN IMMEDIATE").await.map_err(io::Error::other)?;
        apply.apply(&mut tx, image).await.map_err(|error| match error.is_of_constraint() {
            true => io::Error::new(io::ErrorKind::InvalidData, error),
            false => io::Error::other(error),
        })?;
        image::set_applied(&mut tx, position).await.map_err(io::Error::other)?;
        tx.commit().await.map_err(io::Error::other)?;
        if image::has_files(image) { self.write_files().await } else { Ok(()) }
    }

    /// Replaces the registry by a copy of another file.
    async fn replace_file(&mut self, by: &Path) -> io::Result<()> {
        self.open().await?;
        let Some(Open { conn, dir, .. }) = self.open.take() else { return Ok(()) };
        conn.close().await.map_err(io::Error::other)?;
        let file = self.file.path();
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
        for (name, content) in image::files(conn).await.map_err(io::Error::other)? {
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
    use meetpoint_raft::{TableImage, Value};

    use super::*;

    /// The image of one entry of the audit log.
    fn audit_entry(seq: i64, action: &str) -> Image {
        let text = |text: &str| Value::Text(text.to_owned());
        let (seq, at_ms, hash) = (Value::Integer(seq), Value::Integer(1_000), Value::Blob(vec![0; 32]));
        let row =
            vec![seq, at_ms, text("server"), Value::Null, text(action), text("default"), text("{}"), hash];
        let columns = ["seq", "at_ms", "actor", "source", "action", "target", "detail", "hash"];
        let columns = columns.map(str::to_owned).to_vec();
        vec![TableImage { table: "audit".to_owned(), columns, rows: vec![row], gone: Vec::new() }]
    }

    /// A recovery leaves out such an image, and describes it by its entries of the audit log.
    #[tokio::test]
    async fn image_that_breaks_a_constraint_is_refused_as_invalid_data() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut writer = RegistryFile::new(dir.path()).writer();
        writer.apply(b"1", &audit_entry(1, "first")).await.expect("a new entry");
        let second = audit_entry(1, "second");
        let refused = writer.apply(b"2", &second).await.expect_err("the number is taken");
        assert_eq!(refused.kind(), io::ErrorKind::InvalidData);
        assert_eq!(writer.position().await.expect("a position"), Some(b"1".to_vec()));
        assert_eq!(image::audited(&second), ["second default"]);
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
}
