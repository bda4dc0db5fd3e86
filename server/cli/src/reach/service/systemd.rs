//! `meetpoint up --install`: a systemd service that runs the same command from now on, also after a reboot.
//!
//! Root gets a system service, other users a user service.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf, absolute};
use std::process::Command;
use std::time::Duration;

use nix::unistd::Uid;
use tokio::time::{sleep, timeout};

use super::local::Client;
use crate::args::UpArgs;
use crate::exit::Failure;
use crate::home;
use crate::join;
use crate::output;

const SERVICE: &str = "meetpoint-up";
/// Timeout for the service to join the cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Time between two checks whether the service has joined.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The unit file, and the folder with the user's settings.
fn places() -> Result<(PathBuf, PathBuf), Failure> {
    let config = home::folder().and_then(|folder| Some(folder.parent()?.to_owned()));
    let config = config.ok_or_else(home::missing)?;
    let units =
        if Uid::effective().is_root() { "/etc/systemd/system".into() } else { config.join("systemd/user") };
    Ok((units.join(format!("{SERVICE}.service")), config))
}

/// Calls the service manager: that of the system for root, else the user's.
fn systemctl(words: &[&str]) -> Result<(), Failure> {
    let is_root = Uid::effective().is_root();
    run(&[if is_root { &["systemctl"][..] } else { &["systemctl", "--user"] }, words].concat())
}

/// The runtime directory of the user's service manager. `su` and `sudo -u` leave the variable unset, or set to that of another user.
fn runtime_dir() -> Option<PathBuf> {
    let own = Uid::effective();
    let is_own = |folder: &PathBuf| folder.metadata().is_ok_and(|folder| folder.uid() == own.as_raw());
    let given = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    given.into_iter().chain([format!("/run/user/{own}").into()]).find(is_own)
}

/// Writes the unit file, and starts the service.
pub(super) async fn install(args: &UpArgs, summary: &str) -> Result<(), Failure> {
    if args.join.right.join_token.is_some() {
        return Err(Failure::usage(
            "--install: a unit file is no place for a join token: remember it by `meetpoint login URL`, and leave it out here",
        ));
    }
    // A service that knows no server would be restarted forever.
    let login = join::known(&args.join)?;
    let name = args.name();
    if Client::id_of(&login, name).await.is_some() && systemctl(&["is-active", SERVICE]).is_err() {
        return Err(Failure::usage(format!(
            "`meetpoint up` runs on this machine as {name} already: end it first"
        )));
    }
    let (file, config) = places()?;
    let is_root = Uid::effective().is_root();
    let unit = unit(&program()?, &words(args)?, &config, is_root);
    let written = file.parent().map_or(Ok(()), home::create).and_then(|()| std::fs::write(&file, unit));
    written.map_err(|error| Failure::failed(home::unusable(&file, &error)))?;

    // First, because this starts the service manager of a user who is not logged in.
    if !is_root && let Err(failure) = run(&["loginctl", "enable-linger"]) {
        output::complain(format_args!(
            "the service runs only while you are logged in: {}",
            failure.message()
        ));
    }
    for words in [&["daemon-reload"][..], &["enable", SERVICE], &["restart", SERVICE]] {
        systemctl(words)?;
    }
    let joined = async {
        while Client::id_of(&login, name).await.is_none() {
            sleep(POLL_INTERVAL).await;
        }
    };
    let systemctl = if is_root { "systemctl" } else { "systemctl --user" };
    if timeout(JOIN_TIMEOUT, joined).await.is_err() {
        output::complain(format_args!(
            "the service runs, but has not joined the cluster yet: `{systemctl} status {SERVICE}` says why"
        ));
    }
    output::print(format_args!(
        "{summary}, also after a restart of this machine: see {systemctl} status {SERVICE}"
    ))
}

/// The path of this program as the user's shell finds it. Links are not resolved, because their target may be gone after an upgrade.
pub(super) fn program() -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(Failure::failed)?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let named = std::env::split_paths(&path).filter(|folder| folder.is_absolute());
    let mut named = named.filter_map(|folder| Some(folder.join(own.file_name()?)));
    Ok(named.find(|file| file.canonicalize().is_ok_and(|file| file == own)).unwrap_or(own))
}

/// Makes the service use these flags from its next start on. `false` if the process with the former flags is not the service.
pub(super) fn update(former: &UpArgs, args: &UpArgs) -> Result<bool, Failure> {
    let (file, _) = places()?;
    let Ok(unit) = std::fs::read_to_string(&file) else { return Ok(false) };
    let [former, new] = [words(former)?, words(args)?].map(|words| format!(" {}\n", line(&words)));
    if !args.keep_trying || !unit.contains(&former) {
        return Ok(false);
    }
    let written = std::fs::write(&file, unit.replace(&former, &new));
    written.map_err(|error| Failure::failed(home::unusable(&file, &error)))?;
    systemctl(&["daemon-reload"]).map(|()| true)
}

fn run(words: &[&str]) -> Result<(), Failure> {
    let failed = |why: &dyn std::fmt::Display| Failure::failed(format!("{}: {why}", words.join(" ")));
    let mut command = Command::new(words[0]);
    match runtime_dir() {
        Some(folder) => {
            let bus = format!("unix:path={}/bus", folder.display());
            command.env("XDG_RUNTIME_DIR", folder).env("DBUS_SESSION_BUS_ADDRESS", bus);
        }
        None => {
            command.env_remove("XDG_RUNTIME_DIR");
        }
    }
    let output = command.args(&words[1..]).output().map_err(|error| failed(&error))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(failed(&String::from_utf8_lossy(&output.stderr).trim()))
    }
}

/// Reconstructs the command's flags, whether they came from the command line or from the environment.
fn words(args: &UpArgs) -> Result<Vec<String>, Failure> {
    let path = |path: &Path| absolute(path).map(|path| path.display().to_string()).map_err(Failure::failed);
    let right = &args.join.right;
    let mut words = vec!["up".to_owned(), format!("--name={}", args.name())];
    let mut add = |flag: &str, values: &mut dyn Iterator<Item = String>| {
        words.extend(values.map(|value| format!("--{flag}={value}")));
    };
    add("rendezvous", &mut args.join.rendezvous.iter().cloned());
    add("cluster", &mut right.cluster.iter().cloned());
    // The service has another working directory, which lacks the default file.
    let token_file = Some(&*right.join_token_file).filter(|file| file.is_absolute() || file.exists());
    add("join-token-file", &mut token_file.map(path).transpose()?.into_iter());
    add("fingerprint", &mut right.fingerprints.iter().map(ToString::to_string));
    // In the order of their names, as `meetpoint up` keeps them.
    let mut offers: Vec<String> = args.offers.iter().map(ToString::to_string).collect();
    offers.sort_unstable();
    let mut allowed: Vec<String> = args.allowed.iter().map(ToString::to_string).collect();
    allowed.sort_unstable();
    allowed.dedup();
    add("offer", &mut offers.into_iter());
    add("tag", &mut args.tags.iter().cloned());
    add("allow", &mut allowed.into_iter());
    add("accept-from", &mut args.accepted.iter().cloned());
    add("key", &mut args.key.as_deref().map(path).transpose()?.into_iter());
    add("inbox", &mut args.inbox.as_deref().map(path).transpose()?.into_iter());
    // systemd would start a refused machine again every few seconds, for years.
    let switches =
        [("--insecure-http", right.insecure_http), ("--force", args.force), ("--keep-trying", true)];
    words.extend(switches.iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| (*flag).to_owned()));
    Ok(words)
}

fn unit(program: &Path, words: &[String], config: &Path, is_root: bool) -> String {
    let network = if is_root { "Wants=network-online.target\nAfter=network-online.target\n" } else { "" };
    let target = if is_root { "multi-user.target" } else { "default.target" };
    let program = program.display().to_string();
    let command = format!("{} {}", line(&[program]), line(words));
    let config = quoted(&format!("XDG_CONFIG_HOME={}", config.display()));
    format!(
        "# Written by `meetpoint up --install`, which replaces this file.\n\
         [Unit]\nDescription=What this machine offers to its Meetpoint cluster\n{network}StartLimitIntervalSec=0\n\n\
         [Service]\nExecStart={command}\nEnvironment={config}\nRestart=on-failure\nRestartSec=2\n\
         # This configuration can never work.\nRestartPreventExitStatus=2\n\n\
         [Install]\nWantedBy={target}\n"
    )
}

/// Words of a command in a unit file (systemd.service(5)).
fn line(words: &[String]) -> String {
    words.iter().map(|word| quoted(word).replace('$', "$$")).collect::<Vec<_>>().join(" ")
}

/// One word of a unit file (systemd.syntax(7)).
fn quoted(word: &str) -> String {
    format!("\"{}\"", word.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_quoted_for_systemd() {
        let unit = unit(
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
