//! Atomically replaces the contents of a data directory. A crash at any point leaves either the old
//! or the new contents.
//!
//! The directory itself cannot be renamed, because it may be a mount point. Instead, the new files
//! are staged in the [`DRAFT`] subdirectory, which is discarded if the process crashes. Renaming
//! [`DRAFT`] to [`READY`] is the commit point. The old files are then moved to [`KEPT`], and the
//! new files are moved into place. If a crash occurs after the commit point, the next process that
//! opens the directory completes the replacement.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meetpoint_io::file::{Mode, create_private_folder, sync_file, sync_folder};

use super::{DataDir, DataError};

/// Holds the new files while they may be incomplete.
const DRAFT: &str = "restore.draft";
/// Holds the complete new files while the old ones are moved away.
const READY: &str = "restore.ready";
/// Holds the new files while they are moved into the directory.
const MOVING: &str = "restore.moving";
/// Holds the old files.
const KEPT: &str = "replaced";
/// The number of replacements whose old files are kept.
const MAX_KEPT: u32 = 1000;
/// The attempts to remove a draft in which files still appear.
const MAX_REMOVAL_ATTEMPTS: u32 = 8;

/// New content of a data directory. Dropping it without a [commit](Self::commit) discards the content.
pub(crate) struct Replacement<'d> {
    dir: &'d DataDir,
    draft: Arc<Draft>,
}

/// The folder of the new files, which is removed with its last owner. A commit has renamed it by then.
pub(crate) struct Draft(PathBuf);

impl Draft {
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    fn remove(&self) {
        // SQLite's threads may still create journals in it. The next replacement removes what is left.
        let _ = (0..MAX_REMOVAL_ATTEMPTS).any(|_| remove_all(&self.0).is_ok());
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        self.remove();
    }
}

impl<'d> Replacement<'d> {
    /// Starts with no files.
    pub(crate) fn begin(dir: &'d DataDir) -> Result<Self, DataError> {
        let path = dir.file(DRAFT);
        remove_all(&path).map_err(at(&path))?;
        dir.make_dir(DRAFT)?;
        Ok(Self { dir, draft: Arc::new(Draft(path)) })
    }

    /// The guard for a thread that writes new files, and that goes on if the replacement is cancelled.
    pub(crate) fn draft(&self) -> Arc<Draft> {
        Arc::clone(&self.draft)
    }

    /// The path at which a new file has to be written.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.file(DRAFT).join(name)
    }

    /// Writes a new file with mode 0600.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Result<(), DataError> {
        let path = self.file(name);
        let write = || {
            if let Some(parent) = path.parent() {
                create_private_folder(parent)?;
            }
            Mode::Private.create_new(&path)?.write_all(content)
        };
        write().map_err(at(&path))
    }

    /// Replaces those files in the directory that `ours` names. Returns the folder that keeps the old ones, if there
    /// were any.
    pub(crate) fn commit(self, ours: &[&str]) -> Result<Option<PathBuf>, DataError> {
        let (draft, ready) = (self.dir.file(DRAFT), self.dir.file(READY));
        let begin = || {
            sync_all(&draft)?;
            make_room(&self.dir.path)?;
            fs::rename(&draft, &ready)?;
            sync_folder(&self.dir.path)
        };
        begin().map_err(at(&ready))?;
        finish(&self.dir.path, ours)?;
        let kept = self.dir.file(KEPT);
        Ok(kept.exists().then_some(kept))
    }
}

impl Drop for Replacement<'_> {
    fn drop(&mut self) {
        // The process may end before a thread that holds the draft does.
        self.draft.remove();
    }
}

/// Whether a folder in the directory is that of a replacement.
pub(super) fn is_folder(name: &str) -> bool {
    [DRAFT, READY, MOVING].contains(&name) || name.split('.').next() == Some(KEPT)
}

/// Whether a crash interrupted a replacement after the decision.
pub(crate) fn is_unfinished(dir: &Path) -> bool {
    dir.join(READY).exists() || dir.join(MOVING).exists()
}

/// Completes an interrupted replacement, if there is one.
pub(crate) fn finish(dir: &Path, ours: &[&str]) -> Result<(), DataError> {
    let (ready, moving, kept) = (dir.join(READY), dir.join(MOVING), dir.join(KEPT));
    let out = || {
        for name in ours {
            move_file(dir, &kept, name)?;
        }
        fs::rename(&ready, &moving)?;
        sync_folder(dir)
    };
    let into = || {
        for name in ours {
            move_file(&moving, dir, name)?;
        }
        fs::remove_dir_all(&moving)?;
        sync_folder(dir)
    };
    if ready.exists() {
        out().map_err(at(&ready))?;
    }
    if moving.exists() {
        into().map_err(at(&moving))?;
    }
    Ok(())
}

/// Moves a file durably, if it exists.
fn move_file(from: &Path, to: &Path, name: &str) -> io::Result<()> {
    let (source, target) = (from.join(name), to.join(name));
    if !source.exists() {
        return Ok(());
    }
    let folder = target.parent().unwrap_or(to);
    create_private_folder(folder)?;
    fs::rename(&source, &target)?;
    sync_folder(folder)
}

/// Renames the old files of the previous replacement to a numbered folder.
fn make_room(dir: &Path) -> io::Result<()> {
    let kept = dir.join(KEPT);
    if !kept.exists() {
        return Ok(());
    }
    let free = (1..MAX_KEPT).map(|number| dir.join(format!("{KEPT}.{number}"))).find(|path| !path.exists());
    let free = free.ok_or_else(|| {
        io::Error::other(
            "too many `replaced.*` directories from earlier restores; move some out of the data directory",
        )
    })?;
    fs::rename(kept, free)
}

fn sync_all(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() { sync_all(&path)? } else { sync_file(&path)? }
    }
    sync_folder(dir)
}

fn remove_all(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> DataError {
    let path = path.to_path_buf();
    move |source| DataError::Io { path, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: [&str; 4] = ["db", "db-wal", "tls/key", "token"];

    fn write(dir: &Path, name: &str, text: &str) {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn read(dir: &Path, name: &str) -> Option<String> {
        fs::read_to_string(dir.join(name)).ok()
    }

    fn old(dir: &Path) {
        for name in ["db", "db-wal", "tls/key", "lost+found/x"] {
            write(dir, name, "old");
        }
    }

    /// The new files are there, the old ones are gone, and foreign files are unchanged.
    fn check_new(dir: &Path) {
        let found = OURS.map(|name| read(dir, name));
        assert_eq!(found, [Some("new".into()), None, Some("new".into()), Some("new".into())]);
        assert_eq!(read(dir, "lost+found/x").as_deref(), Some("old"));
        for gone in [DRAFT, READY, MOVING] {
            assert!(!dir.join(gone).exists(), "{gone}");
        }
    }

    #[test]
    fn uncommitted_content_is_discarded_and_committed_content_replaces_the_old() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path();
        old(path);
        let dir = DataDir::open(path).unwrap();
        let new = Replacement::begin(&dir).unwrap();
        new.write("db", b"new").unwrap();
        drop(new);
        assert_eq!((read(path, "db").as_deref(), path.join(DRAFT).exists()), (Some("old"), false));
        for kept in ["replaced", "replaced.1"] {
            let new = Replacement::begin(&dir).unwrap();
            for name in ["db", "tls/key", "token"] {
                new.write(name, b"new").unwrap();
            }
            assert_eq!(new.commit(&OURS).unwrap(), Some(path.join(KEPT)));
            check_new(path);
            assert_eq!(read(&path.join(kept), "db-wal").as_deref(), Some("old"));
        }
    }

    /// For each number of files that were moved before the crash, in both phases.
    #[test]
    fn an_interrupted_replacement_is_completed() {
        for phase in [READY, MOVING] {
            for moved in 0..OURS.len() {
                let root = tempfile::tempdir().unwrap();
                let path = root.path();
                old(path);
                for name in ["db", "tls/key", "token"] {
                    write(&path.join(phase), name, "new");
                }
                let out = if phase == MOVING { OURS.len() } else { moved };
                for name in &OURS[..out] {
                    move_file(path, &path.join(KEPT), name).unwrap();
                }
                if phase == MOVING {
                    for name in &OURS[..moved] {
                        move_file(&path.join(MOVING), path, name).unwrap();
                    }
                }
                assert!(is_unfinished(path));
                finish(path, &OURS).unwrap();
                check_new(path);
                assert_eq!(read(&path.join(KEPT), "tls/key").as_deref(), Some("old"), "{phase} {moved}");
            }
        }
    }
}
