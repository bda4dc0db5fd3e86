//! The relay that is enabled by registering the server's own address as a seed.

use std::process::Command;
use std::time::Duration;

use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::command::{fails, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::networks::Site;
use serde_json::json;

use super::{CLUSTER, Home, connects, is_seen_at};

/// Starts a server behind a router that only forwards the ports of the README.
fn behind_router(lab: &mut Lab) -> Home {
    let (home, router) = Home::in_office(lab, &[]);
    let rules = format!(
        "table ip ports {{ chain inbound {{ type nat hook prerouting priority -110; \
         iifname wan tcp dport 8080 dnat to {0}; iifname wan udp dport {{ 3478, 3479 }} dnat to {0}; }}; }}",
        home.host.addr()
    );
    succeeds(lab.router(&router).command("nft").arg(rules));
    home
}

fn ping(home: &Home, from: &Host, peer: &str) -> Command {
    let url = format!("https://{}:8080", home.host.public_addr());
    let mut command = from.command(meetpoint());
    command.args([
        "ping",
        "--rendezvous",
        &url,
        "--join-token",
        &home.server.join_token(),
        "--count",
        "1",
        peer,
    ]);
    command.env("XDG_CONFIG_HOME", home.path("ping"));
    command
}

#[track_caller]
fn is_relayed(home: &Home, from: &Host, peer: &str) {
    let output = succeeds(&mut ping(home, from, peer));
    assert!(output.contains("relayed"), "{output}");
}

/// Waits for a new echo.
fn resumes(node: &mut Node) {
    while node.next_event("echo", Duration::ZERO).is_ok() {}
    node.event("echo");
}

#[test]
fn a_request_turns_the_relay_on_and_off_for_running_nodes() {
    let Some(mut lab) = lab_or_skip("a_request_turns_the_relay_on_and_off") else { return };
    let mut home = behind_router(&mut lab);
    let public = home.host.public_addr();
    let [phone, tablet] = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    let office = Site::new(&mut lab);
    office.pass_only(8080);

    assert!(home.run(&format!("seeds put main@{public}:8080")).contains("has no relay"));
    let mut bob = home.node(&phone, public, "bob", &["--echo"]);
    is_seen_at(&mut bob, phone.public_addr());

    assert!(home.run(&format!("seeds put --relay main@{public}:8080")).contains("will relay"));
    let mut alice = home.node(&tablet, public, "alice", &["--connect", "bob"]);
    connects(&mut alice, "relayed");
    assert_eq!(bob.process.output().to_string().matches(r#""event":"joined""#).count(), 1);

    let mut carol = home.node(&office.host, public, "carol", &["--echo"]);
    carol.event("joined");
    is_relayed(&home, &tablet, "carol");
    is_relayed(&home, &office.host, "bob");

    // Neither a request without the field nor a restart turns the relay off.
    home.run(&format!("seeds put main@{public}:8080"));
    home.server.process.kill().expect("it stops");
    home.server = Server::start(home.host.command(meetpoint()), &home.server.data, &[]);
    home.wait_for("/v1/status", |status| status["clusters"][0]["nodes_present"] == 3);
    is_relayed(&home, &tablet, "carol");
    resumes(&mut alice);
    home.wait_for("/v1/status", |status| status["warnings"] == json!([]));

    assert!(home.run(&format!("seeds put --relay=false main@{public}:8080")).contains("stop relaying"));
    assert_eq!(home.get(CLUSTER)["admit_relayed"], false);
    std::thread::scope(|scope| {
        let mut without_udp = ping(&home, &office.host, "bob");
        scope.spawn(move || fails(&mut without_udp, "no relay is available"));

        // The wording depends on whether the new node has already identified its NAT.
        fails(&mut ping(&home, &tablet, "bob"), "no relay");
    });
}

#[test]
fn relayed_nodes_move_to_the_turn_relay_of_a_new_seed() {
    let Some(mut lab) = lab_or_skip("relayed_nodes_move_to_the_turn_relay_of_a_new_seed") else { return };
    let home = behind_router(&mut lab);
    let public = home.host.public_addr();
    let [phone, tablet] = [(); 2].map(|()| lab.node(NatKind::SymmetricRandom).expect("a host"));
    home.run(&format!("seeds put --relay main@{public}:8080"));
    let _bob = home.node(&phone, public, "bob", &["--echo"]);
    let mut alice = home.node(&tablet, public, "alice", &["--connect", "bob"]);
    connects(&mut alice, "relayed");

    // Working UDP is no reason to replace an allocation on a relay that has no UDP port.
    for _ in 0..3 {
        resumes(&mut alice);
    }
    let paths = alice.process.output().to_string().matches(r#""event":"path""#).count();
    assert_eq!(paths, 1, "{}", alice.process.output());

    let rented = lab.node(NatKind::Open).expect("a host");
    let _seed = home.add_seed("cloud", &rented);
    is_relayed(&home, &tablet, "bob");
    alice.event_where("path", |path| path["remote"].as_str().is_some_and(|to| !to.starts_with("192.0.2.1:")));
    resumes(&mut alice);
}
