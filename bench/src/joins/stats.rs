//! The statistics that all simulated nodes share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use meetpoint_proto::wire::Refusal;
use parking_lot::Mutex;

use crate::histogram::Histogram;

/// Kinds of refusals and errors that are told apart.
const MAX_KINDS: usize = 16;

/// Counts members, and collects latencies and refusals.
#[derive(Debug, Default)]
pub(super) struct JoinStats {
    present: AtomicUsize,
    seen: Mutex<Samples>,
}

/// The latencies and failures of one phase of the benchmark.
#[derive(Debug, Default)]
pub(super) struct Samples {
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
    pub(super) fn joined(&self, first_after: Option<Duration>, is_resumed: bool) {
        self.with(|seen| {
            seen.resumed += u64::from(is_resumed);
            match first_after {
                Some(after) => seen.joins.record(after),
                None => seen.returns.push(Instant::now()),
            }
        });
        self.present.fetch_add(usize::from(!is_resumed), Ordering::Relaxed);
    }

    pub(super) fn caller_served(&self) {
        self.with(|seen| seen.callers_served.push(Instant::now()));
    }

    pub(super) fn call_answered(&self, is_introduced: bool) {
        self.with(|seen| match is_introduced {
            true => seen.introductions.push(Instant::now()),
            false => seen.failed_calls += 1,
        });
    }

    /// Whether so many nodes have returned, and so many connects were answered, since the samples were last taken.
    pub(super) fn has(&self, returns: usize, calls: usize) -> bool {
        self.with(|seen| {
            seen.returns.len() >= returns && seen.introductions.len() + seen.failed_calls >= calls
        })
    }

    pub(super) fn left(&self) {
        self.present.fetch_sub(1, Ordering::Relaxed);
        self.with(|seen| seen.lost += 1);
    }

    pub(super) fn refused(&self, refusal: Option<&Refusal>) {
        let why = refusal.map_or_else(|| "no connection".to_owned(), |refusal| refusal.code.to_string());
        self.with(|seen| {
            if seen.refused.len() < MAX_KINDS || seen.refused.contains_key(&why) {
                *seen.refused.entry(why).or_default() += 1;
            }
        });
    }

    pub(super) fn present(&self) -> usize {
        self.present.load(Ordering::Relaxed)
    }

    /// Takes the samples collected since the last call.
    pub(super) fn take(&self) -> Samples {
        self.with(std::mem::take)
    }

    fn with<T>(&self, work: impl FnOnce(&mut Samples) -> T) -> T {
        work(&mut self.seen.lock())
    }
}
