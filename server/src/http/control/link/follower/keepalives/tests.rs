//! Keep-alives at the holding server, with the test as the leader and as the node.

use meetpoint_raft::Channel;
use tokio::io::DuplexStream;
use tokio::time::timeout;

use super::super::tests::{SOURCE, link, unlinked_members};
use super::super::{Connection, Down, Inbox as _, Outgoing};
use super::*;

const PING: &str = r#"{"type":"ping","seq":7}"#;
const MOMENT: Duration = Duration::from_millis(10);

async fn tell(leader: &mut Channel<DuplexStream>, batch: Vec<Down>) {
    leader.send(&batch).await.unwrap();
    sleep(MOMENT).await;
}

async fn delegated(held: &HeldConnections) -> (Channel<DuplexStream>, Connection) {
    let (mut leader, _task) = link(held).await;
    let node = held.open(SOURCE, false).await.unwrap();
    leader.receive::<Vec<Up>>().await.unwrap();
    let order = Down::KeepAlive { id: node.id.0, ping_after_ms: 25_000, close_after_ms: 45_000, rtt: MOMENT };
    tell(&mut leader, vec![order]).await;
    (leader, node)
}

async fn gets(node: &mut Connection, word: &str) -> bool {
    matches!(timeout(MOMENT, node.outbound.recv()).await, Ok(Some(Outgoing::Frame(text))) if text.contains(word))
}

#[tokio::test(start_paused = true)]
async fn pings_are_answered_only_while_the_leader_is_heard() {
    let held = HeldConnections::default();
    let (mut leader, mut node) = delegated(&held).await;
    held.text(node.id, PING).await.unwrap();
    assert!(gets(&mut node, "pong").await);
    assert!(leader.receive::<Vec<Up>>().await.unwrap().is_empty());
    sleep(HEARTBEAT_INTERVAL).await;
    held.text(node.id, PING).await.unwrap();
    assert!(!gets(&mut node, "pong").await);
}

#[tokio::test(start_paused = true)]
async fn broker_gets_its_own_pongs_and_the_ping_after_a_request() {
    let held = HeldConnections::default();
    let (_leader, node) = delegated(&held).await;
    let texts = [r#"{"type":"pong","seq":2}"#, "a request", PING, PING];
    let passed = texts.map(|text| matches!(held.intercept(node.id.0, text), Handling::PassOn));
    assert_eq!(passed, [true, true, true, false]);
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_pinged_and_then_reported() {
    let held = HeldConnections::default();
    let (mut leader, mut node) = delegated(&held).await;
    let begun = Instant::now();
    while !matches!(leader.receive::<Vec<Up>>().await.unwrap()[..], [Up::Silent { .. }]) {
        assert!(begun.elapsed() < Duration::from_secs(47));
        tell(&mut leader, Vec::new()).await;
    }
    assert!(begun.elapsed() > Duration::from_secs(44) && gets(&mut node, "ping").await);
}

#[tokio::test(start_paused = true)]
async fn ping_without_a_link_is_neither_answered_nor_urgent() {
    let held = HeldConnections::default();
    let mut node = unlinked_members(&held, 1).await.remove(0);
    held.text(node.id, PING).await.unwrap();
    assert!(!gets(&mut node, "pong").await);
    assert!(held.state.lock().needed.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_ping_during_an_election_gets_its_pong_before_the_resumption() {
    let held = HeldConnections::default();
    let mut nodes = unlinked_members(&held, 100).await;
    let last = nodes.last_mut().unwrap();
    held.text(last.id, PING).await.unwrap();

    let (mut leader, _task) = link(&held).await;
    tell(&mut leader, Vec::new()).await;
    sleep(SWEEP_INTERVAL).await;

    assert!(held.is_recovering());
    assert!(gets(last, "pong").await);
}

#[tokio::test(start_paused = true)]
async fn only_the_muted_address_is_dropped() {
    let held = HeldConnections::default();
    let (mut leader, node) = delegated(&held).await;
    let presence = PresenceId::from_bytes([1; PresenceId::LEN]);
    let is_muted = |source| held.is_muted(&StunObservation::Observed { presence, source });
    tell(&mut leader, vec![Down::Mute { id: node.id.0, presence, source: SOURCE }]).await;
    assert!(is_muted(SOURCE) && !is_muted(SocketAddr::new(SOURCE.ip(), 2)));
    tell(&mut leader, vec![Down::Unmute { id: node.id.0 }]).await;
    assert!(!is_muted(SOURCE));
}
