//! Nodes in containers connect before and after the upgrade of the README's server, which has no
//! relay.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};

use meetpoint_lab::probe::measure;
use meetpoint_lab::{CONTAINER_GATEWAY, Host, Lab, NatKind, PublishedPort};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::networks::{Site, enable_hairpinning, forward_ports};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The port at which a node listens in its container.
const NODE_PORT: u16 = 41_000;

/// A packet that arrives too early only breaks some attempts, so one success would prove little.
const REPETITIONS: usize = 5;

/// A server that was started without flags.
struct Cluster {
    server: Server,
    host: Host,
    callers: Cell<usize>,
    _data: TempDir,
}

impl Cluster {
    fn start(host: &Host) -> Self {
        let data = tempfile::tempdir().expect("a directory");
        let server = Server::start(host.command(meetpoint()), data.path(), &[]);

        Self { server, host: host.clone(), callers: Cell::new(0), _data: data }
    }

    /// Registers the server's public address as a seed, and waits until the nodes know of it.
    fn upgrade(&self, nodes: [&mut Node; 2]) {
        let seed = json!({ "host": self.host.public_addr(), "port": 8080 }).to_string();
        let (status, body) = self.server.operate(&self.host, "PUT", "/v1/clusters/default/seeds/main", &seed);
        assert_eq!(status, 201, "{body}");

        for node in nodes {
            assert_eq!(node.event("cluster_changed")["effective"], "PUBLIC");
        }
    }

    /// Waits until the nodes report a port at the server's public address.
    fn assert_upgraded(&self, nodes: [&mut Node; 2]) {
        for node in nodes {
            let event = node.event_where("classified", |event| event["reachability"] == "hole_punching");
            assert_eq!(address(&event["public_address"]).ip(), self.host.public_addr());
        }
    }

    fn machine<'a>(&'a self, host: &'a Host, server_ip: Ipv4Addr) -> Machine<'a> {
        Machine { cluster: self, host, url: format!("https://{server_ip}:8080"), flags: Vec::new() }
    }
}

/// A machine or a container, with the settings that its nodes use.
struct Machine<'a> {
    cluster: &'a Cluster,
    host: &'a Host,
    url: String,
    flags: Vec<String>,
}

impl Machine<'_> {
    fn with_flags(self, flags: &str) -> Self {
        Self { flags: flags.split_whitespace().map(str::to_owned).collect(), ..self }
    }

    /// Starts an echo node, and waits until it has joined.
    fn serve(&self, name: &str) -> Node {
        let mut node = self.start(name, &["--echo"]);
        node.event("joined");
        node
    }

    /// Starts a new node that connects to `peer`.
    fn call(&self, peer: &str) -> Node {
        let number = self.cluster.callers.replace(self.cluster.callers.get() + 1);
        self.start(&format!("caller{number}"), &["--connect", peer])
    }

    /// Checks that a new node exchanges data with `peer`, and returns the address that it uses.
    fn assert_reaches(&self, peer: &str) -> SocketAddr {
        let mut caller = self.call(peer);
        let path = caller.event("path");
        assert_eq!(path["kind"], "direct", "{path}");
        caller.event("echo");

        address(&path["remote"])
    }

    fn start(&self, name: &str, args: &[&str]) -> Node {
        let token = self.cluster.server.join_token();
        let args: Vec<&str> = self.flags.iter().map(String::as_str).chain(args.iter().copied()).collect();

        Node::start(self.host.command(meetpoint()), &self.url, name, Some(&token), &args)
    }
}

fn address(value: &Value) -> SocketAddr {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{value} is not an address"))
}

/// Adds a machine with a container to a site, and returns both.
fn container_at(lab: &mut Lab, site: &mut Site, published: Option<PublishedPort>) -> (Host, Host) {
    let host = lab.host_behind(&mut site.gateway).expect("a host");
    let container = lab.container_on(&host, published).expect("a container");

    (host, container)
}

#[test]
fn early_packets_move_the_mappings_of_a_containers_host() {
    let Some(mut lab) = lab_or_skip("early_packets_move_the_mappings_of_a_containers_host") else { return };
    let host = lab.node(NatKind::Open).expect("a host");
    let container = lab.container_on(&host, None).expect("a container");

    let measured = measure(lab.server(), &container).expect("a measurement");
    assert_eq!(measured, NatKind::PortRestrictedEarlyInbound.promise());
}

#[test]
fn an_upgrade_keeps_a_container_connected_to_its_lan_with_hairpinning() {
    check_upgrade_on_lan(true);
}

#[test]
fn an_upgrade_keeps_a_container_connected_to_its_lan_without_hairpinning() {
    check_upgrade_on_lan(false);
}

fn check_upgrade_on_lan(has_hairpinning: bool) {
    let Some(mut lab) = lab_or_skip("an_upgrade_keeps_a_container_connected_to_its_lan") else { return };
    let mut office = Site::new(&mut lab);
    let desktop = lab.host_behind(&mut office.gateway).expect("a host");
    let (docker_host, container) = container_at(&mut lab, &mut office, None);
    let home = lab.node(NatKind::PortRestricted).expect("a host");

    forward_ports(&lab, &office.gateway, &office.host);
    if has_hairpinning {
        enable_hairpinning(&lab, &office.gateway, &office.host);
    }

    let cluster = Cluster::start(&office.host);
    let desktop = cluster.machine(&desktop, office.host.addr());
    let container = cluster.machine(&container, office.host.addr());
    let mut desk = desktop.serve("desk");
    let mut app = container.serve("app");
    let assert_lan_is_connected = || {
        assert_eq!(container.assert_reaches("desk").ip(), desktop.host.addr());
        assert_eq!(desktop.assert_reaches("app").ip(), docker_host.addr());
    };
    assert_lan_is_connected();

    cluster.upgrade([&mut desk, &mut app]);
    assert_lan_is_connected();

    // Without hairpinning, the seed is only verified once a node has joined from the internet.
    let home = cluster.machine(&home, office.gateway.addr());
    let _nas = home.serve("nas");
    cluster.assert_upgraded([&mut desk, &mut app]);
    assert_lan_is_connected();

    assert_eq!(home.assert_reaches("app").ip(), office.gateway.addr());
}

#[test]
fn a_container_on_the_servers_machine_is_upgraded_and_connects_to_a_home() {
    let Some(mut lab) = lab_or_skip("a_container_on_the_servers_machine") else { return };
    let server = lab.server().clone();
    let container = lab.container_on(&server, None).expect("a container");
    let home = lab.node(NatKind::PortRestricted).expect("a host");

    // A container can reach its host at the address of the bridge, or at the public one.
    let cluster = Cluster::start(&server);
    let via_bridge = cluster.machine(&container, CONTAINER_GATEWAY);
    let via_public = cluster.machine(&container, server.addr());
    let mut first = via_bridge.serve("first");
    let mut second = via_public.serve("second");
    cluster.upgrade([&mut first, &mut second]);
    cluster.assert_upgraded([&mut first, &mut second]);

    let home = cluster.machine(&home, server.addr());
    let _nas = home.serve("nas");
    for _ in 0..REPETITIONS {
        home.assert_reaches("first");
        home.assert_reaches("second");
        via_bridge.assert_reaches("nas");
        via_public.assert_reaches("nas");
    }
}

#[test]
fn containers_on_two_hosts_connect_through_a_published_port() {
    check_published_port(NODE_PORT, |_| format!("--port {NODE_PORT}"));
}

#[test]
fn containers_on_two_hosts_connect_through_a_published_port_with_another_number() {
    check_published_port(NODE_PORT + 1, |published| format!("--port {NODE_PORT} --node-addr {published}"));
}

/// `flags` returns the flags of a node that is published at the given address.
fn check_published_port(host_port: u16, flags: fn(SocketAddr) -> String) {
    let Some(mut lab) = lab_or_skip("containers_on_two_hosts_connect") else { return };
    let mut office = Site::new(&mut lab);
    let port = PublishedPort { host: host_port, container: NODE_PORT };
    let hosts = [(); 2].map(|()| container_at(&mut lab, &mut office, Some(port)));

    let cluster = Cluster::start(&office.host);
    let [first, second] = hosts.each_ref().map(|(host, container)| {
        cluster.machine(container, office.host.addr()).with_flags(&flags((host.addr(), host_port).into()))
    });

    let _app = first.serve("app");
    assert_eq!(second.assert_reaches("app").ip(), hosts[0].0.addr());
}

#[test]
fn containers_without_a_published_port_are_told_to_publish_one() {
    let Some(mut lab) = lab_or_skip("containers_without_a_published_port") else { return };
    let mut office = Site::new(&mut lab);
    let hosts = [(); 2].map(|()| container_at(&mut lab, &mut office, None));

    let cluster = Cluster::start(&office.host);
    let [first, second] =
        hosts.each_ref().map(|(_, container)| cluster.machine(container, office.host.addr()));
    let _app = first.serve("app");
    let mut caller = second.call("app");

    assert_eq!(caller.exit_code(), Some(1));
    let output = caller.process.output().to_string();
    assert!(output.contains("publish the UDP port"), "{output}");
}
