//! From a private cluster to a public one, with default settings.
//!
//! The server runs in Docker without flags. Alice and bob embed the SDK, and stream over a company network between two sites, each of
//! which has a NAT towards the internet. A browser registers a seed in `/docs`. Carol then joins from outside and connects to both.

mod program;

use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS, SERVER_ADDRS_V6};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use serde_json::{Value, json};

use super::cdp::Page;
use super::{docs, has_browser};
use crate::clients::engine::Engine;
use program::Program;

/// The address of the lab's public machine on the company network, if it runs the server.
const INTERNAL_IP: &str = "10.200.0.1";

#[derive(Clone, Copy, PartialEq)]
enum Setup {
    /// The server's machine has a public address, which becomes the seed.
    OwnAddress,
    /// The same, and the server, bob and carol also have IPv6, by which carol joins. Alice has only IPv4.
    DualStack,
    /// The server is behind a third NAT, and the public machine runs `meetpoint seed`.
    OtherMachine,
}

#[test]
fn by_the_servers_own_address() {
    check("private_to_public::by_the_servers_own_address", Setup::OwnAddress);
}

#[test]
fn with_a_dual_stack_server() {
    check("private_to_public::with_a_dual_stack_server", Setup::DualStack);
}

#[test]
fn by_a_seed_on_another_machine() {
    check("private_to_public::by_a_seed_on_another_machine", Setup::OtherMachine);
}

fn check(test: &str, setup: Setup) {
    let Some(mut lab) = lab_or_skip(test).filter(|_| has_browser(test)) else { return };
    let network = Network::new(&mut lab, setup);
    let Some(home) = Engine::start_or_skip(test, &network.server) else { return };
    let cloud = (setup == Setup::OtherMachine)
        .then(|| Engine::start_or_skip(test, lab.server()).expect("a second engine"));
    home.run(&[]);
    home.await_server();
    let token = home.token("join-token");
    let mut page = network.server.run_in(Page::open).expect("the server's machine");
    docs::open(&mut page, "http://127.0.0.1:8080");
    docs::authorize(&mut page, &home.token("admin-token"));

    let mut bob = Program::start(&network.bob, "bob", &network.private_url, &token, &[]);
    let mut alice = Program::start(&network.alice, "alice", &network.private_url, &token, &["bob"]);
    alice.expect("the cluster is private");
    bob.expect("the cluster is private");
    alice.expect(&format!("bob echoes, direct at {}:", network.bob.addr()));

    assert_eq!(listed_nodes(&mut page, "List the nodes", "reachability"), ["private_only"; 2]);

    register_seed(&mut page, cloud.as_ref());
    alice.expect(&format!("observed at {}:", network.alice.public_addr()));
    bob.expect(&format!("observed at {}:", network.bob.public_addr()));
    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        let addresses = listed_nodes(&mut page, "List the nodes again", "public_address");
        addresses.iter().all(Value::is_string).then_some(()).ok_or_else(|| format!("{addresses:?}"))
    });
    drop(page);

    let mut carol = Program::start(&network.carol, "carol", &network.public_url, &token, &["alice", "bob"]);
    carol.expect(&format!("alice echoes, direct at {}:", network.alice.public_addr()));
    carol.expect("bob echoes, direct");
    // Alice ends if her stream to bob pauses or breaks, so an echo after carol's arrival covers the whole time.
    alice.expect("accepted carol");
    alice.expect("bob echoes, direct");
}

/// Follows a link to the list of nodes, and returns one field of each node.
fn listed_nodes(page: &mut Page, link: &str, field: &str) -> Vec<Value> {
    let (_, shown) = docs::try_step(page, link, None);
    let list: Value = serde_json::from_str(&shown).expect("JSON");
    list["items"].as_array().expect("nodes").iter().map(|node| node[field].clone()).collect()
}

/// Registers the public machine as a seed: by its address, or by an invitation that `cloud` runs.
fn register_seed(page: &mut Page, cloud: Option<&Engine>) {
    let host = SERVER_ADDRS[0];
    let (status, answer) = match cloud {
        None => docs::try_step(page, "Register a seed", Some(&json!({ "host": host, "port": 8080 }))),
        Some(_) => {
            let body = json!({ "name": "cloud", "host": host });
            docs::try_call(page, "POST /v1/clusters/{cluster}/seeds/invitations", Some(&body))
        }
    };
    assert_eq!(status, 201, "{answer}");
    if let Some(cloud) = cloud {
        let answer: Value = serde_json::from_str(&answer).expect("JSON");
        cloud.run(&["seed", answer["invitation"].as_str().expect("an invitation")]);
    }
}

/// The machines, and the server's URLs inside and outside of the company.
struct Network {
    server: Host,
    alice: Host,
    bob: Host,
    carol: Host,
    private_url: String,
    public_url: String,
}

impl Network {
    fn new(lab: &mut Lab, setup: Setup) -> Self {
        let public = lab.server().clone();
        let mut company = Company::default();
        let mut network = Self {
            server: public.clone(),
            alice: company.add_site(lab),
            bob: company.add_site(lab),
            carol: lab.node(NatKind::PortRestricted).expect("a host"),
            private_url: format!("https://{INTERNAL_IP}:8080"),
            public_url: format!("https://{}:8080", public.addr()),
        };
        if setup == Setup::OtherMachine {
            network.server = company.add_site(lab);
            network.private_url = format!("https://{}:8080", network.server.addr());
        } else {
            shell(&public, &format!("ip addr add {INTERNAL_IP}/32 dev wan"));
            company.connect(public, INTERNAL_IP.to_owned());
        }
        if setup == Setup::DualStack {
            lab.enable_ipv6().expect("IPv6");
            lab.add_ipv6(&network.bob).expect("IPv6");
            lab.add_ipv6(&network.carol).expect("IPv6");
            network.public_url = format!("https://[{}]:8080", SERVER_ADDRS_V6[0]);
        }
        network
    }
}

/// Sites whose private addresses reach each other without translation, as through tunnels.
#[derive(Default)]
struct Company {
    /// Each router, with the private address that it leads to.
    routes: Vec<(Host, String)>,
}

impl Company {
    /// Adds a host behind a NAT of its own.
    fn add_site(&mut self, lab: &mut Lab) -> Host {
        const INTERNAL: &str = "ip saddr 10.0.0.0/8 ip daddr 10.0.0.0/8";
        let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        let host = lab.host_behind(&mut gateway).expect("a host");
        let router = lab.router(&gateway);
        for chain in ["through_router", "to_world"] {
            shell(&router, &format!("nft insert rule ip nat_lab {chain} {INTERNAL} accept"));
        }
        self.connect(router, host.addr().to_string());
        host
    }

    fn connect(&mut self, router: Host, private_ip: String) {
        for (other, other_ip) in &self.routes {
            shell(other, &format!("ip route add {private_ip} via {}", router.public_addr()));
            shell(&router, &format!("ip route add {other_ip} via {}", other.public_addr()));
        }
        self.routes.push((router, private_ip));
    }
}
