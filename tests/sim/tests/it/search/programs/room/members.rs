//! Compares what the members of a room see with its true membership.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meetpoint::{Room, RoomEvent};
use parking_lot::Mutex;
use tokio::time::interval;

use super::super::super::nodes::index_of;
use super::super::super::plan::NodeIndex;
use super::super::super::stage::Stage;
use super::{Role, STAY_TIME};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long before they leave the members record their final view.
const FINAL_VIEW_MARGIN: Duration = Duration::from_secs(5);

/// The order of each member.
type View = BTreeMap<NodeIndex, u64>;

/// The most recent stay of each node, by the program's position in the plan.
#[derive(Default)]
pub(super) struct Records(Mutex<BTreeMap<(usize, NodeIndex), Stay>>);

struct Stay {
    order: u64,
    entered_at: Duration,
    final_view: Option<View>,
}

fn final_view_time(stage: &Stage) -> Duration {
    stage.programs_end + STAY_TIME - FINAL_VIEW_MARGIN
}

/// Folds the room's events, and adds each member to `seen`. Returns when the room has ended.
pub(super) async fn follow(role: &Role, mut room: Room, seen: &Mutex<BTreeSet<NodeIndex>>) {
    let stage = &role.context.stage;
    let stays = &stage.records.rooms.members.0;
    let key = (role.number, role.context.index);
    stays.lock().insert(key, Stay { order: room.order(), entered_at: stage.now(), final_view: None });

    let mut view = View::new();
    let mut checks = interval(CHECK_INTERVAL);
    loop {
        tokio::select! {
            biased;
            event = room.next() => {
                let Ok(event) = event else { return };
                apply(role, &mut view, event);
                seen.lock().extend(view.keys());
            }
            _ = checks.tick() => {
                if stage.now() >= final_view_time(stage) {
                    stays.lock().get_mut(&key).unwrap().final_view.get_or_insert_with(|| view.clone());
                } else if room.is_complete() {
                    check_earlier_members(role, &view);
                }
            }
        }
    }
}

fn apply(role: &Role, view: &mut View, event: RoomEvent) {
    match event {
        RoomEvent::Joined(member) => {
            let node = index_of(&member.name);
            role.record(node, role.context.index, |traffic| _ = traffic.seen_at.get_or_insert(role.now_ms()));
            forget_unconfirmed_stay(role, node, member.order);

            if view.insert(node, member.order).is_some_and(|order| order != member.order) {
                role.context.violate("a restart is not reported as a departure", format_args!("node {node}"));
            }
        }
        RoomEvent::Left(member) => _ = view.remove(&index_of(&member.name)),
        _ => {}
    }
}

/// If the server's confirmation is lost, a node enters again. Its program was never in the room
/// during the first stay, so the messages for that stay need not be kept.
fn forget_unconfirmed_stay(role: &Role, node: NodeIndex, order: u64) {
    let stays = &role.context.stage.records.rooms.members.0;
    let confirmed = stays.lock().get(&(role.number, node)).map(|stay| stay.order);

    role.record(role.context.index, node, |traffic| {
        if traffic.order.replace(order).is_some_and(|old| old != order && Some(old) != confirmed) {
            traffic.sent.clear();
        }
    });
}

/// A complete list contains each member that entered earlier, whatever has happened to the server.
fn check_earlier_members(role: &Role, view: &View) {
    let stage = &role.context.stage;
    let stays = stage.records.rooms.members.0.lock();
    let own = &stays[&(role.number, role.context.index)];

    for (&(program, node), stay) in stays.iter() {
        let is_missing = program == role.number && stay.order < own.order && !view.contains_key(&node);
        if is_missing && !stage.pair(role.context.index, node).may_be_offline(&(stay.entered_at..stage.now()))
        {
            role.context.violate("a complete list lacks a member", format_args!("node {node}"));
        }
    }
}

/// Checks that all members end up with the true members and their true order.
pub(super) fn check(stage: &Stage) {
    let stays = stage.records.rooms.members.0.lock();
    let end = final_view_time(stage);

    for (&(program, node), stay) in stays.iter() {
        let Some(view) = &stay.final_view else { continue };

        for (&(_, other), other_stay) in stays.iter().filter(|(key, _)| key.0 == program && key.1 != node) {
            let expected = other_stay.final_view.as_ref().map(|_| other_stay.order);
            let actual = view.get(&other).copied();
            if actual != expected && !stage.pair(node, other).is_disturbed(&(end..end + FINAL_VIEW_MARGIN)) {
                let details = format!("node {node} sees node {other} as {actual:?} instead of {expected:?}");
                stage.violate("a list of members is wrong", details);
            }
        }
    }
}
