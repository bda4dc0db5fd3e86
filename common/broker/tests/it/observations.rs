//! Which of several observed addresses counts.

use meetpoint_broker::{Input, Seeds, Symptom};
use meetpoint_proto::EffectiveNetwork;

use crate::rig::{Rig, addr, config};

/// A node at 10.0.1.2 is observed by the server, by a seed, or by the seed of another cluster. Returns the proxy that is noticed.
#[track_caller]
fn check(control: &str, observations: &[(&str, &str)], expect: &str) -> Option<String> {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let name = config(EffectiveNetwork::Public).name;
    let lan = [10, 0, 1, 0].into()..=[10, 0, 1, 255].into();
    let seeds = Seeds { own: vec![[20, 0, 0, 1].into()], lans: vec![lan], ..Seeds::default() };
    rig.feed(Input::Seeds { cluster: name.clone(), seeds: Box::new(seeds) });
    let conn = rig.join(1, control, "10.0.1.2");
    let presence = rig.broker.find(&name, "node-1").expect("a presence").id;
    for &(by, source) in observations {
        let seed = "cloud".parse().expect("a name");
        let by_seed = |cluster| Input::ObservedBySeed { seed, cluster, presence, source: addr(source) };
        match by {
            "server" => rig.observe(conn, source),
            "seed" => rig.feed(by_seed(name.clone())),
            other => rig.feed(by_seed(other.parse().expect("a name"))),
        }
    }
    assert_eq!(rig.broker.find(&name, "node-1").expect("a presence").observed, [addr(expect)]);

    // Keepalives repeat each request.
    for (_, source) in observations.iter().filter(|(by, _)| *by == "server") {
        rig.observe(conn, source);
    }
    match rig.broker.suspicions(rig.now).first()?.symptom {
        Symptom::SourceRewritten(ip) => Some(ip.to_string()),
        other => panic!("unexpected symptom: {other:?}"),
    }
}

const INSIDE: &str = "10.0.1.2:5000";
const OUTSIDE: &str = "20.0.0.11:5000";
const PUBLIC: &str = "20.0.0.11:7000";

#[test]
fn a_private_observation_never_replaces_a_public_one() {
    for order in [[PUBLIC, "172.17.0.1:9"], ["172.17.0.1:9", PUBLIC]] {
        let proxy = check(OUTSIDE, &order.map(|source| ("server", source)), PUBLIC);
        assert_eq!(proxy.as_deref(), Some("172.17.0.1"));
    }
    assert_eq!(check(INSIDE, &[("seed", PUBLIC), ("server", "10.0.1.2:7000")], PUBLIC), None);
}

#[test]
fn a_neighbour_has_the_servers_public_address_until_a_seed_knows_better() {
    check(INSIDE, &[("server", "10.0.1.2:7000")], "20.0.0.1:7000");
    // The router hairpins.
    assert_eq!(check("10.0.1.1:5000", &[("server", "10.0.1.1:7000")], "20.0.0.1:7000"), None);
    check(INSIDE, &[("server", "10.0.1.2:7000"), ("seed", PUBLIC)], PUBLIC);
    check(INSIDE, &[("server", "10.9.9.9:7000")], "10.9.9.9:7000");
}

#[test]
fn a_seed_cannot_move_a_node_that_the_server_sees() {
    check(OUTSIDE, &[("server", PUBLIC), ("seed", "30.0.0.1:53")], PUBLIC);
    check(OUTSIDE, &[("seed", "30.0.0.1:53"), ("server", PUBLIC)], PUBLIC);
    check(
        OUTSIDE,
        &[("server", PUBLIC), ("seed", "20.0.0.11:7001"), ("seed", "30.0.0.1:53")],
        "20.0.0.11:7001",
    );
    check(OUTSIDE, &[("seed", PUBLIC), ("seed", "192.168.1.1:53"), ("other", "30.0.0.1:53")], PUBLIC);
}
