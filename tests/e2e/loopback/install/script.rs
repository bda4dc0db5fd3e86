//! The lines of `meetpoint invite`, and the scripts that they run.

use std::fs;
use std::process::Command;
use std::time::Duration;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint, send_signal};
use meetpoint_test_support::command::{fails, started, succeeds, write_script};
use meetpoint_test_support::lab::{is_installed, skip};
use meetpoint_test_support::poll::wait_until;
use nix::sys::signal::Signal;

use super::Site;
use crate::common::release_folder::{self, own_system, stand_in};

impl Site {
    /// Runs the script without an invitation.
    fn script(&self) -> Command {
        self.shell(&format!("curl -fsSk {}/install | sh", self.server.url()))
    }

    fn version(&self) -> String {
        succeeds(self.command(self.program()).arg("--version"))
    }
}

#[test]
fn the_line_installs_the_servers_own_program_and_logs_in_also_while_it_runs() {
    let site = Site::new();
    let (mut invite, line) = site.invite("sh", &[]);
    let said = succeeds(&mut site.shell(&format!("{line} --name attic")));
    assert!(
        said.contains("logged in to cluster default as attic") && said.contains("export PATH="),
        "{said}"
    );
    assert!(invite.wait(STEP_TIMEOUT).expect("it ends").success());
    succeeds(Command::new("cmp").arg(meetpoint()).arg(site.program()));

    let _up = started(site.command(site.program()).arg("up"), "attic offers");
    site.publish("9.0.0");
    succeeds(&mut site.script());
    assert_eq!((site.version().trim(), site.installed()), ("meetpoint 9.0.0", vec!["meetpoint".to_owned()]));
}

#[test]
fn the_line_is_the_only_output_and_can_be_run_again() {
    let site = Site::new();
    site.publish("9.0.0");
    let file = site.path("home/.config/meetpoint/login.json");
    let lines = [(); 2].map(|()| {
        let (mut invite, line) = site.invite("sh", &[]);
        succeeds(&mut site.shell(&line));
        assert!(invite.wait(STEP_TIMEOUT).expect("it ends").success());
        invite.expect_log("joined cluster", STEP_TIMEOUT).expect("a report on standard error");
        assert_eq!(invite.output().stdout, [line.as_str()]);
        line
    });
    let login = fs::read(&file).expect("a login");
    for line in &lines {
        succeeds(&mut site.shell(line));
        assert_eq!(fs::read(&file).expect("a login"), login);
    }
    fails(&mut site.shell(&format!("{} --name another", lines[1])), "invitation");
}

#[test]
fn a_busy_server_hashes_a_program_once_and_answers_when_that_is_done() {
    /// Longer than the server gives an ordinary request.
    const STALL: Duration = Duration::from_secs(16);
    let site = Site::new();
    let pid = site.server.process.id();
    let program = site.publish("9.0.0");
    // The server reads this sparse file until the test shortens it.
    let file = fs::File::create(&program).expect("a file");
    file.set_len(1 << 40).expect("a sparse file");
    let readers = || {
        let open = fs::read_dir(format!("/proc/{pid}/fd")).expect("the server runs").flatten();
        open.filter(|fd| fs::read_link(fd.path()).is_ok_and(|path| path == program)).count()
    };
    let round_trip = || assert_eq!(site.server.operate_here("GET", "/v1/status", "").0, 200);
    let request = || {
        let url = format!("{}/install", site.server.url());
        let curl = Process::spawn("curl", site.command("curl").args(["-fsSkv", "-o", "script", &url]))
            .expect("it starts");
        curl.expect_log("> GET", STEP_TIMEOUT).expect("a request");
        round_trip();
        curl
    };
    let abandoned = request();
    wait_until(|| readers() == 1, || "the server does not read the program".to_owned());
    drop(abandoned);
    let mut waiting = request();

    send_signal(pid, Signal::SIGSTOP);
    std::thread::sleep(STALL);
    send_signal(pid, Signal::SIGCONT);
    round_trip();
    let concurrent_reads = readers();
    file.set_len(1).expect("a shorter file");
    assert!(waiting.wait(STEP_TIMEOUT).expect("it ends").success(), "{}", waiting.output());
    assert_eq!(concurrent_reads, 1);
}

#[test]
fn the_line_runs_nothing_of_a_server_with_another_key() {
    let (site, other) = (Site::new(), Site::new());
    other.publish("9.0.0");
    let (_invite, line) = site.invite("sh", &[]);
    let said = succeeds(&mut site.shell(&line.replace(&site.server.url(), &other.server.url())));
    assert!(said.contains("pinned public key"), "{said}");
    assert!(site.installed().is_empty());
}

#[test]
fn a_script_that_is_cut_off_does_nothing() {
    let site = Site::new();
    site.publish("9.0.0");
    let script = succeeds(&mut site.shell(&format!("curl -fsSk {}/install", site.server.url())));
    let lines: Vec<&str> = script.lines().collect();
    for count in (1..lines.len()).rev().step_by(7) {
        site.shell(&lines[..count].join("\n")).output().expect("it runs");
        assert!(!site.path("my programs").exists(), "after {count} lines");
    }
}

#[test]
fn a_failed_installation_leaves_the_former_program() {
    let site = Site::new();
    site.publish("1.0.0");
    succeeds(&mut site.script());
    let check = |words| {
        fails(&mut site.script(), words);
        assert_eq!((site.version().trim(), site.installed().len()), ("meetpoint 1.0.0", 1), "{words}");
    };
    release_folder::write(&site.path("programs"), "2.0.0", &own_system(), b"\x7fELF for another processor\0");
    check("failed to run the downloaded binary");
    site.publish("2.0.0");
    let curl = |download: &str| {
        site.stub(
            "curl",
            &format!("case $* in */programs/*) {download} ;; *) exec /usr/bin/curl \"$@\" ;; esac"),
        );
    };
    curl("echo the page of a proxy");
    check("the download is corrupt");
    site.stub("sleep", "");
    curl("echo half; exit 18");
    check("nothing was installed");
    curl("[ -e tried ] && exec /usr/bin/curl \"$@\"; touch tried; echo half; exit 28");
    succeeds(&mut site.script());
    assert_eq!(site.version().trim(), "meetpoint 2.0.0", "a second attempt begins anew");
}

#[test]
fn each_machine_gets_the_program_of_its_kernel() {
    let site = Site::new();
    for (system, version) in
        [("linux-aarch64", "1.0.0"), ("macos-aarch64", "2.0.0"), ("macos-x86_64", "3.0.0")]
    {
        release_folder::write(&site.path("programs"), version, system, &stand_in(version));
    }
    let pretend = |kernel: &str, processor: &str, sysctl: &str| {
        site.stub("uname", &format!("if [ $1 = -s ]; then echo {kernel}; else echo {processor}; fi"));
        site.stub("sysctl", sysctl);
    };
    for (kernel, processor, sysctl, version) in [
        ("Linux", "armv8l", "exit 1", "1.0.0"),
        ("Darwin", "arm64", "echo 1", "2.0.0"),
        ("Darwin", "x86_64", "exit 1", "3.0.0"),
        // Rosetta.
        ("Darwin", "x86_64", "echo 1", "2.0.0"),
    ] {
        pretend(kernel, processor, sysctl);
        succeeds(&mut site.script());
        assert_eq!(site.version().trim(), format!("meetpoint {version}"), "{kernel} {processor}");
    }
    pretend("Linux", "armv7l", "exit 1");
    fails(&mut site.script(), "no binary for linux-armv7l; available platforms: linux-aarch64");
    pretend("MINGW64_NT-10.0", "x86_64", "exit 1");
    fails(&mut site.script(), "PowerShell");
}

#[test]
fn only_programs_are_handed_out_and_none_if_that_is_off() {
    let site = Site::new();
    let file = site.publish("9.0.0").file_name().expect("a name").display().to_string();
    fs::write(site.path("programs/notes"), "private").expect("a file");
    let status = |server: &Server, path: &str, header: &str| {
        let mut curl = Command::new("curl");
        succeeds(curl.args([
            "-sk",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
            "-H",
            header,
            &format!("{}{path}", server.url()),
        ]))
    };
    for (name, expected) in
        [(&*file, "200"), ("release.json", "200"), ("notes", "404"), ("..%2Fdata%2Fadmin-token", "404")]
    {
        assert_eq!(status(&site.server, &format!("/programs/{name}"), "Accept: */*"), expected, "{name}");
    }
    assert_eq!(status(&site.server, "/install", "Host: a'b"), "400");

    let closed = Server::on_loopback(&site.path("closed"), &["--programs", "off"]);
    assert_eq!(status(&closed, &format!("/programs/meetpoint-{}", own_system()), "Accept: */*"), "404");
    fails(
        &mut site.shell(&format!("curl -fsSk {}/install | sh", closed.url())),
        "has no binaries to download",
    );
}

/// PowerShell runs here without Windows: a script stands in for the program, and there is no registry for the search path.
#[test]
fn the_line_for_powershell_installs_and_logs_in() {
    if !is_installed("pwsh") {
        return skip("the_line_for_powershell_installs_and_logs_in", "needs pwsh");
    }
    let site = Site::new();
    site.stub("curl.exe", "exec curl \"$@\"");
    let powershell = |line: &str| {
        // Unix runs only files with a mode for it, which the script does not set. A file that is overwritten keeps its mode.
        write_script(&site.path("my programs/meetpoint.new.exe"), "");
        let mut shell = site.command("pwsh");
        shell.env(
            "PATH",
            format!("{}:{}", site.path("stubs").display(), std::env::var("PATH").unwrap_or_default()),
        );
        shell
            .env("DOTNET_SYSTEM_GLOBALIZATION_INVARIANT", "1")
            .env("POWERSHELL_TELEMETRY_OPTOUT", "1")
            .env("POWERSHELL_UPDATECHECK", "Off");
        succeeds(shell.args([
            "-NoProfile",
            "-Command",
            &format!("try {{ {line} }} catch {{ \"$_\" }}; 'the window stays open'"),
        ]))
    };
    let (mut invite, line) = site.invite("powershell", &[]);
    let said = powershell(&line);
    assert!(said.contains("no binary for windows-x86_64") && said.contains("stays open"), "{said}");

    release_folder::write(&site.path("programs"), "9.0.0", "windows-x86_64", &stand_in("9.0.0"));
    let said = powershell(&format!("{line} --name Office"));
    assert!(
        said.contains("installed meetpoint 9.0.0") && said.contains("logged in to cluster default as Office"),
        "{said}"
    );
    assert!(invite.wait(STEP_TIMEOUT).expect("it ends").success());
    assert_eq!(site.installed(), ["meetpoint.exe"]);

    // The function writes an error, as PowerShell 5.1 does in a remote session for each line on standard error.
    let said = powershell(&format!("function curl.exe {{ Write-Error 'a warning'; curl @args }}; {line}"));
    assert!(said.contains("keeping the existing login"), "{said}");
    let said = powershell(&format!("{line} --name Other"));
    assert!(said.contains("installed, but login failed"), "{said}");

    release_folder::write(
        &site.path("programs"),
        "9.0.1",
        "windows-x86_64",
        b"#!/bin/sh\nprintf '<%s>' \"$@\"\n",
    );
    let said = powershell(&format!("{line} --name Office --offer rdp=3389,web=80"));
    assert!(said.contains("<up><--install><--name=Office><--offer><rdp=3389,web=80>"), "{said}");
}
