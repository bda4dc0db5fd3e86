//! Replaces an executable on Unix.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use meetpoint_server::give_to_owner_of;

/// Gives a new program the owner, the mode and the capabilities of the former one.
pub(super) fn copy_permissions(former: &Path, new: &File) -> io::Result<()> {
    /// The attribute that `setcap` writes (capabilities(7)). Its value has 24 bytes at most.
    const CAPABILITIES: &str = "security.capability";

    give_to_owner_of(new, former)?;
    new.set_permissions(fs::metadata(former)?.permissions())?;
    let mut value = [0; 64];
    match rustix::fs::getxattr(former, CAPABILITIES, &mut value) {
        Ok(len) => {
            Ok(rustix::fs::fsetxattr(new, CAPABILITIES, &value[..len], rustix::fs::XattrFlags::empty())?)
        }
        Err(_) => Ok(()),
    }
}

pub(super) fn replace(new: &Path, target: &Path) -> io::Result<()> {
    fs::rename(new, target)
}
