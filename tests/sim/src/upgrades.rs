//! A random history of the README's server, which has one address and no relay.
//!
//! The server shares a NAT with some of its nodes, many of which run in containers. Each step is a
//! burst of overlapping events, such as a restart while UDP is blocked. After each step has settled,
//! three rules must hold:
//!
//! * A passing condition never ends a node.
//! * An upgrade never disconnects a pair, and connects the nodes on the internet.
//! * What a node's events report is true.
//!
//! The expectations follow from the world, and never from what a node or the server believes.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_agent::Input;
use meetpoint_lab::rng::SeededRng;
use meetpoint_proto::{ClusterNetwork, Code, EffectiveNetwork, NodeId, Reachability};

use super::containers::{CONTAINER_IP, ContainerHost, DOCKER_NAT};
use super::middlebox::MiddleboxKind;
use super::nats::Nat;
use super::transport::SERVER_SITE;
use super::world::{Claims, Conditions, ServerLocation, World};

const STEPS: usize = 6;
const MAX_NODES: usize = 8;
/// The sites on the internet, which follow the server's own.
const HOMES: [usize; 2] = [1, 2];
/// The time in which a step takes effect: a member's probation, and then a whole backoff.
const SETTLE_TIME: Duration = Duration::from_secs(120);
/// The lifetime of a ticket, with some slack.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(12);

/// Where a node runs.
#[derive(Debug, Clone, Copy)]
struct Place {
    site: usize,
    container: Option<ContainerHost>,
}

/// What the model knows about a node.
#[derive(Debug)]
struct Subject {
    place: Place,
    is_running: bool,
    /// The node was certainly a member of the cluster while it was public.
    has_passed_public: bool,
    /// Something may have made the node fail a check that it had never passed.
    may_end: bool,
}

/// The result of a history.
#[derive(Debug)]
pub struct UpgradeReport {
    pub story: Vec<String>,
    /// The broken rules.
    pub faults: Vec<String>,
    /// The situations that the rules were checked in.
    pub coverage: BTreeSet<&'static str>,
}

/// One random history.
pub struct UpgradeHistory {
    rng: SeededRng,
    world: World,
    server_ip: IpAddr,
    /// The server runs on a rented machine, and its site is the Docker bridge of that machine.
    is_rented: bool,
    is_udp_blocked: [bool; 3],
    subjects: Vec<Subject>,
    requests: u32,
    report: UpgradeReport,
}

impl UpgradeHistory {
    pub fn new(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed ^ 0x0B6E);
        let one_way = [rng.below(40), rng.below(40)].map(|ms| Duration::from_millis(ms + 1));
        let conditions =
            Conditions { one_way, jitter: Duration::ZERO, loss_permille: 0, json: rng.chance(100) };

        let is_rented = rng.chance(300);
        let server_ip = IpAddr::from(if is_rented { [172, 17, 0, 1] } else { [10, 0, 0, 10] });
        let mut world = World::new(seed, ServerLocation::BehindNat(server_ip), conditions);

        let router = if is_rented { DOCKER_NAT } else { Nat::PortRestricted.kind() };
        let hairpin = is_rented || rng.chance(500);
        world.add_site(Some(MiddleboxKind { hairpin, ..router }));
        let homes =
            HOMES.map(|_| rng.pick(&[Nat::PortRestricted, Nat::AddressRestricted, Nat::EarlyInbound]));
        for home in homes {
            world.add_site(Some(home.kind()));
        }

        let story = vec![format!("history {seed}: rented {is_rented}, hairpin {hairpin}, homes {homes:?}")];
        Self {
            rng,
            world,
            server_ip,
            is_rented,
            is_udp_blocked: [false; 3],
            subjects: Vec::new(),
            requests: 0,
            report: UpgradeReport { story, faults: Vec::new(), coverage: BTreeSet::new() },
        }
    }

    pub fn run(mut self) -> UpgradeReport {
        for _ in 0..3 {
            self.start_node();
        }
        self.check_after_settling();

        for _ in 0..STEPS {
            if !self.report.faults.is_empty() {
                break;
            }

            for _ in 0..=self.rng.below(3) {
                self.event();
                let gap = self.rng.pick(&[0, 1, 8, 30]);
                self.wait(Duration::from_secs(gap));
            }
            if self.rng.chance(600) {
                self.heal();
            }
            self.check_after_settling();
        }

        self.report.faults.append(&mut self.world.violations);
        self.report
    }

    fn event(&mut self) {
        let node = self.rng.below(self.subjects.len() as u64) as usize;

        match self.rng.below(12) {
            0..=2 if !self.is_public() => self.set_network(EffectiveNetwork::Public, "a seed is registered"),
            0..=2 if self.rng.chance(500) => self.become_private(),
            0..=4 => self.start_node(),
            5 | 6 => {
                self.note("the server restarts");
                self.world.restart_server();
            }
            7 | 8 => {
                let site = self.rng.pick(&HOMES);
                self.note(&format!("UDP is blocked at site {site}"));
                self.is_udp_blocked[site] = true;
                self.world.block_udp(site, true);
            }
            9 => {
                self.note("the server's firewall blocks STUN");
                self.world.is_stun_blocked = true;
            }
            10 => {
                self.note(&format!("node {node} is unplugged"));
                self.world.unplug(node, true);
            }
            _ => {
                self.note(&format!("node {node} leaves"));
                self.subjects[node].is_running = false;
                self.world.input(node, Input::Leave);
            }
        }

        self.note_risks();
    }

    fn become_private(&mut self) {
        if self.rng.chance(500) {
            self.set_network(EffectiveNetwork::Private, "the seed is deleted");
        } else {
            self.set_network(EffectiveNetwork::Private, "the server restarts without its public address");
            self.world.restart_server();
        }
    }

    fn heal(&mut self) {
        self.note("all firewalls and links are repaired");
        self.world.is_stun_blocked = false;
        self.is_udp_blocked = [false; 3];

        for site in HOMES {
            self.world.block_udp(site, false);
        }
        for node in 0..self.subjects.len() {
            self.world.unplug(node, false);
        }
    }

    fn set_network(&mut self, effective: EffectiveNetwork, cause: &str) {
        self.note(cause);
        self.world.set_cluster(ClusterNetwork::Dynamic, effective, false);
    }

    fn start_node(&mut self) {
        let number = self.subjects.len();
        if number == MAX_NODES {
            return;
        }

        let site = if self.is_public() && self.rng.chance(700) { self.rng.pick(&HOMES) } else { SERVER_SITE };
        let is_on_bridge = site == SERVER_SITE && self.is_rented;
        let host = 20 + number as u8;
        let ip = IpAddr::from(if is_on_bridge {
            Ipv4Addr::new(172, 17, 0, host)
        } else {
            Ipv4Addr::new(10, 0, site as u8, host)
        });

        let is_server_taken = self.subjects.iter().any(|subject| self.is_on_server(subject.place));
        let host_ip =
            if site == SERVER_SITE && !is_server_taken && self.rng.chance(300) { self.server_ip } else { ip };
        let container = ContainerHost { ip: host_ip, is_published: self.rng.chance(400) };
        let container = (!is_on_bridge && self.rng.chance(600)).then_some(container);

        self.note(&format!("node {number} starts at site {site} in {container:?}"));
        let key = SigningKey::from_bytes(&[100 + number as u8; 32]);
        let ip = if container.is_some() { CONTAINER_IP } else { ip };
        self.world.add_node_as(site, ip, 24, key, Claims { container, ..Claims::default() });

        let place = Place { site, container };
        self.subjects.push(Subject { place, is_running: true, has_passed_public: false, may_end: false });
    }

    fn note(&mut self, text: &str) {
        self.report.story.push(format!("{:>6.1} s: {text}", self.world.now().as_secs_f64()));
    }

    fn wait(&mut self, time: Duration) {
        self.world.run_until(self.world.now() + time, |_| false);
    }

    fn is_public(&self) -> bool {
        self.world.effective() == EffectiveNetwork::Public
    }

    fn is_on_server(&self, place: Place) -> bool {
        place.container.is_some_and(|host| host.ip == self.server_ip)
    }

    fn has_udp(&self, node: usize) -> bool {
        !self.world.is_stun_blocked && !self.is_udp_blocked[self.subjects[node].place.site]
    }

    /// Returns why the admission rules reject a node now.
    fn obstacle(&self, node: usize) -> Option<Code> {
        if self.is_public() {
            (!self.has_udp(node)).then_some(Code::Unreachable)
        } else {
            (self.subjects[node].place.site != SERVER_SITE).then_some(Code::PublicNodeInPrivateCluster)
        }
    }

    /// Marks the nodes that may be about to fail their first check.
    fn note_risks(&mut self) {
        for node in 0..self.subjects.len() {
            let is_at_risk = self.obstacle(node).is_some() && !self.subjects[node].has_passed_public;
            self.subjects[node].may_end |= is_at_risk;
        }
    }

    fn check_after_settling(&mut self) {
        self.wait(SETTLE_TIME);

        for node in 0..self.subjects.len() {
            if let Err(fault) = self.check_survival(node).and_then(|()| self.check_state(node)) {
                self.report.faults.push(format!("node {node} {fault}"));
            }
        }

        let members: Vec<usize> = (0..self.subjects.len()).filter(|node| self.is_admitted(*node)).collect();
        for &from in &members {
            let to = self.rng.pick(&members);
            if from != to && self.can_connect(from, to) {
                self.check_pair(from, to);
            }
        }
    }

    /// Returns whether the rules admit a running node now.
    fn is_admitted(&self, node: usize) -> bool {
        self.subjects[node].is_running
            && !self.world.nodes[node].is_unplugged
            && self.obstacle(node).is_none()
    }

    /// Checks that a node has only ended if it has failed a check for the first time.
    fn check_survival(&mut self, node: usize) -> Result<(), String> {
        let end = self.world.nodes[node].over.clone();
        if let Some(end) = end.filter(|_| self.subjects[node].is_running) {
            self.subjects[node].is_running = false;
            if !self.subjects[node].may_end {
                return Err(format!("has ended with {end:?}"));
            }
            self.report.coverage.insert("a first check fails");
        }

        if self.is_admitted(node) {
            self.subjects[node].has_passed_public |= self.world.effective() == EffectiveNetwork::Public;
            self.subjects[node].may_end = false;
        }
        Ok(())
    }

    /// Compares the fold of a node's events with the world.
    fn check_state(&mut self, node: usize) -> Result<(), String> {
        if !self.subjects[node].is_running {
            return Ok(());
        }

        let reported = &self.world.nodes[node].reported;
        let site = self.subjects[node].place.site;
        let is_unreachable = reported.reachability == Some(Reachability::PrivateOnly);
        let has_network = reported.network == Some(self.world.effective());

        let (situation, is_true) = match self.obstacle(node) {
            _ if self.world.nodes[node].is_unplugged => ("a node is offline", !reported.is_connected),
            // Each attempt has a short session, and a node that has not had to rejoin keeps its own.
            Some(Code::Unreachable) => (
                "a member has no UDP",
                has_network
                    && is_unreachable
                    && (reported.is_connected || reported.refusal == Some(Code::Unreachable)),
            ),
            Some(code) => (
                "a member is outside a private cluster",
                has_network && is_unreachable && !reported.is_connected && reported.refusal == Some(code),
            ),
            None => {
                let public_ip = self.world.external(site).filter(|_| self.is_public());
                let reported_ip =
                    reported.reachability.map(|found| found.public_address().map(|addr| addr.ip()));
                let has_peers = self.wrong_peers(node).is_empty();
                (
                    "a node is admitted",
                    has_network && reported.is_connected && reported_ip == Some(public_ip) && has_peers,
                )
            }
        };

        self.report.coverage.insert(situation);
        if is_true {
            Ok(())
        } else {
            Err(format!(
                "reports {reported:?} although {situation}; wrong peers: {:?}",
                self.wrong_peers(node)
            ))
        }
    }

    /// Returns the nodes that `node` lists although they are offline, or the reverse.
    fn wrong_peers(&self, node: usize) -> Vec<usize> {
        let listed: &BTreeSet<NodeId> = &self.world.nodes[node].reported.peers;
        let is_wrong = |peer: &usize| {
            let is_listed = listed.contains(&self.world.nodes[*peer].id);
            let is_gone = self.world.nodes[*peer].over.is_some() || self.world.nodes[*peer].is_unplugged;

            match self.obstacle(*peer) {
                Some(Code::Unreachable) if !is_gone => false,
                obstacle => is_listed == (is_gone || obstacle.is_some()),
            }
        };

        (0..self.subjects.len()).filter(|peer| *peer != node).filter(is_wrong).collect()
    }

    /// Returns whether two admitted nodes must be able to connect directly.
    fn can_connect(&self, a: usize, b: usize) -> bool {
        let places = [a, b].map(|node| self.subjects[node].place);
        let is_on_lan = |place: &Place| match place.container {
            None => true,
            // A node only learns its host's address from a server on the same site, but elsewhere.
            Some(host) => host.is_published && place.site == SERVER_SITE && !self.is_on_server(*place),
        };

        places[0].site != places[1].site || places.iter().any(is_on_lan)
    }

    fn check_pair(&mut self, from: usize, to: usize) {
        self.requests += 1;
        let request = self.requests;
        let peer = self.world.nodes[to].name.clone();
        self.world.input(from, Input::Connect { request, peer, wait: false });

        let deadline = self.world.now() + CONNECT_TIMEOUT;
        self.world.run_until(deadline, |world| world.nodes[from].ended.contains_key(&request));
        let result = self.world.nodes[from].ended.get(&request);
        if !matches!(result, Some(Ok(_))) {
            let time = self.world.now().as_secs_f64();
            self.report
                .faults
                .push(format!("{time:.1} s: node {from} cannot connect to node {to}: {result:?}"));
        }

        let places = [from, to].map(|node| self.subjects[node].place);
        self.report.coverage.insert(match places {
            [a, b] if a.site != b.site => "a pair connects over the internet",
            _ if places.iter().any(|place| self.is_on_server(*place)) => "a container on the server connects",
            _ if places.iter().all(|place| place.container.is_some()) => "two containers connect",
            _ => "a pair connects on a LAN",
        });

        // The next check must find a path of its own.
        self.wait(CONNECT_TIMEOUT);
        for (node, peer) in [(from, to), (to, from)] {
            let peer = self.world.nodes[peer].id;
            self.world.input(node, Input::Release { peer });
        }
    }
}
