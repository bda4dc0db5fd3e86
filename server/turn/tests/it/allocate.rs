//! Allocate and Refresh (RFC 8656, sections 7 and 8).

use std::time::Duration;

use meetpoint_turn::message::{ALLOCATE, BINDING, Class, Message, REFRESH};
use meetpoint_turn::{Input, Output, attr};

use crate::common::{CLIENT, CLIENT6, PRIMARY_MAIN, addr, error, kinds, mapped, raw, unknown};
use crate::turn::{
    Attr, BOTH, END, RELAY_IP, RELAY_IP6, TRANSPORT, TurnRig, V4, V6, relayed, turn, with, write,
};

const RESERVE: Attr<'_> = Attr::Raw(attr::EVEN_PORT, &[0x80]);

fn lifetime(answer: &[u8]) -> u32 {
    u32::from_be_bytes(raw(answer, attr::LIFETIME).expect("a lifetime").try_into().expect("4 bytes"))
}

/// Section 7.3: a success response has these attributes and no others.
#[test]
fn allocate_response_has_addresses_and_lifetime() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let answer = turn.ask(&client, ALLOCATE, &[TRANSPORT]);
    let expected =
        [attr::XOR_RELAYED_ADDRESS, attr::LIFETIME, attr::XOR_MAPPED_ADDRESS, attr::MESSAGE_INTEGRITY];
    assert_eq!(kinds(&answer), expected);
    assert_eq!((mapped(&answer), lifetime(&answer)), (Some(addr(CLIENT)), 600));
    let relayed = relayed(&answer);
    assert_eq!(relayed, turn.sockets.values().copied().collect::<Vec<_>>());
    assert_eq!(relayed[0].ip().to_string(), RELAY_IP);
    assert!((50_000..=50_099).contains(&relayed[0].port()));
    let allocations: Vec<_> = turn.rig.server.allocations(turn.rig.now).collect();
    assert_eq!(allocations.len(), 1);
    assert_eq!((allocations[0].user, allocations[0].client), ("alice", addr(CLIENT)));
    assert_eq!((allocations[0].relayed, allocations[0].listener), ([Some(relayed[0]), None], PRIMARY_MAIN));
    assert_eq!(allocations[0].lifetime_left, Duration::from_secs(600));
}

/// Section 7.2: DONT-FRAGMENT is an unknown attribute where it can't be done.
#[test]
fn dont_fragment_is_accepted_only_where_supported() {
    for is_able in [false, true] {
        let mut turn = with(|config| config.relay.as_mut().expect("a relay").dont_fragment = is_able);
        let client = turn.client("alice", CLIENT);
        let answer = turn.ask(&client, ALLOCATE, &[TRANSPORT, Attr::Raw(attr::DONT_FRAGMENT, &[])]);
        let expected = if is_able { vec![] } else { vec![attr::DONT_FRAGMENT] };
        assert_eq!(unknown(&answer), expected);
    }
}

/// Section 7.2, items 6 and 8, and section 18.12.
#[test]
fn available_address_families_are_granted() {
    let check = |has: (bool, bool), attribute: Attr<'_>, ips: &[&str], missing: Option<[u8; 4]>| {
        let mut turn = with(|config| {
            let relay = config.relay.as_mut().expect("a relay");
            relay.ipv4 = relay.ipv4.filter(|_| has.0);
            relay.ipv6 = relay.ipv6.filter(|_| has.1);
        });
        let client = turn.client("alice", CLIENT6);
        let answer = turn.ask(&client, ALLOCATE, &[TRANSPORT, attribute]);
        let given: Vec<_> = relayed(&answer).iter().map(|addr| addr.ip().to_string()).collect();
        assert_eq!(given, ips);
        assert_eq!(raw(&answer, attr::ADDRESS_ERROR_CODE), missing.map(Vec::from));
    };
    let family = |value| Attr::Raw(attr::REQUESTED_ADDRESS_FAMILY, value);
    let additional = BOTH;
    check((true, true), family(V4), &[RELAY_IP], None);
    check((true, true), family(V6), &[RELAY_IP6], None);
    check((true, true), additional.clone(), &[RELAY_IP, RELAY_IP6], None);
    check((true, false), additional.clone(), &[RELAY_IP], Some([2, 0, 4, 40]));
    check((false, true), additional, &[RELAY_IP6], Some([1, 0, 4, 40]));
}

/// Sections 7.2 and 7.4: a retransmission is answered alike; anything else is a mismatch.
#[test]
fn retransmitted_allocate_gets_the_same_response() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let request = turn.request(&client, ALLOCATE, &[TRANSPORT, RESERVE]);
    let first = turn.give(CLIENT, &request).expect("an answer");
    turn.rig.pass(Duration::from_secs(2));
    let second = turn.give(CLIENT, &request).expect("an answer");
    assert_eq!((error(&first), first.to_vec()), (None, second.to_vec()));
    assert_eq!(turn.code(&client, ALLOCATE, &[TRANSPORT]), Some(437));
    let other = turn.client("bob", CLIENT);
    assert_eq!(turn.code(&other, ALLOCATE, &[TRANSPORT]), Some(437));
    assert_eq!(turn.rig.counters().errors.allocation_mismatch, 2);
}

/// While sockets are being opened there is no response yet, and no second allocation.
#[test]
fn the_answer_waits_for_the_socket() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let request = turn.request(&client, ALLOCATE, &[TRANSPORT]);
    turn.rig.hear(CLIENT, &request);
    let opens = turn.rig.outputs();
    let [Output::OpenRelay { id, .. }] = opens[..] else { panic!("{opens:?}") };
    assert!(turn.give(CLIENT, &request).is_none());
    assert_eq!(turn.rig.server.allocations(turn.rig.now).count(), 0);
    turn.rig.server.handle(turn.rig.now, Input::RelayOpened { id });
    assert!(matches!(&turn.run()[..], [Output::Transmit { payload, .. }] if error(payload).is_none()));
    // A duplicate report has no effect.
    turn.rig.server.handle(turn.rig.now, Input::RelayOpened { id });
    assert_eq!(turn.run(), []);
}

#[test]
fn allocation_is_freed_if_its_socket_never_opens() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let request = turn.request(&client, ALLOCATE, &[TRANSPORT]);
    turn.rig.hear(CLIENT, &request);
    turn.rig.now = turn.rig.server.poll_timeout().expect("a timer");
    turn.rig.server.handle_timeout(turn.rig.now);
    let outputs = turn.rig.outputs();
    assert!(
        matches!(outputs[..], [Output::OpenRelay { id, .. }, Output::CloseRelay { id: closed }] if id == closed)
    );
    assert_eq!(turn.rig.server.relay_sizes(), [0; 4]);
}

/// Sections 7.2 and 8.2: never shorter than 10 minutes, never longer than an hour.
#[test]
fn lifetimes_are_bounded() {
    let check = |asked: Option<u32>, granted: u32| {
        let mut turn = turn();
        let client = turn.client("alice", CLIENT);
        let value = asked.unwrap_or_default().to_be_bytes();
        let mut attributes = vec![TRANSPORT];
        attributes.extend(asked.map(|_| Attr::Raw(attr::LIFETIME, &value)));
        let answer = turn.ask(&client, ALLOCATE, &attributes);
        assert_eq!(lifetime(&answer), granted);
        if asked != Some(0) {
            let answer = turn.ask(&client, REFRESH, &attributes[1..]);
            assert_eq!(lifetime(&answer), granted);
        }
        turn.rig.pass(Duration::from_secs(u64::from(granted) - 1));
        turn.rig.server.handle_timeout(turn.rig.now);
        assert_eq!((turn.run().len(), turn.sockets.len()), (0, 1));
        turn.rig.pass(Duration::from_secs(1));
        turn.rig.server.handle_timeout(turn.rig.now);
        assert_eq!((turn.run().len(), turn.sockets.len()), (0, 0));
        assert_eq!(turn.rig.server.relay_sizes(), [0; 4]);
        assert_eq!(turn.rig.counters().relay.ended, 1);
    };
    check(None, 600);
    check(Some(0), 600);
    check(Some(1), 600);
    check(Some(700), 700);
    check(Some(u32::MAX), 3600);
}

/// Section 8.2.
#[test]
fn refresh_applies_only_to_allocated_families() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let family = |value| [Attr::Raw(attr::REQUESTED_ADDRESS_FAMILY, value), END];
    assert_eq!(turn.refresh(&client, 600), Some(437));
    assert_eq!(turn.refresh(&client, 0), Some(437));
    turn.ask(&client, ALLOCATE, &[TRANSPORT, BOTH]);
    assert_eq!(turn.code(&client, REFRESH, &family(&[7, 0, 0, 0])), Some(443));
    assert_eq!(turn.code(&client, REFRESH, &family(V6)), None);
    assert_eq!(turn.sockets.len(), 1, "one of two");
    assert_eq!(turn.code(&client, REFRESH, &family(V6)), Some(443));
    assert_eq!(turn.refresh(&client, 600), None);
    assert_eq!(turn.code(&client, REFRESH, &family(V4)), None);
    assert_eq!((turn.sockets.len(), turn.rig.server.relay_sizes()), (0, [0; 4]));
    assert_eq!(turn.refresh(&client, 0), Some(437));
}

/// Bindings are answered next to relaying as before.
#[test]
fn a_client_with_an_allocation_may_ask_for_bindings() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    turn.allocate(&client);
    let request = turn.request(&client, BINDING, &[]);
    let outputs = turn.rig.give(PRIMARY_MAIN, CLIENT, &request);
    assert!(matches!(outputs[..], [Output::Transmit { .. }, Output::Observed { .. }]));
    let Output::Transmit { payload, .. } = &outputs[0] else { unreachable!() };
    assert!(Message::parse(payload).is_ok_and(|message| message.verify(&client.login.key)));
}

/// Another program may have most ports of the range. The free one is found all the same, a few attempts at a time, and the
/// others are not tried again for a while.
#[test]
fn a_free_port_is_found_if_there_is_one() {
    const FREE_PORT: u16 = 50_777;
    let mut turn = with(|config| config.relay.as_mut().expect("a relay").ports = Some(50_000..=50_999));
    turn.broken = (50_000..=50_999).filter(|port| *port != FREE_PORT).collect();
    // The port or the error, and how often the shell was asked for sockets.
    let allocate = |turn: &mut TurnRig, source: &str| {
        let client = turn.client("alice", source);
        let request = turn.request(&client, ALLOCATE, &[TRANSPORT]);
        let mut response = turn.give(source, &request);
        let mut rounds = 1;
        while response.is_none() {
            assert_eq!(turn.rig.server.poll_timeout(), Some(turn.rig.now), "it goes on at once");
            turn.rig.server.handle_timeout(turn.rig.now);
            response = turn.run().into_iter().find_map(|output| match output {
                Output::Transmit { payload, .. } => Some(payload),
                _ => None,
            });
            rounds += 1;
        }
        let response = response.expect("a response");
        (error(&response).map_or_else(|| Ok(relayed(&response)[0].port()), Err), rounds)
    };
    let (found, first) = allocate(&mut turn, "20.0.1.1:1");
    let (none, second) = allocate(&mut turn, "20.0.1.1:2");
    assert_eq!((found, none), (Ok(FREE_PORT), Err(508)));
    assert!(first > 1 && first + second <= 999 / 8 + 2, "{first} {second}: each port is tried once");
    assert_eq!(allocate(&mut turn, "20.0.1.1:3"), (Err(508), 1));
    turn.broken.clear();
    turn.rig.pass(Duration::from_secs(10));
    assert_eq!(allocate(&mut turn, "20.0.1.1:3").1, 1);
}

/// If the shell can't open any more sockets, trying other ports is pointless.
#[test]
fn a_shell_without_sockets_is_not_asked_again() {
    let mut turn = turn();
    let client = turn.client("alice", CLIENT);
    let request = turn.request(&client, ALLOCATE, &[TRANSPORT]);
    let opens = turn.rig.give(PRIMARY_MAIN, CLIENT, &request);
    let [Output::OpenRelay { id, .. }] = opens[..] else { panic!("{opens:?}") };
    turn.rig.server.handle(turn.rig.now, Input::RelayFailed { id, is_port_taken: false });
    let outputs = turn.rig.outputs();
    let [Output::CloseRelay { .. }, Output::Transmit { payload, .. }] = &outputs[..] else {
        panic!("{outputs:?}");
    };
    assert_eq!((error(payload), turn.rig.server.relay_sizes()), (Some(508), [0; 4]));
}

#[test]
fn a_server_without_a_relay_rejects_allocate_requests() {
    let mut turn = with(|config| config.relay = None);
    let request = write(Class::Request, ALLOCATE, turn.fresh_id(), &[TRANSPORT]).finish();

    let response = turn.give(CLIENT, &request).expect("a response");
    assert_eq!(error(&response), Some(403));
    assert_eq!(turn.rig.counters().relay.refused.disabled, 1);
}
