//! Tests of the path table.

use std::pin::pin;

use futures_util::FutureExt as _;
use meetpoint_io::time::timeout;

use super::*;

fn node(number: u16) -> NodeId {
    let mut bytes = [0; 32];
    bytes[..2].copy_from_slice(&number.to_be_bytes());
    NodeId::from_bytes(bytes)
}

fn remote(port: u16) -> SocketAddr {
    SocketAddr::from(([20, 0, 0, 1], port))
}

fn heard(paths: &PathTable, ports: impl IntoIterator<Item = u16>) -> Vec<u16> {
    let sources = paths.sources();
    ports.into_iter().filter(|port| sources.peer_for_source(remote(*port)).is_some()).collect()
}

#[test]
fn a_change_keeps_the_last_addresses_and_no_more() {
    let (paths, peer) = (PathTable::default(), node(1));
    let newest = 2 + REMOTES_PER_PEER as u16;
    for port in 1..=newest {
        paths.set(&peer, CandidatePair::main(remote(port))).unwrap();
        assert_eq!(paths.route_to(&peer), Some(Route::Direct(remote(port))));
    }
    let kept: Vec<u16> = (3..=newest).collect();
    assert_eq!(heard(&paths, 1..=newest + 1), kept);

    paths.set(&peer, CandidatePair::main(remote(3))).unwrap();
    assert_eq!(paths.route_to(&peer), Some(Route::Direct(remote(3))));
    assert_eq!(heard(&paths, 1..=newest + 1), kept, "going back displaces nothing");

    paths.remove(&peer);
    assert_eq!(paths.route_to(&peer), None);
    assert_eq!(heard(&paths, 1..=newest), [0; 0]);
    paths.set(&peer, CandidatePair::main(remote(3))).unwrap();
    assert_eq!(heard(&paths, 1..=newest), kept, "the peer may not know that the former path has ended");
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_has_left_is_lost_sooner_than_one_that_is_silent() {
    const SHORT_TIMEOUT: Duration = Duration::from_millis(20);
    let (paths, peer) = (PathTable::default(), node(1));
    let is_lost = async || {
        timeout(SHORT_TIMEOUT * 5, paths.wait_for_sustained_departure(&peer, SHORT_TIMEOUT)).await.is_ok()
    };
    paths.set(&peer, CandidatePair::main(remote(1))).unwrap();
    paths.set_departure(&peer, Some(Departure::Left));
    assert!(!is_lost().await, "it still answers");
    paths.remove(&peer);
    assert!(is_lost().await);
    paths.set_departure(&peer, None);
    assert!(!is_lost().await, "it is back");
}

#[tokio::test(start_paused = true)]
async fn another_process_is_a_restart() {
    let (paths, peer) = (PathTable::default(), node(1));
    let is_restart =
        async |before| timeout(Duration::ZERO, paths.wait_for_restart(&peer, before)).await.is_ok();
    assert!(!is_restart(None).await);
    paths.set_process(&peer, 1);
    assert!(!is_restart(None).await, "the server has told of one process only");
    assert!(!is_restart(Some(1)).await);
    let restarted = paths.wait_for_restart(&peer, None);
    let changes = async {
        tokio::task::yield_now().await;
        paths.set_process(&peer, 2);
    };
    timeout(Duration::from_secs(10), async { tokio::join!(restarted, changes) }).await.unwrap();
    assert!(is_restart(Some(1)).await);
    for number in 2..u16::MAX {
        paths.set_process(&node(number), 1);
    }
    assert!(paths.table.read().processes.len() <= paths.capacity());
}

#[test]
fn a_route_that_changes_and_changes_back_is_noticed() {
    let paths = PathTable::default();
    let peer = node(1);
    let select = |port| paths.set(&peer, CandidatePair::main(remote(port))).unwrap();
    select(1);

    let mut changed = pin!(paths.next_change(&peer));
    assert_eq!(changed.as_mut().now_or_never(), None);
    select(1);
    assert_eq!(changed.as_mut().now_or_never(), None);

    select(2);
    select(1);
    assert_eq!(changed.now_or_never(), Some(()));
}

#[test]
fn receive_only_pair_is_not_used_for_sending() {
    let (paths, peer) = (PathTable::default(), node(1));
    paths.accept_from(&peer, CandidatePair::main(remote(1))).unwrap();
    assert_eq!((paths.route_to(&peer), heard(&paths, [1])), (None, vec![]), "no answer could go out yet");
    paths.set(&peer, CandidatePair::main(remote(2))).unwrap();
    paths.accept_from(&peer, CandidatePair::main(remote(3))).unwrap();
    assert_eq!(paths.route_to(&peer), Some(Route::Direct(remote(2))));
    assert_eq!(heard(&paths, 1..=4), [1, 2, 3]);
}

#[test]
fn relayed_path_uses_a_channel() {
    let (paths, peer) = (PathTable::default(), node(1));
    let server: SocketAddr = "20.0.0.9:3478".parse().unwrap();
    let channel = |number| Channel { socket: Socket::Main, server, number };
    let pair = CandidatePair { base: Base::Relay(meetpoint_agent::AllocationId(1)), remote: remote(1) };
    paths.set_channel(pair, Some(channel(0x4000)));
    paths.set(&peer, pair).unwrap();
    assert_eq!(paths.route_to(&peer), Some(Route::Relayed(channel(0x4000))));
    let addr = SyntheticAddr::of(&peer);
    let relayed = |number| paths.sources().peer_for_channel(channel(number));
    assert_eq!((relayed(0x4000), relayed(0x4001)), (Some(addr), None));
    assert!(paths.sources().is_relay(server) && !paths.sources().is_relay(remote(1)));
    assert_eq!(heard(&paths, [1]), [0; 0], "the same address is somebody else by the main socket");

    paths.set(&peer, CandidatePair::main(remote(2))).unwrap();
    assert_eq!(relayed(0x4000), Some(addr), "what is under way still arrives");
    paths.set(&peer, pair).unwrap();
    paths.set_channel(pair, None);
    assert_eq!((paths.route_to(&peer), relayed(0x4000)), (None, None));
    assert!(!paths.sources().is_relay(server));
}

#[test]
fn the_newest_check_owns_an_address() {
    let (paths, old, new) = (PathTable::default(), node(1), node(2));
    paths.set(&old, CandidatePair::main(remote(1))).unwrap();
    paths.set(&new, CandidatePair::main(remote(1))).unwrap();
    assert_eq!(paths.route_to(&old), None);
    assert_eq!(paths.sources().peer_for_source(remote(1)), Some(SyntheticAddr::of(&new)));

    paths.remove(&old);
    assert_eq!(heard(&paths, [1]), [1], "the address is no longer the old peer's to remove");
}

#[test]
fn equivalent_addresses_are_normalised() {
    let cases = [
        ("20.0.0.1:5", "[::ffff:20.0.0.1]:5", true),
        ("[2606:4700::1]:5", "[2606:4700::1%7]:5", true),
        ("[fe80::1%2]:5", "[fe80::1%3]:5", false),
        ("20.0.0.1:5", "20.0.0.1:6", false),
    ];
    for (set, seen, expect) in cases {
        let paths = PathTable::default();
        paths.set(&node(1), CandidatePair::main(set.parse().unwrap())).unwrap();
        let verified = paths.sources().peer_for_source(seen.parse().unwrap());
        assert_eq!(verified.is_some(), expect, "{set} heard as {seen}");
    }
}

#[test]
fn the_table_is_bounded_and_fails_closed() {
    let paths = PathTable::new(10);
    for number in 0..u16::try_from(paths.capacity()).unwrap() {
        paths.set(&node(number), CandidatePair::main(remote(number))).unwrap();
    }
    assert_eq!(paths.set(&node(u16::MAX), CandidatePair::main(remote(65_000))), Err(PathError::Full));
    assert_eq!(
        paths.set(&node(7), CandidatePair::main(remote(65_000))),
        Ok(()),
        "a known peer may always move"
    );

    let mut twin = *node(7).as_bytes();
    twin[31] ^= 1;
    let twin = NodeId::from_bytes(twin);
    assert_eq!(paths.set(&twin, CandidatePair::main(remote(65_001))), Err(PathError::Collision));
    assert_eq!(paths.route_to(&twin), None);
    paths.remove(&twin);
    paths.forget(&twin);
    assert!(paths.route_to(&node(7)).is_some());

    paths.remove(&node(8));
    paths.forget(&node(8));
    assert_eq!(paths.set(&node(u16::MAX), CandidatePair::main(remote(65_002))), Ok(()));
    assert_eq!(heard(&paths, [8]), [0; 0]);
    assert_eq!(paths.set(&node(8), CandidatePair::main(remote(8))), Err(PathError::Full));
}

#[test]
fn only_synthetic_addresses_are_peers() {
    let paths = PathTable::default();
    paths.set(&node(1), CandidatePair::main(remote(1))).unwrap();
    let addr = SyntheticAddr::of(&node(1)).socket_addr();
    assert_eq!(paths.peer_at(addr), Some(node(1)));
    assert_eq!(
        paths.route(addr, 0),
        Some(Sending { route: Route::Direct(remote(1)), is_jumbo: false, may_batch: true })
    );
    for other in [remote(1), SocketAddr::new(addr.ip(), 2), "[fd00::1]:1".parse().unwrap()] {
        assert_eq!(paths.route(other, 0), None, "{other}");
    }
}

#[test]
fn a_peer_that_loses_its_address_to_another_is_notified() {
    let paths = PathTable::default();
    let old = node(1);
    paths.set(&old, CandidatePair::main(remote(1))).unwrap();
    let mut lost = pin!(paths.wait_for_path_loss(&old));
    assert!(lost.as_mut().now_or_never().is_none());

    paths.set(&node(2), CandidatePair::main(remote(1))).unwrap();
    assert!(lost.now_or_never().is_some());
}

#[test]
fn a_forgotten_peer_leaves_nothing_behind() {
    let paths = PathTable::default();
    let peer = node(1);
    paths.set_process(&peer, 1);
    paths.set(&peer, CandidatePair::main(remote(1))).unwrap();
    paths.route(SyntheticAddr::of(&peer).socket_addr(), 0).unwrap();
    assert_eq!(paths.packet_counts().len(), 1);

    paths.remove(&peer);
    paths.forget_process(&peer);
    assert_eq!(paths.process(&peer), Some(1), "a connection may still wait for the peer");

    paths.forget(&peer);
    paths.forget_process(&peer);
    let table = paths.table.read();
    assert!(table.peers.is_empty() && table.sources.is_empty() && table.processes.is_empty());
    assert!(paths.watched.lock().is_empty());
}

#[test]
fn a_replaced_peer_has_restarted_once_its_path_is_lost() {
    let paths = PathTable::default();
    let peer = node(1);
    paths.set(&peer, CandidatePair::main(remote(1))).unwrap();
    paths.set_departure(&peer, Some(Departure::Replaced));
    let mut restarted = pin!(paths.wait_for_restart(&peer, None));
    assert!(restarted.as_mut().now_or_never().is_none(), "it may have moved to another server");

    paths.remove(&peer);
    assert!(restarted.now_or_never().is_some());
}
