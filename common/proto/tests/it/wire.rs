//! Frames from outside: anything may come, nothing panics, and each refusal has a reason.
#![allow(clippy::unwrap_used, reason = "tests")]

use meetpoint_proto::name::MAX_NAME_LEN;
use meetpoint_proto::wire::{
    ClientMessage, DecodeError, MAX_FRAME_BYTES, MAX_OFFER_USERS, MAX_OFFERS, MAX_REPORTED_NODES,
    MemberReport, Offer, Refusal, ServerMessage, decode_client, decode_server, encode,
};
use meetpoint_proto::{Code, JoinToken, NodeId, SeedAddr};
use proptest::prelude::*;

#[test]
fn malformed_frames_are_refused() {
    let deep = format!(r#"{{"type":"connect","request":1,"peer":{}"#, "[".repeat(10_000));
    let big = format!(r#"{{"type":"leave","x":"{}"}}"#, "a".repeat(MAX_FRAME_BYTES));
    let cases: &[(&str, Code)] = &[
        ("", Code::BadMessage),
        ("{}", Code::BadMessage),
        ("[]", Code::BadMessage),
        (r#"{"kind":"ping"}"#, Code::BadMessage),
        (r#"{"type":"proof","node":"zz"}"#, Code::BadMessage),
        (r#"{"type":"ping","seq":-1}"#, Code::BadMessage),
        (r#"{"type":"ping","seq":1"#, Code::BadMessage),
        (&deep, Code::BadMessage),
        (&big, Code::FrameTooLarge),
    ];
    for (frame, code) in cases {
        let refusal = decode_client(frame).unwrap_err().refusal();
        assert_eq!(refusal.code, *code, "{}", &frame[..frame.len().min(80)]);
        assert!(refusal.detail.is_some_and(|detail| detail.chars().count() <= 256));
    }
}

#[test]
fn details_are_fit_to_be_shown() {
    let refusal = Refusal::new(Code::BadName).detail("a\u{1b}[31mred\nnew line");
    assert_eq!(refusal.detail.unwrap(), "a\u{FFFD}[31mred\u{FFFD}new line");
}

/// Each side skips types and members that it does not know.
#[test]
fn unknown_types_and_members_are_ignored() {
    let later = r#"{"type":"of_the_future","x":1}"#;
    assert_eq!(decode_server(later), Ok(ServerMessage::Unknown));
    assert_eq!(decode_client(later), Ok(ClientMessage::Unknown));
    let more = |frame: String| frame.replacen('{', r#"{"of_the_future":{"x":[1]},"#, 1);
    for message in [ClientMessage::Ping { seq: 1 }, ClientMessage::Renew, ClientMessage::Leave] {
        assert_eq!(decode_client(&more(encode(&message))), Ok(message));
    }
    for message in [ServerMessage::Pong { seq: 1 }, ServerMessage::Wanted, ServerMessage::Left] {
        assert_eq!(decode_server(&more(encode(&message))), Ok(message));
    }
    assert!(matches!(decode_server("nonsense"), Err(DecodeError::Malformed(_))));
}

#[test]
fn the_longest_report_of_members_fits_into_a_frame() {
    let nodes = vec![NodeId::from_bytes([255; 32]); MAX_REPORTED_NODES + 1];
    let mut report = MemberReport { suspect: nodes.clone(), parted: nodes.clone(), dead: nodes, work: None };
    report.truncate();
    let frame = encode(&ClientMessage::Members(report.clone()));
    assert_eq!(decode_client(&frame), Ok(ClientMessage::Members(report)), "{} bytes", frame.len());
    let nothing = ClientMessage::Members(MemberReport::default());
    assert_eq!(encode(&nothing), r#"{"type":"members"}"#);
    assert_eq!(decode_client(r#"{"type":"members"}"#), Ok(nothing));
}

#[test]
fn the_longest_list_of_offers_fits_into_a_frame() {
    let offer = |name: String, users: usize| Offer { name, used_by: vec!["u".repeat(MAX_NAME_LEN); users] };
    let mut offers: Vec<Offer> =
        (0..=MAX_OFFERS).map(|n| offer(format!("{n:063}"), MAX_OFFER_USERS - 1)).collect();
    offers.insert(0, offer("no name".to_owned(), 0));
    offers[1].used_by[0] = "\u{202e}".to_owned();
    Offer::limit(&mut offers);
    let users: Vec<usize> = offers.iter().map(|offer| offer.used_by.len()).collect();
    assert_eq!(users[..4], [MAX_OFFER_USERS - 2, 2, 0, 0]);
    assert_eq!(offers.len(), MAX_OFFERS);
    let frame = encode(&ClientMessage::Offers { offers: offers.clone() });
    assert_eq!(decode_client(&frame), Ok(ClientMessage::Offers { offers }), "{} bytes", frame.len());
}

/// Nodes and servers before this version sent the first datagram of a QUIC handshake along. These are their messages.
#[test]
fn the_handshake_member_of_older_versions_is_ignored() {
    let connect = r#"{"type":"connect","request":1,"peer":"node-2","wait":true,"handshake":HANDSHAKE}"#;
    let introduction = concat!(
        r#"{"type":"introduction","requests":[],"ticket":"ambqgaydambqgaydambqgaydam","certificate":{"#,
        r#""cluster":"default","node_id":"rkeohxlubhyzl7ks3mwtzos5olfgocn7dwkbeg7toseadnapn5oa","name":"node-1","#,
        r#""not_before_unix_s":1790000000,"not_after_unix_s":1790100000,"signature":"dkl3dirkgzefo6arqnugzr7cokhp"#,
        r#"u4rwmh6rrcwifr4n4sverj2a4qv3mmj3gv7dk2a5msvo4xsp2v7jc6xi5bvj2tuhxecscgzlucq"},"candidates":[{"kind":"#,
        r#""srflx","addr":"20.0.0.12:7000"}],"send_key":"aqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqca","#,
        r#""recv_key":"aucqkbifaucqkbifaucqkbifaucqkbifaucqkbifaucqkbifaucq","start_in_ms":0,"#,
        r#""expires_in_ms":10000,"active":true,"peer_rtt_ms":40,"probe":false,"handshake":HANDSHAKE}"#,
    );
    // The 1,200 bytes that those versions wrote, and values that no version would write.
    for handshake in [format!(r#""{}""#, "x8fH".repeat(400)), r#""""#.into(), "null".into(), "[7, {}]".into()]
    {
        let decoded = decode_client(&connect.replace("HANDSHAKE", &handshake));
        assert_eq!(
            decoded,
            Ok(ClientMessage::Connect { request: 1, peer: "node-2".into(), wait: true, traceparent: None })
        );
        let Ok(ServerMessage::Introduction(decoded)) =
            decode_server(&introduction.replace("HANDSHAKE", &handshake))
        else {
            panic!("with {handshake} it is no introduction");
        };
        assert_eq!((decoded.certificate.name.as_str(), decoded.candidates.len()), ("node-1", 1));
    }
}

proptest! {
    #[test]
    fn no_text_panics_a_parser(text in ".{0,300}") {
        let _ = decode_client(&text);
        let _ = decode_server(&text);
        let _ = text.parse::<SeedAddr>();
        let _ = text.parse::<JoinToken>();
        let _ = text.parse::<NodeId>();
    }

    #[test]
    fn no_damaged_message_panics_a_parser(at in 0usize..200, byte in any::<u8>(), request in any::<u32>()) {
        let message = ClientMessage::Connect { request, peer: "node-2".into(), wait: true, traceparent: None };
        let mut frame = encode(&message).into_bytes();
        prop_assert_eq!(decode_client(std::str::from_utf8(&frame).unwrap()), Ok(message));
        let at = at % frame.len();
        frame[at] = byte;
        if let Ok(text) = String::from_utf8(frame) {
            let _ = decode_client(&text);
        }
    }
}
