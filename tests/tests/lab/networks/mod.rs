//! Networks that are hard for other reasons than their NAT. In each test a laptop in such a network reaches a machine at a home.

mod one_port;
mod paths;
mod proxies;

use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use meetpoint_lab::{Gateway, Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_tests::binary::{Node, Server, meetpoint};
use meetpoint_tests::command::{shell, succeeds};
use meetpoint_tests::lab::{is_installed, lab_or_skip, skip};
use meetpoint_tests::poll::wait_until;
use tempfile::TempDir;

struct Rig {
    _home: Node,
    server: Server,
    laptop: Host,
    router: Host,
    gateway: Gateway,
    lab: Lab,
    folder: TempDir,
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
        let mut gateway = lab.gateway(NatKind::PortRestricted).expect("a gateway");
        let laptop = lab.host_behind(&mut gateway).expect("a laptop");
        let folder = tempfile::tempdir().expect("a directory");
        let public = SERVER_ADDRS[0].to_string();
        let flags = [&["--public", &public], flags].concat();
        let server = Server::start(lab.server().command(meetpoint()), &folder.path().join("data"), &flags);
        let mut home = Node::start(
            home.command(meetpoint()),
            &url(8080),
            "home",
            Some(&server.join_token()),
            &["--echo"],
        );
        home.event("classified");
        Some(Self { _home: home, server, laptop, router: lab.router(&gateway), gateway, lab, folder })
    }

    /// A command of the laptop, for the server at this URL.
    fn command(&self, url: &str, args: &[&str]) -> Command {
        let mut command = self.laptop.command(meetpoint());
        command.env("MEETPOINT_RENDEZVOUS", url).env("MEETPOINT_JOIN_TOKEN", self.server.join_token());
        command.env("XDG_CONFIG_HOME", self.folder.path()).args(args);
        // The machine that runs the tests may have a proxy of its own.
        for variable in ["https_proxy", "all_proxy", "no_proxy"] {
            command.env_remove(variable).env_remove(variable.to_uppercase());
        }
        command
    }

    fn ping(&self, url: &str) -> Command {
        self.command(url, &["ping", "home", "--count", "3", "--timeout", "20s"])
    }

    /// Adds rules to the laptop's router for what it forwards.
    fn filter(&self, rules: &str) {
        shell(
            &self.router,
            &format!(
                "nft 'table ip office {{ chain out {{ type filter hook forward priority -5; {rules}; }}; }}'"
            ),
        );
    }

    fn file(&self, name: &str, text: &str) -> String {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    }

    /// Starts nginx with one server.
    fn nginx(&self, host: &Host, port: u16, server: &str) -> Process {
        let folder = self.folder.path().display();
        let config = format!(
            "daemon off; master_process off; pid {folder}/nginx.pid; error_log stderr; events {{}} http {{ access_log off; server {{ {server} }} }}"
        );
        listening(host, port, "nginx", &["-c", &self.file("nginx.conf", &config)])
    }
}

fn url(port: u16) -> String {
    format!("https://{}:{port}", SERVER_ADDRS[0])
}

/// Starts a program, and waits until it listens.
fn listening(host: &Host, port: u16, program: &str, args: &[&str]) -> Process {
    let process = Process::spawn(program, host.command(program).args(args)).expect("it starts");
    let connects = || TcpStream::connect(SocketAddr::from(([127, 0, 0, 1], port))).is_ok();
    wait_until(|| host.run_in(connects).expect("the host"), || format!("{program} does not listen"));
    process
}

#[track_caller]
fn prints(command: &mut Command, words: &str) {
    let printed = succeeds(command);
    assert!(printed.contains(words), "{words:?} is not in:\n{printed}");
}
