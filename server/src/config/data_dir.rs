//! Manages the data directory.
//!
//! The directory has mode 0700, and secret files have mode 0600. A lock prevents two servers from
//! using the directory at the same time. Files written by root are reassigned to the directory's
//! owner.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use meetpoint_io::file::{self, Mode, create_private_folder, open_private, remove_if_exists};
use meetpoint_io::text_file::read_text;
use meetpoint_proto::text::trim;
use thiserror::Error;

pub(crate) mod files;
#[cfg_attr(windows, path = "data_dir/owner_windows.rs")]
mod owner;
mod replace;

use files::{BLOCKS_FOLDER, ENCLOSED_FILES, RAFT_FOLDER, RAFT_LOG, REGISTRY, REGISTRY_FILES, restored_files};
pub(crate) use owner::details_of;
pub use owner::give_to_owner_of;
pub(crate) use replace::{Replacement, is_unfinished};

/// The data directory can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DataError {
    /// A file or directory can't be created, read or written.
    #[error("--data: {}: {source}{}", absolute(path).display(), owner::remedy(&absolute(path), source))]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Another server has locked the directory.
    #[error("--data {}: the directory is in use by another server; stop that server, or use a different \
         directory", absolute(path).display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
}

const LOCK: &str = "lock";
/// The name of the default data directory, which is in the working directory.
const DEFAULT_NAME: &str = "meetpoint-data";

/// The data directory. Dropping this releases the lock.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    /// `None` if the directory is only inspected, in which case nothing is written.
    lock: Option<File>,
}

impl DataDir {
    /// Locks the directory, and creates it if there is none. Completes a restoration that a crash interrupted.
    pub(crate) fn open(path: &Path) -> Result<Self, DataError> {
        let at = |source| DataError::Io { path: path.to_path_buf(), source };
        if !path.exists() {
            create_private_folder(path).and_then(|()| owner::give_folder(path)).map_err(at)?;
        }
        owner::check(path, true)?;

        let lock_path = path.join(LOCK);
        let lock =
            open_private(&lock_path).map_err(|source| DataError::Io { path: lock_path.clone(), source })?;
        match lock.try_lock() {
            Ok(()) => {
                replace::finish(path, &restored_files())?;
                check_files(path)?;
                let dir = Self { path: path.to_path_buf(), lock: Some(lock) };
                dir.give_to_owner();
                Ok(dir)
            }
            Err(TryLockError::WouldBlock) => Err(DataError::InUse { path: path.to_path_buf() }),
            Err(TryLockError::Error(source)) => Err(DataError::Io { path: lock_path, source }),
        }
    }

    /// Opens the directory without locking it, to find out whether a server could use it. Writes
    /// are skipped.
    pub(crate) fn inspect(path: &Path) -> Result<Self, DataError> {
        let path = absolute(path);
        let at = |source| DataError::Io { path: path.clone(), source };

        let existing = path.ancestors().find(|ancestor| ancestor.symlink_metadata().is_ok());
        if let Some(existing) = existing {
            if !existing.metadata().map_err(at)?.is_dir() {
                return Err(at(io::ErrorKind::NotADirectory.into()));
            }
            owner::check(existing, true).map_err(|error| match error {
                DataError::Io { source, .. } => at(source),
                other => other,
            })?;
        }

        check_files(&path)?;
        Ok(Self { path, lock: None })
    }

    /// Returns whether a running server has locked the directory.
    pub(crate) fn is_in_use(&self) -> bool {
        let lock = File::open(self.file(LOCK));
        lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// If this process is root and the directory is another user's, gives the server's files to that user.
    pub(crate) fn give_to_owner(&self) {
        let ours = restored_files();
        let is_ours = |name: &str| {
            let is_of = |ours: &&str| ours.split('/').next().is_some_and(|ours| name.starts_with(ours));
            ours.iter().any(is_of)
                || [LOCK, BLOCKS_FOLDER, files::DIVERGED_FOLDER].contains(&name)
                || replace::is_folder(name)
        };
        owner::give_all(&self.path, is_ours);
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// A file's content without surrounding white space; `None` if there is no such file.
    pub(crate) fn read(&self, name: &str) -> Result<Option<String>, DataError> {
        let path = self.file(name);
        match read_text(&path) {
            Ok(text) => Ok(Some(trim(&text).to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(DataError::Io { path, source }),
        }
    }

    /// Writes a secret with mode 0600. After a crash or a power failure the file has either the old or the new
    /// content.
    pub(crate) fn write_secret(&self, name: &str, content: &str) -> Result<(), DataError> {
        if self.lock.is_none() {
            return Ok(());
        }

        let path = self.file(name);
        file::write(&path, "new", Mode::Private, content.as_bytes())
            .map_err(|source| DataError::Io { path, source })
    }

    /// Removes a file, if there is one.
    pub(crate) fn remove(&self, name: &str) -> Result<(), DataError> {
        let path = self.file(name);
        remove_if_exists(&path).map_err(|source| DataError::Io { path, source })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Creates a subdirectory with mode 0700.
    pub(crate) fn make_dir(&self, name: &str) -> Result<(), DataError> {
        let path = self.file(name);
        create_private_folder(&path).map_err(|source| DataError::Io { path, source })
    }
}

impl Drop for DataDir {
    fn drop(&mut self) {
        if self.lock.is_some() {
            self.give_to_owner();
        }
    }
}

/// Returns the data directory that `path` refers to.
///
/// A container's volume is `/data`, and its default data directory is `/data/meetpoint-data`. If only
/// one of two such directories contains a registry, both paths refer to that one. Otherwise, mixing
/// them up would start an empty server with new keys.
#[must_use]
pub fn locate(path: &Path) -> PathBuf {
    let inner = path.join(DEFAULT_NAME);
    let outer = path.ends_with(DEFAULT_NAME).then(|| file::folder_of(path));

    [path, &inner].into_iter().chain(outer).find(|path| has_registry(path)).unwrap_or(path).to_owned()
}

/// Returns whether a directory contains a registry, or will once a restore has been completed.
#[must_use]
pub fn has_registry(path: &Path) -> bool {
    path.join(REGISTRY).exists() || is_unfinished(path)
}

/// Makes a path absolute for a message, whose reader may be in another directory or outside the
/// container.
pub(crate) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Whether a server keeps the file at this path in its data directory.
#[must_use]
pub fn is_of_server(file: &Path) -> bool {
    let ours: Vec<_> =
        restored_files().into_iter().chain([LOCK, BLOCKS_FOLDER, files::DIVERGED_FOLDER]).collect();
    let mut folders = file.ancestors().skip(1).filter(|folder| folder.join(REGISTRY).exists());
    folders.any(|folder| ours.iter().any(|name| file.starts_with(folder.join(name))))
}

/// Checks that this process can use the files of a directory, as far as there are any.
pub(crate) fn check_files(path: &Path) -> Result<(), DataError> {
    owner::check(path, true)?;
    let log = path.join(RAFT_FOLDER).join(RAFT_LOG);
    let written = REGISTRY_FILES.into_iter().chain([LOCK, RAFT_FOLDER, BLOCKS_FOLDER, files::LOGS_FOLDER]);
    written.map(|name| path.join(name)).chain([log]).try_for_each(|file| owner::check(&file, true))?;
    ENCLOSED_FILES.into_iter().try_for_each(|name| owner::check(&path.join(name), false))
}
