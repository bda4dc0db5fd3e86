//! `meetpoint status`: the server's version, ports, clusters and warnings.

use meetpoint_server::date;
use serde_json::Value;

use super::client::{Access, Client};
use super::{show, text};
use crate::args::StatusArgs;
use crate::exit::Failure;

/// `meetpoint status`.
pub(crate) async fn status(args: StatusArgs) -> Result<(), Failure> {
    let status = Client::new(&args.server, Access::Public)?.get("/v1/status").await?;
    show(&args.server, &status, || status_text(&status))
}

fn status_text(status: &Value) -> String {
    let now = status["now_unix_ms"].as_i64().unwrap_or_default();
    let uptime = status["uptime_ms"].as_i64().unwrap_or_default();
    let stun = ["udp", "tcp", "tls"].into_iter().filter(|kind| status["stun"][kind].is_u64());
    let stun: Vec<String> =
        stun.map(|kind| format!("{} {}", kind.to_uppercase(), status["stun"][kind])).collect();
    let mut lines = vec![
        format!(
            "Meetpoint {} runs since {}, for {}.",
            text(status, "version"),
            date::utc(now - uptime),
            date::span(uptime / 1000)
        ),
        format!("It answers STUN at {}.", stun.join(", ")),
    ];
    for cluster in status["clusters"].as_array().into_iter().flatten() {
        let [name, kind, effective, present] =
            ["name", "type", "effective", "nodes_present"].map(|field| text(cluster, field));
        lines.push(format!("Cluster {name} is {kind}, effectively {effective}; nodes present: {present}."));
    }
    lines.push(format!("seed_key {}", text(status, "seed_key")));
    for warning in status["warnings"].as_array().into_iter().flatten() {
        lines.push(format!("warning: {}", text(warning, "message")));
    }
    lines.join("\n")
}
