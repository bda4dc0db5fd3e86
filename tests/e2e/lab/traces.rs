//! The spans that server and nodes export for a relayed connection form one trace.

use std::io::Write as _;
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use meetpoint_lab::{Host, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::lab::lab_or_skip;

use crate::common::http::read_message;

#[derive(Debug)]
struct Span {
    service: String,
    name: String,
    trace: Vec<u8>,
    id: Vec<u8>,
    parent: Vec<u8>,
}

fn varint(bytes: &mut &[u8]) -> usize {
    let len = bytes.iter().position(|byte| *byte < 0x80).expect("an end") + 1;
    let number = bytes.split_off(..len).expect("it is there");
    number.iter().rev().fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f))
}

/// The length-delimited fields at a path of field numbers, in a message of Protocol Buffers.
fn fields<'a>(mut message: &'a [u8], path: &[usize]) -> Vec<&'a [u8]> {
    let Some((number, below)) = path.split_first() else { return vec![message] };
    let mut found = Vec::new();
    while !message.is_empty() {
        let tag = varint(&mut message);
        let len = match tag & 7 {
            0 => {
                varint(&mut message);
                continue;
            }
            1 => 8,
            _ => varint(&mut message),
        };
        let value = message.split_off(..len).expect("a whole field");
        if tag == number << 3 | 2 {
            found.extend(fields(value, below));
        }
    }
    found
}

/// Takes `ExportTraceServiceRequest`s.
fn collect(listener: TcpListener) -> Receiver<Span> {
    let (sender, spans) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let Ok((_, body)) = read_message(&stream) else { continue };
            let text = |message: &[u8], path: &[usize]| {
                String::from_utf8(fields(message, path).concat()).expect("a text")
            };
            let service =
                fields(&body, &[1, 1, 1]).into_iter().find(|pair| text(pair, &[1]) == "service.name");
            for span in fields(&body, &[1, 2, 2]) {
                let [trace, id, parent] = [1, 2, 4].map(|number| fields(span, &[number]).concat());
                let service = text(service.expect("a name"), &[2, 1]);
                let _ = sender.send(Span { service, name: text(span, &[5]), trace, id, parent });
            }
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        }
    });
    spans
}

#[test]
fn a_relayed_connect_is_one_trace_and_a_private_node_exports_nothing() {
    let Some(mut lab) = lab_or_skip("a_relayed_connect_is_one_trace_and_a_private_node_exports_nothing")
    else {
        return;
    };
    let [alice, bob] = [NatKind::SymmetricRandom; 2].map(|kind| lab.node(kind).expect("a host"));
    let ip = SERVER_ADDRS[0].to_string();
    let listener = lab.server().run_in(|| TcpListener::bind("0.0.0.0:4318")).expect("the machine");
    let spans = collect(listener.expect("a port"));
    let traced = |host: &Host, service: &str| {
        let mut command = host.command(meetpoint());
        command
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{ip}:4318"))
            .env("OTEL_SERVICE_NAME", service)
            .env("OTEL_TRACES_SAMPLER", "sometimes");
        command
    };
    let data = tempfile::tempdir().expect("a directory");
    let mut server = Server::start(traced(lab.server(), ""), &data.path().join("public"), &["--public", &ip]);
    let url = format!("https://{ip}:8080");
    let token = server.join_token();
    let mut second = Node::start(traced(&bob, "bob"), &url, "bob", Some(&token), &["--echo"]);
    second.event("classified");
    let mut first = Node::start(traced(&alice, "alice"), &url, "alice", Some(&token), &["--connect", "bob"]);
    first.event("echo");
    first.process.expect_log("ignoring invalid OTEL_TRACES_SAMPLER", STEP_TIMEOUT).unwrap();
    for process in [&mut first.process, &mut second.process, &mut server.process] {
        assert_eq!(process.terminate().expect("a clean end").code(), Some(0));
    }

    let all: Vec<Span> = spans.try_iter().collect();
    let find =
        |name: &str| all.iter().find(|span| span.name == name).unwrap_or_else(|| panic!("{name}: {all:?}"));
    assert_eq!((&*find("connect").service, find("connect").parent.len()), ("alice", 0));
    for (name, service, parent) in [
        ("introduce", "meetpoint-server", "connect"),
        ("find path", "meetpoint-server", "introduce"),
        ("relay allocation", "meetpoint-server", "find path"),
        ("accept", "bob", "find path"),
    ] {
        let (span, parent) = (find(name), find(parent));
        assert_eq!(
            (&*span.service, &span.trace, &span.parent),
            (service, &parent.trace, &parent.id),
            "{name}"
        );
    }

    let args = ["--cluster-network-type", "PRIVATE"];
    let server = Server::start(alice.command(meetpoint()), &data.path().join("private"), &args);
    let url = format!("https://{}:8080", alice.addr());
    let token = server.join_token();
    let _peer = Node::start(alice.command(meetpoint()), &url, "peer", Some(&token), &["--echo"]);
    let args = ["--cluster-network-type", "PRIVATE", "--connect", "peer"];
    let mut sealed = Node::start(traced(&alice, "sealed"), &url, "sealed", Some(&token), &args);
    sealed.event("echo");
    sealed.process.terminate().expect("a clean end");
    sealed.process.expect_log("refusing to connect", STEP_TIMEOUT).expect("it says why");
    assert_eq!(spans.try_iter().count(), 0);
}
