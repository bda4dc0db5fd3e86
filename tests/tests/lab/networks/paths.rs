//! Networks that decide which path is the best one.

use meetpoint::PathKind;
use meetpoint_lab::Process;
use meetpoint_tests::binary::{Node, meetpoint};
use meetpoint_tests::command::{fails, shell};
use meetpoint_tests::lab::{EtcFiles, runtime_on};

use super::{Rig, prints, url};

impl Rig {
    /// Leaves the laptop with IPv6 only, and starts NAT64 on its router.
    fn nat64(&self, prefix: &str) -> Process {
        let enable = "sysctl -qw net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.default.disable_ipv6=0";
        let config = format!(
            "tun-device nat64\nipv4-addr 192.168.255.1\nipv6-addr 2a0f:2::1\nprefix {prefix}/96\ndynamic-pool 192.168.255.0/24\n"
        );
        let config = self.file("tayga.conf", &config);
        let router = format!(
            "{enable} net.ipv6.conf.all.forwarding=1 && ip addr add 2a0f:1::1/64 dev lan nodad && ip addr add fe80::1/64 dev lan nodad && \
             tayga -c {config} --mktun && ip link set nat64 up && ip route add 192.168.255.0/24 dev nat64 && ip route add {prefix}/96 dev nat64"
        );
        shell(&self.router, &router);
        let laptop = format!(
            "{enable} && ip -4 addr flush dev wan && ip addr add 2a0f:1::2/64 dev wan nodad && ip addr add fe80::2/64 dev wan nodad && \
             ip -6 route add default via 2a0f:1::1"
        );
        shell(&self.laptop, &laptop);
        Process::spawn("tayga", self.router.command("tayga").args(["-d", "-c", &config])).expect("it starts")
    }
}

fn has_tun(test: &str) -> bool {
    let has_tun = std::fs::File::open("/dev/net/tun").is_ok();
    if !has_tun {
        meetpoint_tests::lab::skip(test, "there is no /dev/net/tun");
    }
    has_tun
}

#[test]
fn nat64_with_the_well_known_prefix_needs_no_dns() {
    const TEST: &str = "nat64_with_the_well_known_prefix_needs_no_dns";
    let Some(rig) = Rig::new(TEST, &["tayga"], &[]).filter(|_| has_tun(TEST)) else { return };
    let _tayga = rig.nat64("64:ff9b::");
    let printed = format!("{:?}", rig.ping(&url(8080)).output().expect("it runs"));
    assert!(printed.contains("direct;") && !printed.contains("long polling"), "{printed}");
}

#[test]
fn the_prefix_of_nat64_is_looked_up() {
    const TEST: &str = "the_prefix_of_nat64_is_looked_up";
    let Some(rig) = Rig::new(TEST, &["tayga"], &[]).filter(|_| has_tun(TEST)) else { return };
    let _tayga = rig.nat64("2a0f:64::");
    fails(&mut rig.command(&url(8080), &["ping", "home", "--timeout", "12s"]), "no NAT64 led there");
    let _names = EtcFiles::of(&rig.laptop, &[("hosts", "2a0f:64::192.0.0.170 ipv4only.arpa.\n")]);
    prints(&mut rig.ping(&url(8080)), "direct;");
}

#[test]
fn two_routed_networks_of_an_office_keep_their_data_inside() {
    let Some(mut rig) = Rig::new("two_routed_networks_of_an_office_keep_their_data_inside", &[], &[]) else {
        return;
    };
    let printer = rig.lab.host_behind(&mut rig.gateway).expect("a host");
    shell(&rig.router, "ip addr add 172.20.0.1/24 dev lan");
    shell(
        &printer,
        "ip -4 addr flush dev wan && ip addr add 172.20.0.2/24 dev wan && ip route add default via 172.20.0.1",
    );
    let mut printer =
        Node::start(printer.command(meetpoint()), &url(8080), "printer", Some(&rig.server.join_token()), &[]);
    printer.event("classified");
    prints(&mut rig.command(&url(8080), &["ping", "printer", "--count", "3"]), "direct;");
}

#[test]
fn a_direct_path_that_drops_long_packets_is_left_and_named() {
    let Some(rig) = Rig::new("a_direct_path_that_drops_long_packets_is_left_and_named", &[], &[]) else {
        return;
    };
    let server = meetpoint_lab::SERVER_ADDRS[0];
    rig.filter(&format!("ip saddr != {server} ip daddr != {server} meta length > 1000 drop"));
    let builder = meetpoint::Node::builder(url(8080)).name("laptop").join_token(rig.server.join_token());
    let (kind, explanation) = echo_at_home(&rig, builder, true);
    assert!(
        kind == PathKind::Relayed && explanation.contains("drops packets of 1,200 bytes"),
        "{explanation}"
    );
}

#[test]
fn a_relay_only_node_sends_no_udp() {
    let Some(rig) = Rig::new("a_relay_only_node_sends_no_udp", &[], &[]) else { return };
    rig.filter("meta l4proto udp counter");
    let builder = meetpoint::Node::builder(url(8080)).name("laptop").join_token(rig.server.join_token());
    assert_eq!(echo_at_home(&rig, builder.relay_only(true), false).0, PathKind::Relayed);
    assert!(shell(&rig.router, "nft list table ip office").contains("packets 0 "));
}

/// Has the home echo some full packets, perhaps until the direct path has been tested. Returns the path and its explanation.
fn echo_at_home(rig: &Rig, builder: meetpoint::Builder, awaits_black_hole: bool) -> (PathKind, String) {
    let echo = async move {
        let node = builder.start().await.expect("a node");
        let connection = node.connect("home").await.expect("a connection");
        loop {
            let (mut send, mut recv) = connection.open_bi().await.expect("a stream");
            send.write_all(&[7; 10_000]).await.expect("it goes");
            drop(send);
            assert_eq!(recv.read_to_end(10_000).await.expect("an echo").len(), 10_000);
            let explanation = node.explain("home");
            if !awaits_black_hole || explanation.contains("drops packets") {
                return (connection.path().borrow().kind, explanation);
            }
        }
    };
    let runtime = runtime_on(&rig.laptop);
    let echo =
        runtime.spawn(async { tokio::time::timeout(meetpoint_tests::binary::STEP_TIMEOUT, echo).await });
    runtime.block_on(echo).expect("no panic").expect("in time")
}
