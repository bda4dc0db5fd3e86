//! Several servers on the internet: each observes and relays the nodes that are connected to it, whichever is the leader.

use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint, request};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::networks::Site;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};

use super::relay_quota::Deployment;
use crate::common::election::ElectionTimeout;

mod behind_nat;
mod slow_line;

/// Starts one of the servers with the settings of `docker/server.env`. The first one becomes the
/// leader. It is the only seed, so that nodes stay with the follower that a test assigns to them.
fn serve(election: ElectionTimeout, host: &Host, ip: &str, data: &Path, more: &[&str]) -> Server {
    serve_with_relay(election, host, ip, ip, data, more)
}

fn serve_with_relay(
    election: ElectionTimeout,
    host: &Host,
    ip: &str,
    relay_ip: &str,
    data: &Path,
    more: &[&str],
) -> Server {
    let secret = data.with_extension("secret");
    std::fs::write(&secret, "a phrase that all servers share").expect("a file");
    let (stun, raft, seed) =
        (format!("{ip}:3478"), format!("{ip}:8081"), format!("main@{}:8080", SERVER_ADDRS[0]));
    let args = ["--stun", &stun, "--relay-ip", relay_ip, "--admit-relayed", "--seed", &seed];
    let secret = secret.to_str().expect("a path");
    let args = [&args[..], &["--raft-addr", &raft, "--secret-file", secret], more].concat();
    let server = Server::start(election.apply(host.command(meetpoint())), data, &args);
    Server { http: format!("{ip}:8080").parse().expect("an address"), ..server }
}

fn start(election: ElectionTimeout, lab: &mut Lab, data: &Path) -> [Server; 3] {
    let first_ip = SERVER_ADDRS[0].to_string();
    let first = serve(election, lab.server(), &first_ip, &data.join("0"), &[]);
    let join = format!("{first_ip}:8081");
    let others = [1, 2].map(|number: u8| {
        let host = lab.node(NatKind::Open).expect("a host");
        let ip = host.addr().to_string();
        let server = serve(election, &host, &ip, &data.join(number.to_string()), &["--join", &join]);
        server.process.expect_log("joined the replicated servers", STEP_TIMEOUT).expect("it joins");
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
    let [first, second, third] = start(ElectionTimeout::Default, &mut lab, data.path());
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
    let items =
        |path| first.operate(lab.server(), "GET", path, "").1["items"].as_array().cloned().expect("a list");
    let leader = items("/v1/sites").into_iter().find(|site| site["role"] == "leader").expect("a leader");
    assert!(
        items("/v1/relay/sessions").iter().any(|session| session["relay"] != leader["id"]),
        "a follower relays"
    );

    drop(first);
    alice.event("joined");
    alice.event("echo");
    drop(third);
    second.process.expect_log("no leader available", STEP_TIMEOUT).expect("it notices");
    alice.event("joined");
    alice.event("echo");
    let mut carol = node(&hosts[2], "carol", &["--connect", "bob"]);
    carol.event("echo");
    let stranger = node(&hosts[2], "dave", &[]);
    second
        .process
        .expect_log("failed to save join to the registry", STEP_TIMEOUT)
        .expect("a new node can't join");
    let said = [&alice, &bob, &carol, &stranger].map(|node| node.process.output().to_string());
    assert!(!said.iter().any(|said| said.contains("\"disconnected\"")), "{said:?}");
}

/// The relay that a seed enables runs on the leader, so a relayed connection has to move with it.
#[test]
fn the_relay_of_a_seed_follows_the_leader() {
    let Some(mut lab) = lab_or_skip("the_relay_of_a_seed_follows_the_leader") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let join = format!("{}:8081", SERVER_ADDRS[0]);
    let [first, second, _third] = [0, 1, 2].map(|number: u8| {
        let host = if number == 0 { lab.server().clone() } else { lab.node(NatKind::Open).expect("a host") };
        let ip = host.addr().to_string();
        let more = if number == 0 { &[][..] } else { &["--join", &join] };

        let data = data.path().join(number.to_string());
        let server = serve_with_relay(ElectionTimeout::Default, &host, &ip, "off", &data, more);
        if number > 0 {
            server.process.expect_log("joined the replicated servers", STEP_TIMEOUT).expect("it joins");
        }
        server
    });
    let seed = format!(r#"{{"host": "{}", "port": 8080, "relay": true}}"#, second.http.ip());
    let (status, body) = first.operate(lab.server(), "PUT", "/v1/clusters/default/seeds/second", &seed);
    assert_eq!(status, 201, "{body}");

    let token = first.join_token();
    let mut node = |server: &Server, name: &str, flags: &[&str]| {
        let host = lab.node(NatKind::SymmetricRandom).expect("a host");
        Node::start(host.command(meetpoint()), &server.url(), name, Some(&token), flags)
    };
    let _bob = node(&first, "bob", &["--echo"]);
    let mut alice = node(&second, "alice", &["--connect", "bob"]);
    assert_eq!(alice.event("path")["kind"], "relayed");
    alice.event("joined");
    alice.event("echo");

    drop(first);
    alice.event("joined");
    while alice.take_passed("echo").is_some() {}
    alice.event("echo");
    assert!(!alice.process.output().to_string().contains("\"disconnected\""));
}

/// The leader stays the same, because Raft's requests time out and open new connections.
#[test]
fn a_follower_serves_again_after_a_firewall_has_forgotten_its_connections() {
    let Some(mut lab) = lab_or_skip("a_firewall_has_forgotten") else { return };
    let (data, first_ip) = (tempfile::tempdir().expect("a directory"), SERVER_ADDRS[0].to_string());
    let (host, client) = (lab.node(NatKind::Open).expect("a host"), lab.node(NatKind::Open).expect("a host"));
    let leader = serve(ElectionTimeout::Default, lab.server(), &first_ip, &data.path().join("0"), &[]);
    let join = format!("{first_ip}:8081");
    let follower = serve(
        ElectionTimeout::Default,
        &host,
        &host.addr().to_string(),
        &data.path().join("1"),
        &["--join", &join],
    );
    follower.process.expect_log("joined the replicated servers", STEP_TIMEOUT).expect("it joins");
    let mut alice =
        Node::start(client.command(meetpoint()), &follower.url(), "alice", Some(&leader.join_token()), &[]);
    alice.event("joined");
    let forget = format!(
        "nft add table ip f; nft add chain ip f c '{{ type filter hook input priority 0; }}'
         for port in $(ss -Htn dst {join} | awk '{{ sub(/.*:/, \"\", $4); print $4 }}'); do nft add rule ip f c tcp dport $port drop; done"
    );
    shell(&host, &forget);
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

/// Both nodes reach all servers, so the one that is cut off has no reason to close a connection.
#[test]
fn a_node_leaves_a_server_that_is_cut_off_from_the_others() {
    let Some(mut lab) = lab_or_skip("a_node_leaves_a_server_that_is_cut_off") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let [first, _second, _third] = start(ElectionTimeout::Default, &mut lab, data.path());
    let [host, alices, bobs] = [(); 3].map(|()| lab.node(NatKind::Open).expect("a host"));
    let join = format!("{}:8081", SERVER_ADDRS[0]);
    let lonely = serve(
        ElectionTimeout::Default,
        &host,
        &host.addr().to_string(),
        &data.path().join("3"),
        &["--join", &join],
    );
    lonely.process.expect_log("joined the replicated servers", STEP_TIMEOUT).expect("it joins");
    let (token, seeds) = (first.join_token(), data.path().join("seeds"));
    std::fs::write(&seeds, "").expect("a file");
    let more = ["--connect", "bob", "--discover", &format!("file:{}", seeds.display())];
    let mut alice = Node::start(alices.command(meetpoint()), &lonely.url(), "alice", Some(&token), &more);
    alice.event("joined");
    std::fs::write(&seeds, first.url()).expect("a file");
    let cut = "nft add table ip f; nft add chain ip f c '{ type filter hook input priority 0; }'
               nft add rule ip f c tcp dport 8081 drop; nft add rule ip f c tcp sport 8081 drop";
    shell(&host, cut);
    lonely.process.expect_log("no leader available", STEP_TIMEOUT).expect("it notices");
    let _bob = Node::start(bobs.command(meetpoint()), &first.url(), "bob", Some(&token), &["--echo"]);
    alice.event("echo");
}

/// The leader tells nodes the relay address of their server, and has got it with that server's link.
#[test]
fn a_followers_nodes_are_relayed_after_its_relay_address_has_changed() {
    let Some(mut lab) = lab_or_skip("a_followers_relay_address_has_changed") else { return };
    let (data, first_ip) = (tempfile::tempdir().expect("a directory"), SERVER_ADDRS[0].to_string());
    let leader = serve(ElectionTimeout::Long, lab.server(), &first_ip, &data.path().join("0"), &[]);
    let (host, stays) = (lab.node(NatKind::Open).expect("a host"), "20.0.0.250");
    let add = format!("sysctl -qw net.ipv4.conf.wan.promote_secondaries=1; ip addr add {stays}/24 dev wan");
    shell(&host, &add);
    let join = format!("{first_ip}:8081");
    let follower = serve_with_relay(
        ElectionTimeout::Long,
        &host,
        stays,
        "auto",
        &data.path().join("1"),
        &["--join", &join],
    );
    follower.process.expect_log("joined the replicated servers", STEP_TIMEOUT).expect("it joins");
    let hosts = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    let (url, token) = (follower.url(), leader.join_token());
    let mut bob = Node::start(hosts[0].command(meetpoint()), &url, "bob", Some(&token), &["--echo"]);
    bob.event("joined");
    shell(&host, &format!("ip addr del {}/24 dev wan", host.addr()));
    bob.event_within("joined", 3 * STEP_TIMEOUT);
    let mut alice =
        Node::start(hosts[1].command(meetpoint()), &url, "alice", Some(&token), &["--connect", "bob"]);
    let path = alice.event("path");
    assert_eq!(path["kind"], "relayed", "{path}");
    alice.event("echo");
    assert!(!bob.process.output().to_string().contains("\"disconnected\""));
}

#[test]
fn a_follower_relays_at_its_http_port() {
    let Some(mut lab) = lab_or_skip("a_follower_relays_at_its_http_port") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let [first, second, _third] = start(ElectionTimeout::Long, &mut lab, data.path());
    let site = Site::new(&mut lab);
    site.pass_only(8080);
    let home = lab.node(NatKind::PortRestricted).expect("a host");
    let token = first.join_token();
    let _bob = Node::start(home.command(meetpoint()), &first.url(), "bob", Some(&token), &["--echo"]);
    Node::start(site.host.command(meetpoint()), &second.url(), "alice", Some(&token), &["--connect", "bob"])
        .event("echo");
}

#[test]
fn node_quotas_apply_over_tcp_at_a_follower() {
    let Some(mut lab) = lab_or_skip("node_quotas_apply_over_tcp_at_a_follower") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let [leader, follower, _third] = start(ElectionTimeout::Long, &mut lab, data.path());
    let hosts = [(); 2].map(|()| lab.node(NatKind::UdpBlocked).expect("a host"));

    let deployment = Deployment { server: &leader, operator: lab.server(), url: follower.url() };
    deployment.check_quota(hosts.each_ref(), None);
}
