//! Tests of other traffic at the socket: STUN, stray datagrams and replays.

use std::collections::{HashSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;

fn stun(number: u8, len: usize) -> Vec<u8> {
    let mut message = vec![number; len];
    message[..8].copy_from_slice(&[0, 1, 0, 0, 0x21, 0x12, 0xA4, 0x42]);
    message
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stun_passes_between_quic_packets() {
    let (a, mut b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    let data = pattern(4 << 20);
    let mut received = std::mem::replace(&mut b.stun, mpsc::channel(1).1);
    let checking = async {
        for number in 0..32 {
            // Every other one is as long as a QUIC packet, as the system would merge them.
            let message = stun(number, if number % 2 == 0 { usize::from(BASE_PACKET_LEN) } else { 20 });
            let datagram = timeout(STEP_TIMEOUT, async {
                loop {
                    a.mux.send_to(b.addr(), &message, None).unwrap();
                    if let Ok(datagram) = timeout(Duration::from_millis(200), received.recv()).await {
                        return datagram.unwrap();
                    }
                }
            })
            .await
            .unwrap();
            assert_eq!((&datagram.bytes[..], datagram.source), (&message[..], a.addr()));
        }
    };
    tokio::join!(echo_between(&ab, &ba, &data, |_| ()), checking);
    assert_eq!(b.stats().stray, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_survives_a_flood_of_stray_datagrams() {
    const ROUNDS: u64 = 500;
    let (a, mut b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    let strays: [&[u8]; 8] = [
        b"",
        &[0],
        &[0x40],
        &[0xff; 1200],
        &[0x40, 0x00, 0x00, 0x04, 1, 2, 3, 4],
        &stun(1, 19),
        &[&[0, 1, 0, 0, 0x21, 0x12, 0xA4, 0x43][..], &[0; 20]].concat(),
        &stun(9, 1600),
    ];
    let stranger = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let flood = async {
        for _ in 0..ROUNDS {
            for stray in strays {
                let _ = stranger.send_to(stray, b.addr()).await;
                let _ = a.mux.send_to(b.addr(), stray, None);
            }
            tokio::task::yield_now().await;
        }
    };
    let data = pattern(1 << 20);
    tokio::join!(flood, echo_between(&ab, &ba, &data, |_| ()));
    echo_between(&ba, &ab, &data, |_| ()).await;
    let stats = b.stats();
    assert!(stats.stray > 0 && stats.unverified > 0, "{stats:?}");
    assert_eq!((stats.stun, stats.receive_failed), (0, 0), "{stats:?}");
}

#[tokio::test]
async fn stun_beyond_the_queue_is_dropped_and_counted() {
    const BURST: u64 = 64;
    let (a, b) = (Node::new(1), Node::new(2));
    let capacity = u64::try_from(b.stun.max_capacity()).unwrap();

    for sent in 1..=capacity + BURST {
        a.mux.send_to(b.addr(), &stun(7, 20), None).unwrap();
        if sent.is_multiple_of(BURST) {
            wait_until("the messages are counted", || b.stats().stun == sent).await;
        }
    }

    assert_eq!(b.stats().stun_dropped, BURST);
    assert_eq!(b.mux.limits.counts(), [(meetpoint_agent::Limit::CheckQueue, BURST)]);
}

#[tokio::test]
async fn socket_reports_unsupported_operations() {
    let a = Node::new(1);
    let error = a.mux.send_to("[::1]:9".parse().unwrap(), b"x", None).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::Unsupported);

    let SocketAddr::V4(taken) = a.addr() else { panic!("bound by IPv4") };
    let id = a.id;
    let error =
        Mux::bind(BindAddrs { v4: taken, v6: None }, &id, Arc::default(), Arc::default()).unwrap_err();
    assert!(error.to_string().contains("choose another port"), "{error}");
}

/// A forwarder from `from` to `to` that replays each datagram: at once, and again after those that follow it for a while.
fn replayer(from: Arc<UdpSocket>, to: Arc<UdpSocket>, remote: SocketAddr, replayed: Arc<AtomicU64>) {
    const REPLAY_HISTORY_LEN: usize = 64;
    tokio::spawn(async move {
        let mut buffer = [0; 2048];
        let mut kept = VecDeque::new();
        while let Ok(len) = from.recv(&mut buffer).await {
            let _ = to.send_to(&buffer[..len], remote).await;
            let _ = to.send_to(&buffer[..len], remote).await;
            kept.push_back(buffer[..len].to_vec());
            if kept.len() > REPLAY_HISTORY_LEN
                && let Some(old) = kept.pop_front()
            {
                let _ = to.send_to(&old, remote).await;
            }
            replayed.fetch_add(1, Ordering::Relaxed);
        }
    });
}

/// A carrier of a connection's datagrams, such as a relay, gains nothing by replaying them: each of QUIC's packets has a number that counts
/// once (RFC 9000, section 12.3).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replayed_datagram_is_delivered_once() {
    const DATAGRAM_COUNT: u32 = 200;
    let (a, mut b) = (Node::new(1), Node::new(2));
    introduce(&a, &b);
    let sockets =
        [UdpSocket::bind("127.0.0.1:0").await.unwrap(), UdpSocket::bind("127.0.0.1:0").await.unwrap()];
    let [of_b, of_a] = sockets.map(Arc::new);
    let replayed = Arc::new(AtomicU64::new(0));
    replayer(Arc::clone(&of_b), Arc::clone(&of_a), b.addr(), Arc::clone(&replayed));
    replayer(Arc::clone(&of_a), Arc::clone(&of_b), a.addr(), Arc::clone(&replayed));
    a.path(b.id, of_b.local_addr().unwrap());
    b.path(a.id, of_a.local_addr().unwrap());
    let (ab, ba) = connect(&a, &mut b).await;
    for number in 0..DATAGRAM_COUNT {
        ab.send_datagram(number.to_be_bytes().to_vec().into()).unwrap();
    }
    echo_between(&ab, &ba, &pattern(256 << 10), |_| ()).await;
    let mut delivered = Vec::new();
    while let Ok(Ok(datagram)) = timeout(Duration::from_millis(100), ba.read_datagram()).await {
        delivered.push(datagram);
    }
    let distinct: HashSet<_> = delivered.iter().collect();
    assert!(
        !delivered.is_empty() && distinct.len() == delivered.len(),
        "{} twice",
        delivered.len() - distinct.len()
    );
    assert!(replayed.load(Ordering::Relaxed) > u64::from(DATAGRAM_COUNT));
}
