//! A second process with a member's key, and a second node with its name.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use meetpoint_broker::{ConnId, Input, Output};
use meetpoint_proto::id::{InstanceId, ResumeToken};
use meetpoint_proto::wire::{ClientMessage, Hello, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork};

use crate::rig::{Rig, hello, key, token};

/// The time that a member has to answer.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(3);

fn process(instance: Option<u8>) -> Hello {
    Hello { instance: instance.map(|n| InstanceId::from_bytes([n; 16])), ..hello(1, "10.0.1.2") }
}

fn start(rig: &mut Rig, hello: &Hello) -> ConnId {
    rig.handshake("20.0.0.11:5000", hello, &key(1), &token())
}

fn is_welcome(rig: &Rig, conn: ConnId) -> bool {
    rig.sent(conn).any(|message| matches!(message, ServerMessage::Welcome(_)))
}

/// Answers the last ping.
fn answer(rig: &mut Rig, conn: ConnId) {
    let last = rig.sent(conn).filter_map(|message| match message {
        ServerMessage::Ping { seq } => Some(*seq),
        _ => None,
    });
    let seq = last.last().unwrap();
    rig.say(conn, ClientMessage::Pong { seq });
}

#[test]
fn a_copy_is_refused_while_the_first_one_answers() {
    // A node of an earlier release would try again for ever after a code that it does not know.
    for (instance, expect) in [(Some(2), Code::KeyInUse), (None, Code::Replaced)] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let first = start(&mut rig, &process(Some(1)));
        answer(&mut rig, first);
        let copy = start(&mut rig, &process(instance));
        assert_eq!((rig.refusal(copy), is_welcome(&rig, copy)), (None, false), "{instance:?}");
        answer(&mut rig, first);
        assert_eq!((rig.refusal(first), rig.refusal(copy)), (None, Some(expect)));
        rig.pass(LIVENESS_TIMEOUT);
        assert_eq!(rig.refusal(first), None);
    }
}

#[test]
fn a_machine_that_starts_again_gets_in() {
    // The node's first connection is closed, or nobody answers on it.
    for is_closed in [true, false] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let first = start(&mut rig, &process(Some(1)));
        let second = start(&mut rig, &process(Some(2)));
        assert!(!is_welcome(&rig, second));
        if is_closed {
            rig.exit(first);
        } else {
            rig.pass(LIVENESS_TIMEOUT);
            assert_eq!(rig.refusal(first), Some(Code::TooSlow));
        }
        assert!(is_welcome(&rig, second), "{is_closed}");
    }
}

#[test]
fn a_process_that_comes_back_does_not_wait() {
    let resume = Some(ResumeToken::from_bytes([8; 32]));
    let by_token = Hello { resume, ..process(None) };
    for (first, second) in [(process(Some(1)), process(Some(1))), (process(None), by_token)] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let (old, new) = (start(&mut rig, &first), start(&mut rig, &second));
        assert_eq!((rig.refusal(old), is_welcome(&rig, new)), (Some(Code::Replaced), true));
    }
}

#[test]
fn of_two_copies_that_start_together_one_gets_in() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    rig.admits = false;
    let copies = [start(&mut rig, &process(Some(1))), start(&mut rig, &process(Some(2)))];
    for conn in copies {
        let admitted = Input::Admitted {
            conn,
            given_name: None,
            not_after_unix_s: 1_900_000_000,
            credential: None,
            resume_token: None,
        };
        rig.feed(admitted);
    }
    answer(&mut rig, copies[0]);
    assert_eq!(copies.map(|conn| rig.refusal(conn)), [None, Some(Code::KeyInUse)]);
}

/// Only the registry knows which node has a name. So it is asked again when the holder is gone.
#[test]
fn an_ephemeral_node_has_its_name_while_it_answers() {
    for is_alive in [true, false] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let first = start(&mut rig, &process(Some(1)));
        rig.admits = false;
        let other = Hello { name: "NODE-1".to_owned(), ..hello(2, "10.0.1.2") };
        let second = rig.handshake("20.0.0.12:5000", &other, &key(2), &token());
        rig.feed(Input::Refused { conn: second, code: Code::NameTaken, detail: None });
        assert_eq!(rig.refusal(second), None);
        if is_alive {
            answer(&mut rig, first);
            assert_eq!(rig.refusal(second), Some(Code::NameTaken));
        } else {
            rig.exit(first);
            let asked = rig.log.iter().filter_map(|output| match output {
                Output::Admit(request) if request.conn == second => Some(request.name_holder.is_some()),
                _ => None,
            });
            assert_eq!(asked.collect::<Vec<_>>(), [true, false]);
            assert_eq!(rig.refusal(second), None);
        }
    }
}
