//! Allocations that share a few ports: each packet reaches the right client, or none.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::PresenceId;
use meetpoint_turn::message::{ALLOCATE, BINDING, CREATE_PERMISSION, Class, SEND, TransactionId};
use meetpoint_turn::{Family, Input, Output, Relay, SharedSocket, attr, node_user};
use proptest::prelude::*;

use crate::common::{addr, error, raw};
use crate::shards::{Shards, shards};
use crate::turn::{Attr, CHANNEL, Client, PEER, TRANSPORT, relayed, to_client, write};

const FIRST_PORT: u16 = 50_000;
const SHARDS: u8 = 2;

/// A relay whose clients are identified by number and alternate between two shards.
struct World {
    shards: Shards,
    clients: Vec<Client>,
    relayed: Vec<String>,
}

/// Where a packet ends up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Client(usize),
    SentFrom(u16),
    Dropped,
    /// The packet was dropped, and its sender was notified.
    Unreachable,
}

fn shard_of(client: usize) -> usize {
    client % usize::from(SHARDS)
}

/// Builds a connectivity check. The username fragments are the numbers of the two agents.
fn check(from: usize, to: usize) -> Vec<u8> {
    let username = format!("{to}:{from}");
    let attributes = [Attr::Raw(attr::USERNAME, username.as_bytes())];
    write(Class::Request, BINDING, TransactionId([1; 12]), &attributes).finish().to_vec()
}

fn response() -> Vec<u8> {
    write(Class::Success, BINDING, TransactionId([1; 12]), &[]).finish().to_vec()
}

impl World {
    fn new(ports: u16, clients: usize) -> Self {
        let shards = shards(SHARDS, |config| {
            config.relay.as_mut().expect("a relay").shared_ports = Some(FIRST_PORT..=FIRST_PORT + ports - 1);
        });
        let mut world = Self { shards, clients: Vec::new(), relayed: Vec::new() };
        for _ in 0..clients {
            world.add("user");
        }
        world
    }

    fn add(&mut self, user: &str) -> usize {
        let number = self.clients.len();
        let client = self.shards.client(shard_of(number), user, &format!("20.0.1.{}:4000", number + 1));
        let relayed = self.shards.allocate(shard_of(number), &client).expect("an allocation");
        self.clients.push(client);
        self.relayed.push(relayed.to_string());
        number
    }

    fn port(&self, client: usize) -> u16 {
        addr(&self.relayed[client]).port()
    }

    fn permit(&mut self, client: usize, peer: &str) -> Option<u16> {
        self.shards.at(shard_of(client)).permit(&self.clients[client], peer)
    }

    fn permit_client(&mut self, client: usize, peer: usize) -> Option<u16> {
        self.permit(client, &self.relayed[peer].clone())
    }

    fn release(&mut self, client: usize) {
        assert_eq!(self.shards.at(shard_of(client)).refresh(&self.clients[client], 0), None);
    }

    fn send(&mut self, client: usize, peer: &str, data: &[u8]) -> Fate {
        let shard = self.shards.at(shard_of(client));
        let attributes = [Attr::Peer(peer), Attr::Raw(attr::DATA, data)];
        let datagram = write(Class::Indication, SEND, shard.fresh_id(), &attributes).finish();

        let rig = &mut shard.rig;
        let relay = rig.server.datagram(rig.now, rig.at, None, addr(&self.clients[client].source), &datagram);
        match &shard.run()[..] {
            [] => self.follow(relay),
            [Output::Transmit { payload, .. }] if raw(payload, attr::ICMP).is_some() => Fate::Unreachable,
            other => panic!("{other:?}"),
        }
    }

    fn send_to_client(&mut self, client: usize, peer: usize, data: &[u8]) -> Fate {
        self.send(client, &self.relayed[peer].clone(), data)
    }

    fn arrive(&mut self, port: u16, peer: &str, data: &[u8]) -> Fate {
        let socket = SharedSocket::new(Family::of(addr(peer).ip()), port - FIRST_PORT, SHARDS);
        let rig = &mut self.shards.at(socket.reader.0.into()).rig;
        let relay = rig.server.relayed(rig.now, socket.id, addr(peer), data);
        self.follow(relay)
    }

    fn follow(&mut self, relay: Option<Relay<'_>>) -> Fate {
        match relay {
            None => Fate::Dropped,
            Some(Relay::ToPeer { from, to, .. }) => {
                let is_socket =
                    |offset: &u16| SharedSocket::new(Family::of(to.ip()), *offset, SHARDS).id == from;
                Fate::SentFrom(FIRST_PORT + (0..16).find(is_socket).expect("a shared socket"))
            }
            Some(Relay::ToClient { to, .. }) => Fate::Client(
                self.clients.iter().position(|client| addr(&client.source) == to).expect("a client"),
            ),
            Some(Relay::ToShard { shard, from, holder, to, payload }) => {
                let rig = &mut self.shards.at(shard.0.into()).rig;
                let relay = rig.server.from_shard(rig.now, from, holder, to, payload);
                self.follow(relay)
            }
        }
    }

    /// Starts a call to the ICE agent at [`PEER`], and returns the port that it uses.
    fn call_peer(&mut self, client: usize) -> u16 {
        assert_eq!(self.permit(client, PEER), None);
        let Fate::SentFrom(port) = self.send(client, PEER, &check(client, 99)) else { panic!("not sent") };

        assert_eq!(self.arrive(port, PEER, b"media of an earlier call"), Fate::Dropped);
        assert_eq!(self.arrive(port, PEER, &response()), Fate::Client(client));
        port
    }
}

#[test]
fn clients_receive_only_from_the_peer_ports_that_they_requested() {
    let mut world = World::new(2, 20);
    let peer = |client: usize| format!("30.0.0.1:{}", 7000 + client);
    for client in 0..20 {
        assert_eq!(world.permit(client, &peer(client)), None);
    }

    for client in 0..20 {
        let port = world.port(client);
        assert_eq!(world.arrive(port, &peer(client), b"first"), Fate::Client(client));
        assert_eq!(world.send(client, &peer(client), b"reply"), Fate::SentFrom(port));
        assert_eq!(world.arrive(port ^ 1, &peer(client), b"other port"), Fate::Dropped);
        assert_eq!(world.arrive(port, "30.0.0.1:9", b"other peer"), Fate::Dropped);
    }
}

#[test]
fn a_peer_address_changes_owners_only_after_it_has_fallen_silent() {
    let mut world = World::new(1, 2);
    assert_eq!(world.permit(0, PEER), None);
    assert_eq!(world.send(0, PEER, b"x"), Fate::SentFrom(FIRST_PORT));

    assert_eq!(world.permit(1, PEER), Some(508));
    assert_eq!(world.shards.at(1).bind(&world.clients[1], CHANNEL, PEER), Some(508));
    assert_eq!(world.permit(1, "30.0.0.1:0"), None);
    assert_eq!(world.send(1, PEER, b"x"), Fate::Unreachable);

    world.release(0);
    for _ in 0..5 {
        world.shards.pass(Duration::from_secs(4));
        assert_eq!(world.permit(1, PEER), Some(508));
        assert_eq!(world.arrive(FIRST_PORT, PEER, b"late"), Fate::Dropped);
    }

    world.shards.pass(Duration::from_secs(5));
    assert_eq!(world.permit(1, PEER), None);
    assert_eq!(world.arrive(FIRST_PORT, PEER, b"new"), Fate::Client(1));
}

#[test]
fn a_simultaneous_request_waits_until_the_peer_is_known_to_use_ice_or_not() {
    for (first_packet, expected) in [(check(0, 99), None), (b"data".to_vec(), Some(508))] {
        let mut world = World::new(2, 3);
        assert_eq!(world.port(0), world.port(2));
        assert_eq!(world.permit(0, PEER), None);

        let request = world.shards.at(0).request(&world.clients[2], CREATE_PERMISSION, &[Attr::Peer(PEER)]);
        assert_eq!(world.shards.give(0, &world.clients[2], &request), None);
        world.send(0, PEER, &first_packet);

        let responses = world.shards.pass(Duration::from_secs(1));
        assert_eq!(responses.iter().map(|response| error(response)).collect::<Vec<_>>(), [expected]);
    }
}

#[test]
fn each_port_carries_one_call_to_a_single_port_media_server() {
    let mut world = World::new(4, 20);
    let callers: Vec<usize> = (0..20).filter(|client| world.port(*client) == FIRST_PORT).collect();
    let ports: Vec<u16> = callers[..4].iter().map(|client| world.call_peer(*client)).collect();

    for (client, port) in callers.iter().zip(&ports) {
        assert_eq!(world.arrive(*port, PEER, b"media"), Fate::Client(*client));
        assert_eq!(world.send(*client, PEER, b"media"), Fate::SentFrom(*port));
    }
    assert_eq!(world.arrive(FIRST_PORT, PEER, &check(99, callers[1])), Fate::Dropped);
    assert_eq!(world.permit(callers[4], PEER), Some(508));

    // Browsers often exit without releasing their allocations.
    world.shards.pass(Duration::from_secs(30));
    assert_eq!(world.call_peer(callers[4]), FIRST_PORT);
}

#[test]
fn the_allocations_of_one_call_take_one_port_and_replace_each_other() {
    let mut world = World::new(4, 2);
    world.call_peer(0);

    assert_eq!(world.permit(1, PEER), None);
    assert_eq!(world.send(1, PEER, &check(0, 99)), Fate::Dropped);

    world.shards.pass(Duration::from_secs(7));
    assert_eq!(world.send(1, PEER, &check(0, 99)), Fate::SentFrom(world.port(1)));
}

#[test]
fn ice_peers_behind_one_symmetric_nat_reach_their_own_clients() {
    let mut world = World::new(1, 3);
    for client in 0..3 {
        let advertised = format!("30.0.0.1:{}", 7000 + client);
        assert_eq!(world.permit(client, &advertised), None);
        world.send(client, &advertised, &check(client, 99));
    }

    for client in 0..3 {
        let actual = format!("30.0.0.1:{}", 8000 + client);
        assert_eq!(world.arrive(FIRST_PORT, &actual, &check(98, client)), Fate::Dropped);
        assert_eq!(world.arrive(FIRST_PORT, &actual, &check(99, client)), Fate::Client(client));
        assert_eq!(world.send(client, &actual, &response()), Fate::SentFrom(FIRST_PORT));
        assert_eq!(world.arrive(FIRST_PORT, &actual, b"media"), Fate::Client(client));
    }
}

#[test]
fn clients_without_ice_are_paired_only_if_that_is_unambiguous() {
    let mut world = World::new(1, 2);
    assert_eq!([world.permit_client(0, 1), world.permit_client(1, 0)], [None; 2]);
    assert_eq!(world.send_to_client(0, 1, b"x"), Fate::Client(1));

    for _ in 0..4 {
        world.add("user");
    }
    assert_eq!([world.permit_client(2, 3), world.permit_client(4, 5)], [None; 2]);
    assert_eq!(world.send_to_client(2, 3, b"x"), Fate::Unreachable);
    assert_eq!(world.permit_client(2, 3), Some(508));
    assert_eq!(world.send_to_client(1, 0, b"x"), Fate::Client(0));

    for client in [1, 3, 4, 5] {
        world.release(client);
    }
    assert_eq!(world.permit_client(0, 1), None);
    assert_eq!(world.send_to_client(0, 1, b"x"), Fate::Dropped);
    assert_ne!(world.send_to_client(2, 3, b"x"), Fate::Client(0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Clients 0 and 1 are in one call, 2 and 3 in the next, and so on.
    #[test]
    fn concurrent_calls_never_mix(
        ports in 1..5_u16,
        uses_ice in any::<[bool; 6]>(),
        steps in prop::collection::vec((0..12_usize, 0..2), 0..100),
    ) {
        let mut world = World::new(ports, 12);
        let complete = (0..2).flat_map(|action| (0..12).map(move |client| (client, action)));

        for (client, action) in steps.into_iter().chain(complete) {
            let partner = client ^ 1;
            let fate = match action {
                0 => {
                    world.permit_client(client, partner);
                    continue;
                }
                _ if uses_ice[client / 2] => world.send_to_client(client, partner, &check(client, partner)),
                _ => world.send_to_client(client, partner, b"media"),
            };
            prop_assert!([Fate::Client(partner), Fate::Dropped, Fate::Unreachable].contains(&fate), "{fate:?}");
        }

        for client in (0..12).filter(|client| uses_ice[client / 2]) {
            prop_assert_eq!(world.send_to_client(client, client ^ 1, b"media"), Fate::Client(client ^ 1));
        }
    }
}

#[test]
fn a_node_reaches_many_nodes_but_no_other_peer() {
    let mut world = World::new(1, 0);
    let nodes = [0, 1, 2, 3].map(|number| PresenceId::from_bytes([number; 16]));
    for node in &nodes {
        world.add(&node_user(node));
    }
    assert_eq!(world.relayed.iter().collect::<BTreeSet<_>>().len(), nodes.len());

    for (other, node) in nodes.iter().enumerate().skip(1) {
        for shard in &mut world.shards.shards {
            let until = shard.rig.now + Duration::from_secs(60);
            shard.rig.server.handle(shard.rig.now, Input::Introduced { a: nodes[0], b: *node, until });
        }
        assert_eq!([world.permit_client(0, other), world.permit_client(other, 0)], [None; 2]);
        assert_eq!(world.send_to_client(0, other, b"x"), Fate::Client(other));
        assert_eq!(world.send_to_client(other, 0, b"x"), Fate::Client(0));
    }

    assert_eq!(world.permit(0, PEER), None);
    assert_eq!(world.send(0, PEER, b"x"), Fate::Dropped);
    let browser = world.add("user");
    assert_eq!(world.permit_client(browser, 0), Some(403));
}

#[test]
fn packets_from_another_relay_reach_only_nodes_that_permit_it() {
    const REMOTE_NODE: &str = "30.0.0.1:60000";
    const REMOTE_RELAY: &str = "30.0.0.1:3478";
    let wrapped =
        |from: u16, to: u16| [&b"\xffMP1"[..], &from.to_be_bytes(), &to.to_be_bytes(), b"x"].concat();

    let mut world = World::new(1, 1);
    let [node, _without_permission] =
        [1, 2].map(|id| world.add(&node_user(&PresenceId::from_bytes([id; 16]))));
    assert_eq!([world.permit(0, REMOTE_NODE), world.permit(node, REMOTE_NODE)], [None; 2]);

    let sent = world.shards.at(shard_of(node)).send(&world.clients[node], REMOTE_NODE, b"x");
    assert_eq!(sent, to_client(REMOTE_RELAY, &wrapped(world.port(node), 60_000)));

    for port in (FIRST_PORT..FIRST_PORT + 100).chain([0, u16::MAX]) {
        let datagram = wrapped(60_000, port);
        let rig = &mut world.shards.at(0).rig;
        let relay = rig.server.datagram(rig.now, rig.at, None, addr(REMOTE_RELAY), &datagram);

        let expected = if port == world.port(node) { Fate::Client(node) } else { Fate::Dropped };
        assert_eq!(world.follow(relay), expected);
    }
}

#[test]
fn a_reserved_port_is_the_next_shared_port() {
    let even_with_next = [TRANSPORT, Attr::Raw(attr::EVEN_PORT, &[0x80])];
    let mut shards = World::new(2, 0).shards;
    let rtp = shards.client(0, "user", "20.0.1.1:4000");
    let rtcp = shards.client(1, "user", "20.0.1.1:4001");

    let first = shards.ask(0, &rtp, ALLOCATE, &even_with_next);
    let token = raw(&first, attr::RESERVATION_TOKEN).expect("a token");
    let second = shards.ask(1, &rtcp, ALLOCATE, &[TRANSPORT, Attr::Raw(attr::RESERVATION_TOKEN, &token)]);
    let addresses: [SocketAddr; 2] = [relayed(&first)[0], relayed(&second)[0]];
    assert_eq!(addresses.map(|address| address.port()), [FIRST_PORT, FIRST_PORT + 1]);

    let mut one_port = World::new(1, 0).shards;
    assert_eq!(error(&one_port.ask(0, &rtp, ALLOCATE, &even_with_next)), Some(508));
}

#[test]
fn the_flows_of_a_client_are_limited() {
    let mut world = World::new(1, 1);
    assert_eq!(world.permit(0, "30.0.0.1:0"), None);

    let fates = (1..1000).map(|port| world.send(0, &format!("30.0.0.1:{port}"), b"x"));
    assert_eq!(fates.filter(|fate| *fate == Fate::SentFrom(FIRST_PORT)).count(), 128);
    assert_eq!(world.permit(0, PEER), Some(508));

    world.shards.pass(Duration::from_secs(300));
    assert_eq!(world.permit(0, PEER), None);
}
