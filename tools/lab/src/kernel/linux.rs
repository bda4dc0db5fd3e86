//! The system calls for network namespaces.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};

use crate::LabError;

/// Fails if this process can't have a lab.
pub(crate) fn check_privileges() -> Result<(), LabError> {
    if geteuid().is_root() { Ok(()) } else { Err(LabError::NotRoot) }
}

/// Replaces this process with a command. Returns only if that fails.
pub(crate) fn exec(command: &mut Command) -> io::Error {
    command.exec()
}

/// Mounts a writable `/run`. The process must have a mount namespace of its own.
///
/// All directories except `hidden` stay visible, because they may contain this program
/// (`/run/media`), its temporary files (`/run/user`) or the tools (`/run/current-system`).
pub(crate) fn mount_private_run(hidden: &[&str]) -> io::Result<()> {
    let original = File::open("/run")?;
    mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), Some("mode=755"))?;

    for entry in fs::read_dir(format!("/proc/self/fd/{}", original.as_raw_fd()))?.flatten() {
        let source = entry.path();
        let target = Path::new("/run").join(entry.file_name());
        if source.is_dir() && !hidden.iter().any(|path| target == Path::new(path)) {
            fs::create_dir(&target)?;
            // Few of the directories are needed, so one that cannot be mounted is left empty.
            let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
            let _ = mount(Some(&source), &target, None::<&str>, flags, None::<&str>);
        }
    }
    Ok(())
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
