//! A full relay ends idle allocations of nodes for new ones.

use std::time::Duration;

use meetpoint_proto::PresenceId;
use meetpoint_turn::message::ALLOCATE;
use meetpoint_turn::{Config, Input, Output, RelayId, attr, node_user};

use crate::common::error;
use crate::shards::{Shards, shards};
use crate::turn::{Attr, BOTH, Client, PEER, TRANSPORT, V6, relayed};

const TICK: Duration = Duration::from_millis(1);
const OLD: Duration = Duration::from_secs(11);

fn three_ports(config: &mut Config) {
    config.relay.as_mut().expect("a relay").ports = Some(50_000..=50_002);
}

fn three_allocations(config: &mut Config) {
    config.limits.relay.allocations = 3;
}

/// A node that has allocated at the first shard.
fn node(shards: &mut Shards, number: u8, attributes: &[Attr<'_>]) -> Client {
    let user = node_user(&PresenceId::from_bytes([number; 16]));
    let client = shards.client(0, &user, &format!("20.0.1.{number}:9"));
    assert_eq!(error(&shards.ask(0, &client, ALLOCATE, attributes)), None);
    shards.pass(TICK);
    client
}

/// Sends the Allocate of a standard client, and leaves the outputs in the machine.
fn request(shards: &mut Shards, shard: usize, port: u16, attributes: &[Attr<'_>]) {
    let client = shards.client(shard, "alice", &format!("20.0.2.1:{port}"));
    let request = shards.at(shard).request(&client, ALLOCATE, attributes);
    shards.at(shard).rig.hear(&client.source, &request);
}

/// The number of relayed addresses in the only response, or its error.
fn response(shards: &mut Shards) -> Result<usize, u16> {
    let mut answers = shards.settle();
    answers.extend((0..3).flat_map(|_| shards.pass(TICK)));
    assert_eq!(answers.len(), 1);
    error(&answers[0]).map_or_else(|| Ok(relayed(&answers[0]).len()), Err)
}

fn allocate(shards: &mut Shards, shard: usize, port: u16) -> Result<usize, u16> {
    request(shards, shard, port, &[TRANSPORT]);
    response(shards)
}

fn kept<const N: usize>(shards: &mut Shards, nodes: &[Client; N]) -> [bool; N] {
    nodes.each_ref().map(|node| shards.at(0).refresh(node, 600) != Some(437))
}

#[test]
fn the_oldest_idle_node_makes_room_at_any_shard() {
    for limit in [three_ports, three_allocations] {
        for shard in [0, 1] {
            let shards = &mut shards(2, limit);
            let nodes = [1, 2, 3].map(|number| node(shards, number, &[TRANSPORT]));
            assert_eq!(shards.at(0).permit(&nodes[0], PEER), None);
            shards.pass(Duration::from_secs(9));
            assert_eq!(allocate(shards, shard, 1), Err(508), "all are too young");
            shards.pass(Duration::from_secs(1));
            assert_eq!(allocate(shards, shard, 1), Ok(1));
            assert_eq!(kept(shards, &nodes), [true, false, true]);
            assert_eq!(allocate(shards, shard, 2), Ok(1));
            shards.pass(OLD);
            assert_eq!(allocate(shards, shard, 3), Err(508), "busy nodes and standard clients stay");
            shards.pass(Duration::from_secs(300));
            assert_eq!(allocate(shards, shard, 3), Ok(1), "the permission has expired");
            assert_eq!(shards.at(0).rig.counters().relay.ended, 3);
        }
    }
}

#[test]
fn a_permission_that_overtakes_the_eviction_keeps_the_allocation() {
    let shards = &mut shards(2, three_ports);
    let nodes = [1, 2, 3].map(|number| node(shards, number, &[TRANSPORT]));
    shards.pass(OLD);
    request(shards, 1, 1, &[TRANSPORT]);
    assert_eq!(shards.at(0).permit(&nodes[0], PEER), None);
    assert_eq!(response(shards), Ok(1));
    assert_eq!(kept(shards, &nodes), [true, false, true]);
}

#[test]
fn only_a_port_of_the_exhausted_family_is_taken() {
    let shards = &mut shards(1, three_ports);
    let ipv6 = node(shards, 9, &[TRANSPORT, Attr::Raw(attr::REQUESTED_ADDRESS_FAMILY, V6)]);
    let nodes = [1, 2, 3].map(|number| node(shards, number, &[TRANSPORT]));
    shards.pass(OLD);
    request(shards, 0, 1, &[TRANSPORT, BOTH]);
    assert_eq!(response(shards), Ok(2));
    assert_eq!(kept(shards, &nodes), [false, true, true]);
    assert_eq!(kept(shards, &[ipv6]), [true]);
    assert_eq!(shards.at(0).sockets.len(), 5);
}

#[test]
fn a_lack_of_descriptors_evicts_but_other_failures_do_not() {
    let shards = &mut shards(1, |_| {});
    node(shards, 1, &[TRANSPORT]);
    shards.pass(OLD);
    let mut fail = |port, failure: fn(RelayId) -> Input<'static>| {
        request(shards, 0, port, &[TRANSPORT]);
        let rig = &mut shards.at(0).rig;
        let Some(Output::OpenRelay { id, .. }) = rig.server.poll_output() else { panic!("no socket") };
        rig.server.handle(rig.now, failure(id));
        response(shards)
    };
    assert_eq!(fail(1, |id| Input::RelayFailed { id, is_port_taken: false }), Err(508));
    assert_eq!(fail(2, |id| Input::OutOfDescriptors { id }), Ok(1));
    assert_eq!(fail(3, |id| Input::OutOfDescriptors { id }), Err(508));
}

#[test]
fn the_load_counts_only_nodes_without_a_permission_as_idle() {
    let shards = &mut shards(1, |_| {});
    let nodes = [1, 2].map(|number| node(shards, number, &[TRANSPORT]));
    assert_eq!(shards.at(0).permit(&nodes[0], PEER), None);
    assert_eq!(allocate(shards, 0, 1), Ok(1));
    let load = shards.at(0).rig.server.load(None);
    assert_eq!((load.allocations, load.idle_allocations), (3, 1));
}

#[test]
fn the_limit_of_the_load_is_the_lower_one_of_ports_and_quota() {
    for configure in [three_ports, three_allocations] {
        assert_eq!(shards(2, configure).at(0).rig.server.load(None).limit, 3);
    }
}
