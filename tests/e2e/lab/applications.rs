//! The example of `docs/guides/applications.md` behind NATs, and the lock-out of a relayed user.

use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;

use meetpoint::{Code, Event, PathKind};
use meetpoint_lab::{Host, Lab, NatKind, Process, ProcessError, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::capture::{Capture, Destination};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::{lab_or_skip, runtime_on, skip};
use meetpoint_test_support::passes::{ISSUER_PATH, issuer};
use meetpoint_test_support::poll::wait_until;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::common::nodes::{DENIAL_TIMEOUT, connect, expect_event, user};

pub(super) const GUIDE: &str = include_str!("../../../docs/guides/applications.md");
/// The Python that sees the system's packages.
const PYTHON: &str = "/usr/bin/python3";
const BACKEND_PORT: u16 = 8000;
/// Each device's owner, its room, and the devices that it may know of.
const DEVICES: [(&str, &str, &[usize]); 5] = [
    ("carol", "game-8", &[]),
    ("alice", "solo-alice", &[2]),
    ("alice", "game-7", &[1, 3]),
    ("bob", "game-7", &[2, 4]),
    ("bob", "solo-bob", &[3]),
];

/// Writes the files that a guide asks the reader to save.
pub(crate) fn write_files(guide: &str, folder: &Path) {
    for block in guide.split("<!-- file: ").skip(1) {
        let (name, _) = block.split_once(' ').expect("a name");
        let lines: Vec<&str> = block.lines().skip(2).take_while(|line| *line != "```").collect();
        std::fs::write(folder.join(name), lines.join("\n")).expect("a file");
    }
}

/// Runs the guide's commands that register the backend and set the rules.
pub(super) fn run_commands(host: &Host, folder: &Path) {
    for (prompt, program) in [("$ openssl ", Path::new("openssl")), ("$ meetpoint ", meetpoint())] {
        for args in GUIDE.lines().filter_map(|line| line.strip_prefix(prompt)) {
            succeeds(host.command(program).args(args.split(' ')).current_dir(folder));
        }
    }
}

/// Writes the guide's files, runs the operator's commands, and starts the backend.
fn follow_guide(host: &Host, folder: &Path) -> Process {
    write_files(GUIDE, folder);
    run_commands(host, folder);

    let mut python = host.command(PYTHON);
    python.arg("backend.py").arg(SERVER_ADDRS[0].to_string()).current_dir(folder);
    let backend = Process::spawn("backend", &mut python).expect("it starts");
    let listens =
        || host.run_in(|| TcpStream::connect((SERVER_ADDRS[0], BACKEND_PORT)).is_ok()).expect("the host");
    wait_until(listens, || backend.output().to_string());
    backend
}

/// The guide's program behind a NAT of its own.
struct Device {
    process: Process,
    capture: Capture,
    name: String,
    addr: IpAddr,
    /// Its events, room members and greetings so far.
    printed: String,
}

impl Device {
    fn start(lab: &mut Lab, server: &Server, owner: &str, room: &str) -> Self {
        let host = lab.node(NatKind::PortRestricted).expect("a host");
        let capture = Capture::start(&host);
        let mut command = host.command(meetpoint().with_file_name("meetpoint-guide"));
        command.arg("player").env("SESSION", &owner[..1]).env("ROOM", room).env("no_proxy", "*");
        command.env("SERVER", server.url()).env("FINGERPRINT", server.fingerprint().to_string());
        command.env("BACKEND", format!("http://{}:{BACKEND_PORT}", SERVER_ADDRS[0]));
        let mut process = Process::spawn(owner, &mut command).expect("it starts");
        let name = process
            .expect_line("its name", STEP_TIMEOUT, |line| line.strip_prefix("joined as ").map(str::to_owned));
        let name = name.unwrap_or_else(|error| panic!("{error}"));
        Self { process, capture, name, addr: host.public_addr().into(), printed: String::new() }
    }

    fn read_line(&mut self) -> Result<(), ProcessError> {
        self.process.expect_line("a line", STEP_TIMEOUT, |line| {
            self.printed.extend([line, "\n"]);
            Some(())
        })
    }

    fn expect_peer(&mut self, owner: &str, name: &str, addr: IpAddr) {
        let greeting = format!("{owner} sent hello from {name}");
        while !self.printed.contains(&greeting) {
            self.read_line().unwrap_or_else(|error| panic!("{greeting}: {error}"));
        }
        self.capture.await_packets_to(&[addr], STEP_TIMEOUT, &greeting);
    }

    fn assert_unaware_of(&mut self, name: &str, addr: IpAddr) {
        // The rest of a derived name is the start of the node's id.
        for secret in [name.trim_start_matches("node-"), &format!("{addr}:")] {
            assert!(!self.printed.contains(secret), "{secret} in:\n{}", self.printed);
        }
        let packet = self.capture.sent().iter().find(|packet| packet.to == Destination::Ip(addr));
        assert_eq!(packet, None, "from {} to {name}", self.name);
    }
}

#[test]
fn users_know_only_their_devices_and_their_room() {
    let test = "users_know_only_their_devices_and_their_room";
    let Some(mut lab) = lab_or_skip(test) else { return };
    let imports = Command::new(PYTHON).args(["-c", "import cryptography, jwt, wsgiref.types"]).output();
    if !imports.is_ok_and(|output| output.status.success()) {
        skip(test, "needs Python 3.11, python3-jwt and python3-cryptography");
        return;
    }
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_the_internet(&lab, &folder.path().join("meetpoint-data"), &[]);
    let _backend = follow_guide(lab.server(), folder.path());
    // Without rules, a public node is listed to everybody, and is their witness.
    let public = lab.node(NatKind::Open).expect("a host");
    let mut stranger = Node::start(
        public.command(meetpoint()),
        &server.url(),
        "stranger",
        Some(&server.join_token()),
        &["--echo"],
    );
    stranger.event("joined");

    let mut devices = DEVICES.map(|(owner, room, _)| Device::start(&mut lab, &server, owner, room));
    let identities = devices.each_ref().map(|device| (device.name.clone(), device.addr));
    for (device, (_, _, peers)) in devices.iter_mut().zip(DEVICES) {
        for &peer in peers {
            let (name, addr) = &identities[peer];
            device.expect_peer(DEVICES[peer].0, name, *addr);
        }
    }
    for (own, (device, (_, _, peers))) in devices.iter_mut().zip(DEVICES).enumerate() {
        device.process.kill().expect("SIGKILL");
        while device.read_line().is_ok() {}
        device.assert_unaware_of("stranger", public.public_addr().into());
        for (other, (name, addr)) in identities.iter().enumerate() {
            if other != own && !peers.contains(&other) {
                device.assert_unaware_of(name, *addr);
            }
        }
    }
}

fn run<T: Send + 'static>(runtime: &Runtime, task: impl Future<Output = T> + Send + 'static) -> T {
    runtime.block_on(runtime.spawn(task)).expect("no panic")
}

#[test]
fn a_lock_out_ends_a_relayed_connection() {
    let Some(mut lab) = lab_or_skip("a_lock_out_ends_a_relayed_connection") else { return };
    let [near, far] = [(); 2].map(|()| runtime_on(&lab.node(NatKind::UdpBlocked).expect("a host")));
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::public(&lab, data.path(), &[]);
    let operate = |method: &str, path: &str, body: &str| {
        let (status, answer) = server.operate(lab.server(), method, path, body);
        assert!(status < 300, "{status}: {answer}");
        answer
    };
    let allocations = || operate("GET", "/v1/relay/sessions", "")["items"].as_array().expect("a list").len();
    operate("PUT", ISSUER_PATH, &issuer());
    let alice = run(&near, user(&server, "alice").start()).expect("it joins");
    let bob = run(&far, user(&server, "bob").start()).expect("it joins");
    let mut events = bob.events();
    let [to_bob, _to_alice] = near.block_on(connect(&alice, &bob));
    assert_eq!(to_bob.path().borrow().kind, PathKind::Relayed);
    let before = allocations();

    // Bob's only thread stands still, so he closes nothing himself.
    let (resume, resumed) = mpsc::channel::<()>();
    far.spawn(async move { resumed.recv() });
    let lockout = "/v1/clusters/default/lockouts/bob";
    operate("PUT", lockout, "");
    assert!(
        near.block_on(async { timeout(DENIAL_TIMEOUT, to_bob.closed()).await }).is_ok(),
        "the connection stays"
    );
    wait_until(|| allocations() < before, || format!("all {before} allocations stay"));
    drop(resume);
    far.block_on(expect_event(
        &mut events,
        |event| matches!(event, Event::Rejected(refusal) if refusal.code == Code::LockedOut),
    ));

    let error = run(&far, user(&server, "bob").start()).map(drop).expect_err("a new key does not help");
    assert!(error.to_string().contains("locked_out"), "{error}");
    operate("DELETE", lockout, "");
    let _bob = run(&far, user(&server, "bob").start()).expect("it joins again");
}
