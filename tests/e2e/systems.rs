//! The programs for other systems, in the NAT lab: the static ones for Linux, that for ARM64 by an emulator, and that for Windows under
//! Wine. `tests/run --only systems` builds them, and names their folder in `MEETPOINT_SYSTEMS`.

mod debian;
mod windows;
mod wine;

use std::path::PathBuf;
use std::process::Command;

use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};

use wine::Wine;

/// The folder that `tools/packages/build` has written.
fn built() -> PathBuf {
    std::env::var_os("MEETPOINT_SYSTEMS")
        .expect("MEETPOINT_SYSTEMS names the folder of tools/packages/build")
        .into()
}

/// The lab, and the program of a system; `None` if the test is skipped because the machine lacks one of them, or a tool.
fn lab_with(test: &str, system: &str, tools: &[&str]) -> Option<(Lab, PathBuf)> {
    let name = if system.starts_with("windows") { "meetpoint.exe" } else { "meetpoint" };
    let program = built().join("bin").join(system).join(name);
    if !program.exists() || !tools.iter().all(|tool| is_installed(tool)) {
        skip(test, &format!("needs the program for {system}, and {tools:?}"));
        return None;
    }
    Some((lab_or_skip(test)?, program))
}

/// The command of the operator that invites a machine.
fn invite(lab: &Lab, server: &Server, flags: &[&str]) -> Command {
    let mut invite = lab.server().command(meetpoint());
    invite.arg("invite").args(flags).env("MEETPOINT_ADMIN_TOKEN_FILE", server.data.join("admin-token"));
    invite
}

/// Lets a server that `serve` starts relay between two nodes that have no direct path.
fn check_relay(lab: &mut Lab, serve: Command, data: &str, token: impl FnOnce() -> String) {
    let ip = SERVER_ADDRS[0].to_string();
    let _server = Server::start(serve, data.as_ref(), &["--public", &ip]);
    let (url, token) = (format!("https://{ip}:8080"), token());
    // The second pair reaches the relay by TCP on one side.
    for (number, kind) in [NatKind::SymmetricRandom, NatKind::UdpBlocked].into_iter().enumerate() {
        let [alice, bob] = [kind, NatKind::SymmetricRandom].map(|kind| lab.node(kind).expect("a host"));
        let name = format!("bob-{number}");
        let _bob = Node::start(bob.command(meetpoint()), &url, &name, Some(&token), &["--echo"]);
        let mut alice = Node::start(
            alice.command(meetpoint()),
            &url,
            &format!("alice-{number}"),
            Some(&token),
            &["--connect", &name],
        );
        assert_eq!(alice.event("path")["kind"], "relayed");
        assert_eq!(alice.event("echo")["bytes"], 65_536);
    }
}

/// Lets a node that `command` starts meet one of this machine, directly through two NATs.
fn check_direct(lab: &Lab, far: &Host, command: Command) {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(lab, &data.path().join("data"), &[]);
    let (url, token) = (server.url(), server.join_token());
    let mut bob = Node::start(far.command(meetpoint()), &url, "bob", Some(&token), &["--echo"]);
    bob.event("behavior");
    let mut alice = Node::start(command, &url, "alice", Some(&token), &["--settle", "--connect", "bob"]);
    assert_eq!(alice.event("path")["kind"], "direct");
    assert_eq!(alice.event("echo")["bytes"], 65_536);
}

fn check_linux(test: &str, system: &str, emulator: &[&str]) {
    let Some((mut lab, program)) = lab_with(test, system, emulator) else { return };
    let command = |host: &Host| {
        let mut command = host.command("env");
        command.args(emulator).arg(&program);
        command
    };
    let [near, far] = [(); 2].map(|()| lab.node(NatKind::PortRestricted).expect("a host"));
    check_direct(&lab, &far, command(&near));
    let data = tempfile::tempdir().expect("a directory");
    let token =
        || std::fs::read_to_string(data.path().join("join-token")).expect("a token").trim().to_owned();
    let serve = command(lab.server());
    check_relay(&mut lab, serve, &data.path().display().to_string(), token);
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn the_static_program_punches_holes_and_relays() {
    check_linux("the_static_program_punches_holes_and_relays", "linux-x86_64", &[]);
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn the_program_for_arm64_punches_holes_and_relays() {
    check_linux("the_program_for_arm64_punches_holes_and_relays", "linux-aarch64", &["qemu-aarch64-static"]);
}

#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn a_server_on_windows_relays() {
    let Some((mut lab, program)) = lab_with("a_server_on_windows_relays", "windows-x86_64", wine::TOOLS)
    else {
        return;
    };
    let windows = Wine::new(lab.server().clone(), &program);
    let token =
        || std::fs::read_to_string(windows.path("data/join-token")).expect("a token").trim().to_owned();
    check_relay(&mut lab, windows.meetpoint(&[]), r"C:\data", token);
}

/// The peer's NAT has to send first, so this node opens its own by packets with a short time to live.
#[test]
#[ignore = "`tests/run --only systems` builds what it needs"]
fn a_node_on_windows_meets_a_peer_whose_nat_early_packets_confuse() {
    let test = "a_node_on_windows_meets_a_peer_whose_nat_early_packets_confuse";
    let Some((mut lab, program)) = lab_with(test, "windows-x86_64", wine::TOOLS) else { return };
    let [near, far] = [NatKind::PortRestricted, NatKind::PortRestrictedEarlyInbound]
        .map(|kind| lab.node(kind).expect("a host"));
    let windows = Wine::new(near, &program);
    check_direct(&lab, &far, windows.meetpoint(&[]));
}
