//! `serve --public` is all that a public host needs, wherever its address is.

use std::net::SocketAddr;
use std::path::Path;

use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{fails, shell, succeeds};
use meetpoint_test_support::lab::{EtcFiles, lab_or_skip};
use serde_json::{Value, json};

fn serve(host: &Host, data: &Path, flags: &str) -> Server {
    let flags: Vec<&str> = flags.split(' ').collect();
    let server = Server::start(host.command(meetpoint()), data, &flags);
    Server { http: SocketAddr::from(([127, 0, 0, 1], server.http.port())), ..server }
}

fn get(server: &Server, host: &Host, path: &str) -> Value {
    server.operate(host, "GET", path, "").1
}

/// Two ordinary NATs connect directly, and a node without UDP is admitted and relayed.
fn assert_nodes_meet(lab: &mut Lab, server: &Server, url: &str) {
    let mut start = |kind, name, flags: &[&str]| {
        let host = lab.node(kind).expect("a host");
        Node::start(host.command(meetpoint()), url, name, Some(&server.join_token()), flags)
    };
    let _home = start(NatKind::PortRestricted, "home", &["--echo"]);
    let mut office = start(NatKind::PortRestricted, "office", &["--connect", "home"]);
    let mut hotel = start(NatKind::UdpBlocked, "hotel", &["--connect", "home"]);
    while office.event("path")["kind"] != "direct" {}
    assert_eq!(hotel.event("path")["kind"], "relayed");
    hotel.event("echo");
}

#[test]
fn a_public_host_finds_its_address_and_restarts_with_another() {
    let Some(mut lab) = lab_or_skip("a_public_host_finds_its_address_and_restarts_with_another") else {
        return;
    };
    let data = tempfile::tempdir().expect("a directory");
    lab.add_second_address().expect("a second address");
    for (flags, host, port) in
        [("--public auto", "20.0.0.1", 8080), ("--public 20.0.0.2:443", "20.0.0.2", 443)]
    {
        let mut server = serve(lab.server(), data.path(), flags);
        let seeds = get(&server, lab.server(), "/v1/clusters/default/seeds");
        let seeds = seeds["items"].as_array().expect("seeds").iter();
        assert_eq!(
            seeds.map(|seed| json!([seed["host"], seed["port"]])).collect::<Vec<_>>(),
            [json!([host, port])]
        );
        assert_nodes_meet(&mut lab, &server, &format!("https://{host}:{port}"));
        server.process.terminate().expect("it ends");
    }
}

#[test]
fn behind_a_one_to_one_nat_the_address_has_to_be_named() {
    let Some(mut lab) = lab_or_skip("behind_a_one_to_one_nat_the_address_has_to_be_named") else { return };
    let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let host = lab.host_behind(&mut gateway).expect("a host");
    let rules = format!(
        "flush ruleset\ntable ip cloud {{\nchain inbound {{ type nat hook prerouting priority -100; iifname wan dnat to {}; }}\n\
         chain outbound {{ type nat hook postrouting priority 100; oifname wan masquerade; }}\n}}",
        host.addr()
    );
    succeeds(lab.router(&gateway).command("nft").arg(rules));
    let _names =
        EtcFiles::of(&host, &[("hosts", &format!("{} meet.test\n127.0.1.1 own.test\n", gateway.addr()))]);
    let data = tempfile::tempdir().expect("a directory");
    for (address, words) in [
        ("auto", "no public address found"),
        ("10.0.1.2", "is a private address"),
        ("own.test", "/etc/hosts"),
    ] {
        fails(
            host.command(meetpoint()).arg("serve").current_dir(&data).env("MEETPOINT_PUBLIC", address),
            words,
        );
    }
    let server = serve(&host, data.path(), "--public meet.test");
    assert_nodes_meet(&mut lab, &server, &format!("https://{}:8080", gateway.addr()));
}

#[test]
fn the_relay_has_the_addresses_of_the_public_name() {
    let Some(mut lab) = lab_or_skip("the_relay_has_the_addresses_of_the_public_name") else { return };
    lab.enable_ipv6().expect("IPv6");
    lab.add_second_address().expect("a second address");
    lab.add_second_ipv6_address().expect("a second address");
    let hosts = ("hosts", "20.0.0.2 meet.test\n2a0f::2 meet.test\n");
    let _names = EtcFiles::of(lab.server(), &[hosts]);
    let data = tempfile::tempdir().expect("a directory");
    let both = serve(lab.server(), &data.path().join("both"), "--public meet.test");
    both.process
        .expect_log(r#"relay="20.0.0.2, 2a0f::2""#, STEP_TIMEOUT)
        .expect("not the machine's first addresses");

    let host = lab.ipv6_host().expect("a host");
    shell(&host, "ip addr add 10.0.0.5/32 dev lo");
    let six = serve(&host, &data.path().join("six"), "--public auto");
    six.process.expect_log(r#"relay="2a0f::b""#, STEP_TIMEOUT).expect("no private address");
}

#[test]
fn admitting_relayed_nodes_without_a_relay_is_a_warning() {
    let Some(lab) = lab_or_skip("admitting_relayed_nodes_without_a_relay_is_a_warning") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let warns = |server: &Server| {
        get(server, lab.server(), "/v1/status")["warnings"].to_string().contains("no_relay")
    };
    let mut server = serve(lab.server(), data.path(), "--public auto");
    assert!(!warns(&server));
    server.process.terminate().expect("it ends");

    let server = serve(lab.server(), data.path(), "--public auto --relay-ip off");
    server.process.expect_log("no_relay", STEP_TIMEOUT).expect("a warning");
    assert!(warns(&server));
    server.operate(lab.server(), "PATCH", "/v1/clusters/default", r#"{"admit_relayed": false}"#);
    assert!(!warns(&server));
}
