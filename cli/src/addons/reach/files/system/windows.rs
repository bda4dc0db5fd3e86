//! Names and permissions of files on Windows. A Unix mode only decides whether a file is private, that is,
//! readable by its owner alone.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
pub(in crate::addons::reach) use std::os::windows::fs::symlink_file as symlink;
use std::path::{Path, PathBuf};

use meetpoint_io::file::{Mode, create_private_folder};

use super::names::{for_windows, spell};
use crate::os::config_dir;

/// The bits of a mode that let others than the owner read.
const READABLE_BY_OTHERS: u32 = 0o044;

/// A received name, as this system can store it.
#[expect(clippy::needless_pass_by_value, reason = "the Unix version takes ownership of the bytes")]
pub(in crate::addons::reach) fn name(bytes: Vec<u8>) -> OsString {
    for_windows(&spell(&bytes)).into()
}

/// Whether a name in a user's profile leads to settings: that of `AppData` or of a junction into it, or a short name such as `SSH~1`.
pub(in crate::addons::reach) fn is_folder_of_settings(name: &[u8]) -> bool {
    const FOLDERS: [&str; 6] =
        ["AppData", "Application Data", "Local Settings", "Start Menu", "SendTo", "Templates"];
    let is_short = name.len() <= "LONGNA~1.EXT".len()
        && name.windows(2).any(|pair| pair[0] == b'~' && pair[1].is_ascii_digit());
    is_short || FOLDERS.iter().any(|folder| name.eq_ignore_ascii_case(folder.as_bytes()))
}

/// Refuses a path through a link or a junction. Any user may make a junction, and a service would follow it with the rights of the system.
pub(in crate::addons::reach) fn check_links(inbox: &Path, place: &Path) -> io::Result<()> {
    match place.ancestors().take_while(|path| *path != inbox).find(|path| path.is_symlink()) {
        Some(_) => Err(io::Error::other("a directory in the path is a symlink or junction")),
        None => Ok(()),
    }
}

/// Refuses a received link: only privileged users can create one.
pub(in crate::addons::reach) fn link_target(_bytes: &[u8]) -> io::Result<PathBuf> {
    Err(io::Error::other("receiving symlinks is not supported on Windows"))
}

/// A service's private files could be the system's alone, so they take the access list of the inbox.
fn is_private(mode: u32) -> bool {
    mode & READABLE_BY_OTHERS == 0 && !config_dir::is_of_service()
}

/// The files that a word of the command line stands for. No name has `*` or `?`, and the shells leave them to the program.
pub(in crate::addons::reach) fn expand(path: &Path) -> Vec<PathBuf> {
    let options = glob::MatchOptions { case_sensitive: false, ..glob::MatchOptions::new() };
    let pattern = path.to_str().filter(|text| text.contains(['*', '?'])).map(|text| text.replace('[', "[[]"));
    let found = pattern.and_then(|pattern| glob::glob_with(&pattern, options).ok());
    let found: Vec<PathBuf> = found.into_iter().flatten().flatten().collect();
    if found.is_empty() { vec![path.to_owned()] } else { found }
}

/// The mode that Unix gives a new file or folder.
pub(in crate::addons::reach) fn mode(metadata: &Metadata) -> u32 {
    if metadata.is_dir() { 0o755 } else { 0o644 }
}

pub(in crate::addons::reach) fn set_mode(_file: &File, _mode: u32) {}

/// Opens a file for reading and writing. If there is none, it is created.
pub(in crate::addons::reach) fn open_or_create(path: &Path, mode: u32) -> io::Result<File> {
    match if is_private(mode) { Mode::Private } else { Mode::Default }.create_new(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            File::options().read(true).write(true).open(path)
        }
        created => created,
    }
}

pub(in crate::addons::reach) fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    if is_private(mode) { create_private_folder(path) } else { fs::create_dir(path) }
}
