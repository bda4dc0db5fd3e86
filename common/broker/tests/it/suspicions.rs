//! Tests when the symptoms of nodes are attributed to a server.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::{ConnId, Site, StunHost, Suspicion, Symptom};
use meetpoint_proto::wire::{ClientMessage, StunServer};
use meetpoint_proto::{EffectiveNetwork, Filtering, Mapping, NatBehavior, NodeId};

use crate::rig::{Rig, addr, config, hello, key, token};

const PROXY: &str = "172.17.0.1:9";

fn symptoms(rig: &Rig) -> Vec<Symptom> {
    rig.broker.suspicions(rig.now).iter().map(|suspicion| suspicion.symptom).collect()
}

fn home(n: u8) -> String {
    format!("20.0.{n}.2:7000")
}

/// Joins a node from its own network, which is observed and then reports this behavior.
fn join_and_report(rig: &mut Rig, n: u8, behavior: NatBehavior) -> ConnId {
    let conn = rig.join(n, &home(n), "192.168.1.2");
    rig.observe(conn, &home(n));
    rig.say(conn, ClientMessage::Behavior { behavior });
    conn
}

fn port_restricted(early_inbound: Option<bool>) -> NatBehavior {
    NatBehavior {
        filtering: Some(Filtering::AddressAndPortDependent),
        early_inbound,
        ..NatBehavior::default()
    }
}

#[test]
fn a_shared_private_source_is_only_suspicious_for_unrelated_nodes_of_a_public_cluster() {
    for (effective, local_ips, expected) in [
        (EffectiveNetwork::Public, ["192.168.1.2", "192.168.2.2"], 1),
        (EffectiveNetwork::Public, ["192.168.1.2", "192.168.1.3"], 0),
        (EffectiveNetwork::Private, ["192.168.1.2", "192.168.2.2"], 0),
    ] {
        let mut rig = Rig::new(effective);
        for (n, local_ip) in (1..).zip(local_ips) {
            let conn = rig.join(n, PROXY, local_ip);
            rig.observe(conn, PROXY);
        }
        assert_eq!(symptoms(&rig).len(), expected, "{effective:?} {local_ips:?}");

        if effective == EffectiveNetwork::Public {
            join_and_report(&mut rig, 3, port_restricted(Some(false)));
            assert_eq!(symptoms(&rig), [], "the server sees real addresses, so this is an internal NAT");
        }
    }
}

#[test]
fn a_udp_proxy_is_not_reported_as_the_nodes_nat_and_is_forgotten_once_removed() {
    for proxy in [PROXY, "127.0.0.1:9", "20.0.0.1:9"] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let behavior =
            NatBehavior { mapping: Some(Mapping::AddressAndPortDependent), ..NatBehavior::default() };
        let conns = [1, 2].map(|n| rig.join(n, &home(n), "192.168.1.2"));
        for conn in conns {
            rig.observe(conn, proxy);
            rig.say(conn, ClientMessage::Behavior { behavior });
        }

        assert_eq!(symptoms(&rig), [Symptom::SourceRewritten(addr(proxy).ip())]);
        let node = rig.broker.find(&config(EffectiveNetwork::Public).name, "node-1").expect("a member");
        assert_eq!(node.behavior, None);

        for (n, conn) in (1..).zip(conns) {
            rig.observe(conn, &home(n));
        }
        assert_eq!(symptoms(&rig), []);
    }
}

#[test]
fn a_proxy_for_one_ip_version_is_reported_until_its_requests_stop() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let conn = join_and_report(&mut rig, 1, port_restricted(Some(false)));
    rig.observe(conn, PROXY);

    for expected in [1, 0] {
        rig.live(Duration::from_secs(25));
        rig.observe(conn, &home(1));
        assert_eq!(symptoms(&rig).len(), expected);
    }
}

#[test]
fn rejected_nodes_reveal_a_blocked_port_unless_they_share_a_network() {
    for (networks, expected) in [([1, 2, 3], &[Symptom::PortBlocked(3478)][..]), ([1, 1, 1], &[])] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        for (n, network) in (1..).zip(networks) {
            rig.join(n, &home(network), &format!("192.168.{n}.2"));
        }
        rig.live(Duration::from_secs(11));

        assert_eq!(rig.broker.member_count(), 0);
        assert_eq!(symptoms(&rig), expected);
        assert_eq!(rig.broker.suspicions(rig.now + Duration::from_secs(600)), []);

        let conn = join_and_report(&mut rig, 4, port_restricted(Some(false)));
        rig.exit(conn);
        assert_eq!(symptoms(&rig), []);
    }
}

#[test]
fn only_the_replica_that_no_node_reaches_is_suspected() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let blocked = NatBehavior { udp_blocked: true, ..NatBehavior::default() };
    join_and_report(&mut rig, 1, port_restricted(Some(false)));
    for n in 2..5 {
        join_and_report(&mut rig, n, blocked);
    }

    let primary = addr("20.0.0.7:3478");
    let stun = vec![StunServer { primary, alternate: None, alternate_port: None }];
    rig.site = Some(Arc::new(Site { stun, ..Site::default() }));
    for n in 5..8 {
        join_and_report(&mut rig, n, blocked);
    }

    let expected =
        Suspicion { host: StunHost::Server(Some(primary.ip())), symptom: Symptom::PortBlocked(3478) };
    let cluster = config(EffectiveNetwork::Public).name;
    let affected = [1, 2, 5].map(|n| rig.broker.is_affected(&cluster, &NodeId::from(&key(n)), &expected));
    assert_eq!(affected, [false, false, true]);
    assert_eq!(rig.broker.suspicions(rig.now), [expected]);
}

#[test]
fn the_newest_nodes_that_test_the_alternate_port_decide_whether_it_is_blocked() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    join_and_report(&mut rig, 1, port_restricted(Some(false)));
    for n in 2..5 {
        let mut released = hello(n, "192.168.1.2");
        released.revision = 6;
        let conn = rig.handshake(&home(n), &released, &key(n), &token());
        rig.observe(conn, &home(n));
        rig.say(conn, ClientMessage::Behavior { behavior: port_restricted(None) });
    }

    for n in 5..8 {
        assert_eq!(symptoms(&rig), []);
        join_and_report(&mut rig, n, port_restricted(None));
    }
    assert_eq!(symptoms(&rig), [Symptom::AlternatePortBlocked(3479)]);

    join_and_report(&mut rig, 8, port_restricted(Some(false)));
    assert_eq!(symptoms(&rig), []);
}
