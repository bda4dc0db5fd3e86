//! Installs `meetpoint up` and `meetpoint seed` as system services.
//!
//! With systemd, the flags are stored in the unit file. Other service managers run
//! `meetpoint --service FILE` instead, which reads the flags and the log file path from a settings
//! file (see `settings`). This works around two limitations of those service managers: they don't
//! capture logs, and they can't update a service's definition while the service is running.

#[cfg(unix)]
mod launchd;
#[cfg(unix)]
mod openrc;
pub(crate) mod seed;
mod settings;
#[cfg(unix)]
mod systemd;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use crate::exit::Failure;
use crate::log::{self, LogFormat};
use crate::os::config_dir;
use crate::output;
use settings::Settings;
#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

pub(crate) use system::own_copy;
#[cfg(unix)]
pub(crate) use unix::warn_of_owner;

/// The name of the service.
const NAME: &str = "meetpoint-up";

const DESCRIPTION: &str = "Meetpoint node that shares local services with its cluster";

/// The first argument of a process that a service manager starts with a file of settings.
pub(crate) const FLAG: &str = "--service";

/// Time between two checks of the service's state.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The program of a system that starts services. `words` are the arguments of `meetpoint`.
pub(crate) trait Manager {
    fn is_running(&self) -> bool;
    /// Creates or replaces the service, and starts it anew.
    fn install(&self, program: &Path, words: Vec<String>) -> Result<(), Failure>;
    /// Whether the service is installed with these words.
    fn has_words(&self, words: &[String]) -> bool;
    /// Changes the words for the next start.
    fn replace_words(&self, former: &[String], new: Vec<String>) -> Result<(), Failure>;
    /// Stops and removes the service; `false` if there is none.
    fn uninstall(&self) -> Result<bool, Failure>;
    /// The command or the file that shows the service's log.
    fn log(&self) -> String;
}

pub(crate) fn manager() -> Result<Box<dyn Manager + Send>, Failure> {
    system::manager(config_dir::folder().ok_or_else(config_dir::missing)?)
}

pub(crate) fn remove(manager: &dyn Manager) -> Result<(), Failure> {
    if manager.uninstall()? {
        output::print("stopped and removed the service")
    } else {
        output::print(
            "no service is installed for this user; to remove a system-wide service, run this \
             command as an administrator",
        )
    }
}

/// The process of the service: calls `run` with the command line in a file of settings.
pub(crate) fn host(file: &Path, run: fn(Vec<OsString>) -> ExitCode) -> ExitCode {
    let Settings { folder, log, words } = match Settings::read(file) {
        Ok(settings) => settings,
        Err(error) => return Failure::usage(config_dir::unusable(file, &error)).report(LogFormat::Text),
    };
    config_dir::set_folder(folder);
    log::file::set(log);
    let args = ["meetpoint".to_owned()].into_iter().chain(words).map(OsString::from).collect();
    system::host(Box::new(move || run(args)))
}
