//! The broker with 100,000 nodes in virtual time, including the encoding of frames, and without sockets or a registry:
//! `cargo bench -p meetpoint-broker --bench scale`.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

#[path = "../tests/it/rig/mod.rs"]
mod rig;

use std::collections::VecDeque;
use std::hint::black_box;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_broker::{Broker, ConnId, HolderOrder, HolderReport, Input, Output, StunCredential};
use meetpoint_proto::id::InstanceId;
use meetpoint_proto::wire::{ClientMessage, PresenceRecord, REVISION, ServerMessage, encode};
use meetpoint_proto::{Certificate, EffectiveNetwork, NodeId, PresenceId};

use rig::users::cluster;
use rig::{Rig, addr, cluster_key, connect};

const NODES: u32 = 100_000;
const UNTIL_UNIX_S: u64 = 1_900_000_000;
/// The time in which each node sends one ping and one Binding.
const ROUND: Duration = Duration::from_secs(20);
const IDLE_ROUNDS: u32 = 6;
const NODES_PER_CALLER: u32 = 10;

/// The state of a connection at its server.
#[derive(Clone, Copy)]
struct Node {
    presence: PresenceId,
    is_delegated: bool,
    is_muted: bool,
}

/// The broker, with its shell, its registry and its nodes.
struct Service {
    broker: Broker,
    now: Instant,
    nodes: Vec<Node>,
    answers: VecDeque<Input>,
    busy: Duration,
    longest: Duration,
    frames: u32,
    introductions: u32,
}

fn id(n: u32) -> NodeId {
    NodeId::from_bytes(std::array::from_fn(|at| n.to_le_bytes()[at % 4]))
}

fn source(n: u32) -> SocketAddr {
    (Ipv4Addr::from(0x1500_0000 + n), 7000).into()
}

fn record(n: u32) -> PresenceRecord {
    let certificate = Certificate {
        cluster: cluster(),
        node: id(n),
        name: format!("node-{n}").parse().expect("a name"),
        not_before_unix_s: 0,
        not_after_unix_s: UNTIL_UNIX_S,
        capabilities: Vec::new(),
    };
    PresenceRecord {
        certificate: certificate.sign(&cluster_key()),
        revision: REVISION,
        page: false,
        origin: None,
        instance: Some(InstanceId::from_bytes([1; 16])),
        ephemeral: false,
        declared: None,
        node_addr: None,
        local_ip: [10, 0, 1, 2].into(),
    }
}

/// Known on Linux only.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib: u64 = status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse().ok()?;
    Some(kib * 1024)
}

impl Service {
    /// Times a call with its outputs.
    fn time(&mut self, call: impl FnOnce(&mut Broker, Instant)) {
        let start = Instant::now();
        call(&mut self.broker, self.now);
        while let Some(output) = self.broker.poll_output() {
            self.perform(output);
        }
        let took = start.elapsed();
        self.busy += took;
        self.longest = self.longest.max(took);
    }

    fn perform(&mut self, output: Output) {
        match output {
            Output::Admit(request) => {
                self.nodes.push(Node { presence: request.presence, is_delegated: false, is_muted: false });
                let credential =
                    StunCredential { username: "u".into(), password: "p".into(), stream_nonce: None };
                self.answers.push_back(Input::Admitted {
                    conn: request.conn,
                    not_after_unix_s: UNTIL_UNIX_S,
                    credential: Some(credential),
                    resume_token: None,
                    given_name: None,
                });
            }
            Output::Send { conn, message } => {
                black_box(encode(&message));
                self.frames += 1;
                self.introductions += u32::from(matches!(message, ServerMessage::Introduction(_)));
                let message = match message {
                    ServerMessage::Ping { seq } => ClientMessage::Pong { seq },
                    ServerMessage::Resumed(resumed) => ClientMessage::Resumed { session: resumed.session },
                    _ => return,
                };
                self.answers.push_back(Input::Message { conn, message });
            }
            Output::SendFrame { .. } => self.frames += 1,
            Output::Holder { conn, order: HolderOrder::Report } => {
                self.answers
                    .push_back(Input::Holder { conn, report: HolderReport::RoundTrip(Duration::ZERO) });
            }
            Output::Holder { conn, order } => {
                let node = &mut self.nodes[conn.0 as usize];
                node.is_delegated = true;
                node.is_muted = matches!(order, HolderOrder::Mute { .. });
            }
            _ => {}
        }
    }

    fn answer(&mut self) {
        while let Some(input) = self.answers.pop_front() {
            self.time(|broker, now| broker.handle(now, input));
        }
    }

    fn feed(&mut self, input: Input) {
        self.answers.push_back(input);
        self.answer();
    }

    fn say(&mut self, n: u32, message: ClientMessage) {
        self.feed(Input::Message { conn: ConnId(n.into()), message });
    }

    /// Gives each node a turn, and then has it send its keep-alives.
    fn round(&mut self, turn: impl Fn(&mut Self, u32)) {
        for n in 0..NODES {
            self.now += ROUND / NODES;
            if self.broker.poll_timeout().is_some_and(|due| due <= self.now) {
                self.time(Broker::handle_timeout);
                self.answer();
            }
            turn(self, n);
            let Node { presence, is_delegated, is_muted } = self.nodes[n as usize];
            if !is_delegated {
                self.say(n, ClientMessage::Ping { seq: 1 });
            }
            if !is_muted {
                self.feed(Input::Observed { presence, source: source(n) });
            }
        }
    }

    fn resume(&mut self, n: u32, is_held: bool) {
        let conn = ConnId(n.into());
        self.feed(Input::Opened { conn, source: source(n) });
        self.feed(Input::Resumable { conn });
        if is_held {
            self.feed(Input::Holder { conn, report: HolderReport::TakesOrders });
        }
        self.feed(Input::Resume { conn, record: Box::new(record(n)) });
        let host = vec![addr("10.0.1.2:7000")];
        self.say(n, ClientMessage::Candidates { host, relay: Vec::new(), mapped: Vec::new() });
    }

    /// Prints the cost since the last report, and returns its time.
    fn report(&mut self, what: &str) -> Duration {
        let longest = std::mem::take(&mut self.longest);
        let frames = std::mem::take(&mut self.frames);
        println!("  {what}: {:.1?}, {frames} frames, longest call {longest:.1?}", self.busy);
        std::mem::take(&mut self.busy)
    }
}

/// Resumes all nodes, and lets them idle.
fn populate(is_held: bool) -> Service {
    let before = resident_bytes();
    let Rig { broker, now, .. } = Rig::new(EffectiveNetwork::Public);
    let mut service = Service {
        broker,
        now,
        nodes: Vec::with_capacity(NODES as usize),
        answers: VecDeque::new(),
        busy: Duration::ZERO,
        longest: Duration::ZERO,
        frames: 0,
        introductions: 0,
    };
    service.round(|service, n| service.resume(n, is_held));
    service.round(|_, _| {});
    service.report("resuming and classifying all");
    if let Some((after, before)) = resident_bytes().zip(before) {
        println!("  resident bytes for each node: {}", after.saturating_sub(before) / u64::from(NODES));
    }
    for _ in 0..IDLE_ROUNDS {
        service.round(|_, _| {});
    }
    let idle = service.report("two idle minutes");
    println!("    {:.2} % of a core", 100.0 * idle.div_duration_f64(ROUND * IDLE_ROUNDS));
    assert_eq!(service.broker.present(&cluster()), NODES as usize);
    service
}

fn main() {
    println!("{NODES} nodes at the leader");
    // It is kept, so that the next broker does not reuse its memory.
    let _own = populate(false);
    println!("{NODES} nodes at other servers");
    let mut service = populate(true);
    service.round(|service, n| {
        if n.is_multiple_of(NODES_PER_CALLER) {
            service.say(n, connect(&format!("node-{}", NODES - 1 - n), false));
        }
    });
    service.round(|_, _| {});
    let callers = NODES / NODES_PER_CALLER;
    assert_eq!(service.introductions, 2 * callers);
    let introducing = service.report("introducing a fifth of them");
    println!("    {:.1?} for each introduction", introducing / callers);
    service.feed(Input::Revoke { cluster: cluster(), node: id(0), until_unix_s: UNTIL_UNIX_S });
    service.round(|_, _| {});
    service.round(|_, _| {});
    service.report("removing a node of the directory");
}
