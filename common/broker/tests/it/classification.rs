//! Members are judged again where they are, and nobody gains by a lie.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::{ClusterConfig, ConnId, Input, Limits, Output, RelayAccess, Site};
use meetpoint_proto::id::DialBackNonce;
use meetpoint_proto::wire::{ClientMessage, Hello, ServerMessage, StunServer, TicketOutcome};
use meetpoint_proto::{
    ClusterNetwork, Code, EffectiveNetwork, Evidence, Filtering, Mapping, NatBehavior, NetworkClass,
    NetworkType, NodeId,
};

use crate::rig::{Rig, addr, config, hello, key, token};

const S: Duration = Duration::from_secs(1);

fn id(n: u8) -> NodeId {
    NodeId::from(&key(n))
}

fn become_(rig: &mut Rig, effective: EffectiveNetwork) {
    rig.feed(Input::Cluster(config(effective)));
}

fn of_kind(kind: ClusterNetwork, effective: EffectiveNetwork) -> ClusterConfig {
    ClusterConfig { kind, ..config(effective) }
}

fn join_as(rig: &mut Rig, n: u8, source: &str, local: &str, change: impl FnOnce(&mut Hello)) -> ConnId {
    let mut hello = hello(n, local);
    change(&mut hello);
    rig.handshake(source, &hello, &key(n), &token())
}

fn connect(peer: &str) -> ClientMessage {
    ClientMessage::Connect { request: 1, peer: peer.into(), wait: false, traceparent: None }
}

fn prove(rig: &mut Rig, conn: ConnId) {
    let (_, nonce) = rig.dial_back().unwrap();
    rig.say(conn, ClientMessage::DialBackSeen { nonce });
}

#[test]
fn members_are_checked_without_rejoining_when_the_cluster_becomes_public() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = rig.join(1, "10.0.1.2:5000", "10.0.1.2");
    become_(&mut rig, EffectiveNetwork::Private);
    assert!(rig.clusters(conn).is_empty(), "nothing has changed");
    become_(&mut rig, EffectiveNetwork::Public);
    assert_eq!(rig.clusters(conn), [(EffectiveNetwork::Public, true)]);
    assert_eq!(rig.refusal(conn), None);
    rig.observe(conn, "20.0.0.11:7000");
    rig.live(2 * S);
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)));
    assert_eq!(rig.rows(id(1)), ["private/private", "stun/answered"]);
    rig.live(120 * S);
    assert_eq!(rig.refusal(conn), None, "it fits, so its probation is over");
}

#[test]
fn failing_member_has_a_minute_to_pass() {
    type Case = (&'static str, &'static str, EffectiveNetwork, Code, &'static str);
    let cases: [Case; 3] = [
        (
            "127.0.0.1:5000",
            "127.0.0.1",
            EffectiveNetwork::Public,
            Code::LoopbackInPublicCluster,
            "dynamic/loopback",
        ),
        ("10.0.1.2:5000", "10.0.1.2", EffectiveNetwork::Public, Code::Unreachable, "stun/no-answer"),
        (
            "20.0.0.11:5000",
            "10.0.1.2",
            EffectiveNetwork::Private,
            Code::PublicNodeInPrivateCluster,
            "private/public-source",
        ),
    ];
    for (source, local, becomes, code, row) in cases {
        let starts = match becomes {
            EffectiveNetwork::Public => EffectiveNetwork::Private,
            EffectiveNetwork::Private => EffectiveNetwork::Public,
        };
        let mut rig = Rig::new(starts);
        let conn = rig.join(1, source, local);
        if starts == EffectiveNetwork::Public {
            rig.observe(conn, "20.0.0.11:7000");
        }
        rig.live(3 * S);
        become_(&mut rig, becomes);
        rig.live(59 * S);
        assert_eq!(rig.refusal(conn), None, "{row}");
        assert_eq!(rig.rows(id(1)).last(), Some(&row));
        rig.live(2 * S);
        assert_eq!(rig.refusal(conn), Some(code));
        assert!(rig.closed(conn));

        // As above, but the cluster changes back in time.
        let mut rig = Rig::new(starts);
        let conn = rig.join(1, source, local);
        rig.live(S / 2);
        become_(&mut rig, becomes);
        rig.live(50 * S);
        become_(&mut rig, starts);
        if starts == EffectiveNetwork::Public {
            rig.observe(conn, "20.0.0.11:7000");
        }
        rig.live(100 * S);
        assert_eq!(rig.refusal(conn), None, "{row}");
    }
}

#[test]
fn without_a_credential_the_node_joins_anew() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = rig.join(1, "10.0.1.2:5000", "10.0.1.2");
    rig.mints = false;
    become_(&mut rig, EffectiveNetwork::Public);
    assert!(rig.clusters(conn).is_empty());
    rig.feed(Input::Credential { conn, credential: None });
    assert_eq!(rig.refusal(conn), Some(Code::ClusterChanged));
}

#[test]
fn a_credential_that_comes_too_late_is_not_handed_out() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let conn = rig.join(1, "10.0.1.2:5000", "10.0.1.2");
    rig.mints = false;
    become_(&mut rig, EffectiveNetwork::Public);
    become_(&mut rig, EffectiveNetwork::Private);
    rig.feed(Input::Credential { conn, credential: None });
    assert_eq!(rig.clusters(conn), [(EffectiveNetwork::Private, false)]);
    assert_eq!(rig.refusal(conn), None);
    // An old credential does not get an address observed either.
    rig.observe(conn, "20.0.0.11:7000");
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)));
    assert!(rig.dial_back().is_none());
}

#[test]
fn a_public_cluster_wants_proof_within_a_minute() {
    let public = of_kind(ClusterNetwork::Public, EffectiveNetwork::Public);
    let mut rig = Rig::with(Limits::default(), public.clone());
    let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
    let undefined = Some((NetworkClass::PublicUndefined, Evidence::Observed));
    assert_eq!(rig.class(conn), undefined);
    rig.observe(conn, "20.0.0.11:7000");
    rig.live(58 * S);
    assert_eq!((rig.class(conn), rig.refusal(conn)), (undefined, None));
    let tries = rig.log.iter().filter(|output| matches!(output, Output::DialBack { .. })).count();
    assert!((4..=6).contains(&tries), "{tries} dial-backs");
    rig.live(3 * S);
    assert_eq!(rig.refusal(conn), Some(Code::Unreachable));

    let mut rig = Rig::with(Limits::default(), public);
    let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
    rig.live(40 * S);
    assert_eq!(rig.refusal(conn), None, "not even a Binding yet, but there is time");
    rig.observe(conn, "20.0.0.11:7000");
    prove(&mut rig, conn);
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicReachable, Evidence::Proven)));
    rig.live(100 * S);
    assert_eq!(rig.refusal(conn), None);
    // The node moves to a port that nobody has proven: the probation begins again.
    rig.observe(conn, "20.0.0.11:7001");
    assert_eq!(rig.class(conn), undefined);
    rig.live(61 * S);
    assert_eq!(rig.refusal(conn), Some(Code::Unreachable));
}

#[test]
fn a_late_confirmation_repeats_the_test() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
    rig.observe(conn, "20.0.0.11:7000");
    rig.live(2 * S);
    prove(&mut rig, conn);
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicUndefined, Evidence::Observed)));

    rig.live(8 * S);
    prove(&mut rig, conn);
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicReachable, Evidence::Proven)));
}

#[test]
fn replicated_servers_test_a_node_in_any_order_of_events() {
    type Step<'a> = &'a dyn Fn(&mut Rig, ConnId);

    let stun = |ip: [u8; 4]| StunServer { primary: (ip, 3478).into(), alternate: None, alternate_port: None };
    let steps: [Step<'_>; 3] = [
        &|rig, conn| rig.observe(conn, "20.0.0.11:7000"),
        &|rig, conn| {
            let host = vec![addr("20.0.0.11:7000")];
            rig.say(conn, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
        },
        &|rig, _| {
            let relay = RelayAccess { ips: Vec::new(), tcp: None, tls: None };
            rig.feed(Input::Servers(vec![Arc::new(Site { stun: vec![stun([20, 0, 0, 2])], relay })]));
        },
    ];

    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let cluster = ClusterConfig { stun: vec![stun([20, 0, 0, 1])], ..config(EffectiveNetwork::Public) };
        let mut rig = Rig::with(Limits::default(), cluster);
        let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
        for step in order {
            steps[step](&mut rig, conn);
        }

        rig.live(Limits::default().dial_back_interval);
        assert!(rig.log.iter().any(|output| matches!(output, Output::DialBackByServer { .. })), "{order:?}");
    }
}

#[test]
fn a_proof_is_good_for_its_mapping_alone() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.observe(conn, "20.0.0.11:7000");
    let (_, stale) = rig.dial_back().unwrap();
    rig.observe(conn, "20.0.0.11:7001");
    rig.say(conn, ClientMessage::DialBackSeen { nonce: stale });
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)), "it is elsewhere by now");
    rig.live(11 * S);
    let (to, nonce) = rig.dial_back().unwrap();
    assert_eq!(to, addr("20.0.0.11:7001"));
    rig.say(conn, ClientMessage::DialBackSeen { nonce });
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicReachable, Evidence::Proven)));
    // Another family beside it takes nothing away; another mapping of its own does.
    rig.live(11 * S);
    rig.observe(conn, "[2606:4700::9]:7000");
    rig.live(15 * S);
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicReachable, Evidence::Proven)));
    rig.observe(conn, "20.0.0.12:7001");
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)));
}

#[test]
fn a_node_that_moves_is_judged_where_it_is() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    // The node's own address is public; then packets come from elsewhere: there is a NAT by now.
    let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
    rig.observe(conn, "20.0.0.11:7000");
    rig.live(2 * S);
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicUndefined, Evidence::Observed)));
    rig.observe(conn, "20.0.0.77:7000");
    rig.live(12 * S);
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)));
    // A named address counts only while the server sees it.
    let named = |hello: &mut Hello| {
        hello.node_addr = Some(addr("20.0.0.12:7000"));
        hello.declared = Some(NetworkType::Public);
    };
    let conn = join_as(&mut rig, 2, "20.0.0.12:5000", "10.0.1.2", named);
    assert_eq!(rig.class(conn), Some((NetworkClass::PublicReachable, Evidence::Declared)));
    rig.observe(conn, "20.0.0.12:7000");
    rig.observe(conn, "20.0.0.78:7000");
    assert_eq!(rig.rows(id(2)).last(), Some(&"address/named-elsewhere"));
    rig.live(30 * S);
    // Moving on prolongs nothing.
    rig.observe(conn, "20.0.0.79:7000");
    rig.live(29 * S);
    assert_eq!(rig.refusal(conn), None);
    rig.live(2 * S);
    assert_eq!(rig.refusal(conn), Some(Code::NodeAddrMismatch));
}

#[test]
fn relayed_nodes_are_kept_where_the_operator_says_so() {
    let relaying = |admit_relayed| ClusterConfig { admit_relayed, ..config(EffectiveNetwork::Public) };
    let mut rig = Rig::with(Limits::default(), relaying(true));
    let conn = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.join(2, "20.0.0.12:5000", "10.0.1.2");
    rig.live(11 * S);
    let relayed = |rig: &Rig, to: ConnId| {
        rig.sent(to).any(|message| match message {
            ServerMessage::Classified { class, relayed, .. } => {
                *class == NetworkClass::Unreachable && *relayed
            }
            ServerMessage::Peers { peers } => peers.iter().any(|peer| peer.id == id(1) && peer.relayed),
            _ => false,
        })
    };
    assert!(relayed(&rig, conn) && relayed(&rig, ConnId(2)));
    rig.feed(Input::Cluster(relaying(false)));
    rig.live(59 * S);
    assert_eq!(rig.refusal(conn), None);
    rig.live(2 * S);
    assert_eq!(rig.refusal(conn), Some(Code::Unreachable));
    // In a PUBLIC cluster every member proves itself, whatever the option says.
    let public =
        ClusterConfig { admit_relayed: true, ..of_kind(ClusterNetwork::Public, EffectiveNetwork::Public) };
    let mut rig = Rig::with(Limits::default(), public);
    let conn = rig.join(1, "20.0.0.11:5000", "20.0.0.11");
    rig.live(61 * S);
    assert_eq!(rig.refusal(conn), Some(Code::Unreachable));
}

/// A reachable member is open once both sides of an introduction have said so, in either order, while it only answered.
#[test]
fn a_member_is_open_if_both_sides_say_so() {
    #[derive(Debug, Clone, Copy)]
    enum Say {
        /// The member: the first check came unsolicited.
        Unsolicited,
        /// The other side says that of its own end, which proves nothing.
        Turned,
        /// The member: there is a direct path.
        Met,
        /// The other side says so.
        MetByAsker,
        /// The member's mapping changes, and the new one is proven.
        Moved,
    }
    use Say::{Met, MetByAsker, Moved, Turned, Unsolicited};
    let (open, reachable) = (NetworkClass::PublicOpen, NetworkClass::PublicReachable);
    for (is_proven, said, class) in [
        (true, &[Unsolicited, Met, MetByAsker][..], open),
        (true, &[MetByAsker, Unsolicited], open),
        (true, &[Unsolicited, Met], reachable),
        (true, &[Turned, Met, MetByAsker], reachable),
        (true, &[MetByAsker, Moved, Unsolicited], reachable),
        (true, &[Unsolicited, MetByAsker, Moved], reachable),
        (false, &[Unsolicited, Met, MetByAsker], NetworkClass::PublicUndefined),
    ] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let target = rig.join(2, "20.0.1.2:5000", "20.0.1.2");
        rig.observe(target, "20.0.1.2:7000");
        if is_proven {
            prove(&mut rig, target);
        }
        rig.live(11 * S);
        let asker = rig.join(3, "20.0.1.3:5000", "10.0.1.2");
        rig.observe(asker, "20.0.1.3:7000");
        rig.say(asker, connect("node-2"));
        let ticket = rig.introductions(target)[0].ticket;
        let direct = ClientMessage::TicketResult {
            ticket,
            outcome: TicketOutcome::Direct { elapsed_ms: 7 },
            rtt_us: None,
        };
        for say in said {
            match say {
                Unsolicited => rig.say(target, ClientMessage::Unsolicited { ticket }),
                Turned => rig.say(asker, ClientMessage::Unsolicited { ticket }),
                Met => rig.say(target, direct.clone()),
                MetByAsker => rig.say(asker, direct.clone()),
                Moved => {
                    rig.observe(target, "20.0.1.2:7001");
                    prove(&mut rig, target);
                }
            }
        }
        assert_eq!(rig.class(target).map(|(class, _)| class), Some(class), "{said:?}");
    }
}

/// Two nodes that lie for each other gain nothing.
#[test]
fn a_colluding_pair_proves_nothing() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let node = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    rig.observe(node, "20.0.0.11:7000");
    let (to, nonce) = rig.dial_back().unwrap();
    let colluder = rig.join(2, "20.0.0.12:5000", "20.0.0.12");
    rig.observe(colluder, "20.0.0.12:7000");
    let (own, _) = rig.dial_back().unwrap();
    assert_eq!((to, own), (addr("20.0.0.11:7000"), addr("20.0.0.12:7000")));
    // The nonce went to one node's mapping: it says nothing of whoever else reports it.
    rig.say(colluder, ClientMessage::DialBackSeen { nonce });
    rig.live(2 * S);
    assert_eq!(rig.class(colluder), Some((NetworkClass::PublicUndefined, Evidence::Observed)));
    assert_eq!(rig.class(node), Some((NetworkClass::Private, Evidence::Observed)));
    // A guess, a repetition and a late word are worth nothing either.
    for nonce in [DialBackNonce::from_bytes([0; 16]), nonce] {
        rig.say(node, ClientMessage::DialBackSeen { nonce });
        assert_eq!(rig.class(node), Some((NetworkClass::Private, Evidence::Observed)));
    }
    assert!(rig.dial_back().is_some_and(|(to, _)| to == own), "dial-backs go to observed mappings only");
}

#[test]
fn claims_of_a_node_do_not_improve_its_class() {
    type Change = fn(&mut Hello);
    let nat = |h: &mut Hello| h.local_ip = "20.0.0.11".parse().unwrap();
    let cases: &[(Change, Result<NetworkClass, Code>)] = &[
        // Somebody else's address, even with a declaration on top.
        (|h| h.node_addr = Some(addr("20.66.66.66:53")), Err(Code::NodeAddrMismatch)),
        (
            |h| {
                h.node_addr = Some(addr("20.66.66.66:53"));
                h.declared = Some(NetworkType::Public);
            },
            Err(Code::NodeAddrMismatch),
        ),
        (|h| h.declared = Some(NetworkType::Public), Err(Code::DeclaredPublicButPrivate)),
        // The node names its observed source as its own address: it counts as public and undefined, not as reachable.
        (nat, Ok(NetworkClass::PublicUndefined)),
        (|h| h.node_addr = Some(addr("20.0.0.11:9")), Ok(NetworkClass::PublicUndefined)),
    ];
    for (change, expect) in cases {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let conn = join_as(&mut rig, 1, "20.0.0.11:5000", "10.0.1.2", change);
        if let Ok(class) = expect {
            let open = NatBehavior {
                mapping: Some(Mapping::None),
                filtering: Some(Filtering::EndpointIndependent),
                ..NatBehavior::default()
            };
            rig.say(conn, ClientMessage::Behavior { behavior: open });
            rig.say(
                conn,
                ClientMessage::Candidates {
                    host: vec![addr("20.66.66.66:53")],
                    relay: vec![],
                    mapped: vec![],
                },
            );
            rig.observe(conn, "20.0.0.11:7000");
            rig.live(2 * S);
            assert_eq!(rig.class(conn), Some((*class, Evidence::Observed)));
            let peer = rig.join(2, "20.0.0.12:5000", "10.0.1.2");
            rig.observe(peer, "20.0.0.12:7000");
            rig.say(peer, connect("node-1"));
            let half = rig.introductions(peer)[0];
            assert!(half.candidates.iter().all(|c| c.addr.ip().to_string() == "20.0.0.11"), "{half:?}");
            assert!(rig.introductions(conn)[0].active, "a claim spares it no work");
        } else {
            assert_eq!(rig.refusal(conn), expect.err());
        }
        // A PRIVATE cluster takes no public source, whatever it says.
        let mut rig = Rig::new(EffectiveNetwork::Private);
        let conn = join_as(&mut rig, 1, "20.0.0.11:5000", "10.0.1.2", change);
        assert!(rig.refusal(conn).is_some());
    }
}

/// A NAT may have let a dial-back in because it remembers another node that had the port before.
#[test]
fn an_older_nodes_proof_of_reachability_is_repeated_once() {
    let proven = |rig: &mut Rig| {
        let conn = join_as(rig, 1, "20.0.0.11:5000", "10.0.1.2", |hello| hello.revision = 9);
        rig.observe(conn, "20.0.0.11:7000");
        prove(rig, conn);
        assert_eq!(rig.class(conn), Some((NetworkClass::PublicReachable, Evidence::Proven)));
        conn
    };
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = proven(&mut rig);
    let first = rig.dial_back();
    rig.live(299 * S);
    assert_eq!(rig.dial_back(), first);
    rig.live(2 * S);
    assert_ne!(rig.dial_back(), first);
    prove(&mut rig, conn);
    let second = rig.dial_back();
    rig.live(600 * S);
    assert_eq!((rig.dial_back(), rig.class(conn).unwrap().1), (second, Evidence::Proven), "twice is enough");

    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = proven(&mut rig);
    rig.live(310 * S);
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)));

    // A peer that can't reach the node is a reason to repeat the proof at once.
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = proven(&mut rig);
    let peer = rig.join(2, "20.0.0.12:5000", "10.0.1.2");
    rig.observe(peer, "20.0.0.12:7000");
    rig.live(15 * S);
    rig.say(peer, connect("node-1"));
    let ticket = rig.introductions(peer)[0].ticket;
    rig.say(peer, ClientMessage::TicketResult { ticket, outcome: TicketOutcome::Failed, rtt_us: None });
    rig.live(3 * S);
    assert_eq!(rig.class(conn), Some((NetworkClass::Private, Evidence::Observed)));
}

#[test]
fn a_joining_member_is_announced_once_with_the_class_that_needs_no_measurement() {
    for (effective, source, class) in [
        (EffectiveNetwork::Private, "10.0.1.2:5000", Some(NetworkClass::Private)),
        (EffectiveNetwork::Public, "20.0.0.2:5000", None),
    ] {
        let mut rig = Rig::new(effective);
        let first = rig.join(1, source, "10.0.1.2");
        rig.join(2, source, "10.0.1.2");
        let announced = rig.sent(first).filter_map(|message| match message {
            ServerMessage::Peers { peers } => peers.iter().find(|peer| peer.id == id(2)),
            _ => None,
        });
        assert_eq!(announced.map(|peer| peer.class).collect::<Vec<_>>(), [class]);
    }
}

#[test]
fn only_older_nodes_receive_assumptions_as_measurements() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let old = join_as(&mut rig, 1, "20.0.0.11:5000", "10.0.1.2", |hello| hello.revision = 6);
    let new = join_as(&mut rig, 2, "20.0.0.12:5000", "10.0.2.2", |hello| hello.revision = 7);
    let behavior =
        NatBehavior { filtering: Some(Filtering::AddressAndPortDependent), ..NatBehavior::default() };
    for (conn, source) in [(old, "20.0.0.11:7000"), (new, "20.0.0.12:7000")] {
        rig.observe(conn, source);
        rig.say(conn, ClientMessage::Behavior { behavior });
    }

    rig.say(old, connect("node-2"));

    for (conn, expected) in [(old, Some(Mapping::EndpointIndependent)), (new, None)] {
        let introduction = rig.introductions(conn)[0];
        assert_eq!([introduction.own, introduction.peer].map(|nat| nat.unwrap().mapping), [expected; 2]);
    }
}
