//! Servers that no longer belong to the service start again with their old data.

use std::process::Command;

use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::poll::wait_until;

use super::Servers;

fn three() -> Servers {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    servers
}

/// Starts a server with the full `--join` list, as a StatefulSet does.
fn start_listed(servers: &mut Servers, number: usize) {
    let list = servers.raft.join(",");
    servers.start(number, &["--join", &list]);
}

fn assert_exits_with(servers: &mut Servers, number: usize, reason: &str) {
    let mut server = servers.take(number);
    let status = server.process.wait(STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(status.code(), Some(2), "{}", server.process.output());
    server.process.expect_log(reason, STEP_TIMEOUT).expect("the reason");
}

fn assert_is_alone_with(servers: &Servers, label: &str) {
    servers.create_eventually("still writable");
    servers.until(|list| list.len() == 1 && list[0]["raft_addr"] == servers.raft[0].as_str());
    assert!(servers.labels().contains(&label.to_owned()), "{}", servers.logs());
    assert!(!servers.data(0).join("diverged").exists(), "{}", servers.logs());
}

/// One server is removed while it is offline, and the other while it runs.
#[test]
fn removed_servers_exit_and_the_remaining_one_continues() {
    let mut servers = three();
    servers.kill(2);
    for number in [2, 1] {
        let remove = || {
            let mut command = Command::new(meetpoint());
            command.args(["servers", "remove", &servers.raft[number], "--server"]);
            command.arg(format!("http://{}", servers.http[0]));
            command.arg("--admin-token-file").arg(servers.data(0).join("admin-token"));
            command.output().expect("the binary runs").status.success()
        };
        wait_until(remove, || servers.logs());
    }
    assert_exits_with(&mut servers, 1, "was removed");
    servers.create_eventually("alone");

    for number in [2, 1] {
        start_listed(&mut servers, number);
        assert_exits_with(&mut servers, number, "was removed");
    }
    assert_is_alone_with(&servers, "alone");
}

/// The abandoned servers are a majority of the old membership, and have a leader and a longer log
/// by the time they reach the recovered server.
#[test]
fn servers_abandoned_by_a_recovery_exit_even_if_they_have_a_leader() {
    let mut servers = three();
    servers.kill(0);
    servers.create_eventually("abandoned");

    let mut recover = Command::new(meetpoint());
    succeeds(recover.args(["servers", "recover", "--yes", "--data"]).arg(servers.data(0)));
    start_listed(&mut servers, 0);
    for number in [1, 2] {
        assert_exits_with(&mut servers, number, "was removed");
    }

    start_listed(&mut servers, 1);
    assert_exits_with(&mut servers, 1, "was removed");
    assert_is_alone_with(&servers, "before");
    assert!(!servers.labels().contains(&"abandoned".to_owned()));
}

#[test]
fn a_server_that_founds_a_second_service_by_mistake_exits() {
    let mut servers = three();
    servers.kill(2);
    std::fs::remove_dir_all(servers.data(2)).expect("its disk");
    servers.start(2, &[]);
    assert_exits_with(&mut servers, 2, "created a new Raft group");
    servers.create_eventually("unaffected");
}
