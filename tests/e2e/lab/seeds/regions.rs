//! Regions, capacities and draining of seeds, as an operator and a WebRTC client see them.

use std::process::Command;

use meetpoint_lab::{Host, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint, send_signal};
use meetpoint_test_support::command::{fails, succeeds};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::poll::poll;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::{CLUSTER, Home, POLL_INTERVAL, connects};

fn credentials(home: &Home, field: &str, value: &str) -> (u16, Value) {
    let body = json!({ "user": "alice", field: value }).to_string();
    home.server.operate(&home.host, "POST", "/v1/relay/credentials", &body)
}

/// Waits until the `iceServers` for a request with this field name these machines, and returns the first entry.
#[track_caller]
pub(super) fn offers(home: &Home, field: &str, value: &str, hosts: &[&Host]) -> Value {
    let expected: Vec<Value> =
        hosts.iter().map(|host| format!("stun:{}:3478", host.public_addr()).into()).collect();
    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        let made = credentials(home, field, value).1;
        let named = made["iceServers"].as_array().into_iter().flatten().map(|entry| &entry["urls"][0]);
        named.eq(&expected).then(|| made["iceServers"][0].clone()).ok_or_else(|| made.to_string())
    })
}

/// Has clients of coturn send messages to each other through the relay of an entry of `iceServers`.
pub(super) fn uclient(host: &Host, entry: &Value, transport: &str, messages: &str) -> Command {
    let suffix = format!("?transport={transport}");
    let mut urls = entry["urls"].as_array().expect("URLs").iter().filter_map(Value::as_str);
    let addr = urls.find_map(|url| url.strip_prefix("turn:")?.strip_suffix(&suffix)?.rsplit_once(':'));
    let (ip, port) = addr.expect("a URL for TURN");
    let [user, password] = ["username", "credential"].map(|field| entry[field].as_str().expect("a text"));
    let mut command = host.command("turnutils_uclient");
    command.args((transport == "tcp").then_some("-t"));
    command.args([
        "-y", "-c", "-m", "2", "-n", messages, "-z", "20", "-u", user, "-w", password, "-p", port, ip,
    ]);
    command
}

#[test]
fn a_turn_client_uses_the_open_seeds_of_a_server_without_a_relay() {
    let name = "a_turn_client_uses_the_open_seeds_of_a_server_without_a_relay";
    if !is_installed("turnutils_uclient") {
        return skip(name, "coturn is not installed");
    }
    let Some(mut lab) = lab_or_skip(name) else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let [east, west, client] = [(); 3].map(|()| lab.node(NatKind::Open).expect("a host"));
    assert_eq!(credentials(&home, "region", "eu").1["code"], "relay_off");
    let _seeds = [("east", &east, "eu"), ("west", &west, "us")].map(|(name, host, region)| {
        let invitation = home.invite(&format!("{name}@{}:8080 --region {region}", host.public_addr()));
        home.start_seed(host, name, &[&invitation])
    });
    let at_east = offers(&home, "region", "eu", &[&east, &west]);
    let at_west = offers(&home, "region", "US", &[&west, &east]);
    assert_eq!(credentials(&home, "client_ip", "nonsense").0, 422);
    let heard = succeeds(&mut uclient(&client, &at_east, "udp", "10"));
    assert!(heard.contains("Total lost packets 0 "), "{heard}");

    home.run(&format!("seeds put west@{}:8080 --capacity 2", west.public_addr()));
    let call = Process::spawn("call", &mut uclient(&client, &at_west, "tcp", "100000")).expect("it starts");
    home.wait_for_seed("west", "state", "full");
    offers(&home, "region", "us", &[&east]);
    fails(&mut home.command("seeds drain west --wait --patience 1s"), "which is still draining");
    drop(call);
    assert!(home.run("seeds drain west --wait --patience 20s").contains("west is drained"));
    let list = home.run("seeds list");
    let words: Vec<&str> = list.split_whitespace().collect();
    assert!(words.ends_with(&["us", "draining", "0/2"]), "{list}");
    offers(&home, "region", "us", &[&east]);
    home.run("seeds undrain west");
    offers(&home, "region", "us", &[&west, &east]);
    for action in ["seed.drain", "seed.undrain"] {
        assert!(home.get(&format!("/v1/audit?action={action}")).to_string().contains("default/west"));
    }
}

#[test]
fn a_seed_keeps_the_region_of_its_invitation_and_its_drain_across_a_restart() {
    let Some(mut lab) = lab_or_skip("a_seed_keeps_the_region_of_its_invitation") else { return };
    let rented = lab.node(NatKind::Open).expect("a host");
    let home = Home::start(lab.server(), &["--public", "20.0.0.1", "--region", "eu"]);
    let invitation = home.invite("cloud --region us --capacity 100");
    let mut seed = home.start_seed(&rented, "cloud", &[&invitation]);
    offers(&home, "region", "us", &[&rented, lab.server()]);
    offers(&home, "region", "eu", &[lab.server(), &rented]);
    let is_listed = |state: &str| {
        home.wait_for("/v1/sites", |sites| {
            let site = &sites["items"][1];
            site["id"] == "seed:cloud"
                && site["region"] == "us"
                && site["capacity"] == 100
                && site["state"] == state
        });
    };
    is_listed("open");
    home.run("seeds drain cloud");
    let mut command = home.command("events --follow --after 0 --types seed:relay");
    let mut events = Process::spawn("events", &mut command).expect("it starts");
    let is_told = |line: &str| line.ends_with("seed cloud is draining").then_some(());
    events.expect_line("the drain", STEP_TIMEOUT, is_told).expect("an event");
    seed.kill().expect("SIGKILL");
    is_listed("down");
    let _seed = home.start_seed(&rented, "cloud", &[]);
    is_listed("draining");
    offers(&home, "region", "us", &[lab.server()]);
}

#[test]
fn relayed_nodes_leave_a_drained_seed_and_their_round_trips_are_listed() {
    let Some(mut lab) = lab_or_skip("relayed_nodes_leave_a_drained_seed") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let second = lab.node(NatKind::Open).expect("a host");
    let [left, right] = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    let _first = home.add_seed("first", lab.server());
    let _bob = home.node(&left, SERVER_ADDRS[0], "bob", &["--echo"]);
    let mut alice = home.node(&right, SERVER_ADDRS[0], "alice", &["--connect", "bob"]);
    connects(&mut alice, "relayed");
    home.wait_for(&format!("{CLUSTER}/seeds/first"), |seed| seed["allocations"].as_u64() > Some(0));
    let _second = home.add_seed("second", &second);
    home.wait_for("/v1/sites", |sites| {
        sites["items"][0]["nodes"] == 2 && sites["items"][2]["node_rtt_ms"].is_number()
    });
    home.run("seeds drain first --wait --patience 90s");
    offers(&home, "client_ip", &left.public_addr().to_string(), &[&second]);
    connects(&mut home.node(&right, SERVER_ADDRS[0], "carol", &["--connect", "bob"]), "relayed");
}

#[test]
fn a_relayed_node_leaves_the_silent_seed_through_which_it_has_joined() {
    let Some(mut lab) = lab_or_skip("a_relayed_node_leaves_the_silent_seed") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let second = lab.node(NatKind::Open).expect("a host");
    let [left, right] = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    let first = home.add_seed("first", lab.server());
    let _bob = home.node(&left, SERVER_ADDRS[0], "bob", &["--echo"]);
    let mut alice = home.node(&right, SERVER_ADDRS[0], "alice", &["--connect", "bob"]);
    connects(&mut alice, "relayed");
    let _second = home.add_seed("second", &second);
    home.wait_for(&format!("{CLUSTER}/seeds/second"), |seed| seed["allocations"].as_u64() >= Some(2));
    send_signal(first.id(), Signal::SIGSTOP);
    // A step's timeout is shorter than that of a control connection.
    connects(&mut home.node(&right, second.public_addr(), "carol", &["--connect", "bob"]), "relayed");
}

/// Starts a caller and its peer at the lab's server, and waits for relayed data.
fn relayed_pair(home: &Home, hosts: &[Host; 2], name: &str, flags: &[&str]) -> [Node; 2] {
    let peer = format!("peer-of-{name}");
    let echo = home.node(&hosts[0], SERVER_ADDRS[0], &peer, &[flags, &["--echo"]].concat());
    let mut caller = home.node(&hosts[1], SERVER_ADDRS[0], name, &[flags, &["--connect", &peer]].concat());
    connects(&mut caller, "relayed");
    [caller, echo]
}

#[test]
fn new_pairs_relay_at_a_seed_while_the_server_has_no_room() {
    for quota in ["--relay-allocations=2", "--relay-allocations-per-source=1"] {
        let Some(mut lab) = lab_or_skip("new_pairs_relay_at_a_seed") else { return };
        let rented = lab.node(NatKind::Open).expect("a host");
        let hosts = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
        let home = Home::start(lab.server(), &["--public", "20.0.0.1", quota]);
        let _first = relayed_pair(&home, &hosts, "alice", &[]);
        let _seed = home.add_seed("cloud", &rented);
        relayed_pair(&home, &hosts, "bob", &[]);
        relayed_pair(&home, &hosts, "carol", &["--relay-only"]);
    }
}

#[test]
fn relay_only_nodes_measure_a_seed_and_keep_it_on_standby() {
    let Some(mut lab) = lab_or_skip("relay_only_nodes_measure_a_seed") else { return };
    let rented = lab.node(NatKind::Open).expect("a host");
    let hosts = [(); 2].map(|()| lab.node(NatKind::PortRestricted).expect("a host"));
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let _seed = home.add_seed("cloud", &rented);
    let _pair = relayed_pair(&home, &hosts, "alice", &["--relay-only"]);
    home.wait_for("/v1/sites", |sites| {
        let seed = &sites["items"][1];
        seed["node_rtt_ms"].is_number() && seed["relayed_bytes"].as_u64() > Some(0)
    });
}

/// The seed leads to the same server, whose refusal arrives before the node has sent its hello.
#[test]
fn a_node_that_leaves_a_draining_server_for_its_seed_returns_soon_and_by_websocket() {
    let Some(mut lab) = lab_or_skip("a_node_that_leaves_a_draining_server") else { return };
    let rented = lab.node(NatKind::Open).expect("a host");
    let hosts = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    // A server that works alone admits nodes while it drains, so this one shares its relay.
    let foreign = "other=lbtgmztgmztgmztgmztgmztgmztgmztgmztgmztgmztgmztgmzta";
    let flags = ["--public", "20.0.0.1", "--drain-timeout", "10m", "--foreign-cluster", foreign];
    let mut home = Home::start(lab.server(), &flags);
    let _seed = home.add_seed("cloud", &rented);
    let [mut alice, _peer] = relayed_pair(&home, &hosts, "alice", &[]);
    alice.event("joined");
    let log = home.server.process.output().to_string();
    assert!(!log.contains("draining"), "{log}");
    send_signal(home.server.process.id(), Signal::SIGTERM);
    alice.process.expect_log("the server is shutting down", STEP_TIMEOUT).expect("a refusal");
    home.server.process.kill().expect("SIGKILL");
    let _server = Server::start(home.host.command(meetpoint()), &home.server.data, &flags);
    alice.event("joined");
    let log = alice.process.output().to_string();
    assert!(!log.contains("long polling"), "{log}");
}
