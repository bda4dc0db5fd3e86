//! A router gets a new public address, but keeps translating existing flows to the old one.

use std::time::{Duration, Instant};

use meetpoint_lab::{NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{shell, succeeds};
use meetpoint_test_support::lab::lab_or_skip;

const NEW_IP: &str = "20.0.0.200";
/// This covers the detection and one quiet period, with a margin for a busy machine.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(150);

/// Renumbers the router of a node with these flags, and returns its new address as its peer sees
/// it. Returns `None` if the lab is unavailable.
fn recover(test: &str, flags: &[&str]) -> Option<String> {
    let mut lab = lab_or_skip(test)?;
    let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let home = lab.host_behind(&mut gateway).expect("a host");
    let away = lab.node(NatKind::PortRestricted).expect("a host");
    let router = lab.router(&gateway);
    shell(&router, "echo 30 > /proc/sys/net/netfilter/nf_conntrack_udp_timeout_stream");

    let data = tempfile::tempdir().expect("a directory");
    let relay = SERVER_ADDRS[0].to_string();
    let server =
        Server::on_the_internet(&lab, &data.path().join("data"), &["--relay-ip", &relay, "--admit-relayed"]);
    let url = server.url();
    let token = server.join_token();

    let mut bob = Node::start(home.command(meetpoint()), &url, "bob", Some(&token), flags);
    bob.event("classified");
    let args = ["--connect", "bob", "--ping-interval", "200ms"];
    let mut alice = Node::start(away.command(meetpoint()), &url, "alice", Some(&token), &args);
    alice.event_where("path", |path| path["kind"] == "direct");
    alice.event("echo");

    shell(&router, &format!("ip addr add {NEW_IP}/24 dev wan"));
    succeeds(router.command("nft").arg(format!(
        "table ip renumbered {{
            chain translate {{ type nat hook postrouting priority 95; oifname wan snat to {NEW_IP}; }}
            chain outbound {{ type filter hook postrouting priority 200; oifname wan ip saddr != {NEW_IP} drop; }}
            chain inbound {{ type filter hook prerouting priority -400; iifname wan ip daddr != {NEW_IP} drop; }}
        }}"
    )));

    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    let remote = loop {
        let path = alice.event_within("path", deadline.saturating_duration_since(Instant::now()));
        let remote = path["remote"].as_str().unwrap_or_default();
        if path["kind"] == "direct" && remote.starts_with(NEW_IP) {
            break remote.to_owned();
        }
    };
    bob.process.expect_log("stale NAT entry", STEP_TIMEOUT).expect("the cause is logged");

    while alice.take_passed("echo").is_some() {}
    alice.event("echo");
    Some(remote)
}

#[test]
fn a_node_leaves_a_stale_nat_entry_behind() {
    recover("a_node_leaves_a_stale_nat_entry_behind", &["--echo"]);
}

#[test]
fn a_fixed_port_outlasts_a_stale_nat_entry() {
    if let Some(remote) = recover("a_fixed_port_outlasts_a_stale_nat_entry", &["--echo", "--port", "4100"]) {
        assert_eq!(remote, format!("{NEW_IP}:4100"));
    }
}
