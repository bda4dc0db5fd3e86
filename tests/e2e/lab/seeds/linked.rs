//! A server in an office, without an open port, and a seed on a public machine.

use meetpoint_lab::{NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::command::{fails, shell, succeeds};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::networks::{Site, without_proxy};
use meetpoint_test_support::poll::wait_until;

use super::{CLUSTER, Home, connects, event, forward_ports, is_disconnected, is_seen_at};

#[test]
fn an_invited_seed_upgrades_the_office_and_lets_outsiders_in() {
    let Some(mut lab) = lab_or_skip("an_invited_seed_upgrades_the_office_and_lets_outsiders_in") else {
        return;
    };
    let (home, mut office) = Home::in_office(&mut lab, &[]);
    let desk = lab.host_behind(&mut office).expect("a host");
    let laptop = lab.node(NatKind::Remap).expect("a host");
    let mut desk = home.node(&desk, home.host.addr(), "desk", &["--echo"]);
    let mut local = home.node(&home.host, "127.0.0.1", "local", &["--echo"]);
    for node in [&mut desk, &mut local] {
        assert_eq!(node.event("joined")["effective"], "PRIVATE");
    }
    let _seed = home.add_seed("cloud", lab.server());
    is_seen_at(&mut desk, office.addr());
    is_seen_at(&mut local, office.addr());
    succeeds(lab.server().command(meetpoint()).arg("healthcheck"));
    let mut laptop = home.node(&laptop, SERVER_ADDRS[0], "laptop", &["--connect", "desk"]);
    connects(&mut laptop, "direct");
    let invited = home.server.operate(&home.host, "POST", &format!("{CLUSTER}/invitations"), "{}").1;
    assert_eq!(invited["url"], "https://20.0.0.1:8080");

    home.run("seeds delete cloud");
    event(&mut desk, "cluster_changed", "effective", "PRIVATE");
    is_disconnected(&laptop);
    assert!(desk.take_passed("joined").is_none(), "the office has stayed connected");
}

#[test]
fn a_server_links_through_its_proxy_and_reports_why_it_cannot() {
    const TEST: &str = "a_server_links_through_its_proxy_and_reports_why_it_cannot";
    if !is_installed("tinyproxy") {
        return skip(TEST, "tinyproxy is not installed");
    }
    let Some(mut lab) = lab_or_skip(TEST) else { return };
    let site = Site::new(&mut lab);
    site.filter("drop");

    let folder = tempfile::tempdir().expect("a directory");
    let mut command = without_proxy(site.host.command(meetpoint()));
    command.env("HTTPS_PROXY", site.proxy("http://"));
    let server = Server::start(command, &folder.path().join("meetpoint-data"), &[]);
    let home = Home { server, host: site.host.clone(), folder };

    let strict_proxy = site.tinyproxy("ConnectPort 443");
    let _seed = home.start_seed(lab.server(), "cloud", &[&home.invite("cloud@20.0.0.1:8080")]);
    let seed = format!("{CLUSTER}/seeds/cloud");
    home.wait_for(&seed, |seed| seed["link_error"].to_string().contains("HTTP 403"));
    let list = home.run("seeds list");
    let proxy = site.proxy("http://");
    let cause = format!("proxy {proxy}: tunnel to 20.0.0.1:8080 was rejected with HTTP 403");
    assert!(list.contains(&cause), "{list}");

    drop(strict_proxy);
    let _proxy = site.tinyproxy("ConnectPort 8080");
    home.wait_for(&seed, |seed| seed["status"] == "up" && seed["link_error"].is_null());
    let log = home.server.process.output().to_string();
    assert_eq!(
        log.lines().filter(|line| line.contains("WARN") && line.contains("HTTP 403")).count(),
        1,
        "{log}"
    );
}

#[test]
fn errors_name_the_end_of_the_link_that_is_down() {
    let Some(mut lab) = lab_or_skip("errors_name_the_end_of_the_link_that_is_down") else { return };
    let (mut home, _office) = Home::in_office(&mut lab, &[]);
    let laptop = lab.node(NatKind::PortRestricted).expect("a host");

    drop(home.add_seed("cloud", lab.server()));
    let is_reported = || {
        let status = home.run("status");
        assert!(!status.contains("no relay is available"), "{status}");
        status.contains("not connected to seed cloud")
    };
    wait_until(is_reported, || home.run("status"));

    home.server.process.kill().expect("it exits");
    let _seed = home.start_seed(lab.server(), "cloud", &[]);
    let mut ping = laptop.command(meetpoint());
    ping.args([
        "ping",
        "desk",
        "--rendezvous",
        "https://20.0.0.1:8080",
        "--join-token",
        &home.server.join_token(),
    ]);
    fails(&mut ping, "is not connected to its home server");
}

/// The office lets out no UDP and no plain TURN, and the seed is behind a cloud's NAT.
#[test]
fn a_seed_relays_by_tls_and_again_after_its_restart() {
    let Some(mut lab) = lab_or_skip("a_seed_relays_by_tls_and_again_after_its_restart") else { return };
    let mut office = lab.gateway(NatKind::UdpBlocked).expect("a gateway");
    let [server, desk] = [(); 2].map(|()| lab.host_behind(&mut office).expect("a host"));
    shell(
        &desk,
        "nft 'table ip strict { chain out { type filter hook output priority 0; tcp dport 3478 drop; }; }'",
    );
    let mut cloud = lab.gateway(NatKind::PortRestricted).expect("a gateway");
    let rented = lab.host_behind(&mut cloud).expect("a host");
    forward_ports(&lab, &cloud, &rented);
    let laptop = lab.node(NatKind::SymmetricRandom).expect("a host");
    let home = Home::start(&server, &[]);
    let _desk = home.node(&desk, server.addr(), "desk", &["--echo"]);
    let mut seed = home.add_seed("cloud", &rented);
    assert_eq!(home.get(CLUSTER)["admit_relayed"], true);
    let mut first = home.node(&laptop, cloud.addr(), "first", &["--connect", "desk"]);
    connects(&mut first, "relayed");

    seed.kill().expect("SIGKILL");
    home.wait_for_seed("cloud", "status", "down");
    assert_eq!(home.get(CLUSTER)["effective"], "PUBLIC");
    is_disconnected(&first);
    while first.take_passed("path").is_some() {}
    let _seed = home.start_seed(&rented, "cloud", &[]);
    connects(&mut first, "relayed");
}

#[test]
fn nodes_follow_to_another_seed_and_the_office_works_without_any() {
    let Some(mut lab) = lab_or_skip("nodes_follow_to_another_seed") else { return };
    let (home, mut office) = Home::in_office(&mut lab, &[]);
    let [desk, printer] = [(); 2].map(|()| lab.host_behind(&mut office).expect("a host"));
    let [second, laptop] =
        [NatKind::Open, NatKind::PortRestricted].map(|kind| lab.node(kind).expect("a host"));
    let first = home.add_seed("first", lab.server());
    let mut laptop = home.node(&laptop, SERVER_ADDRS[0], "laptop", &["--echo"]);
    laptop.event("joined");
    let second = home.add_seed("second", &second);
    let mut desk = home.node(&desk, home.host.addr(), "desk", &["--echo"]);
    is_seen_at(&mut desk, office.addr());
    drop(first);
    laptop.event("joined");
    connects(&mut home.node(&printer, home.host.addr(), "caller", &["--connect", "laptop"]), "direct");

    drop(second);
    home.wait_for_seed("second", "status", "down");
    connects(&mut home.node(&printer, home.host.addr(), "printer", &["--connect", "desk"]), "direct");
}

#[test]
fn a_foreign_server_upgrades_nodes_and_a_server_of_another_cluster_is_not_up() {
    let Some(mut lab) = lab_or_skip("a_foreign_server_upgrades_nodes") else { return };
    let (home, mut office) = Home::in_office(&mut lab, &[]);
    let desk = lab.host_behind(&mut office).expect("a host");
    let mut desk = home.node(&desk, home.host.addr(), "desk", &["--echo"]);
    let other = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    home.run("seeds put far@20.0.0.1:8080");
    home.wait_for_seed("far", "reason", "seed_other_cluster");
    drop(other);

    let foreign = format!("default={}", home.get(CLUSTER)["public_key"].as_str().expect("a key"));
    let _far = Home::start(lab.server(), &["--public", "20.0.0.1", "--foreign-cluster", &foreign]);
    home.wait_for_seed("far", "status", "up");
    is_seen_at(&mut desk, office.addr());
}

#[test]
fn a_node_without_udp_tries_the_relay_of_the_next_seed() {
    let Some(mut lab) = lab_or_skip("a_node_without_udp_tries_the_relay_of_the_next_seed") else { return };
    let mut office = lab.gateway(NatKind::UdpBlocked).expect("a gateway");
    let [server, desk] = [(); 2].map(|()| lab.host_behind(&mut office).expect("a host"));
    shell(&desk, "ip route add unreachable 20.0.0.1");
    let [second, laptop] =
        [NatKind::Open, NatKind::PortRestricted].map(|kind| lab.node(kind).expect("a host"));
    let home = Home::start(&server, &[]);
    let _seeds = [home.add_seed("first", lab.server()), home.add_seed("second", &second)];
    let _desk = home.node(&desk, server.addr(), "desk", &["--echo"]);
    connects(&mut home.node(&laptop, SERVER_ADDRS[0], "laptop", &["--connect", "desk"]), "relayed");
}
