//! The holding server's end, with the test as the leader.

use tokio::io::{DuplexStream, duplex};
use tokio::task::JoinHandle;

use super::*;

pub(super) const SOURCE: SocketAddr = SocketAddr::new(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

/// Starts a link, and returns the leader's end.
pub(super) async fn link(held: &HeldConnections) -> (Channel<DuplexStream>, JoinHandle<io::Error>) {
    let ((near, far), carried) = (duplex(1 << 16), held.clone());
    let task = tokio::spawn(async move { carried.carry(near).await });
    held.link().await;
    let mut leader = Channel::on(far);
    let first: Vec<Up> = leader.receive().await.unwrap();
    assert!(matches!(first[..], [Up::Closed { id: TAKES_ORDERS }]));
    (leader, task)
}

fn node_of(connection: &Connection) -> NodeId {
    NodeId::from_bytes([u8::try_from(connection.id.0).unwrap(); 32])
}

fn record(connection: &Connection) -> Down {
    Down::Record { id: connection.id.0, node: node_of(connection), record: "its record".to_owned() }
}

/// Members whose link has ended.
pub(super) async fn unlinked_members(held: &HeldConnections, count: usize) -> Vec<Connection> {
    let (mut leader, task) = link(held).await;
    let mut members = Vec::new();
    for _ in 0..count {
        members.push(held.open(SOURCE, false).await.unwrap());
    }
    leader.send(&members.iter().map(record).collect::<Vec<_>>()).await.unwrap();
    task.await.unwrap();
    members
}

/// The connections whose resumptions come before the next heartbeat.
async fn resumptions(leader: &mut Channel<DuplexStream>) -> Vec<u64> {
    let mut ids = Vec::new();
    loop {
        let batch: Vec<Up> = leader.receive().await.unwrap();
        if batch.is_empty() {
            return ids;
        }
        ids.extend(
            batch.iter().filter_map(|up| if let Up::Resume { id, .. } = up { Some(*id) } else { None }),
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_needed_connection_is_resumed_before_the_idle_ones() {
    let held = HeldConnections::default();
    let members = unlinked_members(&held, MAX_IDLE_RESUMPTIONS + 4).await;
    let [idle, early, late, awaited] = &members[MAX_IDLE_RESUMPTIONS..] else { panic!("four more") };
    held.text(early.id, "during the election").await.unwrap();
    let (mut leader, _task) = link(&held).await;
    let first = resumptions(&mut leader).await;
    assert!(first.len() == MAX_IDLE_RESUMPTIONS + 1 && first.contains(&early.id.0), "{first:?}");
    held.text(late.id, "after it").await.unwrap();
    assert_eq!(resumptions(&mut leader).await, [late.id.0]);
    leader.send(&[awaited, late].map(|of| Down::Awaited { node: node_of(of) }).as_slice()).await.unwrap();
    assert_eq!(resumptions(&mut leader).await, [awaited.id.0], "each is resumed once");
    leader.send(&vec![Down::Text { id: members[0].id.0, text: "resumed".to_owned() }]).await.unwrap();
    assert_eq!(resumptions(&mut leader).await, [idle.id.0]);
}

#[tokio::test(start_paused = true)]
async fn idle_connections_wait_while_needed_ones_are_queued() {
    let held = HeldConnections::default();
    let members = unlinked_members(&held, MAX_NEEDED_RESUMPTIONS + 3).await;
    for member in &members[1..] {
        held.text(member.id, "during the election").await.unwrap();
    }
    let (mut leader, _task) = link(&held).await;
    let first = resumptions(&mut leader).await;
    assert!(first.len() == MAX_NEEDED_RESUMPTIONS && !first.contains(&members[0].id.0), "{first:?}");
}

#[tokio::test(start_paused = true)]
async fn idle_connections_are_resumed_slowly_in_a_crowd() {
    const LATER: u32 = 10;
    for is_crowded in [false, true] {
        let held = HeldConnections::default();
        let members = unlinked_members(&held, MAX_IDLE_RESUMPTIONS + 1 + LATER as usize).await;
        let (mut leader, _task) = link(&held).await;
        resumptions(&mut leader).await;
        let answers = members.iter().map(|member| Down::Text { id: member.id.0, text: "resumed".to_owned() });
        leader.send(&answers.chain([Down::Crowded(is_crowded)]).collect::<Vec<_>>()).await.unwrap();
        let begun = Instant::now();
        assert_eq!(resumptions(&mut leader).await.len(), 1 + LATER as usize);
        let is_slow = begun.elapsed() - HEARTBEAT_INTERVAL >= CROWDED_RESUMPTION_INTERVAL * LATER;
        assert_eq!(is_slow, is_crowded);
    }
}

#[tokio::test(start_paused = true)]
async fn many_idle_connections_give_needed_ones_a_head_start() {
    for (count, is_slow) in [(MAX_IDLE_RESUMPTIONS, false), (MAX_IDLE_RESUMPTIONS + 1, true)] {
        let held = HeldConnections::default();
        let _members = unlinked_members(&held, count).await;
        let ((mut leader, _task), begun) = (link(&held).await, Instant::now());
        assert_eq!(resumptions(&mut leader).await.len(), MAX_IDLE_RESUMPTIONS);
        assert_eq!(begun.elapsed() - HEARTBEAT_INTERVAL >= NEEDED_HEAD_START, is_slow);
    }
}

#[tokio::test(start_paused = true)]
async fn connections_are_closed_if_no_link_comes_in_time() {
    let (held, moment) = (HeldConnections::default(), Duration::from_millis(1));
    let closing = held.clone();
    let _closing = tokio::spawn(async move { closing.close_when_unlinked().await });
    let mut member = unlinked_members(&held, 1).await.remove(0);
    assert!(timeout(HOLD_TIMEOUT - moment, member.outbound.recv()).await.is_err(), "it is held");
    let (_leader, task) = link(&held).await;
    task.await.unwrap();
    assert!(timeout(HOLD_TIMEOUT - moment, member.outbound.recv()).await.is_err(), "the time began anew");
    assert!(timeout(2 * moment, member.outbound.recv()).await.expect("it is closed").is_none());
}

#[tokio::test(start_paused = true)]
async fn a_silent_link_is_given_up_and_only_members_wait_for_the_next() {
    let held = HeldConnections::default();
    let (mut leader, task) = link(&held).await;
    let (mut member, mut joining) =
        (held.open(SOURCE, false).await.unwrap(), held.open(SOURCE, false).await.unwrap());
    leader.send(&vec![record(&member)]).await.unwrap();
    assert_eq!(task.await.unwrap().kind(), io::ErrorKind::TimedOut);
    assert!(joining.outbound.recv().await.is_none());
    held.text(member.id, "for nobody").await.unwrap();

    let (mut leader, _task) = link(&held).await;
    let first: Vec<Up> = leader.receive().await.unwrap();
    assert!(matches!(&first[..], [Up::Resume { record, .. }] if record == "its record"));
    assert!(leader.receive::<Vec<Up>>().await.unwrap().is_empty(), "a heartbeat follows");
    leader.send(&vec![Down::Text { id: member.id.0, text: "resumed".to_owned() }]).await.unwrap();
    assert!(member.outbound.recv().await.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_read_is_cut_off_alone() {
    let held = HeldConnections::default();
    let (mut leader, _task) = link(&held).await;
    let (slow, mut other) =
        (held.open(SOURCE, false).await.unwrap(), held.open(SOURCE, false).await.unwrap());
    leader.send(&vec![Down::Share { slot: 3, text: "for all".to_owned() }]).await.unwrap();
    let batch: Vec<_> = (0..=MAX_WAITING_MESSAGES).map(|_| Down::Shared { id: slow.id.0, slot: 3 }).collect();
    for _ in 0..=queue::MAX_BORROWED_SLOTS / MAX_WAITING_MESSAGES {
        leader.send(&batch).await.unwrap();
    }
    leader.send(&vec![Down::Shared { id: other.id.0, slot: 3 }]).await.unwrap();
    assert!(matches!(other.outbound.recv().await, Some(Outgoing::Frame(text)) if &*text == "for all"));
    assert!(slow.too_slow.is_cancelled() && !other.too_slow.is_cancelled());
}

#[tokio::test(start_paused = true)]
async fn limits_are_only_reported_to_a_leader_that_can_decode_them() {
    let held = HeldConnections::default();

    for takes_reports in [true, false] {
        let (mut leader, task) = link(&held).await;
        let member = held.open(SOURCE, false).await.unwrap();

        let announcement = takes_reports.then_some(Down::Close { id: TAKES_REPORTS });
        let flood = std::iter::repeat_with(|| Down::Text { id: member.id.0, text: String::new() });
        let batch: Vec<_> = announcement.into_iter().chain(flood.take(100 * MAX_WAITING_MESSAGES)).collect();
        leader.send(&batch).await.unwrap();
        member.too_slow.cancelled().await;

        held.throttled(member.id).await;
        held.closed(member.id, Disconnect::Unknown).await;

        let mut received: Vec<Up> = Vec::new();
        while !matches!(received.last(), Some(Up::Closed { .. })) {
            received.extend(leader.receive::<Vec<Up>>().await.unwrap());
        }
        match received[..] {
            [
                Up::Open { .. },
                Up::LimitReached { limit: HeldLimit::MessageRate, .. },
                Up::LimitReached { limit: HeldLimit::SendQueue, .. },
                Up::Closed { .. },
            ] => assert!(takes_reports),
            [Up::Open { .. }, Up::Closed { .. }] => assert!(!takes_reports),
            _ => panic!("unexpected messages"),
        }

        drop(leader);
        task.await.unwrap();
    }
}
