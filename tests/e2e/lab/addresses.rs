//! A server's addresses: they change while it runs, or none is configured.

use meetpoint_lab::{Host, NatKind, SERVER_ADDRS_V6};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::poll::wait_until;
use serde_json::Value;

/// Returns the status of `/readyz`, its entry for the relay, and the codes of the server's warnings.
fn told(server: &Server, host: &Host) -> (u16, Value, Vec<String>) {
    let (status, ready) = server.operate(host, "GET", "/readyz", "");
    let checks = ready["checks"].as_array().expect("checks");
    let relay = checks.iter().find(|check| check["name"] == "relay").expect("a relay");
    let warnings = server.operate(host, "GET", "/v1/status", "").1["warnings"].clone();
    let codes = warnings.as_array().expect("warnings").iter().map(|warning| warning["code"].as_str());
    (status, relay["ok"].clone(), codes.flatten().map(str::to_owned).collect())
}

/// Losing a configured relay address causes a warning. An address that the server has found itself is replaced.
#[test]
fn a_lost_relay_address_is_reported_or_replaced() {
    let Some(mut lab) = lab_or_skip("a_lost_relay_address_is_reported_or_replaced") else { return };
    let host = lab.node(NatKind::Open).expect("a host");
    let data = tempfile::tempdir().expect("a directory");
    let (before, after) = (host.addr().to_string(), "20.0.0.250");
    // The two servers share a machine, so they cannot use the default ports.
    let [given, found] = [&*before, "auto"].map(|ip| {
        let args =
            ["--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0", "--relay-ip", ip];
        Server::start(host.command(meetpoint()), &data.path().join(ip), &args)
    });
    let missing = "relay_ip_missing".to_owned();
    for server in [&given, &found] {
        let (status, relay, warnings) = told(server, &host);
        assert_eq!((status, relay, warnings.contains(&missing)), (200, Value::Bool(true), false));
    }
    shell(&host, &format!("ip addr add {after}/24 dev wan"));
    shell(&host, &format!("ip addr del {before}/24 dev wan"));
    // Removing a primary address also removes the secondary ones of its network, unless the system promotes them.
    shell(&host, &format!("ip addr replace {after}/24 dev wan"));
    given
        .process
        .expect_log(&format!("address {before} is no longer assigned"), STEP_TIMEOUT)
        .expect("it tells");
    found.process.expect_log(after, STEP_TIMEOUT).expect("it takes the new one");
    let (status, relay, warnings) = told(&given, &host);
    assert_eq!((status, relay, warnings.contains(&missing)), (503, Value::Bool(false), true));
    let (status, relay, warnings) = told(&found, &host);
    assert_eq!((status, relay, warnings.contains(&missing)), (200, Value::Bool(true), false));
    shell(&host, &format!("ip addr add {before}/24 dev wan"));
    given.process.expect_log("warning cleared", STEP_TIMEOUT).expect("it goes on");
    // The result of `/readyz` is cached for a moment.
    wait_until(|| told(&given, &host).0 == 200, || format!("{:?}", told(&given, &host)));
    assert!(!told(&given, &host).2.contains(&missing));
}

/// Without `--http` and `--stun` a server listens on IPv4 and IPv6, however the system treats wildcard addresses, and sees IPv4 clients
/// with their IPv4 addresses.
#[test]
fn a_server_listens_on_both_families() {
    let Some(mut lab) = lab_or_skip("a_server_listens_on_both_families") else { return };
    lab.enable_ipv6().expect("IPv6");
    let (six, four) = (lab.ipv6_host().expect("a host"), lab.node(NatKind::Open).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    shell(lab.server(), "sysctl -qw net.ipv6.bindv6only=1");
    let [ipv4, ipv6] = ["20.0.0.1:8080".to_owned(), format!("[{}]:8080", SERVER_ADDRS_V6[0])];
    let args = ["--seed", &format!("main@{ipv6}"), "--admit-relayed"];
    let server = Server::start(lab.server().command(meetpoint()), data.path(), &args);
    assert_eq!(server.http.to_string(), "0.0.0.0:8080", "what scripts read");
    let _nodes = [(&six, "six", &ipv6), (&four, "four", &ipv4)].map(|(host, name, at)| {
        let url = format!("https://{at}");
        let mut node = Node::start(host.command(meetpoint()), &url, name, Some(&server.join_token()), &[]);
        node.event("joined");
        node.event("classified");
        node
    });
    let (_, nodes) = server.operate(lab.server(), "GET", "/v1/clusters/default/nodes", "");
    let sources = nodes["items"].as_array().expect("nodes").iter();
    let sources: Vec<&str> = sources.filter_map(|node| node["presence"]["source"].as_str()).collect();
    let ipv4 = format!("{}:", four.addr());
    assert!(sources.iter().any(|source| source.starts_with(&ipv4)), "{sources:?}");
}
