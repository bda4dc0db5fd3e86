//! Finds the file that contains the private key of this machine's node.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::{fs, io};

use meetpoint_proto::name::is_same_name;

use crate::os::config_dir;

/// The extension of the file that contains the name that the operator has given to a key.
const NAME_EXTENSION: &str = "name";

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
    let is_renamed = |path: &&PathBuf| {
        fs::read_to_string(path.with_extension(NAME_EXTENSION)).is_ok_and(|known| is_same_name(&known, name))
    };

    let files = fs::read_dir(&folder).into_iter().flatten().flatten().map(|file| file.path());
    let keys: Vec<PathBuf> = files.filter(|path| path.extension() == Some("key".as_ref())).collect();
    let known = keys.iter().filter(is_same).max_by_key(|known| **known == own);
    let known = known.or_else(|| keys.iter().find(is_renamed)).cloned();
    known.or_else(|| config_dir::takes_files(&folder).then_some(own))
}

/// Records the machine's `current` name next to the key of `flag`, so that both names select it.
pub(super) fn record_name(flag: &str, current: &str) -> io::Result<()> {
    let Some(key) = own_key(flag) else { return Ok(()) };
    let file = key.with_extension(NAME_EXTENSION);

    let recorded = fs::read_to_string(&file).unwrap_or_else(|_| flag.to_owned());
    if !is_same_name(&recorded, current) {
        fs::write(&file, current)?;
        config_dir::give(&file)?;
    }
    Ok(())
}
