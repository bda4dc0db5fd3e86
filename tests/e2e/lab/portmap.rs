//! Port mapping: two nodes meet behind NATs that allow no other direct path, because their routers map ports.

use std::thread;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::{lab_or_skip, skip};
use meetpoint_test_support::poll::poll;

/// The router's rules that forward a port to a host.
pub(super) fn mappings(router: &Host) -> Vec<String> {
    let output =
        router.command("nft").args(["list", "table", "inet", "miniupnpd"]).output().expect("nft runs");
    let rules = String::from_utf8_lossy(&output.stdout);
    rules.lines().filter(|line| line.contains("dnat ip to")).map(|line| line.trim().to_owned()).collect()
}

pub(super) fn home(lab: &mut Lab, kind: NatKind) -> Option<(Host, Host)> {
    let mut gateway = match lab.gateway(kind) {
        Ok(gateway) => gateway,
        Err(error) if error.is_unavailable() => {
            skip("routers_map_ports", &error.to_string());
            return None;
        }
        Err(error) => panic!("{error}"),
    };
    Some((lab.host_behind(&mut gateway).expect("a host"), lab.router(&gateway)))
}

/// Both sides have NATs with a random port for each destination; each router speaks another protocol.
#[test]
fn nodes_behind_random_nats_meet_by_mapped_ports() {
    let Some(mut lab) = lab_or_skip("nodes_behind_random_nats_meet_by_mapped_ports") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let (url, token) = (server.url(), server.join_token());
    for kinds in [
        [NatKind::UpnpRouter, NatKind::UpnpRouter],
        [NatKind::UpnpRouter, NatKind::PcpRouter],
        [NatKind::PcpRouter, NatKind::SymmetricRandom],
    ] {
        let Some((bob_host, bob_router)) = home(&mut lab, kinds[0]) else { return };
        let Some((alice_host, alice_router)) = home(&mut lab, kinds[1]) else { return };
        let mut bob = Node::start(bob_host.command(meetpoint()), &url, "bob", Some(&token), &["--echo"]);
        until_mapped(&bob);
        assert_eq!(mappings(&bob_router).len(), 1, "{kinds:?}");
        let mut alice =
            Node::start(alice_host.command(meetpoint()), &url, "alice", Some(&token), &["--connect", "bob"]);
        let path = alice.event("path");
        let remote = path["remote"].as_str().expect("an address").to_owned();
        assert_eq!(path["kind"], "direct");
        assert!(remote.starts_with(&format!("{}:", bob_host.public_addr())), "{kinds:?}: {remote}");
        alice.event("echo");
        if kinds[1] != NatKind::SymmetricRandom {
            // A mapping that is still being requested is left to its lease.
            until_mapped(&alice);
        }
        for (node, router) in [(&mut alice, &alice_router), (&mut bob, &bob_router)] {
            assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
            node.event("left");
            assert_eq!(mappings(router), Vec::<String>::new(), "taken back by who left: {kinds:?}");
        }
    }
}

/// Waits until the router has confirmed the node's mapping.
fn until_mapped(node: &Node) {
    node.process.expect_log("port mapping created", STEP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
}

/// Pause between two reads of a router's rules.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The lease that the nodes request. They renew it halfway, which leaves a busy machine the other half.
const LEASE_DURATION: Duration = Duration::from_secs(6);
/// A router removes expired leases only periodically, at most this much later.
const MAX_SWEEP_DELAY: Duration = Duration::from_secs(15);
/// To renew a lease of PCP, miniupnpd removes its rule and adds it again. A lease that has expired is missing for much longer.
const MAX_RENEWAL_GAP: Duration = Duration::from_secs(2);

/// A router that maps ports, and two nodes behind it.
struct Home {
    kind: NatKind,
    router: Host,
    living: (Host, Node),
    dying: (Host, Node),
}

impl Home {
    fn new(lab: &mut Lab, server: &Server, kind: NatKind) -> Option<Self> {
        let mut gateway = match lab.gateway(kind) {
            Ok(gateway) => gateway,
            Err(error) if error.is_unavailable() => {
                skip("leases_are_renewed", &error.to_string());
                return None;
            }
            Err(error) => panic!("{error}"),
        };
        let (url, token, lease) =
            (server.url(), server.join_token(), format!("{}s", LEASE_DURATION.as_secs()));
        let [living, dying] = ["alice", "bob"].map(|name| {
            let host = lab.host_behind(&mut gateway).expect("a host");
            let name = format!("{name}-{kind:?}");
            let args = ["--port-lease", &lease];
            let node = Node::start(host.command(meetpoint()), &url, &name, Some(&token), &args);
            (host, node)
        });
        Some(Self { kind, router: lab.router(&gateway), living, dying })
    }

    fn is_mapped(&self, host: &Host) -> bool {
        let to = format!("dnat ip to {}:", host.addr());
        mappings(&self.router).iter().any(|rule| rule.contains(&to))
    }
}

/// By UPnP and by PCP, with two nodes behind one router: the lease of the killed node expires; the other node renews its lease in time,
/// and releases it when it leaves.
#[test]
fn leases_are_renewed() {
    let Some(mut lab) = lab_or_skip("leases_are_renewed") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let kinds = [NatKind::UpnpRouter, NatKind::PcpRouter];
    let Some([mut upnp, mut pcp]) = all(kinds.map(|kind| Home::new(&mut lab, &server, kind))) else { return };
    for home in [&upnp, &pcp] {
        until_mapped(&home.living.1);
        until_mapped(&home.dying.1);
        assert!(home.is_mapped(&home.living.0) && home.is_mapped(&home.dying.0), "{:?}", home.kind);
    }
    for home in [&mut upnp, &mut pcp] {
        home.dying.1.process.kill().expect("it dies");
    }
    let killed = Instant::now();
    // Every lease that was granted before the kill has expired by then.
    while killed.elapsed() < LEASE_DURATION + POLL_INTERVAL
        || [&upnp, &pcp].iter().any(|home| home.is_mapped(&home.dying.0))
    {
        for home in [&upnp, &pcp] {
            let lost = || format!("{:?}: lost after {:?}", home.kind, killed.elapsed());
            poll(MAX_RENEWAL_GAP, POLL_INTERVAL, || {
                home.is_mapped(&home.living.0).then_some(()).ok_or_else(lost)
            });
        }
        assert!(killed.elapsed() < LEASE_DURATION + MAX_SWEEP_DELAY, "a lease without an end");
        thread::sleep(POLL_INTERVAL);
    }
    println!("after {:?} those of the dead have ended, and the others are there", killed.elapsed());
    for home in [&mut upnp, &mut pcp] {
        assert_eq!(home.living.1.process.terminate().expect("a clean end").code(), Some(0));
        home.living.1.event("left");
        assert_eq!(mappings(&home.router), Vec::<String>::new(), "{:?}: taken back by who left", home.kind);
    }
}

/// The periodic check would only notice the loss after a minute.
#[test]
fn a_lost_mapping_is_restored_after_an_outage() {
    let Some(mut lab) = lab_or_skip("a_lost_mapping_is_restored_after_an_outage") else { return };
    let Some((host, router)) = home(&mut lab, NatKind::UpnpRouter) else { return };
    let data = tempfile::tempdir().expect("a directory");
    let mut server = Server::on_the_internet(&lab, data.path(), &[]);
    let node =
        Node::start(host.command(meetpoint()), &server.url(), "alice", Some(&server.join_token()), &[]);
    until_mapped(&node);

    let flush = ["flush", "chain", "inet", "miniupnpd", "prerouting_miniupnpd"];
    assert!(router.command("nft").args(flush).status().expect("nft runs").success());
    server.process.kill().expect("it dies");
    let _server = Server::on_the_internet(&lab, data.path(), &[]);

    poll(STEP_TIMEOUT, POLL_INTERVAL, || mappings(&router).pop().ok_or_else(|| "no mapping".to_owned()));
}

/// Returns both values, if both are present.
fn all<T>(of: [Option<T>; 2]) -> Option<[T; 2]> {
    let [first, second] = of;
    Some([first?, second?])
}

#[test]
fn no_router_is_asked_with_no_port_mapping() {
    let Some(mut lab) = lab_or_skip("no_router_is_asked_with_no_port_mapping") else { return };
    let Some((host, router)) = home(&mut lab, NatKind::UpnpRouter) else { return };
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, data.path(), &[]);
    let (url, token) = (server.url(), server.join_token());
    let mut closed =
        Node::start(host.command(meetpoint()), &url, "closed", Some(&token), &["--no-port-mapping"]);
    closed.event("classified");
    // A node that starts later has its port after the first one would have had its own.
    let open = Node::start(host.command(meetpoint()), &url, "open", Some(&token), &[]);
    until_mapped(&open);
    assert_eq!(mappings(&router).len(), 1, "{:?}", mappings(&router));
}

/// A node of a PRIVATE cluster asks no router for anything.
#[test]
fn no_router_is_asked_in_a_private_cluster() {
    let Some(mut lab) = lab_or_skip("no_router_is_asked_in_a_private_cluster") else { return };
    let mut gateway = match lab.gateway(NatKind::UpnpRouter) {
        Ok(gateway) => gateway,
        Err(error) if error.is_unavailable() => {
            return skip("no_router_is_asked_in_a_private_cluster", &error.to_string());
        }
        Err(error) => panic!("{error}"),
    };
    let [machine, host] = [(); 2].map(|()| lab.host_behind(&mut gateway).expect("a host"));
    let router = lab.router(&gateway);
    let data = tempfile::tempdir().expect("a directory");
    let url = format!("https://{}:8080", machine.addr());
    for (kind, more) in [("DYNAMIC", &[][..]), ("PRIVATE", &["--cluster-network-type", "PRIVATE"])] {
        let args = ["--cluster-network-type", kind];
        let server = Server::start(machine.command(meetpoint()), &data.path().join(kind), &args);
        let token = server.join_token();
        let mut node = Node::start(host.command(meetpoint()), &url, "subject", Some(&token), more);
        assert_eq!(node.event("joined")["effective"], "PRIVATE");
        node.event("classified");
        // A request would have taken a few milliseconds.
        thread::sleep(Duration::from_millis(500));
        assert_eq!(mappings(&router), Vec::<String>::new(), "{kind}");
        assert_eq!(node.process.terminate().expect("a clean end").code(), Some(0));
        assert_eq!(node.event("left")["blocked"], 0, "{kind}");
    }
}
