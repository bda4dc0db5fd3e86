//! The public status endpoint. It requires no authentication, so the response must not contain
//! addresses or node names.

pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod operations;
mod warnings;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use axum::Json;
use axum::extract::State;
use meetpoint_proto::{ClusterName, ClusterNetwork, EffectiveNetwork};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::problem::Problem;
use crate::http::state::process_summary::ProcessSummary;
use crate::relay::ListenAddrs;
use crate::types::warning::Warning;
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
    let warnings = warnings::current(&app).await?.iter().map(StatusWarning::from).collect();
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

impl From<&Warning> for StatusWarning {
    fn from(warning: &Warning) -> Self {
        Self { code: warning.code(), message: warning.to_string() }
    }
}
