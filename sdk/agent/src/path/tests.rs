//! Two paths that find each other through small NATs, without a server and without the rest of the node.

mod data_channel;
mod introductions;

use meetpoint_proto::wire::CandidateKind;
use meetpoint_proto::{Filtering, Mapping, NatBehavior, TicketKey};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;

use super::*;
use crate::api::{Base, Interface};
use crate::counters::Counters;
use crate::network::{Network, Reach};
use crate::stun::{Class, Key};
use crate::synthetic::SyntheticAddr;
use crate::testing::start_of_time;

/// The delay from one node to the other.
const TRIP: Duration = Duration::from_millis(20);
const ALLOCATION: AllocationId = AllocationId(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Nat {
    Open,
    AddressRestricted,
    PortRestricted,
    Symmetric,
}

struct Node {
    number: u8,
    id: NodeId,
    path: PathAgent,
    rng: ChaCha20Rng,
    counters: Counters,
    budget: Budget,
    network: Network,
    allocations: Allocations,
    nat: Nat,
    /// Rises when the NAT forgets.
    restarts: u16,
    /// External ports, and where each has sent to.
    sent: Vec<(u16, SocketAddr)>,
    selected: Option<Path>,
    introductions: usize,
    losses: usize,
    is_repair_queued: bool,
    channel: data_channel::End,
}

impl Node {
    fn new(number: u8, nat: Nat, is_relayed: bool) -> Self {
        let id = |number| NodeId::from_bytes([number; 32]);
        let ip = IpAddr::from([10, 0, number, 1]);
        let reach = Reach {
            has_private_source: false,
            private_only: false,
            loopback: false,
            local: ip,
            alternates: Vec::new(),
        };
        let network = Network::new(vec![Interface { ip, prefix_len: 24 }], Some(4000), None);
        let mut allocations = Allocations { servers: vec![[20, 9, 0, 1].into()], ..Allocations::default() };
        if is_relayed {
            let allocation =
                Allocation { reaches: [true, false], is_mobile: true, is_stream: false, is_retiring: false };
            allocations.granted.insert(ALLOCATION, allocation);
        }
        Self {
            number,
            id: id(number),
            path: PathAgent::new(id(number), id(3 - number)),
            rng: ChaCha20Rng::from_seed([number; 32]),
            counters: Counters::default(),
            budget: Budget::default(),
            network: network.with_reach(Some(reach)),
            allocations,
            nat,
            restarts: 0,
            sent: Vec::new(),
            selected: None,
            introductions: 0,
            losses: 0,
            is_repair_queued: false,
            channel: data_channel::End::default(),
        }
    }

    fn relayed_addr(&self) -> SocketAddr {
        SocketAddr::from(([20, 9, 0, 1], 9000 + u16::from(self.number)))
    }

    /// The address that a server would observe.
    fn observed(&self) -> SocketAddr {
        SocketAddr::from(([20, 0, 0, self.number], 4000 + self.restarts))
    }

    /// The source address that the NAT gives a packet to this destination.
    fn leave(&mut self, to: SocketAddr) -> SocketAddr {
        let known = self.sent.iter().position(|(_, remote)| *remote == to);
        let port = match (self.nat, known) {
            (Nat::Symmetric, Some(at)) => self.sent[at].0,
            (Nat::Symmetric, None) => 5000 + self.restarts + self.sent.len() as u16,
            _ => self.observed().port(),
        };
        if known.is_none() {
            self.sent.push((port, to));
        }
        SocketAddr::new(self.observed().ip(), port)
    }

    fn lets_in(&self, port: u16, from: SocketAddr) -> bool {
        let fits = |remote: SocketAddr| match self.nat {
            Nat::Open => true,
            Nat::AddressRestricted => remote.ip() == from.ip(),
            Nat::PortRestricted | Nat::Symmetric => remote == from,
        };
        (self.nat == Nat::Open && port == self.observed().port())
            || self.sent.iter().any(|(mapped, remote)| *mapped == port && fits(*remote))
    }

    fn run(&mut self, act: impl FnOnce(&mut PathAgent, &mut Context<'_>)) {
        let mut cx = Context {
            rng: &mut self.rng,
            counters: &mut self.counters,
            budget: &mut self.budget,
            network: &self.network,
            allocations: &self.allocations,
            keepalive: Duration::from_secs(20),
            has_choice: false,
            concurrent_attempts: 1,
            is_awaited: false,
            is_repair_queued: self.is_repair_queued,
            stream_lag: Duration::ZERO,
            is_observed: [true, false],
        };
        act(&mut self.path, &mut cx);
    }
}

#[derive(Debug)]
struct Packet {
    at: Instant,
    from: SocketAddr,
    to: SocketAddr,
    payload: Vec<u8>,
}

struct World {
    now: Instant,
    nodes: [Node; 2],
    packets: Vec<Packet>,
    tickets: u8,
    /// All packets get lost.
    is_cut: bool,
    /// The longest packet that passes without the relay.
    direct_mtu: usize,
}

impl World {
    fn new(nats: [Nat; 2], is_relayed: bool) -> Self {
        let nodes = [Node::new(1, nats[0], is_relayed), Node::new(2, nats[1], is_relayed)];
        Self {
            now: start_of_time(),
            nodes,
            packets: Vec::new(),
            tickets: 0,
            is_cut: false,
            direct_mtu: usize::MAX,
        }
    }

    /// Gives both a ticket, as a server would.
    fn introduce(&mut self) {
        self.introduce_with(|_, _| ());
    }

    /// `adjust` changes the introduction of each node.
    fn introduce_with(&mut self, adjust: impl Fn(usize, &mut TicketParams)) {
        self.tickets += 1;
        let ticket = TicketId::from_bytes([self.tickets; 16]);
        let first = 2 * self.tickets;
        let key = |direction| Key::of_ticket(&TicketKey::from_bytes([first + direction; 32]));
        for at in [0, 1] {
            let peer = &self.nodes[1 - at];
            let candidate = Candidate { kind: CandidateKind::Srflx, addr: peer.observed() };
            let remotes = [peer.relayed_addr()];
            let has_relay = !peer.allocations.granted.is_empty();
            let mut introduced = TicketParams {
                keys: TicketKeys { ticket, send: key(at as u8), recv: key(1 - at as u8) },
                candidates: vec![candidate],
                own: None,
                peer: None,
                window: None,
                start_in: Duration::ZERO,
                expires_in: Duration::from_secs(10),
                is_active: true,
                is_probe: false,
                is_requested: true,
                since: self.now,
            };
            adjust(at, &mut introduced);
            self.tell(at, Input::Introduced(Box::new(introduced)));
            if has_relay {
                self.tell(at, Input::Relayed { ticket, remotes: &remotes });
            }
        }
    }

    fn tell(&mut self, at: usize, input: Input<'_>) {
        let now = self.now;
        self.nodes[at].run(|path, cx| path.handle(now, cx, input));
        self.carry_out(at);
    }

    fn carry_out(&mut self, at: usize) {
        while let Some(output) = self.nodes[at].path.poll_output() {
            let node = &mut self.nodes[at];
            match output {
                Output::Transmit { pair, payload, .. } => {
                    let (from, trips) = match pair.base {
                        Base::Relay(_) => (node.relayed_addr(), 2),
                        Base::Main | Base::Extra(_) => (node.leave(pair.remote), 1),
                        Base::DataChannel(_) => (SyntheticAddr::of(&node.id).socket_addr(), 1),
                        Base::Carrier(_) => panic!("there is no third node"),
                    };
                    self.packets.push(Packet { at: self.now + TRIP * trips, from, to: pair.remote, payload });
                }
                Output::Bind { pair, .. } => {
                    let is_relayed = matches!(pair.base, Base::Relay(_));
                    if is_relayed && node.allocations.channels.insert(pair) {
                        self.tell(at, Input::Channel { pair, is_bound: true });
                    }
                }
                Output::DataChannel { id, command } => self.command_channel(at, id, command),
                Output::Path(path) => node.selected = path,
                Output::Lost { .. } => node.losses += 1,
                Output::Introduce(Reason::Roam) => node.introductions += 1,
                _ => {}
            }
        }
    }

    fn deliver(&mut self, packet: &Packet) {
        for at in [0, 1] {
            let node = &self.nodes[at];
            let is_relayed = packet.to == node.relayed_addr();
            let is_let_in =
                packet.to.ip() == node.observed().ip() && node.lets_in(packet.to.port(), packet.from);
            let fits =
                packet.payload.len() <= self.direct_mtu || packet.from.ip() == node.relayed_addr().ip();
            let channel = self.channel_base(at, packet);
            if !(channel.is_some() || is_relayed || (is_let_in && fits)) {
                continue;
            }
            let base = if is_relayed { Base::Relay(ALLOCATION) } else { channel.unwrap_or(Base::Main) };
            let pair = CandidatePair { base, remote: packet.from };
            let datagram = Datagram::parse(&packet.payload).expect("a STUN message");
            if datagram.class() == Class::Request {
                let name = datagram.username().expect("a name");
                assert!(senders(&node.id, name).expect("a sender").contains(&self.nodes[1 - at].id));
                if let Some(ticket) = node.path.authenticate(&datagram) {
                    self.tell(at, Input::Check { pair, ticket, check: &datagram });
                }
            } else if datagram.is_signal() {
                let ticket = node.path.authenticate(&datagram).expect("a known ticket");
                self.tell(at, Input::Signal { pair, ticket, message: &datagram });
            } else {
                self.tell(at, Input::CheckResponse { pair, response: &datagram });
            }
        }
    }

    fn run_for(&mut self, span: Duration) {
        let end = self.now + span;
        loop {
            let timeouts = self.nodes.iter().filter_map(|node| node.path.poll_timeout());
            let next = timeouts.chain(self.packets.iter().map(|packet| packet.at)).min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            self.now = next.max(self.now);
            let (due, later) = self.packets.drain(..).partition(|packet| packet.at <= next);
            self.packets = later;
            let due: Vec<Packet> = due;
            if !self.is_cut {
                due.iter().for_each(|packet| self.deliver(packet));
            }
            for at in [0, 1] {
                let now = self.now;
                self.nodes[at].run(|path, cx| path.handle_timeout(now, cx));
                self.carry_out(at);
            }
        }
        self.now = end;
    }

    fn kinds(&self) -> [Option<PathKind>; 2] {
        [0, 1].map(|at| self.nodes[at].selected.map(|path| path.kind))
    }
}

#[test]
fn which_nats_meet_directly() {
    use Nat::{AddressRestricted, Open, PortRestricted, Symmetric};
    let (direct, relayed) = (Some(PathKind::Direct), Some(PathKind::Relayed));
    let cases = [
        ([PortRestricted, PortRestricted], direct, direct),
        ([Open, Symmetric], direct, direct),
        // A port that nobody named is found by the peer's own check.
        ([AddressRestricted, Symmetric], direct, direct),
        ([PortRestricted, Symmetric], None, relayed),
        ([Symmetric, Symmetric], None, relayed),
    ];
    for (nats, alone, with_relays) in cases {
        for (is_relayed, expect) in [(false, alone), (true, with_relays)] {
            let mut world = World::new(nats, is_relayed);
            world.introduce();
            world.run_for(Duration::from_secs(12));
            assert_eq!(world.kinds(), [expect; 2], "{nats:?} {is_relayed}");
            let is_finished = world.nodes.iter().map(|node| node.path.is_finished());
            assert!(is_finished.into_iter().all(|is_finished| is_finished == expect.is_none()), "{nats:?}");
        }
    }
}

#[test]
fn a_black_hole_is_left_for_the_relay_until_it_passes_long_packets() {
    let mut world = World::new([Nat::PortRestricted; 2], true);
    world.introduce();
    world.run_for(Duration::from_secs(5));
    for (mtu, kind) in [
        (1_200, PathKind::Direct),
        (1_199, PathKind::Relayed),
        (1_000, PathKind::Relayed),
        (1_200, PathKind::Direct),
    ] {
        world.direct_mtu = mtu;
        world.tell(0, Input::ProbeSize { is_doubted: true });
        world.run_for(Duration::from_secs(12));
        assert_eq!(world.kinds(), [Some(kind); 2], "{mtu}");
    }
}

#[test]
fn a_black_hole_without_a_relayed_pair_asks_for_one() {
    let mut world = World::new([Nat::PortRestricted; 2], true);
    world.introduce();
    world.run_for(Duration::from_secs(200));
    world.direct_mtu = 1_000;
    world.tell(0, Input::ProbeSize { is_doubted: true });
    world.run_for(Duration::from_secs(1));
    assert_eq!((world.kinds()[0], world.nodes[0].introductions), (Some(PathKind::Direct), 1));
    world.introduce();
    world.run_for(Duration::from_secs(30));
    assert_eq!(world.kinds()[0], Some(PathKind::Relayed));
}

#[test]
fn an_outage_is_no_black_hole() {
    let mut world = World::new([Nat::PortRestricted; 2], true);
    world.introduce();
    world.run_for(Duration::from_secs(5));
    world.is_cut = true;
    world.tell(0, Input::ProbeSize { is_doubted: true });
    world.run_for(Duration::from_secs(3));
    world.is_cut = false;
    world.run_for(Duration::from_secs(1));
    world.tell(0, Input::DataLost(DataLoss::Silence));
    assert_eq!(world.nodes[0].path.black_hole(), None);
}

/// Reports that QUIC is silent although a probe passes, and returns whether the path avoids UDP.
fn blames_udp_for_silence(world: &mut World) -> bool {
    world.tell(0, Input::ProbeSize { is_doubted: true });
    world.run_for(Duration::from_secs(2));
    world.tell(0, Input::DataLost(DataLoss::Silence));

    world.nodes[0].path.black_hole().is_some()
}

#[test]
fn udp_is_not_blamed_while_the_peer_may_still_be_recovering() {
    let mut world = World::new([Nat::PortRestricted; 2], true);
    world.introduce();
    world.run_for(Duration::from_secs(12));

    world.is_cut = true;
    world.tell(0, Input::Unheard);
    world.run_for(Duration::from_secs(1));
    world.is_cut = false;
    world.run_for(Duration::from_secs(1));
    assert!(!blames_udp_for_silence(&mut world));

    world.run_for(Duration::from_secs(3));
    assert!(blames_udp_for_silence(&mut world));
}

#[test]
fn udp_is_not_blamed_for_loss_behind_a_queue() {
    for (queue, is_blamed) in [(Duration::ZERO, true), (Duration::from_millis(400), false)] {
        let mut world = World::new([Nat::PortRestricted; 2], true);
        world.introduce();
        world.run_for(Duration::from_secs(12));

        world.tell(0, Input::Unheard);
        for packet in &mut world.packets {
            packet.at += queue;
        }
        world.run_for(Duration::from_secs(1));
        world.tell(0, Input::DataLost(DataLoss::Heavy));

        assert_eq!(world.nodes[0].path.black_hole().is_some(), is_blamed, "{queue:?}");
    }
}

/// Two cones open for each other in one trip, so the second check is answered after two more.
#[test]
fn a_direct_path_takes_two_round_trips() {
    let mut world = World::new([Nat::PortRestricted; 2], false);
    world.introduce();
    world.run_for(2 * 2 * TRIP);
    assert_eq!(world.kinds(), [Some(PathKind::Direct); 2]);
    let elapsed = world.nodes[0].selected.expect("a path").elapsed;
    assert!(elapsed <= 2 * 2 * TRIP && elapsed >= 2 * TRIP, "{elapsed:?}");
}

#[test]
fn a_path_follows_a_nat_that_has_restarted() {
    let mut world = World::new([Nat::PortRestricted; 2], false);
    world.introduce();
    world.run_for(Duration::from_secs(12));
    world.nodes[0].restarts += 1;
    world.nodes[0].sent.clear();
    world.tell(0, Input::Rebound);
    assert_eq!(world.nodes[0].introductions, 1, "the peer's NAT lets in nothing from the new mapping");
    world.introduce();
    world.run_for(Duration::from_secs(12));
    let moved = world.nodes[1].selected.expect("a path").pair;
    assert_eq!(moved, CandidatePair::main(world.nodes[0].observed()));
    assert_eq!(world.nodes.each_ref().map(|node| node.losses), [0, 0]);
}

#[test]
fn a_silent_peer_is_given_up_and_its_owner_told_once() {
    let mut world = World::new([Nat::PortRestricted; 2], false);
    world.introduce();
    world.run_for(Duration::from_secs(12));
    world.is_cut = true;
    world.tell(0, Input::Busy);
    world.run_for(Duration::from_secs(10));
    let node = &world.nodes[0];
    assert_eq!((node.selected, node.losses, node.path.is_finished()), (None, 1, true));
    assert_eq!(node.path.poll_timeout(), None);
}

#[test]
fn an_overloaded_peer_is_given_up_later() {
    let mut world = World::new([Nat::PortRestricted; 2], false);
    world.introduce();
    world.run_for(Duration::from_secs(12));

    world.is_cut = true;
    world.nodes[0].is_repair_queued = true;
    world.tell(0, Input::Busy);
    world.run_for(Duration::from_secs(20));
    assert_eq!(world.nodes[0].losses, 0);

    world.run_for(Duration::from_secs(10));
    assert_eq!(world.nodes[0].losses, 1);
}

#[test]
fn nothing_is_sent_without_a_ticket() {
    let mut world = World::new([Nat::Open; 2], true);
    let inputs = [
        Input::Hold,
        Input::Busy,
        Input::Unheard,
        Input::Revalidate,
        Input::NewNetwork,
        Input::Allocated(ALLOCATION),
    ];
    for input in inputs {
        world.tell(0, input);
    }
    world.run_for(Duration::from_secs(60));
    assert_eq!(world.nodes[0].counters.checks_sent, 0);
    assert!(world.packets.is_empty());
}

/// The peer takes a check that comes by its relay for a sign that this NAT is open, and sends there at once. The start may be due later
/// than that, because a busy server measures round trips wrongly.
#[test]
fn a_nat_that_early_packets_confuse_is_opened_before_any_relayed_check() {
    let confused = NatBehavior {
        mapping: Some(Mapping::EndpointIndependent),
        filtering: Some(Filtering::AddressAndPortDependent),
        allocator: None,
        hairpin: None,
        early_inbound: Some(true),
        port_reuse: None,
        lifetime_s: None,
        double_nat: None,
        depth: None,
        udp_blocked: false,
    };
    for start_in_ms in [0, 1, 10, 19, 20, 100] {
        let mut world = World::new([Nat::PortRestricted; 2], true);
        world.introduce_with(|at, introduced| {
            if at == 0 {
                (introduced.own, introduced.start_in) = (Some(confused), Duration::from_millis(start_in_ms));
            }
        });
        let first = world.packets.first().map(|packet| packet.to);
        assert_eq!(first, Some(world.nodes[1].observed()), "with a start in {start_in_ms} ms");
    }
}

#[test]
fn an_allocation_is_in_use_from_the_first_answer_through_it() {
    let mut world = World::new([Nat::Symmetric; 2], true);
    world.introduce();
    assert!(!world.nodes[0].path.uses(ALLOCATION));
    let relayed = world.nodes[0].relayed_addr();
    let is_answer = |packet: &Packet| {
        packet.from == relayed && Datagram::parse(&packet.payload).unwrap().class() == Class::Success
    };
    let has_answered = (0..100).any(|_| {
        world.run_for(TRIP / 4);
        world.packets.iter().any(is_answer)
    });
    assert!(has_answered && world.nodes[0].selected.is_none());
    assert!(world.nodes[0].path.uses(ALLOCATION));
}
