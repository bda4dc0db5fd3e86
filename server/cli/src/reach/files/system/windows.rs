//! Names and permissions of files on Windows. Of a mode, only this counts: a file that nobody but its owner may read is private.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use meetpoint_io::file::{Mode, create_private_folder};

use super::names::{for_windows, spell};

/// The bits of a mode that let others than the owner read.
const READABLE_BY_OTHERS: u32 = 0o044;

/// A received name, as this system can store it.
#[expect(clippy::needless_pass_by_value, reason = "Unix keeps the bytes")]
pub(super) fn name(bytes: Vec<u8>) -> OsString {
    for_windows(&spell(&bytes)).into()
}

/// The files that a word of the command line stands for. No name has `*` or `?`, and the shells leave them to the program.
pub(super) fn expand(path: &Path) -> Vec<PathBuf> {
    let options = glob::MatchOptions { case_sensitive: false, ..glob::MatchOptions::new() };
    let pattern = path.to_str().filter(|text| text.contains(['*', '?'])).map(|text| text.replace('[', "[[]"));
    let found = pattern.and_then(|pattern| glob::glob_with(&pattern, options).ok());
    let found: Vec<PathBuf> = found.into_iter().flatten().flatten().collect();
    if found.is_empty() { vec![path.to_owned()] } else { found }
}

/// The mode that Unix gives a new file or folder.
pub(super) fn mode(metadata: &Metadata) -> u32 {
    if metadata.is_dir() { 0o755 } else { 0o644 }
}

pub(super) fn set_mode(_file: &File, _mode: u32) {}

/// Opens a file for reading and writing. If there is none, it is created.
pub(super) fn open_or_create(path: &Path, mode: u32) -> io::Result<File> {
    match if mode & READABLE_BY_OTHERS == 0 { Mode::Private } else { Mode::Default }.create_new(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            File::options().read(true).write(true).open(path)
        }
        created => created,
    }
}

pub(super) fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    if mode & READABLE_BY_OTHERS == 0 { create_private_folder(path) } else { fs::create_dir(path) }
}
