//! Spreads the nodes over load processes, because each process has a limit of open files.
//!
//! This process runs the first share. Each further one reads its [`Share`] and then [`Phase`]s from its standard input, and writes
//! [`Report`]s, all as lines of JSON. It ends with its input.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::node::{Node, Server};
use super::stats::{JoinStats, Report, Reporter};
use crate::HarnessError;

/// The address of the first node; the others follow. With an address each, they meet no limit per source, and share no ephemeral ports.
const FIRST_SOURCE: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);
/// The open files that a process needs beside those of nodes.
const SPARE_FILES: u64 = 500;

/// The nodes of a run.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) servers: Vec<SocketAddr>,
    /// Without a token, nodes join by passes.
    pub(super) token: Option<String>,
    pub(super) tls: bool,
    pub(super) nodes: u32,
    /// First joins a second.
    pub(super) rate: f64,
    /// The most nodes that are trying to join. If set, nodes are only created when they can start.
    pub(super) max_waiting: Option<u32>,
}

impl Plan {
    /// Creates a node, and returns it with the delay after which it is due.
    fn node(&self, number: u32, server: &Arc<Server>) -> (Duration, Node) {
        let source = Ipv4Addr::from_bits(FIRST_SOURCE.to_bits() + number);
        let delay = Duration::from_secs_f64(f64::from(number) / self.rate);
        (delay, Node::new(number, self.nodes, source, Arc::clone(server)))
    }
}

/// The nodes of one process: every `step`th, from `first`.
#[derive(Clone, Serialize, Deserialize)]
struct Share {
    plan: Plan,
    first: u32,
    step: usize,
}

impl Share {
    /// Runs the nodes, and delays further ones while too many are trying to join.
    async fn run_bounded(self, max_waiting: u32, server: Arc<Server>, reporter: Reporter) {
        let begun = Instant::now();
        let places = Arc::new(Semaphore::new((max_waiting as usize).div_ceil(self.step)));
        let mut running = JoinSet::new();

        for number in (self.first..self.plan.nodes).step_by(self.step) {
            let place = Arc::clone(&places).acquire_owned().await.ok();
            let (delay, node) = self.plan.node(number, &server);
            running.spawn(node.run(begun + delay, place, reporter.clone()));
        }
        while running.join_next().await.is_some() {}
    }
}

/// A phase of the benchmark.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Phase {
    Joins,
    Introductions,
    LeaderKilled,
}

/// The nodes of this process. They end when it is dropped.
struct Local {
    share: Share,
    server: Arc<Server>,
    reporter: Reporter,
    /// The nodes that have not started, each with its delay.
    waiting: Vec<(Duration, Node)>,
    running: JoinSet<()>,
}

impl Local {
    /// Ten thousand keys take a good part of a second: they are made before the first node is due.
    fn new(share: &Share, reporter: Reporter) -> Result<Self, HarnessError> {
        let plan = &share.plan;
        let server = Arc::new(Server::new(plan.servers.clone(), plan.token.as_deref(), plan.tls)?);
        let numbers = (share.first..plan.nodes).step_by(share.step);
        let waiting = match plan.max_waiting {
            Some(_) => Vec::new(),
            None => numbers.map(|number| plan.node(number, &server)).collect(),
        };

        reporter.send(Report::Ready);
        Ok(Self { share: share.clone(), server, reporter, waiting, running: JoinSet::new() })
    }

    fn begin(&mut self, phase: Phase) {
        match phase {
            Phase::Joins if let Some(max) = self.share.plan.max_waiting => {
                let server = Arc::clone(&self.server);
                self.running.spawn(self.share.clone().run_bounded(max, server, self.reporter.clone()));
            }
            Phase::Joins => {
                let begun = Instant::now();
                for (delay, node) in std::mem::take(&mut self.waiting) {
                    self.running.spawn(node.run(begun + delay, None, self.reporter.clone()));
                }
            }
            Phase::Introductions => self.server.probing.cancel(),
            Phase::LeaderKilled => self.server.killed.cancel(),
        }
    }
}

/// A further load process. It is killed when it is dropped.
struct Remote(Child);

impl Remote {
    fn start(share: &Share, stats: Arc<JoinStats>) -> Result<Self, HarnessError> {
        let mut command = Command::new(std::env::current_exe().map_err(HarnessError::io("this program"))?);
        command.args(["joins", "--load-process"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut remote = Self(command.spawn().map_err(HarnessError::io("a load process"))?);
        let lines = BufReader::new(remote.0.stdout.take().expect("a pipe")).lines();
        std::thread::spawn(move || lines.map_while(parse).for_each(|report| stats.record(report)));
        remote.send(share)?;
        Ok(remote)
    }

    fn send(&mut self, value: &impl Serialize) -> Result<(), HarnessError> {
        let input = self.0.stdin.as_mut().expect("a pipe");
        writeln!(input, "{}", serde_json::json!(value)).map_err(HarnessError::io("a load process"))
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The nodes of all load processes.
pub(super) struct Crowd {
    local: Local,
    remotes: Vec<Remote>,
}

impl Crowd {
    /// Starts the processes. Each reports when it is ready.
    pub(super) fn start(plan: &Plan, processes: u32, stats: &Arc<JoinStats>) -> Result<Self, HarnessError> {
        let share = |first| Share { plan: plan.clone(), first, step: processes as usize };
        let remotes = (1..processes).map(|first| Remote::start(&share(first), Arc::clone(stats)));
        let remotes = remotes.collect::<Result<_, _>>()?;
        Ok(Self { local: Local::new(&share(0), Reporter::Here(Arc::clone(stats)))?, remotes })
    }

    pub(super) fn process_ids(&self) -> impl Iterator<Item = u32> {
        self.remotes.iter().map(|remote| remote.0.id()).chain([std::process::id()])
    }

    pub(super) fn begin(&mut self, phase: Phase) -> Result<(), HarnessError> {
        self.remotes.iter_mut().try_for_each(|remote| remote.send(&phase))?;
        self.local.begin(phase);
        Ok(())
    }
}

/// The fewest processes whose open files suffice for so many connections.
pub(super) fn processes_for(nodes: u32) -> Result<u32, HarnessError> {
    let (limit, _) =
        getrlimit(Resource::RLIMIT_NOFILE).map_err(HarnessError::os("the limit of open files"))?;
    let each = u32::try_from(limit.saturating_sub(SPARE_FILES)).unwrap_or(u32::MAX);
    Ok(nodes.div_ceil(each.max(1)))
}

/// Runs this process as a further load process. Blocks, and needs the context of a runtime.
pub(super) fn run_share() -> Result<(), HarnessError> {
    let mut lines = std::io::stdin().lines();
    let share: Option<Share> = lines.next().and_then(parse);
    let share = share.ok_or_else(|| HarnessError::Unexpected("a load process got no share".to_owned()))?;
    let mut local = Local::new(&share, Reporter::Parent)?;
    lines.map_while(parse).for_each(|phase| local.begin(phase));
    Ok(())
}

fn parse<T: DeserializeOwned>(line: std::io::Result<String>) -> Option<T> {
    serde_json::from_str(&line.ok()?).ok()
}
