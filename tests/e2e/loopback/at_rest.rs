//! The memory of an idle server.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::harness::meter::Meter;

/// The memory that a small virtual machine can spare. The pages of the program are not counted: they are not those of an optimised build.
const MAX_BYTES_AT_REST: u64 = 32 << 20;

#[test]
fn a_server_at_rest_is_small() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let token = server.join_token();
    let meter = Meter::new(server.process.id()).expect("a process");
    await_ready(&server);
    let idle = meter.anonymous_bytes().expect("its memory");
    let mut nodes: Vec<Node> = (0..8)
        .map(|number| {
            let name = format!("node-{number}");
            Node::start(Command::new(meetpoint()), &server.url(), &name, Some(&token), &[])
        })
        .collect();
    for node in &mut nodes {
        node.event("joined");
    }
    await_ready(&server);
    let with_nodes = meter.anonymous_bytes().expect("its memory");
    println!("{idle} bytes, with {} nodes {with_nodes}", nodes.len());
    assert!(idle.max(with_nodes) < MAX_BYTES_AT_REST, "{idle} bytes, with nodes {with_nodes}");
}

/// Waits until the server has tried everything it is for, and found that it works.
fn await_ready(server: &Server) {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        let mut answer = String::new();
        let mut stream = TcpStream::connect(server.http).expect("a connection");
        stream.write_all(b"GET /readyz HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").expect("a request");
        stream.read_to_string(&mut answer).expect("an answer");
        if answer.starts_with("HTTP/1.1 200 ") {
            return;
        }
        assert!(Instant::now() < deadline, "{answer}");
        std::thread::sleep(Duration::from_millis(100));
    }
}
