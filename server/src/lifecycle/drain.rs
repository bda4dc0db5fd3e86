//! Drains a process before it shuts down.
//!
//! A draining process does not admit new nodes or grant new TURN allocations, and it asks its nodes
//! to move to another server. Draining works the same way for standalone servers, replicated
//! servers and seeds, and only affects the nodes and allocations of the current process.
//!
//! The only server of its nodes is different, because they have nowhere to move to. It keeps
//! admitting nodes and granting their allocations. It only waits for the other TURN clients, whose
//! calls would not survive a restart.
//!
//! Draining finishes when there are no more connected members or active allocations, or when the
//! deadline is reached. Until then, control connections stay open, the remaining members can still
//! be introduced to each other, and existing allocations can be used and refreshed.
//!
//! An allocation can outlive its node's control connection. A node that has moved to another server
//! keeps using its allocation until it finds another path, and a crashed node never releases its
//! allocation at all. After a member disconnects, the drain waits for its allocations only as long
//! as they are relaying packets (see [`LeftoverAllocations`]).
//!
//! Clients that use operator-issued relay credentials have no control connection, so the process
//! cannot tell when they leave. The drain waits for as long as these clients keep refreshing their
//! allocations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::Code;
use meetpoint_proto::wire::Refusal;
use meetpoint_relay::AllocationSnapshot;
use meetpoint_turn::{Draining, is_node_user};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::lifecycle::config_reload::ConfigReloader;
use crate::util::clock::{UnixMs, millis};

/// How often the number of members and allocations is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How often the use of allocations is checked, for which every shard has to list them.
const LEFTOVER_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// With more allocations than this, the server is not empty, and their use is not checked.
const MAX_LEFTOVER_ALLOCATIONS: usize = 1024;
/// An allocation that has relayed nothing for this long is unused: nodes check even an idle path more often.
const UNUSED_AFTER: Duration = Duration::from_secs(30);
/// With a short drain timeout, the timeout divided by this is used instead of [`UNUSED_AFTER`].
const UNUSED_AFTER_DIVISOR: u32 = 4;
/// How long the only server waits for nodes to leave. Some may know another server after all.
const ONLY_SERVER_PATIENCE: Duration = Duration::from_secs(1);
/// The longest wait that a draining server requests. It may be restarted long before its deadline.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(5);

/// A handle that starts draining, and tells whether it has started. Clones share their state.
#[derive(Debug, Clone)]
pub struct Drain {
    timeout: Duration,
    until: Arc<watch::Sender<Option<Deadline>>>,
}

/// A deadline by the monotonic and by the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Deadline {
    pub(crate) at: Instant,
    pub(crate) unix_ms: i64,
    /// The process keeps running until then, even if it is empty.
    earliest_exit: Instant,
}

impl Drain {
    /// Makes a handle for a server that does not drain yet. `timeout` is the default for the longest duration of draining.
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { timeout, until: Arc::new(watch::Sender::new(None)) }
    }

    /// Whether the process drains before it stops. `--drain-timeout 0s` disables that.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        !self.timeout.is_zero()
    }

    /// Starts draining, unless it has started already.
    pub fn begin(&self) {
        self.begin_within(None, Duration::ZERO);
    }

    /// Starts draining with a timeout of its own, unless it has started already. Returns the deadline.
    ///
    /// Draining takes at least `min_duration`, but at most half of the timeout is spent on that.
    pub(crate) fn begin_within(&self, timeout: Option<Duration>, min_duration: Duration) -> Deadline {
        let timeout = timeout.unwrap_or(self.timeout);
        let unix_ms = UnixMs::now().plus(timeout).0;
        let now = Instant::now();
        let ordered =
            Deadline { at: now + timeout, unix_ms, earliest_exit: now + min_duration.min(timeout / 2) };
        self.until.send_if_modified(|until| {
            let is_first = until.is_none();
            until.get_or_insert(ordered);
            is_first
        });
        self.until().unwrap_or(ordered)
    }

    /// The deadline, if draining has started.
    pub(crate) fn until(&self) -> Option<Deadline> {
        *self.until.borrow()
    }

    /// Whether draining has started.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.until().is_some()
    }

    /// Returns the rejection for a new node, if draining has started.
    pub(crate) fn check_join(&self) -> Result<(), Refusal> {
        let Some(until) = self.until() else { return Ok(()) };
        let left = until.at.saturating_duration_since(Instant::now());
        let wait_ms = millis(left.min(MAX_RETRY_AFTER)).max(1);
        Err(Refusal::new(Code::Shutdown).retry_after_ms(wait_ms).detail("the server is draining"))
    }

    /// Waits until draining starts.
    pub(crate) async fn started(&self) -> Deadline {
        let mut orders = self.until.subscribe();
        loop {
            if let Some(until) = *orders.borrow_and_update() {
                return until;
            }
            if orders.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Waits until draining starts, and then until the process is empty or the deadline has passed.
///
/// `held` counts the control connections that this process holds for a broker elsewhere.
pub(crate) async fn run(order: &Drain, reloader: &ConfigReloader, held: impl Fn() -> usize) {
    let until = order.started().await;
    let started = Instant::now();
    let is_only_server = reloader.service().is_some_and(|targets| targets.service.is_only_server());
    let until_unix_ms = until.unix_ms;
    if is_only_server {
        info!(until_unix_ms, "draining: waiting for relayed calls to end, and admitting nodes meanwhile");
    } else {
        info!(
            until_unix_ms,
            "draining: rejecting new nodes and asking connected nodes to move to another server"
        );
    }

    let emptied = async {
        reloader.stop_allocations(if is_only_server { Draining::ExceptNodes } else { Draining::All }).await;
        tokio::time::sleep_until(until.earliest_exit.into()).await;

        let mut leftovers = LeftoverAllocations::new(until.at.saturating_duration_since(Instant::now()));
        if is_only_server {
            leftovers.unused_after = Duration::ZERO;
        }

        loop {
            let awaits_nodes = !is_only_server || started.elapsed() < ONLY_SERVER_PATIENCE;
            if held() == 0
                && !(awaits_nodes && has_nodes(reloader).await)
                && let Some(unused) = unused_allocations(reloader, &mut leftovers).await
            {
                return unused;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    };
    match tokio::time::timeout_at(until.at.into(), emptied).await {
        Ok(unused_allocations) if is_only_server => {
            info!(unused_allocations, "drain complete; no calls remain");
        }
        Ok(unused_allocations) => info!(unused_allocations, "drain complete; all nodes have disconnected"),
        Err(_) => warn!("drain timed out; disconnecting the remaining nodes"),
    }
}

/// Whether this process runs the broker, and nodes are connected to it directly.
async fn has_nodes(reloader: &ConfigReloader) -> bool {
    let Some(broker) = reloader.service().map(|service| service.broker.clone()) else { return false };
    broker.connections_by_server().await.is_ok_and(|counts| counts.contains_key(&None))
}

/// The number of remaining allocations, if none of them is in use.
async fn unused_allocations(reloader: &ConfigReloader, leftovers: &mut LeftoverAllocations) -> Option<usize> {
    let relay = &reloader.process().machines;
    let shards = relay.states().await.unwrap_or_default();
    let allocations = shards.iter().map(|shard| shard.allocations).sum();
    let now = Instant::now();
    match allocations {
        0 => Some(0),
        1..=MAX_LEFTOVER_ALLOCATIONS if leftovers.is_due(now) => {
            let listed = relay.allocations(None, MAX_LEFTOVER_ALLOCATIONS).await.unwrap_or_default();
            leftovers.are_unused(now, &listed).then_some(allocations)
        }
        _ => None,
    }
}

/// The allocations that members have left behind.
#[derive(Debug)]
struct LeftoverAllocations {
    /// An allocation that has relayed nothing for this long is unused.
    unused_after: Duration,
    next_check: Option<Instant>,
    /// For each allocation, the packets it has relayed, and when that number last changed.
    traffic: BTreeMap<u64, (u64, Instant)>,
}

impl LeftoverAllocations {
    fn new(timeout: Duration) -> Self {
        Self {
            unused_after: UNUSED_AFTER.min(timeout / UNUSED_AFTER_DIVISOR),
            next_check: None,
            traffic: BTreeMap::new(),
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        self.next_check.is_none_or(|at| at <= now)
    }

    /// Notes what each allocation has relayed. True if all of them belong to members and none is in use.
    fn are_unused(&mut self, now: Instant, allocations: &[AllocationSnapshot]) -> bool {
        self.next_check = Some(now + LEFTOVER_CHECK_INTERVAL.min(self.unused_after));
        self.traffic.retain(|id, _| allocations.iter().any(|allocation| allocation.id == *id));
        let mut are_unused = true;
        for allocation in allocations {
            let relayed = allocation.to_peer.packets.wrapping_add(allocation.to_client.packets);
            let traffic = self.traffic.entry(allocation.id).or_insert((relayed, now));
            if traffic.0 != relayed {
                *traffic = (relayed, now);
            }
            are_unused &=
                is_node_user(&allocation.user) && now.duration_since(traffic.1) >= self.unused_after;
        }
        are_unused
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_turn::{Traffic, Transport};

    use super::*;

    const S: Duration = Duration::from_secs(1);

    fn allocation(id: u64, user: &str, packets: u64) -> AllocationSnapshot {
        let none = Traffic::default();
        AllocationSnapshot {
            id,
            user: user.to_owned(),
            client: "20.0.0.7:1".parse().unwrap(),
            transport: Transport::Udp,
            relayed: Vec::new(),
            lifetime_left: S,
            to_peer: Traffic { packets, ..none },
            to_client: none,
        }
    }

    /// Each user's allocation relays one packet per second until the given second. `expect` is the second in which
    /// all are found unused.
    fn check(timeout_s: u64, users: &[(&str, u64)], expect: Option<u64>) {
        let begun = Instant::now();
        let mut leftovers = LeftoverAllocations::new(Duration::from_secs(timeout_s));
        let is_unused = |second: &u64| {
            let now = begun + S * u32::try_from(*second).unwrap();
            let allocation =
                |(id, (user, until)): (usize, &(&str, u64))| allocation(id as u64, user, *until.min(second));
            let allocations: Vec<_> = users.iter().enumerate().map(allocation).collect();
            leftovers.is_due(now) && leftovers.are_unused(now, &allocations)
        };
        assert_eq!((0..timeout_s).find(is_unused), expect, "{users:?} within {timeout_s} s");
    }

    #[test]
    fn unused_allocations_of_members_are_not_waited_for() {
        let (alice, bob) = ("node:aaaaaaaaaaaaaaaaaaaaaaaaaa", "node:bbbbbbbbbbbbbbbbbbbbbbbbbb");
        check(600, &[], Some(0));
        check(600, &[(alice, 0)], Some(30));
        check(600, &[(alice, 100)], Some(130));
        check(600, &[(alice, 100), (bob, 200)], Some(230));
        check(600, &[(alice, 600)], None);
        check(600, &[(alice, 0), ("carol", 0)], None);
        check(20, &[(alice, 0), (bob, 3)], Some(8));
        check(2, &[(alice, 0)], Some(1));
    }
}
