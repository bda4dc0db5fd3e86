//! Nodes that come by way of another server.

use std::sync::Arc;

use meetpoint_broker::{ConnId, Input, Output, RelayAccess, Site};
use meetpoint_proto::wire::{ServerMessage, StunAccess, StunServer};
use meetpoint_proto::{Code, EffectiveNetwork};

use crate::rig::{Rig, addr, connect};

fn access(rig: &Rig, conn: ConnId) -> StunAccess {
    let welcome = rig.sent(conn).find_map(|message| match message {
        ServerMessage::Welcome(welcome) => welcome.stun.clone(),
        _ => None,
    });
    welcome.expect("a welcome with STUN servers")
}

#[test]
fn a_node_uses_the_server_by_which_it_has_come() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let own = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let stun = StunServer { primary: addr("20.0.0.2:3478"), alternate: None, alternate_port: None };
    let relay = RelayAccess { ips: vec![[20, 0, 0, 2].into()], tcp: None, tls: None };
    rig.site = Some(Arc::new(Site { stun: vec![stun], relay }));
    let other = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    assert_eq!(access(&rig, own).servers[0].primary, addr("20.0.0.1:3478"));
    let told = access(&rig, other);
    assert_eq!((told.servers, told.relay), (vec![stun], vec![[20, 0, 0, 2].into()]));

    // The other server has no second address for dial-backs.
    rig.observe(own, "20.0.0.11:7000");
    rig.observe(other, "20.0.0.12:7000");
    let dialled = rig.log.iter().filter_map(|output| match output {
        Output::DialBack { conn, .. } => Some(*conn),
        _ => None,
    });
    assert_eq!(dialled.collect::<Vec<_>>(), [own]);

    // Each is relayed where it was told to be.
    for (conn, relayed) in [(own, "20.0.0.2:50000"), (other, "20.0.0.1:50000"), (other, "20.0.0.2:50001")] {
        rig.lend(conn, relayed);
    }
    rig.say(own, connect("node-2", false));
    let relayed = rig.sent(own).find_map(|message| match message {
        ServerMessage::Candidates { candidates, .. } => Some(candidates.iter().map(|c| c.addr).collect()),
        _ => None,
    });
    assert_eq!(relayed, Some(vec![addr("20.0.0.2:50001")]));
}

/// Members that use this server's STUN server and relay learn their new addresses by joining anew. Nobody else is disturbed.
#[test]
fn members_join_anew_when_the_server_has_moved() {
    let mut rig = Rig::new(EffectiveNetwork::Public);
    let own = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let stun = StunServer { primary: addr("20.0.0.99:3478"), alternate: None, alternate_port: None };
    let relay = RelayAccess { ips: vec![[20, 0, 0, 99].into()], tcp: None, tls: None };
    let moved = Site { stun: vec![stun], relay };
    rig.site = Some(Arc::new(Site::default()));
    let other = rig.join(2, "20.0.0.12:5000", "10.0.2.2");
    rig.feed(Input::Moved(moved.clone()));
    assert_eq!((rig.refusal(own), rig.refusal(other)), (Some(Code::CertificateExpired), None));
    rig.site = None;
    let again = rig.join(1, "20.0.0.11:5000", "10.0.1.2");
    let told = access(&rig, again);
    assert_eq!((told.servers, told.relay), (moved.stun, moved.relay.ips));
}
