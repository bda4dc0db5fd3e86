//! The public status endpoint. It requires no authentication, so the response must not contain
//! addresses or node names.

pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod operations;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use meetpoint_proto::{ClusterName, ClusterNetwork, EffectiveNetwork};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::problem::Problem;
use crate::http::state::process_summary::ProcessSummary;
use crate::relay::ListenAddrs;
use crate::service::DEFAULT_CLUSTER;
use crate::types::warning::{CapacityWarning, Warning};
use crate::util::clock::UnixMs;

/// The server's status.
#[derive(Serialize, ToSchema)]
pub(crate) struct Status {
    /// The server's version.
    #[schema(example = "0.1.0")]
    version: String,
    /// The effective network type of the `default` cluster: `PUBLIC` or `PRIVATE`.
    #[schema(example = "PUBLIC")]
    effective: &'static str,
    /// Warnings for the operator.
    warnings: Vec<StatusWarning>,
    /// The public key that this server uses to prove its identity as a seed (see `/v1/seed-proof`).
    seed_key: String,
    /// The fingerprint of the server's TLS key, in the format that `--fingerprint` accepts.
    fingerprint: String,
    /// The ports on which the server listens for STUN requests.
    stun: StunPorts,
    /// The time since the server started, in milliseconds.
    uptime_ms: u64,
    /// The server's current time, in milliseconds since the Unix epoch.
    now_unix_ms: i64,
    /// The clusters served by this server.
    clusters: Vec<ClusterStatus>,
}

/// The ports on which a server listens for STUN requests.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
pub(crate) struct StunPorts {
    /// The UDP port.
    #[schema(example = 3478)]
    pub(crate) udp: u16,
    /// The alternate UDP port, which nodes need to detect their NAT type.
    pub(crate) udp_alt: Option<u16>,
    /// The TCP port, if enabled.
    pub(crate) tcp: Option<u16>,
    /// The TLS port, if enabled.
    pub(crate) tls: Option<u16>,
}

impl StunPorts {
    /// The first port of each kind.
    pub(crate) fn of(addrs: &ListenAddrs) -> Self {
        let first = |addrs: &[SocketAddr]| addrs.first().map(SocketAddr::port);
        let stun = addrs.stun_servers(None).first().copied();
        let udp = stun.map_or(0, |stun| stun.primary.port());
        let udp_alt = stun.and_then(|stun| stun.alternate_port);
        Self { udp, udp_alt, tcp: first(&addrs.tcp), tls: first(&addrs.tls) }
    }
}

/// A warning for the operator.
#[derive(Serialize, ToSchema)]
pub(crate) struct StatusWarning {
    /// A stable, machine-readable code.
    #[schema(example = "open_join")]
    code: &'static str,
    /// A human-readable description.
    message: String,
}

/// The status of a cluster.
#[derive(Serialize, ToSchema)]
struct ClusterStatus {
    /// The cluster's name.
    #[schema(example = "default")]
    name: String,
    /// Whether this is a foreign cluster, that is, one with a different home server.
    foreign: bool,
    /// The network type that the cluster was created with. Always `DYNAMIC` for a foreign cluster.
    #[serde(rename = "type")]
    #[schema(example = "DYNAMIC")]
    kind: &'static str,
    /// The cluster's effective network type.
    #[schema(example = "PUBLIC")]
    effective: &'static str,
    /// Whether the cluster admits nodes that are reachable only through a relay.
    admit_relayed: bool,
    /// The number of online nodes.
    nodes_present: usize,
}

/// Get the server's status and warnings
#[utoipa::path(
    get, path = "/v1/status", tag = "status",
    responses(
        (status = OK, body = Status, description = "The server's status")
    )
)]
pub(crate) async fn status(State(app): State<App>, process: ProcessSummary) -> Result<Json<Status>, Problem> {
    let mut clusters = clusters(&app);
    let names: Vec<_> = clusters.keys().cloned().collect();
    let count = move |broker: &meetpoint_broker::Broker| -> Vec<usize> {
        names.iter().map(|name| broker.present(name)).collect()
    };
    for (cluster, present) in clusters.values_mut().zip(app.broker.query(count).await?) {
        cluster.nodes_present = present;
    }
    let effective = app.service.cache().effective_here();
    let started = UnixMs(UnixMs::now().0.saturating_sub_unsigned(process.uptime_ms));
    let mut warnings = warnings(&app, started);
    let (suspicions, nodes) =
        app.broker.query(|broker| (broker.suspicions(Instant::now()), broker.member_count())).await?;
    if effective == EffectiveNetwork::Private && !is_turn_only(&app, nodes).await? {
        warnings.insert(0, StatusWarning::from(&private_only(&app)));
    }
    warnings.extend(app.service.leftover_token_warning().await.as_ref().map(StatusWarning::from));
    let near_limits = CapacityWarning::find(nodes, app.access.max_nodes);
    warnings.extend(near_limits.map(|limit| StatusWarning::from(&Warning::Capacity(limit))));
    warnings.extend(suspicions.into_iter().map(|found| StatusWarning::from(&Warning::Suspected(found))));
    Ok(Json(Status {
        version: process.version,
        effective: effective.as_str(),
        warnings,
        seed_key: app.keys.seed_identity.public_key().to_string(),
        fingerprint: app.keys.identity.fingerprint().to_string(),
        stun: process.stun,
        uptime_ms: process.uptime_ms,
        now_unix_ms: UnixMs::now().0,
        clusters: clusters.into_values().collect(),
    }))
}

/// The clusters' status, with `nodes_present` still zero.
fn clusters(app: &App) -> BTreeMap<ClusterName, ClusterStatus> {
    let (own, foreign) = (app.service.cache().clusters(), app.service.cache().foreign());
    let here = app.service.cache().effective_here();
    let admits_relayed = |name: &ClusterName| own.get(name).is_some_and(|own| own.limits.admit_relayed);
    let own = own.values().map(|own| (&own.name, own.kind, own.effective, false));
    // Foreign clusters come last, because one may replace an own cluster of the same name.
    let all = own.chain(foreign.keys().map(|name| (name, ClusterNetwork::Dynamic, here, true)));
    let status =
        |(name, kind, effective, foreign): (&ClusterName, ClusterNetwork, EffectiveNetwork, bool)| {
            let (shown, kind, effective) = (name.to_string(), kind.as_str(), effective.as_str());
            let admit_relayed = !foreign && admits_relayed(name);
            (
                name.clone(),
                ClusterStatus { name: shown, foreign, kind, effective, admit_relayed, nodes_present: 0 },
            )
        };
    all.map(status).collect()
}

/// Returns `true` if the server is set up for TURN clients, and no node is online or was rejected.
async fn is_turn_only(app: &App, nodes: usize) -> Result<bool, Problem> {
    if nodes > 0 || !app.controls.reloader().config().may_be_turn_only() {
        return Ok(false);
    }

    let cluster = app.service.cluster(DEFAULT_CLUSTER)?;
    Ok(app.broker.query(move |broker| broker.refused_after(&cluster.name, None).next().is_none()).await?)
}

const fn is_private_only(warning: &Warning) -> bool {
    matches!(warning, Warning::PrivateOnly { .. })
}

fn private_only(app: &App) -> Warning {
    let at_start = app.diagnostics.start_warnings.iter().find(|warning| is_private_only(warning));
    at_start.cloned().unwrap_or(Warning::PrivateOnly { no_seed: false })
}

/// Returns the warnings from the start that still apply, and those that were noticed since.
fn warnings(app: &App, started: UnixMs) -> Vec<StatusWarning> {
    let at_start = app.diagnostics.start_warnings.iter();
    let at_start =
        at_start.filter(|warning| !is_private_only(warning) && !has_resolved_since(app, warning, started));
    let plain = app.diagnostics.plain.is_seen().then_some(&Warning::PlainHttp);
    let damage = app.service.registry_fault().map(|fault| Warning::RegistryDamaged(fault.to_owned()));
    let troubles = app.raft_group.troubles.of_all.lock().clone();
    let found: Vec<Warning> = damage
        .into_iter()
        .chain(app.raft_group.leaderless_since.map(|_| Warning::NoLeader))
        .chain(troubles.into_iter().map(|(name, trouble)| Warning::Server(name, trouble)))
        .chain(app.raft_group.list().iter().filter_map(|server| app.raft_group.lag_warning(server)))
        .chain(app.access.gate.proxies.warning())
        .chain(app.keys.identity.warnings(UnixMs::now()))
        .chain(app.keys.api_tokens.warnings())
        .chain(app.service.issuer_warnings())
        .chain(app.service.scoped_token_warning(UnixMs::now()))
        .chain(app.stun.addresses.faults())
        .chain(crate::http::state::missing_relay::warnings(app))
        .collect();
    at_start.chain(plain).chain(&found).map(StatusWarning::from).collect()
}

/// Returns `true` for an `unresolved_seed` warning if the seed has been verified since startup.
fn has_resolved_since(app: &App, warning: &Warning, started: UnixMs) -> bool {
    let Warning::UnresolvedSeed(seed) = warning else { return false };
    let seed = app.service.seed(DEFAULT_CLUSTER, seed.name.as_str());
    seed.is_ok_and(|seed| seed.verified_ms >= Some(started.0))
}

impl From<&Warning> for StatusWarning {
    fn from(warning: &Warning) -> Self {
        Self { code: warning.code(), message: warning.to_string() }
    }
}
