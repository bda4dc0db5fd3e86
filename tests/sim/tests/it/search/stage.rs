//! Plays a plan, and holds the state that its programs share.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::{ClusterNetwork, EffectiveNetwork};
use meetpoint_sim::line::Line;
use meetpoint_sim::live::{Hardware, Network, Place, Process};
use meetpoint_sim::nats::Nat;
use meetpoint_sim::world::{Conditions, ServerLocation, World};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::expectations::{IMPROVEMENT_TIME, Pair};
use super::nodes::{self, NodeRecord};
use super::plan::{Container, NodeIndex, Plan, ServerKind};
use super::programs::Records;
use super::{faults, final_checks, logs};

/// A call hangs if no data at all has arrived for this long. The longest documented wait is two
/// minutes, and may follow a program's own pause.
const HANG_TIMEOUT: Duration = Duration::from_secs(300);
/// The timeline ends with this many entries before the first violation.
const TIMELINE_LEN: usize = 60;

/// A broken property.
#[derive(Debug)]
pub(super) struct Violation {
    pub(super) at: Duration,
    /// A fixed description, which tells shrinking whether it still has the same failure.
    pub(super) property: &'static str,
    pub(super) details: String,
}

#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) violations: Vec<Violation>,
    timeline: Vec<(Duration, String)>,
}

pub(super) struct Stage {
    pub(super) plan: Plan,
    pub(super) network: Network,
    pub(super) nodes: Vec<Mutex<NodeRecord>>,
    pub(super) records: Records,
    /// When the programs that would run forever stop.
    pub(super) programs_end: Duration,
    outcome: Mutex<Outcome>,
    calls: Mutex<Calls>,
}

/// The calls that must finish.
#[derive(Default)]
struct Calls {
    pending: BTreeMap<u64, (Process, String)>,
    next_id: u64,
    progressed_at: Duration,
}

/// Removes a call from the pending ones when it is dropped.
pub(super) struct PendingCall(Arc<Stage>, u64);

pub(super) fn play(plan: &Plan) -> Outcome {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();

    runtime.block_on(async {
        let stage = Arc::new(Stage::new(plan));
        let _logs = logs::capture(&stage);

        tokio::select! {
            () = stage.run() => {}
            () = stage.first_violation() => {}
        }
        std::mem::take(&mut *stage.outcome.lock())
    })
}

impl Stage {
    fn new(plan: &Plan) -> Self {
        Self {
            plan: plan.clone(),
            network: Network::start(build_world(plan)),
            nodes: (0..plan.node_count()).map(|_| Mutex::default()).collect(),
            records: Records::default(),
            programs_end: plan.healed_at() + IMPROVEMENT_TIME + Duration::from_secs(10),
            outcome: Mutex::default(),
            calls: Mutex::default(),
        }
    }

    async fn run(self: &Arc<Self>) {
        for node in 0..self.nodes.len() {
            nodes::start(self, node);
        }
        faults::inject(self).await;

        self.sleep_until(self.programs_end).await;
        self.finish_calls().await;
        final_checks::run(self).await;
    }

    async fn first_violation(&self) {
        while self.outcome.lock().violations.is_empty() {
            sleep(Duration::from_secs(5)).await;
        }
    }

    /// Waits for the pending calls, and reports those that hang.
    pub(super) async fn finish_calls(&self) {
        self.note_progress();

        loop {
            sleep(Duration::from_secs(1)).await;

            let calls = self.calls.lock();
            let Some((_, call)) = calls.pending.values().find(|(process, _)| process.is_running()) else {
                return;
            };
            if self.now() > calls.progressed_at + HANG_TIMEOUT {
                return self.violate("a call hangs", call);
            }
        }
    }

    pub(super) fn now(&self) -> Duration {
        self.network.now()
    }

    pub(super) async fn sleep_until(&self, time: Duration) {
        sleep(time.saturating_sub(self.now())).await;
    }

    /// Registers a call that must finish unless its process is killed.
    pub(super) fn track(self: &Arc<Self>, process: &Process, description: String) -> PendingCall {
        let mut calls = self.calls.lock();
        let id = calls.next_id;
        calls.next_id += 1;
        calls.pending.insert(id, (process.clone(), description));
        PendingCall(Arc::clone(self), id)
    }

    /// Notes that data has arrived, so that a slow transfer is not taken for a hang.
    pub(super) fn note_progress(&self) {
        self.calls.lock().progressed_at = self.now();
    }

    pub(super) fn pair(&self, a: NodeIndex, b: NodeIndex) -> Pair<'_> {
        let downtime = [a, b].into_iter().flat_map(|node| self.nodes[node].lock().downtime.clone()).collect();
        Pair { plan: &self.plan, nodes: [a, b], downtime }
    }

    /// Adds an entry to the timeline.
    pub(super) fn note(&self, text: impl Display) {
        tracing::info!(target: "timeline", "{text}");
        self.outcome.lock().timeline.push((self.now(), text.to_string()));
    }

    pub(super) fn violate(&self, property: &'static str, details: impl Display) {
        let violation = Violation { at: self.now(), property, details: details.to_string() };
        self.outcome.lock().violations.push(violation);
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        self.0.calls.lock().pending.remove(&self.1);
    }
}

fn build_world(plan: &Plan) -> World {
    let conditions = Conditions {
        one_way: [Duration::ZERO; 2],
        jitter: Duration::ZERO,
        loss_permille: plan.loss_permille,
        json: false,
    };
    let mut world = match plan.server.kind {
        ServerKind::InOffice => {
            World::new(plan.seed, ServerLocation::BehindNat([10, 0, 0, 5].into()), conditions)
        }
        ServerKind::Public => World::new(plan.seed, ServerLocation::Internet, conditions),
        ServerKind::PublicWithRelay => World::with_relay(plan.seed, ServerLocation::Internet, conditions),
    };
    world.set_cluster(ClusterNetwork::Dynamic, EffectiveNetwork::Public, plan.has_relay());

    for group in &plan.groups {
        let site = world.add_site_behind(&group.nat.middleboxes());
        let line = Line::new(1_000 * group.kbit_per_s, Duration::from_millis(group.buffer_ms));
        world.set_link(site, Duration::from_millis(group.one_way_ms), line, line);

        for (member, node) in (0..).zip(plan.nodes_of(site)) {
            let container = plan.settings_of(node).container;
            let ip = match group.nat {
                Nat::Open => Ipv4Addr::new(20, 0, 10 + site as u8, 10 + member),
                _ => Ipv4Addr::new(10, 0, site as u8, 10 + member),
            };
            let place = Place {
                site,
                ip,
                is_in_container: container != Container::None,
                is_published: container == Container::Published,
            };
            let hardware = Hardware {
                step_cost: Duration::from_micros(group.step_us),
                poll_budget: group.poll_budget,
                ..Hardware::default()
            };
            world.add_machine(place, hardware);
        }
    }
    world
}

impl Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} (at {:.1?})", self.property, self.details, self.at)
    }
}

impl Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(first) = self.violations.first() else { return Ok(()) };

        // Faults are always shown. They are the entries that do not start with a node.
        let end = self.timeline.partition_point(|(at, _)| *at <= first.at);
        for (index, (at, text)) in self.timeline[..end].iter().enumerate() {
            if index + TIMELINE_LEN >= end || !text.starts_with("node ") {
                writeln!(f, "{:8.3} s  {text}", at.as_secs_f64())?;
            }
        }
        writeln!(f, "VIOLATION: {first}")
    }
}
