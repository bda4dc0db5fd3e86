//! Administrative commands find a local server that does not listen on the default port.

use std::fs;
use std::process::Command;

use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::command::{fails, succeeds};
use meetpoint_test_support::port::free_port;

use super::scratch::Scratch;

#[test]
fn commands_find_the_server_through_its_data_directory() {
    let dir = Scratch::new();
    let elsewhere = Scratch::new();
    let data = dir.path().join("meetpoint-data");
    let command = |dir: &Scratch, line: &str| {
        let mut command = Command::new(meetpoint());
        command.current_dir(dir.path()).args(line.split(' '));
        command
    };

    let mut first = Server::on_loopback(&data, &["--relay-ip", "127.0.0.1"]);
    succeeds(&mut command(&dir, "relay users set alice"));
    first.process.terminate().expect("the server should exit");

    // The server gets a different port when it restarts.
    let second = Server::on_loopback(&data, &["--relay-ip", "127.0.0.1"]);
    fs::write(elsewhere.path().join("token"), second.admin_token()).expect("the file should be writable");
    for list in [
        &mut command(&dir, "relay users list"),
        command(&elsewhere, "relay users list --admin-token-file").arg(data.join("admin-token")),
        command(&elsewhere, "relay users list --admin-token-file token").env("MEETPOINT_DATA", &data),
    ] {
        assert!(succeeds(list).contains("alice"));
    }
    succeeds(command(&elsewhere, "status --viewer-token-file").arg(data.join("viewer-token")));
    succeeds(&mut command(&dir, "healthcheck --timeout 30s"));

    let unused = format!("127.0.0.1:{}", free_port());
    fails(&mut command(&dir, &format!("status --server http://{unused}")), &unused);
}
