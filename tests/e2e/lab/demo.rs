//! Runs the demo as an ordinary user, with and without its prerequisites.
//!
//! The tests need root to switch users, and to hide prerequisites in a private mount namespace.

use std::fs::{self, Permissions};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint, request, send_signal};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::lab::{lab_or_skip, skip};
use nix::sys::signal::Signal;

/// Runs a command as `nobody`, whose search path does not include `/usr/sbin`.
const AS_NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups env PATH=/run/bin:/usr/bin:/bin";

/// Makes the binary accessible to `nobody`. Its new location also checks that the directories in
/// `/run` stay visible to the demo.
const INSTALL: &str = r#"umask 022; exec 3<"$0"; cd /
mount -t tmpfs -o mode=755 tmpfs /run; mkdir /run/bin; touch /run/bin/meetpoint
mount --no-canonicalize --bind /proc/self/fd/3 /run/bin/meetpoint"#;

const ONCE: &str = "meetpoint demo --once";
const HOLE_PUNCHED: &str = "introduced to bob at 20.0.0.11:";
const SIMULATED_PUNCH: &str = "carol   introduced to bob at 20.0.10.1:";

/// Returns a command that runs `setup` as root and then `line` as `nobody`.
fn as_nobody(setup: &str, line: &str) -> Command {
    let script = format!("{INSTALL}\n{setup}\nexec {AS_NOBODY} {line}");
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-ec", &script]).arg(meetpoint()).env_remove("TMPDIR");
    command
}

fn is_supported(test: &str) -> bool {
    if lab_or_skip(test).is_none() {
        return false;
    }

    let printed = succeeds(&mut as_nobody("", "sh -c 'unshare -rmn ip link set lo up || true'"));
    if !printed.is_empty() {
        skip(test, &format!("user namespaces are unavailable: {}", printed.trim()));
    }
    printed.is_empty()
}

/// Returns a shell command that makes a tool unusable.
fn hide(tool: &str) -> String {
    format!(
        "for dir in /usr/local/sbin /usr/sbin /sbin /usr/bin /bin; do \
             [ ! -f $dir/{tool} ] || mount --bind /dev/null $dir/{tool}; done"
    )
}

fn value_after(demo: &mut Process, label: &str) -> String {
    let value =
        demo.expect_line(label, STEP_TIMEOUT, |line| Some(line.strip_prefix(label)?.trim().to_owned()));
    value.unwrap_or_else(|error| panic!("{error}"))
}

/// Counts the processes whose environment contains this directory.
fn processes_using(directory: &Path) -> usize {
    let directory = directory.to_str().expect("a UTF-8 path");
    let processes = fs::read_dir("/proc").expect("the process list").flatten();
    processes
        .filter_map(|process| fs::read(process.path().join("environ")).ok())
        .filter(|environment| String::from_utf8_lossy(environment).contains(directory))
        .count()
}

#[test]
fn an_ordinary_user_sees_hole_punching() {
    if !is_supported("an_ordinary_user_sees_hole_punching") {
        return;
    }

    let printed = succeeds(&mut as_nobody("", ONCE));
    assert!(printed.contains(HOLE_PUNCHED), "{printed}");
}

#[test]
fn the_server_is_reachable_until_the_demo_is_interrupted() {
    if !is_supported("the_server_is_reachable_until_the_demo_is_interrupted") {
        return;
    }

    let scratch = tempfile::tempdir_in("/tmp").expect("a directory");
    fs::set_permissions(scratch.path(), Permissions::from_mode(0o1777)).expect("new permissions");
    let mut demo = started(as_nobody("", "meetpoint demo").env("TMPDIR", scratch.path()), HOLE_PUNCHED);
    let url = value_after(&mut demo, "Dashboard:");
    let token = fs::read_to_string(value_after(&mut demo, "Admin token file:")).expect("the token");

    let (address, dashboard) = url.trim_start_matches("http://").split_once('/').expect("a URL");
    let statuses = [dashboard, "v1/clusters/default/seeds/main"].map(|path| {
        let stream = TcpStream::connect(address).ok()?;
        Some(request(stream, token.trim(), "GET", &format!("/{path}"), "").ok()?.0)
    });
    let processes = processes_using(scratch.path());

    send_signal(demo.id(), Signal::SIGINT);
    assert!(demo.wait(STEP_TIMEOUT).expect("the demo exits").success(), "{}", demo.output());
    assert_eq!(statuses, [Some(200); 2]);
    assert_eq!(processes, 5, "expected the demo, the server and three nodes");
    assert_eq!(processes_using(scratch.path()), 0);
    assert_eq!(fs::read_dir(scratch.path()).expect("the directory").count(), 0);
}

#[test]
fn without_a_prerequisite_all_steps_run_on_a_simulated_network() {
    if !is_supported("without_a_prerequisite_all_steps_run_on_a_simulated_network") {
        return;
    }

    let failing_nft = "printf '#!/bin/sh\\nexit 1' >/run/bin/nft; chmod +x /run/bin/nft";
    // Each user namespace has its own limits, so this does not affect the machine.
    let limited = format!(
        "unshare --map-current-user --keep-caps sh -ec \
         'echo 0 >/proc/sys/user/max_user_namespaces; exec {ONCE}'"
    );

    for (mut command, expected) in [
        (as_nobody(&hide("ip"), ONCE), "apt-get install iproute2"),
        (as_nobody(&hide("nft"), ONCE), "apt-get install nftables"),
        (as_nobody(failing_nft, ONCE), "/run/bin/nft"),
        (as_nobody("", &limited), "user namespace"),
        (as_nobody("mount --bind -o ro /proc/sys /proc/sys", ONCE), "Read-only file system"),
    ] {
        let printed = succeeds(&mut command);
        let first_line = printed.lines().next().unwrap_or_default();
        assert!(first_line.contains("simulates the network") && first_line.contains(expected), "{printed}");

        for part in
            ["rejected: public_node_in_private_cluster", "hole punching, at 20.0.10.1:", SIMULATED_PUNCH]
        {
            assert!(printed.contains(part), "{part}:\n{printed}");
        }
        assert_eq!(printed.matches("65536 bytes echoed by bob").count(), 2, "{printed}");
    }
}

#[test]
fn the_dashboard_follows_the_simulated_steps() {
    if !is_supported("the_dashboard_follows_the_simulated_steps") {
        return;
    }

    let mut demo = started(&mut as_nobody(&hide("nft"), "meetpoint demo"), SIMULATED_PUNCH);
    let url = value_after(&mut demo, "Dashboard:");
    let token = fs::read_to_string(value_after(&mut demo, "Admin token file:")).expect("the token");

    let stream =
        TcpStream::connect(url.trim_start_matches("http://").trim_end_matches('/')).expect("a connection");
    let response = request(stream, token.trim(), "GET", "/v1/clusters/default/nodes", "");

    send_signal(demo.id(), Signal::SIGINT);
    assert!(demo.wait(STEP_TIMEOUT).expect("the demo exits").success(), "{}", demo.output());
    assert!(format!("{response:?}").contains("alice"), "{response:?}");
}
