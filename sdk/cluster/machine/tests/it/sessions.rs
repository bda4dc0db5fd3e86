//! Sessions while members crash, pause, leave, come and are cut off, in virtual time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint_cluster_machine::{
    Host, Presence, SessionAnswer, SessionMessage, SessionOutput, SessionRequest, Sessions,
};
use meetpoint_proto::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

const KEYS: usize = 20;
/// Time until members know that one does not answer, or does again.
const DETECTION_TIME: Duration = Duration::from_secs(1);
/// Time after which a client asks again.
const CLIENT_RETRY_INTERVAL: Duration = Duration::from_secs(2);
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    Crash,
    Pause,
    CutOff,
    Leave,
}

#[derive(Debug)]
enum Due {
    Message {
        from: usize,
        to: usize,
        message: SessionMessage,
    },
    /// A client's request arrives.
    Asked {
        to: usize,
        client: usize,
        attempt: u64,
    },
    /// A client's request has timed out.
    Impatient {
        client: usize,
        attempt: u64,
    },
}

struct Process {
    id: NodeId,
    name: String,
    site: &'static str,
    machine: Option<Sessions>,
    is_paused: bool,
    /// The side of a partition that the process is on.
    side: u8,
    is_leaving: bool,
}

/// Writes ever greater numbers into one session.
#[derive(Default)]
struct Client {
    writing: u64,
    attempt: u64,
    acknowledged: u64,
}

struct World {
    now: Instant,
    processes: Vec<Process>,
    clients: Vec<Client>,
    are_resting: bool,
    queue: BinaryHeap<Reverse<(Instant, u64)>>,
    due: BTreeMap<u64, Due>,
    number: u64,
    rng: ChaCha8Rng,
    /// The answer to [`Self::ask`].
    told: Option<SessionAnswer>,
}

impl World {
    /// A member at each of these sites.
    fn new(seed: u64, sites: &[&'static str]) -> Self {
        #[allow(clippy::disallowed_methods, reason = "any instant will do")]
        let now = Instant::now();
        let mut world = Self {
            now,
            processes: Vec::new(),
            clients: (0..KEYS).map(|_| Client::default()).collect(),
            are_resting: false,
            queue: BinaryHeap::new(),
            due: BTreeMap::new(),
            number: 0,
            rng: ChaCha8Rng::seed_from_u64(seed),
            told: None,
        };
        for (member, site) in sites.iter().enumerate() {
            world.start(format!("member {member}"), site);
        }
        world.notice();
        for client in 0..KEYS {
            world.write(client);
        }
        world
    }

    fn random(&mut self, below: usize) -> usize {
        (self.rng.next_u64() % below as u64) as usize
    }

    fn start(&mut self, name: String, site: &'static str) {
        let id = NodeId::from_bytes([self.processes.len() as u8 + 1; 32]);
        let machine = Some(Sessions::new(id, IDLE_TIMEOUT, 1 << 20));
        let process = Process { id, name, site, machine, is_paused: false, side: 0, is_leaving: false };
        self.processes.push(process);
    }

    fn reaches(&self, from: usize, to: usize) -> bool {
        self.processes[from].side == self.processes[to].side
    }

    /// All members learn the others' availability.
    fn notice(&mut self) {
        for own in 0..self.processes.len() {
            let host = |(other, process): (usize, &Process)| {
                let presence = match process {
                    _ if !self.reaches(own, other) => Presence::Away,
                    Process { machine: None, .. } | Process { is_paused: true, .. } => Presence::Away,
                    Process { is_leaving: true, .. } => Presence::Leaving,
                    _ => Presence::Here,
                };
                Host::new(process.id, &process.name, Some(process.site), presence)
            };
            // A process that was replaced by another one of its name is not known any more.
            let is_newest = |(other, process): &(usize, &Process)| {
                !self.processes[other + 1..].iter().any(|newer| newer.name == process.name)
            };
            let hosts = self.processes.iter().enumerate().filter(is_newest).map(host).collect();
            let now = self.now;
            if !self.processes[own].is_paused
                && let Some(machine) = &mut self.processes[own].machine
            {
                machine.set_hosts(now, hosts);
            }
            self.carry_out(own);
        }
    }

    fn plan(&mut self, after: Duration, due: Due) {
        self.number += 1;
        self.queue.push(Reverse((self.now + after, self.number)));
        self.due.insert(self.number, due);
    }

    fn delay(&mut self) -> Duration {
        Duration::from_micros(200 + self.random(20_000) as u64)
    }

    fn write(&mut self, client: usize) {
        let via = self.running();
        self.clients[client].attempt += 1;
        let attempt = self.clients[client].attempt;
        self.plan(CLIENT_RETRY_INTERVAL, Due::Impatient { client, attempt });
        if self.are_resting {
            return;
        }
        let Some(machine) = &self.processes[via].machine else { return };
        let owner = machine.owner(&client.to_string());
        let to = self.processes.iter().position(|process| Some(process.id) == owner);
        if let Some(to) = to.filter(|to| self.reaches(via, *to)) {
            let delay = self.delay();
            self.plan(delay, Due::Asked { to, client, attempt });
        }
    }

    fn carry_out(&mut self, own: usize) {
        while let Some(output) = self.processes[own].machine.as_mut().and_then(Sessions::poll_output) {
            match output {
                SessionOutput::Send { to, message } => {
                    let to = self.processes.iter().position(|process| process.id == to).expect("a member");
                    let delay = self.delay();
                    self.plan(delay, Due::Message { from: own, to, message });
                }
                SessionOutput::Answer { number: u64::MAX, answer } => self.told = Some(answer),
                SessionOutput::Answer { number, answer } => self.answered(number, &answer),
            }
        }
    }

    fn answered(&mut self, number: u64, answer: &SessionAnswer) {
        let client = (number % KEYS as u64) as usize;
        if self.clients[client].attempt != number / KEYS as u64 {
            return;
        }
        match answer {
            SessionAnswer::Stored { has_backup } => {
                let known = &mut self.clients[client];
                if *has_backup {
                    known.acknowledged = known.writing;
                }
                known.writing += 1;
            }
            SessionAnswer::Moved => {}
            SessionAnswer::State(_) | SessionAnswer::Full => panic!("{answer:?}"),
        }
        // The next write follows when the client's retry timer fires.
    }

    fn arrives(&mut self, due: Due) {
        let now = self.now;
        match due {
            Due::Message { from, to, message } if self.reaches(from, to) => {
                if self.processes[to].is_paused {
                    return self.plan(Duration::from_millis(100), Due::Message { from, to, message });
                }
                let from = self.processes[from].id;
                if let Some(machine) = &mut self.processes[to].machine {
                    machine.handle(now, from, message);
                }
                self.carry_out(to);
            }
            Due::Asked { to, client, attempt } if !self.processes[to].is_paused => {
                let wish = SessionRequest::Put(Bytes::from(self.clients[client].writing.to_string()));
                let number = attempt * KEYS as u64 + client as u64;
                if let Some(machine) = &mut self.processes[to].machine {
                    machine.ask(now, number, &client.to_string(), wish);
                }
                self.carry_out(to);
            }
            Due::Impatient { client, attempt } if self.clients[client].attempt == attempt => {
                self.write(client);
            }
            Due::Message { .. } | Due::Asked { .. } | Due::Impatient { .. } => {}
        }
    }

    fn run(&mut self, length: Duration) {
        let end = self.now + length;
        loop {
            let timer =
                |process: &Process| process.machine.as_ref().filter(|_| !process.is_paused)?.poll_timeout();
            let timers =
                self.processes.iter().enumerate().filter_map(|(at, process)| Some((timer(process)?, at)));
            let timer = timers.min();
            let event = self.queue.peek().map(|Reverse((at, _))| *at);
            match (timer, event) {
                (Some((at, own)), event) if at <= end && event.is_none_or(|event| at <= event) => {
                    self.now = self.now.max(at);
                    let now = self.now;
                    if let Some(machine) = &mut self.processes[own].machine {
                        machine.handle_timeout(now);
                    }
                    self.carry_out(own);
                }
                (_, Some(at)) if at <= end => {
                    let number = self.queue.pop().map(|Reverse((_, number))| number);
                    self.now = self.now.max(at);
                    let due = number.and_then(|number| self.due.remove(&number)).expect("it is planned");
                    self.arrives(due);
                }
                _ => break,
            }
        }
        self.now = end;
    }

    fn machine(&mut self, member: usize) -> &mut Sessions {
        self.processes[member].machine.as_mut().expect("it runs")
    }

    /// Asks a member, and waits for the answer.
    fn ask(&mut self, member: usize, key: &str, wish: SessionRequest) -> SessionAnswer {
        let now = self.now;
        self.machine(member).ask(now, u64::MAX, key, wish);
        self.carry_out(member);
        loop {
            if let Some(answer) = self.told.take() {
                return answer;
            }
            self.run(Duration::from_millis(1));
        }
    }

    /// A session that a member owns.
    fn key_of(&mut self, member: usize) -> String {
        let (id, machine) = (self.processes[member].id, self.machine(member));
        (0..).map(|number| format!("new {number}")).find(|key| machine.owner(key) == Some(id)).expect("a key")
    }

    fn running(&mut self) -> usize {
        loop {
            let process = self.random(self.processes.len());
            if self.processes[process].machine.is_some() && !self.processes[process].is_leaving {
                return process;
            }
        }
    }

    fn fail(&mut self, fault: Fault) {
        let victim = self.running();
        let lasts = Duration::from_millis(self.random(8_000) as u64);
        let process = &mut self.processes[victim];
        match fault {
            Fault::Crash => process.machine = None,
            Fault::Pause => process.is_paused = true,
            Fault::CutOff => process.side = 1,
            Fault::Leave => process.is_leaving = true,
        }
        self.run(lasts.min(DETECTION_TIME));
        if lasts > DETECTION_TIME {
            self.notice();
            self.run(lasts - DETECTION_TIME);
        }
        let process = &mut self.processes[victim];
        (process.is_paused, process.side) = (false, 0);
        let (name, site) = (process.name.clone(), process.site);
        match fault {
            Fault::Crash => self.start(name, site),
            Fault::Leave => {
                self.notice();
                self.run(Duration::from_secs(5));
                let left = self.processes[victim].machine.take().expect("it runs").counters();
                assert_eq!(left.owned, 0, "it has handed over all sessions");
                self.start(name, site);
            }
            Fault::Pause | Fault::CutOff => {}
        }
        self.run(Duration::from_millis(300));
        // The clients pause, so that new writes do not hide a loss.
        self.are_resting = true;
        self.run(DETECTION_TIME);
        self.notice();
    }

    /// Checks that each session has one owner, and that owner and backup have the last acknowledged state.
    fn check(&mut self) {
        for client in 0..KEYS {
            let key = client.to_string();
            let owners: Vec<usize> = (0..self.processes.len())
                .filter(|process| {
                    let own = self.processes[*process].id;
                    self.processes[*process]
                        .machine
                        .as_ref()
                        .is_some_and(|machine| machine.owner(&key) == Some(own))
                })
                .collect();
            let [owner] = owners[..] else { panic!("{key}: {owners:?}") };
            let SessionAnswer::State(Some(state)) = self.ask(owner, &key, SessionRequest::Get) else {
                panic!("{key} has no state at its owner")
            };
            let state: u64 = std::str::from_utf8(&state).expect("a number").parse().expect("a number");
            let Client { acknowledged, writing, .. } = self.clients[client];
            assert!(state >= acknowledged && state <= writing, "{key}: {state}, acknowledged {acknowledged}");
        }
        let counters = self.processes.iter().filter_map(|process| Some(process.machine.as_ref()?.counters()));
        let (owned, copies) = counters.fold((0, 0), |sum, one| (sum.0 + one.owned, sum.1 + one.copies));
        assert_eq!((owned, copies), (KEYS, KEYS), "one owner and one backup each");
    }
}

#[test]
fn acknowledged_state_survives_the_loss_of_any_member() {
    for seed in 0..40 {
        let mut world = World::new(seed, &["north", "north", "south", "south", "south"]);
        world.run(Duration::from_secs(5));
        for round in 0..10 {
            let fault = [Fault::Crash, Fault::Pause, Fault::CutOff, Fault::Leave][world.random(4)];
            println!("seed {seed}, round {round}: {fault:?}");
            world.fail(fault);
            world.run(Duration::from_secs(10));
            world.check();
            world.are_resting = false;
            world.run(Duration::from_secs(5));
        }
        assert!(world.clients.iter().all(|client| client.acknowledged > 20), "seed {seed}");
    }
}

#[test]
fn the_copy_is_at_another_site() {
    let mut world = World::new(1, &["north", "north", "south"]);
    world.run(Duration::from_secs(5));
    world.check();
    let [ada, bea, cid] = [0, 1, 2].map(|member| world.machine(member).counters());
    assert!(ada.owned > 0 && bea.owned > 0 && cid.owned > 0);
    assert_eq!(cid.copies, ada.owned + bea.owned);
}

#[test]
fn minority_side_reports_no_backup() {
    let mut world = World::new(2, &["a", "b", "c", "d", "e"]);
    world.run(Duration::from_secs(5));
    for member in [0, 1] {
        world.processes[member].side = 1;
    }
    world.notice();
    world.run(Duration::from_secs(5));
    for (member, has_backup) in [(0, false), (2, true)] {
        let key = world.key_of(member);
        let stored = world.ask(member, &key, SessionRequest::Put(Bytes::from("1")));
        assert_eq!(stored, SessionAnswer::Stored { has_backup }, "member {member}");
        world.ask(member, &key, SessionRequest::Remove);
    }
    for member in [0, 1] {
        world.processes[member].side = 0;
    }
    world.notice();
    world.run(Duration::from_secs(10));
    world.check();
}

#[test]
fn paused_owner_cannot_overwrite_newer_state() {
    let mut world = World::new(5, &["a", "b", "c"]);
    world.are_resting = true;
    world.run(Duration::from_secs(5));
    let (key, put) = (world.key_of(0), |state| SessionRequest::Put(Bytes::from(state)));
    assert_eq!(world.ask(0, &key, put("1")), SessionAnswer::Stored { has_backup: true });
    world.processes[0].is_paused = true;
    world.run(DETECTION_TIME);
    world.notice();
    let owner = world.machine(1).owner(&key);
    let heir = (1..3).find(|member| owner == Some(world.processes[*member].id));
    let heir = heir.expect("another member");
    assert_eq!(world.ask(heir, &key, put("2")), SessionAnswer::Stored { has_backup: true });
    // The former owner does not know that yet.
    world.processes[0].is_paused = false;
    assert_eq!(world.ask(0, &key, put("late")), SessionAnswer::Moved);
    assert_eq!(world.ask(0, &key, SessionRequest::Get), SessionAnswer::State(Some(Bytes::from("2"))));
    world.notice();
    world.run(Duration::from_secs(5));
    assert_eq!(world.ask(0, &key, SessionRequest::Get), SessionAnswer::State(Some(Bytes::from("2"))));
}

#[test]
fn paused_owner_returns_no_stale_state() {
    let mut world = World::new(7, &["a", "b", "c"]);
    world.are_resting = true;
    world.run(Duration::from_secs(5));
    let (key, put) = (world.key_of(0), |state| SessionRequest::Put(Bytes::from(state)));
    world.ask(0, &key, put("1"));
    world.processes[0].is_paused = true;
    world.run(DETECTION_TIME);
    world.notice();
    let owner = world.machine(1).owner(&key);
    let heir = (1..3).find(|member| owner == Some(world.processes[*member].id)).expect("another member");
    assert_eq!(world.ask(heir, &key, put("2")), SessionAnswer::Stored { has_backup: true });
    // The former owner does not know that yet.
    world.processes[0].is_paused = false;
    assert_eq!(world.ask(0, &key, SessionRequest::Get), SessionAnswer::State(Some(Bytes::from("2"))));
}

/// Between the end of a partition and the moves that follow.
#[test]
fn partitioned_owner_returns_no_stale_state() {
    let mut world = World::new(6, &["a", "b", "c", "d", "e"]);
    world.are_resting = true;
    world.run(Duration::from_secs(5));
    let (key, put) = (world.key_of(0), |state| SessionRequest::Put(Bytes::from(state)));
    world.ask(0, &key, put("1"));
    let set_side = |world: &mut World, side| {
        (0..2).for_each(|member| world.processes[member].side = side);
        world.notice();
    };
    set_side(&mut world, 1);
    world.run(Duration::from_secs(5));
    let owner = world.machine(2).owner(&key);
    let heir = (2..5).find(|member| owner == Some(world.processes[*member].id)).expect("another member");
    assert_eq!(world.ask(heir, &key, put("2")), SessionAnswer::Stored { has_backup: true });
    assert_eq!(world.ask(0, &key, SessionRequest::Get), SessionAnswer::State(Some(Bytes::from("1"))));
    set_side(&mut world, 0);
    assert_eq!(world.ask(0, &key, SessionRequest::Get), SessionAnswer::State(Some(Bytes::from("2"))));
}

#[test]
fn sessions_that_nobody_uses_are_forgotten() {
    let mut world = World::new(3, &["a", "b"]);
    world.run(Duration::from_secs(5));
    world.check();
    // The clients have gone.
    world.queue.clear();
    world.run(IDLE_TIMEOUT / 2);
    assert_eq!((0..2).map(|member| world.machine(member).counters().owned).sum::<usize>(), KEYS);
    world.run(IDLE_TIMEOUT);
    for member in [0, 1] {
        let counters = world.machine(member).counters();
        assert_eq!((counters.owned, counters.copies), (0, 0));
    }
}

#[test]
fn write_beyond_the_memory_limit_is_refused() {
    let mut world = World::new(4, &["a"]);
    let state = |len| SessionRequest::Put(Bytes::from(vec![0; len]));
    assert_eq!(world.ask(0, "big", state(2 << 20)), SessionAnswer::Full);
    assert_eq!(world.ask(0, "small", state(1 << 10)), SessionAnswer::Stored { has_backup: false });
}
