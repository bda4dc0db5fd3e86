//! The secret of the servers is not accepted for any other purpose.

use std::path::Path;
use std::process::Command;

use meetpoint_test_support::binary::{Server, meetpoint};

use super::Servers;
use crate::common::election::ElectionTimeout;

const FORMER: &str = "MEETPOINT_SECRET_FILE";

/// Whether the command succeeds, and everything that it prints.
fn run(command: &mut Command) -> (bool, String) {
    let output = command.output().expect("the binary runs");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn operator(server: &Server, args: &[&str]) -> Command {
    let mut command = Command::new(meetpoint());
    command.args(args).arg("--server").arg(format!("http://{}", server.http));
    command.arg("--admin-token-file").arg(server.data.join("admin-token"));
    command
}

fn write_cluster_secret(file: &Path, byte: u8) -> String {
    let secret = meetpoint_proto::ClusterSecret::from_bytes([byte; 32]).reveal();
    std::fs::write(file, &secret).expect("a file");
    secret
}

#[test]
fn commands_that_add_a_secret_never_use_that_of_the_servers() {
    let mut servers = Servers::new(ElectionTimeout::Long, &["--relay-ip", "127.0.0.1"]);
    let file = servers.folder.path().join("secret");
    let secret = write_cluster_secret(&file, 1);
    servers.start(0, &[]);
    servers.create_eventually("ready");
    let server = &servers.running[0];
    let other = servers.folder.path().join("other");

    for (args, variable) in [
        (&["secrets", "create"][..], "MEETPOINT_NEW_CLUSTER_SECRET_FILE"),
        (&["relay", "secrets", "add"], "MEETPOINT_NEW_RELAY_SECRET_FILE"),
    ] {
        let (is_added, said) = run(operator(server, args).env(variable, &file));
        assert!(!is_added && said.contains("[raft_secret]"), "{args:?}: {said}");

        let (is_added, said) = run(operator(server, args).env(FORMER, &file));
        assert!(is_added && said.contains("ignoring") && !said.contains(&secret), "{args:?}: {said}");

        // The former variable still adds any other secret, so adding that again is a conflict.
        write_cluster_secret(&other, 2);
        let (is_added, said) = run(operator(server, args).env(FORMER, &other));
        assert!(is_added && !said.contains("ignoring"), "{args:?}: {said}");
        let (is_added, said) = run(operator(server, args).env(variable, &other).env(FORMER, &file));
        assert!(!is_added && said.contains("[known_"), "{args:?}: {said}");

        let (is_added, said) =
            run(operator(server, args).env(FORMER, &other).env("MEETPOINT_RAFT_ADDR", &servers.raft[0]));
        assert!(is_added && said.contains("ignoring"), "{args:?}: {said}");
    }

    let (is_set, said) =
        run(operator(server, &["relay", "users", "set", "phone"]).arg("--password-file").arg(&file));
    assert!(!is_set && said.contains("[raft_secret]"), "{said}");
}

#[test]
fn a_server_does_not_start_with_its_secret_as_a_token() {
    let servers = Servers::new(ElectionTimeout::Long, &[]);
    let file = servers.folder.path().join("secret");
    let secret = write_cluster_secret(&file, 1);
    let path = file.to_str().expect("a path");

    for (variable, flag, value) in [
        (FORMER, "--admin-token-file", path),
        ("MEETPOINT_RAFT_SECRET_FILE", "--viewer-token-file", path),
        ("MEETPOINT_RAFT_SECRET_FILE", "--join-token", &secret),
        ("MEETPOINT_RAFT_SECRET_FILE", "--relay-secret-file", path),
    ] {
        // With this address the server would not start even if it accepted the token.
        let mut serve = Command::new(meetpoint());
        serve.args(["serve", "--raft-addr", "0.0.0.0:1", flag, value]).env(variable, &file);
        let (is_started, said) = run(serve.arg("--data").arg(servers.data(0)));
        assert!(!is_started && said.contains("the same as the secret in --secret-file"), "{flag}: {said}");
    }
}
