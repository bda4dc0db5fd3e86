//! Offloads: a shell that follows their orders and allowances relays only what the machine would relay, within the same rates.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::PresenceId;
use meetpoint_turn::message::{CHANNEL_BIND, REFRESH};
use meetpoint_turn::{
    Allowance, ByteRate, Config, Holder, Input, Offload, OffloadId, OffloadTraffic, Output, RENEWAL_INTERVAL,
    Traffic, attr, node_user,
};
use proptest::prelude::*;

use crate::common::{CLIENT, PRIMARY_MAIN, addr};
use crate::turn::{Attr, CHANNEL, Client, END, PEER, TurnRig, channel_data, with};

/// Enough packets to start an offload.
pub(crate) const BURST: usize = 40;

struct Started {
    offload: Offload,
    allowance: Option<Allowance>,
    traffic: OffloadTraffic,
}

/// A machine with a shell that offloads.
struct Shell {
    turn: TurnRig,
    started: BTreeMap<OffloadId, Started>,
}

impl Shell {
    fn new(change: impl FnOnce(&mut Config)) -> Self {
        let turn = with(|config| {
            config.relay.as_mut().expect("a relay").max_offloads = 4;
            change(config);
        });
        Self { turn, started: BTreeMap::new() }
    }

    /// A client whose channel leads to [`PEER`].
    fn client(&mut self, user: &str, source: &str) -> Client {
        let client = self.turn.client(user, source);
        self.turn.allocate(&client);
        assert_eq!(self.turn.bind(&client, CHANNEL, PEER), None);
        client
    }

    /// Carries out the orders about offloads, and returns all outputs.
    fn run(&mut self) -> Vec<Output> {
        let outputs = self.turn.run();
        for output in &outputs {
            match output {
                Output::StartOffload { id, offload } => {
                    let started =
                        Started { offload: **offload, allowance: None, traffic: OffloadTraffic::default() };
                    assert!(id.index() < 4 && self.started.insert(*id, started).is_none());
                }
                Output::StopOffload { id } => {
                    let traffic = self.started.remove(id).expect("it was started").traffic;
                    self.turn
                        .rig
                        .server
                        .handle(self.turn.rig.now, Input::OffloadStopped { id: *id, traffic });
                }
                _ => {}
            }
        }
        outputs
    }

    /// Lets time pass, and renews all offloads.
    fn pass(&mut self, time: Duration) {
        self.turn.rig.pass(time);
        let (now, server) = (self.turn.rig.now, &mut self.turn.rig.server);
        server.handle_timeout(now);
        for (id, started) in &mut self.started {
            started.allowance = server.renew_offload(now, *id, started.traffic);
        }
        self.run();
    }

    /// Gives the machine ChannelData of a client, and returns whether it was relayed.
    fn by_machine(&mut self, client: &str, len: usize) -> bool {
        let (datagram, rig) = (channel_data(CHANNEL, &vec![0; len]), &mut self.turn.rig);
        let is_relayed = rig.server.datagram(rig.now, PRIMARY_MAIN, None, addr(client), &datagram).is_some();
        self.run();
        is_relayed
    }

    /// The client's offload, if its allowance has room for so many bytes.
    fn allowed(&mut self, client: &str, len: usize) -> Option<&mut Started> {
        let now = self.turn.rig.now;
        self.started.values_mut().filter(|started| started.offload.client == addr(client)).find(|started| {
            let bytes = started.traffic.to_peer.bytes + len as u64;
            started.allowance.is_some_and(|allowance| now < allowance.until && bytes <= allowance.max_bytes)
        })
    }

    /// Relays a client's packet to its peer, by the offload if that is allowed.
    fn send(&mut self, client: &str, len: usize) -> bool {
        let Some(started) = self.allowed(client, len) else { return self.by_machine(client, len) };
        started.traffic.to_peer += Traffic { packets: 1, bytes: len as u64 };
        true
    }

    fn make_busy(&mut self, client: &str) {
        (0..BURST).for_each(|_| _ = self.send(client, 100));
        self.pass(RENEWAL_INTERVAL);
    }
}

#[test]
fn only_busy_channels_are_offloaded() {
    let mut shell = Shell::new(|_| {});
    shell.client("alice", CLIENT);
    for _ in 0..2 * BURST {
        assert!(shell.send(CLIENT, 100));
        shell.pass(Duration::from_secs(1));
        assert!(shell.started.is_empty());
    }
    shell.make_busy(CLIENT);
    let offload = shell.allowed(CLIENT, 100).expect("an offload").offload;
    assert_eq!((offload.channel, offload.peer, offload.inside), (CHANNEL, addr(PEER), None));
    shell.pass(Duration::from_secs(9));
    assert!(shell.started.is_empty());
}

#[test]
fn an_offload_stops_before_the_end_of_its_allocation_is_confirmed_and_its_traffic_is_counted() {
    let mut shell = Shell::new(|_| {});
    let client = shell.client("alice", CLIENT);
    shell.make_busy(CLIENT);
    (0..10).for_each(|_| _ = shell.send(CLIENT, 100));
    let end = shell.turn.request(&client, REFRESH, &[END]);
    shell.turn.rig.hear(CLIENT, &end);
    assert!(matches!(shell.run()[..], [Output::StopOffload { .. }, Output::Transmit { .. }]));
    let counters = shell.turn.rig.counters().relay;
    assert_eq!(counters.offloaded, Traffic { packets: 10, bytes: 1000 });
    assert_eq!(counters.to_peer, Traffic { packets: BURST as u64 + 10, bytes: BURST as u64 * 100 + 1000 });
}

#[test]
fn each_rate_holds_and_is_reached() {
    const PER_S: u64 = 1_000_000;
    const BURST_BYTES: u64 = PER_S / 5;
    for which in 0..4 {
        // Half of the rate, and three times as much.
        for (packets_per_interval, is_too_much) in [(12, false), (75, true)] {
            let mut shell = Shell::new(|config| {
                let limits = &mut config.limits.relay;
                let rates = [
                    &mut limits.rate,
                    &mut limits.rate_per_user,
                    &mut limits.rate_per_source,
                    &mut limits.rate_total,
                ];
                *rates[which] = ByteRate::new(PER_S, BURST_BYTES);
            });
            shell.client("alice", CLIENT);
            for _ in 0..200 {
                (0..packets_per_interval).for_each(|_| _ = shell.send(CLIENT, 1000));
                shell.pass(RENEWAL_INTERVAL);
            }
            let counters = shell.turn.rig.counters().relay;
            if is_too_much {
                assert!(
                    (5 * PER_S..=5 * PER_S + BURST_BYTES).contains(&counters.to_peer.bytes),
                    "{which}: {counters:?}"
                );
            } else {
                assert_eq!(counters.to_peer.packets, 200 * packets_per_interval, "{which}");
                assert!(counters.offloaded.packets > 190 * packets_per_interval, "{which}: {counters:?}");
            }
        }
    }
}

#[test]
fn ports_of_this_machine_are_not_offloaded() {
    let mut shell = Shell::new(|config| {
        config.relay.as_mut().expect("a relay").allow = vec!["20.0.0.0/24".parse().expect("a block")];
    });
    let client = shell.turn.client("alice", CLIENT);
    shell.turn.allocate(&client);
    assert_eq!(shell.turn.bind(&client, CHANNEL, "20.0.0.9:7000"), None);
    shell.make_busy(CLIENT);
    assert!(shell.send(CLIENT, 100) && shell.started.is_empty());
}

const BUSY_STEP_MS: u64 = 6000;
const SOURCES: [&str; 3] = ["20.0.1.1:9", "20.0.1.2:9", "20.0.1.3:9"];

fn presence(node: usize) -> PresenceId {
    PresenceId::from_bytes([node as u8 + 1; PresenceId::LEN])
}

#[derive(Debug, Clone)]
enum Step {
    Allocate(usize),
    /// Binds the channel to another node's relayed address, or to [`PEER`] if both are the same.
    Bind(usize, usize),
    End(usize),
    Introduce(usize, usize, u64),
    Part(usize),
    Pass(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let node = || 0..SOURCES.len();
    prop_oneof![
        3 => node().prop_map(Step::Allocate),
        6 => (node(), node()).prop_map(|(a, b)| Step::Bind(a, b)),
        1 => node().prop_map(Step::End),
        4 => (node(), node(), prop_oneof![0..3_u64, Just(3600)]).prop_map(|(a, b, s)| Step::Introduce(a, b, s)),
        1 => node().prop_map(Step::Part),
        2 => prop_oneof![0..3000_u64, 298_000..301_000_u64].prop_map(Step::Pass),
    ]
}

/// Three nodes with few relay ports, so that a port soon has another holder.
struct Nodes {
    shell: Shell,
    relayed: [SocketAddr; 3],
}

impl Nodes {
    fn apply(&mut self, step: &Step) {
        let Self { shell, relayed } = self;
        let now = shell.turn.rig.now;
        let mut client = |node: usize| shell.turn.client(&node_user(&presence(node)), SOURCES[node]);
        match *step {
            Step::Allocate(node) => {
                if shell
                    .turn
                    .rig
                    .server
                    .allocations(now)
                    .all(|allocation| allocation.client != addr(SOURCES[node]))
                {
                    let client = shell.turn.client(&node_user(&presence(node)), SOURCES[node]);
                    relayed[node] = shell.turn.allocate(&client);
                }
            }
            Step::Bind(node, other) => {
                let (client, peer) = (client(node), if node == other { addr(PEER) } else { relayed[other] });
                let peer = peer.to_string();
                let [high, low] = CHANNEL.to_be_bytes();
                let number = [high, low, 0, 0];
                let attributes = [Attr::Raw(attr::CHANNEL_NUMBER, &number), Attr::Peer(&peer)];

                // Rebinding a channel stops its offload.
                let bind = shell.turn.request(&client, CHANNEL_BIND, &attributes);
                shell.turn.rig.hear(SOURCES[node], &bind);
                shell.run();
            }
            Step::End(node) => {
                let client = client(node);
                let end = shell.turn.request(&client, REFRESH, &[END]);
                shell.turn.rig.hear(SOURCES[node], &end);
                shell.run();
            }
            Step::Introduce(a, b, seconds) => {
                let input = Input::Introduced {
                    a: presence(a),
                    b: presence(b),
                    until: now + Duration::from_secs(seconds),
                };
                shell.turn.rig.server.handle(now, input);
            }
            Step::Part(node) => shell.turn.rig.server.handle(now, Input::Parted { node: presence(node) }),
            Step::Pass(ms) => {
                // In steps that are shorter than the idle timeout, so that offloads last until a permission or an introduction ends.
                for _ in 0..ms / BUSY_STEP_MS {
                    self.shell.pass(Duration::from_millis(BUSY_STEP_MS));
                    self.keep_busy();
                }
                self.shell.pass(Duration::from_millis(ms % BUSY_STEP_MS));
            }
        }
    }

    /// Gives the machine packets of all nodes, so that it samples both ends of each channel.
    fn keep_busy(&mut self) {
        for client in SOURCES {
            (0..BURST).for_each(|_| _ = self.shell.by_machine(client, 100));
        }
    }

    /// True if the offloads would relay a packet of this client, as the kernel combines them.
    fn would_relay(&mut self, client: &str) -> bool {
        let Some(first) = self.shell.allowed(client, 0).map(|started| started.offload) else { return false };
        let Some(own) = first.inside.map(|pair| pair.own) else { return true };
        let takes = |last: Offload, own: Holder| {
            (last.relayed, last.peer) == (first.peer, first.relayed)
                && last.inside.is_some_and(|pair| pair.sender == Some(own))
        };
        SOURCES
            .iter()
            .any(|receiver| self.shell.allowed(receiver, 0).is_some_and(|last| takes(last.offload, own)))
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn no_allowance_covers_a_packet_that_the_machine_would_drop(steps in proptest::collection::vec(step(), 1..40)) {
        let shell = Shell::new(|config| config.relay.as_mut().expect("a relay").ports = Some(50_000..=50_002));
        let mut nodes = Nodes { shell, relayed: [addr(PEER); 3] };
        let call = [Step::Allocate(0), Step::Allocate(1), Step::Bind(0, 1), Step::Bind(1, 0), Step::Introduce(0, 1, 3600)];
        for step in call.iter().chain(&steps) {
            nodes.apply(step);
            nodes.shell.pass(RENEWAL_INTERVAL);
            // The last moment of the allowances, if no renewal comes.
            nodes.shell.turn.rig.pass(Duration::from_millis(499));
            for client in SOURCES {
                prop_assert!(!nodes.would_relay(client) || nodes.shell.by_machine(client, 0), "{client} after {step:?}");
            }
            nodes.keep_busy();
        }
    }
}
