//! Connect requests, and the candidates and tickets of the introductions that result from them.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_broker::{ClusterConfig, ConnId, Event, Limits, Output};
use meetpoint_proto::explain::RelayLimit;
use meetpoint_proto::wire::{CandidateKind, ClientMessage, ServerMessage, TicketOutcome};
use meetpoint_proto::{Certificate, Code, EffectiveNetwork, Mapping, NatBehavior, NodeId, PublicKey};

use crate::rig::{Rig, addr, cluster_key, config, connect, key};

pub(crate) fn two_behind_nats() -> (Rig, ConnId, ConnId) {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let a = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let b = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    rig.observe(a, "20.0.0.11:7000");
    rig.observe(b, "20.0.0.12:7000");
    (rig, a, b)
}

#[test]
fn an_introduction_offers_only_what_was_observed() {
    let (mut rig, a, b) = two_behind_nats();
    // A lies: a victim's address, and its own LAN address.
    let host = vec![addr("20.66.66.66:53"), addr("10.0.1.2:7000"), addr("224.0.0.1:1"), addr("10.0.1.2:0")];
    rig.say(a, ClientMessage::Candidates { host, relay: vec![], mapped: vec![] });
    rig.say(a, connect("node-2", false));
    let (for_a, for_b) = (rig.introductions(a)[0], rig.introductions(b)[0]);
    assert_eq!(for_a.ticket, for_b.ticket);
    assert_eq!(for_a.requests, [1]);
    assert!(for_b.requests.is_empty());
    assert_eq!(for_b.candidates.iter().map(|c| c.addr).collect::<Vec<_>>(), [addr("20.0.0.11:7000")]);
    assert!(for_a.candidates.iter().all(|c| c.kind == CandidateKind::Srflx));
    assert_eq!((for_a.send_key, for_a.recv_key), (for_b.recv_key, for_b.send_key));
    assert_ne!(for_a.send_key, for_a.recv_key);
    assert!(for_a.active && for_b.active);
    let cluster = PublicKey::from(&cluster_key());
    let peer = Certificate::verify(&for_a.certificate, &cluster, 1_800_000_000).unwrap();
    assert_eq!(peer.node, NodeId::from(&key(2)));
}

/// The relayed candidates that a node was told, introduction by introduction.
fn relayed(rig: &Rig, to: ConnId) -> Vec<Vec<SocketAddr>> {
    let told = rig.sent(to).filter_map(|message| match message {
        ServerMessage::Candidates { candidates, .. } => Some(candidates),
        _ => None,
    });
    let addrs = told.map(|candidates| {
        assert!(candidates.iter().all(|candidate| candidate.kind == CandidateKind::Relay));
        candidates.iter().map(|candidate| candidate.addr).collect()
    });
    addrs.collect()
}

/// A relayed address is one of this server's, and is shown to peers that the node is just meeting.
#[test]
fn only_the_servers_own_relay_is_shown() {
    let (mut rig, a, b) = two_behind_nats();
    let c = rig.join(3, "20.0.0.13:5000", "10.0.3.2");
    rig.observe(c, "20.0.0.13:7000");
    let tell = |rig: &mut Rig, relay: &[&str]| {
        let relay = relay.iter().map(|text| addr(text)).collect();
        rig.say(a, ClientMessage::Candidates { host: vec![], relay, mapped: vec![] });
    };
    tell(&mut rig, &["20.66.66.66:53", "20.0.0.1:0"]);
    rig.say(a, connect("node-2", false));
    assert!(relayed(&rig, b).is_empty());
    tell(&mut rig, &["20.66.66.66:53", "20.0.0.1:50000", "[::ffff:20.0.0.1]:50001"]);
    let expect = [vec![addr("20.0.0.1:50000"), addr("20.0.0.1:50001")]];
    assert_eq!(relayed(&rig, b), expect);
    tell(&mut rig, &["20.0.0.1:50000", "20.0.0.1:50001"]);
    assert_eq!(relayed(&rig, b).len(), 1, "it is no news");
    assert!(relayed(&rig, c).is_empty(), "whoever does not meet it is told nothing");
    rig.say(c, connect("node-1", false));
    assert_eq!(relayed(&rig, c), expect);
    assert!(relayed(&rig, a).is_empty());
}

/// A node that UDP does not reach has no mapping, and is met where it is relayed.
#[test]
fn a_relayed_address_is_enough_to_be_met() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let a = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let b = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    rig.observe(a, "20.0.0.11:7000");
    rig.say(a, connect("node-2", false));
    assert!(rig.introductions(a).is_empty());
    rig.say(
        b,
        ClientMessage::Candidates { host: vec![], relay: vec![addr("20.0.0.1:50000")], mapped: vec![] },
    );
    assert_eq!((rig.introductions(a).len(), rig.introductions(b).len()), (1, 1));
    assert_eq!(relayed(&rig, a), [vec![addr("20.0.0.1:50000")]]);
}

fn is_wanted(rig: &Rig, conn: ConnId) -> usize {
    rig.sent(conn).filter(|message| matches!(message, ServerMessage::Wanted)).count()
}

/// A node that is asked for and has no candidate yet is told so, at a limited rate. A node with candidates is not told, nor is the
/// one that asks.
#[test]
fn node_without_candidates_is_told_that_it_is_wanted() {
    let config = ClusterConfig { admit_relayed: true, ..config(EffectiveNetwork::Public) };
    let mut rig = Rig::with(Limits::default(), config);
    let a = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let b = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    rig.say(a, connect("node-2", false));
    assert_eq!((is_wanted(&rig, a), is_wanted(&rig, b)), (0, 1));
    rig.observe(a, "20.0.0.11:7000");
    assert_eq!(is_wanted(&rig, b), 1, "it knows");
    rig.pass(Duration::from_secs(5));
    rig.say(a, connect("node-2", false));
    assert_eq!(is_wanted(&rig, b), 2);
    rig.pong(b);
    rig.pass(Duration::from_secs(5));
    rig.observe(b, "20.0.0.12:7000");
    rig.say(a, connect("node-2", false));
    assert_eq!((is_wanted(&rig, a), is_wanted(&rig, b)), (0, 2));
    assert_eq!(rig.introductions(b).len(), 1);

    // In a PRIVATE cluster there is no relay to be met at.
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let a = rig.join(1, "10.0.1.2:5000", "10.0.1.2");
    let b = rig.join(2, "10.0.1.3:5001", "10.0.1.3");
    rig.say(a, connect("node-2", false));
    assert_eq!(is_wanted(&rig, b), 0);
}

/// A new allocation is shown to peers before the node has reported it, for as long as the report may take. The report then causes
/// no second message.
#[test]
fn new_allocation_is_shown_to_peers_at_once() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let a = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let b = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    rig.observe(a, "20.0.0.11:7000");
    rig.say(a, connect("node-2", false));
    let say = |rig: &mut Rig, conn: ConnId, relay: &[&str]| {
        let relay = relay.iter().map(|text| addr(text)).collect();
        rig.say(conn, ClientMessage::Candidates { host: vec![], relay, mapped: vec![] });
    };
    rig.lend(b, "20.66.66.66:50000");
    assert!(rig.introductions(a).is_empty(), "that is not this server's");
    rig.lend(b, "20.0.0.1:50000");
    assert_eq!(rig.introductions(a).len(), 1);
    // An earlier report withdraws nothing; a later report is known already; an allocation that is never reported is forgotten.
    say(&mut rig, b, &[]);
    say(&mut rig, b, &["20.0.0.1:50000"]);
    rig.lend(b, "20.0.0.1:50001");
    let first = vec![addr("20.0.0.1:50000")];
    let both = vec![addr("20.0.0.1:50000"), addr("20.0.0.1:50001")];
    assert_eq!(relayed(&rig, a), [first.clone(), both.clone()]);
    rig.pass(Duration::from_secs(4));
    rig.say(a, connect("node-2", false));
    assert_eq!(relayed(&rig, a), [first.clone(), both, first]);
}

#[test]
fn hosts_are_offered_behind_one_public_address_and_in_private_clusters() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let a = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let b = rig.join(2, "20.0.0.11:5001", "10.0.1.3");
    rig.say(
        a,
        ClientMessage::Candidates { host: vec![addr("10.0.1.2:7000")], relay: vec![], mapped: vec![] },
    );
    rig.observe(a, "20.0.0.11:7000");
    rig.observe(b, "20.0.0.11:7001");
    rig.say(b, connect("node-1", false));
    let addrs: Vec<_> = rig.introductions(b)[0].candidates.iter().map(|c| c.addr).collect();
    assert_eq!(addrs, [addr("20.0.0.11:7000"), addr("10.0.1.2:7000")]);

    let mut rig = Rig::new(EffectiveNetwork::Private);
    let a = rig.join(1, "10.0.1.2:5000", "10.0.1.2");
    let b = rig.join(2, "10.0.1.3:5001", "10.0.1.3");
    rig.say(b, connect("node-1", false));
    assert!(rig.introductions(b).is_empty());
    rig.say(
        a,
        ClientMessage::Candidates {
            host: vec![addr("10.0.1.2:7000"), addr("20.1.1.1:1")],
            relay: vec![],
            mapped: vec![],
        },
    );
    rig.say(
        b,
        ClientMessage::Candidates { host: vec![addr("10.0.1.3:7000")], relay: vec![], mapped: vec![] },
    );
    let addrs: Vec<_> = rig.introductions(b)[0].candidates.iter().map(|c| c.addr).collect();
    assert_eq!(addrs, [addr("10.0.1.2:7000")]);
}

#[test]
fn private_addresses_at_other_public_ones_are_shown_only_where_a_route_may_lead() {
    let named = [addr("10.128.0.0:0").ip()..=addr("10.255.255.255:0").ip()];
    for (networks, hosts, is_shown) in [
        (&[][..], ["10.0.1.2:7", "10.0.200.3:7"], true),
        (&[], ["10.0.1.2:7", "10.1.1.3:7"], false),
        (&[], ["172.17.0.1:7", "172.17.0.1:8"], false),
        (&[], ["[fd00:1:2:3::1]:7", "[fd00:1:2:4::1]:7"], true),
        (&named, ["10.128.0.2:7", "10.132.0.3:7"], true),
        (&named, ["10.128.0.2:7", "192.168.1.3:7"], false),
        (&named, ["10.0.1.2:7", "10.0.1.3:7"], false),
    ] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        rig.broker = rig.broker.with_private_networks(networks.to_vec());
        let conns = [0, 1].map(|at: u8| {
            let source = format!("20.0.0.1{at}:5000");
            let conn = rig.join(at + 1, &source, "10.0.1.2");
            let host = vec![addr(hosts[usize::from(at)])];
            rig.say(conn, ClientMessage::Candidates { host, relay: vec![], mapped: vec![] });
            rig.observe(conn, &source);
            conn
        });
        rig.say(conns[1], connect("node-1", false));
        let counts = conns.map(|conn| rig.introductions(conn)[0].candidates.len());
        assert_eq!(counts, [1 + usize::from(is_shown); 2], "{hosts:?}");
    }
}

#[test]
fn requests_wait_or_fail_with_a_reason() {
    let (mut rig, a, _) = two_behind_nats();
    rig.say(a, connect("nobody", false));
    assert_eq!(rig.connect_failure(a), Some(Code::PeerOffline));
    let (mut rig, a, _) = two_behind_nats();
    rig.say(a, connect("node-1", false));
    assert_eq!(rig.connect_failure(a), Some(Code::SelfConnect));

    // Waits for the peer to join and to be observed.
    let (mut rig, a, _) = two_behind_nats();
    rig.say(a, connect("node-3", true));
    rig.pass(Duration::from_secs(30));
    let c = rig.join(3, "20.0.0.13:5000", "10.0.3.2");
    assert!(rig.introductions(a).is_empty());
    rig.observe(c, "20.0.0.13:7000");
    assert_eq!(rig.introductions(a).len(), 1);
    assert_eq!(rig.introductions(c).len(), 1);

    // The peer is there but never observed.
    let (mut rig, a, _) = two_behind_nats();
    let c = rig.join(3, "20.0.0.13:5000", "10.0.3.2");
    rig.say(a, connect("node-3", false));
    rig.pong(c);
    rig.pass(Limits::default().candidate_timeout);
    let refusal = rig.connect_refusal(a).unwrap();
    assert_eq!(refusal.code, Code::NoCandidates);
    assert!(refusal.hint.contains("not observed an address for node-3"), "{refusal:?}");

    // Cancelled: nothing comes any more.
    let (mut rig, a, _) = two_behind_nats();
    rig.say(a, connect("node-3", true));
    rig.say(a, ClientMessage::CancelConnect { request: 1 });
    let c = rig.join(3, "20.0.0.13:5000", "10.0.3.2");
    rig.observe(c, "20.0.0.13:7000");
    assert!(rig.introductions(c).is_empty());
}

/// The relay lets two nodes meet by the presences in an introduction, and parts them when a presence ends.
#[test]
fn introductions_and_ends_name_the_sessions() {
    let (mut rig, a, b) = two_behind_nats();
    let of = |rig: &Rig, conn| rig.presences.iter().find(|(c, _)| *c == conn).unwrap().1;
    let expected = [of(&rig, a), of(&rig, b)];
    rig.say(a, connect("node-2", false));
    rig.exit(b);
    let said: Vec<_> = rig
        .log
        .iter()
        .filter_map(|output| match output {
            Output::Event(Event::Introduced { presences, .. }) => Some(presences.to_vec()),
            Output::Event(Event::Left { presence, .. }) => Some(vec![*presence]),
            _ => None,
        })
        .collect();
    assert_eq!(said, [expected.to_vec(), vec![expected[1]]]);
}

#[test]
fn tickets_and_requests_are_capped() {
    let (mut rig, a, b) = two_behind_nats();
    for request in 0..100 {
        rig.say(a, ClientMessage::Connect { request, peer: "node-2".into(), wait: false, traceparent: None });
    }
    for _ in 0..20 {
        rig.pass(Duration::from_millis(100));
        rig.pong(a);
        rig.pong(b);
    }
    assert_eq!(rig.introductions(b).len(), Limits::default().tickets_per_pair);
    assert_eq!(rig.connect_failure(a), Some(Code::TooManyIntroductions));
    rig.pass(Limits::default().ticket_lifetime);
    rig.pass(Limits::default().late_report_timeout);
    let ended = rig.log.iter().filter(|o| matches!(o, Output::Event(Event::TicketEnded { .. }))).count();
    assert_eq!(ended, Limits::default().tickets_per_pair);

    let (mut rig, a, _) = two_behind_nats();
    for request in (0..).take(Limits::default().requests_per_presence + 1) {
        rig.say(a, ClientMessage::Connect { request, peer: "nobody".into(), wait: true, traceparent: None });
    }
    assert_eq!(rig.connect_failure(a), Some(Code::TooManyIntroductions));
}

#[test]
fn only_the_two_sides_end_a_ticket() {
    let (mut rig, a, b) = two_behind_nats();
    let stranger = rig.join(3, "20.0.0.13:5000", "10.0.3.2");
    rig.say(a, connect("node-2", false));
    let ticket = rig.introductions(a)[0].ticket;
    let direct = || ClientMessage::TicketResult {
        ticket,
        outcome: TicketOutcome::Direct { elapsed_ms: 7 },
        rtt_us: None,
    };
    let ended = |rig: &Rig| rig.log.iter().any(|o| matches!(o, Output::Event(Event::TicketEnded { .. })));
    rig.say(stranger, direct());
    assert!(!ended(&rig));
    rig.say(b, direct());
    assert!(ended(&rig));
}

#[test]
fn towards_a_proven_node_only_the_other_side_sends() {
    let (mut rig, a, b) = two_behind_nats();
    let (_, nonce) = rig.dial_back().unwrap();
    rig.say(b, ClientMessage::DialBackSeen { nonce });
    rig.say(a, connect("node-2", false));
    assert!(rig.introductions(a)[0].active);
    assert!(!rig.introductions(b)[0].active);
}

/// Checks from a new port for each destination would make the peer's NAT answer from a new one too.
#[test]
fn a_proven_node_that_asks_sends_only_from_a_fixed_port() {
    for (mapping, sends) in
        [(Some(Mapping::None), true), (Some(Mapping::AddressDependent), false), (None, false)]
    {
        let (mut rig, a, b) = two_behind_nats();
        let (_, nonce) = rig.dial_back().unwrap();
        rig.say(b, ClientMessage::DialBackSeen { nonce });
        rig.say(b, ClientMessage::Behavior { behavior: NatBehavior { mapping, ..NatBehavior::default() } });
        rig.say(b, connect("node-1", false));
        assert_eq!([a, b].map(|conn| rig.introductions(conn)[0].active), [true, sends], "{mapping:?}");
    }
}

#[test]
fn candidates_of_a_node_on_a_slow_line_are_awaited_longer() {
    let (mut rig, a, _) = two_behind_nats();
    let slow = rig.join(3, "20.0.0.13:5000", "10.0.3.2");
    rig.pass(Duration::from_secs(2));
    rig.say(slow, ClientMessage::Pong { seq: 1 });
    rig.say(a, connect("node-3", false));
    rig.pass(Limits::default().candidate_timeout);
    rig.observe(slow, "20.0.0.13:7000");
    assert_eq!(rig.introductions(a).len(), 1);
}

#[test]
fn side_with_the_shorter_round_trip_waits() {
    let (mut rig, a, b) = two_behind_nats();
    rig.pass(Duration::from_millis(20));
    rig.say(a, ClientMessage::Pong { seq: 1 });
    rig.pass(Duration::from_millis(80));
    rig.say(b, ClientMessage::Pong { seq: 1 });
    rig.say(a, connect("node-2", false));
    assert_eq!(rig.introductions(a)[0].start_in_ms, 40);
    assert_eq!(rig.introductions(b)[0].start_in_ms, 0);
}

#[test]
fn a_declined_introduction_fails_the_request() {
    let (mut rig, a, b) = two_behind_nats();
    rig.say(a, connect("node-2", false));
    let ticket = rig.introductions(b)[0].ticket;

    rig.say(b, ClientMessage::Decline { ticket, code: Code::AccessDenied });
    assert_eq!(rig.connect_failure(a), None, "a node cannot choose an arbitrary error");

    rig.say(b, ClientMessage::Decline { ticket, code: Code::MaxPeers });
    assert_eq!(rig.connect_failure(a), Some(Code::MaxPeers));
}

#[test]
fn a_rate_limit_report_only_reaches_a_peer_that_was_introduced() {
    let (mut rig, a, b) = two_behind_nats();
    let report = ClientMessage::RateLimited { peer: NodeId::from(&key(2)), limit: RelayLimit::Allocation };
    let is_report = |message: &ServerMessage| matches!(message, ServerMessage::RateLimited { .. });

    rig.say(a, report.clone());
    assert!(!rig.sent(b).any(is_report));

    rig.say(a, connect("node-2", false));
    rig.say(a, report);
    assert!(rig.sent(b).any(is_report));
}
