//! One server has several addresses, and its nodes come by any of them.

use meetpoint_lab::{NatKind, SERVER_ADDRS, SERVER_ADDRS_V6};
use meetpoint_test_support::command::{shell, started};
use meetpoint_test_support::lab::lab_or_skip;

use super::{CLUSTER, Home, connects, event, forward_ports, is_seen_at};

#[test]
fn a_node_that_comes_by_ipv6_is_observed_by_ipv4_too() {
    let Some(mut lab) = lab_or_skip("a_node_that_comes_by_ipv6_is_observed_by_ipv4_too") else { return };
    let [both, four] = [(); 2].map(|()| lab.node(NatKind::PortRestricted).expect("a host"));
    lab.enable_ipv6().expect("IPv6");
    lab.add_ipv6(&both).expect("IPv6");
    let home = Home::start(lab.server(), &["--seed", "main@20.0.0.1:8080"]);
    let _bob = home.node(&both, format!("[{}]", SERVER_ADDRS_V6[0]), "bob", &["--echo"]);
    connects(&mut home.node(&four, SERVER_ADDRS[0], "alice", &["--connect", "bob"]), "direct");
    assert_eq!(home.get("/v1/status")["warnings"], serde_json::json!([]));
}

#[test]
fn a_proxy_before_one_family_is_named_and_the_other_family_is_direct() {
    let Some(mut lab) = lab_or_skip("a_proxy_before_one_family_is_named") else { return };
    let hosts = [(); 2].map(|()| lab.node(NatKind::PortRestricted).expect("a host"));
    lab.enable_ipv6().expect("IPv6");
    hosts.iter().for_each(|host| lab.add_ipv6(host).expect("IPv6"));
    shell(
        lab.server(),
        "ip -6 route add fd00::1 via 2a0f::d; nft 'table ip6 proxy { chain rewrite { type nat hook input priority 100; \
         meta l4proto { tcp, udp } snat to fd00::1; }; }'",
    );
    let home = Home::start(lab.server(), &["--seed", "main@20.0.0.1:8080"]);
    let server = format!("[{}]", SERVER_ADDRS_V6[0]);
    let _bob = home.node(&hosts[1], &server, "bob", &["--echo"]);
    connects(&mut home.node(&hosts[0], &server, "alice", &["--connect", "bob"]), "direct");
    home.wait_for("/v1/status", |status| status["warnings"].to_string().contains("a proxy at fd00::1"));
}

#[test]
fn a_neighbour_of_a_server_at_home_is_reached_directly_without_hairpinning() {
    let Some(mut lab) = lab_or_skip("a_neighbour_of_a_server_at_home_is_reached_directly") else { return };
    let mut router = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let [pi, nas, desk] = [(); 3].map(|()| lab.host_behind(&mut router).expect("a host"));
    let laptop = lab.node(NatKind::PortRestricted).expect("a host");
    forward_ports(&lab, &router, &pi);
    let home = Home::start(&pi, &["--public", &router.addr().to_string(), "--relay-ports", "61000-61999"]);
    let mut nas = home.node(&nas, pi.addr(), "nas", &["--echo"]);
    assert_eq!(nas.event("classified")["class"], "Private");
    let mut laptop = home.node(&laptop, router.addr(), "laptop", &["--connect", "nas"]);
    connects(&mut laptop, "direct");
    // The neighbour has the relay's IP, and its later checks must not count as relayed.
    for _ in 0..6 {
        laptop.event("echo");
    }
    assert_eq!(laptop.take_passed("path"), None);
    connects(&mut home.node(&desk, pi.addr(), "desk", &["--connect", "nas"]), "direct");
}

#[test]
fn a_node_on_loopback_moves_to_the_seeds_address_and_back() {
    let Some(mut lab) = lab_or_skip("a_node_on_loopback_moves_to_the_seeds_address_and_back") else { return };
    let laptop = lab.node(NatKind::PortRestricted).expect("a host");
    let home = Home::start(lab.server(), &[]);
    let mut local = home.node(lab.server(), "127.0.0.1", "local", &["--echo"]);
    event(&mut local, "classified", "class", "Loopback");
    home.run("seeds put main@20.0.0.1:8080");
    event(&mut local, "classified", "observed", "20.0.0.");
    connects(&mut home.node(&laptop, SERVER_ADDRS[0], "laptop", &["--connect", "local"]), "direct");
    home.run("seeds delete main");
    event(&mut local, "classified", "class", "Loopback");
    assert_eq!(home.get(CLUSTER)["effective"], "PRIVATE");
}

#[test]
fn commands_work_on_the_machine_of_a_public_server() {
    let Some(mut lab) = lab_or_skip("commands_work_on_the_machine_of_a_public_server") else { return };
    let mut cloud = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let behind_nat = lab.host_behind(&mut cloud).expect("a host");
    forward_ports(&lab, &cloud, &behind_nat);

    for (host, public) in [(lab.server(), SERVER_ADDRS[0]), (&behind_nat, cloud.addr())] {
        let home = Home::start(host, &["--public", &public.to_string(), "--relay-ports", "61000-61999"]);
        let _up = started(&mut home.command("up --name here --offer echo=9001"), "here offers");
        for flags in ["", " --rendezvous https://localhost:8080"] {
            let printed = home.run(&format!("ping here --count 1 --timeout 20s{flags}"));
            assert!(printed.contains("1 received"), "{printed}");
        }
        home.node(host, "127.0.0.1", "embedded", &[]).event("classified");
    }
}

#[test]
fn the_servers_own_address_works_as_a_seed_without_hairpinning() {
    let Some(mut lab) = lab_or_skip("the_servers_own_address_works_as_a_seed") else { return };
    let (home, mut router) = Home::in_office(&mut lab, &[]);
    let desk = lab.host_behind(&mut router).expect("a host");
    let laptop = lab.node(NatKind::PortRestricted).expect("a host");
    forward_ports(&lab, &router, &home.host);
    let mut desk = home.node(&desk, home.host.addr(), "desk", &["--echo"]);
    desk.event("classified");

    assert!(home.run(&format!("seeds put main@{}:8080", router.addr())).contains("--external-ip"));
    home.wait_for("/v1/status", |status| status["warnings"].to_string().contains("hairpinning"));
    home.wait_for_seed("main", "reason", "seed_unreachable");
    assert!(home.run("seeds list").contains("hairpinning"));

    connects(&mut home.node(&laptop, router.addr(), "laptop", &["--connect", "desk"]), "direct");
    home.wait_for("/v1/status", |status| !status["warnings"].to_string().contains("seed_down"));
    // A `Host` header can be forged, so it must not pin a key.
    let seed = home.get(&format!("{CLUSTER}/seeds/main"));
    assert!(seed["status"] == "up" && seed["public_key"].is_null(), "{seed}");
}

#[test]
fn a_neighbour_that_joins_over_ipv6_is_upgraded_without_hairpinning() {
    let Some(mut lab) = lab_or_skip("a_neighbour_that_joins_over_ipv6_is_upgraded") else { return };
    let (home, mut router) = Home::in_office(&mut lab, &[]);
    let desk = lab.host_behind(&mut router).expect("a host");
    let laptop = lab.node(NatKind::PortRestricted).expect("a host");
    forward_ports(&lab, &router, &home.host);

    for (host, ip) in [(&home.host, "fd00:1::1"), (&desk, "fd00:1::2")] {
        shell(
            host,
            &format!("sysctl -qw net.ipv6.conf.wan.disable_ipv6=0; ip addr add {ip}/64 dev wan nodad"),
        );
    }
    let mut desk = home.node(&desk, "[fd00:1::1]", "desk", &["--echo"]);
    desk.event("classified");

    home.run(&format!("seeds put main@{}:8080", router.addr()));
    connects(&mut home.node(&laptop, router.addr(), "laptop", &["--connect", "desk"]), "direct");
    is_seen_at(&mut desk, router.addr());
}

#[test]
fn status_warns_if_the_relay_of_a_public_cluster_has_a_private_address() {
    let Some(mut lab) = lab_or_skip("status_warns_if_the_relay_has_a_private_address") else { return };

    for has_external_ip in [false, true] {
        let mut router = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        let host = lab.host_behind(&mut router).expect("a host");
        let public = router.addr().to_string();
        let mut flags = vec!["--relay-ip", "auto"];
        if has_external_ip {
            flags.extend(["--external-ip", &public]);
        }
        let home = Home::start(&host, &flags);
        let warns = || home.get("/v1/status")["warnings"].to_string().contains("relay_private");

        assert!(!warns(), "a private cluster needs no public relay");
        home.run(&format!("seeds put main@{public}:8080"));
        assert_eq!(warns(), !has_external_ip);
    }
}

/// The server has no flag that names its public address, as in a cloud. A branch reaches it through a tunnel.
#[test]
fn a_seed_in_front_of_the_servers_nat_upgrades_nodes() {
    let Some(mut lab) = lab_or_skip("a_seed_in_front_of_the_servers_nat_upgrades_nodes") else { return };
    let (home, cloud) = Home::in_office(&mut lab, &[]);
    forward_ports(&lab, &cloud, &home.host);
    let branch = lab.node(NatKind::PortRestricted).expect("a host");
    shell(&home.host, &format!("ip link add vpn type veth peer name vpn netns {}", branch.namespace()));
    shell(&home.host, "ip addr add 10.200.0.1/24 dev vpn; ip link set vpn up");
    shell(&branch, "ip addr add 10.200.0.2/24 dev vpn; ip link set vpn up");
    let mut node = home.node(&branch, "10.200.0.1", "branch", &["--echo"]);
    node.event("classified");
    home.run(&format!("seeds put main@{}:8080", cloud.addr()));
    is_seen_at(&mut node, branch.public_addr());
}

#[test]
fn a_node_without_udp_reaches_the_relay_beside_a_proxy_that_passes_only_https() {
    let Some(mut lab) = lab_or_skip("a_node_without_udp_reaches_the_relay_beside_a_proxy") else { return };
    let hosts = [(); 2].map(|()| lab.node(NatKind::UdpBlocked).expect("a host"));
    // The second address stands in for the proxy.
    lab.add_second_address().expect("a second address");
    shell(
        lab.server(),
        "nft 'table ip cdn { chain edge { type filter hook input priority 0; ip daddr 20.0.0.2 tcp dport != 8080 drop; }; }'",
    );
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let _bob = home.node(&hosts[1], SERVER_ADDRS[1], "bob", &["--echo"]);
    connects(&mut home.node(&hosts[0], SERVER_ADDRS[1], "alice", &["--connect", "bob"]), "relayed");
}
