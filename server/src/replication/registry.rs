//! The registry while another server leads: the images of its transactions are applied to it.
//!
//! When this server leads, its [`Store`](crate::store::Store) has the file instead.

use std::io;
use std::path::{Path, PathBuf};

use sqlx::{Connection as _, SqliteConnection};

use super::log::{failed, from_bytes, to_bytes};
use super::types::LogId;
use crate::data_dir::DataDir;
use crate::data_dir::files;
use crate::data_dir::files::ENCLOSED_FILES;
use crate::store::image::{self, Apply, Image};
use crate::store::replica;

/// The registry of a server that does not lead.
pub(super) struct Registry {
    data: PathBuf,
    open: Option<Open>,
}

struct Open {
    conn: SqliteConnection,
    apply: Apply,
    /// Locks the directory.
    dir: DataDir,
}

impl Registry {
    pub(super) fn new(data: PathBuf) -> Self {
        Self { data, open: None }
    }

    fn file(&self) -> PathBuf {
        self.data.join(files::REGISTRY)
    }

    /// Takes the file, and makes it if there is none.
    async fn open(&mut self) -> io::Result<&mut Open> {
        if self.open.is_none() {
            let dir = DataDir::open(&self.data).map_err(failed)?;
            let mut conn = replica::open(&self.file()).await.map_err(failed)?;
            let apply = Apply::new(&mut conn).await.map_err(failed)?;
            self.open = Some(Open { conn, apply, dir });
        }
        self.open.as_mut().ok_or_else(|| failed("the registry is closed"))
    }

    /// Gives the file back.
    pub(super) async fn close(&mut self) -> io::Result<()> {
        match self.open.take() {
            Some(open) => open.conn.close().await.map_err(failed),
            None => Ok(()),
        }
    }

    /// The last change that is in it.
    pub(super) async fn applied(&mut self) -> io::Result<Option<LogId>> {
        let open = self.open().await?;
        let log_id = image::applied(&mut open.conn).await.map_err(failed)?;
        log_id.map(|log_id| from_bytes(&log_id)).transpose()
    }

    /// What it has is the beginning of another log.
    pub(super) async fn forget_place(&mut self) -> io::Result<()> {
        replica::forget_place(&mut self.open().await?.conn).await.map_err(failed)
    }

    /// An error of the kind `InvalidData` means that the registry's own rules refuse the change.
    pub(super) async fn apply(&mut self, log_id: &LogId, image: &Image) -> io::Result<()> {
        let Open { conn, apply, .. } = self.open().await?;
        let mut tx = conn.begin_with("BEGIN IMMEDIATE").await.map_err(failed)?;
        apply.apply(&mut tx, image).await.map_err(|error| match error.is_of_constraint() {
            true => {
                let what = format!("change {} does not fit the registry: {error}", log_id.index);
                io::Error::new(io::ErrorKind::InvalidData, what)
            }
            false => failed(error),
        })?;
        image::set_applied(&mut tx, &to_bytes(log_id)?).await.map_err(failed)?;
        tx.commit().await.map_err(failed)?;
        if image::has_files(image) { self.write_files().await } else { Ok(()) }
    }

    /// Takes another file's content instead of its own.
    pub(super) async fn replace(&mut self, by: &Path) -> io::Result<()> {
        self.open().await?;
        let Some(Open { conn, dir, .. }) = self.open.take() else { return Ok(()) };
        conn.close().await.map_err(failed)?;
        let file = self.file();
        for rest in ["-wal", "-shm"] {
            let mut name = file.clone().into_os_string();
            name.push(rest);
            match std::fs::remove_file(name) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        // The snapshot stays for servers that ask this one for it.
        let draft = file.with_added_extension("new");
        std::fs::copy(by, &draft)?;
        std::fs::File::open(&draft)?.sync_all()?;
        std::fs::rename(&draft, &file)?;
        std::fs::File::open(&self.data)?.sync_all()?;
        drop(dir);
        self.write_files().await
    }

    /// Writes the files that all servers share into the data directory, also for the operator's commands on this machine.
    async fn write_files(&mut self) -> io::Result<()> {
        let Open { conn, dir, .. } = self.open().await?;
        for (name, content) in image::files(conn).await.map_err(failed)? {
            if !ENCLOSED_FILES.contains(&name.as_str()) {
                continue;
            }
            if let Some((folder, _)) = name.split_once('/') {
                dir.make_dir(folder).map_err(failed)?;
            }
            let text = String::from_utf8(content).map_err(failed)?;
            dir.write_secret(&name, &text).map_err(failed)?;
        }
        Ok(())
    }
}
