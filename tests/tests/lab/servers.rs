//! Several servers on the internet: each observes and relays the nodes that are connected to it, whichever is the leader.

use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS};
use meetpoint_tests::binary::{Node, STEP_TIMEOUT, Server, meetpoint, request};
use meetpoint_tests::command::succeeds;
use meetpoint_tests::lab::lab_or_skip;
use meetpoint_tests::poll::{POLL_INTERVAL, poll};

/// Starts one of the servers. The first one becomes the leader.
fn serve(host: &Host, ip: &str, data: &Path, more: &[&str]) -> Server {
    let secret = data.with_extension("secret");
    std::fs::write(&secret, "a phrase that all servers share").expect("a file");
    let (stun, raft, seed) =
        (format!("{ip}:3478"), format!("{ip}:8081"), format!("main@{}:8080", SERVER_ADDRS[0]));
    let args =
        ["--http", "0.0.0.0:8080", "--stun", &stun, "--relay-ip", ip, "--admit-relayed", "--seed", &seed];
    let secret = secret.to_str().expect("a path");
    let args = [&args[..], &["--raft-addr", &raft, "--secret-file", secret], more].concat();
    let server = Server::start(host.command(meetpoint()), data, &args);
    Server { http: format!("{ip}:8080").parse().expect("an address"), ..server }
}

fn start(lab: &mut Lab, data: &Path) -> [Server; 3] {
    let first_ip = SERVER_ADDRS[0].to_string();
    let first = serve(lab.server(), &first_ip, &data.join("0"), &[]);
    let join = format!("{first_ip}:8081");
    let others = [1, 2].map(|number: u8| {
        let host = lab.node(NatKind::Open).expect("a host");
        let ip = host.addr().to_string();
        let server = serve(&host, &ip, &data.join(number.to_string()), &["--join", &join]);
        server.process.expect_log("joined the other servers", STEP_TIMEOUT).expect("it joins");
        server
    });
    let [second, third] = others;
    [first, second, third]
}

/// Nodes use the relay of the server to which they are connected. Relaying goes on when the leader is lost, and also when too few
/// servers are left to elect one: members that this server knows can then still rejoin and connect.
#[test]
fn relayed_data_goes_on_without_the_leading_server() {
    let Some(mut lab) = lab_or_skip("relayed_data_goes_on_without_the_leading_server") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let [first, second, third] = start(&mut lab, data.path());
    let hosts = [(); 3].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    let (url, token) = (second.url(), first.join_token());
    let node = |host: &Host, name: &str, more: &[&str]| {
        let key = data.path().join(name);
        let key = ["--key", key.to_str().expect("a path")];
        Node::start(host.command(meetpoint()), &url, name, Some(&token), &[&key[..], more].concat())
    };
    let mut carol = node(&hosts[2], "carol", &[]);
    carol.event("joined");
    carol.process.kill().expect("SIGKILL");
    let bob = node(&hosts[1], "bob", &["--echo"]);
    let mut alice = node(&hosts[0], "alice", &["--connect", "bob"]);
    alice.event("joined");
    let path = alice.event("path");
    assert_eq!(path["kind"], "relayed", "{path}");
    alice.event("echo");
    let (status, relayed) = first.operate(lab.server(), "GET", "/v1/relay/sessions", "");
    assert_eq!(
        (status, relayed["items"].as_array().map(Vec::len)),
        (200, Some(0)),
        "the leading server relays nothing"
    );

    drop(first);
    alice.event("joined");
    alice.event("echo");
    drop(third);
    second.process.expect_log("no server leads", STEP_TIMEOUT).expect("it notices");
    alice.event("joined");
    alice.event("echo");
    let mut carol = node(&hosts[2], "carol", &["--connect", "bob"]);
    carol.event("echo");
    let stranger = node(&hosts[2], "dave", &[]);
    second.process.expect_log("a join could not be stored", STEP_TIMEOUT).expect("a new node can't join");
    let said = [&alice, &bob, &carol, &stranger].map(|node| node.process.output().to_string());
    assert!(!said.iter().any(|said| said.contains("\"disconnected\"")), "{said:?}");
}

/// The leader stays the same, because Raft's requests time out and open new connections.
#[test]
fn a_follower_serves_again_after_a_firewall_has_forgotten_its_connections() {
    let Some(mut lab) = lab_or_skip("a_firewall_has_forgotten") else { return };
    let (data, first_ip) = (tempfile::tempdir().expect("a directory"), SERVER_ADDRS[0].to_string());
    let (host, client) = (lab.node(NatKind::Open).expect("a host"), lab.node(NatKind::Open).expect("a host"));
    let leader = serve(lab.server(), &first_ip, &data.path().join("0"), &[]);
    let join = format!("{first_ip}:8081");
    let follower = serve(&host, &host.addr().to_string(), &data.path().join("1"), &["--join", &join]);
    follower.process.expect_log("joined the other servers", STEP_TIMEOUT).expect("it joins");
    let mut alice =
        Node::start(client.command(meetpoint()), &follower.url(), "alice", Some(&leader.join_token()), &[]);
    alice.event("joined");
    let forget = format!(
        "nft add table ip f; nft add chain ip f c '{{ type filter hook input priority 0; }}'
         for port in $(ss -Htn dst {join} | awk '{{ sub(/.*:/, \"\", $4); print $4 }}'); do nft add rule ip f c tcp dport $port drop; done"
    );
    succeeds(host.command("sh").args(["-ec", &forget]));
    let (http, token) = (follower.http, leader.admin_token());
    let answers = || {
        let stream = TcpStream::connect(http)?;
        stream.set_read_timeout(Some(Duration::from_secs(1)))?;
        request(stream, &token, "GET", "/v1/servers", "")
    };
    let answers = || client.run_in(answers).expect("the host").is_ok_and(|(status, _)| status == 200);
    assert!(!answers(), "the connection for clients is dead");
    poll(3 * STEP_TIMEOUT, POLL_INTERVAL, || {
        answers().then_some(()).ok_or_else(|| follower.process.output().to_string())
    });
    alice.event("joined");
    assert!(!alice.process.output().to_string().contains("\"disconnected\""));
}
