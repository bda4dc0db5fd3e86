//! The operator's view of refused nodes.

use std::time::Duration;

use meetpoint_proto::wire::Hello;
use meetpoint_proto::{ClusterName, Code, EffectiveNetwork, JoinToken, NodeId, NodeName};

use crate::rig::{Rig, hello, key, token};

const SOURCE: &str = "20.0.0.11:5000";

fn cluster() -> ClusterName {
    "default".parse().expect("a name")
}

#[test]
fn a_refused_node_is_known_until_it_joins() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let (bob, name): (NodeId, NodeName) = (NodeId::from(&key(2)), "node-2".parse().unwrap());
    let old = Hello { protocol: 9, ..hello(2, "10.0.1.2") };
    rig.handshake(SOURCE, &old, &key(2), &token());
    let first = rig.now;
    rig.pass(Duration::from_secs(60));
    rig.handshake(SOURCE, &old, &key(2), &token());
    let refused = rig.broker.refused(&cluster(), &bob).unwrap();
    assert_eq!((refused.code, refused.since, refused.last), (Code::ProtocolVersion, first, rig.now));
    assert_eq!((&refused.name, refused.source), (&name, [20, 0, 0, 11].into()));
    assert!(refused.detail.as_ref().is_some_and(|detail| detail.contains("version 1")));

    // The newest reason counts, and it is found by its name too.
    let other: JoinToken = "another-token-of-mine".parse().unwrap();
    rig.handshake(SOURCE, &hello(2, "10.0.1.2"), &key(2), &other);
    let refused = rig.broker.refused_by_name(&cluster(), &name).unwrap();
    assert_eq!((refused.node, refused.code, refused.since), (bob, Code::BadToken, rig.now));
    // A sender that signs with another key is not the node that the hello names.
    rig.handshake(SOURCE, &hello(3, "10.0.1.2"), &key(4), &token());
    assert_eq!(rig.broker.refused_after(&cluster(), None).count(), 1);

    rig.join(2, SOURCE, "10.0.1.2");
    assert_eq!(rig.broker.refused(&cluster(), &bob), None);
}

#[test]
fn a_refusal_is_forgotten_when_its_name_joins_with_another_key() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    for (number, name) in [(3, "NODE-2"), (4, "other")] {
        let old = Hello { protocol: 9, name: name.to_owned(), ..hello(number, "10.0.1.2") };
        rig.handshake(SOURCE, &old, &key(number), &token());
    }
    rig.join(2, SOURCE, "10.0.1.2");
    let left: Vec<String> =
        rig.broker.refused_after(&cluster(), None).map(|refused| refused.name.to_string()).collect();
    assert_eq!(left, ["other"]);
}

#[test]
fn the_oldest_refusals_are_forgotten() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    for n in 0..1100_u32 {
        let mut id = [0; 32];
        id[..4].copy_from_slice(&n.to_be_bytes());
        let stranger = Hello { protocol: 9, node_id: NodeId::from_bytes(id), ..hello(1, "10.0.1.2") };
        rig.handshake(SOURCE, &stranger, &key(1), &token());
        rig.pass(Duration::from_secs(1));
    }
    let left: Vec<NodeId> = rig.broker.refused_after(&cluster(), None).map(|refused| refused.node).collect();
    assert_eq!((left.len(), left[0].as_bytes()[3]), (1024, 76));
}
