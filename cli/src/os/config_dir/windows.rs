//! User directories on Windows.
//!
//! Private files get their ACL when they are created, so there is no need to fix up ownership
//! afterward as there is on Unix.

use std::io;
use std::path::{Path, PathBuf};

use meetpoint_io::file::{AtomicFile, Mode};

use super::set;

/// The user's profile.
pub(crate) fn home() -> Option<PathBuf> {
    std::env::home_dir()
}

/// The folder for the settings of all programs. It is not the roaming one, because a machine's key must stay on its machine.
pub(super) fn config() -> Option<PathBuf> {
    set("LOCALAPPDATA").or_else(|| Some(home()?.join(r"AppData\Local")))
}

/// The home in which OpenSSH looks for its files.
pub(crate) fn of_openssh() -> Option<PathBuf> {
    home()
}

/// An elevated command keeps its user's folders.
pub(crate) fn sudo_remedy() -> Option<String> {
    None
}

/// Whether files can be created in a folder.
pub(crate) fn takes_files(folder: &Path) -> bool {
    AtomicFile::create_unique(&folder.join("probe"), "new", Mode::Default).is_ok()
}

pub(crate) fn give(_file: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn give_socket(_socket: &Path) -> io::Result<()> {
    Ok(())
}

/// The message for a file of the user that can't be used.
pub(crate) fn unusable(file: &Path, error: &io::Error) -> String {
    format!("failed to access {}: {error}", file.display())
}
