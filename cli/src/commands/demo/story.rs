//! The demo scenarios that use real processes, either behind NATs or on loopback.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use meetpoint_lab::{Host, Lab, LabError, NatKind, SERVER_ADDRS, SERVER_PRIVATE_ADDR, probe};

use super::node::Node;
use super::server::Server;
use super::timeline::Timeline;
use crate::exit::Failure;
use crate::output;

const PUBLIC_ADDR: Ipv4Addr = SERVER_ADDRS[0];
const NAT: NatKind = NatKind::PortRestricted;
const ECHO: &[&str] = &["--echo"];
const CONNECT: &[&str] = &["--connect", "bob"];

/// Without namespaces, the default ports may be in use, and would be exposed to the network.
const LOOPBACK_FLAGS: &[&str] = &["--http", "127.0.0.1:0", "--stun", "127.0.0.1:0", "--stun-alt-port", "0"];

pub(super) const PRIVATE_STEP: &str =
    "\n1. By default, the cluster is private: the office nodes connect, but the home node is rejected.";
pub(super) const UPGRADE_STEP: &str =
    "\n3. The cluster becomes public, and the running nodes discover their public addresses using STUN.";
pub(super) const HOLE_PUNCHING_STEP: &str =
    "\n4. The home node joins and uses hole punching to connect through both NATs.";

/// The running processes. The nodes come first, so that they are stopped first.
pub(super) struct Processes {
    _nodes: Vec<Node>,
    pub(super) server: Server,
}

/// The machines of the nodes.
pub(super) struct Hosts {
    alice: Host,
    bob: Host,
    carol: Host,
}

impl Hosts {
    pub(super) fn build(lab: &mut Lab) -> Result<Self, LabError> {
        let mut office = lab.gateway(NAT)?;
        lab.link_privately(&office)?;
        Ok(Self {
            alice: lab.host_behind(&mut office)?,
            bob: lab.host_behind(&mut office)?,
            carol: lab.node(NAT)?,
        })
    }
}

pub(super) fn behind_nats(
    timeline: &Timeline,
    lab: &Lab,
    hosts: &Hosts,
    data: PathBuf,
) -> Result<Processes, Failure> {
    output::print(format_args!(
        "This demo uses network namespaces to put an office network (alice, bob) and a home \
         network (carol) behind real NATs.\n\
         The server's private address is {SERVER_PRIVATE_ADDR} (reachable from the office), \
         and its public address is {PUBLIC_ADDR}."
    ))?;
    measure_nat(timeline, lab, "office", &hosts.bob)?;
    measure_nat(timeline, lab, "home", &hosts.carol)?;

    output::print(PRIVATE_STEP)?;
    let server = Server::start(timeline, Some(lab.server().clone()), data, &[])?;
    let mut nodes = connect_privately(timeline, &server, SERVER_PRIVATE_ADDR, Some(hosts))?;
    let start_carol = || Node::start("carol", Some(&hosts.carol), &server, PUBLIC_ADDR, CONNECT);
    start_carol()?.rejected(timeline)?;

    output::print("\n2. A REST request registers the server's public address as a seed.")?;
    server.put_seed(timeline, PUBLIC_ADDR, "")?;

    output::print(UPGRADE_STEP)?;
    for node in &mut nodes {
        node.reachable(timeline, "hole_punching")?;
    }

    output::print(HOLE_PUNCHING_STEP)?;
    let mut carol = start_carol()?;
    carol.joined(timeline)?;
    carol.connected(timeline)?;
    nodes.push(carol);
    Ok(Processes { _nodes: nodes, server })
}

pub(super) fn on_loopback(timeline: &Timeline, data: PathBuf) -> Result<Processes, Failure> {
    output::print(
        "This demo runs a server and two nodes on loopback.\n\n\
         1. Without a public seed, the cluster is private.",
    )?;
    let server = Server::start(timeline, None, data, LOOPBACK_FLAGS)?;
    let nodes = connect_privately(timeline, &server, Ipv4Addr::LOCALHOST, None)?;

    output::print(
        "\n2. A dry run shows what adding a public seed would do, without changing anything or \
         contacting the seed.",
    )?;
    server.put_seed(timeline, PUBLIC_ADDR, "?dry_run=true")?;
    output::print(
        "\nLoopback has no public address or NAT, so this run skips the remaining steps: \
         discovering public\n\
         addresses and connecting an external node using hole punching. To see them, run\n\
         `meetpoint demo` without --loopback.",
    )?;
    Ok(Processes { _nodes: nodes, server })
}

/// Starts a real server and two nodes, because the simulated server has no HTTP interface.
pub(super) fn for_dashboard(timeline: &Timeline, data: PathBuf) -> Result<Processes, Failure> {
    output::print("\nTo show the dashboard, the demo now starts a real server and two nodes on loopback.")?;

    let server = Server::start(timeline, None, data, LOOPBACK_FLAGS)?;
    let nodes = connect_privately(timeline, &server, Ipv4Addr::LOCALHOST, None)?;
    Ok(Processes { _nodes: nodes, server })
}

/// Starts bob and alice, and waits until they are connected.
fn connect_privately(
    timeline: &Timeline,
    server: &Server,
    server_ip: Ipv4Addr,
    hosts: Option<&Hosts>,
) -> Result<Vec<Node>, Failure> {
    let join = |name, host, flags| -> Result<Node, Failure> {
        let mut node = Node::start(name, host, server, server_ip, flags)?;
        node.joined(timeline)?;
        node.reachable(timeline, "private_only")?;
        Ok(node)
    };
    let bob = join("bob", hosts.map(|hosts| &hosts.bob), ECHO)?;
    let mut alice = join("alice", hosts.map(|hosts| &hosts.alice), CONNECT)?;
    alice.connected(timeline)?;
    Ok(vec![alice, bob])
}

fn measure_nat(timeline: &Timeline, lab: &Lab, site: &str, host: &Host) -> Result<(), Failure> {
    let found = probe::measure(lab.server(), host).map_err(Failure::failed)?;
    if found != NAT.promise() {
        return Err(Failure::failed(format!(
            "expected a port-restricted NAT on the {site} network, but detected {found:?}"
        )));
    }
    timeline
        .print(site, &format!("detected a port-restricted NAT with public address {}", host.public_addr()))
}
