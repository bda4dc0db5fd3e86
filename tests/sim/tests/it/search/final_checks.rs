//! The checks that run once everything has healed and the programs have finished.

use std::sync::Arc;
use std::time::Duration;

use meetpoint::{EffectiveNetwork, ServerState};
use meetpoint_sim::live::MachineId;
use tokio::time::sleep;

use super::expectations::{RETURN_TIME, is_starved, may_lack_ports};
use super::nodes::{self, Folded};
use super::plan::{MAX_SMALL_GROUP, NodeIndex};
use super::programs::{self, Context};
use super::stage::Stage;

/// Nodes keep unused paths for a while, and a room that was left tries to deliver for two minutes.
const MAX_BUSY_PERIODS: usize = 6;
/// The server only lists all members up to this number.
const MAX_ANNOUNCED_PEERS: usize = 100;
const IDLE_PERIOD: Duration = Duration::from_secs(60);
/// About twice the highest rate that `meetpoint-bench forgetful` reports.
const MAX_IDLE_BYTES_PER_S: u64 = 400;

pub(super) async fn run(stage: &Arc<Stage>) {
    check_introductions(stage);

    // Nodes that were restarted by a program may need longer than the others.
    let deadline = stage.now().max(stage.plan.healed_at()) + RETURN_TIME;
    while let Some(problem) = (0..stage.nodes.len()).find_map(|node| state_problem(stage, node)) {
        if stage.now() > deadline {
            return stage.violate("a node's state is wrong", problem);
        }
        sleep(Duration::from_secs(1)).await;
    }
    programs::check_records(stage);

    if !is_starved(&stage.plan) {
        connect_pairs(stage).await;
    }
    check_idle_traffic(stage).await;

    for node in 0..stage.nodes.len() {
        if let Some(context) = nodes::mark_as_down(stage, node) {
            context.spawn("leave", |context| async move { context.node.leave().await });
        }
    }
    stage.finish_calls().await;

    for violation in stage.network.with_world(|world| std::mem::take(&mut world.violations)) {
        stage.violate("the server misbehaves", violation);
    }
}

/// Checks that load alone has not caused a storm of introductions, which would add to that load.
/// After its first few requests, each end of a congested path backs off to one in 32 seconds.
fn check_introductions(stage: &Stage) {
    let plan = &stage.plan;
    let hub_programs =
        || plan.programs.iter().filter(|program| plan.groups[program.from].nodes > MAX_SMALL_GROUP);
    let Some(program) = hub_programs().next() else { return };
    if !plan.faults.is_empty()
        || is_starved(plan)
        || !stage.pair(plan.first_of(program.from), plan.first_of(program.to)).must_connect()
    {
        return;
    }

    let per_pair = 6 + stage.now().as_secs() / 16;
    let limit = per_pair * (hub_programs().count() * plan.node_count()) as u64;
    let introductions = stage.network.with_world(|world| world.introductions);
    if introductions > limit {
        stage.violate("load causes a storm of introductions", format_args!("{introductions}, limit {limit}"));
    }
}

fn running(stage: &Stage, node: NodeIndex) -> Option<Context> {
    stage.nodes[node].lock().running.clone()
}

/// Compares a node's getters with its folded events, and both with the world.
fn state_problem(stage: &Stage, index: NodeIndex) -> Option<String> {
    let Some(Context { node, .. }) = running(stage, index) else {
        return Some(format!("node {index} is not running"));
    };

    let state = node.state().borrow().clone();
    let from_getters = Folded {
        is_connected: state.server == ServerState::Connected,
        network: Some(state.network),
        reachability: state.reachability,
        peers: node.peers().iter().map(|peer| peer.id).collect(),
    };
    let folded = stage.nodes[index].lock().folded.clone();
    if folded != from_getters {
        return Some(format!(
            "the events of node {index} give {folded:?}, but its getters give {from_getters:?}"
        ));
    }

    let site = stage.plan.group_of(index);
    let public_ip = stage
        .network
        .with_world(|world| world.external(site).unwrap_or(world.place(MachineId(index)).ip.into()));
    let expected_ip = (!stage.plan.groups[site].nat.is_blocked()).then_some(public_ip);
    let reported_ip =
        state.reachability.and_then(|reachability| reachability.public_address()).map(|addr| addr.ip());

    let is_true = state.is_upgraded()
        && state.network == EffectiveNetwork::Public
        && node.server_error().is_none()
        && (reported_ip == expected_ip || may_lack_ports(&stage.plan, index))
        && (folded.peers.len() == stage.nodes.len() - 1 || stage.nodes.len() > MAX_ANNOUNCED_PEERS);
    (!is_true)
        .then(|| format!("node {index} at {expected_ip:?} has {} peers and {state:?}", folded.peers.len()))
}

/// Connects the first node of each group to the last node of each group.
async fn connect_pairs(stage: &Arc<Stage>) {
    let groups = 0..stage.plan.groups.len();

    for (from, to) in groups.clone().flat_map(|from| (from..groups.end).map(move |to| (from, to))) {
        let from = stage.plan.first_of(from);
        let to = stage.plan.nodes_of(to).end - 1;
        let Some(context) =
            running(stage, from).filter(|_| from != to && stage.pair(from, to).must_connect())
        else {
            continue;
        };

        context.spawn("connect after healing", move |context| async move {
            // Loss can defeat one attempt.
            let mut result = context.node.connect(nodes::name(to)).await;
            if result.is_err() && context.stage.plan.loss_permille > 0 {
                result = context.node.connect(nodes::name(to)).await;
            }

            if let Err(error) = result {
                context
                    .stage
                    .violate("a pair cannot connect", format_args!("node {from} to node {to}: {error}"));
            }
        });
    }
    stage.finish_calls().await;
}

async fn check_idle_traffic(stage: &Stage) {
    let sent = || -> Vec<u64> {
        stage.network.with_world(|world| {
            (0..stage.nodes.len()).map(|node| world.sent_bytes(MachineId(node))).collect()
        })
    };

    for remaining in (0..=MAX_BUSY_PERIODS).rev() {
        let before = sent();
        sleep(IDLE_PERIOD).await;

        let rates =
            sent().into_iter().zip(before).map(|(after, before)| (after - before) / IDLE_PERIOD.as_secs());
        let Some((node, rate)) = rates.enumerate().find(|(_, rate)| *rate > MAX_IDLE_BYTES_PER_S) else {
            return;
        };
        if remaining == 0 {
            stage.violate(
                "traffic does not return to the idle rate",
                format_args!("node {node} sends {rate} B/s"),
            );
        }
    }
}
