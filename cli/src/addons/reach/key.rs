//! Finds the file that contains the private key of this machine's node.

use std::ffi::OsStr;
use std::path::PathBuf;

use meetpoint_proto::name::is_same_name;

use crate::os::config_dir;

/// The default path of the machine's key, which keeps its id stable and its name reserved. `None` if the user has no writable home, as in
/// many containers.
pub(super) fn own_key(name: &str) -> Option<PathBuf> {
    let folder = config_dir::folder()?;
    // A failure shows in the check whether the folder is writable.
    let _ = config_dir::create(&folder);
    let own = folder.join(format!("{name}.key"));
    // Names ignore case, so the key must not depend on it.
    let is_same = |path: &PathBuf| {
        path.extension() == Some("key".as_ref())
            && path.file_stem().and_then(OsStr::to_str).is_some_and(|known| is_same_name(known, name))
    };
    let files = std::fs::read_dir(&folder).into_iter().flatten().flatten().map(|file| file.path());
    let known = files.filter(is_same).max_by_key(|known| *known == own);
    known.or_else(|| config_dir::takes_files(&folder).then_some(own))
}
