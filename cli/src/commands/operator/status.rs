//! `meetpoint status`: the server's version, ports, clusters and warnings.

use meetpoint_io::date;
use serde::Deserialize;

use super::client::{Access, Client};
use super::show_answer;
use crate::args::StatusArgs;
use crate::exit::Failure;

#[derive(Deserialize)]
pub(super) struct Status {
    version: String,
    now_unix_ms: i64,
    uptime_ms: i64,
    stun: StunPorts,
    pub(super) clusters: Vec<Cluster>,
    seed_key: String,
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
    let mut lines = vec![
        format!(
            "Meetpoint {} runs since {}, for {}.",
            status.version,
            date::utc(status.now_unix_ms - status.uptime_ms),
            date::span(status.uptime_ms / 1000)
        ),
        format!("It answers STUN at {}.", stun.join(", ")),
    ];
    for Cluster { name, kind, effective, nodes_present } in status.clusters {
        lines.push(format!(
            "Cluster {name} is {kind}, effectively {effective}; nodes present: {nodes_present}."
        ));
    }
    lines.push(format!("seed_key {}", status.seed_key));
    for warning in status.warnings {
        lines.push(format!("warning: {}", warning.message));
    }
    lines.join("\n")
}
