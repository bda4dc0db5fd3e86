//! Permissions, channels and relayed data (RFC 8656, sections 9 to 12).

use std::time::Duration;

use meetpoint_turn::message::{ALLOCATE, CREATE_PERMISSION, Class, SEND, TransactionId};
use meetpoint_turn::{ByteRate, ListenerId, Relay, StreamListener, Transport, attr};

use crate::common::{CLIENT, CLIENT6, PRIMARY_MAIN, addr, raw};
use crate::shards::shards;
use crate::turn::{
    Attr, BOTH, CHANNEL, Client, PEER, TRANSPORT, TurnRig, channel_data, data_indication, relayed, to_client,
    to_peer, turn, with, write,
};

fn allocated() -> (TurnRig, Client, std::net::SocketAddr) {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let relayed = turn.allocate(&client);
    (turn, client, relayed)
}

/// Sections 11.2 and 11.4: only with a permission, for the address and not the port.
#[test]
fn indications_need_a_permission() {
    let (mut turn, client, relayed) = allocated();
    assert_eq!(turn.send(&client, PEER, b"hello"), None);
    assert_eq!(turn.arrive(relayed, PEER, b"hello"), None);
    assert_eq!(turn.rig.counters().relay.dropped.no_permission, 2);

    assert_eq!(turn.permit(&client, "30.0.0.1:1"), None);
    assert_eq!(turn.send(&client, PEER, b"hello"), to_peer(relayed, PEER, b"hello"));
    for len in 0..9 {
        let data = vec![7; len];
        let arrived = turn.arrive(relayed, PEER, &data);
        assert_eq!(data_indication(arrived), Some((addr(PEER), data)));
    }
    assert_eq!(turn.send(&client, "30.0.0.2:7000", b"x"), None);
    assert_eq!(turn.arrive(relayed, "30.0.0.2:7000", b"x"), None);
    let counters = turn.rig.counters().relay;
    assert_eq!((counters.to_peer.packets, counters.to_peer.bytes), (1, 5));
    assert_eq!((counters.to_client.packets, counters.to_client.bytes), (9, 36));
    let session = turn.rig.server.allocations(turn.rig.now).next().expect("one");
    assert_eq!((session.to_peer, session.to_client), (counters.to_peer, counters.to_client));
}

/// Section 12: a channel relays both ways, and comes with a permission.
#[test]
fn channels_relay_both_ways() {
    let (mut turn, client, relayed) = allocated();
    assert_eq!(turn.channel(&client, CHANNEL, b"x"), None);
    assert_eq!(turn.bind(&client, CHANNEL, PEER), None);
    assert_eq!(turn.channel(&client, CHANNEL, b"hello"), to_peer(relayed, PEER, b"hello"));
    assert_eq!(turn.arrive(relayed, PEER, b"hello"), to_client(CLIENT, &channel_data(CHANNEL, b"hello")));
    // Another port of the peer has no channel, but the permission.
    let other = turn.arrive(relayed, "30.0.0.1:7001", b"hello");
    assert_eq!(data_indication(other), Some((addr("30.0.0.1:7001"), b"hello".to_vec())));
    // An empty datagram is relayed too.
    assert_eq!(turn.channel(&client, CHANNEL, b""), to_peer(relayed, PEER, b""));
}

/// Section 12.5: the length says where it ends; padding may follow, nothing else.
#[test]
fn channel_data_is_read_strictly() {
    let check = |datagram: &[u8], payload: Option<&[u8]>| {
        let (mut turn, client, relayed) = allocated();
        assert_eq!(turn.bind(&client, CHANNEL, PEER), None);
        let expected = payload.and_then(|payload| to_peer(relayed, PEER, payload));
        assert_eq!(turn.relay(CLIENT, datagram), expected, "{datagram:?}");
    };
    check(&[0x40, 0, 0, 1, 9], Some(&[9]));
    check(&[0x40, 0, 0, 1, 9, 0, 0, 0], Some(&[9]));
    check(&[0x40, 0, 0, 1, 9, 0, 0, 0, 0], None);
    check(&[0x40, 0, 0, 2, 9], None);
    check(&[0x40, 0, 0], None);
    check(&[0x40], None);
    check(&[0x40, 1, 0, 1, 9], None);
    check(&[0x4F, 0xFF, 0, 1, 9], None);
    check(&[0x50, 0, 0, 1, 9], None);
}

/// Section 10: one request may name many peers; all of them are let in.
#[test]
fn all_peers_of_a_request_count() {
    let (mut turn, client, relayed) = allocated();
    let peers = ["30.0.0.1:1", "30.0.0.2:1", "30.0.0.3:1", "30.0.0.2:9"];
    let attributes = peers.map(Attr::Peer);
    assert_eq!(turn.code(&client, CREATE_PERMISSION, &attributes), None);
    for peer in peers {
        assert_eq!(turn.send(&client, peer, b"x"), to_peer(relayed, peer, b"x"));
    }
}

/// Permissions last 300 s (section 9), channels 600 s (section 12), to the second.
#[test]
fn permissions_and_channels_run_out() {
    let check = |pass_s: &[u64], renew: bool, sent: bool, arrived: Option<bool>| {
        let (mut turn, client, relayed) = allocated();
        assert_eq!(turn.refresh(&client, 3600), None);
        assert_eq!(turn.bind(&client, CHANNEL, PEER), None);
        let mut client = client;
        for s in pass_s {
            turn.rig.pass(Duration::from_secs(*s));
            if renew {
                client = turn.client("alice", CLIENT);
                assert_eq!(turn.permit(&client, PEER), None);
            }
        }
        assert_eq!(turn.channel(&client, CHANNEL, b"x").is_some(), sent, "{pass_s:?}");
        let got = turn.arrive(relayed, PEER, b"x");
        let by_channel = got.map(|got| Some(got) == to_client(CLIENT, &channel_data(CHANNEL, b"x")));
        assert_eq!(by_channel, arrived, "{pass_s:?}");
    };
    check(&[299], false, true, Some(true));
    check(&[300], false, false, None);
    check(&[299, 299, 1], true, true, Some(true));
    // The channel is over, and the permission that was renewed is not.
    check(&[299, 299, 2], true, false, Some(false));
}

/// Section 11.2: a Send indication that is not understood goes nowhere.
#[test]
fn send_indications_are_read_strictly() {
    let check = |attributes: &[Attr<'_>], is_relayed: bool| {
        let (mut turn, client, _) = allocated();
        assert_eq!(turn.permit(&client, PEER), None);
        let id = turn.fresh_id();
        let indication = write(Class::Indication, SEND, id, attributes).finish();
        assert_eq!(turn.relay(CLIENT, &indication).is_some(), is_relayed);
        assert_eq!(turn.relay("20.0.1.1:40001", &indication), None, "somebody else");
    };
    let data = Attr::Raw(attr::DATA, b"x");
    check(&[Attr::Peer(PEER), data.clone()], true);
    check(&[Attr::Peer(PEER), data.clone(), Attr::Raw(0x8042, b"")], true);
    check(&[Attr::Peer(PEER), data.clone(), Attr::Raw(0x4242, b"")], false);
    check(&[Attr::Peer(PEER), data.clone(), Attr::Raw(attr::DONT_FRAGMENT, b"")], false);
    check(&[Attr::Peer(PEER)], false);
    check(std::slice::from_ref(&data), false);
    check(&[Attr::Peer("[2a00::1]:1"), data], false);
}

/// Sections 11.2 and 13 to 15: a Send indication's DONT-FRAGMENT is obeyed between two addresses of IPv4 and
/// out of a stream, has no meaning elsewhere, and is an unknown attribute where nobody could obey it.
/// ChannelData cannot ask for it.
#[test]
fn datagrams_are_not_fragmented_if_their_client_says_so() {
    const STREAM: ListenerId = ListenerId(1);
    let check = |can: bool, at: ListenerId, client: &str, peer: &str, expected: Option<bool>| {
        let mut turn = with(|config| {
            config.relay.as_mut().expect("a relay").dont_fragment = can;
            let addr = addr("20.0.0.1:3478");
            config.streams = vec![StreamListener { id: STREAM, transport: Transport::Tcp, addr }];
        });
        turn.rig.at = at;
        let client = turn.client("alice", client);
        turn.ask(&client, ALLOCATE, &[TRANSPORT, BOTH]);
        assert_eq!(turn.bind(&client, CHANNEL, peer), None);
        let mut flag = |datagram: &[u8]| match turn.rig.server.datagram(
            turn.rig.now,
            at,
            None,
            addr(&client.source),
            datagram,
        ) {
            Some(Relay::ToPeer { dont_fragment, payload: b"x", .. }) => Some(dont_fragment),
            None => None,
            other => panic!("{other:?}"),
        };
        let send = |more: &[Attr<'_>]| {
            let attributes = [&[Attr::Peer(peer), Attr::Raw(attr::DATA, b"x")], more].concat();
            write(Class::Indication, SEND, TransactionId([1; 12]), &attributes).finish()
        };
        assert_eq!(
            flag(&send(&[Attr::Raw(attr::DONT_FRAGMENT, b"")])),
            expected,
            "{can} {at:?} {} {peer}",
            client.source
        );
        assert_eq!(flag(&send(&[])), Some(false));
        assert_eq!(flag(&channel_data(CHANNEL, b"x")), Some(false));
    };
    let peer6 = "[2a00::7]:7";
    for at in [PRIMARY_MAIN, STREAM] {
        for (client, peer) in [(CLIENT, PEER), (CLIENT, peer6), (CLIENT6, PEER), (CLIENT6, peer6)] {
            check(false, at, client, peer, None);
            check(true, at, client, peer, Some(at == STREAM || (client, peer) == (CLIENT, PEER)));
        }
    }
    check(true, PRIMARY_MAIN, "[::ffff:20.0.1.1]:40000", PEER, Some(true));
}

#[test]
fn both_families_of_an_allocation_relay() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let answer = turn.ask(&client, ALLOCATE, &[TRANSPORT, BOTH]);
    let relayed = relayed(&answer);
    for (peer, from) in [(PEER, relayed[0]), ("[2a00::7]:7", relayed[1])] {
        assert_eq!(turn.permit(&client, peer), None);
        assert_eq!(turn.send(&client, peer, b"x"), to_peer(from, peer, b"x"));
        assert_eq!(data_indication(turn.arrive(from, peer, b"xyz")), Some((addr(peer), b"xyz".to_vec())));
    }
}

#[test]
fn the_rate_of_an_allocation_is_bounded() {
    let mut turn = with(|config| config.limits.relay.rate = ByteRate::new(1000, 3000));
    let client = turn.client("alice", CLIENT);
    let relayed = turn.allocate(&client);
    assert_eq!(turn.bind(&client, CHANNEL, PEER), None);
    let data = [7; 500];
    let count = |turn: &mut TurnRig| {
        (0..10)
            .filter(|n| match n % 2 {
                0 => turn.channel(&client, CHANNEL, &data).is_some(),
                _ => turn.arrive(relayed, PEER, &data).is_some(),
            })
            .count()
    };
    assert_eq!(count(&mut turn), 6);
    assert_eq!(turn.rig.counters().relay.dropped.rate, 4);
    turn.rig.pass(Duration::from_secs(1));
    assert_eq!(count(&mut turn), 2);
    turn.rig.pass(Duration::from_secs(60));
    assert_eq!(count(&mut turn), 6, "no more than the burst");
}

#[test]
fn permissions_and_channels_are_bounded() {
    let mut turn = with(|config| {
        config.limits.relay.permissions = 3;
        config.limits.relay.channels = 2;
    });
    let client = turn.client("alice", CLIENT);
    turn.allocate(&client);
    assert_eq!(turn.bind(&client, CHANNEL, "30.0.0.1:1"), None);
    assert_eq!(turn.bind(&client, CHANNEL + 1, "30.0.0.1:2"), None);
    assert_eq!(turn.bind(&client, CHANNEL + 2, "30.0.0.1:3"), Some(508));
    let three = ["30.0.0.2:1", "30.0.0.3:1", "30.0.0.4:1"].map(Attr::Peer);
    assert_eq!(turn.code(&client, CREATE_PERMISSION, &three), Some(508), "all or none");
    assert_eq!(turn.code(&client, CREATE_PERMISSION, &three[..2]), None);
    assert_eq!(turn.permit(&client, "30.0.0.3:9"), None, "renewed");
    assert_eq!(turn.permit(&client, "30.0.0.9:9"), Some(508));
    // Expired entries free their quota.
    turn.rig.pass(Duration::from_secs(300));
    assert_eq!(turn.permit(&client, "30.0.0.9:9"), None);
    assert!(raw(&turn.ask(&client, CREATE_PERMISSION, &[]), attr::ERROR_CODE).is_some());
}

/// Two clients of one server exchange packets inside of it, if both have a permission for the relay's address. A permission is
/// for an IP address (section 9), so it is for all clients of this relay. A datagram from outside with the source of a relayed
/// address is spoofed.
#[test]
fn clients_reach_each_other_inside() {
    for (count, there) in [(1, 0), (2, 1)] {
        for has_permission in [true, false] {
            let mut shards = shards(count, |_| {});
            let alice = shards.client(0, "alice", CLIENT);
            let bob = shards.client(there, "bob", "20.0.1.2:9");
            let eve = shards.client(0, "eve", "20.0.1.3:9");
            let [at_alice, at_bob, _] =
                [(0, &alice), (there, &bob), (0, &eve)].map(|(n, c)| shards.allocate(n, c).expect("one"));
            let [alices, bobs] = [at_alice, at_bob].map(|at| at.to_string());
            assert_eq!(shards.at(0).bind(&alice, CHANNEL, &bobs), None);
            assert_eq!(shards.at(0).permit(&eve, &bobs), None);
            if has_permission {
                assert_eq!(shards.at(there).permit(&bob, &alices), None);
            }
            for (sender, data) in [(&alice, b"alice"), (&eve, b"eve..")] {
                let sent = shards.at(0).send(sender, &bobs, data);
                let arrived = data_indication(shards.carry(sent));
                assert_eq!(arrived.map(|(_, data)| data), has_permission.then(|| data.to_vec()));
            }
            let answered = shards.at(there).send(&bob, &alices, b"hi");
            let expected = to_client(CLIENT, &channel_data(CHANNEL, b"hi")).filter(|_| has_permission);
            assert_eq!(shards.carry(answered), expected);
            assert_eq!(shards.at(there).arrive(at_bob, &alices, b"spoofed"), None);
            let inside: u64 = shards.shards.iter().map(|s| s.rig.counters().relay.inside.packets).sum();
            assert_eq!(inside, if has_permission { 3 } else { 0 });
        }
    }
}

/// A media server on the relay's own address, at a port of the relay's range or another. Without the operator's permission
/// the client gets 403. With it packets go both ways, until another client gets a relayed address at that port.
#[test]
fn a_media_server_can_share_the_relays_address() {
    for port in [7_000, 50_007] {
        let media = format!("20.0.0.9:{port}");
        for is_allowed in [false, true] {
            let mut turn = with(|config| {
                let relay = config.relay.as_mut().expect("a relay");
                relay.allow = if is_allowed { vec!["20.0.0.9".parse().expect("a block")] } else { vec![] };
                relay.ports = Some(50_007..=50_008);
            });
            // One of the two ports is the client's, and the media server has the other.
            turn.broken = vec![50_007];
            let client = turn.client("alice", CLIENT);
            let relayed = turn.allocate(&client);
            let code = (!is_allowed).then_some(403);
            assert_eq!((turn.permit(&client, &media), turn.bind(&client, CHANNEL, &media)), (code, code));
            let expected = to_peer(relayed, &media, b"x").filter(|_| is_allowed);
            assert_eq!(turn.send(&client, &media, b"x"), expected);
            assert_eq!(turn.channel(&client, CHANNEL, b"x"), expected);
            let expected = to_client(CLIENT, &channel_data(CHANNEL, b"x")).filter(|_| is_allowed);
            assert_eq!(turn.arrive(relayed, &media, b"x"), expected);
        }
    }
}

/// Section 9: the port in CreatePermission has no meaning. So a permission for the relay's address is renewed even if the client
/// at that port has gone, and a channel to it leads nowhere and not into this machine.
#[test]
fn a_permission_for_the_relays_address_outlives_its_first_peer() {
    let mut turn = turn();
    let alice = turn.client("alice", CLIENT);
    let [bob, carol] = [("bob", "20.0.1.2:9"), ("carol", "20.0.1.3:9")].map(|(u, s)| turn.client(u, s));
    let relayed = [&alice, &bob, &carol].map(|client| turn.allocate(client).to_string());
    assert_eq!(turn.bind(&alice, CHANNEL, &relayed[1]), None);
    assert_eq!(turn.permit(&carol, &relayed[0]), None);
    assert_eq!(turn.refresh(&bob, 0), None);
    assert_eq!(turn.permit(&alice, &relayed[1]), None, "renewed");
    assert_eq!(turn.permit(&alice, "20.0.0.9:0"), None);
    assert!(turn.send(&alice, &relayed[2], b"x").is_some());
    assert_eq!(turn.channel(&alice, CHANNEL, b"x"), None);
    assert_eq!(turn.send(&alice, &relayed[1], b"x"), None);
    assert_eq!(turn.rig.counters().relay.dropped.forbidden, 2);
}
