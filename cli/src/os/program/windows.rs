//! Replaces an executable on Windows.
//!
//! Windows allows a running executable to be renamed, but not overwritten or deleted.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use meetpoint_io::file::remove_if_exists;

/// The most former programs that may still run.
const MAX_FORMER_PROGRAMS: usize = 16;
/// A virus scanner holds a new program open for a moment, and so long it can't be renamed.
const MAX_RENAME_ATTEMPTS: usize = 50;
const RENAME_PAUSE: Duration = Duration::from_millis(100);

/// A new program inherits the access list of its folder.
pub(super) fn copy_permissions(_former: &Path, _new: &File) -> io::Result<()> {
    Ok(())
}

/// Renames the target to `TARGET.N.old`, and the new program to the target. Removes former programs that have ended.
pub(super) fn replace(new: &Path, target: &Path) -> io::Result<()> {
    if !target.exists() {
        return rename(new, target);
    }
    let names = (0..MAX_FORMER_PROGRAMS).map(|number| target.with_added_extension(format!("{number}.old")));
    let free: Vec<_> = names.filter(|name| remove_if_exists(name).is_ok() && !name.exists()).collect();
    let aside = free.first().ok_or_else(|| {
        io::Error::other("too many old versions of Meetpoint are still running; stop them and try again")
    })?;
    rename(target, aside)?;
    rename(new, target).or_else(|error| rename(aside, target).and(Err(error)))
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    for _ in 1..MAX_RENAME_ATTEMPTS {
        if fs::rename(from, to).is_ok() {
            return Ok(());
        }
        sleep(RENAME_PAUSE);
    }
    fs::rename(from, to)
}
