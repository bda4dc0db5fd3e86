//! Runs the projects that `tests/scripts/frameworks` has built against separately built packages.

use std::env;
use std::path::PathBuf;
use std::process::Command;

use meetpoint_lab::{Host, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::command::started;
use meetpoint_test_support::lab::lab_or_skip;

use super::portmap::{home, mappings};

#[test]
#[ignore = "`tests/run --only frameworks` builds what it needs"]
fn httpx_and_cmake_projects_call_fastapi() {
    // The first pair of NATs allows hole punching, and the second one needs the relay.
    for kind in [NatKind::PortRestricted, NatKind::UdpBlocked] {
        let Some(mut lab) = lab_or_skip("httpx_and_cmake_projects_call_fastapi") else { return };
        let data = tempfile::tempdir().unwrap();
        let server = Server::public(&lab, &data.path().join("data"), &[]);
        let variables = [("MEETPOINT_URL", server.url()), ("MEETPOINT_TOKEN", server.join_token())];
        let Some((api_host, _)) = home(&mut lab, NatKind::PortRestricted) else { return };
        let Some((client_host, _)) = home(&mut lab, kind) else { return };

        let mut api = command(&api_host, "python/bin/python fastapi/server.py");
        let _api = started(api.envs(variables.clone()), "ready");

        for client in
            ["python/bin/python fastapi/client.py", "cmake/build/client", "cmake/build/client_static"]
        {
            expect_success(started(command(&client_host, client).envs(variables.clone()), "ok"));
        }
    }
}

/// Both NATs choose random ports and the server has no relay, so the peers need the mapping.
#[test]
#[ignore = "`tests/run --only frameworks` builds what it needs"]
fn every_package_maps_its_port() {
    for peer in ["python/bin/python language_peer.py", "./language_peer", "node javascript/language_peer.js"]
    {
        let Some(mut lab) = lab_or_skip("every_package_maps_its_port") else { return };
        let data = tempfile::tempdir().unwrap();
        let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
        let Some((bob_host, router)) = home(&mut lab, NatKind::UpnpRouter) else { return };
        let Some((alice_host, _)) = home(&mut lab, NatKind::SymmetricRandom) else { return };
        let spawn = |host, names: &[&str]| {
            let mut command = command(host, peer);
            command.args([server.url(), server.join_token()]).args(names).env("MEETPOINT_LOG", "debug");
            Process::spawn(peer, &mut command).unwrap()
        };

        let bob = spawn(&bob_host, &["bob"]);
        bob.expect_log("port mapping created", STEP_TIMEOUT).unwrap();
        assert_eq!(mappings(&router).len(), 1, "{peer}");

        expect_success(spawn(&alice_host, &["alice", "bob"]));
        expect_success(bob);
        assert!(mappings(&router).is_empty(), "{peer} did not remove its mapping when it exited");
    }
}

/// Prepares a command line whose paths are relative to the projects' directory.
fn command(host: &Host, line: &str) -> Command {
    let projects = PathBuf::from(env::var_os("MEETPOINT_PROJECTS").expect("MEETPOINT_PROJECTS is set"));

    let mut command = host.command("env");
    command.args(line.split(' ')).env("MEETPOINT_NPM_PACKAGE", projects.join("npm")).current_dir(projects);
    command
}

fn expect_success(mut process: Process) {
    let status = process.wait(STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert!(status.success(), "{status}: {:?}", process.output());
}
