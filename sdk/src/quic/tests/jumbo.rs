//! Long packets on the loopback interface, and paths that do not carry them.

use meetpoint_agent::{Base, CandidatePair};

use super::paths::forwarder;
use super::*;

fn mtu(connection: &Connection) -> u16 {
    connection.stats().path.current_mtu
}

/// Two nodes whose connection has long packets in both directions.
async fn with_long_packets(addrs: BindAddrs) -> ([Node; 2], [Connection; 2]) {
    let (a, mut b) = (Node::bind(1, addrs), Node::bind(2, addrs));
    introduce(&a, &b);
    let ends: [Connection; 2] = connect(&a, &mut b).await.into();
    wait_until("both probes are answered", || ends.iter().all(|end| mtu(end) == JUMBO_PACKET_LEN)).await;
    ([a, b], ends)
}

/// Changes the path between two nodes to one through a third.
fn through(carrier: &Node, a: &Node, b: &Node) {
    carrier.mux.set_forwarding(true);
    for (node, peer) in [(a, b), (b, a)] {
        node.mux.set_forwarding(true);
        introduce(node, carrier);
        let remote = SyntheticAddr::of(&peer.id).socket_addr();
        node.mux.paths().set(&peer.id, CandidatePair { base: Base::Carrier(carrier.id), remote }).unwrap();
    }
}

#[tokio::test]
async fn both_families_have_long_packets_and_datagrams_keep_their_limit() {
    let v6 = SocketAddrV6::new(Ipv6Addr::LOCALHOST, 0, 0, 0);
    for v6 in [None, UdpSocket::bind(v6).await.is_ok().then_some(v6)] {
        let (_nodes, [ab, _ba]) = with_long_packets(BindAddrs { v6, ..LOOPBACK }).await;
        assert_eq!(max_datagram_len(&ab), Some(MAX_DATAGRAM_LEN));
    }
}

/// The path looks like a jumbo path at both ends, as when a switch between them has no jumbo frames.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packets_stay_short_if_the_probe_is_lost() {
    let (a, mut b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    let (of_b, of_a) = forwarder(a.addr(), b.addr()).await;
    b.path(a.id, of_a);
    a.path(b.id, of_b);
    let (ab, ba) = connect(&a, &mut b).await;
    assert_eq!(ab.max_datagram_size(), Some(MAX_DATAGRAM_LEN));
    wait_until("a probe is lost", || ab.stats().path.lost_plpmtud_probes > 0).await;
    echo_between(&ab, &ba, &pattern(1 << 20), |_| ()).await;
    assert_eq!([&ab, &ba].map(mtu), [BASE_PACKET_LEN; 2]);
}

/// A path through a carrier is known to be an ordinary one. The forwarder's is not, and QUIC has to notice the losses.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_goes_on_over_a_path_for_short_packets() {
    for is_carried in [false, true] {
        let (([a, b], [ab, ba]), carrier) = (with_long_packets(LOOPBACK).await, Node::new(3));
        let (of_b, of_a) = forwarder(a.addr(), b.addr()).await;
        let (mut send, data) = (ab.open_uni().await.unwrap(), pattern(8 << 20));
        let sending = async {
            send.write_all(&data[..4 << 20]).await.unwrap();
            if is_carried {
                through(&carrier, &a, &b);
            } else {
                b.path(a.id, of_a);
                a.path(b.id, of_b);
            }
            send.write_all(&data[4 << 20..]).await.unwrap();
            send.finish().unwrap();
        };
        let receiving = async { ba.accept_uni().await.unwrap().read_to_end(data.len()).await.unwrap() };
        let ((), received) = timeout(STEP_TIMEOUT, async { tokio::join!(sending, receiving) }).await.unwrap();
        assert!(received == data, "the data differs");
        if is_carried {
            assert!(
                carrier.stats().carried > (4 << 20) / 2 / u64::from(BASE_PACKET_LEN),
                "the datagrams are short"
            );
        } else {
            assert_eq!(mtu(&ab), BASE_PACKET_LEN);
        }
    }
}

#[tokio::test]
async fn a_long_packet_passes_an_ordinary_path_without_a_repetition() {
    let (([a, b], [ab, ba]), carrier) = (with_long_packets(LOOPBACK).await, Node::new(3));
    through(&carrier, &a, &b);
    // QUIC itself takes such a datagram, and never repeats it.
    let long = pattern(6_000);
    ab.send_datagram(long.clone().into()).unwrap();
    assert_eq!(timeout(STEP_TIMEOUT, ba.read_datagram()).await.unwrap().unwrap(), long);
    assert!(carrier.stats().carried >= 6, "it came in pieces");
}
