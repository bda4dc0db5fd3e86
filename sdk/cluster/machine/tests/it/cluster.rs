//! A simulator of many members in virtual time: frames are delayed and lost; processes stop, sleep and restart.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::{Duration, Instant};

use meetpoint_cluster_machine::{Config, Event, Input, Membership, Output, Profile, Reason, Standing};
use meetpoint_proto::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// The shortest delay of a frame. A random delay of up to the same length is added.
const MIN_DELAY: Duration = Duration::from_millis(20);
/// The second byte of a frame with a quorum record.
const QUORUM_RECORD_KIND: u8 = 7;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Frame { to: usize, from: usize, bytes: Vec<u8> },
    Timer(usize),
    Wake(usize),
}

struct Process {
    id: NodeId,
    machine: Membership,
    is_running: bool,
    /// The frames that wait while the process sleeps.
    asleep: Option<Vec<(usize, Vec<u8>)>>,
    awake_since: Instant,
    /// Frames, and their bytes.
    sent: (u64, u64),
    /// When the process last sent to each other process.
    sent_to: BTreeMap<usize, Instant>,
    side: u8,
    neighbours: usize,
    /// When the next step for its timers is due.
    timer: Option<Instant>,
    events: Vec<(Duration, Event)>,
}

pub(crate) struct Cluster {
    pub(crate) start: Instant,
    pub(crate) now: Instant,
    pub(crate) loss: f64,
    /// Frames of this process get lost.
    mute: Option<usize>,
    /// False positives: members that were declared dead though they ran and had not slept for ten seconds. Time, accuser and victim.
    pub(crate) mistakes: Vec<(Duration, usize, usize)>,
    /// The frames of this process end with their claims, as those of the second release do, and it reads no quorum record.
    pub(crate) outdated: Option<usize>,
    /// Whether to record which process sends to which.
    pub(crate) notes_paths: bool,
    config: Config,
    queue: BinaryHeap<Reverse<(Instant, u64, Due)>>,
    number: u64,
    processes: Vec<Process>,
    ids: BTreeMap<NodeId, usize>,
    rng: ChaCha8Rng,
    last: Option<usize>,
}

impl Cluster {
    /// A cluster of `members` that know each other.
    pub(crate) fn formed(seed: u64, members: usize) -> Self {
        Self::formed_with(seed, members, Config::default())
    }

    pub(crate) fn formed_with(seed: u64, members: usize, config: Config) -> Self {
        let mut cluster = Self::new(seed, config);
        // The first member hears from all others before it answers. So they learn the cluster at once, and not by 1,000 gossiped changes.
        cluster.mute = Some(0);
        for _ in 0..members {
            let newcomer = cluster.spawn(None);
            if newcomer > 0 {
                cluster.contact(newcomer, 0);
            }
        }
        cluster.run(Duration::from_millis(500));
        cluster.mute = None;
        let is_formed = |cluster: &Self| {
            cluster.processes.iter().all(|process| process.machine.members().count() == members)
        };
        while !is_formed(&cluster) {
            assert!(cluster.elapsed() < Duration::from_secs(60), "the cluster has not formed");
            cluster.run(Duration::from_secs(1));
        }
        cluster.run(Duration::from_secs(10));
        cluster
    }

    /// Starts a process with a key of its own, or again with the key of one that has ended.
    pub(crate) fn spawn(&mut self, again: Option<usize>) -> usize {
        let index = again.unwrap_or(self.processes.len());
        self.spawn_named(again, &format!("member{index}"))
    }

    pub(crate) fn spawn_named(&mut self, again: Option<usize>, name: &str) -> usize {
        let id = match again {
            Some(index) => self.processes[index].id,
            None => self.draw_id(),
        };
        let started_unix_ms = 1_700_000_000_000 + self.elapsed().as_millis() as u64;
        let profile = Profile { name: name.parse().expect("a name"), started_unix_ms, details: vec![0; 40] };
        let mut seed = [0; 32];
        self.rng.fill_bytes(&mut seed);
        let machine = Membership::new(self.now, self.config.clone(), id, profile, seed);
        self.launch(id, machine, again)
    }

    /// Whether all running processes see this one with this standing.
    pub(crate) fn all_see(&self, of: usize, standing: Standing) -> bool {
        let id = self.id(of);
        self.running()
            .filter(|index| *index != of)
            .all(|index| self.machine(index).member(&id).is_some_and(|member| member.standing == standing))
    }

    pub(crate) fn new(seed: u64, config: Config) -> Self {
        #[allow(clippy::disallowed_methods, reason = "a simulation starts its own clock")]
        let start = Instant::now();
        Self {
            start,
            now: start,
            loss: 0.0,
            mute: None,
            mistakes: Vec::new(),
            outdated: None,
            notes_paths: false,
            config,
            queue: BinaryHeap::new(),
            number: 0,
            processes: Vec::new(),
            ids: BTreeMap::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            last: None,
        }
    }

    pub(crate) fn draw_id(&mut self) -> NodeId {
        let mut bytes = [0; 32];
        self.rng.fill_bytes(&mut bytes);
        NodeId::from_bytes(bytes)
    }

    /// Runs a machine as a new process, or in place of one that has ended.
    fn launch(&mut self, id: NodeId, machine: Membership, again: Option<usize>) -> usize {
        let process = Process {
            id,
            machine,
            is_running: true,
            asleep: None,
            awake_since: self.now,
            sent: (0, 0),
            sent_to: BTreeMap::new(),
            side: 0,
            neighbours: 0,
            timer: None,
            events: Vec::new(),
        };
        let index = again.unwrap_or(self.processes.len());
        if again.is_some() {
            self.processes[index] = process;
        } else {
            self.processes.push(process);
        }
        self.ids.insert(id, index);
        self.settle(index);
        index
    }

    pub(crate) fn contact(&mut self, newcomer: usize, known: usize) {
        let known = self.processes[known].id;
        self.input(newcomer, Input::Contact(known));
    }

    pub(crate) fn input(&mut self, index: usize, input: Input<'_>) {
        self.processes[index].machine.handle(self.now, input);
        self.settle(index);
    }

    pub(crate) fn kill(&mut self, index: usize) {
        self.processes[index].is_running = false;
    }

    /// Pauses the process for a while; arriving frames wait.
    pub(crate) fn sleep(&mut self, index: usize, time: Duration) {
        if self.processes[index].is_running && self.processes[index].asleep.is_none() {
            self.processes[index].asleep = Some(Vec::new());
            self.push(self.now + time, Due::Wake(index));
        }
    }

    /// Frames pass only between processes of one side.
    pub(crate) fn part(&mut self, side_of: impl Fn(usize) -> u8) {
        for (index, process) in self.processes.iter_mut().enumerate() {
            process.side = side_of(index);
        }
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        self.run_until(end, |_| false);
    }

    /// Runs until the condition holds, and returns how long that took; `None` if it did not hold by `end`.
    pub(crate) fn run_until(&mut self, end: Instant, is_so: impl Fn(&Self) -> bool) -> Option<Duration> {
        let start = self.now;
        while self.queue.peek().is_some_and(|Reverse((at, ..))| *at <= end) {
            let Some(Reverse((at, _, due))) = self.queue.pop() else { break };
            self.now = at;
            self.step(due);
            if is_so(self) {
                return Some(self.now - start);
            }
        }
        self.now = end;
        None
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.now - self.start
    }

    pub(crate) fn id(&self, index: usize) -> NodeId {
        self.processes[index].id
    }

    pub(crate) fn machine(&self, index: usize) -> &Membership {
        &self.processes[index].machine
    }

    /// The process that did something last.
    pub(crate) fn last(&self) -> Option<usize> {
        self.last
    }

    /// A random number below `limit`.
    pub(crate) fn draw(&mut self, limit: u32) -> usize {
        (self.rng.next_u32() % limit) as usize
    }

    /// How many frames each member has sent, and how many bytes those had.
    pub(crate) fn sent(&self) -> Vec<(u64, u64)> {
        self.processes.iter().map(|process| process.sent).collect()
    }

    /// To how many others a member has sent something lately.
    pub(crate) fn paths(&self, index: usize, lately: Duration) -> usize {
        self.processes[index].sent_to.values().filter(|at| **at + lately >= self.now).count()
    }

    /// With how many others a member keeps paths open.
    pub(crate) fn neighbours(&self, index: usize) -> usize {
        self.processes[index].neighbours
    }

    /// The events of a process since the last call.
    pub(crate) fn events(&mut self, index: usize) -> Vec<Event> {
        std::mem::take(&mut self.processes[index].events).into_iter().map(|(_, event)| event).collect()
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = usize> {
        self.processes.iter().enumerate().filter(|(_, process)| process.is_running).map(|(index, _)| index)
    }

    fn push(&mut self, at: Instant, due: Due) {
        self.number += 1;
        self.queue.push(Reverse((at, self.number, due)));
    }

    fn step(&mut self, due: Due) {
        match due {
            Due::Frame { to, from, bytes } => {
                if !self.processes[to].is_running || self.processes[to].side != self.processes[from].side {
                    return;
                }
                if let Some(waiting) = &mut self.processes[to].asleep {
                    waiting.push((from, bytes));
                } else {
                    let from = self.processes[from].id;
                    self.input(to, Input::Frame { from, bytes: &bytes });
                }
            }
            Due::Timer(index) => {
                let process = &mut self.processes[index];
                if process.timer == Some(self.now) {
                    process.timer = None;
                }
                let is_due = process.machine.poll_timeout().is_some_and(|at| at <= self.now);
                if process.is_running && process.asleep.is_none() && is_due {
                    process.machine.handle_timeout(self.now);
                }
                if process.is_running && process.asleep.is_none() {
                    self.settle(index);
                }
            }
            Due::Wake(index) => {
                let waiting = self.processes[index].asleep.take().unwrap_or_default();
                self.processes[index].awake_since = self.now;
                // The timers of a process that wakes are due before it has read anything.
                self.step(Due::Timer(index));
                for (from, bytes) in waiting {
                    self.step(Due::Frame { to: index, from, bytes });
                }
            }
        }
    }

    fn settle(&mut self, index: usize) {
        self.last = Some(index);
        while let Some(output) = self.processes[index].machine.poll_output() {
            match output {
                Output::Send { to, mut frame } => {
                    if self.outdated == Some(index) {
                        // The epoch of a member that has heard of no change takes one byte.
                        frame.pop();
                    }
                    let sent = &mut self.processes[index].sent;
                    *sent = (sent.0 + 1, sent.1 + frame.len() as u64);
                    let is_lost = f64::from(self.rng.next_u32()) < self.loss * f64::from(u32::MAX);
                    let Some(to) = self.ids.get(&to).copied() else { continue };
                    if self.notes_paths {
                        self.processes[index].sent_to.insert(to, self.now);
                    }
                    let is_unread = self.outdated == Some(to) && frame[1] == QUORUM_RECORD_KIND;
                    if is_lost || is_unread || self.mute == Some(index) {
                        continue;
                    }
                    let part = f64::from(self.rng.next_u32()) / f64::from(u32::MAX);
                    self.push(
                        self.now + MIN_DELAY.mul_f64(1.0 + part),
                        Due::Frame { to, from: index, bytes: frame },
                    );
                }
                Output::Event(event) => {
                    self.look_for_mistake(index, &event);
                    let at = self.elapsed();
                    self.processes[index].events.push((at, event));
                }
                Output::Neighbours(neighbours) => self.processes[index].neighbours = neighbours.len(),
            }
        }
        let process = &mut self.processes[index];
        let due = process.machine.poll_timeout().map(|at| at.max(self.now));
        if let Some(at) = due.filter(|at| process.timer.is_none_or(|timer| *at < timer)) {
            process.timer = Some(at);
            self.push(at, Due::Timer(index));
        }
    }

    fn look_for_mistake(&mut self, by: usize, event: &Event) {
        let Event::Down { node, reason: Reason::HeartbeatTimeout } = event else { return };
        let Some(of) = self.ids.get(node).copied() else { return };
        let Process { is_running, asleep, awake_since, .. } = &self.processes[of];
        if *is_running && asleep.is_none() && self.now >= *awake_since + Duration::from_secs(10) {
            self.mistakes.push((self.elapsed(), by, of));
        }
    }
}
