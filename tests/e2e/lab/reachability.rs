//! The answer to a seed's change foretells what happens to the nodes, and their reachability shows it afterwards.

use meetpoint_lab::{Host, Lab, NatKind, SERVER_PRIVATE_ADDR};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use serde_json::{Value, json};
use tempfile::TempDir;

const PUBLIC_SEED: &str = r#"{"host": "20.0.0.1", "port": 8080}"#;

/// A server on the lab's public host, whose cluster has no public seed yet.
struct Rig {
    server: Server,
    lab: Lab,
    home: TempDir,
}

impl Rig {
    fn start(test: &str, flags: &[&str]) -> Option<Self> {
        let lab = lab_or_skip(test)?;
        let home = tempfile::tempdir().expect("a directory");
        let server =
            Server::start(lab.server().command(meetpoint()), &home.path().join("meetpoint-data"), flags);
        Some(Self { server, lab, home })
    }

    fn office(&mut self, kind: NatKind) -> Host {
        let mut gateway = self.lab.gateway(kind).expect("a gateway");
        self.lab.link_privately(&gateway).expect("a link");
        self.lab.host_behind(&mut gateway).expect("a host")
    }

    fn join(&self, host: &Host, server: &str, name: &str, flags: &[&str]) -> Node {
        let url = format!("https://{server}:8080");
        let mut node =
            Node::start(host.command(meetpoint()), &url, name, Some(&self.server.join_token()), flags);
        node.event("joined");
        node
    }

    /// Sends a request about the default cluster, which has to get this status.
    #[track_caller]
    fn rest(&self, method: &str, path: &str, body: &str, status: u16) -> Value {
        let path = format!("/v1/clusters/default{path}");
        let (found, answer) = self.server.operate(self.lab.server(), method, &path, body);
        assert_eq!(found, status, "{answer}");
        answer
    }

    fn command(&self, line: &str) -> std::process::Command {
        let mut command = self.lab.server().command(meetpoint());
        command.current_dir(self.home.path()).env("HOME", self.home.path()).args(line.split(' '));
        command
    }

    /// Waits until the node reports this reachability, checks that REST agrees, and returns the public address.
    #[track_caller]
    fn check(&self, node: &mut Node, name: &str, reachability: &str) -> Value {
        // A node that declares itself public may be classified before its address is observed.
        let event = node.event_where("classified", |event| {
            event["reachability"] == reachability
                && (reachability != "public" || event["public_address"].is_string())
        });
        let page = self.rest("GET", "/nodes", "", 200);
        let listed = page["items"].as_array().expect("a list").iter().find(|item| item["name"] == name);
        let listed = listed.expect("the node");
        assert_eq!(listed["reachability"], reachability);
        assert_eq!(listed["public_address"], event["public_address"]);
        event["public_address"].clone()
    }
}

#[test]
fn an_upgrade_and_its_reversal_are_foretold_and_shown() {
    let Some(mut rig) = Rig::start("an_upgrade_and_its_reversal_are_foretold_and_shown", &[]) else {
        return;
    };
    let office = rig.office(NatKind::PortRestricted);
    let mut alice = rig.join(&office, &SERVER_PRIVATE_ADDR.to_string(), "alice", &[]);
    assert_eq!(rig.check(&mut alice, "alice", "private_only"), Value::Null);

    let printed = succeeds(&mut rig.command("seeds put --dry-run main@20.0.0.1:8080"));
    for part in ["dry run", "effective network type changes to PUBLIC", "1 node will be upgraded", "no relay"]
    {
        assert!(printed.contains(part), "{part}: {printed}");
    }
    let foretold = rig.rest("PUT", "/seeds/main?dry_run=true", PUBLIC_SEED, 200);
    rig.rest("GET", "/seeds/main", "", 404);
    assert_eq!(rig.rest("PUT", "/seeds/main", PUBLIC_SEED, 201)["effect"], foretold["effect"]);
    let address = rig.check(&mut alice, "alice", "hole_punching");
    assert!(address.as_str().expect("an address").starts_with(&format!("{}:", office.public_addr())));
    assert!(succeeds(&mut rig.command("nodes")).contains("hole punching"));
    started(&mut rig.command("events --follow --after 0"), "reachability: hole punching");
    assert_eq!(rig.rest("PUT", "/seeds/main", PUBLIC_SEED, 200)["effect"]["upgraded"], 0);

    let outside = rig.lab.node(NatKind::Open).expect("a host");
    let mut carol = rig.join(&outside, "20.0.0.1", "carol", &["--node-network-type", "PUBLIC"]);
    rig.check(&mut carol, "carol", "public");
    for (method, query, body) in [
        ("PATCH", "?dry_run=true", r#"{"approved": false}"#),
        ("DELETE", "?dry_run=true", ""),
        ("DELETE", "", ""),
    ] {
        let effect = &rig.rest(method, &format!("/seeds/main{query}"), body, 200)["effect"];
        assert_eq!(effect["rejected"][0]["code"], "public_node_in_private_cluster", "{method}{query}");
        assert_eq!(effect["rejected"][0]["nodes"], json!(["carol"]));
    }
    assert_eq!(rig.check(&mut alice, "alice", "private_only"), Value::Null);
}

#[test]
fn a_node_without_udp_becomes_relay_only() {
    let flags = ["--relay-ip", "20.0.0.1", "--admit-relayed"];
    let Some(mut rig) = Rig::start("a_node_without_udp_becomes_relay_only", &flags) else { return };
    let office = rig.office(NatKind::UdpBlocked);
    let mut alice = rig.join(&office, &SERVER_PRIVATE_ADDR.to_string(), "alice", &[]);
    let effect = &rig.rest("PUT", "/seeds/main", PUBLIC_SEED, 201)["effect"];
    assert_eq!(effect["relay"], true);
    assert!(!effect.to_string().contains("no relay"), "{effect}");
    rig.check(&mut alice, "alice", "relay_only");
}

#[test]
fn a_loopback_node_is_foretold_to_be_rejected_only_if_it_can_not_move() {
    for (listener, upgraded, code) in
        [("0.0.0.0:8080", 1, None), ("127.0.0.1:8080", 0, Some("loopback_in_public_cluster"))]
    {
        let test = "a_loopback_node_is_foretold_to_be_rejected_only_if_it_can_not_move";
        let Some(rig) = Rig::start(test, &["--http", listener]) else { return };
        let _local = rig.join(rig.lab.server(), "127.0.0.1", "local", &[]);
        let effect = &rig.rest("PUT", "/seeds/main?dry_run=true", PUBLIC_SEED, 200)["effect"];
        assert_eq!(effect["upgraded"], upgraded);
        assert_eq!(effect["rejected"][0]["code"].as_str(), code);
    }
}

#[test]
fn a_dry_run_is_refused_like_the_change() {
    let flags = ["--cluster-network-type", "PRIVATE"];
    let Some(rig) = Rig::start("a_dry_run_is_refused_like_the_change", &flags) else { return };
    let refusal = rig.rest("PUT", "/seeds/main?dry_run=true", PUBLIC_SEED, 422);
    assert_eq!(refusal["code"], "public_seed_in_private_cluster");
    // A misspelt parameter must not make the change.
    rig.rest("DELETE", "/seeds/default?dryrun=true", "", 400);
}
