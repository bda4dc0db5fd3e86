//! `meetpoint up --install` with launchd, and without a service manager. A script stands in for `launchctl`.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::{fails, succeeds};
use meetpoint_test_support::poll::wait_until;
use nix::unistd::Uid;

use super::Site;
use crate::common::release_folder::release_key;

/// User and group id of the unprivileged user `nobody`. Root would install a daemon of this machine.
const NOBODY: u32 = 65_534;
/// A job is loaded while the file `loaded` exists. The test starts its process.
const LAUNCHCTL: &str = r#"echo "$1" >>calls
case $1/$2 in
    print/*/meetpoint-up) test -e loaded ;;
    print/*) test -e desktop ;;
    bootstrap/*) test ! -e loaded && touch loaded ;;
    bootout/*) (sleep 0.3; rm loaded) >/dev/null 2>&1 & exit 36 ;;
esac"#;
/// Prints the command of a job, as a parser that is not ours reads it.
const READ_PLIST: &str = "import plistlib, sys; job = plistlib.load(open(sys.argv[1], 'rb'))
assert job['RunAtLoad'] and job['KeepAlive'] == {'SuccessfulExit': False}
print(*job['ProgramArguments'], sep='\\n')";

impl Site {
    fn as_user(&self, args: &[&str]) -> Command {
        let mut command = self.command(self.program());
        if Uid::effective().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command.args(args);
        command
    }
}

#[test]
fn a_launchd_agent_runs_keeps_new_offers_restarts_for_an_upgrade_and_is_removed() {
    let site = Site::new();
    site.log_in();
    site.stub("launchctl", LAUNCHCTL);
    if Uid::effective().is_root() {
        succeeds(Command::new("chown").args(["-R", "65534:65534"]).arg(site.folder.path()));
    }
    let install = ["up", "--install", "--offer", "ssh=22"];
    fails(&mut site.as_user(&install), "with sudo");
    fs::write(site.path("desktop"), "").expect("a file");

    let mut installing = Process::spawn("install", &mut site.as_user(&install)).expect("it starts");
    wait_until(|| site.path("loaded").exists(), || installing.output().to_string());
    let plist = site.path("home/Library/LaunchAgents/meetpoint-up.plist");
    let words = succeeds(Command::new("python3").args(["-c", READ_PLIST]).arg(&plist));
    let words: Vec<&str> = words.lines().collect();
    assert_eq!(site.program().to_str(), Some(words[0]));
    let start = || Process::spawn("service", &mut site.as_user(&words[1..])).expect("it starts");
    let mut service = start();
    assert!(installing.wait(STEP_TIMEOUT).expect("it ends").success());
    installing.expect_log("Local Network", STEP_TIMEOUT).expect("a note on the consent");
    let changed = succeeds(&mut site.as_user(&["offer", "web=8080"]));
    assert!(changed.contains("web") && !changed.contains("until"), "{changed}");

    site.publish("9.0.0");
    let said = succeeds(&mut site.as_user(&["upgrade", "--release-key", &release_key()]));
    assert!(said.contains("restarting the service"), "{said}");
    assert_eq!(service.wait(STEP_TIMEOUT).expect("it ends").code(), Some(75));
    let log = fs::read_to_string(site.path("home/Library/Logs/meetpoint-up.log")).expect("a log");
    assert!(log.contains("with the new binary"), "{log}");
    let mut service = start();
    let offers = service
        .expect_line("its offers", STEP_TIMEOUT, |line| line.contains(" offers ").then(|| line.to_owned()));
    let offers = offers.unwrap_or_else(|error| panic!("{error}"));
    assert!(offers.contains("ssh") && offers.contains("web"), "{offers}");

    assert!(succeeds(&mut site.as_user(&["up", "--uninstall"])).contains("stopped and removed"));
    assert!(!plist.exists() && !site.path("loaded").exists());
    assert!(succeeds(&mut site.as_user(&["up", "--uninstall"])).contains("no service"));
}

#[test]
fn a_machine_without_a_service_manager_is_told_what_to_run() {
    let site = Site::new();
    site.log_in();
    fails(
        site.command(site.program()).env("PATH", "/nonexistent").args(["up", "--install"]),
        "up --keep-trying",
    );
}
