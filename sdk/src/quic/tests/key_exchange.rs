//! The negotiation of the key exchange, and its cost in round trips.

use super::*;
use crate::socket::mux::Evidence;
use crate::socket::paths::Route;
use PostQuantum::{Off, Prefer, Require};

fn node(secret: u8, post_quantum: PostQuantum) -> Node {
    Node::with_limits(secret, LOOPBACK, QuicLimits { post_quantum, ..QuicLimits::default() })
}

#[tokio::test]
async fn the_hybrid_group_is_used_whenever_both_sides_offer_it() {
    for client in [Prefer, Require, Off] {
        for server in [Prefer, Require, Off] {
            let a = node(1, client);
            let mut b = node(2, server);
            introduce(&a, &b);

            if matches!([client, server], [Require, Off] | [Off, Require]) {
                let error = tokio::select! {
                    outcome = a.quic.connect_by_default(&b.id, MAX_INITIAL_RTT) => outcome.unwrap_err(),
                    _ = b.acceptor.accept() => panic!("{client:?} was accepted by {server:?}"),
                };
                assert!(matches!(error, ConnectError::KeyExchange) && !error.is_transient(), "{error}");
                continue;
            }

            // Only a hybrid key share makes the ServerHello and the certificate overflow one packet.
            let (connection, _accepted) = connect(&a, &mut b).await;
            if client != Off && server != Off {
                assert!(connection.stats().frame_rx.crypto >= 3, "{client:?} to {server:?}");
            }
        }
    }
}

/// The acceptor only processes the ClientHello until it has verified the source, so a handshake that
/// needed a second round trip could not complete here.
#[tokio::test]
async fn every_combination_needs_only_the_first_flight() {
    for (client, server) in [(Prefer, Prefer), (Require, Prefer), (Prefer, Off), (Off, Prefer)] {
        let a = node(1, client);
        let mut b = node(2, server);
        let route = Route::Direct(a.addr());
        a.path(b.id, b.addr());
        assert!(b.allowlist.admit(a.id));
        b.mux.paths().accept_from(&a.id, meetpoint_agent::CandidatePair::main(a.addr())).unwrap();
        assert!(b.mux.begin_head_start(clock::now(), &a.id, route, Evidence::Check));

        // The deadline for the early delivery only starts once the ClientHello is waiting.
        let deliver = async {
            wait_until("the ClientHello has arrived", || b.mux.stats().unverified >= 1).await;
            b.mux.accept_client_hello(clock::now(), &a.id, route);
            b.acceptor.accept().await
        };
        tokio::select! {
            outcome = a.quic.connect_by_default(&b.id, MAX_INITIAL_RTT) => drop(outcome.unwrap()),
            _ = deliver => panic!("the source is not verified"),
        }
    }
}

#[tokio::test]
async fn an_older_peer_gets_a_short_client_hello_unless_the_hybrid_group_is_required() {
    for (mode, needs_one_packet, expected) in [(Prefer, true, 1), (Prefer, false, 2), (Require, true, 2)] {
        let a = node(1, mode);
        let peer = NodeKey::from_secret(&[2; 32]).id();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let remote = socket.local_addr().unwrap();
        assert!(a.mux.begin_head_start(clock::now(), &peer, Route::Direct(remote), Evidence::Check));

        let protocol = DEFAULT_PROTOCOL.as_bytes();
        let _early = a.quic.start_early(peer, MAX_INITIAL_RTT, protocol, needs_one_packet).unwrap();
        let mut buffer = [0; 2048];
        socket.peek(&mut buffer).await.unwrap();

        // This datagram marks the end of the first flight.
        a.mux.send_to(remote, b"end", None).unwrap();
        let mut packets = 0;
        while socket.recv(&mut buffer).await.unwrap() > 3 {
            packets += 1;
        }
        assert_eq!(packets, expected, "{mode:?}");
    }
}
