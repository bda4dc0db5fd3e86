//! Finds the server that runs in the same container as a command.
//!
//! `docker exec` and the health check inherit the container's variables, but not the server's flags
//! or its configuration file. Inside the image, a command therefore inspects the server's process.
//! It never does so elsewhere, because a machine may run several servers.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{CommandFactory as _, FromArgMatches as _};
use meetpoint_server::{Invocation, Secret, has_registry, locate_data};

use super::FILE_NAME;
use crate::args::{Cli, Command};

/// The image sets this variable to the path of its volume.
const VOLUME_VARIABLE: &str = "MEETPOINT_VOLUME";

/// A running server.
pub(crate) struct Server {
    /// The server's directory in `/proc`.
    process: PathBuf,
    pub(crate) data: PathBuf,
}

/// An admin token in the server's settings.
pub(crate) enum AdminToken {
    Value(Secret),
    File(PathBuf),
}

/// Returns the path of the image's volume, if this process runs in the image.
pub(crate) fn volume() -> Option<PathBuf> {
    std::env::var_os(VOLUME_VARIABLE).map(PathBuf::from)
}

/// Returns a data directory at the top of the image's volume.
pub(crate) fn data_in_volume() -> Option<PathBuf> {
    let entries = fs::read_dir(volume()?).ok()?.flatten();
    entries.map(|entry| locate_data(&entry.path())).filter(|data| has_registry(data)).min()
}

impl Server {
    /// Looks for a process of this container that has locked a server's data directory.
    pub(crate) fn find() -> Option<Self> {
        volume()?;
        let mounts = |process: &Path| fs::read_link(process.join("ns/mnt")).ok();
        let own_mounts = mounts(Path::new("/proc/self"))?;

        let processes = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
        processes
            .filter(|process| mounts(process).as_ref() == Some(&own_mounts))
            .find_map(|process| Some(Self { data: locked_data(&process)?, process }))
    }

    /// Returns the admin token that the server is configured with, if any.
    pub(crate) fn admin_token(&self) -> Option<AdminToken> {
        let line = fs::read_to_string(self.process.join("cmdline")).ok()?;
        let invocation = Invocation::new(Cli::command(), line.split_terminator('\0').map(OsString::from));
        let cli = Cli::from_arg_matches(&invocation.read().ok()?.matches).ok()?;

        let Command::Serve(args) = cli.command else { return None };
        let access = args.serve.access;
        access.admin_token.map(AdminToken::Value).or(access.admin_token_file.map(AdminToken::File))
    }
}

/// The lock is opened early, so the search ends before it reaches the server's connections.
fn locked_data(process: &Path) -> Option<PathBuf> {
    let descriptors = fs::read_dir(process.join("fd")).ok()?.flatten();
    let mut files = descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());

    let lock = files.find(|file| file.ends_with("lock") && file.with_file_name(FILE_NAME).exists())?;
    lock.parent().map(Path::to_owned)
}
