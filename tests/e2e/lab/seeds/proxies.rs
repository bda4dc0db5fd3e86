//! Nodes whose only way out is an HTTP proxy that allows the HTTP port.

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, meetpoint};
use meetpoint_test_support::command::shell;
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::networks::{Site, without_proxy};

use super::{Home, connects};

/// A network whose only way out is a proxy to port 8080.
struct ProxiedSite {
    _proxy: Process,
    site: Site,
}

impl ProxiedSite {
    fn in_lab(test: &str) -> Option<(Lab, Self)> {
        if !is_installed("tinyproxy") {
            skip(test, "tinyproxy is not installed");
            return None;
        }
        let mut lab = lab_or_skip(test)?;
        let site = Site::new(&mut lab);
        site.filter("drop");
        site.separate_nodes();
        Some((lab, Self { _proxy: site.tinyproxy("ConnectPort 8080"), site }))
    }

    /// A node that joins at `entry`.
    fn node(&self, home: &Home, entry: &Host, name: &str, flags: &[&str]) -> Node {
        let mut command = without_proxy(self.site.host.command(meetpoint()));
        command.env("HTTPS_PROXY", self.site.proxy("http://"));
        let url = format!("https://{}:8080", entry.public_addr());
        Node::start(command, &url, name, Some(&home.server.join_token()), flags)
    }
}

#[test]
fn each_seed_relays_for_the_nodes_that_join_at_it() {
    let Some((mut lab, site)) = ProxiedSite::in_lab("each_seed_relays_for_the_nodes") else { return };
    let (home, mut office) = Home::in_office(&mut lab, &[]);
    let desk = lab.host_behind(&mut office).expect("a host");
    let seeds = ["east", "west"].map(|name| (name, lab.node(NatKind::Open).expect("a host")));
    let _running = seeds.each_ref().map(|(name, host)| home.add_seed(name, host));
    let _desk = home.node(&desk, home.host.addr(), "desk", &["--echo"]);
    for (name, host) in &seeds {
        connects(&mut site.node(&home, host, &format!("at-{name}"), &["--connect", "desk"]), "relayed");
    }
}

#[test]
fn nodes_at_different_machines_meet() {
    let Some((mut lab, site)) = ProxiedSite::in_lab("nodes_at_different_machines_meet") else { return };
    let rented = lab.node(NatKind::Open).expect("a host");
    let home = Home::start(lab.server(), &["--public", "20.0.0.1"]);
    let _seed = home.add_seed("cloud", &rented);
    let _bob = site.node(&home, lab.server(), "bob", &["--echo"]);
    connects(&mut site.node(&home, &rented, "alice", &["--connect", "bob"]), "relayed");
}

#[test]
fn a_draining_seed_relays_for_nodes_that_reach_no_other() {
    let Some((mut lab, site)) = ProxiedSite::in_lab("a_draining_seed_relays") else { return };
    let (home, _office) = Home::in_office(&mut lab, &[]);
    let other = lab.node(NatKind::Open).expect("a host");
    let _seeds = [home.add_seed("first", lab.server()), home.add_seed("other", &other)];
    let _bob = site.node(&home, lab.server(), "bob", &["--echo"]);
    let mut alice = site.node(&home, lab.server(), "alice", &["--connect", "bob"]);
    connects(&mut alice, "relayed");
    home.run("seeds drain first");
    connects(&mut site.node(&home, lab.server(), "carol", &["--connect", "bob"]), "relayed");
}

#[test]
fn a_refused_node_returns_to_the_server_when_that_has_room() {
    let Some((mut lab, site)) = ProxiedSite::in_lab("a_refused_node_returns") else { return };
    let rented = lab.node(NatKind::Open).expect("a host");
    let laptop = lab.node(NatKind::SymmetricRandom).expect("a host");
    let home = Home::start(lab.server(), &["--public", "20.0.0.1", "--relay-allocations=2"]);
    let bob = site.node(&home, lab.server(), "bob", &["--echo"]);
    let mut alice = site.node(&home, lab.server(), "alice", &["--connect", "bob"]);
    connects(&mut alice, "relayed");
    let _seed = home.add_seed("cloud", &rented);
    // The seed keeps its link, but no stream reaches its relay.
    shell(
        &rented,
        "nft 'table ip shut { chain in { type filter hook input priority 0; tcp flags == syn reject with tcp reset; }; }'",
    );
    home.wait_for("/v1/sites", |sites| sites["items"][0]["state"] == "full");
    let _carol = site.node(&home, lab.server(), "carol", &["--echo"]);
    home.server.process.expect_log("(508): total allocation limit reached", STEP_TIMEOUT).expect("a refusal");
    drop((alice, bob));
    home.wait_for("/v1/sites", |sites| sites["items"][0]["state"] == "open");
    connects(&mut home.node(&laptop, SERVER_ADDRS[0], "dave", &["--connect", "carol"]), "relayed");
}
