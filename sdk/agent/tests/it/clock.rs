//! A node judges certificates by the time that its server tells. It has no clock of its own that could be set wrong.

use std::time::Duration;

use crate::rig::{IDLE, Rig, UNIX_S, addr};
use meetpoint_agent::{Event, Input, Output};
use meetpoint_proto::Certificate;
use meetpoint_proto::wire::{ClientMessage, Renewal, ServerMessage};

const HOUR_S: u64 = 3_600;
const YEAR_S: u64 = 365 * 24 * HOUR_S;

/// The outcome for a node.
#[derive(Debug, Default, PartialEq, Eq)]
struct Outcome {
    joined: bool,
    /// A member is introduced, and checks go out to it.
    meets_a_member: bool,
    /// A node whose membership ended an hour ago is introduced, and checks go out to it.
    meets_a_former_member: bool,
}

fn checks_sent(rig: &mut Rig, ticket: u8, peer: u8, change: impl FnOnce(&mut Certificate)) -> bool {
    let there = format!("20.0.0.{peer}:4000");
    let mut introduction = rig.introduction(ticket, peer, &[&there]);
    let mut certificate = rig.certificate(peer);
    certificate.not_before_unix_s -= 10 * HOUR_S;
    change(&mut certificate);
    introduction.certificate = rig.resign(&certificate);
    rig.sent.clear();
    rig.introduce(introduction);
    rig.sent.iter().any(|(_, to, _)| *to == addr(&there))
}

/// The node's own certificate holds from ten hours before `UNIX_S` until ten hours after it.
fn outcome(server_clock_s: u64) -> Outcome {
    let mut rig = Rig::new(1);
    rig.open();
    rig.challenge().expect("a proof");
    let mut certificate = rig.own_certificate();
    certificate.not_before_unix_s -= 10 * HOUR_S;
    certificate.not_after_unix_s += 10 * HOUR_S;
    let mut welcome = rig.welcome();
    welcome.certificate = rig.resign(&certificate);
    welcome.now_unix_ms = server_clock_s * 1_000;
    rig.tell(ServerMessage::Welcome(Box::new(welcome)));
    let joined = |output: &Output| matches!(output, Output::Event(Event::Joined { .. }));
    if !rig.take().iter().any(joined) {
        return Outcome::default();
    }
    let meets_a_member = checks_sent(&mut rig, 1, 2, |_| {});
    let ended = |certificate: &mut Certificate| certificate.not_after_unix_s = UNIX_S - HOUR_S;
    Outcome { joined: true, meets_a_member, meets_a_former_member: checks_sent(&mut rig, 2, 3, ended) }
}

#[test]
fn a_wrong_clock_keeps_nobody_out_and_lets_nobody_in() {
    let out = Outcome::default();
    let right = Outcome { joined: true, meets_a_member: true, meets_a_former_member: false };
    let careless = Outcome { meets_a_former_member: true, ..right };
    let lonely = Outcome { meets_a_member: false, ..right };
    let cases = [
        (UNIX_S - YEAR_S, &out),
        (UNIX_S - 2 * HOUR_S, &careless),
        (UNIX_S, &right),
        (UNIX_S + 2 * HOUR_S, &lonely),
        (UNIX_S + YEAR_S, &out),
    ];
    for (server_clock_s, expect) in cases {
        assert_eq!(outcome(server_clock_s), *expect, "the server says that it is {server_clock_s}");
    }
}

/// Whatever year the server lives in: the node joins, meets peers, and has its membership renewed in time.
#[test]
fn node_works_at_any_server_time() {
    for year in [1, 30, 56, 57, 58, 130] {
        let now_s = year * YEAR_S;
        let mut rig = Rig::new(1);
        rig.open();
        rig.challenge().expect("a proof");
        let at = |certificate: &mut Certificate, begin_s: u64| {
            (certificate.not_before_unix_s, certificate.not_after_unix_s) = (begin_s, begin_s + HOUR_S);
        };
        let mut certificate = rig.own_certificate();
        at(&mut certificate, now_s);
        let mut welcome = rig.welcome();
        welcome.certificate = rig.resign(&certificate);
        welcome.now_unix_ms = now_s * 1_000;
        rig.tell(ServerMessage::Welcome(Box::new(welcome)));
        let joined = |output: &Output| matches!(output, Output::Event(Event::Joined { .. }));
        assert!(rig.take().iter().any(joined), "year {year}");
        assert!(checks_sent(&mut rig, 1, 2, |peer| at(peer, now_s)), "year {year}");
        let mut stayed = Duration::ZERO;
        while !rig.messages().iter().any(|message| matches!(message, ClientMessage::Renew)) {
            rig.advance(IDLE / 4);
            stayed += IDLE / 4;
            rig.tell(ServerMessage::Ping { seq: 1 });
            assert!(stayed < Duration::from_secs(HOUR_S), "year {year}");
        }
        at(&mut certificate, now_s + stayed.as_secs());
        let renewal = Renewal { certificate: rig.resign(&certificate), stun: None };
        rig.tell(ServerMessage::Certificate(Box::new(renewal)));
        let renewed = |output: &Output| matches!(output, Output::Membership(_));
        assert!(rig.take().iter().any(renewed), "year {year}");
    }
}

/// The server's clock was set, and the server is an older one that tells nobody: the node asks for a certificate when a
/// peer's is from another time, learns the time from it, and repeats its request.
#[test]
fn a_certificate_from_another_time_has_the_node_ask_for_the_time() {
    for now_s in [UNIX_S + 50 * YEAR_S, UNIX_S - 24 * HOUR_S] {
        let mut rig = Rig::new(1);
        rig.join();
        rig.input(Input::Connect { request: 1, peer: "node-2".to_owned(), wait: true });
        let asked = |messages: &[ClientMessage]| messages.iter().find_map(connect_number);
        let number = asked(&rig.messages()).expect("a request");
        let at = |certificate: &mut Certificate| {
            (certificate.not_before_unix_s, certificate.not_after_unix_s) = (now_s, now_s + HOUR_S);
        };
        let introduce = |rig: &mut Rig, ticket| {
            let mut introduction = rig.introduction(ticket, 2, &["20.0.0.2:4000"]);
            let mut certificate = rig.certificate(2);
            at(&mut certificate);
            introduction.certificate = rig.resign(&certificate);
            introduction.requests = vec![number];
            rig.sent.clear();
            rig.introduce(introduction);
            !rig.sent.is_empty()
        };
        assert!(!introduce(&mut rig, 1));
        assert!(rig.messages().iter().any(|message| matches!(message, ClientMessage::Renew)));
        let mut own = rig.own_certificate();
        at(&mut own);
        let renewal = Renewal { certificate: rig.resign(&own), stun: None };
        rig.tell(ServerMessage::Certificate(Box::new(renewal)));
        rig.take();
        rig.advance(Duration::from_secs(1));
        assert_eq!(asked(&rig.messages()), Some(number), "it asks again");
        assert!(introduce(&mut rig, 2), "and begins to punch");
    }
}

fn connect_number(message: &ClientMessage) -> Option<u32> {
    match message {
        ClientMessage::Connect { request, .. } => Some(*request),
        _ => None,
    }
}

/// The machine has slept, so its steady clock has stood still: the node asks for the time, once in ten seconds at most.
#[test]
fn a_node_that_has_slept_asks_for_the_time() {
    let mut rig = Rig::new(1);
    rig.join();
    for (wait_s, expect) in [(0, 1), (5, 0), (6, 1)] {
        rig.advance(Duration::from_secs(wait_s));
        rig.messages();
        rig.input(Input::ClockSet);
        let messages = rig.messages();
        assert_eq!(messages.iter().filter(|message| matches!(message, ClientMessage::Renew)).count(), expect);
        assert!(messages.iter().any(|message| matches!(message, ClientMessage::Ping { .. })), "is it there?");
    }
}
