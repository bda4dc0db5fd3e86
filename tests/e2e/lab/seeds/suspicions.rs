//! Checks that `status` and `explain` report problems in the network of a server or seed, instead of
//! attributing them to the nodes.

use meetpoint_lab::NatKind;
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::lab_or_skip;

use super::{CLUSTER, Home, forward_ports};

/// What runs behind the faulty router.
#[derive(Clone, Copy)]
enum Deployment {
    Server,
    ServerWithoutRelay,
    Seed,
}

/// Adds an nftables chain to the router, and expects a warning until the chain is removed.
fn check(deployment: Deployment, chain: &str, warning: &str) {
    let Some(mut lab) = lab_or_skip(warning) else { return };
    let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let machine = lab.host_behind(&mut gateway).expect("a host");
    let router = lab.router(&gateway);
    let public = gateway.addr().to_string();
    forward_ports(&lab, &gateway, &machine);
    shell(&router, &format!("nft 'table ip fault {{ chain faulty {{ {chain}; }}; }}'"));

    let home = match deployment {
        Deployment::Server => Home::start(&machine, &["--public", &public]),
        Deployment::ServerWithoutRelay => Home::start(&machine, &["--seed", &format!("main@{public}:8080")]),
        Deployment::Seed => Home::in_office(&mut lab, &[]).0,
    };
    let _seed = matches!(deployment, Deployment::Seed).then(|| home.add_seed("cloud", &machine));
    let mut start = |name: &str| {
        let host = lab.node(NatKind::PortRestricted).expect("a host");
        home.node(&host, &public, name, &[])
    };
    let nodes = ["alice", "bob", "carol"].map(&mut start);

    home.wait_for("/v1/status", |status| status["warnings"].to_string().contains(warning));
    home.wait_for(&format!("{CLUSTER}/paths/alice/bob"), |pair| pair["text"].to_string().contains(warning));
    let explanation = home.run("explain alice bob");
    for guess in ["symmetric", "has no UDP"] {
        assert!(!explanation.contains(guess), "{explanation}");
    }

    shell(&router, "nft delete table ip fault");
    // The router keeps rewriting the flows that already exist.
    if chain.contains("masquerade") {
        drop(nodes);
    }
    let _dave = start("dave");
    home.wait_for("/v1/status", |status| !status["warnings"].to_string().contains(warning));
}

fn rewrite(protocols: &str) -> String {
    format!("type nat hook postrouting priority 90; oifname lan meta l4proto {{ {protocols} }} masquerade")
}

fn block(port: u16) -> String {
    format!("type filter hook prerouting priority -300; iifname wan udp dport {port} drop")
}

#[test]
fn a_port_forwarder_that_rewrites_source_addresses_is_reported() {
    for protocols in ["tcp, udp", "udp"] {
        check(Deployment::Server, &rewrite(protocols), "source address of STUN requests to the server");
        check(Deployment::Seed, &rewrite(protocols), "source address of STUN requests to seed cloud");
    }
}

#[test]
fn a_blocked_stun_port_is_reported() {
    check(Deployment::Server, &block(3478), "UDP port 3478 of the server");
    check(Deployment::ServerWithoutRelay, &block(3478), "UDP port 3478 of the server");
    check(Deployment::Seed, &block(3478), "UDP port 3478 of seed cloud");
}

#[test]
fn a_blocked_alternate_port_is_reported() {
    check(Deployment::Server, &block(3479), "UDP port 3479 of the server");
    check(Deployment::Seed, &block(3479), "UDP port 3479 of seed cloud");
}
