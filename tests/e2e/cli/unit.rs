//! `docker/meetpoint.service`, and the exit codes on which it relies.

use std::net::TcpListener;
use std::process::Command;

use crate::cli::scratch::Scratch;

const UNIT: &str = include_str!("../../../docker/meetpoint.service");

/// The check includes the drop-in for replicated servers.
#[test]
fn systemd_accepts_the_unit() {
    let dir = Scratch::new();
    let additions = dir.path().join("meetpoint.service.d");
    std::fs::create_dir(&additions).expect("a directory");
    std::fs::write(additions.join("several.conf"), include_str!("../../../docker/several.conf"))
        .expect("written");
    let unit = dir.path().join("meetpoint.service");
    let binary = env!("CARGO_BIN_EXE_meetpoint");
    std::fs::write(&unit, UNIT.replace("/usr/local/bin/meetpoint", binary)).expect("written");
    let Ok(output) = Command::new("systemd-analyze").arg("verify").arg(&unit).output() else {
        eprintln!("SKIPPED systemd_accepts_the_unit: needs systemd-analyze");
        return;
    };
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.is_empty(), "{said}");
}

/// systemd.exec(5): with `PrivateUsers=`, a service has no capabilities in the host's user namespace.
#[test]
fn the_unit_can_bind_port_443() {
    let sets = |line: &str| UNIT.lines().any(|other| other == line);
    assert!(
        sets("AmbientCapabilities=CAP_NET_BIND_SERVICE")
            && sets("CapabilityBoundingSet=CAP_NET_BIND_SERVICE")
    );
    assert!(!sets("PrivateUsers=yes"));
}

/// The unit has systemd retry after all exit codes but 2.
#[test]
fn temporary_failures_exit_with_a_code_that_systemd_retries() {
    assert!(UNIT.contains("\nRestart=on-failure\n") && UNIT.contains("\nRestartPreventExitStatus=2\n"));
    let dir = Scratch::new();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = taken.local_addr().expect("an address").to_string();
    let check = |args: &[&str], code: i32, says: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_meetpoint"));
        command.args(["serve", "--stun-alt-port", "0", "--data"]).arg(dir.path().join("data"));
        let output = command.args(args).output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{args:?}: {said}");
        assert!(said.contains(says), "{args:?}: {said}");
    };
    let free = ["--http", "127.0.0.1:0", "--stun", "127.0.0.1:0"];
    let with = |args: &[&'static str]| [&free[..], args].concat();
    check(&["--http", &taken, "--stun", "127.0.0.1:0"], 1, "Address already in use");
    check(&["--http", "127.0.0.1:0", "--stun", "203.0.113.77:0"], 1, "Cannot assign requested address");
    check(&["--http", "203.0.113.77:8080", "--stun", "127.0.0.1:0"], 1, "Cannot assign requested address");
    check(&with(&["--tls-cert", "/nonexistent/cert", "--tls-key", "/nonexistent/key"]), 1, "No such file");
    check(&with(&["--cluster-network-type", "PUBLIC", "--seed", "a@name.invalid:1"]), 1, "does not resolve");
    check(&with(&["--cluster-network-type", "PUBLIC", "--seed", "a@10.0.0.1:1"]), 2, "10.0.0.1");
    check(&with(&["--join-token", "short"]), 2, "--join-token");
}
