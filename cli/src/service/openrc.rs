//! Manages the service with OpenRC, which is used by Alpine Linux and other distributions.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use meetpoint_server::shell;

use super::settings::{self, Settings};
use super::unix::{remove, run, write};
use super::{DESCRIPTION, FLAG, Manager, NAME};
use crate::exit::Failure;

const SCRIPT: &str = "/etc/init.d/meetpoint-up";
const SETTINGS: &str = "/etc/meetpoint/up.json";
const LOG: &str = "/var/log/meetpoint-up.log";

pub(super) struct OpenRc {
    folder: PathBuf,
}

impl OpenRc {
    pub(super) fn new(folder: PathBuf, is_root: bool) -> Result<Self, Failure> {
        if is_root {
            Ok(Self { folder })
        } else {
            Err(Failure::failed(
                "managing OpenRC services requires root privileges; run this command as root",
            ))
        }
    }
}

impl Manager for OpenRc {
    fn is_running(&self) -> bool {
        rc_service("status").is_ok()
    }

    fn install(&self, program: &Path, words: Vec<String>) -> Result<(), Failure> {
        Settings { folder: self.folder.clone(), log: LOG.into(), words }.write(SETTINGS.as_ref())?;
        write(SCRIPT.as_ref(), &script(program))?;
        fs::set_permissions(SCRIPT, Permissions::from_mode(0o755))
            .map_err(|error| Failure::failed(format!("failed to make {SCRIPT} executable: {error}")))?;
        run(Command::new("rc-update").args(["add", NAME, "default"]))?;
        rc_service("restart")
    }

    fn has_words(&self, words: &[String]) -> bool {
        settings::has_words(SETTINGS.as_ref(), words)
    }

    fn replace_words(&self, _former: &[String], new: Vec<String>) -> Result<(), Failure> {
        settings::replace_words(SETTINGS.as_ref(), new)
    }

    fn uninstall(&self) -> Result<bool, Failure> {
        if !Path::new(SCRIPT).exists() {
            return Ok(false);
        }
        // This fails if the service was taken out of its runlevel by hand.
        let _ = run(Command::new("rc-update").args(["del", NAME, "default"]));
        rc_service("stop")?;
        remove(SCRIPT.as_ref())?;
        remove(SETTINGS.as_ref()).map(|()| true)
    }

    fn log(&self) -> String {
        LOG.to_owned()
    }
}

fn rc_service(verb: &str) -> Result<(), Failure> {
    run(Command::new("rc-service").args([NAME, verb]))
}

/// The service's script (openrc-run(8)). OpenRC evaluates `command` once more, so it is quoted twice.
fn script(program: &Path) -> String {
    let program = shell::word(&shell::word(&program.to_string_lossy()));
    format!(
        "#!/sbin/openrc-run\n# Written by `meetpoint up --install`, which replaces this file.\n\
         description=\"{DESCRIPTION}\"\nsupervisor=supervise-daemon\ncommand={program}\ncommand_args=\"{FLAG} {SETTINGS}\"\n\
         respawn_delay=2\nrespawn_max=0\n\ndepend() {{\n    after net\n}}\n"
    )
}
