//! Detects the service manager on Unix and provides helpers shared by the Unix backends.

use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use meetpoint_io::file::{folder_of, remove_if_exists};
use nix::unistd::Uid;

use super::Manager;
use super::launchd::Launchd;
use super::openrc::OpenRc;
use super::systemd::{Systemd, UP, Unit};
use crate::exit::Failure;
use crate::os::config_dir;
use crate::os::program;
use crate::output;

/// The manager of this machine, for the user with this configuration folder.
pub(super) fn manager(folder: PathBuf) -> Result<Box<dyn Manager + Send>, Failure> {
    let is_root = Uid::effective().is_root();
    // A distribution may have the programs of both. This folder exists while systemd runs (sd_booted(3)).
    let has_systemd = Path::new("/run/systemd/system").exists();
    if is_installed("launchctl") {
        Ok(Box::new(Launchd::new(folder, is_root)?))
    } else if is_installed("rc-service") && !has_systemd {
        Ok(Box::new(OpenRc::new(folder, is_root)?))
    } else if is_installed("systemctl") {
        Ok(Box::new(Systemd { unit: UP, folder, is_root }))
    } else {
        Err(Failure::failed(format!(
            "no supported service manager found (systemd, OpenRC or launchd); configure this \
             machine to run `{} up --keep-trying` (plus any other flags you need) at boot, for \
             example with an @reboot entry in `crontab -e`",
            program::path()?.display()
        )))
    }
}

/// The manager of a seed's service, if the machine has systemd.
pub(super) fn seed_manager(folder: PathBuf) -> Option<Box<dyn Manager + Send>> {
    let unit =
        Unit { name: "meetpoint-seed", description: "Public seed for a Meetpoint cluster", command: "seed" };
    is_installed("systemctl")
        .then(|| Box::new(Systemd { unit, folder, is_root: Uid::effective().is_root() }) as _)
}

fn is_installed(name: &str) -> bool {
    program::in_search_path(name.as_ref()).any(|file| file.is_file())
}

/// Warns if root is to run a program that another user can replace.
pub(crate) fn warn_of_owner(program: &Path) {
    let is_foreign = |path: &&Path| path.metadata().is_ok_and(|found| found.uid() != 0);
    if let Some(path) = program.ancestors().find(is_foreign).filter(|_| Uid::effective().is_root()) {
        output::warn(format_args!(
            "the service runs as root, but {} is owned by a non-root user who could replace the \
             binary; install Meetpoint in /usr/local/bin as root",
            path.display()
        ));
    }
}

/// These services run the user's own program.
pub(crate) fn own_copy() -> Option<PathBuf> {
    None
}

pub(super) fn host(run: Box<dyn FnOnce() -> ExitCode + Send>) -> ExitCode {
    run()
}

/// Runs a command of the manager. It has a process group of its own, so that it goes on if it cuts the user's SSH session.
pub(super) fn run(command: &mut Command) -> Result<(), Failure> {
    let words: Vec<_> = [command.get_program()]
        .into_iter()
        .chain(command.get_args())
        .map(|word| word.to_string_lossy())
        .collect();
    let line = words.join(" ");
    let output = command
        .process_group(0)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| Failure::failed(format!("failed to run `{line}`: {error}")))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(Failure::failed(format!("`{line}` failed: {}", String::from_utf8_lossy(&output.stderr).trim())))
    }
}

/// Writes the file that defines a service.
pub(super) fn write(file: &Path, text: &str) -> Result<(), Failure> {
    let written = config_dir::create(folder_of(file)).and_then(|()| std::fs::write(file, text));
    written.map_err(|error| Failure::failed(config_dir::unusable(file, &error)))
}

pub(super) fn remove(file: &Path) -> Result<(), Failure> {
    remove_if_exists(file).map_err(|error| Failure::failed(config_dir::unusable(file, &error)))
}
