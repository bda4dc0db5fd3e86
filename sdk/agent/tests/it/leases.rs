//! The application's leases: how long they are held, with and without a server.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use meetpoint_agent::{Input, LeaseNews, LeaseWish, Output};
use meetpoint_proto::Code;
use meetpoint_proto::wire::{
    ClientMessage, LeaseAnswer, LeaseOperation, LeaseRequest, LeaseState, Refusal, ServerMessage,
};

use crate::rig::{MS, Rig};

const TTL: Duration = Duration::from_secs(10);
/// The application has to stop before this.
const SAFE_HOLD_TIME: Duration = Duration::from_secs(9);

fn joined() -> Rig {
    let mut rig = Rig::new(1);
    rig.join_with(|_| {});
    rig
}

fn wish(rig: &mut Rig, wish: LeaseWish) {
    rig.input(Input::Lease { lease: 1, wish });
}

fn take(rig: &mut Rig) -> LeaseRequest {
    wish(rig, LeaseWish::Take { name: "job".parse().unwrap(), ttl: TTL, wait: true });
    asked(rig).pop().expect("it asks")
}

/// The requests to the server since the last call.
fn asked(rig: &mut Rig) -> Vec<LeaseRequest> {
    let sent =
        rig.log.extract_if(.., |output| matches!(output, Output::SendControl(ClientMessage::Lease(_))));
    sent.filter_map(|output| match output {
        Output::SendControl(ClientMessage::Lease(asked)) => Some(asked),
        _ => None,
    })
    .collect()
}

fn answer(rig: &mut Rig, request: u32, answer: LeaseAnswer) {
    rig.tell(ServerMessage::Lease { request, answer });
}

fn grant(rig: &mut Rig, request: u32) {
    answer(rig, request, LeaseAnswer::Taken { token: 7, state: LeaseState(vec![1]) });
}

/// The results for the application since the last call.
fn told(rig: &mut Rig) -> Vec<LeaseNews> {
    let told = rig.log.extract_if(.., |output| matches!(output, Output::Lease { .. }));
    told.filter_map(|output| if let Output::Lease { news, .. } = output { Some(news) } else { None })
        .collect()
}

fn taken() -> LeaseNews {
    LeaseNews::Taken { token: 7, state: vec![1] }
}

#[test]
fn a_lease_is_lost_before_the_server_can_end_it() {
    let mut rig = joined();
    let request = take(&mut rig).request;
    rig.advance(MS * 100);
    grant(&mut rig, request);
    assert_eq!(told(&mut rig), [taken()]);
    rig.advance(TTL / 3 - MS * 100);
    let renewal = asked(&mut rig).pop().expect("a renewal");
    assert_eq!(renewal.ask, LeaseOperation::Renew { token: 7 });
    // The answer takes a second, which does not count.
    rig.advance(MS * 1_000);
    answer(&mut rig, renewal.request, LeaseAnswer::Done);
    rig.advance(SAFE_HOLD_TIME - MS * 1_001);
    assert_eq!(told(&mut rig), []);
    rig.advance(MS * 2);
    assert_eq!(told(&mut rig), [LeaseNews::Lost]);

    // The server decides about late writes.
    wish(&mut rig, LeaseWish::Write(vec![2]));
    let write = asked(&mut rig).pop().expect("a write");
    assert_eq!(write.ask, LeaseOperation::Write { token: 7, state: LeaseState(vec![2]) });
    answer(&mut rig, write.request, LeaseAnswer::Refused(Refusal::new(Code::LeaseLost)));
    assert_eq!(told(&mut rig), [LeaseNews::Written(Err(Refusal::new(Code::LeaseLost)))]);
}

#[test]
fn a_grant_that_was_waited_for_is_renewed_before_the_application_gets_it() {
    let mut rig = joined();
    let request = take(&mut rig).request;
    rig.advance(TTL * 2);
    assert_eq!(asked(&mut rig), []);
    grant(&mut rig, request);
    rig.advance(MS);
    assert_eq!(told(&mut rig), []);
    let renewal = asked(&mut rig).pop().expect("a renewal");
    answer(&mut rig, renewal.request, LeaseAnswer::Done);
    assert_eq!(told(&mut rig), [taken()]);
}

#[test]
fn requests_outlive_the_connection() {
    let mut rig = joined();
    let first = take(&mut rig);
    rig.input(Input::ControlClosed);
    rig.advance(Duration::from_secs(4));
    rig.join_with(|_| {});
    assert_eq!(asked(&mut rig), std::slice::from_ref(&first), "the same number, so the same grant");
    grant(&mut rig, first.request);
    assert_eq!(told(&mut rig), [taken()]);

    rig.input(Input::ControlClosed);
    wish(&mut rig, LeaseWish::End);
    assert_eq!(told(&mut rig), []);
    rig.advance(Duration::from_secs(4));
    rig.join_with(|_| {});
    let end = asked(&mut rig).pop().expect("the release");
    assert_eq!(end.ask, LeaseOperation::End { take: first.request });
    answer(&mut rig, end.request, LeaseAnswer::Done);
    assert_eq!(told(&mut rig), [LeaseNews::Ended]);
}

#[test]
fn a_server_without_leases_is_an_error_and_no_wait() {
    let mut rig = Rig::new(1);
    wish(&mut rig, LeaseWish::Take { name: "job".parse().unwrap(), ttl: TTL, wait: true });
    rig.join_with(|welcome| welcome.leases = false);
    let refused = [LeaseNews::Refused(Refusal::new(Code::NoLeases))];
    assert_eq!(told(&mut rig), refused);
    wish(&mut rig, LeaseWish::Take { name: "job".parse().unwrap(), ttl: TTL, wait: true });
    assert_eq!(told(&mut rig), refused);
}

#[test]
fn a_broken_lease_is_lost_at_once() {
    let mut rig = joined();
    let request = take(&mut rig).request;
    grant(&mut rig, request);
    let ended = |token| ServerMessage::LeaseEnded { name: "job".to_owned(), token };
    rig.tell(ended(6));
    assert_eq!(told(&mut rig), [taken()]);
    rig.tell(ended(7));
    assert_eq!(told(&mut rig), [LeaseNews::Lost]);
    wish(&mut rig, LeaseWish::Write(vec![2]));
    assert!(asked(&mut rig).pop().is_some());
}

#[test]
fn decisions_are_asked_for_together_until_they_are_made() {
    let mut rig = joined();
    let decide = |rig: &mut Rig, lease| {
        let name = || format!("tx{lease}").parse().unwrap();
        let wish = LeaseWish::Decide { name: name(), value: b"commit".to_vec(), forget: vec![name()] };
        rig.input(Input::Lease { lease, wish });
    };
    decide(&mut rig, 1);
    let first = asked(&mut rig).pop().expect("it asks");
    for lease in 2..80 {
        decide(&mut rig, lease);
    }
    assert_eq!(asked(&mut rig), [], "they wait for the first answer");
    rig.input(Input::ControlClosed);
    rig.advance(Duration::from_secs(4));
    rig.join_with(|_| {});
    assert_eq!(asked(&mut rig), std::slice::from_ref(&first));
    // The registry has no leading server at this moment.
    answer(&mut rig, first.request, LeaseAnswer::Refused(Refusal::new(Code::Storage)));
    rig.advance(Duration::from_secs(1));
    assert_eq!(asked(&mut rig), std::slice::from_ref(&first));
    let values = |count| vec![LeaseState(b"abort".to_vec()); count];
    answer(&mut rig, first.request, LeaseAnswer::Decided { values: values(1) });
    assert_eq!(told(&mut rig), [LeaseNews::Decided(b"abort".to_vec())]);

    for count in [64, 14] {
        let next = asked(&mut rig).pop().expect("the others");
        let LeaseOperation::Decide { more, forget, .. } = &next.ask else { panic!("{next:?}") };
        assert_eq!((more.len() + 1, forget.len()), (count, count));
        answer(&mut rig, next.request, LeaseAnswer::Decided { values: values(count) });
        assert_eq!(told(&mut rig).len(), count);
    }
}
