//! Servers join the group, change their address or role, and restart.

use std::process::{Command, Stdio};
use std::time::Duration;

use meetpoint_test_support::address::free_address;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use serde_json::Value;

use super::Servers;

/// After the restart, the other servers list its new address and role.
#[test]
fn a_server_may_move_and_stop_voting() {
    let mut servers = Servers::bootstrap_stable();
    servers.join(1);
    servers.join(2);
    servers.running.remove(1).process.terminate().expect("a clean end");
    let (first, before) = (servers.raft[0].clone(), servers.raft[1].clone());
    servers.raft[1] = format!("{}:0", free_address());
    servers.start(1, &["--join", &first, "--edge"]);
    let is_edge = |server: &Value| server["role"] == "edge" && server["raft_addr"] != before.as_str();
    servers.until(|servers| {
        servers.len() == 3
            && servers.iter().any(is_edge)
            && servers.iter().all(|server| server["behind"] == 0)
    });
}

/// A network was renumbered: only `--join` has the new addresses.
#[test]
fn all_servers_may_move_at_once() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    for mut server in servers.running.drain(..) {
        server.process.terminate().expect("a clean end");
    }
    let new_ip = free_address().to_string();
    let moved = |addr: &String| addr.replace(&servers.ip, &new_ip);
    servers.raft = servers.raft.iter().map(moved).collect();
    let join = servers.raft.join(",");
    for number in 0..3 {
        servers.start(number, &["--join", &join]);
    }
    let has_moved = |server: &Value| server["raft_addr"].as_str().is_some_and(|addr| join.contains(addr));
    servers.until(|servers| {
        servers.len() == 3 && servers.iter().all(|server| server["behind"] == 0 && has_moved(server))
    });
}

#[test]
fn all_servers_restart_in_turn() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    let mut command = Command::new(meetpoint());
    // The command goes to a follower, which is itself restarted before the leader.
    command.args(["servers", "restart", "--server", &format!("http://{}", servers.http[1])]);
    command.arg("--admin-token-file").arg(servers.data(0).join("admin-token")).stdout(Stdio::piped());
    let restarting = command.spawn().expect("the binary runs");
    let mut order = Vec::new();
    while order.len() < 3 {
        // The test acts as the servers' supervisor.
        let ended = servers.running.iter_mut().position(|server| {
            let status = server.process.wait(Duration::from_millis(50)).ok();
            assert!(status.is_none_or(|status| status.code() == Some(75)), "it wants to be started again");
            status.is_some()
        });
        if let Some(ended) = ended {
            let http = servers.running.remove(ended).http.to_string();
            let number = servers.http.iter().position(|known| *known == http).expect("one of them");
            order.push(number);
            servers.start(number, &[]);
        }
    }
    let output = restarting.wait_with_output().expect("its output");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success() && said.matches("restarted ").count() == 3, "{said}");
    assert_eq!(order.last(), Some(&0), "the leading one comes last");
    servers.until(|servers| servers.len() == 3 && servers.iter().all(|server| server["behind"] == 0));
}

/// Commits do not wait for an edge server.
#[test]
fn an_edge_server_does_not_vote() {
    let mut servers = Servers::bootstrap_stable();
    let first = servers.raft[0].clone();
    servers.start(1, &["--join", &first, "--edge"]);
    servers.until(|servers| servers.len() == 2 && servers[0]["behind"] == 0 && servers[1]["behind"] == 0);
    servers.until(|servers| servers.iter().filter(|server| server["role"] == "edge").count() == 1);
    servers.running.remove(1).process.kill().expect("SIGKILL");
    servers.create_eventually("without it");
}

#[test]
fn a_server_with_another_secret_is_refused() {
    let servers = Servers::bootstrap_stable();
    let other = servers.folder.path().join("other");
    std::fs::write(&other, "another phrase of other servers").expect("a file");
    let raft = format!("{}:0", servers.ip);
    let args = ["--raft-addr", &raft, "--secret-file", other.to_str().expect("a path")];
    let args = [&args[..], &["--join", &servers.raft[0]]].concat();
    let stranger = Server::on_loopback(&servers.data(1), &args);
    for server in [&stranger, &servers.running[0]] {
        server.process.expect_log("shared secret does not match", STEP_TIMEOUT).expect("both say so");
    }
}

/// A new server that can't join waits and logs the reason. It does not found a group of its own.
#[test]
fn a_new_server_that_reaches_no_other_one_waits() {
    let servers = Servers::bootstrap_stable();
    let secret = servers.folder.path().join("secret");
    let secret = secret.to_str().expect("a path");
    let start = |number: usize, addr: &str, join: &str| {
        Server::on_loopback(
            &servers.data(number),
            &["--raft-addr", addr, "--secret-file", secret, "--join", join],
        )
    };
    let own = format!("{}:8081", free_address());
    let alone = Server::on_loopback(&servers.data(9), &[]);
    let http = alone.http.to_string();
    let closed = format!("{}:1", servers.ip);
    let table = [
        (own.as_str(), "does not resolve to any other server"),
        (&closed, "Connection refused"),
        ("name.invalid:1", "failed to resolve --join address"),
        (&http, "this is the server's --http address"),
    ];
    for (number, (join, says)) in table.into_iter().enumerate() {
        let waiting = start(number + 1, &own, join);
        waiting.process.expect_log(says, STEP_TIMEOUT).unwrap_or_else(|error| panic!("{join}: {error}"));
        let said = waiting.process.output().to_string();
        assert!(!said.contains("initialized as the first replicated server"), "{join}: {said}");
    }
}

/// All addresses of a name are tried.
#[test]
fn a_server_joins_by_host_name() {
    let mut servers = Servers::bootstrap_stable();
    servers.running.clear();
    servers.raft[0] = "127.0.0.1:0".to_owned();
    servers.start(0, &[]);
    let line = servers.running[0].process.output().to_string();
    let (_, addr) = line.split_once("listening raft 127.0.0.1:").expect("its address");
    let port = addr.split_whitespace().next().expect("a port").to_owned();
    servers.start(1, &["--join", &format!("localhost:{port}")]);
    servers.until(|servers| servers.len() == 2 && servers.iter().all(|server| server["behind"] == 0));
}
