//! One allocation with thousands of peers.

use super::super::numbers::MAX_CHANNELS;
use super::super::peers::{MAX_ADDRESSES, MAX_IN_FLIGHT};
use super::*;

fn peer(index: usize) -> SocketAddr {
    SocketAddr::from(([20, 1 + (index >> 16) as u8, (index >> 8) as u8, index as u8], 1))
}

fn granted(limits: RelayLimits, access: Access) -> (Rig, Client) {
    let mut rig = Rig::new(limits);
    let mut client = rig.client(access);
    rig.carry(&mut client);
    (rig, client)
}

/// Requests all channels concurrently, and returns how many are bound without a retransmission.
fn bind(rig: &mut Rig, client: &mut Client, peers: std::ops::Range<usize>) -> usize {
    for index in peers {
        client.bind(&mut rig.env, rig.now, peer(index));
    }
    rig.carry(client).len()
}

fn is_reachable(rig: &mut Rig, client: &mut Client, remote: SocketAddr) -> bool {
    client.send(&mut rig.env, rig.now, remote, b"data");
    rig.carry(client);
    rig.relayed.pop() == Some((remote, b"data".to_vec()))
}

#[test]
fn residents_stay_reachable_while_visitors_reuse_channel_numbers() {
    let (mut rig, mut client) = granted(RelayLimits::default(), access(1, 3600));
    assert_eq!(bind(&mut rig, &mut client, 0..5_000), 5_000);

    for first in (5_000..55_000).step_by(2_500) {
        assert_eq!(bind(&mut rig, &mut client, first..first + 2_500), 2_500);
        for index in (0..5_000).chain(first..first + 2_500) {
            assert!(is_reachable(&mut rig, &mut client, peer(index)), "{index} in round {first}");
        }

        for index in first..first + 2_500 {
            client.release(rig.now, peer(index));
        }
        rig.pass(&mut client, Duration::from_secs(20));
        assert_eq!(client.peers.len(), 5_000);
    }
    assert_eq!(rig.limits_reached, 0);
}

/// Older servers treat nodes like any other user.
#[test]
fn small_server_limit_is_reported_and_rejected_peers_get_no_checks() {
    let (username, password) = secrets().mint("alice", UNIX_S + 3600);
    let (mut rig, mut client) =
        granted(RelayLimits::default(), Access { username, password, ..access(1, 3600) });
    assert_eq!(bind(&mut rig, &mut client, 0..128), 128);

    // This address has a permission, so its checks would succeed although data cannot follow.
    let rejected = SocketAddr::new(peer(0).ip(), 2);
    client.bind(&mut rig.env, rig.now, rejected);
    assert_eq!(rig.carry(&mut client), []);
    assert!(rig.limits_reached == 1 && rig.env.relay_limit.is_some());
    assert!(!is_reachable(&mut rig, &mut client, rejected));
    assert!(is_reachable(&mut rig, &mut client, peer(0)));
}

#[test]
fn large_allocation_leaves_channels_for_others() {
    let limits = RelayLimits { channels_total: 400, ..RelayLimits::default() };
    let (mut rig, mut hub) = granted(limits, access(1, 3600));
    assert_eq!(bind(&mut rig, &mut hub, 0..400), 300);

    rig.source.set_port(40_001);
    let mut other = rig.client(access(2, 3600));
    rig.carry(&mut other);
    assert_eq!(bind(&mut rig, &mut other, 0..101), 100);
}

#[test]
fn check_on_a_released_channel_is_still_received() {
    let (mut rig, mut client) = granted(RelayLimits::default(), access(1, 3600));
    bind(&mut rig, &mut client, 0..1);
    client.release(rig.now, peer(0));

    assert_eq!(rig.pass(&mut client, MS), [ClientEvent::PeerRemoved { remote: peer(0) }]);
    assert_eq!(client.read_channel(b"\x40\0\0\x01x"), Some((peer(0), &b"x"[..])));
}

#[test]
fn unused_channels_are_reclaimed_when_numbers_are_scarce() {
    let (mut rig, mut client) = granted(RelayLimits::default(), access(1, 3600));
    for first in (0..20_000).step_by(5_000) {
        assert_eq!(bind(&mut rig, &mut client, first..first + 5_000), 5_000);
        rig.pass(&mut client, Duration::from_secs(40));
    }
}

#[test]
fn tables_are_bounded() {
    let (mut rig, mut client) = granted(RelayLimits::default(), access(1, 3600));
    for index in 0..=MAX_ADDRESSES {
        client.bind(&mut rig.env, rig.now, peer(index));
    }

    assert_eq!((client.peers.len(), client.remotes().count()), (MAX_ADDRESSES, MAX_CHANNELS));
    assert_eq!(client.transactions.len(), MAX_IN_FLIGHT);
    assert!(rig.env.relay_limit.is_some());
}
