//! Networks that decide which path is the best one.

use meetpoint_lab::NatKind;
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{fails, shell};
use meetpoint_test_support::lab::EtcFiles;
use meetpoint_test_support::networks::link_privately;

use super::{Rig, prints, url};

fn has_tun(test: &str) -> bool {
    let has_tun = std::fs::File::open("/dev/net/tun").is_ok();
    if !has_tun {
        meetpoint_test_support::lab::skip(test, "there is no /dev/net/tun");
    }
    has_tun
}

#[test]
fn nat64_with_the_well_known_prefix_needs_no_dns() {
    const TEST: &str = "nat64_with_the_well_known_prefix_needs_no_dns";
    let Some(rig) = Rig::new(TEST, &["tayga"], &[]).filter(|_| has_tun(TEST)) else { return };
    let _tayga = rig.site.nat64("64:ff9b::");
    let printed = format!("{:?}", rig.ping(&url(8080)).output().expect("it runs"));
    assert!(printed.contains("direct;") && !printed.contains("long polling"), "{printed}");
    prints(&mut rig.command(&url(8080), &["netcheck"]), "through NAT64 at 64:ff9b::1400:1");
    rig.site.filter("meta l4proto udp drop");
    prints(&mut rig.ping(&url(8080)), "through NAT64");
}

#[test]
fn the_prefix_of_nat64_is_looked_up() {
    const TEST: &str = "the_prefix_of_nat64_is_looked_up";
    let Some(rig) = Rig::new(TEST, &["tayga"], &[]).filter(|_| has_tun(TEST)) else { return };
    let _tayga = rig.site.nat64("2a0f:64::");
    fails(
        &mut rig.command(&url(8080), &["ping", "home", "--timeout", "12s"]),
        "could not reach the server through NAT64",
    );
    let _names = EtcFiles::of(&rig.site.host, &[("hosts", "2a0f:64::192.0.0.170 ipv4only.arpa.\n")]);
    prints(&mut rig.ping(&url(8080)), "direct;");
}

#[test]
fn a_network_specific_prefix_leads_to_private_servers_and_peers() {
    const TEST: &str = "a_network_specific_prefix_leads_to_private_servers_and_peers";
    let Some(mut rig) = Rig::new(TEST, &["tayga"], &[]).filter(|_| has_tun(TEST)) else { return };
    let office = rig.site.second_vlan(&mut rig.lab);
    let server = Server::start(office.command(meetpoint()), &rig.site.folder.path().join("private"), &[]);
    let url = "https://172.20.0.2:8080";
    let token = server.join_token();
    let mut printer = Node::start(office.command(meetpoint()), url, "printer", Some(&token), &["--echo"]);
    printer.event("joined");

    let _tayga = rig.site.nat64("fd64:1::");
    // A private cluster introduces only nodes that have a private address.
    shell(&rig.site.router, "ip addr add fd00:2::1/64 dev lan nodad");
    shell(&rig.site.host, "ip addr add fd00:2::2/64 dev wan nodad");
    let _names = EtcFiles::of(&rig.site.host, &[("hosts", "fd64:1::192.0.0.170 ipv4only.arpa.\n")]);
    let mut ping = rig.command(url, &["ping", "printer", "--count", "1", "--timeout", "20s"]);
    prints(ping.env("MEETPOINT_JOIN_TOKEN", token), "1 received");
}

#[test]
fn two_routed_networks_of_an_office_keep_their_data_inside() {
    let Some(mut rig) = Rig::new("two_routed_networks_of_an_office_keep_their_data_inside", &[], &[]) else {
        return;
    };
    let printer = rig.site.second_vlan(&mut rig.lab);
    let _printer = rig.node(&printer, "printer", &[]);
    prints(&mut rig.command(&url(8080), &["ping", "printer", "--count", "3"]), "direct;");
}

/// Networks with a common prefix need no setting.
#[test]
fn machines_of_a_cloud_use_its_private_network() {
    let named = ["--private-network", "172.31.0.0/16,192.168.0.0/16"];
    for (addr, flags) in [([172, 31, 32, 9], &[][..]), ([192, 168, 7, 9], &named)] {
        let Some(mut rig) = Rig::new("machines_of_a_cloud_use_its_private_network", &[], flags) else {
            return;
        };
        let [web, database] = [(); 2].map(|()| rig.lab.node(NatKind::Open).expect("a host"));
        link_privately([&web, &database], [addr.into(), [172, 31, 0, 5].into()]);
        let _database = rig.node(&database, "database", &[]);
        let mut web = rig.node(&web, "web", &["--connect", "database"]);
        let is_private = |line: &str| line.contains("172.31.0.5:").then_some(());
        if !std::iter::from_fn(|| web.take_passed("path")).any(|path| is_private(&path.to_string()).is_some())
        {
            web.process
                .expect_line("a private path", 3 * STEP_TIMEOUT, is_private)
                .unwrap_or_else(|error| panic!("{error}"));
        }
    }
}

#[test]
fn ipv6_at_the_server_is_advised() {
    let Some(mut rig) = Rig::new("ipv6_at_the_server_is_advised", &[], &[]) else { return };
    let _nodes = [1, 2].map(|number| {
        let host = rig.lab.node(NatKind::PortRestricted).expect("a host");
        shell(
            &host,
            &format!(
                "sysctl -qw net.ipv6.conf.all.disable_ipv6=0; ip addr add 2a0f:{number}::2/64 dev wan nodad"
            ),
        );
        rig.node(&host, &format!("dual{number}"), &[])
    });
    rig.explains("dual1/dual2", "giving the server an IPv6 address");
    rig.explains("dual1/home", "have not tried to connect recently\"");
}

#[test]
fn a_relay_only_node_sends_no_udp() {
    let Some(rig) = Rig::new("a_relay_only_node_sends_no_udp", &[], &[]) else { return };
    rig.site.filter("meta l4proto udp counter");
    let mut laptop = rig.node(&rig.site.host, "laptop", &["--relay-only", "--connect", "home"]);
    laptop.event("echo");
    assert!(shell(&rig.site.router, "nft list table ip office").contains("packets 0 "));
}
