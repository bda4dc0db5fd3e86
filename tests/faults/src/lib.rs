//! Fault injection: servers that share one registry are killed, stopped, cut off, or hit by operators' mistakes with their disks,
//! while clients write and read.
//!
//! After each round all servers must have the same registry, with every acknowledged write in it, and there must be an order
//! that explains all answers that clients got. The same holds for a log, mailboxes and the directory, which nodes use (`logs`).
//! Servers and clients run in the lab, on machines of their own.
#![cfg(target_os = "linux")]
#![allow(missing_docs, reason = "this crate is only used by our tests and benchmarks")]

mod client;
mod disk;
mod fault;
mod group;
mod hang;
pub mod history;
pub mod kept;
mod logs;
mod operator;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum as _};
use meetpoint_lab::Lab;
use meetpoint_test_support::harness::HarnessError;
use meetpoint_test_support::harness::registry::Rows;
use meetpoint_test_support::rng::SeededRng;

use self::client::{Acknowledged, Clients, Observations, Role};
use self::disk::Disk;
pub use self::fault::Kind;
use self::fault::{Fault, Faults, Victim};
use self::group::{Database, Group};
use self::history::{NotLinearizable, Operation, Value};
use self::logs::{Counts, Workload};

/// Timeout for all servers to recover from a fault, on a busy machine.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
/// Rounds between two checks of all that the nodes have stored.
const FULL_CHECK_ROUNDS: usize = 25;
/// The clients of each server.
const ROLES: [Role; 3] = [Role::Reader, Role::Writer, Role::Writer];

/// `meetpoint-bench faults`.
#[derive(Debug, Args)]
pub struct FaultsArgs {
    /// Faults, one after the other.
    #[arg(long, default_value_t = 20)]
    pub rounds: usize,
    /// The same seed gives the same faults in the same order.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Only this kind of fault; may be repeated.
    #[arg(long, value_enum, value_name = "FAULT")]
    pub only: Vec<Kind>,
    /// How many servers.
    #[arg(long, default_value = "3", value_parser = ["3", "5"])]
    pub servers: String,
    /// Seconds that a fault lasts. An election takes less than one.
    #[arg(long, default_value_t = 3.0, value_name = "SECONDS")]
    pub outage: f64,
    /// Clients pause so many times longer between operations, so that several runs can share a machine.
    #[arg(long, default_value_t = 1, value_name = "FACTOR", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub slowdown: u32,
    /// Only kill the leader, and leave out mailboxes and directory: measures the time without writes and appends.
    #[arg(long, conflicts_with = "only")]
    pub failover: bool,
    /// Meetpoint's program. Without it the one beside this program.
    #[arg(long, value_name = "PROGRAM")]
    pub meetpoint: Option<PathBuf>,
    /// Keep the data and the logs of all servers in this new directory.
    #[arg(long, value_name = "DIR")]
    pub keep: Option<PathBuf>,
}

/// The results of a run in which no acknowledged write was lost.
#[derive(Debug, Default)]
pub struct Summary {
    faults: BTreeMap<Fault, usize>,
    /// Writes that were acknowledged.
    pub acknowledged: usize,
    /// Writes whose clients never learnt whether they were done.
    pub unclear: u64,
    /// How old an answer to a read was at most; zero if all answers are linearizable.
    pub age: Duration,
    /// The longest time without an accepted write, for each leading server that was killed.
    gaps: Vec<Duration>,
    pub log: Counts,
    /// As `gaps`, for appends to the log.
    append_gaps: Vec<Duration>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} rounds", self.faults.values().sum::<usize>())?;
        for (fault, count) in &self.faults {
            writeln!(f, "{count:>6}  {fault}")?;
        }
        writeln!(f, "{} writes acknowledged, 0 of them lost", self.acknowledged)?;
        writeln!(f, "{} writes without a clear answer", self.unclear)?;
        match self.age {
            Duration::ZERO => writeln!(f, "all answers are linearizable")?,
            age => writeln!(f, "all answers are linearizable, but for reads that were up to {age:.1?} old")?,
        }
        writeln!(f, "{}", self.log)?;
        for (what, gaps) in [("write", &self.gaps), ("append", &self.append_gaps)] {
            let mut gaps = gaps.clone();
            gaps.sort_unstable();
            if let (Some(median), Some(longest)) = (gaps.get(gaps.len() / 2), gaps.last()) {
                let count = gaps.len();
                write!(f, "no accepted {what} after the leading server was killed ({count} times): ")?;
                writeln!(f, "median {median:.1?}, longest {longest:.1?}")?;
            }
        }
        Ok(())
    }
}

/// Runs the rounds, and prints the results.
///
/// # Errors
/// If a server breaks a promise.
pub fn run(args: &FaultsArgs, program: &Path) -> Result<(), HarnessError> {
    let mut lab = Lab::new()?;
    println!("{}", play(args, program, &mut lab)?);
    Ok(())
}

/// Runs the rounds in a lab without other machines.
///
/// # Errors
/// If an acknowledged write is lost, if the servers don't come to the same registry, or if no order explains the answers.
pub fn play(args: &FaultsArgs, program: &Path, lab: &mut Lab) -> Result<Summary, HarnessError> {
    let temporary = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
    let folder = args.keep.as_deref().unwrap_or(temporary.path());
    // Clients are where the public server is otherwise.
    let clients = lab.server().clone();
    let played = clients.run_in(|| {
        let mut kinds =
            if args.only.is_empty() { Kind::value_variants().to_vec() } else { args.only.clone() };
        let trial = Disk::trial(&folder.join("trial"), &clients);
        if let Err(error) = &trial {
            eprintln!(
                "without full disks and power cuts: servers can't have disks of their own here: {error}"
            );
            kinds.retain(|kind| !kind.is_of_disks());
        }
        kinds.retain(|kind| match kind.needs().filter(|path| !Path::new(path).exists()) {
            Some(path) => {
                eprintln!("without {kind:?}: there is no {path}");
                false
            }
            None => true,
        });
        if kinds.is_empty() {
            return Err(HarnessError::Unexpected("there is no fault that can happen here".to_owned()));
        }
        let count = args.servers.parse().unwrap_or(3);
        let group = Group::start(lab, program, folder, count, trial.is_ok())?;
        run_rounds(args, group, kinds)
    });
    played?
}

/// Injects the faults while clients are at work.
fn run_rounds(args: &FaultsArgs, group: Group, kinds: Vec<Kind>) -> Result<Summary, HarnessError> {
    let outage = Duration::try_from_secs_f64(args.outage)
        .map_err(|error| HarnessError::Unexpected(format!("--outage {}: {error}", args.outage)))?;
    let clients = Clients::new(group.addresses(), group.token().to_owned());
    let log =
        Workload::start(&group, args).map_err(|error| group.failed(&format!("before any fault: {error}")))?;
    let mut rounds = Rounds { log, group, clients: &clients, outage, summary: Summary::default() };
    let (mut faults, mut rng) = (Faults::new(args.seed, kinds), SeededRng::new(!args.seed));
    thread::scope(|scope| {
        for server in rounds.group.addresses() {
            for role in ROLES {
                let (clients, rng) = (&clients, SeededRng::new(rng.next_u64()));
                scope.spawn(move || clients.run(server, role, args.slowdown, rng));
            }
        }
        // Faults begin once clients are at work.
        let is_at_work = clients.await_write();
        let outcome = if is_at_work {
            (1..=args.rounds).try_for_each(|round| {
                let fault = if args.failover {
                    Fault { kind: Kind::Kill, victim: Victim::Leader }
                } else {
                    faults.next()
                };
                let is_full = round == args.rounds || round.is_multiple_of(FULL_CHECK_ROUNDS);
                let what = |error| format!("seed {}, round {round}, {fault}: {error}", args.seed);
                rounds
                    .play(fault, rng.next_u64(), is_full)
                    .map_err(|error| HarnessError::Unexpected(what(error)))
            })
        } else {
            Err(rounds.group.failed("no server accepts a write, before any fault"))
        };
        clients.end();
        outcome
    })?;
    Ok(rounds.summary)
}

struct Rounds<'a> {
    log: Workload,
    group: Group,
    clients: &'a Clients,
    outage: Duration,
    summary: Summary,
}

impl Rounds<'_> {
    /// Injects one fault, and then checks all servers.
    fn play(&mut self, fault: Fault, choice: u64, is_full: bool) -> Result<(), HarnessError> {
        let began = Instant::now();
        if fault.kind == Kind::ServiceRestore {
            let _paused = self.clients.pause();
            let restored = self.log.restore(&mut self.group);
            restored.map_err(|error| self.group.failed(&error.to_string()))?;
        } else {
            self.group.inject(fault, choice, self.outage)?;
        }
        self.group.restart_ended()?;
        if !self.clients.await_write() {
            return Err(self.group.failed("no server accepts a write"));
        }
        self.group.restart_ended()?;
        // The pause holds all clients up until the slowest has its answer, which is no gap of the servers.
        let round = began..Instant::now();
        let paused = self.clients.pause();
        let rows = self.group.agree(Database::Registry)?;
        if !self.clients.read_all() {
            return Err(self.group.failed("a server does not answer"));
        }
        let Observations { histories, acknowledged: writes, unclear } = self.clients.learnt();
        let append_gap =
            self.log.check(&self.group, is_full).map_err(|error| self.group.failed(&error.to_string()))?;
        drop(paused);
        self.summary.log = self.log.counts();
        let gap = longest_gap(&writes, &round);
        let (count, entries) = (writes.len(), self.summary.log.entries);
        eprintln!(
            "{fault}: {count} writes so far, none for {gap:.1?}; {entries} entries, none for {append_gap:.1?}"
        );
        if fault.victim == Victim::Leader && matches!(fault.kind, Kind::Kill | Kind::PowerCut) {
            self.summary.gaps.push(gap);
            self.summary.append_gaps.push(append_gap);
        }
        *self.summary.faults.entry(fault).or_default() += 1;
        (self.summary.acknowledged, self.summary.unclear) = (writes.len(), unclear);
        self.group.check_no_loss()?;
        self.check_kept(&writes, &rows)?;
        self.check_order(&histories)
    }

    /// Each change of a register has an entry in the audit log, in the same transaction.
    fn check_kept(&self, writes: &[Acknowledged], rows: &Rows) -> Result<(), HarnessError> {
        let entries = rows.get("audit").map_or(&[][..], Vec::as_slice);
        let kept: BTreeSet<_> = client::values(entries).collect();
        let is_lost = |value: &Value| !kept.contains(value);
        let lost: Vec<Value> = writes.iter().filter_map(|write| write.value).filter(is_lost).collect();
        if lost.is_empty() {
            return Ok(());
        }
        Err(self.group.failed(&format!("{} acknowledged writes are lost: {lost:?}", lost.len())))
    }

    /// There must be an order that explains all answers so far. Those to reads may be old, which is counted.
    fn check_order(&mut self, histories: &[Vec<Operation>]) -> Result<(), HarnessError> {
        for (register, history) in histories.iter().enumerate() {
            let age = history::age(history).map_err(|NotLinearizable(operation)| {
                let what = format!("no order explains an answer about register {register}: {operation:?}");
                self.group.failed(&what)
            })?;
            if age > self.summary.age {
                eprintln!("an answer about register {register} was {age:.1?} old");
                self.summary.age = age;
            }
        }
        Ok(())
    }
}

/// The longest time between two acknowledged writes.
fn longest_gap(writes: &[Acknowledged], during: &Range<Instant>) -> Duration {
    let mut moments: Vec<Instant> =
        writes.iter().map(|write| write.at).filter(|at| during.contains(at)).collect();
    moments.push(during.start);
    moments.sort_unstable();
    moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}
