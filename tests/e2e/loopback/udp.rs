//! UDP ports that a machine offers, used by programs through a forwarded port on another one.

use std::collections::BTreeSet;
use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::time::Duration;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::poll::wait_until;

use crate::loopback::reach::Cluster;

/// The largest payload of UDP over IPv4.
const MAX_LEN: usize = 65_507;

fn socket() -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    socket.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
    socket
}

/// Starts a service that answers each datagram with its source port and its payload. Returns the service's port.
fn echo() -> String {
    let socket = socket();
    socket.set_read_timeout(None).expect("an option");
    let port = socket.local_addr().expect("an address").port();
    std::thread::spawn(move || {
        let mut payload = vec![0; MAX_LEN];
        while let Ok((len, from)) = socket.recv_from(&mut payload) {
            // The client may have gone.
            let _ = socket.send_to(&payload[..len], from);
        }
    });
    port.to_string()
}

/// Starts `meetpoint forward` for an offer, and returns the process and its address.
fn forward(cluster: &Cluster, target: &str) -> (Process, SocketAddr) {
    forward_by(cluster.command(&["forward", target, "udp:0"]), target)
}

fn forward_by(mut command: Command, target: &str) -> (Process, SocketAddr) {
    let mut forward = Process::spawn("forward", &mut command).expect("it starts");
    let addr = forward.expect_line("its address", STEP_TIMEOUT, |line| {
        line.strip_prefix("udp:")?.strip_suffix(&format!(" leads to {target}"))?.parse().ok()
    });
    (forward, addr.unwrap_or_else(|error| panic!("{error}")))
}

fn payload(len: usize) -> Vec<u8> {
    (0..len).map(|at| (at ^ (at >> 8) ^ len) as u8).collect()
}

fn receive(socket: &UdpSocket) -> Vec<u8> {
    let mut payload = vec![0; MAX_LEN];
    let len = socket.recv(&mut payload).expect("an answer");
    payload.truncate(len);
    payload
}

#[test]
fn datagrams_of_any_length_are_answered() {
    let cluster = Cluster::start();
    let _home = cluster.up("home", &["--offer", &format!("echo=udp:{}", echo())]);
    // This time the command hands the port to the machine's node.
    let _laptop = cluster.up("laptop", &[]);
    let (_forward, addr) =
        forward_by(cluster.command_at("laptop", &["forward", "home:echo", "udp:0"]), "home:echo");
    let program = socket();
    program.connect(addr).expect("an address");
    // DNS has up to 512 or 1,232 bytes, and WireGuard 1,452.
    for len in [0, 1, 512, 1_232, 1_452, 9_000, MAX_LEN] {
        program.send(&payload(len)).expect("it is sent");
        assert_eq!(receive(&program), payload(len), "{len} bytes");
    }
}

/// The port waits for its machine, and a burst loses nothing that the system's own buffers hold.
#[test]
fn many_programs_get_their_own_answers() {
    let cluster = Cluster::start();
    let (_forward, addr) = forward(&cluster, "home:echo");
    let early = socket();
    early.send_to(b"early", addr).expect("it is sent");
    let _home = cluster.up("home", &["--offer", &format!("echo=udp:{}", echo())]);
    assert_eq!(receive(&early), b"early");
    let programs: Vec<UdpSocket> = (0..50).map(|_| socket()).collect();
    let text = |program: usize, number: u8| [&program.to_be_bytes()[..], &[number; 1_400]].concat();
    for number in 0..100 {
        for (program, socket) in programs.iter().enumerate() {
            socket.send_to(&text(program, number), addr).expect("it is sent");
        }
        for (program, socket) in programs.iter().enumerate() {
            assert_eq!(receive(socket), text(program, number), "{program}");
        }
    }
}

/// Each program has a flow of its own to the offer. When the table of flows is full, new ones evict the idle ones.
#[test]
fn more_programs_than_flows_are_served() {
    let cluster = Cluster::start();
    let service = socket();
    let port = service.local_addr().expect("an address").port();
    let _home = cluster.up("home", &["--offer", &format!("dns=udp:{port}")]);
    let (_forward, addr) = forward(&cluster, "home:dns");
    let mut clients = BTreeSet::new();
    for number in 0..600u32 {
        let program = socket();
        program.send_to(&number.to_be_bytes(), addr).expect("it is sent");
        let mut asked = [0; 4];
        let (_, from) = service.recv_from(&mut asked).expect("a question");
        assert_eq!(asked, number.to_be_bytes());
        clients.insert(from);
        service.send_to(&asked, from).expect("it is sent");
        assert_eq!(receive(&program), asked);
    }
    assert!(clients.len() > 500, "{} clients", clients.len());
}

#[test]
fn mixing_tcp_and_udp_ports_is_refused_with_a_hint() {
    let cluster = Cluster::start();
    let _home = cluster.up("home", &["--offer", &format!("dns=udp:{},web=1", echo())]);
    let output = cluster.run(&["pipe", "home:dns"], b"x");
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && text.contains("the offer is a UDP port"), "{text}");
    for (target, hints) in [
        ("home:web", &["web is not a UDP port"][..]),
        ("home:ssh", &["does not offer ssh to ", "(available offers: dns, web)"]),
    ] {
        let (forward, addr) = forward(&cluster, target);
        socket().send_to(b"x", addr).expect("it is sent");
        let output = || forward.output().to_string();
        wait_until(|| hints.iter().all(|hint| output().contains(hint)), output);
    }
}

/// A machine that comes back is found again, as soon as a program sends something.
#[test]
fn a_forwarded_udp_port_survives_a_restart_of_the_offering_machine() {
    let cluster = Cluster::start();
    let offer = format!("echo=udp:{}", echo());
    let (_forward, addr) = forward(&cluster, "home:echo");
    let program = socket();
    program.set_read_timeout(Some(Duration::from_millis(200))).expect("an option");
    for _ in 0..2 {
        let mut home = cluster.up("home", &["--offer", &offer]);
        let is_answered = || program.send_to(b"x", addr).is_ok() && program.recv(&mut [0]).is_ok();
        wait_until(is_answered, || "no answer".to_owned());
        home.terminate().expect("it ends");
    }
}
