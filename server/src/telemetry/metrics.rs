//! Collects metrics and exposes them in the text format requested by the scraper (see [`format`]).
//!
//! Infrequent events are counted where they occur ([`instruments`]). The packet path only
//! increments plain integers in the state machine of each STUN and TURN thread. Those counters are
//! collected on each scrape ([`machines`]), so monitoring never delays packets.
//!
//! Metric names and labels are part of the server's public interface. A test checks them against
//! the Grafana dashboard and the alert rules in `docker/`.

mod format;
pub(crate) mod instruments;
mod machines;
mod nat;
pub(crate) mod process;
mod rooms;

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use meetpoint_broker::Broker;
use meetpoint_proto::NetworkClass;
use meetpoint_raft_types::Lag;
use meetpoint_relay::ShardState;
use prometheus_client::encoding::text::encode_registry;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;

use crate::types::warning::{Troubles, Warning};
pub(crate) use format::Format;
use instruments::{Labels, Meetings, Requests, SqliteTimes, StreamLag};

/// The prefix of all names except the usual `process_` ones.
const PREFIX: &str = "meetpoint";

/// The server's counters and histograms, and their export.
pub(crate) struct Metrics {
    instruments: Registry,
    pub(crate) meetings: Meetings,
    requests: Requests,
    data: PathBuf,
}

/// The state that is read at each scrape.
pub(crate) struct Snapshot {
    pub(crate) machines: Vec<ShardState>,
    pub(crate) members: Members,
    pub(crate) seed_allocations: u64,
    pub(crate) seed_bytes: u64,
    pub(crate) process: ProcessState,
    pub(crate) troubles: Arc<Troubles>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) of_addons: Registry,
}

/// The state that every server reports, leader or not.
#[derive(Clone, Copy)]
pub(crate) struct ProcessState {
    pub(crate) is_draining: bool,
    /// Whether this server can change the registry. Of several servers only the leader can.
    pub(crate) is_leading: bool,
    /// `None` for a single server, and while no server leads.
    pub(crate) lag: Option<Lag>,
    pub(crate) certificate_ends_s: Option<u64>,
    pub(crate) joins_shed: u64,
}

/// The numbers of connected members, by class.
#[derive(Debug, Default)]
pub(crate) struct Members {
    by_class: [i64; NetworkClass::ALL.len()],
    unjudged: i64,
    relayed: i64,
}

impl Members {
    /// Counts the broker's members.
    pub(crate) fn of(broker: &Broker) -> Self {
        let mut members = Self::default();
        for (class, is_relayed) in broker.classes() {
            let place = class.and_then(|class| NetworkClass::ALL.iter().position(|known| *known == class));
            *place.and_then(|place| members.by_class.get_mut(place)).unwrap_or(&mut members.unjudged) += 1;
            members.relayed += i64::from(is_relayed);
        }
        members
    }

    fn register(&self, registry: &mut Registry) {
        let sessions = Family::<Labels<1>, Gauge>::default();
        for (class, count) in NetworkClass::ALL.iter().zip(self.by_class) {
            sessions.get_or_create(&[("class", class.as_str())]).set(count);
        }
        sessions.get_or_create(&[("class", "judging")]).set(self.unjudged);
        registry.register("sessions", "Connected nodes by network class", sessions);
        let relayed = Gauge::<i64>::default();
        relayed.set(self.relayed);
        registry.register(
            "sessions_relayed",
            "Connected nodes that are only reachable via the relay",
            relayed,
        );
    }
}

impl Metrics {
    /// Registers the instruments of the server's parts.
    pub(crate) fn new(sqlite: &SqliteTimes, lag: &StreamLag, meetings: &Meetings, data: PathBuf) -> Self {
        let mut registry = registry();
        sqlite.register(&mut registry);
        lag.register(&mut registry);
        meetings.register(&mut registry);
        let requests = Requests::default();
        requests.register(&mut registry);
        LazyLock::force(&process::STARTED);
        Self { instruments: registry, meetings: meetings.clone(), requests, data }
    }

    /// The counters of HTTP requests.
    pub(crate) fn requests(&self) -> &Requests {
        &self.requests
    }

    /// The data directory.
    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// All metrics as text.
    ///
    /// # Errors
    /// None in practice: writing to a string does not fail.
    pub(crate) fn text(&self, format: Format, snapshot: &Snapshot) -> Result<String, std::fmt::Error> {
        let mut state = registry();
        snapshot.members.register(&mut state);
        register_warnings(&mut state, &snapshot.warnings);
        machines::register_seeds(&mut state, snapshot.seed_allocations, snapshot.seed_bytes);
        let [own, process] =
            process_registries(&snapshot.machines, &self.data, &snapshot.troubles, snapshot.process);
        encode(format, [&self.instruments, &state, &snapshot.of_addons, &own, &process])
    }
}

fn register_warnings(registry: &mut Registry, warnings: &[Warning]) {
    let family = Family::<Labels<1>, Gauge>::default();
    for &code in Warning::CODES {
        let count = warnings.iter().filter(|warning| warning.code() == code).count();
        family.get_or_create(&[("code", code)]).set(i64::try_from(count).unwrap_or(i64::MAX));
    }
    registry.register("warnings", "Current warnings in the server's status, by code", family);
}

/// An empty registry for the server's metrics.
pub(crate) fn registry() -> Registry {
    Registry::with_prefix(PREFIX)
}

/// The metrics of a server that does not lead: its relay, its disk and its process.
///
/// # Errors
/// As for [`Metrics::text`].
pub(crate) fn of_process(
    format: Format,
    machines: &[ShardState],
    data: &Path,
    troubles: &Troubles,
    process: ProcessState,
) -> Result<String, std::fmt::Error> {
    encode(format, &process_registries(machines, data, troubles, process))
}

/// The metrics that every server has, leader or not.
fn process_registries(
    machines: &[ShardState],
    data: &Path,
    troubles: &Troubles,
    ProcessState { is_draining, is_leading, lag, certificate_ends_s, joins_shed }: ProcessState,
) -> [Registry; 2] {
    let mut state = registry();
    let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
    state.register("build", "Meetpoint version of the server", build);
    let leading = Gauge::<i64>::default();
    leading.set(i64::from(is_leading));
    state.register(
        "leading",
        "1 if this server can write to the registry (it is standalone or the leader), otherwise 0",
        leading,
    );
    let draining = Gauge::<i64>::default();
    draining.set(i64::from(is_draining));
    state.register("draining", "1 if this server is draining before shutdown, otherwise 0", draining);
    let shed = Counter::<u64>::default();
    shed.inc_by(joins_shed);
    state.register("joins_shed", "Join attempts closed before the TLS handshake because of overload", shed);
    process::register_certificate(&mut state, certificate_ends_s);
    machines::register(&mut state, machines);
    process::register_lag(&mut state, lag);
    process::register_disk(&mut state, data, troubles);
    let mut process = Registry::default();
    process::register(&mut process);
    [state, process]
}

fn encode<'a>(
    format: Format,
    registries: impl IntoIterator<Item = &'a Registry>,
) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    for registry in registries {
        encode_registry(&mut text, registry)?;
    }
    Ok(format.write(text))
}

// The dashboard and the alert rules query the metrics of the logs too.
#[cfg(test)]
#[cfg(feature = "logs")]
mod tests;
