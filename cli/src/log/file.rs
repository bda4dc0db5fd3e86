//! A size-limited log file, for service managers that do not capture logs.
//!
//! When the file is full, it is renamed to `FILE.old` and a new one is started.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use parking_lot::Mutex;

/// A longer file is renamed, and a new one begun.
const MAX_FILE_BYTES: u64 = 4 << 20;

static PATH: OnceLock<Mutex<PathBuf>> = OnceLock::new();

/// Sends all that is meant for stderr to this file from now on.
pub(crate) fn set(path: PathBuf) {
    PATH.get_or_init(|| Mutex::new(path));
}

/// Appends text to the file; `None` if this process has none.
pub(crate) fn write(text: &[u8]) -> Option<io::Result<()>> {
    Some(append(&PATH.get()?.lock(), text, MAX_FILE_BYTES))
}

/// Opens the file for each line, so that it may be removed at any time.
fn append(path: &Path, text: &[u8], max_bytes: u64) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|file| file.len() >= max_bytes) {
        fs::rename(path, path.with_added_extension("old"))?;
    }
    File::options().create(true).append(true).open(path)?.write_all(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_log_keeps_one_predecessor() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("up.log");
        for line in ["1\n", "2\n", "3\n", "4\n", "5\n"] {
            append(&path, line.as_bytes(), 4).unwrap();
        }
        let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!([read("up.log.old"), read("up.log")], ["3\n4\n", "5\n"]);
    }
}
