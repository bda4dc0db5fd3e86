//! Receive windows on real connections whose streams are not read.

use bytes::Bytes;

use super::*;
use crate::quic::flow::{BASE_STREAM_WINDOW, INITIAL_WINDOW};

/// Connects two nodes, and runs their flow control for as long as the returned tasks are held.
async fn connect_with_budget(
    a: &Node,
    b: &mut Node,
) -> (Connection, Connection, [AbortOnDropHandle<&'static str>; 2]) {
    introduce(a, b);
    let (ab, ba) = connect(a, b).await;
    let tuning = [a.quic.tune(b.id, &ab), b.quic.tune(a.id, &ba)];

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
    let (ab, ba, _tuning) = connect_with_budget(&a, &mut b).await;

    let film = Bytes::from(vec![7; BASE_STREAM_WINDOW as usize]);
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
    node.quic.budget =
        Arc::new(Budget::new(ReceiveLimits { per_peer: 8 << 20, total: 32 << 20 }, Arc::default()));
    let (from_greedy, _unread, _tuning) = connect_with_budget(&greedy, &mut node).await;

    assert!(fill_window(&from_greedy, 7 << 20).await <= (7 << 20) + INITIAL_WINDOW);

    let (from_polite, accepted, _tuning) = connect_with_budget(&polite, &mut node).await;
    let data = pattern(1 << 20);
    timeout(STEP_TIMEOUT, echo_between(&from_polite, &accepted, &data, |_| ())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_window_of_a_stream_widens_only_when_it_is_read() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    let (ab, ba, _tuning) = connect_with_budget(&a, &mut b).await;
    let mut window = vec![7; BASE_STREAM_WINDOW as usize];

    for (from, to) in [(&ab, &ba), (&ba, &ab)] {
        let mut send = from.open_uni().await.unwrap();
        timeout(STEP_TIMEOUT, send.write_all(&window)).await.unwrap().unwrap();
        assert!(timeout(Duration::from_millis(300), send.write(b"more")).await.is_err());

        let mut recv = to.accept_uni().await.unwrap();
        recv.read_exact(&mut window).await.unwrap();
        timeout(STEP_TIMEOUT, send.write_all(&window.repeat(3))).await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_is_read_in_turn_and_then_leaves_the_budget() {
    const FILES: usize = 50;
    let a = Node::new(1);
    let mut b = Node::new(2);
    let (ab, ba, _tuning) = connect_with_budget(&a, &mut b).await;
    let file = Bytes::from(pattern(3 << 20));

    for _ in 0..FILES {
        let mut send = ab.open_uni().await.unwrap();
        let file = file.clone();
        tokio::spawn(async move { send.write_chunk(file).await });
    }
    for _ in 0..FILES {
        let mut recv = ba.accept_uni().await.unwrap();
        assert!(timeout(STEP_TIMEOUT, recv.read_to_end(file.len())).await.unwrap().unwrap() == file);
    }

    wait_until("nothing counts as unread", || b.quic.budget.unread() == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_that_is_discarded_for_lack_of_memory_is_sent_again() {
    const BUDGET: u64 = 2 << 20;
    let a = Node::new(1);
    let mut b = Node::new(2);
    b.quic.budget = Arc::new(Budget::new(ReceiveLimits { per_peer: BUDGET, total: 1 << 30 }, Arc::default()));
    let file = Bytes::from(pattern(1 << 20));

    // Each connection keeps its credit, and together they have more than the budget.
    let mut connections = Vec::new();
    for _ in 0..12 {
        let (ab, ba, tuning) = connect_with_budget(&a, &mut b).await;
        echo_between(&ab, &ba, &file, |_| ()).await;
        wait_until("the echo has left the budget", || b.quic.budget.unread() == 0).await;
        connections.push((ab, ba, tuning));
    }

    for (ab, ..) in &connections {
        let mut send = ab.open_uni().await.unwrap();
        let file = file.clone();
        tokio::spawn(async move { send.write_chunk(file).await });
    }

    // A packet is discarded unless there is room for a whole step of 8 KiB.
    wait_until("packets are discarded", || b.quic.budget.unread() + (8 << 10) > BUDGET / 16 * 15).await;

    for (_, ba, _) in &connections {
        let reading = async { ba.accept_uni().await.unwrap().read_to_end(file.len()).await.unwrap() };
        assert!(timeout(STEP_TIMEOUT, reading).await.unwrap() == file);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_connection_counts_until_its_data_is_dropped() {
    let a = Node::new(1);
    let mut b = Node::new(2);
    b.quic.budget =
        Arc::new(Budget::new(ReceiveLimits { per_peer: INITIAL_WINDOW, total: 1 << 20 }, Arc::default()));
    let (ab, ba, [_sender, tuning]) = connect_with_budget(&a, &mut b).await;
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
    backlog.collect(3_000);
    ab.send_datagram(vec![10].into()).unwrap();

    for number in 7..=10 {
        assert_eq!(timeout(STEP_TIMEOUT, backlog.read()).await.unwrap().unwrap()[0], number);
    }
}

#[tokio::test]
async fn a_write_fails_if_its_stream_is_stopped_while_the_connection_is_blocked() {
    let sender = Node::new(1);
    let mut receiver = Node::new(2);
    introduce(&sender, &receiver);
    let (outgoing, incoming) = connect(&sender, &mut receiver).await;
    let _flow = receiver.quic.tune(sender.id, &incoming);

    let mut send = outgoing.open_uni().await.unwrap();
    let stopped = send.stopped();
    let writing = tokio::spawn(async move { send.write_all(&vec![0; 4 << 20]).await });
    wait_until("the stream is full", || outgoing.stats().frame_tx.stream_data_blocked > 0).await;

    outgoing.set_send_window(0);
    drop(incoming.accept_uni().await.unwrap());
    stopped.await.unwrap();
    tokio::task::yield_now().await;
    outgoing.set_send_window(8 << 20);

    let result = timeout(STEP_TIMEOUT, writing).await.unwrap().unwrap();
    assert!(matches!(result, Err(quinn::WriteError::Stopped(_))), "{result:?}");
}
