//! Roaming: a node or its peer sends from another address.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::rig::{MS, Rig, addr};
use meetpoint_agent::{Input, Interface, Output, Path, Socket};
use meetpoint_proto::NodeId;
use meetpoint_proto::wire::{ClientMessage, Introduction, ServerMessage};

/// Where node 1 is after it has moved.
const ELSEWHERE: &str = "20.0.0.77:5000";
/// The silence that would pass until consent gives a pair up.
const CONSENT_TIMEOUT: Duration = Duration::from_secs(5);

/// Two nodes with a path, and nothing under way.
fn met() -> (Rig, Rig) {
    let (mut a, mut b) = (Rig::new(1), Rig::new(2));
    a.join();
    b.join();
    a.input(Input::Connect { request: 5, peer: "node-2".to_owned(), wait: true });
    let number = asked(&mut a).pop().expect("a request");
    a.introduce(Introduction { requests: vec![number], ..a.introduction(1, 2, &["20.0.0.2:4000"]) });
    b.introduce(b.introduction(1, 1, &["20.0.0.1:4000"]));
    let places = [a.main(), b.main()];
    for _ in 0..200 {
        carry(&mut a, &mut b, places, places);
        a.advance(100 * MS);
        b.advance(100 * MS);
    }
    carry(&mut a, &mut b, places, places);
    assert!(matches!(a.paths()[..], [.., Some(path)] if path.pair.remote == b.main()));
    assert!(matches!(b.paths()[..], [.., Some(path)] if path.pair.remote == a.main()));
    (a, b)
}

fn asked(rig: &mut Rig) -> Vec<u32> {
    let number = |message| match message {
        ClientMessage::Connect { request, .. } => Some(request),
        _ => None,
    };
    rig.messages().into_iter().filter_map(number).collect()
}

/// Carries datagrams: each node sends from its address in `from`, and a datagram arrives if it goes to the other node's address in
/// `to`.
fn carry(a: &mut Rig, b: &mut Rig, from: [SocketAddr; 2], to: [SocketAddr; 2]) {
    loop {
        let (from_a, from_b) = (std::mem::take(&mut a.sent), std::mem::take(&mut b.sent));
        if from_a.is_empty() && from_b.is_empty() {
            return;
        }
        for (_, _, payload) in from_a.into_iter().filter(|(_, target, _)| *target == to[1]) {
            b.datagram(from[0], &payload);
        }
        for (_, _, payload) in from_b.into_iter().filter(|(_, target, _)| *target == to[0]) {
            a.datagram(from[1], &payload);
        }
    }
}

/// Runs both nodes for `time`.
fn go_on(a: &mut Rig, b: &mut Rig, places: [SocketAddr; 2], time: Duration) {
    let end = a.now + time;
    while a.now < end {
        carry(a, b, places, places);
        a.advance(10 * MS);
        b.advance(10 * MS);
    }
    carry(a, b, places, places);
}

fn remotes(paths: &[Option<Path>]) -> Vec<Option<SocketAddr>> {
    paths.iter().map(|path| path.map(|path| path.pair.remote)).collect()
}

fn moved() -> Input<'static> {
    Input::Rerouted { source: Some(IpAddr::from([10, 0, 7, 2])) }
}

#[test]
fn a_peer_follows_a_node_that_moved_within_a_second() {
    let (mut a, mut b) = met();
    a.take();
    a.input(moved());
    let places = [addr(ELSEWHERE), b.main()];
    go_on(&mut a, &mut b, places, 500 * MS);
    assert_eq!(remotes(&b.paths()), [Some(addr(ELSEWHERE))], "the old way is left for the new one, and once");
    let log = a.take();
    assert!(!log.iter().any(|output| matches!(output, Output::Path { path: None, .. })), "{log:?}");
    // Nothing more comes of it.
    go_on(&mut a, &mut b, places, 3 * CONSENT_TIMEOUT);
    assert!(remotes(&b.paths()).iter().all(|remote| *remote == Some(addr(ELSEWHERE))));
    assert!(!a.paths().contains(&None));
}

#[test]
fn a_node_that_moved_joins_from_there_and_asks_for_its_peers() {
    let (mut a, mut b) = met();
    // The peer's NAT lets nothing in from the new place.
    let nowhere = [addr(ELSEWHERE), addr("20.0.0.99:9")];
    a.take();
    a.input(moved());
    let log = a.take();
    assert!(log.iter().any(|output| matches!(output, Output::OpenControl { .. })), "{log:?}");
    assert!(
        !log.iter().any(|output| matches!(output, Output::SendControl(_))),
        "not on the dead connection: {log:?}"
    );
    carry(&mut a, &mut b, nowhere, nowhere);
    a.local = SocketAddr::new([10, 0, 7, 2].into(), 3333);
    a.open();
    a.challenge().expect("a proof");
    let welcome = a.welcome();
    a.take();
    a.tell(ServerMessage::Welcome(Box::new(welcome)));
    let number = asked(&mut a).pop().expect("it asks for its peer");
    a.introduce(Introduction { requests: vec![number], ..a.introduction(2, 2, &["20.0.0.2:4000"]) });
    b.take();
    b.introduce(b.introduction(2, 1, &[ELSEWHERE]));
    let places = [addr(ELSEWHERE), b.main()];
    go_on(&mut a, &mut b, places, 500 * MS);
    assert_eq!(remotes(&b.paths()), [Some(addr(ELSEWHERE))]);
    assert!(!a.paths().contains(&None), "the path stays");
}

#[test]
fn validation_alone_breaks_no_path() {
    let (mut a, mut b) = met();
    let places = [a.main(), b.main()];
    let source = Some(a.local.ip());
    // The same source by another router: the pairs answer, and nothing else happens.
    a.take();
    a.input(Input::Rerouted { source });
    assert!(a.take().iter().any(|output| matches!(output, Output::SendControl(ClientMessage::Ping { .. }))));
    go_on(&mut a, &mut b, places, CONSENT_TIMEOUT);
    assert!(!a.paths().contains(&None) && !b.paths().contains(&None));
    // Nobody answers: there is nothing better, so the pair stays until consent has decided.
    a.input(Input::Rerouted { source });
    a.sent.clear();
    a.advance(2 * CONSENT_TIMEOUT / 3);
    assert!(!a.paths().contains(&None));
    let checks = a.sent.iter().filter(|(socket, to, _)| *socket == Socket::Main && *to == b.main()).count();
    assert!(checks <= 12, "a few checks, and consent's: {checks}");
    // The next consent check of an idle path is up to 20 s away.
    a.advance(Duration::from_secs(20) + CONSENT_TIMEOUT);
    assert_eq!(a.paths(), [None]);
}

/// A peer's check that is replayed from elsewhere moves no path: the selected pair answers its validation.
#[test]
fn a_check_from_elsewhere_moves_nothing_that_answers() {
    let (mut a, mut b) = met();
    let places = [a.main(), b.main()];
    a.input(Input::Rerouted { source: Some(a.local.ip()) });
    let (_, _, payload) = a.sent.first().cloned().expect("a check");
    b.take();
    b.datagram(addr("20.0.0.66:6"), &payload);
    go_on(&mut a, &mut b, places, CONSENT_TIMEOUT);
    assert!(remotes(&b.paths()).iter().all(|remote| *remote == Some(a.main())));
}

/// A peer that is gone for good is asked for no longer than its path lasts.
#[test]
fn requests_for_a_peer_end_with_its_path() {
    let (mut a, _) = met();
    let source = a.local.ip();
    a.take();
    a.input(moved());
    a.open();
    a.challenge().expect("a proof");
    let welcome = a.welcome();
    a.take();
    a.tell(ServerMessage::Welcome(Box::new(welcome)));
    let number = asked(&mut a).pop().expect("it asks for its peer");
    // The path is held, so that losing it begins a repair; released, nothing is left of it.
    let peer = NodeId::from(&crate::rig::config(2).key);
    a.input(Input::Release { peer });
    let cancelled =
        |message| matches!(message, ClientMessage::CancelConnect { request } if request == number);
    assert!(a.messages().into_iter().any(cancelled));
    a.input(Input::Rerouted { source: Some(source) });
    assert!(asked(&mut a).is_empty(), "nobody is left to ask for");
}

/// A peer that was killed has said no goodbye, so its path looks as good as ever until somebody wants to use it.
#[test]
fn a_peer_that_started_anew_elsewhere_is_found_when_it_is_wanted() {
    let (mut a, _killed) = met();
    a.input(Input::Connect { request: 6, peer: "node-2".to_owned(), wait: false });
    let log = a.take();
    assert!(log.iter().any(|output| matches!(output, Output::ConnectEnded { request: 6, result: Ok(_) })));
    a.advance(400 * MS);
    let number = asked(&mut a).pop().expect("nobody has answered, so it asks for its peer");

    let (mut b, places) = (Rig::new(2), [a.main(), addr("20.0.0.2:5000")]);
    b.join();
    a.introduce(Introduction { requests: vec![number], ..a.introduction(2, 2, &["20.0.0.2:5000"]) });
    b.introduce(b.introduction(2, 1, &["20.0.0.1:4000"]));
    go_on(&mut a, &mut b, places, 1000 * MS);
    assert_eq!(remotes(&a.paths()), [Some(places[1])]);
}

/// The peer's last answer, which another connection has asked for, does not count for this one.
#[test]
fn a_peer_that_was_killed_after_its_last_answer_is_found_when_it_is_wanted() {
    let (mut a, mut killed) = met();
    for request in [6, 7] {
        a.input(Input::Connect { request, peer: "node-2".to_owned(), wait: false });
    }
    let places = [a.main(), killed.main()];
    carry(&mut a, &mut killed, places, places);
    a.advance(1500 * MS);
    assert_eq!(asked(&mut a).len(), 1, "it asks for its peer");
}

/// A peer that is there costs a check, and no introduction.
#[test]
fn a_path_that_is_wanted_again_shows_that_it_works() {
    let (mut a, mut b) = met();
    a.input(Input::Connect { request: 6, peer: "node-2".to_owned(), wait: false });
    a.take();
    assert_eq!(a.sent.len(), 1);
    let places = [a.main(), b.main()];
    go_on(&mut a, &mut b, places, 1000 * MS);
    assert_eq!(asked(&mut a), [0; 0]);
}

#[test]
fn a_node_that_gains_an_address_asks_for_a_better_path() {
    let (mut a, mut b) = met();
    let own = |ip: [u8; 4]| Interface { ip: ip.into(), prefix_len: 24 };
    let list = vec![own([20, 0, 0, 1]), own([192, 168, 42, 2])];
    a.input(Input::Interfaces { list, port_v4: Some(4000), port_v6: None });

    let places = [a.main(), b.main()];
    go_on(&mut a, &mut b, places, 1_100 * MS);
    assert_eq!(asked(&mut a).len(), 1);
}

#[test]
fn a_ticket_that_the_peer_may_have_missed_is_requested_again() {
    for has_ticket in [true, false] {
        let (mut a, b) = met();
        if has_ticket {
            a.introduce(a.introduction(2, 2, &["20.0.0.2:4000"]));
        }
        a.take();

        a.tell(ServerMessage::PeerLeft { id: b.id(), silent: true });

        assert_eq!(asked(&mut a).len(), usize::from(has_ticket));
    }
}
