//! The user's configuration folder, and the ownership of the files in it.
//!
//! Root may use another user's folder, because `sudo` leaves HOME unchanged on many systems. Files that root creates there are given to the
//! folder's owner, who could not use them otherwise.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use meetpoint_io::file::folder_of;
use meetpoint_server::give_to_owner_of;
use nix::unistd::{Uid, User};
use rustix::fs::{Access, access};

use crate::exit::Failure;

/// The user's home: HOME, or else the entry in the user database. Services and cron have no HOME.
pub(crate) fn home() -> Option<PathBuf> {
    set("HOME").or_else(|| Some(User::from_uid(Uid::effective()).ok()??.dir))
}

/// The user's configuration folder; `None` if the user has no home.
pub(crate) fn folder() -> Option<PathBuf> {
    let config = set("XDG_CONFIG_HOME").or_else(|| Some(home()?.join(".config")));
    config.map(|config| config.join("meetpoint"))
}

/// A folder that a variable names. A relative one does not count (XDG Base Directory Specification).
fn set(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from).filter(|folder| folder.is_absolute())
}

/// The error for a user without a home.
pub(crate) fn missing() -> Failure {
    Failure::usage("this user has no home directory: set HOME or XDG_CONFIG_HOME to a folder that lasts")
}

/// Creates a folder and its missing parents, readable only by their owner (XDG Base Directory Specification). Each is given to the owner of
/// its parent.
pub(crate) fn create(folder: &Path) -> io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    let Some(above) = folder.parent() else { return Ok(()) };
    create(above)?;
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
        Ok(()) => give(folder),
    }
}

/// Whether files can be created in a folder.
pub(crate) fn takes_files(folder: &Path) -> bool {
    access(folder, Access::WRITE_OK | Access::EXEC_OK).is_ok()
}

/// Gives a file that root has made to the owner of its folder.
pub(crate) fn give(file: &Path) -> io::Result<()> {
    if !Uid::effective().is_root() {
        return Ok(());
    }
    give_to_owner_of(&File::open(file)?, folder_of(file))
}

/// [`give`] for a socket, which can't be opened as a file.
pub(crate) fn give_socket(socket: &Path) -> io::Result<()> {
    if !Uid::effective().is_root() {
        return Ok(());
    }
    let folder = fs::metadata(folder_of(socket))?;
    chown(socket, Some(folder.uid()), Some(folder.gid()))
}

/// The message for a file of the user that can't be used, with a remedy.
pub(crate) fn unusable(file: &Path, error: &io::Error) -> String {
    let found = file.ancestors().find_map(|path| Some((path, fs::symlink_metadata(path).ok()?.uid())));
    let Some((path, owner)) = found.filter(|_| error.kind() == io::ErrorKind::PermissionDenied) else {
        return format!("{}: {error}", file.display());
    };
    let name = |id| User::from_uid(id).ok().flatten().map_or_else(|| id.to_string(), |user| user.name);
    let (own, owner) = (Uid::effective(), Uid::from_raw(owner));
    let home = User::from_uid(own).ok().flatten().map(|user| user.dir);
    let remedy = match home.filter(|home| home.is_dir()) {
        Some(home) if path.starts_with(&home) => format!("as root, run `chown -R {own} {}`", path.display()),
        // For example after `sudo -E -u`.
        Some(home) => format!("this command runs as {} with another HOME than {}", name(own), home.display()),
        None => format!("set HOME or XDG_CONFIG_HOME to a folder of {}", name(own)),
    };
    format!("{}: {error}; {} belongs to {}: {remedy}", file.display(), path.display(), name(owner))
}
