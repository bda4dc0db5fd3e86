//! Prints node events for `meetpoint node` as text or JSON, one per line.

use std::time::Duration;

use meetpoint::{Classification, Event, PathInfo, Refusal};
use meetpoint_proto::explain::mapping_and_filtering;
use serde_json::{Value, json};

use crate::log::target;
use crate::output;

/// Writes events to stdout, each flushed.
pub(crate) struct EventPrinter {
    json: bool,
    name: String,
}

impl EventPrinter {
    pub(crate) fn new(json: bool, name: String) -> Self {
        Self { json, name }
    }

    /// Prints one event: `fields` as JSON, or the sentence.
    pub(crate) fn print(&self, event: &str, mut fields: Value, sentence: impl FnOnce() -> String) {
        let line = if self.json {
            fields["event"] = json!(event);
            fields.to_string()
        } else {
            format!("{}: {}", self.name, sentence())
        };
        // The node goes on if nobody reads its output.
        let _ = output::print(line);
    }

    pub(crate) fn event(&self, event: &Event) {
        match event {
            Event::Joined { id, cluster, effective, again, server, .. } => {
                let fields = json!({ "server": server, "id": id.to_string(), "name": self.name, "cluster": cluster, "effective": effective });
                let verb = if *again { "rejoined" } else { "joined" };
                self.print("joined", fields, || {
                    format!("{verb} cluster {cluster} ({effective}) at {server} as {id}")
                });
            }
            Event::Classified(found) => self.classified(found),
            Event::Behavior(found) => {
                let fields = json!({
                    "mapping": found.mapping,
                    "mapping_assumed": found.is_mapping_assumed(),
                    "filtering": found.filtering,
                    "lifetime_s": found.lifetime_s,
                    "double_nat": found.double_nat,
                    "depth": found.depth,
                    "udp_blocked": found.udp_blocked,
                });
                self.print("behavior", fields, || {
                    let more = [
                        found.lifetime_s.map(|s| format!(", idle mapping lifetime {s} s")),
                        found
                            .double_nat
                            .map(|is| if is { ", double NAT" } else { ", no double NAT" }.to_owned()),
                        found.depth.map(|depth| format!(", {depth}")),
                        found.udp_blocked.then(|| ", UDP is blocked".to_owned()),
                    ];
                    let more: String = more.into_iter().flatten().collect();
                    format!("NAT behavior: {}{more}", mapping_and_filtering(*found))
                });
            }
            Event::ClusterChanged { effective } => {
                let fields = json!({ "effective": effective });
                self.print("cluster_changed", fields, || {
                    format!("effective cluster type changed to {effective}")
                });
            }
            other => tracing::debug!(target: target::NODE_PRINTER, event = ?other, "node event"),
        }
    }

    fn classified(&self, found: &Classification) {
        let reachability = found.reachability();
        let fields = json!({
            "class": found.class,
            "evidence": found.evidence,
            "observed": found.observed,
            "relayed": found.relayed,
            "reachability": reachability.as_str(),
            "public_address": reachability.public_address(),
        });
        self.print("classified", fields, || {
            let seen = found.observed.map(|addr| format!(", seen as {addr}")).unwrap_or_default();
            format!("classified {} ({}){seen}; reachability: {reachability}", found.class, found.evidence)
        });
    }

    pub(crate) fn path(&self, peer: &str, path: &PathInfo) {
        let fields = json!({
            "peer": peer,
            "kind": path.kind.as_str(),
            "remote": path.remote,
            "rtt_ms": millis(path.rtt),
            "elapsed_ms": millis(path.elapsed),
        });
        self.print("path", fields, || {
            let (rtt, elapsed) = (millis(path.rtt), millis(path.elapsed));
            format!(
                "{} path to {peer} via {} (RTT {rtt} ms, established after {elapsed} ms)",
                path.kind.as_str(),
                path.remote
            )
        });
    }

    pub(crate) fn echo(&self, peer: &str, bytes: usize, rtt: Duration) {
        let fields = json!({ "peer": peer, "bytes": bytes, "rtt_ms": millis(rtt) });
        self.print("echo", fields, || format!("{bytes} bytes echoed by {peer} in {} ms", millis(rtt)));
    }

    pub(crate) fn rejected(&self, refusal: &Refusal) {
        let fields = json!({ "code": refusal.code, "hint": refusal.hint, "detail": refusal.detail });
        self.print("rejected", fields, || format!("rejected: {} ({})", refusal.code, refusal.hint));
    }
}

/// Milliseconds, rounded to a microsecond.
fn millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e6).round() / 1e3
}
