//! Ownership and permissions of the files in a data directory.
//!
//! The server normally runs as a dedicated user, but an operator may restore a backup or do a test
//! run as root. Any files created this way must be reassigned to the directory's owner, or the
//! service will not be able to open them.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use meetpoint_io::file::folder_of;
use nix::unistd::{Gid, Uid};
use rustix::fs::{Access, AtFlags, CWD, Dir, FileType, Mode, OFlags};
use tracing::warn;

use super::DataError;

/// Gives a file that root has made to the owner of `like`: the file that it replaces, or its folder.
///
/// # Errors
/// The system refuses the change of owner.
pub fn give_to_owner_of(file: &File, like: &Path) -> io::Result<()> {
    if !Uid::effective().is_root() {
        return Ok(());
    }
    let like = fs::metadata(like)?;
    fchown(file, Some(like.uid()), Some(like.gid()))
}

/// Gives a folder that root has made to the owner of its parent.
pub(super) fn give_folder(path: &Path) -> io::Result<()> {
    give_to_owner_of(&File::open(path)?, folder_of(path))
}

/// If this process is root, gives root's files for which `is_ours` holds to the directory's owner.
pub(super) fn give_all(dir: &Path, is_ours: impl Fn(&str) -> bool) {
    if !Uid::effective().is_root() {
        return;
    }
    let given = fs::metadata(dir).and_then(|owner| {
        if owner.uid() == 0 {
            return Ok(());
        }
        give_inner(&File::open(dir)?, &owner, &is_ours)
    });
    if let Err(error) = given {
        warn!(
            %error, dir = %dir.display(),
            "failed to transfer root-owned files to the owner of the data directory; fix the ownership \
             with chown -R"
        );
    }
}

/// Works on open files, because the owner could put a link in place of a name meanwhile.
fn give_inner(dir: &File, owner: &Metadata, is_ours: &dyn Fn(&str) -> bool) -> io::Result<()> {
    for entry in Dir::read_from(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let is_file = matches!(entry.file_type(), FileType::RegularFile | FileType::Directory);
        if !is_file || matches!(name.to_bytes(), b"." | b"..") || !is_ours(&name.to_string_lossy()) {
            continue;
        }
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match rustix::fs::openat(dir, name, flags, Mode::empty()) {
            Ok(file) => File::from(file),
            // SQLite may have deleted one of its files since the directory was listed.
            Err(error) if io::Error::from(error).kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error.into()),
        };
        let meta = file.metadata()?;
        if meta.is_dir() {
            give_inner(&file, owner, &|_| true)?;
        }
        // Skip files with several hard links: they may be files that only root should own.
        if meta.uid() == 0 && (meta.is_dir() || meta.nlink() == 1) {
            fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}

/// Checks that this process can read a file, and write it if necessary. A missing file passes.
pub(super) fn check(path: &Path, is_written: bool) -> Result<(), DataError> {
    let mut access = Access::READ_OK;
    access.set(Access::WRITE_OK, is_written);
    access.set(Access::EXEC_OK, path.is_dir());
    match rustix::fs::accessat(CWD, path, access, AtFlags::EACCESS).map_err(io::Error::from) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(DataError::Io { path: path.into(), source })
        }
        _ => Ok(()),
    }
}

/// Details that the system's error lacks: the owner of a file that this process may not use, or the link that is broken. Else empty.
pub(crate) fn details_of(path: &Path, error: &io::Error) -> String {
    let path = &super::absolute(path);
    if error.kind() == io::ErrorKind::NotFound
        && let Some((link, target)) = broken_link(path)
    {
        return format!(
            "; {} is a symbolic link to {}, which does not exist",
            link.display(),
            target.display()
        );
    }
    let Some((seen, meta)) = obstacle(path, error) else { return String::new() };
    let subject = if seen == path { "it".to_owned() } else { seen.display().to_string() };
    format!(
        "; {subject} is owned by user {} and group {} (mode {:04o}), and this process is running as user {}",
        meta.uid(),
        meta.gid(),
        meta.mode() & 0o7777,
        Uid::effective()
    )
}

/// The remedy for a file that this process can't use; empty if the error needs none.
pub(super) fn remedy(path: &Path, error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::ReadOnlyFilesystem {
        return "; mount the file system read-write, or use a different directory".to_owned();
    }
    let Some((seen, meta)) = obstacle(path, error) else { return String::new() };
    let (uid, gid) = (Uid::effective(), Gid::effective());
    let how = if meta.uid() == uid.as_raw() {
        format!("run `chmod u+rwX {}`", meetpoint_proto::shell::path(seen))
    } else if seen != path && !is_empty(seen) {
        // A parent such as `/var/lib` also contains the files of other programs.
        format!("use a directory that user {uid} can write to (in a container, one inside the volume)")
    } else {
        let folder = if meta.is_dir() { seen } else { seen.parent().unwrap_or(seen) };
        format!(
            "run Meetpoint as the owner, or run `chown -R {uid}:{gid} {}` (for a directory that is mounted \
             into a container, use its path on the host)",
            meetpoint_proto::shell::path(folder)
        )
    };
    format!("{}; {how}", details_of(path, error))
}

/// Returns whether a directory is empty, as a new volume is.
fn is_empty(dir: &Path) -> bool {
    fs::read_dir(dir).is_ok_and(|entries| entries.flatten().all(|entry| entry.file_name() == "lost+found"))
}

/// The first link on a path whose target is missing, and the target as the link has it.
fn broken_link(path: &Path) -> Option<(&Path, PathBuf)> {
    let is_broken = |path: &&Path| path.is_symlink() && !path.exists();
    path.ancestors().filter(is_broken).find_map(|link| Some((link, fs::read_link(link).ok()?)))
}

/// The cause of a denied access: the file itself, or the folder above it that this process may not search.
fn obstacle<'a>(path: &'a Path, error: &io::Error) -> Option<(&'a Path, Metadata)> {
    let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
    path.ancestors().filter(|_| is_denied).find_map(|path| Some((path, fs::metadata(path).ok()?)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::chown;

    use super::super::{DataDir, replace::Replacement};
    use super::*;

    const SERVICE: u32 = 65_532;

    /// All files in a folder with their owners.
    fn owners(dir: &Path, found: &mut Vec<(String, u32)>) {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            found.push((path.display().to_string(), fs::symlink_metadata(&path).unwrap().uid()));
            if path.is_dir() {
                owners(&path, found);
            }
        }
    }

    #[test]
    fn files_written_by_root_belong_to_the_directory_owner() {
        if !Uid::effective().is_root() {
            return eprintln!("skipped: only root can write for another user");
        }
        let root = tempfile::tempdir().unwrap();
        chown(root.path(), Some(SERVICE), Some(SERVICE)).unwrap();
        let path = root.path().join("data");
        // A new folder belongs to the owner of the one that it is in.
        let dir = DataDir::open(&path).unwrap();
        dir.write_secret("admin-token", "old").unwrap();
        let new = Replacement::begin(&dir).unwrap();
        new.write("tls/key.pem", b"new").unwrap();
        new.write("admin-token", b"new").unwrap();
        new.commit(&["tls/key.pem", "admin-token"]).unwrap();
        fs::create_dir(path.join("lost+found")).unwrap();
        fs::write(root.path().join("other"), "root's").unwrap();
        fs::hard_link(root.path().join("other"), path.join("viewer-token")).unwrap();
        drop(dir);
        let mut found = Vec::new();
        owners(root.path(), &mut found);
        assert!(found.iter().any(|(path, _)| path.ends_with("replaced/admin-token")), "{found:?}");
        for (path, owner) in found {
            let is_foreign = ["lost+found", "other", "viewer-token"].iter().any(|name| path.ends_with(name));
            assert_eq!(owner, if is_foreign { 0 } else { SERVICE }, "{path}");
        }
    }

    #[test]
    fn chown_is_never_advised_for_a_parent_with_other_files() {
        if !Uid::effective().is_root() {
            return eprintln!("skipped: only root can create a directory for another user");
        }
        let parent = tempfile::tempdir().unwrap();
        chown(parent.path(), Some(SERVICE), Some(SERVICE)).unwrap();
        let advice = || remedy(&parent.path().join("data"), &io::ErrorKind::PermissionDenied.into());
        assert!(advice().contains("chown -R"), "{}", advice());

        fs::create_dir(parent.path().join("other")).unwrap();
        assert!(!advice().contains("chown"), "{}", advice());
    }

    #[test]
    fn an_error_names_owner_mode_and_remedy() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("meetpoint.db");
        fs::write(&file, "").unwrap();
        let denied = io::Error::from(io::ErrorKind::PermissionDenied);
        let told = remedy(&file, &denied);
        assert!(
            told.contains("mode 0") && told.contains(&format!("chmod u+rwX {}", file.display())),
            "{told}"
        );
        assert!(remedy(&dir.path().join("tls/key.pem"), &denied).contains("chmod u+rwX"));
        if Uid::effective().is_root() {
            chown(&file, Some(SERVICE), Some(SERVICE)).unwrap();
            let told = remedy(&file, &denied);
            assert!(told.contains("user 65532") && told.contains("chown -R 0:0"), "{told}");
        }
        assert!(remedy(&file, &io::ErrorKind::ReadOnlyFilesystem.into()).contains("read-write"));
        assert_eq!(remedy(&file, &io::ErrorKind::IsADirectory.into()), "");
        // A container sees a folder of links, but not their targets.
        let link = dir.path().join("live");
        std::os::unix::fs::symlink("../archive", &link).unwrap();
        let told = details_of(&link.join("cert.pem"), &io::ErrorKind::NotFound.into());
        assert!(told.contains("live is a symbolic link to ../archive, which does not exist"), "{told}");
    }
}
