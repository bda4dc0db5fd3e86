//! File ownership in the data directory on Windows.
//!
//! Unlike on Unix, ownership never needs to be changed. Files inherit the directory's access
//! control list (ACL), except for private files, which are created with their own ACL.

use std::fs::File;
use std::io;
use std::path::Path;

use super::DataError;

/// Does nothing on Windows.
///
/// # Errors
/// None.
pub fn give_to_owner_of(_file: &File, _like: &Path) -> io::Result<()> {
    Ok(())
}

pub(super) fn give_folder(_path: &Path) -> io::Result<()> {
    Ok(())
}

pub(super) fn give_all(_dir: &Path, _is_ours: impl Fn(&str) -> bool) {}

/// Checks that this process can read a file, and write it if necessary. A missing file and a folder pass.
pub(super) fn check(path: &Path, is_written: bool) -> Result<(), DataError> {
    if !path.is_file() {
        return Ok(());
    }
    let opened = File::options().read(true).write(is_written).open(path);
    opened.map(drop).map_err(|source| DataError::Io { path: path.into(), source })
}

/// Details that the system's error lacks; empty if it needs none.
pub(crate) fn details_of(path: &Path, error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            format!("; run `icacls \"{}\"` to see which users have access", path.display())
        }
        _ => String::new(),
    }
}

/// The remedy for a file that this process can't use; empty if the error needs none.
pub(super) fn remedy(path: &Path, error: &io::Error) -> String {
    details_of(path, error)
}
