//! User directories and file ownership on Unix.
//!
//! On many systems, `sudo` does not change `HOME`, so root may end up using another user's
//! configuration directory. When root creates a file there, this module changes the file's owner to
//! match the directory so that the user can still access it.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use meetpoint_io::file::folder_of;
use meetpoint_proto::shell;
use meetpoint_server::give_to_owner_of;
use nix::unistd::{Uid, User};
use rustix::fs::{Access, access};

use super::set;

/// The user's home: HOME, or else the entry in the user database. Services and cron have no HOME.
pub(crate) fn home() -> Option<PathBuf> {
    set("HOME").or_else(|| Some(User::from_uid(Uid::effective()).ok()??.dir))
}

/// The folder for the settings of all programs.
pub(super) fn config() -> Option<PathBuf> {
    Some(home()?.join(".config"))
}

/// The home in which OpenSSH looks for its files, regardless of HOME.
pub(crate) fn of_openssh() -> Option<PathBuf> {
    User::from_uid(Uid::effective()).ok().flatten().map(|user| user.dir).or_else(home)
}

/// The remedy for a missing login, if `sudo` has changed HOME and the calling user has one.
pub(crate) fn sudo_remedy() -> Option<String> {
    let user = User::from_name(&std::env::var("SUDO_USER").ok()?).ok()??;
    let config = user.dir.join(".config");
    config.join("meetpoint/login.json").exists().then(|| {
        format!(
            "user {} is logged in to Meetpoint, but sudo changed HOME; rerun the command with \
             `sudo XDG_CONFIG_HOME={}`",
            user.name,
            shell::path(&config)
        )
    })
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
        return format!("failed to access {}: {error}", file.display());
    };
    let name = |id| User::from_uid(id).ok().flatten().map_or_else(|| id.to_string(), |user| user.name);
    let (own, owner) = (Uid::effective(), Uid::from_raw(owner));
    let home = User::from_uid(own).ok().flatten().map(|user| user.dir);
    let remedy = match home.filter(|home| home.is_dir()) {
        Some(home) if path.starts_with(&home) => {
            format!("run `chown -R {own} {}` as root", shell::path(path))
        }
        // For example after `sudo -E -u`.
        Some(home) => {
            format!("this command is running as {}, but HOME is not set to {}", name(own), home.display())
        }
        None => format!("set HOME or XDG_CONFIG_HOME to a directory owned by {}", name(own)),
    };
    format!(
        "failed to access {}: {error} ({} is owned by {}); {remedy}",
        file.display(),
        path.display(),
        name(owner)
    )
}
