//! Nodes that are present by their announcements, without a control connection.

use std::time::Duration;

use meetpoint_broker::{ANNOUNCED_FOR, AnnouncedNode, Event, Input, Limits, NotAnnounced, Output, Stamp};
use meetpoint_proto::directory::Announcement;
use meetpoint_proto::{ClusterName, Code, EffectiveNetwork, NodeId, PresenceId};

use crate::rig::{Rig, config, key};

const HERE: &str = "10.0.1.2";

fn id(n: u8) -> NodeId {
    NodeId::from(&key(n))
}

fn cluster() -> ClusterName {
    "default".parse().expect("a name")
}

/// The stamp of a message that arrives after all messages of the test were signed.
fn signed(at_ms: u64) -> Stamp {
    Stamp { signed_ms: at_ms, arrived_ms: 10_000 }
}

fn told(n: u8, said: Announcement) -> AnnouncedNode {
    AnnouncedNode {
        cluster: cluster(),
        node: id(n),
        name: format!("node-{n}").parse().expect("a name"),
        presence: PresenceId::from_bytes([n; _]),
        source: HERE.parse().expect("an address"),
        stamp: None,
        said,
    }
}

impl Rig {
    /// Node `n` says at its time `at_ms` that it is in a region.
    fn announce(&mut self, n: u8, at_ms: u64, region: &str) {
        self.announce_as(n, at_ms, Announcement { region: Some(region.into()), ..Announcement::default() });
    }

    fn announce_as(&mut self, n: u8, at_ms: u64, said: Announcement) {
        self.feed(Input::Announced(Box::new(AnnouncedNode { stamp: Some(signed(at_ms)), ..told(n, said) })));
    }

    fn depart(&mut self, n: u8, at_ms: u64) {
        self.feed(Input::Departed { cluster: cluster(), node: id(n), stamp: Some(signed(at_ms)) });
    }

    fn check(&self, n: u8, source: &str, at_ms: u64) -> Result<(), NotAnnounced> {
        let source = source.parse().expect("an address");
        self.broker.check_announcement(&cluster(), &id(n), source, Some(signed(at_ms)))
    }

    fn is_present(&self, n: u8) -> bool {
        self.broker.peer(&cluster(), &id(n)).is_some()
    }

    /// The nodes that have joined and left since the last call.
    fn turns(&mut self) -> Vec<String> {
        let turns = std::mem::take(&mut self.log).into_iter().filter_map(|output| match output {
            Output::Event(Event::Joined { name, .. }) => Some(format!("{name} joined")),
            Output::Event(Event::Left { node, graceful, .. }) => {
                let n = (1..=9).find(|n| id(*n) == node).expect("a known node");
                Some(format!("node-{n} left{}", if graceful { "" } else { " silently" }))
            }
            _ => None,
        });
        turns.collect()
    }
}

#[test]
fn node_is_present_as_long_as_it_announces_itself() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.announce(1, 1_000, "eu");
    assert_eq!(rig.turns(), ["node-1 joined"]);
    rig.pass(ANNOUNCED_FOR - Duration::from_secs(1));
    rig.announce(1, 2_000, "us");
    rig.pass(ANNOUNCED_FOR - Duration::from_secs(1));
    let peer = rig.broker.peer(&cluster(), &id(1)).expect("it is present");
    assert_eq!((peer.region(), peer.is_connected), (Some("us"), false));
    assert_eq!(rig.turns(), Vec::<String>::new());
    rig.pass(Duration::from_secs(1));
    assert!(!rig.is_present(1));
    assert_eq!(rig.turns(), ["node-1 left silently"]);

    rig.announce(1, 3_000, "us");
    rig.depart(1, 3_001);
    assert!(!rig.is_present(1));
    assert_eq!(rig.turns(), ["node-1 joined", "node-1 left"]);
}

#[test]
fn replayed_announcement_is_ignored() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.announce(1, 1_000, "eu");
    assert_eq!(rig.check(1, HERE, 1_000), Ok(()), "it may ask again if the answer is lost");
    rig.pass(ANNOUNCED_FOR / 2);
    rig.announce(1, 1_000, "eu");
    rig.pass(ANNOUNCED_FOR / 2);
    assert!(!rig.is_present(1), "but that does not prolong its stay");
    for at_ms in [999, 1_000] {
        assert_eq!(rig.check(1, HERE, at_ms), Err(NotAnnounced::Stale));
        rig.announce(1, at_ms, "eu");
        assert!(!rig.is_present(1));
    }
    rig.announce(1, 1_001, "eu");
    rig.depart(1, 1_000);
    assert!(rig.is_present(1), "an old goodbye has no effect");
    // An operator speaks by another clock, so the node's next message counts.
    rig.depart(1, 1_002);
    let other = AnnouncedNode { stamp: None, ..told(1, Announcement::default()) };
    rig.feed(Input::Announced(Box::new(other)));
    assert!(rig.is_present(1));
    assert_eq!(rig.check(1, HERE, 1_003), Ok(()));
    // Much later the server's clock refuses such messages, and nothing is remembered of the node.
    rig.depart(1, 1_003);
    rig.pass(Duration::from_secs(601));
    assert_eq!(rig.check(1, HERE, 1), Ok(()));
}

#[test]
fn control_connection_overrides_announcements() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    rig.announce(1, 1_000, "eu");
    let conn = rig.join(1, "10.0.1.2:5000", HERE);
    assert_eq!(rig.turns(), ["node-1 joined", "node-1 left", "node-1 joined"]);
    let census = rig.broker.census(&cluster());
    assert_eq!((census.present, census.regions["eu"]), (1, 1));
    rig.announce(1, 2_000, "us");
    assert_eq!(rig.broker.peer(&cluster(), &id(1)).unwrap().region(), Some("us"));
    rig.exit(conn);
    assert!(!rig.is_present(1), "it was killed, whatever it said a moment ago");
    assert_eq!(rig.broker.census(&cluster()).regions.len(), 0);
    assert_eq!(rig.turns(), ["node-1 left silently"]);
    // This was on its way when the connection broke.
    rig.announce_as(1, 3_000, Announcement { connected: true, ..Announcement::default() });
    assert!(!rig.is_present(1));
}

#[test]
fn admission_rules_apply_to_announcements() {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    let refused = NotAnnounced::Refused(Code::PublicNodeInPrivateCluster);
    assert_eq!(rig.check(1, "20.0.0.7", 1), Err(refused));
    rig.announce(1, 1, "eu");
    rig.feed(Input::EndPresence { cluster: cluster(), node: id(1) });
    assert!(!rig.is_present(1));
    rig.announce(1, 2, "eu");
    rig.feed(Input::Revoke { cluster: cluster(), node: id(1), until_unix_s: 1_900_000_000 });
    assert!(!rig.is_present(1));

    let limits = Limits { announcements: 2, members_per_source: 1, ..Limits::default() };
    let mut rig = Rig::with(limits, config(EffectiveNetwork::Private));
    rig.announce(1, 1, "eu");
    assert_eq!(rig.check(2, HERE, 1), Err(NotAnnounced::Refused(Code::SourceFull)));
    rig.depart(1, 2);
    rig.announce(2, 1, "eu");
    assert!(rig.is_present(2), "there is room again");
    assert_eq!(rig.check(3, "10.0.1.3", 1), Err(NotAnnounced::Full));
}
