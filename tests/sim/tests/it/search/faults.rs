//! Applies the faults of a plan to the world.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::{ClusterNetwork, EffectiveNetwork};
use meetpoint_sim::live::{MachineId, Place};
use meetpoint_sim::world::World;

use super::nodes;
use super::plan::{Fault, FaultKind, Plan};
use super::stage::Stage;

/// The longest UDP payload during [`FaultKind::LargePacketsDropped`].
const MAX_SMALL_PAYLOAD: usize = 1_100;
/// The rate of a link during [`FaultKind::Throttled`].
const THROTTLED_KBIT_PER_S: u64 = 200;

/// Runs until the last fault has ended.
pub(super) async fn inject(stage: &Arc<Stage>) {
    let plan = &stage.plan;
    let edges = plan.faults.iter().flat_map(|fault| [fault.span().start, fault.span().end]);
    let mut server = ServerState { is_running: true, has_relay: plan.has_relay() };

    for now in edges.chain([Duration::ZERO]).collect::<BTreeSet<_>>() {
        if !now.is_zero() {
            stage.sleep_until(now).await;
        }

        for (number, fault) in plan.faults.iter().enumerate() {
            if fault.span().start == now {
                stage.note(format_args!("{:?} for {} ms", fault.kind, fault.for_ms));
                begin(stage, fault, number as u8);
            } else if fault.span().end == now {
                stage.note(format_args!("{:?} ends", fault.kind));
            }
        }

        stage.network.with_world(|world| {
            update_links(plan, now, world);
            server.update(plan, now, world);
        });
    }
}

/// Performs the part of a fault that happens once. Lasting conditions are derived from all active
/// faults instead, because faults may overlap.
fn begin(stage: &Arc<Stage>, fault: &Fault, number: u8) {
    let Some(group) = fault.kind.group() else { return };
    let node = stage.plan.first_of(group);
    let duration = Duration::from_millis(fault.for_ms);

    match fault.kind {
        FaultKind::NatRestarted(_) => stage.network.with_world(|world| world.rebind_middlebox(group)),
        FaultKind::NewPublicAddress(_) => {
            stage.network.with_world(|world| world.move_middlebox(group, 2 + number));
        }
        FaultKind::NewLocalAddress(_) => stage.network.with_world(|world| {
            let place = world.place(MachineId(node));
            let [a, b, c, _] = place.ip.octets();
            world.move_machine(MachineId(node), Place { ip: [a, b, c, 200 + number].into(), ..place });
        }),
        FaultKind::Frozen(_) => nodes::freeze(stage, node, duration),
        FaultKind::NodeKilled(_) => nodes::restart(stage, node, duration),
        FaultKind::NodeStopped(_) => nodes::stop(stage, node, duration),
        _ => {}
    }
}

fn update_links(plan: &Plan, now: Duration, world: &mut World) {
    world.is_server_offline = plan.is_active(FaultKind::ServerOutage, now);
    world.set_server_frozen(plan.is_active(FaultKind::ServerFrozen, now));

    for (site, group) in plan.groups.iter().enumerate() {
        world.block_udp(site, group.nat.is_blocked() || plan.is_active(FaultKind::UdpBlocked(site), now));
        world.set_offline(site, plan.is_active(FaultKind::Outage(site), now));

        let drops_large_packets = plan.is_active(FaultKind::LargePacketsDropped(site), now);
        world.limit_payload(site, if drops_large_packets { MAX_SMALL_PAYLOAD } else { usize::MAX });

        let is_throttled = plan.is_active(FaultKind::Throttled(site), now);
        world.set_rate(site, 1_000 * if is_throttled { THROTTLED_KBIT_PER_S } else { group.kbit_per_s });
    }
}

#[derive(PartialEq)]
struct ServerState {
    is_running: bool,
    has_relay: bool,
}

impl ServerState {
    fn update(&mut self, plan: &Plan, now: Duration, world: &mut World) {
        let is_killed = plan.is_active(FaultKind::ServerKilled, now);
        let wanted = Self {
            is_running: !is_killed && !plan.is_active(FaultKind::ServerStopped, now),
            has_relay: plan.has_relay() && !plan.is_active(FaultKind::RelayDisabled, now),
        };

        if wanted != *self {
            if self.is_running {
                world.stop_server(is_killed);
            }
            if wanted.is_running {
                world.start_server(wanted.has_relay);
            }
            *self = wanted;
        }

        let is_private = plan.is_active(FaultKind::SeedMissing, now);
        let effective = if is_private { EffectiveNetwork::Private } else { EffectiveNetwork::Public };
        if effective != world.effective() {
            world.set_cluster(ClusterNetwork::Dynamic, effective, self.has_relay);
        }
    }
}
