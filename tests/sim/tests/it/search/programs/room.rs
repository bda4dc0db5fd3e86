//! Numbered broadcasts in a room. They arrive once and in order, or both sides learn of their loss.

mod members;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meetpoint::Room;
use meetpoint::messages::Channel;
use parking_lot::Mutex;
use tokio::time::{Instant, interval_at, sleep};

use super::super::nodes::index_of;
use super::super::plan::NodeIndex;
use super::super::stage::Stage;
use super::{Context, RETRY_DELAY, Role, protocol_name};

/// How long the members stay after their last broadcast, for messages that are still on their way.
const STAY_TIME: Duration = Duration::from_secs(45);
/// Messages are kept for two minutes. A member is also absent while it is finding its way back.
const MAX_SAFE_OUTAGE: Duration = Duration::from_secs(40);

/// A program's position in the plan, a sender and a receiver.
type Key = (usize, NodeIndex, NodeIndex);

#[derive(Default)]
pub(super) struct Records {
    traffic: Mutex<BTreeMap<Key, Traffic>>,
    members: members::Records,
}

/// The messages from one member to another. A message's content is the time at which it was sent.
#[derive(Default)]
struct Traffic {
    /// The messages that were sent after the sender had seen the receiver in the room.
    sent: Vec<u64>,
    /// The receiver's order, as the sender last saw it.
    order: Option<u64>,
    received: BTreeSet<u64>,
    reported_missed: u64,
    /// When the receiver first saw the sender in the room, and when it last learned of a gap.
    seen_at: Option<u64>,
    gap_at: Option<u64>,
}

impl Role {
    fn record(&self, sender: NodeIndex, receiver: NodeIndex, change: impl FnOnce(&mut Traffic)) {
        let mut traffic = self.context.stage.records.rooms.traffic.lock();
        change(traffic.entry((self.number, sender, receiver)).or_default());
    }

    fn now_ms(&self) -> u64 {
        self.context.stage.now().as_millis() as u64
    }
}

pub(super) async fn run(role: Role, every_ms: u64) {
    let Some(room) = enter(&role).await else { return };
    let Ok(channel) = room.channel("numbers") else { return };

    let seen = Mutex::default();

    tokio::select! {
        () = members::follow(&role, room, &seen) => {}
        () = broadcast(&role, &seen, &channel, Duration::from_millis(every_ms)) => {}
        () = collect_gaps(&role, &channel) => {}
        () = receive(&role, &channel) => {}
        () = collect_reports(&role, &channel) => {}
    }
}

async fn enter(role: &Role) -> Option<Room> {
    let Context { stage, index, node, .. } = &role.context;

    while role.context.should_continue() {
        let started_at = stage.now();
        match node.room(&protocol_name(role.number)).await {
            Ok(room) => return Some(room),
            Err(_) if role.context.is_stopping() => {}
            Err(error)
                if error.is_transient()
                    && stage.pair(*index, *index).is_disturbed(&(started_at..stage.now())) => {}
            Err(error) => role.context.violate("a call fails in a healthy world", error),
        }
        sleep(RETRY_DELAY).await;
    }
    None
}

async fn broadcast(role: &Role, seen: &Mutex<BTreeSet<NodeIndex>>, channel: &Channel, period: Duration) {
    let context = &role.context;
    let mut ticks = interval_at(Instant::now(), period);
    let mut number = 0;

    while context.should_continue() {
        ticks.tick().await;
        number = role.now_ms().max(number + 1);
        let receivers = seen.lock().clone();
        if channel.broadcast(&number.to_le_bytes()).await.is_err() {
            return;
        }

        for receiver in receivers {
            role.record(context.index, receiver, |traffic| traffic.sent.push(number));
        }
    }

    channel.flush().await;
    context.stage.sleep_until(context.stage.programs_end + STAY_TIME).await;
}

async fn receive(role: &Role, channel: &Channel) {
    let context = &role.context;
    let mut latest = BTreeMap::new();

    while let Ok(message) = channel.recv().await {
        let sender = index_of(&message.from.name);
        let number = u64::from_le_bytes(message.data[..].try_into().unwrap());
        role.record(sender, context.index, |traffic| _ = traffic.received.insert(number));

        if latest.insert(sender, number).is_some_and(|previous| previous >= number) {
            context.violate(
                "a message arrives twice or out of order",
                format_args!("{number} from node {sender}"),
            );
        }
    }
}

async fn collect_reports(role: &Role, channel: &Channel) {
    while let Some(missed) = channel.missed().await {
        let receiver = index_of(&missed.member.name);
        role.context
            .note(format_args!("reports that node {receiver} missed {}: {:?}", missed.count, missed.reason));
        role.record(role.context.index, receiver, |traffic| traffic.reported_missed += missed.count);
    }
}

async fn collect_gaps(role: &Role, channel: &Channel) {
    while let Some(sender) = channel.next_gap().await {
        let sender = index_of(&sender.name);
        role.context.note(format_args!("may have missed messages from node {sender}"));
        role.record(sender, role.context.index, |traffic| traffic.gap_at = Some(role.now_ms()));
    }
}

pub(super) fn check(stage: &Stage) {
    members::check(stage);
    check_receivers(stage);
    check_senders(stage);
}

/// Checks that a receiver has learned of each loss, even if the sender was killed.
fn check_receivers(stage: &Stage) {
    for (&(_, sender, receiver), traffic) in stage.records.rooms.traffic.lock().iter() {
        let has_restarted = stage.pair(receiver, receiver).has_restarted(&(Duration::ZERO..stage.now()));
        let Some(seen_at) = traffic.seen_at else { continue };
        if has_restarted || !stage.pair(sender, receiver).must_connect() {
            continue;
        }

        let is_lost = |number: &&u64| **number >= seen_at && !traffic.received.contains(number);
        let Some(lost) = traffic.sent.iter().rfind(is_lost) else { continue };
        let preceding = traffic.received.range(..lost).next_back().copied().unwrap_or(0);
        if traffic.gap_at.is_none_or(|gap_at| gap_at < preceding) {
            let details =
                format!("{lost} from node {sender} to node {receiver}, gap at {:?}", traffic.gap_at);
            stage.violate("a receiver does not learn of a gap", details);
        }
    }
}

fn check_senders(stage: &Stage) {
    let outages: Duration = stage.plan.faults.iter().map(|fault| Duration::from_millis(fault.for_ms)).sum();

    for (&(_, sender, receiver), traffic) in stage.records.rooms.traffic.lock().iter() {
        let pair = stage.pair(sender, receiver);
        let has_restarted = pair.downtime.iter().any(|down| !down.start.is_zero());
        let lost: Vec<_> = traffic.sent.iter().filter(|number| !traffic.received.contains(number)).collect();
        if lost.is_empty() || has_restarted || !pair.must_connect() {
            continue;
        }

        let details =
            format!("node {sender} to node {receiver}: {lost:?}, {} reported", traffic.reported_missed);
        if outages <= MAX_SAFE_OUTAGE {
            stage.violate("a message is not kept", details);
        } else if traffic.reported_missed == 0 {
            stage.violate("a message is lost silently", details);
        }
    }
}
