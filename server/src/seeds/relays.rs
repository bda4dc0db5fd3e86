//! Decides which relays accept new clients, based on the registry and on the status reports from
//! each relay.
//!
//! Hysteresis keeps nodes from flapping between relays. A full or failing relay stops accepting
//! clients immediately, but does not accept them again until it has recovered by a safe margin.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use meetpoint_broker::seed_relay_id;
use meetpoint_proto::ClusterName;
use meetpoint_proto::wire::{RelayState, relay_key};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::info;

use crate::relay::fleet::RelayReport;
use crate::service::Service;
use crate::store::seeds::SeedRow;
use crate::telemetry::events::{Event, Sender};

/// The state of a server or seed that has no link.
pub(crate) const DOWN: &str = "down";
/// A full relay opens again at this share of its capacity.
const REOPEN_PERCENT: u64 = 90;
/// How long a relay has to answer before it stops counting as failing.
const RECOVERY_TIME: Duration = Duration::from_secs(10);
/// The longest time between two decisions.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A seed's cluster, and the relay's id. Seeds of different clusters may have the same id.
type Key = (Option<ClusterName>, String);

/// The relays of all servers and linked seeds.
#[derive(Default)]
pub(crate) struct Relays(Mutex<BTreeMap<Key, Relay>>);

/// A relay, as it has last reported.
#[derive(Clone)]
pub(crate) struct Relay {
    pub(crate) report: RelayReport,
    pub(crate) region: Option<String>,
    /// The lower one of the operator's limit and the relay's own.
    pub(crate) capacity: Option<u64>,
    pub(crate) state: RelayState,
    health: Health,
}

/// The part of a relay's past on which its state depends.
#[derive(Clone, Copy, Default)]
struct Health {
    is_full: bool,
    /// The relay drains by itself, because its process is shutting down.
    is_stopping: bool,
    last_silent: Option<Instant>,
}

impl Health {
    fn observe(&mut self, now: Instant, is_responsive: bool, load_percent: u64) {
        self.is_full = load_percent >= 100 || (self.is_full && load_percent > REOPEN_PERCENT);
        self.last_silent.take_if(|at| now.duration_since(*at) >= RECOVERY_TIME);
        if !is_responsive {
            self.last_silent = Some(now);
        }
    }

    /// Failing comes before draining, because a draining relay can still serve as the last resort.
    const fn state(self, is_draining: bool) -> RelayState {
        match self {
            Self { last_silent: Some(_), .. } => RelayState::Failing,
            _ if is_draining || self.is_stopping => RelayState::Draining,
            Self { is_full: true, .. } => RelayState::Full,
            _ => RelayState::Open,
        }
    }
}

impl Relay {
    fn new(now: Instant, report: RelayReport, seed: Option<&SeedRow>, health: Health) -> Self {
        let region = seed.map_or(&report.region, |seed| &seed.placement.region).clone();
        let given = seed.and_then(|seed| seed.placement.capacity).map(u64::from);
        let capacity = given.into_iter().chain([report.max_allocations]).filter(|limit| *limit > 0).min();
        let has_relay = !report.version.is_empty() && !report.site.relay.ips.is_empty();
        let health = Health { is_stopping: has_relay && report.max_allocations == 0, ..health };
        let mut relay = Self { report, region, capacity, state: RelayState::Open, health };
        let load_percent = relay.load_percent();
        relay.health.observe(now, relay.report.is_responsive, load_percent);
        relay.state = relay.health.state(seed.is_some_and(|seed| seed.is_draining));
        relay
    }

    /// The allocations; `None` if the relay is silent, or is of a release that does not report.
    pub(crate) fn allocations(&self) -> Option<u64> {
        (self.report.is_responsive && !self.report.version.is_empty()).then_some(self.report.allocations)
    }

    /// Idle allocations are no load, because the relay evicts them when it needs room.
    pub(crate) fn load_percent(&self) -> u64 {
        let busy = self.report.allocations.saturating_sub(self.report.idle_allocations);
        self.capacity.map_or(0, |capacity| busy.saturating_mul(100) / capacity).max(self.report.quota_percent)
    }
}

impl Relays {
    /// Keeps the states up to date, and notifies `changed` when one changes. Never returns.
    pub(super) async fn follow(&self, service: &Service, changed: &Notify) {
        let mut clusters = service.cache().watch_clusters();
        let mut reports = service.fleet().changes();
        loop {
            self.update(Instant::now(), service, changed);
            tokio::select! {
                Ok(()) = clusters.changed() => {}
                Ok(()) = reports.changed() => {}
                () = sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    fn update(&self, now: Instant, service: &Service, changed: &Notify) {
        let clusters = service.cache().clusters();
        let reports = service.fleet().reports();
        let mut relays = self.0.lock();
        let known = std::mem::take(&mut *relays);
        for report in reports {
            let key = (report.cluster.clone(), report.id.clone());
            let cluster = report.cluster.as_ref().and_then(|name| clusters.get(name));
            let is_reporter = |seed: &&SeedRow| seed.approved && seed_relay_id(&seed.addr.name) == report.id;
            let seed = cluster.and_then(|cluster| cluster.seeds.iter().find(is_reporter));
            if report.cluster.is_some() && seed.is_none() {
                continue;
            }
            let before = known.get(&key);
            let relay = Relay::new(now, report, seed, before.map(|before| before.health).unwrap_or_default());
            if relay.state != before.map_or(RelayState::Open, |before| before.state) {
                publish_state(service, &relay, seed);
                changed.notify_one();
            }
            relays.insert(key, relay);
        }
        if !known.keys().eq(relays.keys()) {
            changed.notify_one();
        }
    }

    /// The relay of a linked seed. A drain shows as soon as `seed` has it.
    pub(crate) fn of_seed(&self, cluster: &ClusterName, seed: &SeedRow) -> Option<Relay> {
        let relay = self.0.lock().get(&(Some(cluster.clone()), seed_relay_id(&seed.addr.name)))?.clone();
        Some(Relay { state: relay.health.state(seed.is_draining), ..relay })
    }

    /// The state of a linked seed, also before its first report.
    pub(super) fn seed_state(&self, cluster: &ClusterName, seed: &SeedRow) -> RelayState {
        self.of_seed(cluster, seed).map(|relay| relay.health).unwrap_or_default().state(seed.is_draining)
    }

    /// The relays of the service's servers.
    pub(crate) fn of_servers(&self) -> Vec<Relay> {
        self.0.lock().values().filter(|relay| relay.report.cluster.is_none()).cloned().collect()
    }

    /// The states of the servers' public relays, by their keys.
    pub(crate) fn server_states(&self) -> BTreeMap<IpAddr, RelayState> {
        let entry = |relay: &Relay| Some((relay_key(&relay.report.site.relay.ips)?, relay.state));
        self.of_servers().iter().filter_map(entry).collect()
    }
}

/// Logs a relay's new state. That of a seed is also an event of its cluster.
fn publish_state(service: &Service, relay: &Relay, seed: Option<&SeedRow>) {
    let state = state_name(relay.state);
    let Some((cluster, seed)) = relay.report.cluster.as_ref().zip(seed) else {
        return info!(relay = relay.report.id, state, "server relay state changed");
    };
    let name = seed.addr.name.clone();
    info!(%cluster, %name, state, "seed relay state changed");
    service.events().publish(cluster, Sender::Server, &Event::SeedRelay { name, state });
}

/// A state's name in REST and events.
pub(crate) const fn state_name(state: RelayState) -> &'static str {
    match state {
        RelayState::Open => "open",
        RelayState::Full => "full",
        RelayState::Draining => "draining",
        RelayState::Failing => "failing",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_clusters_fill_a_relay_and_idle_allocations_do_not() {
        let state = |allocations, idle_allocations, quota_percent| {
            let empty = RelayReport { max_allocations: 10, is_responsive: true, ..RelayReport::default() };
            let report = RelayReport { allocations, idle_allocations, quota_percent, ..empty };
            Relay::new(Instant::now(), report, None, Health::default()).state
        };
        assert_eq!(state(10, 0, 0), RelayState::Full);
        assert_eq!(state(10, 1, 0), RelayState::Open);
        assert_eq!(state(0, 0, 100), RelayState::Full);
    }

    #[test]
    fn a_relay_closes_at_once_and_opens_with_a_margin() {
        use RelayState::{Draining, Failing, Full, Open};
        let start = Instant::now();
        let mut health = Health::default();
        for (second, is_responsive, load_percent, expected) in [
            (0, true, 99, Open),
            (1, true, 100, Full),
            (2, true, 91, Full),
            (3, true, 90, Open),
            (4, false, 0, Failing),
            (5, true, 0, Failing),
            (9, false, 0, Failing),
            (18, true, 0, Failing),
            (19, true, 0, Open),
        ] {
            health.observe(start + Duration::from_secs(second), is_responsive, load_percent);
            assert_eq!(health.state(false), expected, "{second}");
            assert_eq!(health.state(true), if expected == Failing { Failing } else { Draining }, "{second}");
        }
    }
}
