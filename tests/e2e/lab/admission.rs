//! One case for each row of the admission rules, with the real server, the real node and real NATs.
//!
//! One server runs for each variant of [`At`]. Nodes that fail after
//! their minute of probation start first. The others start one after the other meanwhile: on a busy machine a node that
//! starts with all others may be classified a second time before its first class was read.

use std::collections::BTreeSet;
use std::path::Path;

use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS};
use meetpoint_proto::rules::{ADDRESS, ADMISSION, CLUSTER, DISCOVERY, SEED};
use meetpoint_test_support::binary::{Node, Server, meetpoint, second_stun_address};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};

/// Rows that have a test of their own below.
const OWN_TESTS: &[&str] = &["seed/unvouched", "stun/unsolicited"];

/// The server of a case: its location and its kind of cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum At {
    /// DYNAMIC, with a public seed.
    Lifted,
    /// PUBLIC, with a seed that is declared PUBLIC.
    Public,
    /// Like `Public`, with a second address from which the server sends dial-backs.
    DialingBack,
    /// DYNAMIC, without a seed.
    Seedless,
    /// PRIVATE, on a LAN.
    Lan,
    /// DYNAMIC, with a public seed, and keeps nodes that can only be relayed.
    Relaying,
}

/// The location of a case's node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum From {
    /// The server's machine, by loopback.
    Loopback,
    /// A public address.
    Open,
    /// Behind a port-restricted NAT.
    Home,
    /// Behind a NAT that passes no UDP.
    Blocked,
    /// The server's LAN.
    Lan,
}

/// The verdict that the node must get.
#[derive(Debug, Clone, Copy)]
enum Verdict {
    /// These classes and their evidence, one after the other.
    Classes(&'static [(&'static str, &'static str)]),
    /// A rejection with this code.
    Rejected(&'static str),
}

use Verdict::{Classes, Rejected};

/// The test replaces this flag's value with the node's public address.
const DECLARED_ADDR_FLAG: &str = "--node-addr=PUBLIC";

type NodeCase = (&'static [&'static str], At, From, &'static [&'static str], Verdict);

/// The number of cases at the start of [`NODES`] that wait for a timeout.
const SLOW_CASES: usize = 3;

/// Each case has the rows that it covers, the server, the node, its flags, and the verdict. The slow cases come first.
const NODES: &[NodeCase] = &[
    (
        &["stun/not-proven", "address/named"],
        At::DialingBack,
        From::Home,
        &[DECLARED_ADDR_FLAG],
        Rejected("unreachable"),
    ),
    (&["stun/no-answer"], At::Lifted, From::Blocked, &[], Rejected("unreachable")),
    (&["stun/relayed"], At::Relaying, From::Blocked, &[], Classes(&[("Unreachable", "observed")])),
    (
        &["private/declared-public"],
        At::Lan,
        From::Lan,
        &["--node-network-type=PUBLIC"],
        Rejected("declared_public_but_private"),
    ),
    (
        &["private/loopback", "address/own", "cluster/dynamic", "seed/loopback"],
        At::Seedless,
        From::Loopback,
        &[],
        Classes(&[("Loopback", "observed")]),
    ),
    (
        &["private/private", "cluster/private", "seed/private"],
        At::Lan,
        From::Lan,
        &[],
        Classes(&[("Private", "observed")]),
    ),
    (&["private/public-source"], At::Seedless, From::Open, &[], Rejected("public_node_in_private_cluster")),
    (
        &["public/private-node", "address/behind-nat", "cluster/public", "seed/declared-public"],
        At::Public,
        From::Home,
        &[],
        Rejected("private_node_in_public_cluster"),
    ),
    (
        &["public/declared-public"],
        At::Public,
        From::Open,
        &["--node-network-type=PUBLIC"],
        Classes(&[("PublicReachable", "declared")]),
    ),
    (
        &["public/declared-private"],
        At::Public,
        From::Open,
        &["--node-network-type=PRIVATE"],
        Rejected("declared_private_in_public_cluster"),
    ),
    (&["stun/untested"], At::Public, From::Open, &[], Classes(&[("PublicUndefined", "observed")])),
    (
        &["public/undeclared", "stun/proven"],
        At::DialingBack,
        From::Open,
        &[],
        Classes(&[("PublicUndefined", "observed"), ("PublicReachable", "proven")]),
    ),
    (&["dynamic/loopback"], At::Lifted, From::Loopback, &[], Rejected("loopback_in_public_cluster")),
    (
        &["dynamic/declared-public", "cluster/dynamic-lifted", "seed/listed-public"],
        At::Lifted,
        From::Open,
        &["--node-network-type=PUBLIC"],
        Classes(&[("PublicReachable", "declared")]),
    ),
    (
        &["dynamic/public", "address/named"],
        At::Lifted,
        From::Home,
        &[DECLARED_ADDR_FLAG],
        Classes(&[("PublicUndefined", "observed")]),
    ),
    (
        &["dynamic/declared-public-but-private"],
        At::Lifted,
        From::Home,
        &["--node-network-type=PUBLIC"],
        Rejected("declared_public_but_private"),
    ),
    (
        &["dynamic/private", "stun/answered"],
        At::Lifted,
        From::Home,
        &["--node-network-type=PRIVATE"],
        Classes(&[("Private", "observed")]),
    ),
    (
        &["address/named-elsewhere"],
        At::Lifted,
        From::Home,
        &["--node-addr=20.66.66.66:1"],
        Rejected("node_addr_mismatch"),
    ),
];

/// Invalid clusters and seeds: the row, the flags, and the code with which `serve` exits.
const REFUSED_STARTS: &[(&str, &[&str], &str)] = &[
    (
        "cluster/private-with-public-seed",
        &["--cluster-network-type", "PRIVATE", "--seed", "a@20.0.0.1:8090"],
        "public_seed_in_private_cluster",
    ),
    ("cluster/public-without-seed", &["--cluster-network-type", "PUBLIC"], "no_seed_in_public_cluster"),
    (
        "cluster/public-with-bad-seed",
        &["--cluster-network-type", "PUBLIC", "--seed", "a@20.0.0.1:8090,b@10.0.0.1:80"],
        "bad_seed_in_public_cluster",
    ),
    (
        "seed/declared-public-but-private",
        &["--node-network-type", "PUBLIC", "--seed", "a@127.0.0.1:8090", "--http", "127.0.0.1:8090"],
        "declared_public_but_private",
    ),
    (
        "seed/declared-private-but-public",
        &["--node-network-type", "PRIVATE", "--seed", "a@20.0.0.1:8090"],
        "declared_private_but_public",
    ),
];

/// The lab's machines for all cases.
struct Topology {
    lab: Lab,
    open: Host,
    home: Host,
    blocked: Host,
    lan: Host,
    servers: [(At, Server, Host); 6],
}

impl Topology {
    fn new(mut lab: Lab, data: &Path) -> Self {
        let [open, home, blocked] = [NatKind::Open, NatKind::PortRestricted, NatKind::UdpBlocked]
            .map(|kind| lab.node(kind).expect("a host"));
        let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        let [lan_server, lan] = [(); 2].map(|()| lab.host_behind(&mut gateway).expect("a host"));
        let [lifted, public, relaying, seedless] = [(); 4].map(|()| lab.node(NatKind::Open).expect("a host"));

        let serve = |at: At, host: &Host, flags: &[&str]| {
            let server = Server::start(host.command(meetpoint()), &data.join(format!("{at:?}")), flags);
            (at, server, host.clone())
        };
        let seed = |host: &Host| format!("--seed=main@{}:8080", host.addr());
        let stun = second_stun_address(&lab);
        let public_cluster = "--cluster-network-type=PUBLIC";
        let public_seed = "--node-network-type=PUBLIC";
        let servers = [
            serve(At::Lifted, &lifted, &[&seed(&lifted)]),
            serve(At::Public, &public, &[&seed(&public), public_cluster, public_seed]),
            serve(At::DialingBack, lab.server(), &[&seed(lab.server()), public_cluster, public_seed, &stun]),
            serve(At::Relaying, &relaying, &["--public", "auto"]),
            serve(At::Seedless, &seedless, &[]),
            serve(At::Lan, &lan_server, &[&seed(&lan_server), "--cluster-network-type=PRIVATE"]),
        ];
        Self { open, home, blocked, lan, servers, lab }
    }

    fn host<'a>(&'a self, from: From, server_host: &'a Host) -> &'a Host {
        match from {
            From::Loopback => server_host,
            From::Open => &self.open,
            From::Home => &self.home,
            From::Blocked => &self.blocked,
            From::Lan => &self.lan,
        }
    }

    fn start(&self, number: usize, (_, at, from, args, _): &NodeCase) -> Node {
        let (_, server, server_host) = self.servers.iter().find(|(which, ..)| which == at).expect("all run");
        let host = self.host(*from, server_host);
        let url = if *from == From::Loopback {
            // This address also leads to loopback. A node that is given 127.0.0.1 would follow the
            // server's redirect, and so hide the rejection.
            "https://0.0.0.0:8080".to_owned()
        } else {
            format!("https://{}:8080", server_host.addr())
        };
        let named = format!("--node-addr={}:{}", host.public_addr(), 20000 + number);
        let args: Vec<&str> =
            args.iter().map(|arg| if *arg == DECLARED_ADDR_FLAG { &named } else { *arg }).collect();
        let name = format!("node-{number}");
        Node::start(host.command(meetpoint()), &url, &name, Some(&server.join_token()), &args)
    }
}

fn check(node: &mut Node, (rows, at, from, args, told): &NodeCase) {
    let case = format!("{rows:?}: from {from:?} to {at:?} with {args:?}");
    match told {
        Rejected(code) => {
            // The minute of probation, and as much again for a busy machine.
            let rejected = node.event_within("rejected", 2 * PROBATION);
            assert_eq!(rejected["code"], *code, "{case}");
            assert_eq!(node.exit_code(), Some(3), "{case}");
        }
        Classes(classes) => {
            let effective = if matches!(at, At::Seedless | At::Lan) { "PRIVATE" } else { "PUBLIC" };
            assert_eq!(node.event("joined")["effective"], effective, "{case}");

            // The node may skip intermediate classes, but must not report any others.
            node.event_where("classified", |event| {
                let is_this = |(class, evidence): &(&str, &str)| {
                    event["class"] == *class && event["evidence"] == *evidence
                };
                assert!(classes.iter().any(is_this), "{case}: {event}");
                classes.last().is_some_and(is_this)
            });
        }
    }
}

const PROBATION: std::time::Duration = std::time::Duration::from_secs(60);

#[test]
fn the_real_binary_follows_every_admission_rule() {
    let Some(lab) = lab_or_skip("the_real_binary_follows_every_admission_rule") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let stage = Topology::new(lab, data.path());
    let (slow, quick) = NODES.split_at(SLOW_CASES);
    let mut waiting: Vec<Node> =
        slow.iter().enumerate().map(|(number, case)| stage.start(number, case)).collect();
    for (row, args, code) in REFUSED_STARTS {
        let mut command = stage.lab.server().command(meetpoint());
        command.args(["serve", "--data"]).arg(data.path().join("refused"));
        let http = if args.contains(&"--http") { &[][..] } else { &["--http", "20.0.0.1:8090"] };
        // Another server on this machine uses the default ports.
        command.args(["--stun", "127.0.0.1:0", "--stun-alt-port", "0"]).args(http).args(*args);
        let output = command.output().expect("the binary runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{row}: {said}");
        assert!(said.contains(code), "{row}: {said}");
    }
    for (number, case) in quick.iter().enumerate() {
        check(&mut stage.start(SLOW_CASES + number, case), case);
    }
    for (node, case) in waiting.iter_mut().zip(slow) {
        check(node, case);
    }
}

/// `stun/unsolicited`: a stranger meets a node that has sent nothing to it.
#[test]
fn an_unsolicited_connection_proves_a_node_open() {
    check_unsolicited(Server::on_the_internet, &["--node-network-type=PUBLIC"], "declared");
    // If the node does not declare its type, a dial-back has to prove it reachable first.
    check_unsolicited(Server::with_two_addresses, &[], "proven");
}

fn check_unsolicited(serve: fn(&Lab, &Path, &[&str]) -> Server, flags: &[&str], evidence: &str) {
    let Some(mut lab) = lab_or_skip("an_unsolicited_connection_proves_a_node_open") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let [open, home] = [NatKind::Open, NatKind::PortRestricted].map(|kind| lab.node(kind).expect("a host"));
    let server = serve(&lab, &data.path().join("data"), &[]);
    let (url, token) = (server.url(), server.join_token());
    let start = |host: &Host, name: &str, args: &[&str]| {
        Node::start(host.command(meetpoint()), &url, name, Some(&token), args)
    };
    let mut node = start(&open, "node", flags);
    let first = node.event_where("classified", |event| event["observed"].is_string());
    assert_eq!(first["class"], "PublicReachable");
    let _stranger = start(&home, "stranger", &["--connect", "node"]);
    let found = node.event("classified");
    assert_eq!((&found["class"], &found["evidence"]), (&"PublicOpen".into(), &evidence.into()));
}

/// `seed/unvouched`: a public server that registers itself as a seed changes nothing before the operator vouches for
/// it.
#[test]
fn a_seed_that_nobody_vouches_for_lifts_no_cluster() {
    let Some(mut lab) = lab_or_skip("a_seed_that_nobody_vouches_for_lifts_no_cluster") else { return };
    let data = tempfile::tempdir().expect("a directory");
    let host = lab.node(NatKind::Open).expect("a host");
    let home = Server::start(lab.server().command(meetpoint()), &data.path().join("home"), &[]);
    let operate = |method: &str, path: &str, body: &str| home.operate(lab.server(), method, path, body);
    let (status, made) = operate("POST", "/v1/clusters/default/join-tokens", r#"{"scope": "seed"}"#);
    assert_eq!(status, 201, "{made}");
    let seed = format!("far@{}:8080", host.addr());
    let register = format!("{}:8080", SERVER_ADDRS[0]);
    let token = made["secret"].as_str().expect("a token");
    let args = ["--seed", &seed, "--register-with", &register, "--seed-token", token];
    let _far = Server::start(host.command(meetpoint()), &data.path().join("far"), &args);
    let path = "/v1/clusters/default/seeds/far";
    let registered = poll(PROBATION, POLL_INTERVAL, || match operate("GET", path, "") {
        (200, seed) => Ok(seed),
        (status, seed) => Err(format!("the seed does not register itself: {status} {seed}")),
    });
    assert_eq!(registered["approved"], false, "{registered}");
    let effective = || operate("GET", "/v1/clusters/default", "").1["effective"].clone();
    assert_eq!(effective(), "PRIVATE");
    assert_eq!(operate("PATCH", path, r#"{"approved": true}"#).0, 200);
    assert_eq!(effective(), "PUBLIC");
}

/// A row that is added without a case is noticed, and so is a case of a row that is gone.
#[test]
fn every_row_has_a_case() {
    let rows = ADMISSION.iter().map(|row| row.name).chain(SEED.iter().map(|row| row.name));
    let rows = rows.chain(CLUSTER.iter().map(|row| row.name)).chain(ADDRESS.iter().map(|row| row.name));
    let rows: BTreeSet<&str> = rows.chain(DISCOVERY.iter().map(|row| row.name)).collect();
    let cases = NODES.iter().flat_map(|(rows, ..)| rows.iter().copied());
    let cases = cases.chain(REFUSED_STARTS.iter().map(|(row, ..)| *row)).chain(OWN_TESTS.iter().copied());
    let cases: BTreeSet<&str> = cases.collect();
    assert_eq!(rows, cases);
}
