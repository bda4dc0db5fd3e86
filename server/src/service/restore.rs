//! Verifies backups and restores a data directory from a backup.
//!
//! A backup is a single SQLite database. It is a copy of the registry with an extra table for the
//! keys and tokens from the data directory, so SQLite's integrity check covers the entire backup.
//! [`data_dir`] replaces the files and can resume after a crash.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use meetpoint_io::file::Mode;
use serde_json::json;
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::addons;
use crate::addons::absent::{self, MissingFeature};
use crate::config::data_dir::files::{ENCLOSED_FILES, REGISTRY, restored_files};
use crate::config::data_dir::{self, DataDir, DataError, Replacement};
use crate::service::audit::verify_chain;
use crate::service::{self, Action, Actor, AuditError, DEFAULT_CLUSTER};
use crate::store::backup::{self, FORMAT, Opened};
use crate::store::{OpenError, StoreError, leases, replica};
use crate::types::audit_chain::AuditHead;
use crate::util::clock::UnixMs;

/// The magic numbers of compressed files, and the programs that unpack them.
const COMPRESSED: [(&[u8], &str); 4] =
    [(b"\x1F\x8B", "gunzip"), (b"\x28\xB5\x2F\xFD", "unzstd"), (b"\xFD7zXZ", "unxz"), (b"BZh", "bunzip2")];
/// The length of the longest magic number, in bytes.
const MAGIC_LEN: u64 = 5;
/// Size of the pieces in which a backup is copied.
const CHUNK_BYTES: usize = 1 << 20;

/// The content of a valid backup.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct BackupInfo {
    /// The version of the server that made it.
    pub server_version: String,
    /// The time of the backup, in milliseconds since 1970.
    pub made_unix_ms: i64,
    /// The fingerprint of the server's certificate at that time.
    pub fingerprint: String,
    /// The number of the backup's newest schema migration.
    pub schema: i64,
    /// The head of the backup's audit log, whose chain is intact.
    pub audit_head: AuditHead,
    /// The names of the enclosed files of the data directory.
    pub files: Vec<String>,
    /// The numbers of rows in the registry, by kind.
    pub counts: [(&'static str, i64); 3],
    /// The number of entries of logs, and of kept messages.
    pub entries: u64,
}

/// The result of a restoration.
#[derive(Debug)]
#[non_exhaustive]
pub struct Restored {
    /// The backup.
    pub info: BackupInfo,
    /// The folder that keeps the replaced files, if there were any.
    pub kept: Option<PathBuf>,
}

/// The backup can't be used. Nothing was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The file can't be read or copied.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is not a backup.
    #[error("{}: not a Meetpoint backup", path.display())]
    NotABackup {
        /// The file.
        path: PathBuf,
    },
    /// The file has to be unpacked first.
    #[error("{}: file is compressed; decompress it first with `{tool} FILE`", path.display())]
    Compressed {
        /// The file.
        path: PathBuf,
        /// The program that unpacks the file.
        tool: &'static str,
    },
    /// SQLite finds the file damaged.
    #[error("{}: backup is corrupt: {fault}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// SQLite's message.
        fault: String,
    },
    /// The backup was made by a later version.
    #[error(
        "{}: backup was created by Meetpoint {version} and cannot be read by this build \
         (unsupported {what}); use a newer version",
        path.display()
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// The version that made it.
        version: String,
        /// The part that this version does not know.
        what: String,
    },
    /// The backup's audit log is not intact.
    #[error("{}: failed to verify the audit log in the backup: {source}", path.display())]
    Audit {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: AuditError,
    },
    /// The directory already contains a registry.
    #[error("--data {}: already contains a registry; use --force to replace it (the old files will \
             be moved to the `replaced` directory)", data_dir::absolute(path).display())]
    Occupied {
        /// The directory.
        path: PathBuf,
    },
    /// The directory can't be used.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The registry can't be restored from the backup.
    #[error("failed to restore the registry: {0}")]
    Registry(String),
}

/// Checks a backup: SQLite's integrity, the schema, and the chain of the audit log. The file is not changed.
///
/// # Errors
/// [`BackupError`] names the fault.
pub async fn verify_backup(path: &Path) -> Result<BackupInfo, BackupError> {
    let damaged = |error: StoreError| BackupError::Damaged { path: path.into(), fault: error.to_string() };
    let not_a_backup = || BackupError::NotABackup { path: path.into() };
    // SQLite would create a missing file, and its error for an unreadable one does not name the cause.
    let mut begin = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(MAGIC_LEN).read_to_end(&mut begin));
    read.map_err(|source| BackupError::Io { path: path.into(), source })?;
    if let Some(&(_, tool)) = COMPRESSED.iter().find(|(magic, _)| begin.starts_with(magic)) {
        return Err(BackupError::Compressed { path: path.into(), tool });
    }
    let mut opened = Opened::read(path).await.map_err(damaged)?;
    let label = opened.label().await.map_err(|_| not_a_backup())?.ok_or_else(not_a_backup)?;
    let newer = |what| BackupError::Newer { path: path.into(), version: label.server_version.clone(), what };
    if label.format != FORMAT {
        return Err(newer(format!("format {}", label.format)));
    }
    if let Some(fault) = opened.fault().await.map_err(damaged)? {
        return Err(BackupError::Damaged { path: path.into(), fault });
    }
    let schema = opened.schema().await.map_err(damaged)?;
    let schema = schema.map_err(|unknown| newer(format!("schema {unknown}")))?;
    let audit_head = verify_chain(opened.registry(), None).await;
    let audit_head = audit_head.map_err(|source| BackupError::Audit { path: path.into(), source })?.head;
    let files: Vec<String> =
        opened.files().await.map_err(damaged)?.into_iter().map(|file| file.name).collect();
    if let Some(stranger) = files.iter().find(|name| !ENCLOSED_FILES.contains(&name.as_str())) {
        return Err(newer(format!("file {stranger:?}")));
    }
    absent::check_backup(&opened.tables().await.map_err(damaged)?).map_err(unsupported(path))?;
    Ok(BackupInfo {
        made_unix_ms: label.made_ms,
        fingerprint: label.fingerprint.clone(),
        schema,
        audit_head,
        files,
        counts: opened.counts().await.map_err(damaged)?,
        entries: addons::count_in_backup(path)
            .map_err(|source| BackupError::Io { path: path.into(), source })?,
        server_version: label.server_version,
    })
}

/// Restores a data directory from a backup. No server may use the directory meanwhile. An existing registry is
/// replaced only with `force`; the old files are kept. After a crash at any moment, the directory has its old
/// content, or the restoration is completed when it is next opened. `progress` receives the stage, the bytes done and
/// the total.
///
/// # Errors
/// [`BackupError`]; the directory is unchanged.
pub async fn restore(
    file: &Path,
    data: &Path,
    force: bool,
    progress: impl Fn(&'static str, u64, u64),
) -> Result<Restored, BackupError> {
    progress("checking the backup", 0, 0);
    let info = verify_backup(file).await?;
    let dir = DataDir::open(data)?;
    if !force && dir.file(REGISTRY).exists() {
        return Err(BackupError::Occupied { path: data.into() });
    }
    absent::check_data(data).map_err(unsupported(data))?;
    let new = Replacement::begin(&dir)?;
    let registry = new.file(REGISTRY);
    copy(file, &registry, |done, total| progress("copying", done, total)).await?;
    progress("creating the registry", 0, 0);
    let broken = |error: StoreError| BackupError::Registry(error.to_string());
    for enclosed in Opened::read(&registry).await.map_err(broken)?.files().await.map_err(broken)? {
        new.write(&enclosed.name, &enclosed.content)?;
    }
    let copy = registry.clone();
    let draft = new.draft();
    let moving = tokio::task::spawn_blocking(move || addons::move_from_backup(&copy, draft.path()));
    moving
        .await
        .map_err(io::Error::other)
        .flatten()
        .map_err(|source| BackupError::Io { path: data.into(), source })?;
    make_registry(&registry, &info).await?;
    progress("checking the registry", 0, 0);
    let mut made = Opened::read(&registry).await.map_err(broken)?;
    if let Some(fault) = made.fault().await.map_err(broken)? {
        return Err(BackupError::Registry(fault));
    }
    drop(made);
    let kept = new.commit(&restored_files())?;
    Ok(Restored { info, kept })
}

fn unsupported(path: &Path) -> impl FnOnce(MissingFeature) -> BackupError {
    |missing| BackupError::Io {
        path: path.into(),
        source: io::Error::new(io::ErrorKind::Unsupported, missing),
    }
}

/// Migrates the copy, notes the restoration in its audit log, raises its fencing tokens, and removes the enclosed files from it.
async fn make_registry(registry: &Path, info: &BackupInfo) -> Result<(), BackupError> {
    let failed = |error: &dyn std::fmt::Display| BackupError::Registry(error.to_string());
    let mut conn = backup::adopt(registry).await.map_err(|error: OpenError| failed(&error))?;
    let detail = json!({ "made_unix_ms": info.made_unix_ms, "backup_head": info.audit_head.to_string() });
    let (now, action) = (UnixMs::now(), Action::BackupRestore);
    let noted = service::audit::record(&mut conn, now, &Actor::SERVER, action, DEFAULT_CLUSTER, detail);
    noted.await.map_err(|error| failed(&error))?;
    leases::skip_lost_tokens(&mut conn, now).await.map_err(|error| failed(&error))?;
    replica::forget_position(&mut conn).await.map_err(|error| failed(&error))?;
    backup::strip(conn).await.map_err(|error| failed(&error))
}

/// Completes a restoration that a crash interrupted after the decision.
pub(crate) fn finish_unfinished(data: &Path) -> Result<(), DataError> {
    // Opening the directory completes it.
    if data_dir::is_unfinished(data) { DataDir::open(data).map(drop) } else { Ok(()) }
}

async fn copy(from: &Path, to: &Path, progress: impl Fn(u64, u64)) -> Result<(), BackupError> {
    let at = |path: &Path| {
        let path = path.to_path_buf();
        move |source| BackupError::Io { path, source }
    };
    let mut source = tokio::fs::File::open(from).await.map_err(at(from))?;
    let total = source.metadata().await.map_err(at(from))?.len();
    let target = Mode::Private.create_new(to);
    let mut target = tokio::fs::File::from_std(target.map_err(at(to))?);
    let (mut chunk, mut done) = (vec![0; CHUNK_BYTES], 0);
    loop {
        let len = source.read(&mut chunk).await.map_err(at(from))?;
        if len == 0 {
            break;
        }
        target.write_all(&chunk[..len]).await.map_err(at(to))?;
        done += len as u64;
        progress(done, total);
    }
    // `write_all` may return before the data is written; `flush` waits for it, and reports a full disk.
    target.flush().await.map_err(at(to))
}
