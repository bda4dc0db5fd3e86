//! Tests of the path changes that a connection survives, and of those that end it.

use meetpoint_agent::CandidatePair;

use super::*;
use crate::socket::mux::Evidence;
use crate::socket::paths::Departure;
use crate::socket::paths::Route;

/// A stranger's address on the way: what `a` sends to the first address reaches `b` from the
/// second, and the other way round. Long packets are cut, and so lost.
pub(super) async fn forwarder(a: SocketAddr, b: SocketAddr) -> (SocketAddr, SocketAddr) {
    gated_forwarder(a, b, Gate::default(), Gate::default()).await
}

/// The number of packets that one direction of a forwarder drops next. It holds all packets while
/// this is locked.
type Gate = Arc<tokio::sync::Mutex<usize>>;

/// Like [`forwarder`], with a gate for the packets of each node.
async fn gated_forwarder(
    a: SocketAddr,
    b: SocketAddr,
    from_a: Gate,
    from_b: Gate,
) -> (SocketAddr, SocketAddr) {
    let towards_a = Arc::new(UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let towards_b = Arc::new(UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let addrs = (towards_a.local_addr().unwrap(), towards_b.local_addr().unwrap());

    for (from, to, remote, gate) in [
        (Arc::clone(&towards_a), Arc::clone(&towards_b), b, from_a),
        (Arc::clone(&towards_b), towards_a, a, from_b),
    ] {
        tokio::spawn(async move {
            let mut buffer = [0; 2048];
            while let Ok(len) = from.recv(&mut buffer).await {
                let mut drops = gate.lock().await;
                if *drops > 0 {
                    *drops -= 1;
                } else {
                    let _ = to.send_to(&buffer[..len], remote).await;
                }
            }
        });
    }
    addrs
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_survives_path_changes() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    let pairs =
        [forwarder(a.addr(), b.addr()).await, forwarder(a.addr(), b.addr()).await, (b.addr(), a.addr())];
    let data = pattern(4 << 20);
    echo_between(&ab, &ba, &data, |chunk| {
        if chunk % 8 == 4 {
            let (of_b, of_a) = pairs[chunk / 8 % pairs.len()];
            b.path(a.id, of_a);
            a.path(b.id, of_b);
        }
    })
    .await;
    assert_eq!(ab.remote_address(), SyntheticAddr::of(&b.id).socket_addr(), "QUIC saw no change");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_or_missing_path_is_only_a_pause() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    // Broadcast needs a permission that the socket does not ask for, so the system refuses it.
    a.path(b.id, "255.255.255.255:9".parse().unwrap());
    let data = pattern(100_000);
    let restored = async {
        wait_until("the system refuses a send", || a.stats().send_failed > 0).await;
        a.mux.paths().remove(&b.id);
        wait_until("a send is dropped for want of a path", || a.stats().no_path > 0).await;
        a.path(b.id, b.addr());
    };
    tokio::join!(echo_between(&ab, &ba, &data, |_| ()), restored);
}

/// The nudge makes the other side report which packets it lacks.
#[tokio::test]
async fn a_new_path_is_used_at_once() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (connection, accepted) = connect(&a, &mut b).await;
    let _watch = a.quic.watch(b.id, &connection);
    echo_between(&connection, &accepted, b"an idle connection sends no probes", |_| ()).await;
    let (of_b, of_a) = forwarder(a.addr(), b.addr()).await;
    b.path(a.id, of_a);
    a.path(b.id, of_b);
    wait_until("the peer has something to acknowledge", || accepted.stats().frame_rx.datagram > 0).await;
}

/// A second handshake starts on the new path, before the first one is retransmitted after 3.8 s.
#[tokio::test]
async fn a_handshake_goes_on_at_once_over_a_new_path() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    a.path(b.id, silent.local_addr().unwrap());
    let (peer, addr) = (b.id, b.addr());
    let moved = async {
        sleep(Duration::from_secs(2)).await;
        a.path(peer, addr);
    };
    let ((connection, accepted), ()) = tokio::join!(connect(&a, &mut b), moved);
    assert_eq!(a.quic.endpoint.stats().outgoing_handshakes, 2);
    echo_between(&connection, &accepted, b"over the new path", |_| ()).await;
}

/// While the path is away the probe timeout doubles: the next probe would come 3 s after the path, or later.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_goes_on_at_once_over_a_new_path() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    let _watches = (a.quic.watch(b.id, &ab), b.quic.watch(a.id, &ba));
    let mut send = ab.open_uni().await.unwrap();
    let sending = tokio::spawn(async move { while send.write_all(&[7; 4096]).await.is_ok() {} });
    let mut recv = ba.accept_uni().await.unwrap();
    let mut part = vec![0; 64 << 10];
    for _ in 0..100 {
        recv.read(&mut part).await.unwrap();
    }

    // An outage affects both sides. The receiver must resend its lost flow-control credit too.
    a.mux.paths().remove(&b.id);
    b.mux.paths().remove(&a.id);
    let outage = sleep(Duration::from_secs(6));
    tokio::pin!(outage);
    loop {
        tokio::select! {
            () = &mut outage => break,
            read = recv.read(&mut part) => assert!(read.unwrap().is_some()),
        }
    }

    a.path(b.id, b.addr());
    b.path(a.id, a.addr());
    let back = clock::now();
    recv.read(&mut part).await.unwrap();
    assert!(clock::since(back) < Duration::from_millis(2_500), "{:?}", clock::since(back));
    sending.abort();
}

/// One side finds its end of the new path first, so everything that it sends at that moment is lost.
/// The other side then acknowledges packets from before the outage, which inflates the round trip.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_recovers_when_the_two_sides_regain_the_path_at_different_times() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    let _watches = (a.quic.watch(b.id, &ab), b.quic.watch(a.id, &ba));
    let signals = congestion::Signals::of(&ab);
    ba.set_receive_window(flow::BASE_STREAM_WINDOW.into());
    wait_until("the window is raised", || ab.stats().frame_rx.max_data > 0).await;
    let mut send = ab.open_uni().await.unwrap();

    // The receiver's acknowledgements are lost first, and then the data too.
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    b.path(a.id, silent.local_addr().unwrap());
    send.write_all(b"before").await.unwrap();
    let mut recv = ba.accept_uni().await.unwrap();
    a.mux.paths().remove(&b.id);
    b.mux.paths().remove(&a.id);
    send.write_all(&pattern(1 << 20)).await.unwrap();
    send.finish().unwrap();
    sleep(Duration::from_secs(12)).await;

    a.path(b.id, b.addr());
    sleep(Duration::from_millis(300)).await;
    b.path(a.id, a.addr());
    let received = timeout(Duration::from_secs(10), recv.read_to_end(2 << 20)).await.unwrap().unwrap();
    assert_eq!(received.len(), 6 + (1 << 20));
    wait_until("the estimate is corrected", || !signals.is_rtt_inflated()).await;
}

/// A frozen process sends nothing, and reads an acknowledgment only after the pause. Unless its
/// round-trip estimate is corrected, the next loss then takes longer to repair than the pause lasted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_recovers_when_a_packet_is_lost_after_a_pause() {
    const PAUSE: Duration = Duration::from_secs(5);

    let a = Node::new(1);
    let mut b = Node::new(2);
    let from_a = Gate::default();
    let from_b = Gate::default();
    let (of_b, of_a) = gated_forwarder(a.addr(), b.addr(), Arc::clone(&from_a), Arc::clone(&from_b)).await;
    introduce(&a, &b);
    a.path(b.id, of_b);
    b.path(a.id, of_a);

    let (ab, ba) = connect(&a, &mut b).await;
    let _watch = a.quic.watch(b.id, &ab);
    echo_between(&ab, &ba, b"the handshake is complete", |_| ()).await;

    let held = from_b.lock().await;
    let mut send = ab.open_uni().await.unwrap();
    send.write_all(b"before").await.unwrap();
    let mut recv = ba.accept_uni().await.unwrap();
    *from_a.lock().await = usize::MAX;
    sleep(PAUSE).await;

    // The estimate is inflated while packets are still dropped, so that no probe corrects it early.
    drop(held);
    wait_until("the pause counts as a round trip", || ab.rtt() > PAUSE / 10).await;
    let dropped = *from_a.lock().await;
    send.write_all(b"after").await.unwrap();
    send.finish().unwrap();
    wait_until("a packet is lost", || from_a.try_lock().is_ok_and(|drops| *drops < dropped)).await;
    *from_a.lock().await = 0;

    let received = timeout(PAUSE / 2, recv.read_to_end(64)).await.expect("the loss is repaired promptly");
    assert_eq!(received.unwrap(), b"beforeafter");
}

#[tokio::test]
async fn without_a_path_for_long_a_connection_ends() {
    const LOSS_TIMEOUT: Duration = Duration::from_secs(1);
    let (a, mut b) = (Node::with(1, LOOPBACK, LOSS_TIMEOUT), Node::new(2));
    introduce(&a, &b);
    let (ab, _ba) = connect(&a, &mut b).await;
    let _watch = a.quic.watch(b.id, &ab);
    a.mux.paths().remove(&b.id);
    a.path(b.id, b.addr());
    sleep(LOSS_TIMEOUT * 5 / 4).await;
    assert_eq!(ab.close_reason(), None, "it came back");
    a.mux.paths().remove(&b.id);
    assert_eq!(timeout(STEP_TIMEOUT, ab.closed()).await.unwrap(), ConnectionError::LocallyClosed);
}

/// The packet that closes a connection may get lost. A node that has only gone to another server answers.
#[tokio::test]
async fn silent_connection_ends_after_the_peers_goodbye() {
    let (a, mut b, mut c) = (Node::new(1), Node::new(2), Node::new(3));
    introduce(&a, &b);
    introduce(&a, &c);
    let ((ab, ba), (ac, _ca)) = (connect(&a, &mut b).await, connect(&a, &mut c).await);
    let _watches = (a.quic.watch(b.id, &ab), a.quic.watch(c.id, &ac));
    for peer in [b.id, c.id] {
        a.mux.paths().set_departure(&peer, Some(Departure::Left));
    }
    // The peer's last packet arrives after its goodbye.
    wait_until("the peer is probed", || ba.stats().frame_rx.datagram > 0).await;
    ba.send_datagram(vec![0].into()).unwrap();
    wait_until("the last packet arrives", || ab.stats().frame_rx.datagram > 0).await;
    b.mux.paths().remove(&a.id);
    assert_eq!(timeout(STEP_TIMEOUT, ab.closed()).await.unwrap(), ConnectionError::LocallyClosed);
    sleep(Duration::from_millis(500)).await;
    assert_eq!(ac.close_reason(), None);
}

/// The peer was killed, so it could not close its connections, and has come back with the same key and another socket.
#[tokio::test]
async fn restarted_peer_resets_its_stale_connections() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, _ba) = connect(&a, &mut b).await;
    let _watch = a.quic.watch(b.id, &ab);
    let again = Node::new(2);
    introduce(&a, &again);
    assert_eq!(timeout(STEP_TIMEOUT, ab.closed()).await.unwrap(), ConnectionError::Reset);
}

/// A path through a third node, which forwards only if that is switched on.
#[tokio::test]
async fn a_stream_goes_on_through_another_node() {
    let (a, mut b, c) = (Node::new(1), Node::new(2), Node::new(3));
    for (one, other) in [(&a, &b), (&a, &c), (&b, &c)] {
        introduce(one, other);
    }
    let (connecting, accepted) = connect(&a, &mut b).await;
    [&a, &b, &c].iter().for_each(|node| node.mux.set_forwarding(true));
    let detour = |to: &Node| CandidatePair {
        base: meetpoint_agent::Base::Carrier(c.id),
        remote: SyntheticAddr::of(&to.id).socket_addr(),
    };
    let data = pattern(4 << 20);
    // The two sides change one after the other, as they do.
    echo_between(&connecting, &accepted, &data, |number| match number {
        8 => {
            b.mux.paths().accept_from(&a.id, detour(&a)).unwrap();
            a.mux.paths().set(&b.id, detour(&b)).unwrap();
        }
        24 => b.mux.paths().set(&a.id, detour(&a)).unwrap(),
        _ => {}
    })
    .await;
    datagrams_between(&connecting, &accepted).await;
    let carried = c.stats().carried;
    assert!(carried > 4_000, "{carried} datagrams");
    c.mux.set_forwarding(false);
    let before = c.stats().stray;
    connecting.send_datagram(b"lost".as_slice().into()).unwrap();
    wait_until("it is refused", || c.stats().stray > before).await;
    assert_eq!(c.stats().carried, carried);
}

#[tokio::test]
async fn first_packet_waits_for_the_verification_of_its_source() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    assert!(a.allowlist.admit(b.id) && b.allowlist.admit(a.id));
    a.path(b.id, b.addr());
    let peer = b.id;
    let began = clock::now();
    let verified = async {
        wait_until("the first packet arrives", || b.stats().unverified > 0).await;
        // No repetition reaches the peer.
        a.path(b.id, "255.255.255.255:9".parse().unwrap());
        b.path(a.id, a.addr());
        b.mux.release_early_packets(began);
        let answered = wait_until("the peer answers", || a.stats().quic > 0);
        tokio::select! {
            () = answered => {}
            _ = b.acceptor.accept() => panic!("the handshake has no way back"),
        }
    };
    tokio::select! {
        () = verified => {}
        Err(error) = a.quic.connect_by_default(&peer, MIN_INITIAL_RTT) => panic!("{error}"),
    }
}

#[tokio::test]
async fn a_head_start_only_sends_a_few_initial_packets() {
    let a = Node::new(1);
    let peer = NodeKey::from_secret(&[2; 32]).id();
    let unverified = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let remote = unverified.local_addr().unwrap();
    assert!(a.mux.begin_head_start(clock::now(), &peer, Route::Direct(remote), Evidence::Check));
    assert!(
        !a.mux.begin_head_start(clock::now(), &peer, Route::Direct(remote), Evidence::Check),
        "the limit cannot be renewed"
    );

    let _early = a.quic.start_early(peer, MIN_INITIAL_RTT, DEFAULT_PROTOCOL.as_bytes(), false).unwrap();
    wait_until("retransmissions are dropped", || a.stats().no_path >= 2).await;

    // This datagram marks the end of what was sent.
    a.mux.send_to(remote, b"end", None).unwrap();
    let mut buffer = [0; 2048];
    let mut packets = 0;
    while unverified.recv(&mut buffer).await.unwrap() > 3 {
        assert_eq!(buffer[0] >> 4, 0xC, "only Initial packets are sent");
        packets += 1;
    }
    assert!((2..=4).contains(&packets), "{packets}");
}

#[tokio::test]
async fn a_lost_head_start_is_repeated_on_the_verified_path() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    let unverified = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let protocol = DEFAULT_PROTOCOL.as_bytes();
    assert!(a.mux.begin_head_start(
        clock::now(),
        &b.id,
        Route::Direct(unverified.local_addr().unwrap()),
        Evidence::Check
    ));

    let _early = a.quic.start_early(b.id, MAX_INITIAL_RTT, protocol, false).unwrap();
    let mut first = [0; 2048];
    let len = unverified.recv(&mut first).await.unwrap();

    let verified = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    a.path(b.id, verified.local_addr().unwrap());
    a.mux.end_head_start(&b.id);
    let mut second = [0; 2048];
    assert_eq!(verified.recv(&mut second).await.unwrap(), len);
    assert_eq!(first, second, "this is a copy, not a retransmission by QUIC");

    // QUIC's own retransmission completes the handshake once the path leads to the peer.
    introduce(&a, &b);
    let (peer, _connection) = timeout(STEP_TIMEOUT, b.acceptor.accept()).await.unwrap().unwrap();
    assert_eq!(peer, a.id);
}

#[tokio::test]
async fn a_head_start_on_the_wrong_candidate_moves_once_to_the_source_of_a_check() {
    let a = Node::new(1);
    let peer = NodeKey::from_secret(&[2; 32]).id();
    let bind = || UdpSocket::bind("127.0.0.1:0");
    let (guessed, heard, later) = tokio::try_join!(bind(), bind(), bind()).unwrap();
    let route = |socket: &UdpSocket| Route::Direct(socket.local_addr().unwrap());
    let mut buffer = [0; 2048];

    assert!(a.mux.begin_head_start(clock::now(), &peer, route(&guessed), Evidence::Candidate));
    let _early = a.quic.start_early(peer, MAX_INITIAL_RTT, DEFAULT_PROTOCOL.as_bytes(), false).unwrap();
    let len = guessed.recv(&mut buffer).await.unwrap();
    let first = buffer[..len].to_vec();

    a.mux.confirm_head_start(&peer, route(&heard));
    let len = heard.recv(&mut buffer).await.unwrap();
    assert_eq!(buffer[..len], first);

    a.mux.confirm_head_start(&peer, route(&later));
    a.mux.send_to(later.local_addr().unwrap(), b"end", None).unwrap();
    assert_eq!(later.recv(&mut buffer).await.unwrap(), 3);
}

#[tokio::test]
async fn an_early_response_does_not_complete_the_handshake_at_the_accepting_side() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    let route = Route::Direct(a.addr());
    a.path(b.id, b.addr());
    assert!(b.allowlist.admit(a.id));
    b.mux.paths().accept_from(&a.id, CandidatePair::main(a.addr())).unwrap();
    assert!(b.mux.begin_head_start(clock::now(), &a.id, route, Evidence::Check));
    b.mux.accept_client_hello(clock::now(), &a.id, route);

    let connecting = async {
        let connection = a.quic.connect_by_default(&b.id, MAX_INITIAL_RTT).await.unwrap();
        wait_until("the last flight has arrived", || b.mux.stats().unverified >= 3).await;

        // A further check must not deliver that flight.
        b.mux.accept_client_hello(clock::now(), &a.id, route);
        sleep(Duration::from_millis(100)).await;
        connection
    };
    let _connection = tokio::select! {
        connection = connecting => connection,
        _ = b.acceptor.accept() => panic!("the source is not verified"),
    };

    b.path(a.id, a.addr());
    b.mux.end_head_start(&a.id);
    b.mux.release_early_packets(clock::now());
    let (peer, _accepted) = timeout(STEP_TIMEOUT, b.acceptor.accept()).await.unwrap().unwrap();
    assert_eq!(peer, a.id);
}
