//! A simulator of calls in virtual time: members with one worker each and a queue, and callers that know only what their own calls have
//! shown. A call takes 10 ms of work on average, and half a millisecond each way. A caller repeats a failed call after 100 ms.
//!
//! The times and sizes of the calls depend on the seed alone, so that all strategies get the same calls.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_cluster_machine::{Capacity, History, Nearness, Outcome, Router, Strategy, Target};
use meetpoint_proto::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

const WORK: Duration = Duration::from_millis(10);
const ONE_WAY_DELAY: Duration = Duration::from_micros(500);
const REPEAT_DELAY: Duration = Duration::from_millis(100);
const WARM_UP: Duration = Duration::from_secs(5);
const HOUR_S: u64 = 3_600;
/// The length of a schedule that follows the hours of the day.
const WEEK: Duration = Duration::from_secs(7 * 24 * HOUR_S);

/// The scenario of a run. Unless it says otherwise, ten callers keep 20 members busy for 70 % of the time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Schedule {
    OneSlow,
    Alike,
    Pauses,
    Bursts,
    LongTail,
    LateNews,
    FailsAtOnce,
    FailsOften,
    AllFail,
    NeededButFailing,
    NeededButSlow,
    Recovers,
    SlowInTurn,
    RareCalls,
    OthersLoad,
    SlowHours,
    RandomHours,
}

/// All schedules, in words.
pub(crate) const SCHEDULES: [(Schedule, &str); 17] = [
    (Schedule::OneSlow, "one member is ten times slower"),
    (Schedule::Alike, "all are alike"),
    (Schedule::Pauses, "one stops for two seconds in ten"),
    (Schedule::Bursts, "30 % and 95 % of the load, a second each"),
    (Schedule::LongTail, "one call in a hundred takes 20 times as long"),
    (Schedule::LateNews, "members report their load a second late"),
    (Schedule::FailsAtOnce, "one answers each call with an error, at once"),
    (Schedule::FailsOften, "one fails half of its calls"),
    (Schedule::AllFail, "all fail a tenth of their calls"),
    (Schedule::NeededButFailing, "five fail a fifth of their calls, at 85 % of the load"),
    (Schedule::NeededButSlow, "ten are three times slower, at 85 % of the load"),
    (Schedule::Recovers, "five are ten times slower for the first 15 s"),
    (Schedule::SlowInTurn, "every five seconds another one is ten times slower"),
    (Schedule::RareCalls, "rare calls; one is ten times slower"),
    (Schedule::OthersLoad, "rare calls; one has five calls of others waiting"),
    (Schedule::SlowHours, "rare calls; one is ten times slower at the same hours each day"),
    (Schedule::RandomHours, "rare calls; each hour a random one is ten times slower"),
];

impl Schedule {
    /// For the schedules of rare calls, in which one caller has four members: the time between two calls, and the length of the run.
    const fn rare(self) -> Option<(Duration, Duration)> {
        match self {
            Self::RareCalls | Self::OthersLoad => Some((Duration::from_secs(2), Duration::from_secs(HOUR_S))),
            Self::SlowHours | Self::RandomHours => Some((Duration::from_secs(30), WEEK)),
            _ => None,
        }
    }
}

/// The result of a run. Times are from a call's start until its answer, repetitions included.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Figures {
    pub(crate) mean_ms: f64,
    pub(crate) p99_ms: f64,
    /// Errors for each 100 calls.
    pub(crate) errors: f64,
}

struct Call {
    caller: usize,
    made: Instant,
    /// The work, in multiples of the average.
    size: f64,
    /// A random number that decides which attempts fail.
    luck: u64,
}

struct Attempt {
    call: Call,
    target: Arc<Target>,
    begun: Instant,
    fails: bool,
}

enum Event {
    Made,
    Repeated(Call),
    Arrives(usize, Attempt),
    Worked(usize),
    Answered(Attempt, u32),
}

#[derive(Default)]
struct Member {
    queue: VecDeque<Attempt>,
    /// The member's load over the last second, for delayed load reports.
    past: VecDeque<(Instant, u32)>,
}

struct Run<'a> {
    begun: Instant,
    now: Instant,
    schedule: Schedule,
    strategy: &'a Strategy,
    seed: u64,
    rng: ChaCha8Rng,
    events: BTreeMap<(Instant, u64), Event>,
    planned: u64,
    members: Vec<Member>,
    routers: Vec<Router>,
    took_ms: Vec<f64>,
    errors: u32,
}

/// Makes calls for `length`, or for as long as a schedule of rare calls says, and waits for all answers.
pub(crate) fn run(schedule: Schedule, strategy: &Strategy, seed: u64, length: Duration) -> Figures {
    let mut run = Run::new(schedule, strategy, seed);
    let length = schedule.rare().map_or(length, |(_, length)| length);
    run.plan(Duration::ZERO, Event::Made);
    while let Some(((at, _), event)) = run.events.pop_first() {
        run.now = at;
        if !matches!(event, Event::Made) || at < run.begun + length {
            run.handle(event);
        }
    }
    let Run { mut took_ms, errors, .. } = run;
    took_ms.sort_by(f64::total_cmp);
    let calls = took_ms.len() as f64;
    Figures {
        mean_ms: took_ms.iter().sum::<f64>() / calls,
        p99_ms: took_ms[took_ms.len() * 99 / 100],
        errors: f64::from(errors) * 100.0 / calls,
    }
}

/// A router to `members` members, whose ids begin with their number.
pub(crate) fn router(now: Instant, members: u16, seed: u64) -> Router {
    let capacity = Capacity { capacity: 1.0, used: 0.0, near: Nearness::Rack };
    let target = |number: u16| {
        let mut id = [7; 32];
        id[..2].copy_from_slice(&number.to_le_bytes());
        let history = Arc::new(History::new(now, Duration::ZERO));
        Arc::new(Target::new(now, NodeId::from_bytes(id), &number.to_string(), capacity, true, history))
    };
    Router::new((0..members).map(target).collect(), seed)
}

impl<'a> Run<'a> {
    fn new(schedule: Schedule, strategy: &'a Strategy, seed: u64) -> Self {
        #[allow(clippy::disallowed_methods, reason = "a simulation starts its own clock")]
        let begun = Instant::now();
        let (callers, members) = if schedule.rare().is_some() { (1, 4) } else { (10, 20) };
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        Self {
            begun,
            now: begun,
            schedule,
            strategy,
            seed,
            routers: (0..callers).map(|_| router(begun, members, rng.next_u64())).collect(),
            rng,
            events: BTreeMap::new(),
            planned: 0,
            members: (0..members).map(|_| Member::default()).collect(),
            took_ms: Vec::new(),
            errors: 0,
        }
    }

    fn chance(&mut self) -> f64 {
        (self.rng.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// An exponentially distributed number with the mean 1.
    fn exponential(&mut self) -> f64 {
        -(1.0 - self.chance()).ln()
    }

    fn second(&self) -> u64 {
        (self.now - self.begun).as_secs()
    }

    fn plan(&mut self, after: Duration, event: Event) {
        self.planned += 1;
        self.events.insert((self.now + after, self.planned), event);
    }

    /// How many times longer than usual the member takes now.
    fn slowdown(&self, member: usize) -> f64 {
        let (second, member) = (self.second(), member as u64);
        let hour = second / HOUR_S;
        let is_slow = match self.schedule {
            Schedule::NeededButSlow if member < 10 => return 3.0,
            Schedule::OneSlow | Schedule::RareCalls => member == 0,
            Schedule::Recovers => member < 5 && second < 15,
            Schedule::SlowInTurn => member == second / 5 % 20,
            Schedule::SlowHours => member == hour % 4,
            Schedule::RandomHours => {
                member == ChaCha8Rng::seed_from_u64(self.seed << 32 | hour).next_u64() % 4
            }
            _ => false,
        };
        if is_slow { 10.0 } else { 1.0 }
    }

    /// Calls of others that wait at the member.
    fn others(&self, member: usize) -> u32 {
        if self.schedule == Schedule::OthersLoad && member == 0 { 5 } else { 0 }
    }

    fn fails(&self, member: usize, luck: u64) -> bool {
        match self.schedule {
            Schedule::FailsAtOnce => member == 0,
            Schedule::FailsOften => member == 0 && luck.is_multiple_of(2),
            Schedule::NeededButFailing => member < 5 && luck.is_multiple_of(5),
            Schedule::AllFail => luck.is_multiple_of(10),
            _ => false,
        }
    }

    /// The average time between two calls.
    fn gap(&self) -> Duration {
        if let Some((gap, _)) = self.schedule.rare() {
            return gap;
        }
        let busy = match (self.schedule, self.second() % 2) {
            (Schedule::Bursts, 0) => 0.3,
            (Schedule::Bursts, _) => 0.95,
            (Schedule::LongTail, _) => 0.7 / 1.19,
            (Schedule::NeededButFailing | Schedule::NeededButSlow, _) => 0.85,
            _ => 0.7,
        };
        let speeds = (0..self.members.len()).map(|member| self.slowdown(member).recip());
        WORK.div_f64(busy * speeds.sum::<f64>())
    }

    /// Makes a call, and plans the next one.
    fn make(&mut self) {
        let caller = (self.chance() * self.routers.len() as f64) as usize;
        let is_long = self.chance() < 0.01 && self.schedule == Schedule::LongTail;
        let size = self.exponential() * if is_long { 20.0 } else { 1.0 };
        let luck = self.rng.next_u64();
        self.route(Call { caller, made: self.now, size, luck });
        let gap = self.gap().mul_f64(self.exponential());
        self.plan(gap, Event::Made);
    }

    fn route(&mut self, call: Call) {
        let target = self.routers[call.caller].choose(self.now, self.strategy, None, &[]).expect("a member");
        target.begin();
        let member = usize::from(target.id.as_bytes()[0]);
        let attempt = Attempt { fails: self.fails(member, call.luck), call, target, begun: self.now };
        self.plan(ONE_WAY_DELAY, Event::Arrives(member, attempt));
    }

    /// Begins the work on the first call in the member's queue.
    fn work(&mut self, member: usize) {
        let Some(attempt) = self.members[member].queue.front() else { return };
        let size = attempt.call.size * self.slowdown(member);
        let work = match self.schedule {
            Schedule::Pauses if member == 0 && self.second().is_multiple_of(10) => Duration::from_secs(2),
            Schedule::FailsAtOnce if attempt.fails => Duration::ZERO,
            _ => WORK.mul_f64(size) + WORK * self.others(member),
        };
        self.plan(work, Event::Worked(member));
    }

    /// The load that the member reports in an answer.
    fn load(&mut self, member: usize) -> u32 {
        let (now, others) = (self.now, self.others(member));
        let Member { queue, past } = &mut self.members[member];
        let load = queue.len() as u32 + others;
        if self.schedule != Schedule::LateNews {
            return load;
        }
        past.push_back((now, load));
        while past.len() > 1 && past[1].0 + Duration::from_secs(1) <= now {
            past.pop_front();
        }
        past[0].1
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Made => self.make(),
            Event::Repeated(call) => self.route(call),
            Event::Arrives(member, attempt) => {
                self.members[member].queue.push_back(attempt);
                if self.members[member].queue.len() == 1 {
                    self.work(member);
                }
            }
            Event::Worked(member) => {
                let Some(attempt) = self.members[member].queue.pop_front() else { return };
                let load = self.load(member);
                self.plan(ONE_WAY_DELAY, Event::Answered(attempt, load));
                self.work(member);
            }
            Event::Answered(Attempt { call, target, begun, fails }, load) => {
                target.end(
                    begun,
                    self.now,
                    if fails { Outcome::HandlerFailed } else { Outcome::Answered { load } },
                );
                let counts = call.made > self.begun + WARM_UP;
                if fails {
                    self.errors += u32::from(counts);
                    let luck = ChaCha8Rng::seed_from_u64(call.luck).next_u64();
                    self.plan(REPEAT_DELAY, Event::Repeated(Call { luck, ..call }));
                } else if counts {
                    self.took_ms.push((self.now - call.made).as_secs_f64() * 1e3);
                }
            }
        }
    }
}
