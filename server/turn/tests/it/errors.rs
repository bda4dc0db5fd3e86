//! Every error response, each with the clause that requires it, and the properties that all of them share.
//!
//! 405 (RFC 8016) is in `mobility`. The server has no 446 and 447, which are for TCP allocations (RFC 6062): a client that asks
//! for one gets 442.

use meetpoint_turn::message::{ALLOCATE, BINDING, CHANNEL_BIND, CREATE_PERMISSION, Class, Message, REFRESH};
use meetpoint_turn::{Config, IntegrityKey, IntegrityKind, Payload, attr};

use crate::common::{CLIENT, NOW_UNIX_S, error, kinds, login_as, raw, unknown};
use crate::turn::{Attr, CHANNEL, Client, PEER, TRANSPORT, TurnRig, V4, V6, with, write};

const NUMBER: Attr<'_> = Attr::Raw(attr::CHANNEL_NUMBER, &[0x40, 0, 0, 0]);
const RESERVE: Attr<'_> = Attr::Raw(attr::EVEN_PORT, &[0x80]);
const TOKEN: Attr<'_> = Attr::Raw(attr::RESERVATION_TOKEN, &[7; 8]);
const SOFTWARE: u16 = 0x8022;

const fn family(value: &[u8]) -> Attr<'_> {
    Attr::Raw(attr::REQUESTED_ADDRESS_FAMILY, value)
}

const fn additional(value: &[u8]) -> Attr<'_> {
    Attr::Raw(attr::ADDITIONAL_ADDRESS_FAMILY, value)
}

/// The server has IPv4 only, two allocations for each user, and two ports.
fn small(config: &mut Config) {
    config.limits.relay.allocations_per_user = 2;
    config.limits.relay.permissions = 2;
    let relay = config.relay.as_mut().expect("a relay");
    relay.ipv6 = None;
    relay.ports = Some(50_000..=50_001);
}

/// Sends a request of Alice's, who may have an allocation, and checks its error response.
#[track_caller]
fn check(code: u16, clause: &str, has_allocation: bool, ask: impl Fn(&mut TurnRig, &Client) -> Payload) {
    let mut turn = with(small);
    let client = turn.client("alice", CLIENT);
    if has_allocation {
        turn.allocate(&client);
    }
    let request = ask(&mut turn, &client);
    let response = turn.give(CLIENT, &request).expect("a response");
    assert_eq!(error(&response), Some(code), "{clause}");
    let message = Message::parse(&response).expect("a good response");
    assert_eq!(message.class(), Class::Error);
    // RFC 8489, section 9.2.4: signed unless the credentials are what is wrong.
    let is_signed = message.verify(&client.login.key);
    let is_challenge = matches!(code, 401 | 438);
    let is_request_signed = Message::parse(&request).is_ok_and(|request| request.verify(&client.login.key));
    assert_eq!(is_signed, is_request_signed && !is_challenge, "{clause}");
    let challenge = [attr::REALM, attr::NONCE, attr::PASSWORD_ALGORITHMS];
    let has = challenge.map(|kind| kinds(&response).contains(&kind));
    assert_eq!(has, [is_challenge; 3], "{clause}");
    assert_eq!(raw(&response, SOFTWARE), None);
    assert_eq!(raw(&response, attr::ERROR_CODE).map(|value| value.len()), Some(4), "no reason phrase");
    // The request had no effect, not even its valid parts.
    let alices = turn.rig.server.allocations(turn.rig.now).filter(|a| a.client.to_string() == CLIENT).count();
    assert_eq!(alices, usize::from(has_allocation), "{clause}");
    assert_eq!(turn.rig.server.relay_sizes()[1], turn.sockets.len(), "{clause}");
    assert_eq!(turn.send(&client, PEER, b"x"), None, "{clause}");
}

/// Like [`check`], for requests that consist of these attributes and valid credentials.
#[track_caller]
fn check_rows(method: u16, has_allocation: bool, rows: &[(u16, &str, &[Attr<'_>])]) {
    for (code, clause, attributes) in rows {
        check(*code, clause, has_allocation, |turn, client| turn.request(client, method, attributes));
    }
}

/// RFC 8489, section 9.2.4.
#[test]
fn bad_credentials_get_the_specified_errors() {
    let changed = |change: fn(&mut TurnRig, &mut Client)| {
        move |turn: &mut TurnRig, client: &Client| {
            let mut client = client.clone();
            change(turn, &mut client);
            turn.request(&client, ALLOCATE, &[TRANSPORT])
        }
    };
    for method in [ALLOCATE, REFRESH, CREATE_PERMISSION, CHANNEL_BIND] {
        check(401, "no integrity", false, |turn, _| {
            write(Class::Request, method, turn.fresh_id(), &[TRANSPORT]).finish()
        });
    }
    let wrong_key = |_: &mut TurnRig, client: &mut Client| {
        client.login.key = IntegrityKey::new(IntegrityKind::Sha1, b"guessed");
    };
    check(401, "wrong integrity", false, changed(wrong_key));
    let expired = |turn: &mut TurnRig, client: &mut Client| {
        client.login = login_as(&mut turn.rig, CLIENT, "alice", 1);
    };
    check(401, "expired credentials", false, changed(expired));
    check(400, "integrity without realm and nonce", false, |turn, client| {
        let name = Attr::Raw(attr::USERNAME, client.login.username.as_bytes());
        let mut writer = write(Class::Request, ALLOCATE, turn.fresh_id(), &[TRANSPORT, name]);
        writer.attribute(attr::MESSAGE_INTEGRITY, &[7; 20]);
        writer.finish()
    });
    check(400, "a request that is too short for a challenge", false, |turn, _| {
        write(Class::Request, ALLOCATE, turn.fresh_id(), &[]).finish()
    });
    let anothers_nonce = |turn: &mut TurnRig, client: &mut Client| {
        client.login.nonce = turn.client("alice", "20.0.9.9:9").login.nonce;
    };
    check(438, "another source's nonce", false, changed(anothers_nonce));
    let no_nonce = |_: &mut TurnRig, client: &mut Client| {
        client.login.nonce = b"obMatJos2gAAAxxxxxxxxxxx".to_vec();
    };
    check(438, "not a nonce of this server", false, changed(no_nonce));
}

/// RFC 8656, section 7.2, in its order.
#[test]
fn bad_allocate_gets_the_specified_errors() {
    check_rows(ALLOCATE, true, &[(437, "item 2: the 5-tuple is in use", &[TRANSPORT])]);
    let transport = |value| Attr::Raw(attr::REQUESTED_TRANSPORT, value);
    let rows: &[(u16, &str, &[Attr<'_>])] = &[
        (400, "item 3: no REQUESTED-TRANSPORT", &[]),
        (400, "item 3: a short one", &[transport(&[17])]),
        (442, "item 3: TCP, which RFC 6062 would be", &[transport(&[6, 0, 0, 0])]),
        (
            420,
            "item 4: DONT-FRAGMENT where the shell can't do that",
            &[TRANSPORT, Attr::Raw(attr::DONT_FRAGMENT, &[])],
        ),
        (400, "item 5: a token and EVEN-PORT", &[TRANSPORT, TOKEN, Attr::Raw(attr::EVEN_PORT, &[0])]),
        (400, "item 5: a token and a family", &[TRANSPORT, TOKEN, family(V4)]),
        (400, "item 5: a token and an additional family", &[TRANSPORT, TOKEN, additional(V6)]),
        (400, "item 5: a short token", &[TRANSPORT, Attr::Raw(attr::RESERVATION_TOKEN, &[7; 4])]),
        (508, "item 5: a token that is not valid", &[TRANSPORT, TOKEN]),
        (400, "item 6: both attributes of a family", &[TRANSPORT, family(V4), additional(V6)]),
        (400, "item 7: a short family", &[TRANSPORT, family(&[1])]),
        (440, "item 7: a family without relayed addresses", &[TRANSPORT, family(V6)]),
        (440, "item 7: an unknown family", &[TRANSPORT, family(&[3, 0, 0, 0])]),
        (400, "item 8: a long EVEN-PORT", &[TRANSPORT, Attr::Raw(attr::EVEN_PORT, &[0, 0])]),
        (400, "item 8: a reserved port and an additional family", &[TRANSPORT, RESERVE, additional(V6)]),
        (400, "item 9: IPv4 in addition", &[TRANSPORT, additional(V4)]),
        (400, "item 9: an unknown family in addition", &[TRANSPORT, additional(&[9, 0, 0, 0])]),
        (400, "18.3: a short lifetime", &[TRANSPORT, Attr::Raw(attr::LIFETIME, &[0, 1])]),
    ];
    check_rows(ALLOCATE, false, rows);
    // Other clients have these allocations beforehand.
    let others = |code: u16, clause: &str, others: &[(&str, &str)], attributes: &[Attr<'_>]| {
        check(code, clause, false, |turn, client| {
            for (user, source) in others {
                let other = turn.client(user, source);
                turn.allocate(&other);
            }
            turn.request(client, ALLOCATE, attributes)
        });
    };
    let [first, second] = ["20.0.1.2:9", "20.0.1.3:9"];
    others(508, "item 8: no pair of ports", &[("bob", first)], &[TRANSPORT, RESERVE]);
    others(486, "item 10: the user's quota", &[("alice", first), ("alice", second)], &[TRANSPORT]);
    others(508, "section 19: no port is left", &[("bob", first), ("carol", second)], &[TRANSPORT]);
}

/// RFC 8656, sections 5, 8.2, 10.2 and 12.2.
#[test]
fn bad_requests_on_an_allocation_get_the_specified_errors() {
    let peer = Attr::Peer;
    check_rows(REFRESH, false, &[(437, "5: no allocation", &[])]);
    check_rows(CREATE_PERMISSION, false, &[(437, "5: no allocation", &[peer(PEER)])]);
    check_rows(CHANNEL_BIND, false, &[(437, "5: no allocation", &[NUMBER, peer(PEER)])]);
    check_rows(REFRESH, true, &[(443, "8.2: a family that it has not", &[family(V6)])]);
    let permissions: &[(u16, &str, &[Attr<'_>])] = &[
        (400, "10.2: no peer", &[]),
        (
            400,
            "10.2: a good and a short peer",
            &[peer(PEER), Attr::Raw(attr::XOR_PEER_ADDRESS, &[0, 1, 2, 3])],
        ),
        (443, "10.2: a good peer and one of another family", &[peer(PEER), peer("[2a00::1]:1")]),
        (403, "10.2: a good and a forbidden peer", &[peer(PEER), peer("10.0.0.1:1")]),
        (508, "10.2: too many peers", &[peer(PEER), peer("30.0.0.2:1"), peer("30.0.0.3:1")]),
    ];
    check_rows(CREATE_PERMISSION, true, permissions);
    let number = |value| Attr::Raw(attr::CHANNEL_NUMBER, value);
    let channels: &[(u16, &str, &[Attr<'_>])] = &[
        (400, "12.2: no number", &[peer(PEER)]),
        (400, "12.2: a short number", &[number(&[0x40, 0]), peer(PEER)]),
        (400, "12.2: no peer", &[NUMBER]),
        (400, "12.2: a peer without a port", &[NUMBER, peer("30.0.0.1:0")]),
        (400, "12.2: a number below the range", &[number(&[0x3F, 0xFF, 0, 0]), peer(PEER)]),
        // The section ends the range at 0x4FFF. Clients of RFC 5766 have numbers up to 0x7FFF.
        (400, "12.2: a number above the range", &[number(&[0x80, 0, 0, 0]), peer(PEER)]),
        (443, "12.2: a peer of another family", &[NUMBER, peer("[2a00::1]:1")]),
        (403, "12.2: a forbidden peer", &[NUMBER, peer("10.0.0.1:1")]),
    ];
    check_rows(CHANNEL_BIND, true, channels);
}

/// RFC 8656, section 12.2: a number has one peer and a peer one number, until the channel expires.
#[test]
fn a_channel_is_bound_once() {
    let mut turn = with(small);
    let mut client = turn.client("alice", CLIENT);
    turn.allocate(&client);
    assert_eq!(turn.bind(&client, CHANNEL, PEER), None);
    assert_eq!(turn.bind(&client, CHANNEL, PEER), None, "renewed");
    assert_eq!(turn.bind(&client, CHANNEL, "30.0.0.1:7001"), Some(400));
    assert_eq!(turn.bind(&client, CHANNEL + 1, PEER), Some(400));
    assert_eq!(turn.refresh(&client, 3600), None);
    turn.rig.pass(std::time::Duration::from_secs(600));
    client = turn.client("alice", CLIENT);
    assert_eq!(turn.bind(&client, CHANNEL, "30.0.0.1:7001"), None);
    assert_eq!(turn.bind(&client, CHANNEL + 1, PEER), None);
}

/// RFC 8656, section 5: an allocation is its user's, whatever the expiry of the credentials. Allocate itself is a mismatch
/// and not 441 (section 7.4).
#[test]
fn another_user_cannot_use_an_allocation() {
    let mut turn = with(small);
    let client = turn.client("alice", CLIENT);
    turn.allocate(&client);
    let other = turn.client("bob", CLIENT);
    let mut newer = client.clone();
    newer.login = login_as(&mut turn.rig, CLIENT, "alice", NOW_UNIX_S + 90_000);
    assert_ne!(newer.login.username, client.login.username);
    let requests: [(u16, u16, &[Attr<'_>]); 4] = [
        (ALLOCATE, 437, &[TRANSPORT]),
        (REFRESH, 441, &[]),
        (CREATE_PERMISSION, 441, &[Attr::Peer(PEER)]),
        (CHANNEL_BIND, 441, &[NUMBER, Attr::Peer(PEER)]),
    ];
    for (method, code, attributes) in requests {
        assert_eq!(turn.code(&other, method, attributes), Some(code), "{method}");
        let expected = (method == ALLOCATE).then_some(437);
        assert_eq!(turn.code(&newer, method, attributes), expected, "{method}");
    }
}

/// RFC 8489, section 6.3.1: unknown attributes are listed for each method if their number says that they have to be
/// understood, and ignored otherwise.
#[test]
fn unknown_attributes_are_listed() {
    for method in [ALLOCATE, REFRESH, CREATE_PERMISSION, CHANNEL_BIND, BINDING] {
        let check = |kinds: &[u16], listed: &[u16]| {
            let mut turn = with(small);
            let client = turn.client("alice", CLIENT);
            let attributes: Vec<_> = kinds.iter().map(|kind| Attr::Raw(*kind, &[1, 2, 3])).collect();
            let request = turn.request(&client, method, &attributes);
            let outputs = turn.rig.give(turn.rig.at, CLIENT, &request);
            let Some(meetpoint_turn::Output::Transmit { payload, .. }) = outputs.first() else {
                panic!("{outputs:?}");
            };
            assert_eq!(unknown(payload), listed, "{method}");
            assert_eq!(error(payload) == Some(420), !listed.is_empty(), "{method}");
        };
        check(&[0x4242], &[0x4242]);
        check(&[0x4242, 0x4243, 0x4242], &[0x4242, 0x4243]);
        check(&[0x8042, 0xC042, SOFTWARE], &[]);
        // RFC 8656, section 7.2: known where it can be done.
        if method != BINDING {
            check(&[attr::DONT_FRAGMENT], &[attr::DONT_FRAGMENT]);
        }
    }
}

/// RFC 8489, section 14.7: FINGERPRINT if the request had it. Never SOFTWARE, which section 14.14 only recommends, and which
/// would tell strangers what to attack.
#[test]
fn a_fingerprint_is_answered_with_one() {
    for (method, has_allocation) in [(ALLOCATE, false), (REFRESH, true), (REFRESH, false), (BINDING, false)] {
        for has_fingerprint in [false, true] {
            let mut turn = with(small);
            let client = turn.client("alice", CLIENT);
            if has_allocation {
                turn.allocate(&client);
            }
            let id = turn.fresh_id();
            let software = Attr::Raw(SOFTWARE, b"some client");
            let mut writer = write(Class::Request, method, id, &[TRANSPORT, software]);
            writer.attribute(attr::USERNAME, client.login.username.as_bytes());
            writer.attribute(attr::REALM, client.login.realm.as_bytes());
            writer.attribute(attr::NONCE, &client.login.nonce);
            writer.integrity(&client.login.key);
            if has_fingerprint {
                writer.fingerprint();
            }
            turn.rig.hear(CLIENT, &writer.finish());
            let outputs = turn.run();
            let Some(meetpoint_turn::Output::Transmit { payload, .. }) = outputs.first() else {
                panic!("{outputs:?}");
            };
            let kinds = kinds(payload);
            assert_eq!(kinds.last() == Some(&attr::FINGERPRINT), has_fingerprint, "{method}");
            assert!(!kinds.contains(&SOFTWARE));
        }
    }
}
