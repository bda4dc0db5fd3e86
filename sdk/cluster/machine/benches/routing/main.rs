//! Benchmark of the routing strategies: the latency of calls, in virtual time.
//!
//! `cargo bench -p meetpoint-cluster-machine --bench routing`: 20 members with one worker each and a queue, and ten callers that know only
//! what their own calls have shown. A call takes 10 ms of work on average, and half a millisecond each way. The environment's `SEED`
//! makes it another run.

#![allow(clippy::disallowed_methods, reason = "the time of a choice is real")]

use std::collections::{BinaryHeap, VecDeque};
use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_cluster_machine::{Nearness, Offer, Outcome, Router, Strategy, Target};
use meetpoint_proto::NodeId;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

const MEMBERS: usize = 20;
const CALLERS: usize = 10;
const WORK_MS: f64 = 10.0;
const ONE_WAY_DELAY: Duration = Duration::from_micros(500);
const WARM_UP: Duration = Duration::from_secs(5);
const RUN_DURATION: Duration = Duration::from_secs(125);

/// The scenario of a run.
#[derive(Clone, Copy, PartialEq)]
enum Schedule {
    Alike,
    OneSlow,
    Pauses,
    Bursts,
    LongTail,
    LateNews,
}

struct Call {
    target: Arc<Target>,
    begun: Instant,
}

enum Event {
    Arrives(usize, Call),
    Worked(usize),
    Answered(Call, u32),
}

struct Member {
    queue: VecDeque<Call>,
    /// The member's load over the last second, for delayed load reports.
    past: VecDeque<(Instant, u32)>,
}

struct Run {
    now: Instant,
    schedule: Schedule,
    rng: ChaCha20Rng,
    events: BinaryHeap<(std::cmp::Reverse<(Instant, u64)>, usize)>,
    store: Vec<Option<Event>>,
    members: Vec<Member>,
    routers: Vec<Router>,
    took_ms: Vec<f64>,
    begun: Instant,
}

impl Run {
    fn new(schedule: Schedule, seed: u64) -> Self {
        let begun = Instant::now();
        let offer = Offer { capacity: 1.0, used: 0.0, near: Nearness::Rack };
        let router = |caller: usize| {
            let id = |member: usize| NodeId::from_bytes([member as u8 + 1; 32]);
            let targets = (0..MEMBERS)
                .map(|member| Arc::new(Target::new(begun, id(member), &member.to_string(), offer, true)));
            Router::new(targets.collect(), seed + caller as u64)
        };
        let member = || Member { queue: VecDeque::new(), past: VecDeque::new() };
        Self {
            now: begun,
            schedule,
            rng: ChaCha20Rng::seed_from_u64(seed),
            events: BinaryHeap::new(),
            store: Vec::new(),
            members: (0..MEMBERS).map(|_| member()).collect(),
            routers: (0..CALLERS).map(router).collect(),
            took_ms: Vec::new(),
            begun,
        }
    }

    fn chance(&mut self) -> f64 {
        (self.rng.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    fn exponential(&mut self, mean_ms: f64) -> Duration {
        Duration::from_secs_f64(-mean_ms / 1e3 * (1.0 - self.chance()).ln())
    }

    fn plan(&mut self, after: Duration, event: Event) {
        let number = self.store.len();
        self.store.push(Some(event));
        self.events.push((std::cmp::Reverse((self.now + after, number as u64)), number));
    }

    fn work(&mut self, member: usize) -> Duration {
        let second = (self.now - self.begun).as_secs();
        let is_long = self.chance() < 0.01;
        let mean = match self.schedule {
            Schedule::OneSlow if member == 0 => 10.0 * WORK_MS,
            Schedule::LongTail if is_long => 20.0 * WORK_MS,
            Schedule::Pauses if member == 0 && second.is_multiple_of(10) => return Duration::from_secs(2),
            _ => WORK_MS,
        };
        self.exponential(mean)
    }

    /// Calls a millisecond, at 70 % of what the members can do.
    fn rate(&self) -> f64 {
        let workers = MEMBERS as f64 - if self.schedule == Schedule::OneSlow { 0.9 } else { 0.0 };
        let share = match (self.schedule, (self.now - self.begun).as_secs() % 2) {
            (Schedule::Bursts, 0) => 0.3,
            (Schedule::Bursts, _) => 0.95,
            (Schedule::LongTail, _) => 0.7 / 1.19,
            _ => 0.7,
        };
        share * workers / WORK_MS
    }

    fn begin(&mut self, member: usize) {
        let work = self.work(member);
        self.plan(work, Event::Worked(member));
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Arrives(member, call) => {
                self.members[member].queue.push_back(call);
                if self.members[member].queue.len() == 1 {
                    self.begin(member);
                }
            }
            Event::Worked(member) => {
                let now = self.now;
                let Member { queue, past } = &mut self.members[member];
                let Some(call) = queue.pop_front() else { return };
                let mut load = queue.len() as u32;
                if self.schedule == Schedule::LateNews {
                    past.push_back((now, load));
                    while past.len() > 1 && past[1].0 + Duration::from_secs(1) <= now {
                        past.pop_front();
                    }
                    load = past[0].1;
                }
                let is_more = !queue.is_empty();
                self.plan(ONE_WAY_DELAY, Event::Answered(call, load));
                if is_more {
                    self.begin(member);
                }
            }
            Event::Answered(call, load) => {
                call.target.end(call.begun, self.now, Outcome::Answered { load });
                if self.now - self.begun > WARM_UP {
                    self.took_ms.push((self.now - call.begun).as_secs_f64() * 1e3);
                }
            }
        }
    }

    /// Gives the mean and the 99th percentile, in milliseconds.
    fn run(mut self, strategy: &Strategy) -> (f64, f64) {
        let mut next = self.now;
        while self.now - self.begun < RUN_DURATION {
            let event = self.events.peek().map(|(std::cmp::Reverse((at, _)), _)| *at);
            if event.is_some_and(|at| at <= next) {
                let Some((std::cmp::Reverse((at, _)), number)) = self.events.pop() else { break };
                self.now = at;
                if let Some(event) = self.store[number].take() {
                    self.handle(event);
                }
                continue;
            }
            self.now = next;
            let caller = (self.chance() * CALLERS as f64) as usize;
            let target = self.routers[caller].choose(self.now, strategy, None, &[]).expect("a member");
            target.begin();
            let member = usize::from(target.id.as_bytes()[0]) - 1;
            self.plan(ONE_WAY_DELAY, Event::Arrives(member, Call { target, begun: self.now }));
            let gap = self.exponential(1.0 / self.rate());
            next = self.now + gap;
        }
        // Unanswered calls count with the time that they have waited so far.
        let waiting = self.members.iter().flat_map(|member| &member.queue);
        let waiting = waiting.filter(|call| call.begun - self.begun > WARM_UP);
        self.took_ms.extend(waiting.map(|call| (self.now - call.begun).as_secs_f64() * 1e3));
        self.took_ms.sort_by(f64::total_cmp);
        let mean = self.took_ms.iter().sum::<f64>() / self.took_ms.len() as f64;
        (mean, self.took_ms[self.took_ms.len() * 99 / 100])
    }
}

fn main() {
    let seed = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    let strategies =
        [Strategy::Adaptive, Strategy::TwoChoices, Strategy::LeastConnections, Strategy::RoundRobin];
    println!(
        "{:38}{}",
        "mean and p99, ms",
        strategies.iter().map(|s| format!("{s:?}  ").pad()).collect::<String>()
    );
    for (schedule, what) in [
        (Schedule::OneSlow, "one member is ten times slower"),
        (Schedule::Alike, "all are alike"),
        (Schedule::Pauses, "one stops for two seconds in ten"),
        (Schedule::Bursts, "30 % and 95 % of the load, in turn"),
        (Schedule::LongTail, "one call in a hundred takes 20 times"),
        (Schedule::LateNews, "members tell their load a second late"),
    ] {
        print!("{what:38}");
        for strategy in &strategies {
            let (mean, p99) = Run::new(schedule, seed).run(strategy);
            print!("{}", format!("{mean:.1}  {p99:.0}").pad());
        }
        println!();
    }
    choices();
}

trait Pad {
    fn pad(self) -> String;
}

impl Pad for String {
    fn pad(self) -> String {
        format!("{self:>18}")
    }
}

/// How long a choice among 1,000 members takes.
fn choices() {
    let begun = Instant::now();
    let offer = Offer { capacity: 1.0, used: 0.0, near: Nearness::Rack };
    let id = |number: u32| {
        let mut bytes = [7; 32];
        bytes[..4].copy_from_slice(&number.to_be_bytes());
        NodeId::from_bytes(bytes)
    };
    let router = Router::new(
        (0..1_000)
            .map(|number| Arc::new(Target::new(begun, id(number), &number.to_string(), offer, true)))
            .collect(),
        1,
    );
    const CHOICES: u32 = 2_000_000;
    let now = Instant::now();
    for _ in 0..CHOICES {
        black_box(router.choose(now, &Strategy::Adaptive, None, &[]));
    }
    println!("a choice among 1,000 members: {:.0} ns", now.elapsed().as_nanos() as f64 / f64::from(CHOICES));
}
