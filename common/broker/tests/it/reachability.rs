//! A member learns each change of its reachability, also if its class stays the same.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use meetpoint_broker::{ConnId, Input};
use meetpoint_proto::wire::{Hello, ServerMessage};
use meetpoint_proto::{EffectiveNetwork, Reachability};

use crate::rig::{Rig, addr, config, hello, key, token};

const PUBLIC: &str = "20.0.0.11:7000";
/// Longer than a dial-back takes, and shorter than the interval between two.
const SETTLE_TIME: Duration = Duration::from_secs(2);

fn reported(rig: &Rig, conn: ConnId) -> Reachability {
    let all = rig.sent(conn).filter_map(|message| match *message {
        ServerMessage::Classified { class, relayed, observed, .. } => {
            Some(Reachability::of(class, relayed, observed))
        }
        _ => None,
    });
    all.last().unwrap()
}

#[test]
fn reachability_follows_the_observations_and_the_cluster() {
    for source in ["10.0.1.2:5000", "20.0.0.11:5000"] {
        let mut rig = Rig::new(EffectiveNetwork::Public);
        let conn = rig.join(1, source, "10.0.1.2");
        rig.observe(conn, "10.0.1.2:7000");
        rig.live(SETTLE_TIME);
        assert_eq!(reported(&rig, conn), Reachability::PrivateOnly);

        rig.observe(conn, PUBLIC);
        rig.live(SETTLE_TIME);
        assert_eq!(reported(&rig, conn), Reachability::HolePunching(addr(PUBLIC)));

        rig.observe(conn, "[fd00::2]:7000");
        rig.live(15 * SETTLE_TIME);
        assert_eq!(reported(&rig, conn), Reachability::HolePunching(addr(PUBLIC)));

        rig.feed(Input::Cluster(config(EffectiveNetwork::Private)));
        assert_eq!(reported(&rig, conn), Reachability::PrivateOnly, "{source}");
    }
}

#[test]
fn a_member_with_a_private_node_addr_is_upgraded() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let hello = Hello { node_addr: Some(addr("10.0.1.2:7000")), ..hello(1, "10.0.1.2") };
    let conn = rig.handshake("10.0.1.2:5000", &hello, &key(1), &token());
    rig.feed(Input::Cluster(config(EffectiveNetwork::Public)));
    rig.observe(conn, PUBLIC);
    rig.live(Duration::from_secs(120));
    assert_eq!(rig.refusal(conn), None);
    assert_eq!(reported(&rig, conn), Reachability::HolePunching(addr(PUBLIC)));
}
