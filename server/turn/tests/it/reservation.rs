//! A reserved port (RFC 8656, sections 7.2 and 18.10) whose client comes to another shard.

use std::time::Duration;

use meetpoint_turn::message::{ALLOCATE, CREATE_PERMISSION, REFRESH};
use meetpoint_turn::{Payload, attr};

use crate::common::{CLIENT, error, raw};
use crate::shards::{Shards, shards};
use crate::turn::{Attr, Client, END, PEER, TRANSPORT, relayed, to_peer};

const SECOND_ADDR: &str = "20.0.1.2:9";

/// Two shards, the port above a client's of the first one, and its token.
fn reserved() -> (Shards, u16, Vec<u8>) {
    let mut shards = shards(2, |config| {
        config.relay.as_mut().expect("a relay").ports = Some(50_000..=50_001);
    });
    let alice = shards.client(0, "alice", CLIENT);
    let answer = shards.ask(0, &alice, ALLOCATE, &[TRANSPORT, Attr::Raw(attr::EVEN_PORT, &[0x80])]);
    let token = raw(&answer, attr::RESERVATION_TOKEN).expect("a token");
    assert_eq!((token[0], relayed(&answer)[0].port()), (0, 50_000));
    (shards, 50_001, token)
}

fn redeem(shards: &mut Shards, shard: usize, client: &Client, token: &[u8]) -> Payload {
    shards.ask(shard, client, ALLOCATE, &[TRANSPORT, Attr::Raw(attr::RESERVATION_TOKEN, token)])
}

#[test]
fn a_reserved_port_moves_to_its_client() {
    let (mut shards, port, token) = reserved();
    let client = shards.client(1, "alice", SECOND_ADDR);
    let answer = redeem(&mut shards, 1, &client, &token);
    let at = relayed(&answer)[0];
    assert_eq!((error(&answer), at.port()), (None, port));
    let lifetime = raw(&answer, attr::LIFETIME).expect("a lifetime");
    assert_eq!(lifetime, 600_u32.to_be_bytes());
    assert_eq!([0, 1].map(|n| shards.at(n).sockets.len()), [1, 1]);
    assert_eq!([0, 1].map(|n| shards.at(n).rig.server.relay_sizes()), [[1, 1, 0, 1]; 2]);
    assert_eq!(shards.at(1).rig.counters().relay.allocate, 1);

    // The port is a relayed address like any other, also for clients of the shard it comes from.
    assert_eq!(shards.at(1).permit(&client, PEER), None);
    assert_eq!(shards.at(1).send(&client, PEER, b"x"), to_peer(at, PEER, b"x"));
    assert!(shards.at(1).arrive(at, PEER, b"x").is_some());
    let alice = shards.client(0, "alice", CLIENT);
    assert_eq!(shards.at(0).code(&alice, CREATE_PERMISSION, &[Attr::Peer(&at.to_string())]), None);
    assert!(shards.at(0).send(&alice, &at.to_string(), b"x").is_some());

    // A token can be redeemed once.
    let third = shards.client(1, "alice", "20.0.1.3:9");
    assert_eq!(error(&redeem(&mut shards, 1, &third, &token)), Some(508));
    // The new shard releases the port.
    assert_eq!(error(&shards.ask(1, &client, REFRESH, &[END])), None);
    let fresh = shards.client(0, "bob", "20.0.1.4:9");
    assert_eq!(relayed(&shards.ask(0, &fresh, ALLOCATE, &[TRANSPORT]))[0].port(), port);
}

/// At the same shard and at another.
#[test]
fn only_the_reserving_user_can_claim_a_port() {
    let check = |user: &str, change: fn(&mut [u8]), pass_s: u64, code: Option<u16>| {
        for to in [0, 1] {
            let (mut shards, port, mut token) = reserved();
            change(&mut token);
            let client = shards.client(to, user, SECOND_ADDR);
            shards.pass(Duration::from_secs(pass_s));
            let answer = redeem(&mut shards, to, &client, &token);
            assert_eq!(error(&answer), code, "{user} {pass_s} {to}");
            assert!(code.is_some() || relayed(&answer)[0].port() == port);
            let held: usize = shards.shards.iter().map(|shard| shard.rig.server.relay_sizes()[0]).sum();
            assert_eq!(held, 1 + usize::from(code.is_none()));
            // Requests that were refused do not count for the user's quota.
            for n in 0..16 {
                let client = shards.client(to, "other", &format!("20.0.1.{}:9", n + 10));
                assert_eq!(error(&redeem(&mut shards, to, &client, &[0; 8])), Some(508), "never 486");
            }
        }
    };
    check("alice", |_| {}, 0, None);
    check("alice", |_| {}, 29, None);
    check("alice", |_| {}, 30, Some(508));
    check("mallory", |_| {}, 0, Some(508));
    check("alice", |token| token[7] ^= 1, 0, Some(508));
    check("alice", |token| token[0] = 1, 0, Some(508));
    check("alice", |token| token[0] = 2, 0, Some(508));
    check("alice", |token| token[0] = 255, 0, Some(508));
}

/// A message between shards may be lost. The client then gets an error after the timeout for opening a socket, and nothing leaks.
#[test]
fn lost_claim_times_out() {
    let (mut shards, port, token) = reserved();
    let client = shards.client(1, "alice", SECOND_ADDR);
    let attributes = [TRANSPORT, Attr::Raw(attr::RESERVATION_TOKEN, &token)];
    let request = shards.at(1).request(&client, ALLOCATE, &attributes);
    shards.is_lossy = true;
    for _ in 0..3 {
        assert!(shards.give(1, &client, &request).is_none(), "nothing to tell yet");
        assert!(shards.pass(Duration::from_secs(1)).is_empty());
    }
    let other = shards.at(1).request(&client, ALLOCATE, &[TRANSPORT]);
    assert_eq!(error(&shards.give(1, &client, &other).expect("an answer")), Some(437));
    let answers = shards.pass(Duration::from_secs(2));
    let codes: Vec<_> = answers.iter().map(|answer| error(answer)).collect();
    assert_eq!((codes, shards.at(1).rig.server.relay_sizes()), (vec![Some(508)], [0; 4]));
    // The reservation is as it was.
    shards.is_lossy = false;
    let answer = redeem(&mut shards, 1, &client, &token);
    assert_eq!(relayed(&answer)[0].port(), port);
}

/// The socket arrives after its client got an error: it is closed, and its port is free again.
#[test]
fn a_late_or_lost_socket_frees_its_port() {
    for is_late in [false, true] {
        let (mut shards, port, token) = reserved();
        let client = shards.client(1, "alice", SECOND_ADDR);
        let attributes = [TRANSPORT, Attr::Raw(attr::RESERVATION_TOKEN, &token)];
        let request = shards.at(1).request(&client, ALLOCATE, &attributes);
        let handed_over = shards.hold_hand_over(1, &client, &request);
        if is_late {
            let codes: Vec<_> =
                shards.pass(Duration::from_secs(5)).iter().map(|answer| error(answer)).collect();
            assert_eq!(codes, [Some(508)]);
            let now = shards.at(1).rig.now;
            assert_eq!(shards.at(1).rig.server.adopt(now, handed_over), None);
        } else {
            // Until then the port is in use.
            let fresh = shards.client(0, "bob", "20.0.1.4:9");
            assert_eq!(error(&shards.ask(0, &fresh, ALLOCATE, &[TRANSPORT])), Some(508));
            drop(handed_over);
        }
        let fresh = shards.client(0, "carol", "20.0.1.5:9");
        assert_eq!(relayed(&shards.ask(0, &fresh, ALLOCATE, &[TRANSPORT]))[0].port(), port);
    }
}

/// Section 7.2: a retransmission is answered like the first one.
#[test]
fn retransmitted_claim_gets_the_same_response() {
    let (mut shards, _, token) = reserved();
    let client = shards.client(1, "alice", SECOND_ADDR);
    let attributes = [TRANSPORT, Attr::Raw(attr::RESERVATION_TOKEN, &token)];
    let request = shards.at(1).request(&client, ALLOCATE, &attributes);
    let first = shards.give(1, &client, &request).expect("an answer");
    let second = shards.give(1, &client, &request).expect("an answer");
    assert_eq!((error(&first), first.to_vec()), (None, second.to_vec()));
}
