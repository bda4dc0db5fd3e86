//! RFC 8489: Binding without credentials.

use meetpoint_turn::message::{BINDING, Class, MAGIC_COOKIE};
use meetpoint_turn::{Counters, ListenerId, Output, Writer, attr};

use crate::common::{
    CLIENT, CLIENT6, ID, Rig, addr, address, error, kinds, listeners, lone, mapped, plain, request,
    request_with, square, unknown,
};

#[test]
fn response_has_only_the_mapped_address() {
    let check = |source: &str, seen: &str, len: usize| {
        let mut rig = Rig::new(lone());
        let answer = rig.ask(source, &plain()).expect("an answer");
        assert_eq!(mapped(&answer), Some(seen.parse().expect("an address")));
        assert_eq!(kinds(&answer), [attr::XOR_MAPPED_ADDRESS]);
        assert_eq!(answer.len(), len);
        assert_eq!(rig.counters().binding.anonymous, 1);
    };
    check(CLIENT, CLIENT, 32);
    check(CLIENT6, CLIENT6, 44);
    // An IPv4 client as a dual-stack socket reports it.
    check("[::ffff:20.0.1.1]:40000", CLIENT, 32);
}

/// RFC 8489, section 6.3.1 and 14: 420 lists the unknown comprehension-required attributes; optional attributes are ignored
/// whether known or not, and so are known ones that make no sense here.
#[test]
fn unknown_required_attributes_are_listed() {
    let check = |question: &[u16], listed: &[u16]| {
        let attributes: Vec<(u16, &[u8])> = question.iter().map(|kind| (*kind, &b"x"[..])).collect();
        let mut rig = Rig::new(lone());
        let answer = rig.ask(CLIENT, &request_with(&attributes)).expect("an answer");
        let expected = if listed.is_empty() { None } else { Some(420) };
        assert_eq!((error(&answer), unknown(&answer)), (expected, listed.to_vec()), "{question:x?}");
        assert_eq!(rig.counters().errors.unknown_attribute, u64::from(expected.is_some()));
    };
    check(&[0x4242], &[0x4242]);
    check(&[0x0002, 0x7FFF, 0x0002], &[0x0002, 0x7FFF]);
    // ICE's PRIORITY and USE-CANDIDATE, TURN's LIFETIME.
    check(&[0x0024, 0x0025, 0x000D], &[0x000D, 0x0024, 0x0025]);
    check(&[0x8000, 0xC0F1, 0xFFFF], &[]);
    check(&[attr::XOR_MAPPED_ADDRESS, attr::REALM, attr::NONCE, attr::ERROR_CODE], &[]);
    // The list is bounded, however long the request is.
    let many: Vec<u16> = (0x4000..0x4100).collect();
    check(&many, &many[..32]);
}

/// RFC 8489, section 14.5: attributes after MESSAGE-INTEGRITY are ignored. Here the integrity names nobody, so the answer is 400
/// (section 9.2.4) and not 420.
#[test]
fn attributes_behind_an_integrity_attribute_do_not_count() {
    let mut rig = Rig::new(lone());
    let question = request_with(&[(attr::MESSAGE_INTEGRITY, &[0; 20]), (0x4242, b"")]);
    assert_eq!(error(&rig.ask(CLIENT, &question).expect("an answer")), Some(400));
    // A USERNAME there names nobody either.
    let question = request_with(&[(attr::MESSAGE_INTEGRITY_SHA256, &[0; 32]), (attr::USERNAME, b"x")]);
    assert_eq!(error(&rig.ask(CLIENT, &question).expect("an answer")), Some(400));
}

/// RFC 8489, section 6.3: messages that are malformed or not for the server are silently discarded.
#[test]
fn non_requests_get_no_response() {
    let check = |what: &str, source: &str, question: &[u8], counted: fn(&Counters) -> u64| {
        let mut rig = Rig::new(lone());
        assert_eq!(rig.ask(source, question), None, "{what}");
        let counters = rig.counters();
        assert_eq!(counted(&counters), 1, "{what}: {counters:?}");
        assert_eq!((counters.datagrams_in, counters.datagrams_out), (1, 0), "{what}");
    };
    let edit = |at: usize, byte: u8| {
        let mut bytes = plain().to_vec();
        bytes[at] = byte;
        bytes
    };
    let of = |class, method| Writer::new(class, method, ID).finish();

    check("nothing", CLIENT, &[], |c| c.dropped.not_stun);
    check("a short header", CLIENT, &plain()[..19], |c| c.dropped.not_stun);
    let not_binding = [&[0, 3], &edit(4, 0)[2..]].concat();
    check("no cookie", CLIENT, &not_binding, |c| c.dropped.not_stun);
    check("channel data", CLIENT, &edit(0, 0x40), |c| c.dropped.not_stun);
    check("QUIC", CLIENT, &edit(0, 0xC0), |c| c.dropped.not_stun);
    check("length of three", CLIENT, &edit(3, 3), |c| c.dropped.malformed);
    check("too short", CLIENT, &edit(3, 4), |c| c.dropped.malformed);
    check("too long", CLIENT, &[&plain()[..], &[0; 4]].concat(), |c| c.dropped.malformed);
    let long = [&edit(3, 4)[..], &[0x80, 0, 0, 1]].concat();
    check("an attribute over the end", CLIENT, &long, |c| c.dropped.malformed);

    let mut writer = request();
    writer.fingerprint();
    let mut wrong = writer.finish().to_vec();
    wrong[27] ^= 1;
    check("a wrong fingerprint", CLIENT, &wrong, |c| c.dropped.fingerprint);
    let mut writer = request();
    writer.fingerprint();
    writer.attribute(0x8022, b"more");
    check("more behind it", CLIENT, &writer.finish(), |c| c.dropped.malformed);

    check("an indication", CLIENT, &of(Class::Indication, BINDING), |c| c.dropped.indication);
    check("a response", CLIENT, &of(Class::Success, BINDING), |c| c.dropped.response);
    check("an error", CLIENT, &of(Class::Error, BINDING), |c| c.dropped.response);
    for method in [0x000, 0x002, 0x004, 0x080, 0xFFF] {
        check("a method", CLIENT, &of(Class::Request, method), |c| c.dropped.unsupported_method);
    }
    check("port 0", "20.0.1.1:0", &plain(), |c| c.dropped.unusable_source);
    check("multicast", "224.0.0.1:9", &plain(), |c| c.dropped.unusable_source);
    check("broadcast", "255.255.255.255:9", &plain(), |c| c.dropped.unusable_source);
    check("nobody", "[::]:9", &plain(), |c| c.dropped.unusable_source);
}

#[test]
fn an_unknown_listener_is_counted() {
    let mut rig = Rig::new(lone());
    assert!(rig.give(ListenerId(1), CLIENT, &plain()).is_empty());
    assert_eq!(rig.counters().dropped.unknown_listener, 1);
}

#[test]
fn full_output_queue_drops_requests() {
    let mut rig = Rig::new(listeners(&[(meetpoint_turn::ListenerRole::PrimaryMain, "127.0.0.1:3478")]));
    for _ in 0..2 * meetpoint_turn::MAX_OUTPUTS {
        rig.hear("127.0.0.1:9", &plain());
    }
    let counters = rig.counters();
    assert!(counters.dropped.outputs_full > 0);
    assert!(rig.outputs().len() <= meetpoint_turn::MAX_OUTPUTS);
    assert!(rig.ask("127.0.0.1:9", &plain()).is_some(), "and it goes on");
}

/// RFC 5389, section 12.2: a client of RFC 3489 sends no cookie, gets its 128 bits back, and can't undo the XOR.
#[test]
fn a_client_without_the_cookie_gets_its_plain_address() {
    // The source, CHANGE-REQUEST's flags if there is one, the listener that responds, and whether there are others.
    let check = |rig: &mut Rig, source: &str, flags: Option<u8>, from: u8, has_others: bool| {
        let mut question = match flags {
            Some(flags) => request_with(&[(attr::CHANGE_REQUEST, &[0, 0, 0, flags])]).to_vec(),
            None => plain().to_vec(),
        };
        question[4..8].copy_from_slice(b"old!");
        let outputs = rig.give(ListenerId(0), source, &question);
        let [Output::Transmit { listener, to, payload, .. }] = &outputs[..] else { panic!("{outputs:?}") };
        assert_eq!((*listener, *to), (ListenerId(from), addr(source)));
        assert_eq!((&payload[..2], &payload[4..20]), (&[1, 1][..], &question[4..20]));
        let mut modern = payload.to_vec();
        modern[4..8].copy_from_slice(&MAGIC_COOKIE);
        assert_eq!(address(&modern, attr::MAPPED_ADDRESS), Some(addr(source)));
        let others: &[u16] = if has_others { &[attr::MAPPED_ADDRESS, 4, 5] } else { &[attr::MAPPED_ADDRESS] };
        assert_eq!(kinds(&modern), others);
    };
    check(&mut Rig::new(lone()), CLIENT, None, 0, false);
    // Debian's `stun` sends the attribute always.
    check(&mut Rig::new(lone()), CLIENT, Some(0), 0, false);
    check(&mut Rig::new(lone()), CLIENT6, None, 0, false);
    for (flags, from) in [(0, 0), (2, 1), (4, 2), (6, 3)] {
        check(&mut Rig::new(square()), CLIENT, Some(flags), from, true);
    }
    // RESPONSE-ADDRESS would send the response to somebody else.
    let mut question = request_with(&[(0x0002, &[0, 1, 0, 9, 20, 0, 9, 9])]).to_vec();
    question[4..8].copy_from_slice(b"old!");
    assert!(Rig::new(lone()).give(ListenerId(0), CLIENT, &question).is_empty());
}
