//! The failure detector: which neighbour has not answered for too long.
//!
//! A neighbour that has not been heard of for a while gets a ping; any message counts as a sign of life. The interval is drawn
//! from an exponential distribution: then a crash is noticed as soon after a burst of messages as at any other time. A ping that
//! is not answered is repeated. After [`Config::probe_timeout`] other members are asked to probe too, so that a path that fails
//! between two members can be distinguished from a member that has failed. After [`Config::period`] without a sign the neighbour
//! has failed.
//!
//! A member that does not get enough processor time would take its own delay for that of others. So each failed probe and each
//! suspicion that the member had to refute makes its limits longer (Lifeguard's local health, section 4.1), and a timer that
//! comes late restarts the running probes.
//!
//! The detector knows neither the members' states nor the gossip; it only reports the neighbours that failed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use meetpoint_proto::{NodeId, Timers};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use crate::config::Config;

/// Pings of one probe until other members are asked: at 2 % loss all of them are lost once in four million probes.
const PINGS_PER_PROBE: u32 = 3;
/// Pings that a member sends in a period to all its neighbours together, on average. One neighbour gets at most twice as many.
const PINGS_PER_PERIOD: f64 = 6.0;
/// The longest time between two pings to a neighbour, in multiples of the mean.
const MAX_PING_INTERVAL_FACTOR: f64 = 3.0;

/// A probe that the detector wants, or a failure that it has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DetectorOutput {
    /// Ask the neighbour for a sign of life.
    Ping(NodeId),
    /// Ask other members to probe the neighbour.
    AskOthers(NodeId),
    /// The neighbour has given no sign of life.
    Failed(NodeId),
}

/// The detector's state for one neighbour.
#[derive(Debug, Clone, Copy)]
struct NeighbourState {
    heard: Instant,
    /// When the neighbour's timer was set. It is probed when the timer fires, unless it was heard since then.
    timer_set: Instant,
    probe: Option<Probe>,
}

#[derive(Debug, Clone, Copy)]
struct Probe {
    since: Instant,
    others_asked: bool,
    /// The server has seen the neighbour's control connection close, which counts like a failed indirect probe.
    has_evidence: bool,
}

/// The failure detector of one member.
#[derive(Debug)]
pub(crate) struct Detector {
    period: Duration,
    probe_timeout: Duration,
    neighbours: BTreeMap<NodeId, NeighbourState>,
    timers: Timers<NodeId>,
    findings: VecDeque<DetectorOutput>,
    /// Lifeguard's local health: 0 while this member is responsive. Each point lengthens the probe timeouts by their base value.
    local_health: u32,
    max_local_health: u32,
    rng: ChaCha8Rng,
}

impl Detector {
    pub(crate) fn new(config: &Config, rng: ChaCha8Rng) -> Self {
        Self {
            period: config.period,
            probe_timeout: config.probe_timeout,
            neighbours: BTreeMap::new(),
            timers: Timers::new(),
            findings: VecDeque::new(),
            local_health: 0,
            max_local_health: config.max_local_health,
            rng,
        }
    }

    /// Watches these neighbours from now on, and no others.
    pub(crate) fn watch(&mut self, now: Instant, neighbours: &BTreeSet<NodeId>) {
        let gone: Vec<NodeId> =
            self.neighbours.keys().filter(|node| !neighbours.contains(node)).copied().collect();
        for node in gone {
            self.neighbours.remove(&node);
            self.timers.set(node, None);
        }
        for node in neighbours {
            if !self.neighbours.contains_key(node) {
                self.neighbours.insert(*node, NeighbourState { heard: now, timer_set: now, probe: None });
                self.rest(now, *node);
            }
        }
    }

    /// The neighbour has given a sign of life.
    pub(crate) fn heard(&mut self, now: Instant, node: NodeId) {
        let Some(neighbour) = self.neighbours.get_mut(&node) else { return };
        neighbour.heard = now;
        if neighbour.probe.take().is_some() {
            self.local_health = self.local_health.saturating_sub(1);
            self.rest(now, node);
        }
    }

    /// Probes the neighbour at once, because another member suspects it. With `has_evidence` silence alone is enough.
    pub(crate) fn doubt(&mut self, now: Instant, node: NodeId, has_evidence: bool) {
        let Some(neighbour) = self.neighbours.get_mut(&node) else { return };
        match &mut neighbour.probe {
            Some(probe) => probe.has_evidence |= has_evidence,
            None => {
                neighbour.probe = Some(Probe { since: now, others_asked: false, has_evidence });
                self.timers.set(node, Some(now));
            }
        }
    }

    /// This member had to refute a suspicion: it may be the slow one.
    pub(crate) fn was_suspected(&mut self) {
        self.local_health = (self.local_health + 1).min(self.max_local_health);
    }

    /// This member was paused, so silence during that time says nothing about the others.
    pub(crate) fn slept(&mut self, now: Instant) {
        self.was_suspected();
        for (node, neighbour) in &mut self.neighbours {
            if let Some(probe) = &mut neighbour.probe {
                (probe.since, probe.others_asked) = (now, false);
                self.timers.set(*node, Some(now));
            }
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        while let Some(node) = self.timers.pop_due(now) {
            self.due(now, node);
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    pub(crate) fn poll_output(&mut self) -> Option<DetectorOutput> {
        self.findings.pop_front()
    }

    fn due(&mut self, now: Instant, node: NodeId) {
        let (timeout, period) = (self.patient(self.probe_timeout), self.patient(self.period));
        let Some(neighbour) = self.neighbours.get_mut(&node) else { return };
        if neighbour.probe.is_none() && neighbour.heard > neighbour.timer_set {
            let heard = neighbour.heard;
            return self.rest(heard, node);
        }
        let new = Probe { since: now, others_asked: false, has_evidence: false };
        let probe = neighbour.probe.get_or_insert(new);
        let silence = now.saturating_duration_since(probe.since);
        let limit = if probe.has_evidence { timeout } else { period.max(timeout) };
        if silence >= limit {
            neighbour.probe = None;
            self.findings.push_back(DetectorOutput::Failed(node));
            self.local_health = (self.local_health + 1).min(self.max_local_health);
            self.timers.set(node, Some(now + self.period));
            return;
        }
        self.findings.push_back(DetectorOutput::Ping(node));
        if silence >= timeout && !probe.others_asked {
            probe.others_asked = true;
            self.findings.push_back(DetectorOutput::AskOthers(node));
        }
        let next = (silence + self.probe_timeout / PINGS_PER_PROBE).min(if silence < timeout {
            timeout
        } else {
            limit
        });
        let next = probe.since + next.min(limit);
        self.timers.set(node, Some(next));
    }

    /// Schedules the next probe, which is sent unless the neighbour is heard after `heard`.
    fn rest(&mut self, heard: Instant, node: NodeId) {
        let mean = (self.neighbours.len() as f64 / PINGS_PER_PERIOD).max(0.5);
        let drawn = -((f64::from(self.rng.next_u32()) + 1.0) / (f64::from(u32::MAX) + 1.0)).ln();
        let silence = self.period.mul_f64(mean * drawn.min(MAX_PING_INTERVAL_FACTOR));
        if let Some(neighbour) = self.neighbours.get_mut(&node) {
            neighbour.timer_set = heard;
        }
        self.timers.set(node, Some(heard + silence));
    }

    fn patient(&self, limit: Duration) -> Duration {
        limit * (self.local_health + 1)
    }
}
