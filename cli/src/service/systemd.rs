//! Manages the service with systemd, using a system unit for root and a user unit for other users.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use meetpoint_io::file::folder_of;
use nix::unistd::Uid;

use super::unix::{remove, run, write};
use super::{DESCRIPTION, Manager, NAME};
use crate::exit::Failure;
use crate::output;

/// The identity of a service.
pub(super) struct Unit {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    /// The subcommand that installs it.
    pub(super) command: &'static str,
}

/// The service of `meetpoint up`.
pub(super) const UP: Unit = Unit { name: NAME, description: DESCRIPTION, command: "up" };

pub(super) struct Systemd {
    pub(super) unit: Unit,
    /// The user's configuration folder.
    pub(super) folder: PathBuf,
    pub(super) is_root: bool,
}

impl Systemd {
    fn unit_file(&self) -> PathBuf {
        let units = if self.is_root {
            "/etc/systemd/system".into()
        } else {
            folder_of(&self.folder).join("systemd/user")
        };
        units.join(format!("{}.service", self.unit.name))
    }

    fn systemctl(&self, words: &[&str]) -> Result<(), Failure> {
        run(in_session("systemctl").args((!self.is_root).then_some("--user")).args(words))
    }
}

impl Manager for Systemd {
    fn is_running(&self) -> bool {
        self.systemctl(&["is-active", self.unit.name]).is_ok()
    }

    fn install(&self, program: &Path, words: Vec<String>) -> Result<(), Failure> {
        write(&self.unit_file(), &unit(&self.unit, program, &words, folder_of(&self.folder), self.is_root))?;
        // Enable lingering first, because that starts the service manager of a user who is not logged in.
        if !self.is_root
            && let Err(failure) = run(in_session("loginctl").arg("enable-linger"))
        {
            output::warn(format_args!(
                "failed to enable lingering, so the service runs only while you are logged in: {}",
                failure.message()
            ));
        }
        [&["daemon-reload"][..], &["enable", self.unit.name], &["restart", self.unit.name]]
            .into_iter()
            .try_for_each(|words| self.systemctl(words))
    }

    fn has_words(&self, words: &[String]) -> bool {
        std::fs::read_to_string(self.unit_file())
            .is_ok_and(|unit| unit.contains(&format!(" {}\n", line(words))))
    }

    fn replace_words(&self, former: &[String], new: Vec<String>) -> Result<(), Failure> {
        let unit = std::fs::read_to_string(self.unit_file()).map_err(Failure::failed)?;
        let [former, new] = [former, &new].map(|words| format!(" {}\n", line(words)));
        write(&self.unit_file(), &unit.replace(&former, &new))?;
        self.systemctl(&["daemon-reload"])
    }

    fn uninstall(&self) -> Result<bool, Failure> {
        if !self.unit_file().exists() {
            return Ok(false);
        }
        self.systemctl(&["disable", "--now", self.unit.name])?;
        remove(&self.unit_file())?;
        self.systemctl(&["daemon-reload"]).map(|()| true)
    }

    fn log(&self) -> String {
        format!("systemctl{} status {}", if self.is_root { "" } else { " --user" }, self.unit.name)
    }
}

/// A command that finds the user's service manager.
fn in_session(program: &str) -> Command {
    let mut command = Command::new(program);
    match runtime_dir() {
        Some(folder) => {
            let bus = format!("unix:path={}/bus", folder.display());
            command.env("XDG_RUNTIME_DIR", folder).env("DBUS_SESSION_BUS_ADDRESS", bus)
        }
        None => command.env_remove("XDG_RUNTIME_DIR"),
    };
    command
}

/// The runtime directory of the user's service manager. `su` and `sudo -u` leave the variable unset, or set to that of another user.
fn runtime_dir() -> Option<PathBuf> {
    let own = Uid::effective();
    let is_own = |folder: &PathBuf| folder.metadata().is_ok_and(|folder| folder.uid() == own.as_raw());
    let given = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    given.into_iter().chain([format!("/run/user/{own}").into()]).find(is_own)
}

fn unit(unit: &Unit, program: &Path, words: &[String], config: &Path, is_root: bool) -> String {
    let Unit { description, command: installer, .. } = unit;
    let network = if is_root { "Wants=network-online.target\nAfter=network-online.target\n" } else { "" };
    let target = if is_root { "multi-user.target" } else { "default.target" };
    let command = format!("{} {}", executable(&program.to_string_lossy()), line(words));
    let config = quoted(&format!("XDG_CONFIG_HOME={}", config.display()));
    format!(
        "# Written by `meetpoint {installer} --install`, which replaces this file.\n\
         [Unit]\nDescription={description}\n{network}StartLimitIntervalSec=0\n\n\
         [Service]\nExecStart={command}\nEnvironment={config}\nRestart=on-failure\nRestartSec=2\n\
         # Exit code 2 means invalid configuration, which a restart cannot fix.\n\
         RestartPreventExitStatus=2\n\n\
         [Install]\nWantedBy={target}\n"
    )
}

/// The start of a command in a unit file. systemd expands no variable in a program's path, and refuses some characters there: a shell
/// starts such a program.
fn executable(path: &str) -> String {
    if path.contains(|c: char| c.is_ascii_control() || "\"'\\*?[$".contains(c)) {
        line(&["/bin/sh", "-c", r#"exec "$0" "$@""#, path].map(str::to_owned))
    } else {
        quoted(path)
    }
}

/// Words of a command in a unit file (systemd.service(5)).
fn line(words: &[String]) -> String {
    words.iter().map(|word| quoted(word).replace('$', "$$")).collect::<Vec<_>>().join(" ")
}

/// One word of a unit file (systemd.syntax(7)).
fn quoted(word: &str) -> String {
    let word = word.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%");
    format!("\"{}\"", word.replace('\n', r"\n").replace('\r', r"\r"))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use meetpoint_test_support::lab::{is_installed, skip};

    use super::*;

    #[test]
    fn systemd_accepts_any_folder_name() {
        if !is_installed("systemd-analyze") {
            return skip("systemd_accepts_any_folder_name", "needs systemd-analyze");
        }
        let top = tempfile::tempdir().unwrap();
        let mut verify = Command::new("systemd-analyze");
        verify.arg("verify");
        for (index, name) in ["é 100%", "o'brien", "a$b", "a\"b\\c", "two\nlines"].iter().enumerate() {
            let folder = top.path().join(name);
            let program = folder.join("meetpoint");
            std::fs::create_dir(&folder).unwrap();
            std::os::unix::fs::symlink("/bin/true", &program).unwrap();
            let file = top.path().join(format!("up{index}.service"));
            std::fs::write(&file, unit(&UP, &program, &[format!("--inbox={name}")], &folder, false)).unwrap();
            verify.arg(file);
        }
        let output = verify.output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    }

    #[test]
    fn arguments_are_quoted_for_systemd() {
        let unit = unit(
            &UP,
            Path::new("/opt/my apps/meetpoint"),
            &[r#"--inbox=/home/a "b"\c/100%$"#.to_owned()],
            Path::new("/home/a%"),
            false,
        );
        assert!(
            unit.contains(
                "ExecStart=\"/opt/my apps/meetpoint\" \"--inbox=/home/a \\\"b\\\"\\\\c/100%%$$\"\n"
            ),
            "{unit}"
        );
        assert!(unit.contains("Environment=\"XDG_CONFIG_HOME=/home/a%%\"\n"), "{unit}");
    }
}
