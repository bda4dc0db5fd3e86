//! Names and permissions of files on Unix.

use std::ffi::OsString;
use std::fs::{DirBuilder, File, Metadata, Permissions};
use std::io;
use std::os::unix::ffi::OsStringExt as _;
pub(in crate::addons::reach) use std::os::unix::fs::symlink;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

pub(super) use super::links::check_path as check_links;
use super::names::spell;

/// A received name, as this system can store it. macOS takes UTF-8 only.
pub(in crate::addons::reach) fn name(bytes: Vec<u8>) -> OsString {
    if cfg!(target_os = "macos") { spell(&bytes).into() } else { OsString::from_vec(bytes) }
}

/// Whether a name in a home directory is that of a folder with settings, although it has no dot.
pub(in crate::addons::reach) fn is_folder_of_settings(name: &[u8]) -> bool {
    cfg!(target_os = "macos") && name.eq_ignore_ascii_case(b"Library")
}

/// The target of a received link, as this system can store it.
pub(in crate::addons::reach) fn link_target(bytes: &[u8]) -> io::Result<PathBuf> {
    Ok(name(bytes.to_vec()).into())
}

/// The files that a word of the command line stands for. The shell has replaced wildcards.
pub(in crate::addons::reach) fn expand(path: &Path) -> Vec<PathBuf> {
    vec![path.to_owned()]
}

pub(in crate::addons::reach) fn mode(metadata: &Metadata) -> u32 {
    metadata.permissions().mode()
}

/// Sets a file's permissions. That fails on memory cards and some network drives, where all files have those of the mount.
pub(in crate::addons::reach) fn set_mode(file: &File, mode: u32) {
    let _ = file.set_permissions(Permissions::from_mode(mode));
}

/// Opens a file for reading and writing. If there is none, it is created with this mode.
pub(in crate::addons::reach) fn open_or_create(path: &Path, mode: u32) -> io::Result<File> {
    File::options().read(true).write(true).create(true).truncate(false).mode(mode).open(path)
}

pub(in crate::addons::reach) fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    DirBuilder::new().mode(mode).create(path)
}
