//! `localhost` is both loopback addresses, for offers and for forwarded ports.

use std::net::{TcpListener, UdpSocket};

use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::started;
use meetpoint_test_support::lab::skip;
use meetpoint_test_support::port::free_port;

use super::{Cluster, ask, backwards};

#[test]
fn services_at_ipv6_loopback_are_reached_from_both_addresses() {
    let port = free_port();
    let Ok(tcp) = TcpListener::bind(("::1", port)) else {
        return skip("services_at_ipv6_loopback_are_reached_from_both_addresses", "needs IPv6");
    };
    std::thread::spawn(move || tcp.incoming().flatten().for_each(backwards));
    let udp = UdpSocket::bind(("::1", port)).expect("a port");
    let receive = |socket: &UdpSocket, expected: u8| {
        let mut payload = [0];
        socket.set_read_timeout(Some(STEP_TIMEOUT)).expect("an option");
        let (_, from) = socket.recv_from(&mut payload).expect("a datagram");
        assert_eq!(payload, [expected]);
        from
    };
    let cluster = Cluster::start();
    let _home = cluster.up("home", &["--offer", &format!("web={port},dns=udp:{port}")]);
    let local = free_port();
    let routes = ["forward", "home:web", &format!("localhost:{local}"), "home:dns", &format!("udp:{local}")];
    let _forward = started(&mut cluster.command(&routes), "leads to");
    for (host, count) in [("127.0.0.1", 1), ("[::1]", 3)] {
        let addr = format!("{host}:{local}").parse().expect("an address");
        assert_eq!(ask(addr, "page"), "egap");
        let client = UdpSocket::bind(format!("{host}:0")).expect("a port");
        for number in 0..count {
            client.send_to(&[number], addr).expect("it is sent");
        }
        for number in 0..count {
            udp.send_to(&[number], receive(&udp, number)).expect("it is sent");
            receive(&client, number);
        }
    }
}
