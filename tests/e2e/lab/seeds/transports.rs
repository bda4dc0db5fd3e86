//! A relay is usable over every transport, whether or not the node has joined through it.

use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::networks::{Site, WEBSOCKETS, without_proxy};
use meetpoint_test_support::poll::poll;

use super::{Home, POLL_INTERVAL, connects};

/// Adds a machine behind a NAT that allows no direct path.
fn outsider(lab: &mut Lab) -> Host {
    lab.node(NatKind::SymmetricRandom).expect("a host")
}

/// Starts the server inside `site`, so that its seed has the only relay. A node in the site joins
/// at the server's private address, and connects to a node outside.
fn office_reaches_its_seed(test: &str, restrict: impl FnOnce(&Site, &Host)) {
    let Some(mut lab) = lab_or_skip(test) else { return };
    let mut site = Site::new(&mut lab);
    let server = lab.host_behind(&mut site.gateway).expect("a host");
    let laptop = outsider(&mut lab);
    restrict(&site, &server);

    let home = Home::start(&server, &[]);
    let _seed = home.add_seed("cloud", lab.server());
    let _laptop = home.node(&laptop, lab.server().public_addr(), "laptop", &["--echo"]);

    connects(&mut home.node(&site.host, server.addr(), "desk", &["--connect", "laptop"]), "relayed");
}

#[test]
fn a_seed_relays_at_its_http_port_for_nodes_that_joined_elsewhere() {
    office_reaches_its_seed("a_seed_relays_at_its_http_port", |site, _| site.pass_only(8080));
}

#[test]
fn the_server_forwards_to_a_seed_that_the_node_cannot_reach() {
    office_reaches_its_seed("the_server_forwards_to_a_seed", |site, _| {
        site.filter(&format!("ip saddr {} drop", site.host.addr()));
    });
}

/// The node reaches nothing but a reverse proxy, and the server's own relay is switched off.
#[test]
fn a_seed_relays_through_a_reverse_proxy_by_websocket_and_by_polling() {
    const TEST: &str = "a_seed_relays_through_a_reverse_proxy";
    if !is_installed("nginx") {
        return skip(TEST, "nginx is not installed");
    }

    for proxy_lines in [WEBSOCKETS, ""] {
        let Some(mut lab) = lab_or_skip(TEST) else { return };
        let site = Site::new(&mut lab);
        let rented = lab.node(NatKind::Open).expect("a host");
        let laptop = outsider(&mut lab);
        let home = Home::start(lab.server(), &["--trusted-proxy", "127.0.0.1"]);
        let _seed = home.add_seed("cloud", &rented);
        let _laptop = home.node(&laptop, rented.public_addr(), "laptop", &["--echo"]);
        let (_nginx, authority) = site.behind_reverse_proxy(&lab, proxy_lines);

        let mut command = site.host.command(meetpoint());
        command.env("SSL_CERT_FILE", authority);
        let url = format!("https://{}:443", lab.server().public_addr());
        let token = home.server.join_token();
        connects(&mut Node::start(command, &url, "desk", Some(&token), &["--connect", "laptop"]), "relayed");
    }
}

#[test]
fn a_node_behind_a_proxy_measures_every_relay() {
    const TEST: &str = "a_node_behind_a_proxy_measures_every_relay";
    if !is_installed("tinyproxy") {
        return skip(TEST, "tinyproxy is not installed");
    }
    let Some(mut lab) = lab_or_skip(TEST) else { return };
    let site = Site::new(&mut lab);
    site.filter("drop");
    let _proxy = site.tinyproxy("ConnectPort 8080");
    let rented = lab.node(NatKind::Open).expect("a host");
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let _seed = home.add_seed("cloud", &rented);

    let mut command = without_proxy(site.host.command(meetpoint()));
    command.env("HTTPS_PROXY", site.proxy("http://"));
    let _desk = Node::start(command, "https://20.0.0.1:8080", "desk", Some(&home.server.join_token()), &[]);

    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        let sites = home.get("/v1/sites");
        let items = sites["items"].as_array().into_iter().flatten();
        let measured = items.filter(|site| site["node_rtt_ms"].is_number()).count();
        (measured == 2).then_some(()).ok_or_else(|| sites.to_string())
    });
}
