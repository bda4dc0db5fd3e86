//! When a node asks for an allocation, and over which transport.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use meetpoint_agent::{Input, Output, Socket, StreamId, StreamTransport};
use meetpoint_proto::EffectiveNetwork;
use meetpoint_proto::wire::{ServerMessage, StunAccess};
use meetpoint_stun::Writer;
use meetpoint_stun::message::{BINDING, Class, TransactionId};

use crate::rig::{Rig, addr};

const MS: Duration = Duration::from_millis(1);

fn access(relays: bool) -> StunAccess {
    let relay = if relays { vec![[20, 0, 1, 1].into()] } else { Vec::new() };
    StunAccess { relay, tcp: Some(3478), tls: Some(5349), ..Rig::stun_access() }
}

/// Allocate requests, and the sockets that they left by.
fn allocates(rig: &Rig) -> Vec<Socket> {
    let is_allocate = |payload: &[u8]| payload[..2] == [0x00, 0x03];
    rig.sent.iter().filter(|(_, _, payload)| is_allocate(payload)).map(|(socket, ..)| *socket).collect()
}

fn streams(log: &[Output]) -> Vec<(StreamId, StreamTransport)> {
    let opened = log.iter().filter_map(|output| match output {
        Output::OpenStream { stream, transport, .. } => Some((*stream, *transport)),
        _ => None,
    });
    opened.collect()
}

/// Servers lend ports, so nodes that can be met directly hold none; and nothing is relayed for a PRIVATE cluster.
#[test]
fn allocation_is_made_on_the_first_connect() {
    let public = EffectiveNetwork::Public;
    for (effective, relays, expect) in
        [(public, true, 1), (public, false, 0), (EffectiveNetwork::Private, true, 0)]
    {
        let mut rig = Rig::new(1);
        rig.join_with(|welcome| (welcome.effective, welcome.stun) = (effective, Some(access(relays))));
        assert_eq!(allocates(&rig), []);
        rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: true });
        assert_eq!(allocates(&rig), vec![Socket::Main; expect], "{effective} {relays}");
    }
}

/// UDP that does not answer within one and a half round trips is not waited for: a twentieth of a second, where they
/// are short.
#[test]
fn without_udp_the_first_stream_carries_the_allocation() {
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.stun = Some(access(true)));
    rig.advance(49 * MS);
    assert_eq!(streams(&rig.take()), []);
    rig.advance(MS);
    let opened = streams(&rig.take());
    let [(tcp, StreamTransport::Tcp)] = opened[..] else { panic!("{opened:?}") };
    rig.advance(250 * MS);
    let opened = streams(&rig.take());
    let [(tls, StreamTransport::Tls)] = opened[..] else { panic!("{opened:?}") };
    rig.input(Input::Stream { stream: tls, open: true });
    let log = rig.take();
    let is_closed = |output: &Output| matches!(output, Output::CloseStream { stream } if *stream == tcp);
    assert!(log.iter().any(is_closed), "{log:?}");
    assert_eq!(allocates(&rig), [Socket::Stream(tls)]);
    let to = rig.sent.last().map(|(_, to, _)| *to);
    assert_eq!(to, Some(addr("20.0.1.1:5349")));

    // The server hangs up: there is another attempt, a while later.
    rig.input(Input::Stream { stream: tls, open: false });
    rig.advance(Duration::from_secs(60));
    assert!(!streams(&rig.take()).is_empty());
}

#[test]
fn a_seeds_own_port_still_gets_an_allocation_if_the_route_via_the_server_opens_first() {
    let seed =
        StunAccess { seed: Some("edge".to_owned()), http: Some("20.0.1.1:443".to_owned()), ..access(true) };
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.stun = Some(seed));
    rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: true });
    rig.advance(1500 * MS);
    let opened = streams(&rig.take());
    let stream_over = |wanted| opened.iter().find(|(_, transport)| *transport == wanted).unwrap().0;
    let via_server = stream_over(StreamTransport::ViaServer);
    let direct = stream_over(StreamTransport::Tls);

    rig.input(Input::Stream { stream: via_server, open: true });
    rig.advance(1000 * MS);
    assert_eq!(streams(&rig.take()), [], "it starts no second race");

    rig.input(Input::Stream { stream: direct, open: true });
    assert!(allocates(&rig).ends_with(&[Socket::Stream(via_server), Socket::Stream(direct)]));
}

/// A node that a peer asks for before it knows whether UDP gets through opens one stream at once, and closes it when UDP answers. A
/// node that knows opens none.
#[test]
fn wanted_node_opens_a_stream_while_udp_is_unknown() {
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.stun = Some(access(true)));
    rig.advance(MS);
    rig.take();
    rig.tell(ServerMessage::Wanted);
    rig.tell(ServerMessage::Wanted);
    let opened = streams(&rig.take());
    let [(tcp, StreamTransport::Tcp)] = opened[..] else { panic!("{opened:?}") };
    // Whatever the server answers, it has been reached.
    let (_, to, binding) = rig.sent.iter().find(|(_, _, payload)| payload[..2] == [0, 1]).unwrap().clone();
    let id = TransactionId(binding[8..20].try_into().unwrap());
    let mut answer = Writer::new(Class::Error, BINDING, id);
    answer.error_code(500);
    rig.datagram(to, &answer.finish());
    let closed = rig.take();
    assert!(closed.iter().any(|output| matches!(output, Output::CloseStream { stream } if *stream == tcp)));
    rig.tell(ServerMessage::Wanted);
    assert_eq!((streams(&rig.take()), allocates(&rig)), (vec![], vec![]));
}

#[test]
fn wanted_node_does_not_wait_for_a_stream_to_a_relay_that_is_gone() {
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.stun = Some(access(true)));
    rig.advance(50 * MS);
    assert_eq!(streams(&rig.take()).len(), 1, "it dials the first relay");

    let other = StunAccess { relay: vec![[20, 0, 1, 2].into()], ..access(true) };
    rig.tell(ServerMessage::Cluster { effective: EffectiveNetwork::Public, stun: Some(other) });
    rig.tell(ServerMessage::Wanted);

    assert_eq!(streams(&rig.take()).len(), 1, "it dials the other relay");
}

#[test]
fn a_relay_is_not_redialed_while_trial_connections_probe_its_host() {
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.stun = Some(access(true)));
    rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: false });
    rig.advance(1_000 * MS);
    assert_ne!(streams(&rig.take()), []);

    rig.advance(3_500 * MS);
    assert_eq!(streams(&rig.take()), []);

    rig.tell(ServerMessage::Pong { seq: 1 });
    rig.advance(MS);
    assert_ne!(streams(&rig.take()), []);
}

/// The welcome's nonce goes with the first request on a stream, and with none of a datagram.
#[test]
fn a_stream_is_asked_with_the_welcomes_nonce() {
    const NONCE: &str = "obMatJos2gAAAabcdefghijk";
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| {
        welcome.stun = Some(StunAccess { stream_nonce: Some(NONCE.to_owned()), ..access(true) });
    });
    rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: true });
    let opened = streams(&rig.take());
    rig.input(Input::Stream { stream: opened[0].0, open: true });
    let carries_it = |payload: &[u8]| payload.windows(NONCE.len()).any(|window| window == NONCE.as_bytes());
    let is_allocate = |payload: &[u8]| payload[..2] == [0x00, 0x03];
    let asked = rig.sent.iter().filter(|(_, _, payload)| is_allocate(payload));
    let asked: Vec<(Socket, bool)> =
        asked.map(|(socket, _, payload)| (*socket, carries_it(payload))).collect();
    assert_eq!(asked, [(Socket::Main, false), (Socket::Stream(opened[0].0), true)]);
}

#[test]
fn a_page_allocates_immediately_and_only_through_its_server() {
    for (seed, expected) in [(None, StreamTransport::HttpPort), (Some("seed"), StreamTransport::ViaServer)] {
        let mut rig = Rig::new(1);
        rig.agent.set_page();
        rig.input(Input::Interfaces { list: Vec::new(), port_v4: None, port_v6: None });
        rig.join_with(|welcome| {
            welcome.stun = Some(StunAccess { seed: seed.map(str::to_owned), ..access(true) });
        });

        let opened = streams(&rig.take());
        let [(stream, transport)] = opened[..] else { panic!("{opened:?}") };
        assert_eq!(transport, expected);

        rig.input(Input::Stream { stream, open: true });
        assert_eq!(allocates(&rig), [Socket::Stream(stream)]);
        assert_eq!(rig.sent.len(), 1);
    }
}

#[test]
fn the_member_relay_cannot_direct_a_private_node_to_another_host() {
    let mut rig = Rig::new(1);
    rig.join_with(|welcome| welcome.effective = EffectiveNetwork::Private);
    rig.tell(ServerMessage::MemberRelay(Box::new(access(true))));
    rig.advance(1_500 * MS);

    let opened = streams(&rig.take());
    assert!(matches!(opened[..], [(_, StreamTransport::ViaServer)]), "{opened:?}");
    assert_eq!(rig.sent, []);
}
