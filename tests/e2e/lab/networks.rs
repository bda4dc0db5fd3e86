//! Networks that are hard for other reasons than their NAT. In each test a laptop in such a network reaches a machine at a home.

mod black_holes;
mod one_port;
mod paths;
mod proxies;

use std::process::Command;

use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::{is_installed, lab_or_skip, skip};
use meetpoint_test_support::networks::{Site, without_proxy};
use meetpoint_test_support::poll::wait_until;

struct Rig {
    _home: Node,
    server: Server,
    /// The laptop's network.
    site: Site,
    lab: Lab,
}

impl Rig {
    /// A public server with these flags besides `--public`. `None` without a lab, or without one of the programs.
    fn new(test: &str, programs: &[&str], flags: &[&str]) -> Option<Self> {
        if let Some(missing) = programs.iter().find(|program| !is_installed(program)) {
            skip(test, &format!("{missing} is not installed"));
            return None;
        }
        let mut lab = lab_or_skip(test)?;
        let home = lab.node(NatKind::PortRestricted).expect("a home");
        let site = Site::new(&mut lab);
        let public = SERVER_ADDRS[0].to_string();
        let flags = [&["--public", &public], flags].concat();
        let server =
            Server::start(lab.server().command(meetpoint()), &site.folder.path().join("data"), &flags);
        let mut home = Node::start(
            home.command(meetpoint()),
            &url(8080),
            "home",
            Some(&server.join_token()),
            &["--echo"],
        );
        home.event("classified");
        Some(Self { _home: home, server, site, lab })
    }

    /// A command of the laptop, for the server at this URL.
    fn command(&self, url: &str, args: &[&str]) -> Command {
        let mut command = without_proxy(self.site.host.command(meetpoint()));
        command.env("MEETPOINT_RENDEZVOUS", url).env("MEETPOINT_JOIN_TOKEN", self.server.join_token());
        command.env("XDG_CONFIG_HOME", self.site.folder.path()).args(args);
        command
    }

    fn ping(&self, url: &str) -> Command {
        self.command(url, &["ping", "home", "--count", "3", "--timeout", "20s"])
    }

    /// Starts a node that echoes, and waits until it has its class.
    fn node(&self, host: &Host, name: &str, args: &[&str]) -> Node {
        let args = [&["--echo"], args].concat();
        let mut node =
            Node::start(host.command(meetpoint()), &url(8080), name, Some(&self.server.join_token()), &args);
        node.event("classified");
        node
    }

    /// Waits until the server's explanation of a pair has these words.
    #[track_caller]
    fn explains(&self, pair: &str, words: &str) {
        let path = format!("/v1/clusters/default/paths/{pair}");
        let text = || self.server.operate(self.lab.server(), "GET", &path, "").1["text"].to_string();
        wait_until(|| text().contains(words), text);
    }
}

fn url(port: u16) -> String {
    format!("https://{}:{port}", SERVER_ADDRS[0])
}

#[track_caller]
fn prints(command: &mut Command, words: &str) {
    let printed = succeeds(command);
    assert!(printed.contains(words), "{words:?} is not in:\n{printed}");
}
