//! A random history of one cluster: seeds are added, deleted and fail, nodes join, move and lose their connection, secrets
//! rotate. After each step, the state of the server and the nodes must match a model.
//!
//! The server is on the internet and on a LAN of its own, so that a PRIVATE cluster can become a PUBLIC one while it has members.
//! The model's expectations follow from the rules' tables, the NATs, and how long things take, and from nothing that the machines
//! said. The tables themselves are tested in `common/proto/src/rules`.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_agent::Ended;
use meetpoint_proto::addr::classify;
use meetpoint_proto::rules::{self, Admission, Found, NodeFacts, SeedFacts, StunOutcome};
use meetpoint_proto::{
    ClusterNetwork, Code, EffectiveNetwork, Evidence, Filtering, Mapping, NetworkClass, NetworkType,
};

use super::case::FILTERS;
use super::middlebox::{MiddleboxKind, Ports};
use super::world::{Claims, Conditions, ServerLocation, World};
use meetpoint_lab::rng::SeededRng;

const SERVER_ON_LAN: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
/// Sites by their numbers: the server's LAN, a home, and public hosts behind a firewall.
const LAN_SITE: usize = 0;
const HOME_SITE: usize = 1;
const HOSTS_SITE: usize = 2;
/// The steps of one history.
const STEPS: u64 = 12;
/// The most nodes that are alive at once.
const MAX_ALIVE: usize = 4;
/// The most nodes in one history.
const MAX_NODES: usize = 10;
/// The time that the rules give a failing member to meet them again.
const PROBATION: Duration = Duration::from_secs(60);
/// How long a node that joins may take to be seen by STUN.
const STUN_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a join, including the first delay after a broken connection.
const JOIN_TIMEOUT: Duration = Duration::from_secs(6);
/// Timeout for a node's class to settle after a change: its mapping is refreshed every 20 s, a dial-back follows the one before
/// after 10 s, and takes 2 s.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(45);
/// Timeout for a node's new mapping to be observed.
const REMAP_NOTICE_TIMEOUT: Duration = Duration::from_secs(22);
/// A connection is broken again only after this time, because an earlier break would make the node back off for long.
const MIN_STABLE_TIME: Duration = Duration::from_secs(40);
/// Timeout for a rejected node to return once the rules allow it. It may be in the middle of a
/// probation, followed by the longest backoff.
const RETURN_TIMEOUT: Duration = Duration::from_secs(135);
/// How late a verdict may be.
const MAX_VERDICT_DELAY: Duration = Duration::from_secs(8);

static KEYS: LazyLock<Vec<SigningKey>> =
    LazyLock::new(|| (0..MAX_NODES).map(|n| SigningKey::from_bytes(&[n as u8 + 100; 32])).collect());

/// A deliberate mistake in the model, to show that the comparison would detect it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// No mistake.
    None,
    /// Members that fail are out at once.
    NoProbation,
    /// Loopback nodes stay in a lifted cluster.
    LoopbackStays,
    /// An address-restricted NAT lets dial-backs in.
    RestrictedIsOpen,
    /// A seed that is down is no public seed.
    DownIsGone,
    /// A revoked token goes on to admit.
    TokensLast,
    /// A node that moved keeps its class.
    MovesDontMatter,
    /// Relayed nodes are always kept.
    RelayedStay,
    /// Every rejection is final.
    NoRetries,
}

impl Flaw {
    pub const ALL: [Self; 8] = [
        Self::NoProbation,
        Self::LoopbackStays,
        Self::RestrictedIsOpen,
        Self::DownIsGone,
        Self::TokensLast,
        Self::MovesDontMatter,
        Self::RelayedStay,
        Self::NoRetries,
    ];
}

#[derive(Debug, Clone, Copy)]
struct Seed {
    public: bool,
    is_up: bool,
}

/// Whether a node is, and will be, a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expectation {
    /// A member, whose class is the one that the rules give from `settled` on.
    In { settled: Duration },
    /// A member till `from` (if it had been one before), gone by `by`.
    Leaving { from: Duration, by: Duration, reason: Code },
    /// Rejected, but still trying. From `settled` on, it is a member if the rules allow that.
    Retrying { settled: Duration },
    /// Rejected for good.
    Out,
}

/// Whether a node has satisfied the rules of a public cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Passed {
    No,
    /// The rules allowed it, but perhaps not for long enough.
    Perhaps,
    Yes,
}

/// A node as the model sees it.
#[derive(Debug, Clone, Copy)]
struct ModelNode {
    site: usize,
    ip: IpAddr,
    declared: Option<NetworkType>,
    named: Option<IpAddr>,
    token: usize,
    /// The source address of the node's control connection.
    source: IpAddr,
    joined: Duration,
    has_joined: bool,
    passed_public: Passed,
    expectation: Expectation,
}

/// One random history: the simulated world, and the model beside it.
pub struct History {
    seed: u64,
    flaw: Flaw,
    rng: SeededRng,
    world: World,
    kind: ClusterNetwork,
    middleboxes: [MiddleboxKind; 3],
    blocked: [bool; 3],
    external_host: [u8; 3],
    seeds: Vec<Seed>,
    admit_relayed: bool,
    token: usize,
    /// Indexed by the world's node numbers; nodes that are out keep their entry.
    subjects: Vec<ModelNode>,
    story: Vec<String>,
    outcomes: BTreeSet<String>,
    divergences: Vec<String>,
}

/// The result of a history.
#[derive(Debug)]
pub struct HistoryReport {
    pub story: Vec<String>,
    /// The classes of admitted nodes and the reasons of refused ones, at times when the model was certain of them.
    pub outcomes: BTreeSet<String>,
    /// The disagreements between server, nodes and model.
    pub divergences: Vec<String>,
    /// A hash of everything that happened.
    pub trace: u64,
}

impl History {
    /// The history of a seed, with a model that makes this mistake.
    pub fn new(seed: u64, flaw: Flaw) -> Self {
        let mut rng = SeededRng::new(seed ^ 0x11FE);
        let one_way = [rng.below(60), rng.below(60)].map(Duration::from_millis);
        let conditions =
            Conditions { one_way, jitter: Duration::ZERO, loss_permille: 0, json: rng.chance(50) };
        let mut world = World::new(seed, ServerLocation::Both(SERVER_ON_LAN), conditions);
        // The model predicts the result of each dial-back, so it must not depend on a witness.
        world.add_second_address();
        let ports = [Ports::Preserved, Ports::Sequential(1), Ports::Random];
        let translations = [Mapping::EndpointIndependent, Mapping::AddressAndPortDependent];
        let middleboxes = [LAN_SITE, HOME_SITE, HOSTS_SITE].map(|site| {
            let mapping = if site == HOSTS_SITE { Mapping::None } else { rng.pick(&translations) };
            MiddleboxKind::new(mapping, rng.pick(&FILTERS), rng.pick(&ports))
        });
        let blocked = [100, 200, 150].map(|permille| rng.chance(permille));
        for (middlebox, blocked) in middleboxes.into_iter().zip(blocked) {
            let site = world.add_site(Some(middlebox));
            world.block_udp(site, blocked);
        }
        let kind = rng.pick(&[
            ClusterNetwork::Dynamic,
            ClusterNetwork::Dynamic,
            ClusterNetwork::Dynamic,
            ClusterNetwork::Public,
            ClusterNetwork::Private,
        ]);
        let public = match kind {
            ClusterNetwork::Private => false,
            ClusterNetwork::Public => true,
            ClusterNetwork::Dynamic => rng.chance(400),
        };
        let mut history = Self {
            seed,
            flaw,
            world,
            kind,
            middleboxes,
            blocked,
            external_host: [1; 3],
            seeds: vec![Seed { public, is_up: true }],
            admit_relayed: rng.chance(300),
            token: 0,
            subjects: Vec::new(),
            story: Vec::new(),
            outcomes: BTreeSet::new(),
            divergences: Vec::new(),
            rng,
        };
        history.note(&format!(
            "{kind}, gates {middleboxes:?}, blocked {blocked:?}, relayed {}",
            history.admit_relayed
        ));
        history.configure(Vec::new());
        history
    }

    pub fn run(mut self) -> HistoryReport {
        for _ in 0..3 {
            self.new_node();
        }
        self.note_chances();
        for _ in 0..STEPS {
            let pause = self.rng.pick(&[3, 25, 140]);
            self.rest(Duration::from_secs(pause));
            self.compare();
            if !self.divergences.is_empty() {
                break;
            }
            self.step();
            self.note_chances();
        }
        self.rest(Duration::from_secs(140));
        self.compare();
        let Self { seed, mut story, outcomes, mut divergences, mut world, .. } = self;
        divergences.append(&mut world.violations);
        story.insert(0, format!("history {seed}"));
        HistoryReport { story, outcomes, divergences, trace: world.trace() }
    }

    fn note(&mut self, text: &str) {
        self.story.push(format!("{:>6.1} s: {text}", self.world.now().as_secs_f64()));
    }

    fn step(&mut self) {
        match self.rng.below(16) {
            0..=2 => self.add_seed(),
            3 | 4 => self.remove_seed(),
            5 => self.kill_seed(),
            6 => self.toggle_relaying(),
            7 | 8 => self.new_node(),
            9 => self.move_node(),
            10 => self.move_middlebox(),
            11 => self.restart_middlebox(),
            12 => self.cut(),
            13 => self.restart_server(),
            14 => {
                self.note("the secret rotates");
                self.world.rotate_secret();
            }
            _ => {
                if self.world.rotate_token() {
                    self.token += 1;
                    self.note("the join token rotates");
                }
            }
        }
    }

    /// Notes that any step can let a node pass the rules.
    fn note_chances(&mut self) {
        let settled = self.world.now() + RETURN_TIMEOUT;
        for at in self.alive() {
            let may_pass = self.world.effective() == EffectiveNetwork::Public && self.expected(at).is_ok();
            let subject = &mut self.subjects[at];
            if may_pass {
                subject.passed_public = subject.passed_public.max(Passed::Perhaps);
            }
            if matches!(subject.expectation, Expectation::Retrying { .. }) {
                subject.expectation = Expectation::Retrying { settled };
            }
        }
    }

    // The operator's actions.

    fn seed_facts(&self) -> Vec<SeedFacts> {
        let counts = |seed: &Seed| seed.public && (seed.is_up || self.flaw != Flaw::DownIsGone);
        self.seeds.iter().map(|seed| SeedFacts { public: counts(seed) }).collect()
    }

    fn add_seed(&mut self) {
        let public = self.rng.chance(500);
        let mut seeds = self.seeds.clone();
        seeds.push(Seed { public, is_up: true });
        self.change_seeds(seeds, &format!("a seed is added, public: {public}"));
    }

    fn remove_seed(&mut self) {
        let mut seeds = self.seeds.clone();
        if !seeds.is_empty() {
            seeds.remove(self.rng.below(seeds.len() as u64) as usize);
            self.change_seeds(seeds, "a seed is deleted");
        }
    }

    fn kill_seed(&mut self) {
        let at = self.rng.below(self.seeds.len() as u64) as usize;
        if let Some(seed) = self.seeds.get_mut(at) {
            seed.is_up = !seed.is_up;
            self.note("a seed goes down, or comes up");
            let before = self.all_expected();
            self.configure(before);
        }
    }

    /// The registry takes the seeds if the rules do.
    fn change_seeds(&mut self, seeds: Vec<Seed>, what: &str) {
        let facts: Vec<SeedFacts> = seeds.iter().map(|seed| SeedFacts { public: seed.public }).collect();
        let expected = self.all_expected();
        let before = std::mem::replace(&mut self.seeds, seeds);
        let ruled = rules::effective(self.kind, &facts);
        self.note(&format!("{what}: {ruled:?}"));
        if ruled.is_err() {
            self.seeds = before;
        }
        self.configure(expected);
    }

    fn toggle_relaying(&mut self) {
        let before = self.all_expected();
        self.admit_relayed = !self.admit_relayed;
        self.note(&format!("relayed nodes are kept: {}", self.admit_relayed));
        self.configure(before);
    }

    fn all_expected(&self) -> Vec<Result<Found, Code>> {
        (0..self.subjects.len()).map(|at| self.expected(at)).collect()
    }

    /// Configures the server with the result of the rules for the seeds, and updates the model for nodes whose expectation
    /// differs from `before`.
    fn configure(&mut self, before: Vec<Result<Found, Code>>) {
        let facts: Vec<SeedFacts> = self.seeds.iter().map(|seed| SeedFacts { public: seed.public }).collect();
        let was = self.world.effective();
        if let Ok(effective) = rules::effective(self.kind, &facts) {
            self.world.set_cluster(self.kind, effective, self.admit_relayed);
        }
        let has_changed = was != self.world.effective();
        for (at, before) in before.into_iter().enumerate() {
            if has_changed || before != self.expected(at) {
                self.changed(at, Duration::ZERO, has_changed);
            }
        }
    }

    // The nodes' actions.

    fn alive(&self) -> Vec<usize> {
        (0..self.subjects.len()).filter(|at| self.subjects[*at].expectation != Expectation::Out).collect()
    }

    /// Picks a node that has been connected for long enough.
    fn pick_stable(&mut self) -> Option<usize> {
        let now = self.world.now();
        let stable: Vec<usize> = self
            .alive()
            .into_iter()
            .filter(|at| now >= self.subjects[*at].joined + MIN_STABLE_TIME)
            .collect();
        (!stable.is_empty()).then(|| self.rng.pick(&stable))
    }

    fn somewhere(&mut self, number: usize) -> (usize, IpAddr) {
        let host = 20 + number as u8;
        match self.rng.below(7) {
            0 => (LAN_SITE, Ipv4Addr::LOCALHOST.into()),
            1 | 2 => (LAN_SITE, [10, 0, 0, host].into()),
            3 | 4 => (HOME_SITE, [10, 0, 1, host].into()),
            _ => (HOSTS_SITE, [20, 0, 12, host].into()),
        }
    }

    fn new_node(&mut self) {
        let number = self.subjects.len();
        if number == MAX_NODES || self.alive().len() >= MAX_ALIVE {
            return;
        }
        let (site, ip) = self.somewhere(number);
        let declared =
            self.rng.pick(&[None, None, None, Some(NetworkType::Private), Some(NetworkType::Public)]);
        let named = match self.rng.below(6) {
            0 => self.world.external(site).or(Some(ip)),
            1 if self.rng.chance(300) => Some([20, 66, 66, 66].into()),
            _ => None,
        };
        let node_addr = named.map(|ip| SocketAddr::new(ip, 40_000));
        self.note(&format!("node {number} starts at {ip}, declared {declared:?}, named {named:?}"));
        let claims = Claims { declared, node_addr, container: None };
        self.world.add_node_as(site, ip, 24, KEYS[number].clone(), claims);
        let source = self.world.source(number);
        let (joined, token) = (self.world.now(), self.token);
        let expectation = Expectation::In { settled: joined + SETTLE_TIMEOUT };
        self.subjects.push(ModelNode {
            site,
            ip,
            declared,
            named,
            token,
            source,
            joined,
            has_joined: false,
            passed_public: Passed::No,
            expectation,
        });
        self.joins(number);
    }

    fn move_node(&mut self) {
        let Some(at) = self.pick_stable() else { return };
        let (site, ip) = self.somewhere(at);
        self.note(&format!("node {at} moves to {ip}"));
        // Loopback sockets have ports of their own, which a simulated node never changes.
        if ip.is_loopback() || self.subjects[at].ip.is_loopback() {
            return;
        }
        self.world.move_node(at, site, ip);
        if self.flaw == Flaw::MovesDontMatter {
            self.subjects[at].joined = self.world.now();
            return;
        }
        let subject = &mut self.subjects[at];
        (subject.site, subject.ip) = (site, ip);
        self.joins(at);
    }

    /// A site's external address changes: its hosts' datagrams come from another address, while their control connections
    /// continue (by another line).
    fn move_middlebox(&mut self) {
        let site = self.rng.pick(&[LAN_SITE, HOME_SITE]);
        self.external_host[site] += 1;
        self.note(&format!("site {site} gets another external address"));
        self.world.move_middlebox(site, self.external_host[site]);
        self.new_mappings(site);
    }

    fn restart_middlebox(&mut self) {
        let site = self.rng.pick(&[LAN_SITE, HOME_SITE, HOSTS_SITE]);
        self.note(&format!("the gate of site {site} restarts"));
        self.world.restart_middlebox(site);
        self.new_mappings(site);
    }

    fn new_mappings(&mut self, site: usize) {
        for at in self.alive() {
            if self.subjects[at].site == site && self.is_observed(at) {
                self.changed(at, REMAP_NOTICE_TIMEOUT, false);
            }
        }
    }

    fn cut(&mut self) {
        if let Some(at) = self.pick_stable() {
            self.note(&format!("node {at} is cut off"));
            self.world.cut_control(at);
            self.joins(at);
        }
    }

    fn restart_server(&mut self) {
        let now = self.world.now();
        let alive = self.alive();
        if alive.iter().all(|at| now >= self.subjects[*at].joined + MIN_STABLE_TIME) {
            self.note("the server restarts");
            self.world.restart_server();
            alive.into_iter().for_each(|at| self.joins(at));
        }
    }

    // The model's expectations.

    /// Whether the server has observed the node's mapping, or will.
    fn is_observed(&self, at: usize) -> bool {
        let subject = &self.subjects[at];
        self.world.effective() == EffectiveNetwork::Public
            && !self.blocked[subject.site]
            && !subject.ip.is_loopback()
    }

    fn answer(&self, at: usize, seen: IpAddr) -> Admission {
        let subject = &self.subjects[at];
        let effective = match rules::effective(self.kind, &self.seed_facts()) {
            Ok(effective) => effective,
            Err(code) => return Admission::Reject(code),
        };
        let address = match rules::node_address(seen, subject.ip, subject.named) {
            Ok(_) if effective == EffectiveNetwork::Private => classify(seen),
            Ok(address) => address,
            Err(code) => return Admission::Reject(code),
        };
        let facts = NodeFacts { effective, kind: self.kind, address, declared: subject.declared };
        match rules::admit(&facts) {
            Admission::Reject(Code::LoopbackInPublicCluster) if self.flaw == Flaw::LoopbackStays => {
                Admission::Admit { class: NetworkClass::Loopback, evidence: Evidence::Observed }
            }
            answer => answer,
        }
    }

    /// The expected verdict for a node in the current state.
    fn expected(&self, at: usize) -> Result<Found, Code> {
        let subject = &self.subjects[at];
        let from_source = self.answer(at, subject.source);
        // A refused node is not checked, so no other address of it is observed.
        let is_checked = !matches!(from_source, Admission::Reject(_));
        let mapped = self.world.external(subject.site).unwrap_or(subject.ip);
        let (answer, found) = match self.is_observed(at) && is_checked {
            true => (self.answer(at, mapped), self.finding(subject.site)),
            false => (from_source, StunOutcome::NoAnswer),
        };
        match answer {
            Admission::Admit { class, evidence } => Ok(Found::new(class, evidence)),
            Admission::Discover(discovery) => {
                rules::refine(discovery, found, self.admit_relayed || self.flaw == Flaw::RelayedStay).1
            }
            Admission::Reject(code) => Err(code),
        }
    }

    fn finding(&self, site: usize) -> StunOutcome {
        match self.middleboxes[site].filtering {
            Filtering::EndpointIndependent => StunOutcome::Proven,
            Filtering::AddressDependent if self.flaw == Flaw::RestrictedIsOpen => StunOutcome::Proven,
            Filtering::AddressDependent | Filtering::AddressAndPortDependent => StunOutcome::Answered,
        }
    }

    /// A node joins, or comes back.
    fn joins(&mut self, at: usize) {
        let source = self.world.source(at);
        self.subjects[at].source = source;
        self.joins_as_from(at, self.world.now());
    }

    fn joins_as_from(&mut self, at: usize, now: Duration) {
        let subject = &mut self.subjects[at];
        if matches!(subject.expectation, Expectation::Retrying { .. }) {
            return;
        }

        // A member that may have missed an upgrade retries its first check for a minute.
        let is_upgraded =
            self.kind == ClusterNetwork::Dynamic && self.world.effective() == EffectiveNetwork::Public;
        if is_upgraded && subject.has_joined {
            subject.passed_public = subject.passed_public.max(Passed::Perhaps);
        }

        let source = subject.source;
        subject.joined = now;
        let is_revoked = subject.token != self.token && self.flaw != Flaw::TokensLast;
        let leaving = |from, by, reason| Expectation::Leaving {
            from: now + from,
            by: now + by + MAX_VERDICT_DELAY,
            reason,
        };
        self.subjects[at].has_joined |=
            !is_revoked && !matches!(self.answer(at, source), Admission::Reject(_));
        self.subjects[at].expectation = match (self.answer(at, source), self.expected(at)) {
            (Admission::Reject(reason), _) => leaving(Duration::ZERO, JOIN_TIMEOUT, reason),
            _ if is_revoked => leaving(Duration::ZERO, JOIN_TIMEOUT, Code::BadToken),
            (Admission::Discover(discovery), Err(Code::Unreachable)) if !discovery.must_prove => {
                leaving(STUN_TIMEOUT, STUN_TIMEOUT, Code::Unreachable)
            }
            (_, Err(reason)) => leaving(PROBATION, PROBATION, reason),
            (_, Ok(_)) => Expectation::In { settled: now + SETTLE_TIMEOUT },
        };
    }

    /// Something changed for a member where it is; it shows after `delay`.
    fn changed(&mut self, at: usize, delay: Duration, anew: bool) {
        let now = self.world.now();
        if matches!(self.subjects[at].expectation, Expectation::Out | Expectation::Retrying { .. }) {
            return;
        }
        let probation = if self.flaw == Flaw::NoProbation { Duration::ZERO } else { PROBATION };
        let expectation = match (self.subjects[at].expectation, self.expected(at)) {
            (_, Ok(_)) => Expectation::In { settled: now + SETTLE_TIMEOUT },
            // The node has no verdict yet: it joins the cluster as it is now.
            (Expectation::In { .. }, Err(Code::Unreachable))
                if !anew && now < self.subjects[at].joined + STUN_TIMEOUT =>
            {
                return self.joins_as_from(at, self.subjects[at].joined);
            }
            (Expectation::Leaving { from, by, .. }, Err(reason)) if !anew => {
                Expectation::Leaving { from, by, reason }
            }
            (_, Err(reason)) => {
                let from = now + probation;
                Expectation::Leaving { from, by: from + delay + MAX_VERDICT_DELAY, reason }
            }
        };
        self.subjects[at].expectation = expectation;
    }

    // The comparison of model and machines.

    fn diverge(&mut self, text: &str) {
        self.divergences.push(format!("{:>6.1} s: {text}", self.world.now().as_secs_f64()));
    }

    /// Lets time pass; longer if a verdict is about to come.
    fn rest(&mut self, pause: Duration) {
        let mut end = self.world.now() + pause;
        let due = |subject: &ModelNode, end: Duration| {
            let Expectation::Leaving { from, by, .. } = subject.expectation else { return None };
            (from < end + MAX_VERDICT_DELAY && end <= by).then_some(by + MAX_VERDICT_DELAY)
        };
        while let Some(later) = self.subjects.iter().find_map(|subject| due(subject, end)) {
            end = later;
        }
        self.world.run_until(end, |_| false);
    }

    fn compare(&mut self) {
        let expected = rules::effective(self.kind, &self.seed_facts());
        if expected != Ok(self.world.effective()) {
            self.diverge(&format!("the cluster is {}, expected was {expected:?}", self.world.effective()));
        }
        for at in self.alive() {
            if let Some(difference) = self.follow_rejection(at).err().or_else(|| self.difference(at)) {
                self.diverge(&format!("node {at}: {difference}"));
            }

            let now = self.world.now();
            if matches!(self.subjects[at].expectation, Expectation::In { settled } if settled <= now)
                && let Ok(Found { class, evidence, relayed }) = self.expected(at)
            {
                let how = if relayed { "relayed" } else { evidence.as_str() };
                self.outcomes.insert(format!("{class} {how}"));
                if self.world.effective() == EffectiveNetwork::Public {
                    self.subjects[at].passed_public = Passed::Yes;
                }
            }
        }
    }

    /// Checks that a rejected node has ended or is retrying, as its past requires, and follows it
    /// into that state or back into the cluster.
    fn follow_rejection(&mut self, at: usize) -> Result<(), String> {
        let now = self.world.now();
        let subject = self.subjects[at];
        let node = &self.world.nodes[at];
        let ended_with = match &node.over {
            Some(Ended::Rejected(refusal)) => Some(refusal.code),
            _ => None,
        };
        let is_revoked = subject.token != self.token && self.flaw != Flaw::TokensLast;
        let passed = |reason| match reason {
            _ if self.flaw == Flaw::NoRetries => Passed::No,
            Code::BadToken if is_revoked => Passed::No,
            Code::BadToken => Passed::Yes,
            Code::PublicNodeInPrivateCluster if subject.has_joined => Passed::Yes,
            _ => subject.passed_public,
        };

        self.subjects[at].expectation = match (subject.expectation, ended_with) {
            (Expectation::Leaving { by, reason, .. }, Some(code)) if by < now => {
                if passed(code) == Passed::Yes || (code != reason && code != Code::BadToken) {
                    return Err(format!("is rejected ({reason}), but it has ended with {code}"));
                }
                self.outcomes.insert(reason.as_str().to_owned());
                Expectation::Out
            }
            (Expectation::Leaving { by, reason, .. }, None) if by < now => {
                if passed(reason) == Passed::No || node.reported.refusal.is_none() {
                    return Err(format!("is rejected ({reason}), but it reports {:?}", node.reported));
                }
                self.outcomes.insert("retrying".to_owned());
                Expectation::Retrying { settled: now + RETURN_TIMEOUT }
            }
            (Expectation::Retrying { .. }, Some(code)) if passed(code) == Passed::Yes => {
                return Err(format!("is retrying, but it has ended with {code}"));
            }
            (Expectation::Retrying { .. }, Some(_)) => Expectation::Out,
            (Expectation::Retrying { settled }, None) if settled <= now => {
                self.subjects[at].source = self.world.source(at);
                if self.expected(at).is_err() {
                    return Ok(());
                }
                self.outcomes.insert("returned".to_owned());
                Expectation::In { settled }
            }
            (unchanged, _) => unchanged,
        };
        Ok(())
    }

    fn difference(&self, at: usize) -> Option<String> {
        let now = self.world.now();
        let (subject, node, session) = (&self.subjects[at], &self.world.nodes[at], self.world.session(at));
        let server = session.as_ref().map(|session| (session.class, session.relayed));
        let own = (node.class, node.relayed);
        match subject.expectation {
            Expectation::Out => return server.map(|server| format!("is out, but the server has {server:?}")),
            Expectation::Retrying { .. } => return None,
            Expectation::In { .. } | Expectation::Leaving { .. } => {}
        }
        if now < subject.joined + JOIN_TIMEOUT {
            return None;
        }
        let Some(server) = server.filter(|_| node.over.is_none()) else {
            return Some(format!("is a member; the server has {server:?}, it is over with {:?}", node.over));
        };
        // While a returning node is being judged, it still reports its former class.
        if (server != own && server.0.is_some()) || node.reported.network != Some(self.world.effective()) {
            return Some(format!("the server has {server:?}, it was told {own:?}, {:?}", node.effective));
        }
        let Expectation::In { settled } = subject.expectation else { return None };
        let expected = self.expected(at);
        let found = server.0.map(|(class, evidence)| Found { class, evidence, relayed: server.1 });
        // A peer may have met it unsolicited by then.
        let is_open = |standing: Found| {
            let opened = Found { class: NetworkClass::PublicOpen, ..standing };
            standing.class == NetworkClass::PublicReachable && found == Some(opened)
        };
        let fits = found == expected.ok() || expected.is_ok_and(is_open);
        (settled <= now && !fits).then(|| format!("is {found:?}, expected was {expected:?}"))
    }
}
