//! The system calls for network namespaces.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use nix::mount::{MntFlags, umount2};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};

use crate::LabError;

/// Fails if this process can't have a lab.
pub(crate) fn check_privileges() -> Result<(), LabError> {
    if geteuid().is_root() { Ok(()) } else { Err(LabError::NotRoot) }
}

/// Creates a file, and locks it.
pub(crate) fn create_locked(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    file.lock()?;
    // Another lab may have removed the file between the two calls, because it was not locked yet.
    if fs::metadata(path)?.ino() == file.metadata()?.ino() {
        Ok(file)
    } else {
        Err(io::ErrorKind::AlreadyExists.into())
    }
}

/// Moves the calling thread into a namespace.
pub(crate) fn enter(namespace: &File) -> io::Result<()> {
    Ok(setns(namespace, CloneFlags::CLONE_NEWNET)?)
}

/// Kills every process in a namespace, and detaches it from its name: a namespace lives, unnamed, as long as a process in it does.
pub(crate) fn release(namespace: &Path) {
    let Ok(doomed) = fs::metadata(namespace) else { return };
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    for process in processes {
        let pid = process.file_name().to_str().and_then(|name| name.parse::<i32>().ok());
        let inhabited = fs::metadata(process.path().join("ns/net"));
        if let (Some(pid), Ok(inhabited)) = (pid, inhabited)
            && (inhabited.dev(), inhabited.ino()) == (doomed.dev(), doomed.ino())
        {
            let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        }
    }
    let _ = umount2(namespace, MntFlags::MNT_DETACH);
}
