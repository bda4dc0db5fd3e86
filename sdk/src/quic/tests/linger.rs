//! The end of connections, and the age of datagrams.

use futures_util::FutureExt as _;

use super::*;
use crate::quic::datagrams::outgoing::Outgoing;
use crate::quic::linger::flush;
use crate::quic::streams::Streams;

async fn pair() -> (Node, Node, Connection, Connection) {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    (a, b, ab, ba)
}

#[tokio::test]
async fn each_half_of_a_stream_counts_until_it_is_dropped() {
    let (_a, _b, ab, _ba) = pair().await;
    let streams = Streams::new(&ab);
    let is_dropped = || streams.dropped(&ab).now_or_never().is_some();
    assert!(is_dropped());
    let (mut send, recv) = ab.open_bi().await.unwrap();
    streams.track(&ab, &send);
    assert!(!is_dropped());
    send.reset(1_u32.into()).unwrap();
    drop(send);
    assert!(!is_dropped());
    drop(recv);
    assert!(is_dropped());
}

#[tokio::test]
async fn without_a_usable_count_a_connection_never_closes_under_a_stream() {
    let missing = |_: &Connection| None;
    let blind_to_streams = |_: &Connection| Some(1);

    for counter in [missing, blind_to_streams] {
        let (_a, _b, ab, ba) = pair().await;
        let sender = Streams::with_counter(&ab, counter);
        let receiver = Streams::with_counter(&ba, counter);
        assert!(sender.dropped(&ab).now_or_never().is_some());

        let mut send = ab.open_uni().await.unwrap();
        sender.track(&ab, &send);
        send.write_all(b"hello").await.unwrap();
        let _recv = ba.accept_uni().await.unwrap();
        receiver.track_receiver(&ba);
        assert!(sender.dropped(&ab).now_or_never().is_none());
        assert!(receiver.dropped(&ba).now_or_never().is_none());

        drop(send);
        timeout(STEP_TIMEOUT, sender.dropped(&ab)).await.expect("a side that only sends still closes");
    }
}

#[tokio::test]
async fn lost_bytes_of_an_open_stream_are_repeated_before_the_close() {
    let (a, b, ab, ba) = pair().await;
    let streams = Streams::new(&ab);
    let mut send = ab.open_uni().await.unwrap();
    streams.track(&ab, &send);
    a.mux.paths().remove(&b.id);
    send.write_all(&pattern(3_000)).await.unwrap();
    assert!(!flush(&ab, &streams, Duration::from_millis(100)).await, "the peer is silent");
    a.path(b.id, b.addr());
    assert!(flush(&ab, &streams, STEP_TIMEOUT).await);
    ab.close(CLOSE_DONE, b"");
    let mut read = [0; 3_000];
    ba.accept_uni().await.unwrap().read_exact(&mut read).await.unwrap();
    assert_eq!(read[..], pattern(3_000));
    assert_eq!(streams.cut_off(), Some(vec![send.id()]));
}

#[tokio::test]
async fn reset_streams_do_not_accumulate_and_later_ones_are_flushed() {
    let (_a, _b, ab, ba) = pair().await;
    ba.set_receive_window(flow::BASE_STREAM_WINDOW.into());
    let streams = Streams::new(&ab);
    for _ in 0..1_200 {
        let mut send = ab.open_uni().await.unwrap();
        streams.track(&ab, &send);
        assert_eq!(streams.acknowledged().now_or_never(), None);
        send.reset(1_u32.into()).unwrap();
        ba.accept_uni().await.unwrap();
    }
    ab.open_uni().await.unwrap().write_all(&pattern(300_000)).await.unwrap();
    assert!(flush(&ab, &streams, STEP_TIMEOUT).await);
    ab.close(CLOSE_DONE, b"");
    assert_eq!(ba.accept_uni().await.unwrap().read_to_end(1 << 20).await.unwrap(), pattern(300_000));
    assert_eq!(streams.cut_off(), Some(Vec::new()), "single streams are no longer followed");
}

#[tokio::test]
async fn a_lost_close_is_repeated() {
    let (a, b, ab, ba) = pair().await;
    echo_between(&ab, &ba, b"the handshake is confirmed", |_| ()).await;
    // The peer is not heard, so it can not cause the repetition.
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    b.path(a.id, silent.local_addr().unwrap());
    a.mux.paths().remove(&b.id);
    tokio::time::pause();
    ab.close(CLOSE_DONE, b"");
    while a.stats().no_path == 0 {
        tokio::task::yield_now().await;
    }
    a.path(b.id, b.addr());
    tokio::time::resume();
    assert!(matches!(timeout(STEP_TIMEOUT, ba.closed()).await, Ok(ConnectionError::ApplicationClosed(_))));
}

#[tokio::test]
async fn datagrams_that_wait_too_long_are_dropped_and_counted() {
    let (a, b, ab, ba) = pair().await;
    let outgoing = Outgoing::new(Arc::new(ab), Duration::from_millis(50));
    let test = async {
        a.mux.paths().remove(&b.id);
        for _ in 0..500 {
            outgoing.send(vec![0; 1_000].into()).unwrap();
        }
        wait_until("the queue has expired", || outgoing.len() < 10_000).await;
        assert!(outgoing.dropped() > 450, "{}", outgoing.dropped());
        a.path(b.id, b.addr());
        wait_until("the path works", || outgoing.len() == 0).await;
        outgoing.send(vec![1].into()).unwrap();
        let mut late = 0;
        while ba.read_datagram().await.unwrap()[0] == 0 {
            late += 1;
        }
        assert!(late < 10, "{late}");
    };
    tokio::select! {
        never = outgoing.run() => match never {},
        () = test => {}
    }
}
