//! Receive windows on real connections whose streams are not read.

use bytes::Bytes;

use super::*;

/// Connects two nodes, and grows their windows for as long as the returned tasks are held.
///
/// The sender needs its task too, because that task ensures that blocked writes are reported.
async fn connect_with_budget(
    a: &Node,
    b: &mut Node,
    stream_use: StreamUse,
) -> (Connection, Connection, [AbortOnDropHandle<Infallible>; 2]) {
    introduce(a, b);
    let (ab, ba) = connect(a, b).await;
    let tuning = [a.quic.tune(b.id, &ab, stream_use), b.quic.tune(a.id, &ba, stream_use)];

    (ab, ba, tuning)
}

/// Writes to new streams until the receiver's connection window is full, and returns the total.
async fn fill_window(connection: &Connection, expected: u64) -> u64 {
    let mut total = 0;
    while total < expected {
        let mut stream = connection.open_uni().await.unwrap();
        let len = (expected - total).min(1 << 20);
        let data = Bytes::from(vec![7; usize::try_from(len).unwrap()]);
        timeout(STEP_TIMEOUT, stream.write_chunk(data)).await.unwrap().unwrap();
        total += len;
    }

    let mut stream = connection.open_uni().await.unwrap();
    while let Ok(written) = timeout(Duration::from_millis(300), stream.write(&[7; 1 << 12])).await {
        total += written.unwrap() as u64;
    }
    total
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_that_are_not_read_hold_up_no_others() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    let (ab, ba, _tuning) = connect_with_budget(&a, &mut b, StreamUse::Shared).await;

    let film = Bytes::from(vec![7; SHORT_PATH_STREAM_WINDOW as usize]);
    for _ in 0..40 {
        let mut paused = ab.open_uni().await.unwrap();
        timeout(STEP_TIMEOUT, paused.write_chunk(film.clone())).await.unwrap().unwrap();
    }

    timeout(STEP_TIMEOUT, echo_between(&ab, &ba, b"a key", |_| ())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_uses_up_its_budget_blocks_only_itself() {
    let greedy = Node::new(1);
    let polite = Node::new(2);
    let mut node = Node::new(3);
    node.quic.budget = Arc::new(Budget::new(ReceiveLimits { per_peer: 8 << 20, total: 32 << 20 }));
    let (from_greedy, _unread, _tuning) = connect_with_budget(&greedy, &mut node, StreamUse::Shared).await;

    assert_eq!(fill_window(&from_greedy, 7 << 20).await, 7 << 20);

    let (from_polite, accepted, _tuning) = connect_with_budget(&polite, &mut node, StreamUse::Shared).await;
    let data = pattern(1 << 20);
    timeout(STEP_TIMEOUT, echo_between(&from_polite, &accepted, &data, |_| ())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_window_of_a_single_stream_stays_small_while_it_is_not_read() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    let (ab, unread, _tuning) = connect_with_budget(&a, &mut b, StreamUse::Single).await;

    let written = fill_window(&ab, window::MAX_UNREAD_WINDOW).await;

    // On a busy machine, quinn can retransmit a window update, which then counts as a read.
    let doublings = (written / INITIAL_WINDOW).ilog2();
    let retransmissions = unread.stats().frame_tx.max_data.saturating_sub(doublings.into());
    assert!(written <= window::MAX_UNREAD_WINDOW << retransmissions, "the window has {written} bytes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_connection_counts_until_its_data_is_dropped() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    b.quic.budget = Arc::new(Budget::new(ReceiveLimits { per_peer: INITIAL_WINDOW, total: 1 << 20 }));
    let (ab, ba, [_sender, tuning]) = connect_with_budget(&a, &mut b, StreamUse::Shared).await;
    ab.open_uni().await.unwrap().write_all(b"unread").await.unwrap();
    let unread = ba.accept_uni().await.unwrap();

    ab.close(CLOSE_DONE, b"");
    ba.closed().await;
    tuning.abort();
    let _ = tuning.await;
    drop(ba);
    assert!(b.quic.budget.admit(a.id).is_none());

    drop(unread);
    wait_until("the window is returned", || b.quic.budget.admit(a.id).is_some()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_backlog_keeps_the_newest_datagrams_in_order() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    introduce(&a, &b);
    let (ab, ba) = connect(&a, &mut b).await;
    let backlog = Backlog::new(Arc::new(ba.clone()));

    for number in 0..10 {
        ab.send_datagram(vec![number; 900].into()).unwrap();
    }
    wait_until("all datagrams have arrived", || ba.stats().frame_rx.datagram == 10).await;
    backlog.collect(|bytes| bytes <= 3_000);
    ab.send_datagram(vec![10].into()).unwrap();

    for number in 7..=10 {
        assert_eq!(timeout(STEP_TIMEOUT, backlog.read()).await.unwrap().unwrap()[0], number);
    }
}
