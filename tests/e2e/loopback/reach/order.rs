//! Connections through `meetpoint forward` keep their order, as without it: some programs rely on that.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use super::Cluster;

const ROUNDS: usize = 200;
/// Connections that a program opens one after the other.
const CONNECTIONS: u8 = 4;
/// Limit for closes that arrive late, of 800: on a busy machine the kernel itself may deliver a later connection first.
const MAX_LATE: usize = 8;
/// Limit for rounds in which the kernel reorders the connections themselves, of 200.
const MAX_REORDERED: usize = 2;

/// Whether the end of the stream has arrived already.
fn has_ended(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("an option");
    match stream.read(&mut [0]) {
        Ok(len) => len == 0,
        Err(error) => error.kind() != ErrorKind::WouldBlock,
    }
}

#[test]
fn forwarded_connections_keep_their_order() {
    let cluster = Cluster::start();
    let service = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = service.local_addr().expect("an address").port();
    let _home = cluster.up("home", &["--offer", &format!("service={port}")]);
    let (_forward, addr) = cluster.forward("home:service");
    let mut before: Vec<TcpStream> = Vec::new();
    let mut late = Vec::new();
    let mut reordered = Vec::new();
    for round in 0..ROUNDS {
        let open = |number: u8| {
            let mut stream = TcpStream::connect(addr).expect("it listens");
            stream.write_all(&[number]).expect("it reads");
            stream
        };
        let opened: Vec<TcpStream> = (0..CONNECTIONS).map(open).collect();
        let mut numbers = Vec::new();
        let accept = |_| {
            let (mut stream, _) = service.accept().expect("a connection");
            late.extend(before.drain(..).filter(|stream| !has_ended(stream)).map(|_| round));
            let mut number = [0];
            stream.read_exact(&mut number).expect("its number");
            numbers.extend(number);
            stream
        };
        let accepted = (0..CONNECTIONS).map(accept).collect();
        if numbers != [0, 1, 2, 3] {
            reordered.push((round, numbers));
        }
        // These connections close before the next ones are opened.
        drop(opened);
        before = accepted;
    }
    assert!(reordered.len() <= MAX_REORDERED, "reordered connections, by round: {reordered:?}");
    assert!(late.len() <= MAX_LATE, "ends that came after a later connection, by rounds: {late:?}");
}
