//! The statistics that all simulated nodes share.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::Refusal;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::histogram::Histogram;

/// Kinds of refusals and errors that are told apart.
const MAX_KINDS: usize = 16;

/// An event in a load process.
#[derive(Serialize, Deserialize)]
pub(super) enum Report {
    /// The process has made its nodes.
    Ready,
    /// A node is opening a control connection.
    Attempt,
    /// A node is probing a server.
    Trial,
    Joined {
        first_after: Option<Duration>,
        is_resumed: bool,
    },
    /// A request for an introduction was answered by one, after this time.
    Probed(Duration),
    CallerServed,
    CallAnswered {
        is_introduced: bool,
    },
    Left,
    Refused(String),
}

impl Report {
    pub(super) fn from_refusal(refusal: Option<&Refusal>) -> Self {
        Self::Refused(refusal.map_or_else(|| "no connection".to_owned(), |refusal| refusal.code.to_string()))
    }
}

/// The receiver of a process's reports.
#[derive(Clone)]
pub(super) enum Reporter {
    Here(Arc<JoinStats>),
    /// The process that has started this one.
    Parent,
}

impl Reporter {
    pub(super) fn send(&self, report: Report) {
        match self {
            Self::Here(stats) => stats.record(report),
            // Without its parent this process is about to end.
            Self::Parent => drop(writeln!(std::io::stdout(), "{}", serde_json::json!(report))),
        }
    }
}

/// Counts members, and collects latencies and refusals.
#[derive(Debug, Default)]
pub(super) struct JoinStats {
    present: AtomicUsize,
    seen: Mutex<Samples>,
}

/// The latencies and failures of one phase of the benchmark.
#[derive(Debug, Default)]
pub(super) struct Samples {
    pub(super) ready_processes: u32,
    pub(super) attempts: u64,
    pub(super) trials: u64,
    /// From the moment a request was due to its introduction, while all nodes are connected.
    pub(super) probes: Histogram,
    /// From the moment a first join was due to its welcome.
    pub(super) joins: Histogram,
    /// The beginning of each later presence.
    pub(super) returns: Vec<Instant>,
    /// The later presences that began on the connection of the one before.
    pub(super) resumed: u64,
    /// The beginning of each later presence of a node that has a connect open.
    pub(super) callers_served: Vec<Instant>,
    /// The times at which these connects were answered by an introduction.
    pub(super) introductions: Vec<Instant>,
    pub(super) failed_calls: usize,
    pub(super) lost: u64,
    /// Why nodes were not let in, or lost their connections, and how often.
    pub(super) refused: BTreeMap<String, u64>,
}

impl JoinStats {
    pub(super) fn record(&self, report: Report) {
        let mut seen = self.seen.lock();
        match report {
            Report::Ready => seen.ready_processes += 1,
            Report::Attempt => seen.attempts += 1,
            Report::Trial => seen.trials += 1,
            Report::Joined { first_after, is_resumed } => {
                seen.resumed += u64::from(is_resumed);
                match first_after {
                    Some(after) => seen.joins.record(after),
                    None => seen.returns.push(Instant::now()),
                }
                self.present.fetch_add(usize::from(!is_resumed), Ordering::Relaxed);
            }
            Report::Probed(after) => seen.probes.record(after),
            Report::CallerServed => seen.callers_served.push(Instant::now()),
            Report::CallAnswered { is_introduced: true } => seen.introductions.push(Instant::now()),
            Report::CallAnswered { is_introduced: false } => seen.failed_calls += 1,
            Report::Left => {
                self.present.fetch_sub(1, Ordering::Relaxed);
                seen.lost += 1;
            }
            Report::Refused(why) => {
                if seen.refused.len() < MAX_KINDS || seen.refused.contains_key(&why) {
                    *seen.refused.entry(why).or_default() += 1;
                }
            }
        }
    }

    /// Whether so many nodes have returned, and so many connects were answered, since the samples were last taken.
    pub(super) fn has(&self, returns: usize, calls: usize) -> bool {
        self.with(|seen| {
            seen.returns.len() >= returns && seen.introductions.len() + seen.failed_calls >= calls
        })
    }

    pub(super) fn present(&self) -> usize {
        self.present.load(Ordering::Relaxed)
    }

    /// Takes the samples collected since the last call.
    pub(super) fn take(&self) -> Samples {
        self.with(std::mem::take)
    }

    pub(super) fn with<T>(&self, work: impl FnOnce(&mut Samples) -> T) -> T {
        work(&mut self.seen.lock())
    }
}
