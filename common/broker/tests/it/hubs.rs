//! A node with many peers, and peers that come and go.

use std::ops::Range;
use std::time::Duration;

use meetpoint_broker::{ConnId, Event, Limit, Limits, Output};
use meetpoint_proto::access::Attributes;
use meetpoint_proto::wire::{ClientMessage, Hello, ServerMessage, TAKES_MANY_TICKETS, TicketOutcome};
use meetpoint_proto::{Code, EffectiveNetwork};

use crate::rig::users::{cluster, id, owner, rule, rules};
use crate::rig::{Rig, addr, config, connect, hello, key, token};

const SECOND: Duration = Duration::from_secs(1);
const PEERS: u16 = 300;

fn rig_with(limits: Limits, has_rules: bool) -> Rig {
    let limits = Limits { announced_peers: 0, idle_timeout: SECOND * 100_000, ..limits };
    let mut rig = Rig::with(limits, config(EffectiveNetwork::Private));
    if has_rules {
        rig.feed(rules(vec![rule("*", "*", "connect")]));
    }

    // Skip the time in which the nodes of an earlier broker are expected back.
    rig.pass(SECOND * 600);
    rig
}

fn join(rig: &mut Rig, n: u16) -> ConnId {
    rig.attested(n, Attributes::default(), None)
}

fn dial(rig: &mut Rig, conn: ConnId, n: u16) {
    let peer = format!("node-{n}");
    rig.say(conn, ClientMessage::Connect { request: n.into(), peer, wait: true, traceparent: None });
}

/// Reports a direct path for each introduction until no more arrive, and returns their number.
fn succeed(rig: &mut Rig, hub: ConnId) -> usize {
    let mut count = 0;
    while let Some(ticket) = rig.introductions(hub).get(count).map(|introduction| introduction.ticket) {
        let outcome = TicketOutcome::Direct { elapsed_ms: 1 };
        rig.say(hub, ClientMessage::TicketResult { ticket, outcome, rtt_us: None });
        count += 1;
    }
    count
}

/// Responds to the latest ping after each of `count` intervals. Returns the new introductions.
fn respond(rig: &mut Rig, hub: ConnId, interval: Duration, count: usize) -> usize {
    let before = rig.introductions(hub).len();
    for _ in 0..count {
        rig.pass(interval);
        rig.pong(hub);
    }
    rig.introductions(hub).len() - before
}

fn has_reached(rig: &Rig, expected: Limit) -> bool {
    rig.log.iter().any(
        |output| matches!(output, Output::Event(Event::LimitReached { limit, .. }) if *limit == expected),
    )
}

#[test]
fn all_peers_of_a_hub_are_introduced_in_turn_and_notified_of_its_exit() {
    for has_rules in [false, true] {
        let mut rig = rig_with(Limits::default(), has_rules);
        let peers: Vec<ConnId> = (1..=PEERS).map(|n| join(&mut rig, n)).collect();

        for is_hub_dialing in [false, true] {
            rig.log.clear();
            if !is_hub_dialing {
                peers.iter().for_each(|peer| dial(&mut rig, *peer, 0));
            }
            let hub = join(&mut rig, 0);
            if is_hub_dialing {
                (1..=PEERS).for_each(|n| dial(&mut rig, hub, n));
            }
            rig.pass(SECOND / 10);

            assert_eq!(rig.introductions(hub).len(), 32);
            assert!(has_reached(&rig, Limit::IntroductionPace));
            assert_eq!(succeed(&mut rig, hub), peers.len());
            assert_eq!(rig.broker.paths(rig.now, &cluster(), None, usize::MAX).len(), peers.len());

            rig.log.clear();
            rig.exit(hub);
            for peer in &peers {
                assert!(rig.sent(*peer).any(|message| matches!(message, ServerMessage::PeerLeft { .. })));
            }
        }
    }
}

#[test]
fn queue_advances_without_reports_and_survives_a_restart_of_the_hub() {
    let mut rig = rig_with(Limits { starting_tickets: 1, ..Limits::default() }, false);
    let hub = join(&mut rig, 0);
    let peers = [1, 2, 3, 4, 5].map(|n| join(&mut rig, n));
    for peer in peers {
        dial(&mut rig, peer, 0);
    }
    let introduced = |rig: &Rig| peers.map(|peer| rig.introductions(peer).len());

    rig.say(peers[1], ClientMessage::CancelConnect { request: 0 });
    rig.exit(peers[2]);
    rig.pass(SECOND);
    assert_eq!(introduced(&rig), [1, 0, 0, 1, 0]);

    rig.exit(hub);
    join(&mut rig, 0);
    assert_eq!(introduced(&rig), [1, 0, 0, 1, 1]);
}

#[test]
fn pace_follows_the_lag_of_the_hub() {
    let mut rig = rig_with(Limits::default(), false);
    let hub = join(&mut rig, 0);
    let peers: Vec<ConnId> = (1..=PEERS).map(|n| join(&mut rig, n)).collect();
    peers.iter().for_each(|peer| dial(&mut rig, *peer, 0));

    rig.pass(SECOND * 9);
    assert_eq!(rig.introductions(hub).len(), 32);
    assert_eq!(rig.connect_failure(peers[0]), Some(Code::TooManyIntroductions));

    assert_eq!([(); 4].map(|()| respond(&mut rig, hub, SECOND * 2, 1)), [16, 8, 4, 4]);

    respond(&mut rig, hub, SECOND / 10, 200);
    assert_eq!(rig.introductions(hub).len(), peers.len());
    assert_eq!(rig.connect_failure(peers[peers.len() - 1]), None);
}

#[test]
fn older_hub_gets_no_more_tickets_than_it_accepts() {
    let mut rig = rig_with(Limits::default(), false);
    let older = Hello { revision: TAKES_MANY_TICKETS - 1, ..hello(0, "10.0.0.1") };
    let hub = rig.handshake("10.0.0.1:5000", &older, &key(0), &token());
    let host = vec![addr("10.0.0.1:4000")];
    rig.say(hub, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
    for n in 1..=PEERS {
        let peer = join(&mut rig, n);
        dial(&mut rig, peer, 0);
    }

    respond(&mut rig, hub, SECOND / 10, 90);
    assert_eq!(rig.introductions(hub).len(), 256);
    respond(&mut rig, hub, SECOND / 10, 30);
    assert_eq!(rig.introductions(hub).len(), usize::from(PEERS));
}

#[test]
fn shared_budgets_are_reported_and_returned() {
    let mut rig = rig_with(Limits { requests: 100, path_reports: 0, ..Limits::default() }, false);
    for _ in 0..2 {
        let hub = join(&mut rig, 0);
        (1..=100).for_each(|n| dial(&mut rig, hub, n));
        assert_eq!(rig.connect_failure(hub), None);

        dial(&mut rig, hub, 101);
        let detail = rig.connect_refusal(hub).and_then(|refusal| refusal.detail.as_ref());
        assert!(detail.is_some_and(|detail| detail.contains("connect_requests")));
        assert!(has_reached(&rig, Limit::ConnectRequests));
        rig.exit(hub);
    }

    let hub = join(&mut rig, 0);
    for n in 1..=PEERS {
        join(&mut rig, n);
        dial(&mut rig, hub, n);
        if n % 100 == 0 {
            assert_eq!(succeed(&mut rig, hub), usize::from(n));
        }
    }
    assert!(has_reached(&rig, Limit::PathReports));
}

/// Lets nodes visit the hub, and returns the size of the broker's state afterward. The debug output
/// has a line for each value in every table, including tables that are added in the future.
fn size_after_visits(rig: &mut Rig, hub: ConnId, visitors: Range<u16>, attributes: &Attributes) -> usize {
    for n in visitors {
        rig.log.clear();
        let visitor = rig.attested(n, attributes.clone(), None);
        rig.say(visitor, connect("node-0", false));
        assert_eq!(succeed(rig, hub), 1);

        let relays = vec![[20, 0, 0, 1].into()];
        rig.say(hub, ClientMessage::Relayed { peer: id(n), relays, failed: Vec::new() });
        rig.say(visitor, connect("nobody", true));
        rig.say(visitor, connect("nobody-else", true));
        if n % 2 == 0 {
            rig.say(visitor, ClientMessage::Leave);
        } else {
            rig.exit(visitor);
        }
    }

    // This is long enough for the next introduction to prune the history of pairs.
    rig.pass(SECOND * 3_600);
    format!("{:#?}", rig.broker).lines().count()
}

#[test]
fn tables_return_to_their_size_after_churn() {
    for (has_rules, attributes) in
        [(false, Attributes::default()), (false, owner("ann")), (true, owner("ann"))]
    {
        let mut rig = rig_with(Limits { departed_nodes: 8, ..Limits::default() }, has_rules);
        let hub = join(&mut rig, 0);

        // The hub's reports are pruned after every 256 visitors.
        let before = size_after_visits(&mut rig, hub, 1..17, &attributes);
        size_after_visits(&mut rig, hub, 17..257, &attributes);
        let after = size_after_visits(&mut rig, hub, 257..273, &attributes);
        assert_eq!(after, before, "rules: {has_rules}, {attributes:?}");
    }
}
