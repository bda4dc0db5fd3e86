//! Finds the file that contains the private key of this machine's node.

use std::ffi::OsStr;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use meetpoint_proto::name::is_same_name;

use crate::os::config_dir;

/// The extension of the file that lists the names that the operator has given to a key.
const NAMES_EXTENSION: &str = "names";

/// The default path of the machine's key, which keeps its id stable and its name reserved. `None` if the user has no writable home, as in
/// many containers.
pub(super) fn own_key(name: &str) -> Option<PathBuf> {
    let folder = config_dir::folder()?;
    // A failure shows in the check whether the folder is writable.
    let _ = config_dir::create(&folder);
    let own = folder.join(format!("{name}.key"));

    // Names ignore case, so the key must not depend on it.
    let is_same = |path: &&PathBuf| {
        path.file_stem().and_then(OsStr::to_str).is_some_and(|known| is_same_name(known, name))
    };

    let files = fs::read_dir(&folder).into_iter().flatten().flatten().map(|file| file.path());
    let keys: Vec<PathBuf> = files.filter(|path| path.extension() == Some("key".as_ref())).collect();
    let known = keys.iter().filter(is_same).max_by_key(|known| **known == own);
    let known = known.or_else(|| keys.iter().find(|key| has_had_name(key, name))).cloned();
    known.or_else(|| config_dir::takes_files(&folder).then_some(own))
}

/// Records the machine's `current` name next to the key of `flag`, so that both names select it.
///
/// Earlier names are kept, because an installed service may still use one of them.
pub(super) fn record_name(flag: &str, current: &str) -> io::Result<()> {
    let Some(key) = own_key(flag) else { return Ok(()) };
    if is_same_name(flag, current) || has_had_name(&key, current) {
        return Ok(());
    }

    // The leading line break separates this name from one that was only partly written.
    let path = key.with_extension(NAMES_EXTENSION);
    let mut file = fs::OpenOptions::new().create(true).append(true).open(&path)?;
    write!(file, "\n{current}")?;
    config_dir::give(&path)
}

fn has_had_name(key: &Path, name: &str) -> bool {
    let names = fs::read_to_string(key.with_extension(NAMES_EXTENSION)).unwrap_or_default();
    names.lines().any(|known| is_same_name(known, name))
}
