//! The control connections that followers hold outlast the leader.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use meetpoint::sources::SeedFile;
use meetpoint::{Event, Events, Node, Offer};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, request, send_signal};
use nix::sys::signal::Signal;
use serde_json::Value;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::{self, Message};

use super::Servers;
use crate::common::election::ElectionTimeout;
use crate::loopback::polling::assert_meet;

fn three() -> Servers {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    servers
}

/// A node that trusts its server by the join token at the first follower, and one that trusts it by the cluster secret at the second.
async fn two_nodes(servers: &Servers) -> [(Node, Events); 2] {
    let [leader, first, second] = &servers.running[..] else { panic!("three servers") };
    let secret = servers.must_operate(&["secrets", "create"]);
    let (alice, bob) = tokio::join!(
        Node::builder(first.url()).name("alice").join_token(leader.join_token()).start(),
        Node::builder(second.url())
            .name("bob")
            .cluster_secret(secret["value"].as_str().expect("a text"))
            .start(),
    );
    [alice, bob].map(|node| {
        let node = node.unwrap_or_else(|error| panic!("{error}"));
        let events = node.events();
        (node, events)
    })
}

/// Waits for the node's next presence, which has to begin on the same connection.
async fn resumed(events: &mut Events) {
    let next = async {
        loop {
            match events.next().await.expect("the node goes on") {
                Event::Joined { again: true, .. } => return,
                event => assert!(!matches!(event, Event::Disconnected { .. }), "{event:?}"),
            }
        }
    };
    timeout(STEP_TIMEOUT, next).await.expect("it is resumed");
}

/// Ends the leader's service, and checks that the nodes at both followers stay connected. One of these followers leads afterwards.
async fn check(end: impl FnOnce(&mut Server)) {
    let mut servers = three();
    let [(alice, mut of_alice), (bob, mut of_bob)] = two_nodes(&servers).await;
    alice.set_offers(vec![Offer { name: "ssh".to_owned(), used_by: Vec::new() }]).await;
    let has_offer = |nodes: &[Value]| nodes.iter().any(|node| node["presence"]["offers"][0]["name"] == "ssh");
    servers.until_all_say("nodes", has_offer);
    let mut leader = servers.running.remove(0);
    end(&mut leader);
    tokio::join!(resumed(&mut of_alice), resumed(&mut of_bob));
    assert_meet(&alice, &bob).await;
    servers.until_all_say("nodes", has_offer);

    let path = format!("/v1/clusters/default/nodes/{}", bob.id());
    let stream = TcpStream::connect(servers.running[0].http).expect("it listens");
    assert_eq!(request(stream, &servers.admin_token(), "DELETE", &path, "").expect("an answer").0, 204);
    timeout(STEP_TIMEOUT, async { while of_bob.next().await.is_some() {} }).await.expect("the node ends");
    alice.leave().await;
    servers.until_all_say("nodes", |nodes| nodes.iter().all(|node| node["presence"].is_null()));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_stay_when_the_leader_is_killed() {
    check(|leader| _ = leader.process.kill().expect("SIGKILL")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_stay_when_the_leader_stops() {
    check(|leader| assert!(leader.process.terminate().expect("it ends").success())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_stay_when_the_leader_hangs() {
    check(|leader| send_signal(leader.process.id(), Signal::SIGSTOP)).await;
}

/// The caller is resumed at once. Its peer was at the leader, and learns of another server only then.
#[tokio::test(flavor = "multi_thread")]
async fn a_connect_waits_for_a_peer_of_the_lost_leader() {
    let mut servers = three();
    let [(alice, mut events), _] = two_nodes(&servers).await;
    let seeds = servers.folder.path().join("seeds");
    std::fs::write(&seeds, "").expect("a file");
    let carol =
        Node::builder(servers.running[0].url()).name("carol").join_token(servers.running[0].join_token());
    let carol = carol.source(SeedFile::new(&seeds)).start().await.expect("it joins");
    drop(servers.running.remove(0));
    resumed(&mut events).await;
    let bring_back = async { std::fs::write(&seeds, servers.running[0].url()).expect("a file") };
    tokio::join!(assert_meet(&alice, &carol), bring_back);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_stays_while_its_server_is_alone_and_when_a_majority_is_back() {
    let mut servers = three();
    let [(alice, mut events), _] = two_nodes(&servers).await;
    // The leader goes first. Were it the last, it might hand over to the server that stays.
    drop((servers.running.remove(0), servers.running.remove(1)));
    resumed(&mut events).await;
    servers.start(0, &[]);
    servers.create_eventually("with a majority");
    let lease = timeout(STEP_TIMEOUT, alice.lease("job", Duration::from_secs(5))).await;
    lease.expect("a leader answers").expect("it grants the lease");
    resumed(&mut events).await;
}

/// The last message on a control connection that gets this frame.
fn last_answer(server: &Server, frame: Message) -> String {
    let stream = TcpStream::connect(server.http).expect("it listens");
    stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");
    let (mut socket, _) =
        tungstenite::client(format!("ws://{}/v1/control", server.http), stream).expect("it opens");
    socket.send(frame).expect("it is sent");
    let texts =
        std::iter::from_fn(|| socket.read().ok()?.into_text().ok().filter(|text| text.starts_with('{')));
    texts.last().expect("an answer").to_string()
}

/// The response to a request for the control channel that is no upgrade, without its headers but the first line.
fn refusal(server: &Server, headers: &str) -> (String, Value) {
    let (mut stream, mut answer) = (TcpStream::connect(server.http).expect("it listens"), String::new());
    stream.set_read_timeout(Some(STEP_TIMEOUT)).expect("a timeout");
    write!(stream, "GET /v1/control HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{headers}\r\n")
        .expect("it is sent");
    stream.read_to_string(&mut answer).expect("an answer");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
    (
        head.lines().next().expect("a status").to_owned(),
        serde_json::from_str::<Value>(body).expect("a problem")["code"].take(),
    )
}

#[test]
fn a_follower_refuses_what_the_leader_refuses() {
    let mut servers = Servers::bootstrap_with(ElectionTimeout::Long, &["--trusted-proxy", "127.0.0.1"]);
    servers.join(1);
    let [leader, follower] = &servers.running[..] else { panic!("two servers") };
    for (frame, code) in [
        (Message::text("no JSON"), "bad_message"),
        (Message::binary(vec![1]), "bad_message"),
        (Message::text(r#"{"type":"leave"}"#), "out_of_order"),
        (Message::text(" ".repeat(70_000)), "frame_too_large"),
    ] {
        let answer = last_answer(follower, frame.clone());
        assert!(answer.contains(code) && answer == last_answer(leader, frame), "{answer}");
    }
    for (headers, code) in [("", "upgrade_required"), ("x-forwarded-for: nobody\r\n", "bad_forwarded")] {
        let answer = refusal(follower, headers);
        assert!(answer.1 == code && answer == refusal(leader, headers), "{answer:?}");
    }
}
