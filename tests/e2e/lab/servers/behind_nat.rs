//! Replicated servers behind a router that does not support hairpinning.

use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::networks::forward_ports;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};

const SEED: &str = "/v1/clusters/default/seeds/main";

#[test]
fn a_node_that_reaches_a_follower_confirms_the_seed() {
    let Some(mut lab) = lab_or_skip("a_node_that_reaches_a_follower_confirms_the_seed") else { return };
    let mut router = lab.gateway(NatKind::PortRestricted).unwrap();
    let hosts = [(); 2].map(|()| lab.host_behind(&mut router).unwrap());
    let laptop = lab.node(NatKind::PortRestricted).unwrap();
    forward_ports(&lab, &router, &hosts[1]);

    let data = tempfile::tempdir().unwrap();
    let secret = data.path().join("secret");
    std::fs::write(&secret, "a phrase that all servers share").unwrap();
    let serve = |number: usize, more: &[&str]| {
        let raft = format!("--raft-addr={}:8081", hosts[number].addr());
        let flags = [&[raft.as_str(), "--secret-file", secret.to_str().unwrap()], more].concat();
        Server::start(hosts[number].command(meetpoint()), &data.path().join(number.to_string()), &flags)
    };
    let leader = serve(0, &[]);
    let follower = serve(1, &[&format!("--join={}:8081", hosts[0].addr())]);
    follower.process.expect_log("joined the replicated servers", STEP_TIMEOUT).unwrap();

    let wait_for_seed = |field: &str, value: &str| {
        poll(STEP_TIMEOUT, POLL_INTERVAL, || {
            let (_, seed) = leader.operate(&hosts[0], "GET", SEED, "");
            (seed[field] == value).then_some(()).ok_or_else(|| seed.to_string())
        });
    };
    let seed = format!(r#"{{"host": "{}", "port": 8080}}"#, router.addr());
    assert_eq!(leader.operate(&hosts[0], "PUT", SEED, &seed).0, 201);
    wait_for_seed("reason", "seed_unreachable");

    let url = format!("https://{}:8080", router.addr());
    let mut node = Node::start(laptop.command(meetpoint()), &url, "laptop", Some(&leader.join_token()), &[]);
    node.event("joined");
    wait_for_seed("status", "up");
}
