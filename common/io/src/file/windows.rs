//! Private files and directories on Windows.
//!
//! The access control list (ACL) of a private file grants access only to the current user and the
//! SYSTEM account and inherits nothing from the parent directory.
//!
//! If the process runs as SYSTEM (for example, as a Windows service), access is granted to the
//! owner of the parent directory instead of the current user. This matches how files created by
//! root are handled on Unix.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::windows::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use windows_permissions::constants::{SeObjectType, SecurityInformation};
use windows_permissions::utilities::current_process_sid;
use windows_permissions::wrappers::{GetNamedSecurityInfo, SetNamedSecurityInfo, SetSecurityInfo};
use windows_permissions::{LocalBox, SecurityDescriptor};

use super::folder_of;

/// The account `NT AUTHORITY\SYSTEM`.
const SYSTEM_SID: &str = "S-1-5-18";
/// `GENERIC_READ`, `GENERIC_WRITE` and `WRITE_DAC`.
const READ_WRITE_AND_SET_ACCESS: u32 = 0x8000_0000 | 0x4000_0000 | 0x0004_0000;
/// `ERROR_INVALID_FUNCTION` and `ERROR_NOT_SUPPORTED`, of file systems without access lists, such as FAT.
const NO_ACCESS_LISTS: [i32; 2] = [1, 50];
/// Entries of a folder's access list apply to the files and folders in it.
const INHERITED: &str = "OICI";

/// The times of creation and of the last write.
pub(super) type Version = (u64, u64);

pub(super) fn version(metadata: &Metadata) -> Version {
    (metadata.creation_time(), metadata.last_write_time())
}

pub(super) fn create_private(path: &Path) -> io::Result<File> {
    // Unshared, so that nobody opens the file before it has its access list.
    let mut options = File::options();
    options.write(true).create_new(true).access_mode(READ_WRITE_AND_SET_ACCESS).share_mode(0);
    let mut file = options.open(path)?;
    let restricted = descriptor(path, "").and_then(|descriptor| {
        let parts = SecurityInformation::Dacl | SecurityInformation::ProtectedDacl;
        SetSecurityInfo(&mut file, SeObjectType::SE_FILE_OBJECT, parts, None, None, descriptor.dacl(), None)
    });
    drop(file);
    if let Err(error) = where_supported(restricted) {
        let _ = fs::remove_file(path);
        return Err(error);
    }
    File::options().read(true).write(true).open(path)
}

pub(super) fn open_private(path: &Path) -> io::Result<File> {
    if let Err(error) = create_private(path)
        && error.kind() != ErrorKind::AlreadyExists
    {
        return Err(error);
    }
    File::options().read(true).append(true).open(path)
}

pub(super) fn create_private_folder(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(path)?;
    let descriptor = descriptor(path, INHERITED)?;
    let set = |parts, owner, list| {
        SetNamedSecurityInfo(path, SeObjectType::SE_FILE_OBJECT, parts, owner, None, list, None)
    };
    where_supported(set(
        SecurityInformation::Dacl | SecurityInformation::ProtectedDacl,
        None,
        descriptor.dacl(),
    ))?;
    // An administrator's folder would belong to all administrators. The system may not give folders away, and need not.
    let _ = set(SecurityInformation::Owner, descriptor.owner(), None);
    Ok(())
}

/// The owner and the access list of a new file or folder.
fn descriptor(path: &Path, inheritance: &str) -> io::Result<LocalBox<SecurityDescriptor>> {
    let mut user = current_process_sid()?.to_string();
    if user == SYSTEM_SID
        && let Ok(folder) =
            GetNamedSecurityInfo(folder_of(path), SeObjectType::SE_FILE_OBJECT, SecurityInformation::Owner)
        && let Some(owner) = folder.owner()
    {
        user = owner.to_string();
    }
    format!("O:{user}D:P(A;{inheritance};FA;;;{user})(A;{inheritance};FA;;;SY)").parse()
}

fn where_supported(outcome: io::Result<()>) -> io::Result<()> {
    match outcome {
        Err(error) if error.raw_os_error().is_some_and(|code| NO_ACCESS_LISTS.contains(&code)) => Ok(()),
        outcome => outcome,
    }
}
