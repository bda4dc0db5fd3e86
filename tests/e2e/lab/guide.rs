//! The programs of the README and of the SDK guide, twenty times each, with a check of what their peer gets.

use std::process::Command;

use meetpoint_lab::{Host, Lab, NatKind, Process};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::poll::{POLL_INTERVAL, poll};
use tempfile::TempDir;

const RUNS: usize = 20;

/// A machine with a server that has default flags.
struct Machine {
    server: Server,
    lab: Lab,
    home: TempDir,
}

impl Machine {
    fn new(test: &str) -> Option<Self> {
        let lab = lab_or_skip(test)?;
        let home = tempfile::tempdir().expect("a directory");
        let server = Server::start(lab.server().command(meetpoint()), &home.path().join("data"), &[]);
        Some(Self { server, lab, home })
    }

    fn program(&self, name: &str) -> Command {
        let mut command = self.lab.server().command(meetpoint().with_file_name("meetpoint-guide"));
        command.arg(name).env("JOIN_TOKEN", self.server.join_token()).current_dir(self.home.path());
        command
    }
}

fn example(host: &Host, url: &str, server: &Server, name: &str) -> Command {
    let mut command = host.command(meetpoint_test_support::binary::example(name));
    command.env("MEETPOINT_URL", url).env("MEETPOINT_JOIN_TOKEN", server.join_token());
    command.env("JOIN_TOKEN", server.join_token());
    command
}

/// Runs a sender again and again. It has to print `prints`, and bob what it has sent.
fn greets(mut sender: Command, prints: &str, bob: &mut Process) {
    for run in 0..RUNS {
        assert_eq!(succeeds(&mut sender).trim(), prints);
        let heard = bob.expect_line("a greeting", STEP_TIMEOUT, |line| Some(line.to_owned()));
        assert_eq!(heard.unwrap_or_else(|error| panic!("run {run}: {error}")), "alice sent: hello");
    }
}

#[test]
fn a_program_that_ends_after_its_write_is_heard() {
    let Some(machine) = Machine::new("a_program_that_ends_after_its_write_is_heard") else { return };
    let mut bob = started(&mut machine.program("listen"), "listening");
    greets(machine.program("dial"), "", &mut bob);
    greets(machine.program("retry"), "", &mut bob);
}

#[test]
fn the_readme_program_waits_for_the_echo_node() {
    let Some(machine) = Machine::new("the_readme_program_waits_for_the_echo_node") else { return };
    let host = machine.lab.server();
    let hello = || example(host, "", &machine.server, "hello");

    let mut alice = Process::spawn("alice", &mut hello()).expect("the example starts");
    poll(STEP_TIMEOUT, POLL_INTERVAL, || {
        let nodes = machine.server.operate(host, "GET", "/v1/clusters/default/nodes", "").1.to_string();
        nodes.contains("alice").then_some(()).ok_or(nodes)
    });

    let token = machine.server.join_token();
    let _bob = Node::start(
        host.command(meetpoint()),
        "https://127.0.0.1:8080",
        "bob",
        Some(token.trim()),
        &["--echo"],
    );
    let reply = alice.expect_line("the reply", STEP_TIMEOUT, |line| Some(line.to_owned()));
    assert_eq!(reply.unwrap_or_else(|error| panic!("{error}")), "bob replied: hello");
    assert!(alice.wait(STEP_TIMEOUT).expect("the example exits").success());

    for _ in 0..RUNS {
        assert_eq!(succeeds(&mut hello()).trim(), "bob replied: hello");
    }
}

#[test]
fn the_streams_of_the_programs_arrive() {
    let Some(machine) = Machine::new("the_streams_of_the_programs_arrive") else { return };
    let mut bob = started(&mut machine.program("accept"), "listening");
    greets(machine.program("request"), "bob replied: hello", &mut bob);
    greets(machine.program("send"), "", &mut bob);
    greets(machine.program("path"), "the path is direct", &mut bob);

    succeeds(&mut machine.program("game"));
    let is_frame = |line: &str| line.starts_with("alice sent: frame").then_some(());
    bob.expect_line("a datagram", STEP_TIMEOUT, is_frame).expect("a datagram");
}

#[test]
fn the_other_programs_do_what_the_guide_says() {
    let Some(machine) = Machine::new("the_other_programs_do_what_the_guide_says") else { return };
    let films = machine.home.path().join("films");
    std::fs::create_dir(&films).expect("a directory");
    std::fs::write(films.join("holiday.mp4"), "sun").expect("a file");
    let mut store = example(machine.lab.server(), "https://127.0.0.1:8080", &machine.server, "store");
    let _bob = started(store.arg("bob").arg(&films), "sharing");
    succeeds(&mut machine.program("lease"));
    let copy = machine.home.path().join("copy.mp4");
    for _ in 0..RUNS {
        for (name, prints) in [
            ("join", "joined as"),
            ("lease", "page 7"),
            ("events", "left the cluster"),
            ("sources", "joined as"),
        ] {
            let printed = succeeds(&mut machine.program(name));
            assert!(printed.contains(prints), "{name}: {printed}");
        }
        succeeds(&mut machine.program("blocks"));
        assert_eq!(std::fs::read_to_string(&copy).expect("a copy"), "sun");
        std::fs::remove_file(&copy).expect("a copy");
    }
}

#[test]
fn hyper_reaches_axum_between_two_nats() {
    let Some(mut lab) = lab_or_skip("hyper_reaches_axum_between_two_nats") else { return };
    let [near, far] = [NatKind::PortRestricted, NatKind::Remap].map(|kind| lab.node(kind).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &data.path().join("data"), &[]);
    let _bob = started(example(&far, &server.url(), &server, "http").arg("bob"), "serving");
    for _ in 0..RUNS {
        let page = succeeds(example(&near, &server.url(), &server, "http").args(["alice", "http://bob/"]));
        assert_eq!(page.trim(), "hello, alice");
    }
}
