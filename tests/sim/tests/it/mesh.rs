//! Many nodes behind different NATs connect concurrently.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::Duration;

use meetpoint::{Connection, Node, PathKind};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork};
use meetpoint_sim::live::{Hardware, MachineId, Network, Place, Process};
use meetpoint_sim::nats::Nat::{self, Block, DoubleNat, EarlyInbound, Open, PortRestricted, Random};
use meetpoint_sim::world::{Conditions, ServerLocation, World};
use parking_lot::Mutex;
use tokio::time::sleep;

/// The number of flows that a cheap router holds.
const ROUTER_CAPACITY: usize = 4_096;

/// Of the 190 pairs, only the 15 among the symmetric NATs cannot be direct.
const FLEET: [(Nat, usize); 6] =
    [(PortRestricted, 8), (EarlyInbound, 3), (DoubleNat, 1), (Random, 5), (Block, 1), (Open, 2)];

/// One node on each site.
struct Mesh {
    network: Network,
    nodes: Vec<(Process, Node)>,
    connections: Arc<Mutex<Vec<Connection>>>,
    errors: Arc<Mutex<Vec<String>>>,
    peak_flows: usize,
}

impl Mesh {
    async fn start(seed: u64, nats: &[Nat], rtt: Duration, has_relay: bool) -> Self {
        let conditions =
            Conditions { one_way: [rtt / 2; 2], jitter: Duration::ZERO, loss_permille: 0, json: false };
        let new_world = if has_relay { World::with_relay } else { World::new };
        let mut world = new_world(seed, ServerLocation::Internet, conditions);
        world.set_cluster(ClusterNetwork::Dynamic, EffectiveNetwork::Public, has_relay);

        for nat in nats {
            let site = world.add_site_behind(&nat.middleboxes());
            let ip = if *nat == Open { [20, 0, 10 + site as u8, 10] } else { [10, site as u8, 0, 10] };
            let place = Place { site, ip: ip.into(), is_in_container: false, is_published: false };
            world.add_machine(place, Hardware::default());
        }

        let network = Network::start(world);
        let mut nodes = Vec::new();
        for index in 0..nats.len() {
            let process = Process::start(&network, MachineId(index));
            let builder = network
                .builder(MachineId(index))
                .name(format!("node-{index}"))
                .join_token(network.with_world(|world| world.join_token()));
            let node = process.spawn(builder.start()).await.unwrap().unwrap();

            let acceptor = node.clone();
            process.spawn(async move {
                while let Some(connection) = acceptor.accept().await {
                    // The connection stays open for as long as the process runs.
                    std::mem::forget(connection);
                }
            });
            nodes.push((process, node));
        }

        Self { network, nodes, connections: Arc::default(), errors: Arc::default(), peak_flows: 0 }
    }

    fn dial(&self, from: usize, to: usize) {
        let (process, node) = self.nodes[from].clone();
        let connections = Arc::clone(&self.connections);
        let errors = Arc::clone(&self.errors);

        process.spawn(async move {
            match node.connect(format!("node-{to}")).await {
                Ok(connection) => connections.lock().push(connection),
                Err(error) => errors.lock().push(format!("{from} to {to}: {error}")),
            }
        });
    }

    async fn run_for(&mut self, seconds: u64) {
        for _ in 0..seconds {
            sleep(Duration::from_secs(1)).await;

            let flows = |world: &mut World| (0..self.nodes.len()).map(|site| world.flow_count(site)).max();
            self.peak_flows = self.peak_flows.max(self.network.with_world(flows).unwrap());
        }
    }

    fn direct_connections(&self) -> usize {
        let is_direct = |connection: &&Connection| connection.path().borrow().kind == PathKind::Direct;
        self.connections.lock().iter().filter(is_direct).count()
    }
}

#[tokio::test(start_paused = true)]
async fn twenty_nodes_that_all_dial_each_other_find_their_direct_paths() {
    let nats: Vec<Nat> = FLEET.into_iter().flat_map(|(nat, count)| vec![nat; count]).collect();
    let pairs = || (0..nats.len()).flat_map(|a| (0..nats.len()).map(move |b| (a, b))).filter(|(a, b)| a != b);

    for has_relay in [false, true] {
        let mut mesh = Mesh::start(1, &nats, Duration::from_millis(50), has_relay).await;
        mesh.run_for(7).await;
        pairs().for_each(|(from, to)| mesh.dial(from, to));

        mesh.run_for(10).await;
        let early = mesh.direct_connections();
        mesh.run_for(50).await;
        let late = mesh.direct_connections();

        println!("relay: {has_relay}, direct: {} and {}, flows: {}", early / 2, late / 2, mesh.peak_flows);
        assert!(early >= 2 * 165 && late >= 2 * 174, "{:#?}", mesh.errors.lock());
        assert!(mesh.peak_flows < ROUTER_CAPACITY);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crowd_of_phones_reaches_one_home_without_filling_its_router() {
    const PHONES: usize = 40;

    // The home joins last, so the first introductions precede the measurement of its NAT.
    let nats = [[Random; PHONES].as_slice(), &[PortRestricted]].concat();
    let mut mesh = Mesh::start(1, &nats, Duration::from_millis(150), false).await;
    (0..PHONES).for_each(|phone| mesh.dial(phone, PHONES));
    mesh.run_for(90).await;

    assert_eq!(mesh.direct_connections(), PHONES, "{:#?}", mesh.errors.lock());
    assert!(mesh.peak_flows < ROUTER_CAPACITY, "{} flows", mesh.peak_flows);
}
