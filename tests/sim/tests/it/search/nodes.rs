//! Starts, stops and restarts the nodes, as a service manager would.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use meetpoint::{Builder, EffectiveNetwork, Event, Node, NodeId, NodeKey, Reachability};
use meetpoint_sim::live::{MachineId, Process};
use tokio::time::sleep;

use super::expectations::may_fail_first_check;
use super::plan::NodeIndex;
use super::programs::{self, Context};
use super::stage::Stage;

const RESTART_DELAY: Duration = Duration::from_secs(2);

/// What is known about the node of one machine.
pub(super) struct NodeRecord {
    process: Option<Process>,
    /// The number of processes that have been stopped, which makes older orders stale.
    generation: u32,
    /// The node, unless it is starting or stopping.
    pub(super) running: Option<Context>,
    pub(super) folded: Folded,
    /// The times at which the node was not running. The last one is open while that is the case.
    pub(super) downtime: Vec<Range<Duration>>,
}

impl Default for NodeRecord {
    fn default() -> Self {
        let downtime = Vec::from([Duration::ZERO..Duration::MAX]);
        Self { process: None, generation: 0, running: None, folded: Folded::default(), downtime }
    }
}

/// What a program knows if it applies each of its node's events in order.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Folded {
    pub(super) is_connected: bool,
    pub(super) network: Option<EffectiveNetwork>,
    pub(super) reachability: Option<Reachability>,
    pub(super) peers: BTreeSet<NodeId>,
}

impl Folded {
    fn apply(&mut self, event: &Event) {
        match event {
            Event::Joined { effective, .. } => {
                self.is_connected = true;
                self.network.get_or_insert(*effective);
            }
            Event::Disconnected { .. } => self.is_connected = false,
            Event::ClusterChanged { effective } => self.network = Some(*effective),
            Event::Classified(classification) => self.reachability = Some(classification.reachability()),
            Event::PeerJoined(peer) => _ = self.peers.insert(peer.id),
            Event::PeerLeft(id) => _ = self.peers.remove(id),
            _ => {}
        }
    }
}

pub(super) fn name(node: NodeIndex) -> String {
    format!("node-{node}")
}

pub(super) fn index_of(name: &str) -> NodeIndex {
    name.strip_prefix("node-").unwrap().parse().unwrap()
}

pub(super) fn start(stage: &Arc<Stage>, node: NodeIndex) {
    let process = Process::start(&stage.network, MachineId(node));
    stage.nodes[node].lock().process = Some(process.clone());
    process.spawn(main(Arc::clone(stage), node, process.clone()));
}

pub(super) fn freeze(stage: &Stage, node: NodeIndex, duration: Duration) {
    if let Some(process) = &stage.nodes[node].lock().process {
        process.freeze(duration);
    }
}

/// Kills a node, and starts it again after a delay.
pub(super) fn restart(stage: &Arc<Stage>, node: NodeIndex, delay: Duration) {
    mark_as_down(stage, node);
    let mut record = stage.nodes[node].lock();
    if let Some(process) = record.process.take() {
        process.kill();
    }
    record.generation += 1;

    let generation = record.generation;
    let stage = Arc::clone(stage);
    tokio::spawn(async move {
        sleep(delay).await;
        if stage.nodes[node].lock().generation == generation {
            start(&stage, node);
        }
    });
}

/// Shuts a node down gracefully, and starts it again once `duration` has passed.
pub(super) fn stop(stage: &Arc<Stage>, node: NodeIndex, duration: Duration) {
    let Some(context) = mark_as_down(stage, node) else { return restart(stage, node, duration) };
    let restart_at = stage.now() + duration;

    context.spawn("leave", move |context| async move {
        context.node.leave().await;
        restart(&context.stage, node, restart_at.saturating_sub(context.stage.now()));
    });
}

/// Records that a node is about to stop, and returns it if it was running.
pub(super) fn mark_as_down(stage: &Stage, node: NodeIndex) -> Option<Context> {
    let mut record = stage.nodes[node].lock();
    let running = record.running.take()?;
    record.downtime.push(stage.now()..Duration::MAX);
    Some(running)
}

async fn main(stage: Arc<Stage>, index: NodeIndex, process: Process) {
    let started_at = stage.now();
    let node = match builder(&stage, index).start().await {
        Ok(node) => node,
        Err(error) => {
            stage.note(format_args!("node {index} fails to start: {error}"));
            if !may_fail_first_check(&stage.plan, index, &(started_at..stage.now())) {
                stage.violate("a node fails to start", format_args!("node {index}: {error}"));
            }
            return restart(&stage, index, RESTART_DELAY);
        }
    };

    let context = Context { stage: Arc::clone(&stage), index, process, node: node.clone() };
    {
        let mut record = stage.nodes[index].lock();
        record.running = Some(context.clone());
        record.folded = Folded::default();
        record.downtime.last_mut().unwrap().end = stage.now();
    }
    programs::start(&context);
    follow_events(&stage, index, &node).await;

    if stage.nodes[index].lock().running.is_some() {
        if !may_fail_first_check(&stage.plan, index, &(started_at..stage.now())) {
            stage.violate("a node ends", format_args!("node {index}: {:?}", node.state().borrow().server));
        }
        restart(&stage, index, RESTART_DELAY);
    }
}

fn builder(stage: &Stage, index: NodeIndex) -> Builder {
    let plan = &stage.plan;
    let builder = stage.network.builder(MachineId(index)).name(name(index));
    let builder = programs::declare(plan, index, builder)
        .key(NodeKey::from_secret(&std::array::from_fn(|byte| index.to_le_bytes()[byte % 2])))
        .receive_budget(plan.groups[plan.group_of(index)].receive_budget_mib << 20);

    let network = stage.network.clone();
    match plan.server.pass_lifetime_s.map(Duration::from_secs) {
        Some(lifetime) => builder.pass(move |_| async move {
            Ok::<_, Infallible>(network.with_world(|world| world.issue_pass(&name(index), lifetime)))
        }),
        None => builder.join_token(network.with_world(|world| world.join_token())),
    }
}

/// Folds a node's events until it has shut down.
async fn follow_events(stage: &Stage, index: NodeIndex, node: &Node) {
    let mut events = node.events();

    while let Some(event) = events.next().await {
        stage.nodes[index].lock().folded.apply(&event);

        match event {
            Event::Joined { effective, .. } => stage.note(format_args!("node {index} joins: {effective:?}")),
            Event::Disconnected { refusal, .. } => {
                stage.note(format_args!(
                    "node {index} is disconnected: {:?}",
                    refusal.map(|refusal| refusal.code)
                ));
            }
            Event::Rejected(refusal) => {
                stage.note(format_args!("node {index} is rejected: {}", refusal.code));
            }
            // The subscription starts over with the current state.
            Event::Missed(_) => {
                events = node.events();
                stage.nodes[index].lock().folded = Folded::default();
            }
            _ => {}
        }
    }
}
