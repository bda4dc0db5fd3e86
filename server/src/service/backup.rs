//! Creates backups of the registry, the logs, and the keys and tokens in the data directory.
//!
//! A backup is a single SQLite database. The snapshot is taken in a single read transaction
//! (`VACUUM INTO`), which does not block readers or the writer. The key and token files are stored
//! in a table, so SQLite's integrity check covers the entire backup.
//!
//! The backup file is unlinked before the first byte is sent, so a slow or disconnected client does
//! not leave a file behind.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::PathBuf;
use std::sync::Arc;

use meetpoint_io::file::Mode;
use meetpoint_proto::id::Fingerprint;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::sync::OwnedSemaphorePermit;

use super::audit::{Action, Actor};
use super::{DEFAULT_CLUSTER, Service, ServiceError};
use crate::addons::{self, absent};
use crate::config::data_dir::files::ENCLOSED_FILES;
use crate::config::data_dir::{DataDir, DataError};
use crate::config::secrets;
use crate::store::StoreError;
use crate::store::backup::{self, Enclosed, FORMAT, Label};
use crate::util::clock::UnixMs;

/// The backup's file in the data directory, while it is made.
pub(crate) const DRAFT: &str = "backup.draft";
/// Bytes that are read at once for the digest.
const CHUNK_BYTES: usize = 64 * 1024;

/// A finished backup, ready to be read.
pub(crate) struct Backup {
    /// The unlinked file, positioned at its start.
    pub(crate) file: File,
    pub(crate) bytes: u64,
    pub(crate) sha256: [u8; 32],
    /// The next backup can be made when this is dropped.
    pub(crate) permit: OwnedSemaphorePermit,
}

impl Service {
    /// Makes a backup. Only one exists at a time, because each takes as much disk space as the registry and the logs.
    pub(crate) async fn backup(
        &self,
        now: UnixMs,
        actor: Actor,
        fingerprint: Fingerprint,
    ) -> Result<Backup, ServiceError> {
        absent::check_data(self.data.path())?;
        let permit = Arc::clone(&self.backups).try_acquire_owned();
        let permit = permit.map_err(|_| ServiceError::BackupRuns)?;
        // Recorded before the snapshot, so that the backup has the entry.
        let detail = json!({ "fingerprint": fingerprint.to_string() });
        self.note(now, actor, Action::BackupMake, DEFAULT_CLUSTER.to_owned(), detail).await?;
        let data = Arc::clone(&self.data);
        // Read before the registry: a file that is older than the registry is corrected by it at the next start.
        let prepared = tokio::task::spawn_blocking(move || prepare(&data)).await;
        let (draft, files) = prepared.map_err(|_| StoreError::Closed)??;
        self.store.copy_to(&draft.0).await?;
        let label = Label {
            format: FORMAT,
            server_version: env!("CARGO_PKG_VERSION").to_owned(),
            made_ms: now.0,
            fingerprint: fingerprint.to_string(),
        };
        backup::enclose(&draft.0, &label, files).await?;
        let data = self.data.path().to_owned();
        let finish = move || addons::add_to_backup(&data, &draft.0).and_then(|()| draft.finish());
        let finished = tokio::task::spawn_blocking(finish).await;
        let (file, bytes, sha256) =
            finished.map_err(|_| StoreError::Closed)?.map_err(ServiceError::BackupFile)?;
        Ok(Backup { file, bytes, sha256, permit })
    }
}

/// The file in which a backup is made. It is removed on drop.
struct Draft(PathBuf);

impl Drop for Draft {
    fn drop(&mut self) {
        // The file may be gone already, and the next backup removes what is left.
        let _ = std::fs::remove_file(&self.0);
    }
}

impl Draft {
    fn finish(self) -> io::Result<(File, u64, [u8; 32])> {
        let mut file = File::open(&self.0)?;
        drop(self);
        let (mut hasher, mut chunk, mut bytes) = (Sha256::new(), vec![0; CHUNK_BYTES], 0);
        loop {
            let len = file.read(&mut chunk)?;
            if len == 0 {
                break;
            }
            hasher.update(&chunk[..len]);
            bytes += len as u64;
        }
        file.rewind()?;
        Ok((file, bytes, hasher.finalize().into()))
    }
}

/// Creates an empty draft, and reads the files to enclose in it.
fn prepare(data: &DataDir) -> Result<(Draft, Vec<Enclosed>), ServiceError> {
    remove_leftovers(data).map_err(secrets::SecretsError::from).map_err(ServiceError::CredentialFile)?;
    let path = data.file(DRAFT);
    Mode::Private.create_new(&path).map_err(ServiceError::BackupFile)?;
    let draft = Draft(path);
    let mut files = Vec::new();
    for name in ENCLOSED_FILES {
        match std::fs::read(data.file(name)) {
            Ok(content) => files.push(Enclosed { name: name.to_owned(), content }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(ServiceError::BackupFile(error)),
        }
    }
    Ok((draft, files))
}

/// Removes the files that an interrupted backup left behind.
pub(crate) fn remove_leftovers(data: &DataDir) -> Result<(), DataError> {
    data.remove(DRAFT)?;
    data.remove(&format!("{DRAFT}-journal"))
}
