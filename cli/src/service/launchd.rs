//! Manages the service with launchd on macOS.
//!
//! When installed by root, the service is a launch daemon. Otherwise, it is a launch agent, which
//! only runs while the user is logged in to the desktop.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::unistd::Uid;

use super::settings::{self, Settings};
use super::unix::{remove, run, write};
use super::{FLAG, Manager, NAME, POLL_INTERVAL};
use crate::exit::Failure;
use crate::os::config_dir;
use crate::output;

/// Timeout for launchd to forget a job. Until then it refuses another one of the same label.
const UNLOAD_TIMEOUT: Duration = Duration::from_secs(25);

pub(super) struct Launchd {
    folder: PathBuf,
    /// `/Library`, or that of the user.
    library: PathBuf,
    is_root: bool,
}

impl Launchd {
    pub(super) fn new(folder: PathBuf, is_root: bool) -> Result<Self, Failure> {
        let top = if is_root { "/".into() } else { config_dir::home().ok_or_else(config_dir::missing)? };
        Ok(Self { folder, library: top.join("Library"), is_root })
    }

    fn plist_file(&self) -> PathBuf {
        self.library
            .join(if self.is_root { "LaunchDaemons" } else { "LaunchAgents" })
            .join(format!("{NAME}.plist"))
    }

    fn settings_file(&self) -> PathBuf {
        self.library.join("Application Support/Meetpoint/up.json")
    }

    fn log_file(&self) -> PathBuf {
        self.library.join(format!("Logs/{NAME}.log"))
    }

    fn domain(&self) -> String {
        if self.is_root { "system".to_owned() } else { format!("gui/{}", Uid::effective()) }
    }

    fn job(&self) -> String {
        format!("{}/{NAME}", self.domain())
    }

    fn unload(&self) -> Result<(), Failure> {
        if !self.is_running() {
            return Ok(());
        }
        // This also reports an error while the job is still ending.
        let unloaded = launchctl(&["bootout", &self.job()]);
        let deadline = Instant::now() + UNLOAD_TIMEOUT;
        while self.is_running() {
            if Instant::now() > deadline {
                return unloaded.and(Err(Failure::failed(format!(
                    "timed out waiting for launchd to stop {}",
                    self.job()
                ))));
            }
            sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Manager for Launchd {
    fn is_running(&self) -> bool {
        launchctl(&["print", &self.job()]).is_ok()
    }

    fn install(&self, program: &Path, words: Vec<String>) -> Result<(), Failure> {
        if launchctl(&["print", &self.domain()]).is_err() {
            return Err(Failure::failed(
                "launchd cannot start a user agent because this user has no desktop session; run \
                 this command with sudo",
            ));
        }
        if !self.is_root {
            output::warn(
                "on macOS 15 and later, the service needs permission to access the local network; \
                 grant it in System Settings > Privacy & Security > Local Network",
            );
        }
        Settings { folder: self.folder.clone(), log: self.log_file(), words }.write(&self.settings_file())?;
        let (file, text) = (self.plist_file(), plist(program, &self.settings_file()));
        if self.is_running() && std::fs::read_to_string(&file).is_ok_and(|former| former == text) {
            // Restart with a single command, which launchd completes even if the restart cuts the user's SSH
            // session.
            return launchctl(&["kickstart", "-k", &self.job()]);
        }
        write(&file, &text)?;
        self.unload()?;
        launchctl(&["enable", &self.job()])?;
        launchctl(&["bootstrap", &self.domain(), &file.to_string_lossy()])?;
        if !self.is_root {
            output::warn(
                "the service runs only while you are logged in; install it with sudo to start it at boot",
            );
        }
        Ok(())
    }

    fn has_words(&self, words: &[String]) -> bool {
        settings::has_words(&self.settings_file(), words)
    }

    fn replace_words(&self, _former: &[String], new: Vec<String>) -> Result<(), Failure> {
        settings::replace_words(&self.settings_file(), new)
    }

    fn uninstall(&self) -> Result<bool, Failure> {
        let is_installed = self.plist_file().exists();
        remove(&self.plist_file())?;
        remove(&self.settings_file())?;
        self.unload().map(|()| is_installed)
    }

    fn log(&self) -> String {
        self.log_file().display().to_string()
    }
}

fn launchctl(words: &[&str]) -> Result<(), Failure> {
    run(Command::new("launchctl").args(words))
}

/// The job's definition (launchd.plist(5)). Without `ProcessType`, launchd throttles its processor time and its I/O.
fn plist(program: &Path, settings: &Path) -> String {
    let [program, settings] = [program, settings]
        .map(|path| path.to_string_lossy().replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"));
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<plist version="1.0">
<dict>
    <key>Label</key><string>{NAME}</string>
    <key>ProgramArguments</key><array><string>{program}</string><string>{FLAG}</string><string>{settings}</string></array>
    <key>RunAtLoad</key><true/>
    <key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>
    <key>ProcessType</key><string>Interactive</string>
</dict>
</plist>
"#
    )
}
