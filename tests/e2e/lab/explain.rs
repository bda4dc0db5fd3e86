//! `meetpoint explain`: why two nodes meet directly, and why two others do not.

use std::time::Duration;

use meetpoint_lab::{NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::poll::poll;
use serde_json::Value;

/// Two kinds of NAT, and the texts that the explanation of a pair behind them must contain.
const CASES: [([NatKind; 2], [&str; 3]); 2] = [
    (
        [NatKind::PortRestricted, NatKind::AddressRestricted],
        [
            "alice is behind a port-restricted NAT",
            // Alice confirms the mapping, but one server address cannot measure this filter.
            "bob is behind a NAT with one mapping for all destinations",
            "they established a direct path ",
        ],
    ),
    (
        [NatKind::SymmetricRandom, NatKind::SymmetricRandom],
        [
            "alice is behind a symmetric NAT",
            "bob is behind a symmetric NAT",
            "both NATs use a different port for each destination",
        ],
    ),
];

#[test]
fn explain_gives_the_reason_for_a_pairs_path() {
    let Some(mut lab) = lab_or_skip("explain_gives_the_reason_for_a_pairs_path") else { return };
    let data = tempfile::tempdir().expect("a directory");
    for (number, (kinds, parts)) in CASES.iter().enumerate() {
        let [alice, bob] = kinds.map(|kind| lab.node(kind).expect("a host"));
        let server = Server::on_the_internet(&lab, &data.path().join(number.to_string()), &[]);
        let url = server.url();
        let token = server.join_token();
        let start = |host: &meetpoint_lab::Host, name: &str, args: &[&str]| {
            Node::start(host.command(meetpoint()), &url, name, Some(&token), args)
        };
        let _bob = start(&bob, "bob", &["--echo"]);
        let _alice = start(&alice, "alice", &["--connect", "bob"]);
        let explain = |json: bool| {
            let mut command = lab.server().command(meetpoint());
            let token = server.data.join("admin-token");
            command.args(["explain", "alice", "bob"]);
            command.arg("--admin-token-file").arg(token).args(json.then_some("--json"));
            let output = command.output().expect("it runs");
            let said = [output.stdout, output.stderr].concat();
            (output.status.code(), String::from_utf8_lossy(&said).trim().to_owned())
        };
        let text = poll(2 * STEP_TIMEOUT, Duration::from_millis(100), || match explain(false) {
            (Some(0), text) if parts.iter().all(|part| text.contains(part)) => Ok(text),
            (code, text) => Err(format!("{kinds:?}: {code:?} {text}")),
        });
        let (_, json) = explain(true);
        let pair: Value = serde_json::from_str(&json).expect("JSON");
        let introduction = &pair["introductions"][0];
        let outcome = introduction["outcome"].as_str().expect("an outcome");
        let is_direct = text.contains("they established a direct path");
        assert!(if is_direct { outcome == "direct" } else { outcome != "direct" }, "{pair}");
        let offered = introduction["sides"][0]["offered"].as_array().expect("candidates");
        assert!(offered.contains(&"srflx".into()), "{pair}");
    }
}

/// `meetpoint ping` gives the explanation without an operator's token.
#[test]
fn ping_tells_why_a_path_is_only_relayed_and_why_there_is_none() {
    let Some(mut lab) = lab_or_skip("ping_tells_why_a_path_is_only_relayed_and_why_there_is_none") else {
        return;
    };
    let [alice, bob] = [NatKind::SymmetricRandom; 2].map(|kind| lab.node(kind).expect("a host"));
    let (data, relay) = (tempfile::tempdir().expect("a directory"), SERVER_ADDRS[0].to_string());
    for (folder, args, expect) in [
        ("relay", &["--relay-ip", &relay][..], (Some(0), "relayed; 4 sent, 4 received")),
        ("none", &[], (Some(1), "failed to connect to bob: no_path")),
    ] {
        let mut server = Server::on_the_internet(&lab, &data.path().join(folder), args);
        let (url, token) = (server.url(), server.join_token());
        let mut other = Node::start(bob.command(meetpoint()), &url, "bob", Some(&token), &[]);
        other.event("behavior");
        let mut ping = alice.command(meetpoint());
        ping.args(["ping", "--timeout", "20s", "--rendezvous", &url, "bob"])
            .env("MEETPOINT_JOIN_TOKEN", &token);
        let output = ping.output().expect("it runs");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), expect.0, "{said}");
        for part in
            [expect.1, "bob is behind a symmetric NAT", "both NATs use a different port for each destination"]
        {
            assert!(said.contains(part), "{part}: {said}");
        }
        server.process.terminate().expect("a clean end");
    }
}
