//! Locates the user's configuration directory.

#[cfg_attr(unix, path = "config_dir/unix.rs")]
#[cfg_attr(windows, path = "config_dir/windows.rs")]
mod system;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use meetpoint_io::file::create_private_folder;

use crate::exit::Failure;

pub(crate) use system::{give, give_socket, home, of_openssh, sudo_remedy, takes_files, unusable};

static OF_SERVICE: OnceLock<PathBuf> = OnceLock::new();

/// The user's configuration folder; `None` if the user has no home.
pub(crate) fn folder() -> Option<PathBuf> {
    OF_SERVICE
        .get()
        .cloned()
        .or_else(|| Some(set("XDG_CONFIG_HOME").or_else(system::config)?.join("meetpoint")))
}

/// Makes a service use the folder of the user who has installed it.
pub(crate) fn set_folder(folder: PathBuf) {
    OF_SERVICE.get_or_init(|| folder);
}

/// Whether this process is a service with the folder of another account.
#[cfg(windows)]
pub(crate) fn is_of_service() -> bool {
    OF_SERVICE.get().is_some()
}

/// A folder that a variable names. A relative one does not count (XDG Base Directory Specification).
fn set(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from).filter(|folder| folder.is_absolute())
}

/// The error for a user without a home.
pub(crate) fn missing() -> Failure {
    let variable = if cfg!(windows) { "LOCALAPPDATA" } else { "HOME" };
    Failure::usage(format!(
        "failed to find a home directory; set {variable} or XDG_CONFIG_HOME to a persistent \
         directory"
    ))
}

/// Creates a folder and its missing parents, readable only by their owner (XDG Base Directory Specification). Each is given to the owner of
/// its parent.
pub(crate) fn create(folder: &Path) -> io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    let Some(above) = folder.parent() else { return Ok(()) };
    create(above)?;
    create_private_folder(folder)?;
    give(folder)
}
