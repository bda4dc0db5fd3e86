//! Implements `meetpoint status`, which shows the server's version, ports, clusters and warnings.

use meetpoint_io::date;
use serde::Deserialize;

use super::client::{Access, Client};
use super::show_answer;
use crate::args::StatusArgs;
use crate::exit::Failure;
use crate::output::plural;
use crate::output::table::LabeledList;

#[derive(Deserialize)]
pub(super) struct Status {
    version: String,
    now_unix_ms: i64,
    uptime_ms: i64,
    stun: StunPorts,
    pub(super) clusters: Vec<Cluster>,
    seed_key: String,
    /// Older servers do not report this.
    fingerprint: Option<String>,
    warnings: Vec<Warning>,
}

#[derive(Deserialize)]
struct StunPorts {
    udp: u16,
    tcp: Option<u16>,
    tls: Option<u16>,
}

#[derive(Deserialize)]
pub(super) struct Cluster {
    pub(super) name: String,
    #[serde(rename = "type")]
    kind: String,
    effective: String,
    nodes_present: u64,
}

#[derive(Deserialize)]
pub(super) struct Warning {
    pub(super) message: String,
}

/// `meetpoint status`.
pub(crate) async fn status(args: StatusArgs) -> Result<(), Failure> {
    let status = Client::new(&args.server, Access::Public)?.get("/v1/status").await?;
    show_answer(&args.server, &status, status_text)
}

fn status_text(status: Status) -> String {
    let ports = [("UDP", Some(status.stun.udp)), ("TCP", status.stun.tcp), ("TLS", status.stun.tls)];
    let stun: Vec<String> =
        ports.into_iter().filter_map(|(kind, port)| Some(format!("{kind} {}", port?))).collect();
    let started = date::utc(status.now_unix_ms - status.uptime_ms);
    let mut warnings: Vec<String> = status.warnings.into_iter().map(|warning| warning.message).collect();
    if warnings.is_empty() {
        warnings.push("none".to_owned());
    }

    let mut list = LabeledList::default();
    list.add("Version", [status.version]);
    list.add("Uptime", [format!("{} (since {started})", date::span(status.uptime_ms / 1000))]);
    list.add("Listeners", [format!("STUN on {}", stun.join(", "))]);
    let label = if status.clusters.len() == 1 { "Cluster" } else { "Clusters" };
    list.add(label, status.clusters.iter().map(cluster_text));
    if let Some(fingerprint) = status.fingerprint {
        list.add("Fingerprint", [fingerprint]);
    }
    list.add("Seed key", [status.seed_key]);
    list.add("Warnings", warnings);
    list.to_string()
}

fn cluster_text(Cluster { name, kind, effective, nodes_present }: &Cluster) -> String {
    format!("{name} ({kind}, effectively {effective}), {} online", plural(*nodes_present, "node", "nodes"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn status_is_an_aligned_list() {
        let status = json!({
            "version": "0.1.0", "now_unix_ms": 6000, "uptime_ms": 6000, "seed_key": "abc",
            "stun": { "udp": 3478, "tcp": null, "tls": 5349 },
            "clusters": [{ "name": "default", "type": "DYNAMIC", "effective": "PRIVATE", "nodes_present": 1 }],
            "warnings": [{ "message": "first" }, { "message": "second" }],
        });
        let expected = [
            "Version    0.1.0",
            "Uptime     6 s (since 1970-01-01 00:00:00 UTC)",
            "Listeners  STUN on UDP 3478, TLS 5349",
            "Cluster    default (DYNAMIC, effectively PRIVATE), 1 node online",
            "Seed key   abc",
            "Warnings   first",
            "           second",
        ];

        let text = status_text(serde_json::from_value(status).unwrap());
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }
}
