//! A member's metrics, as text for Prometheus.

use std::fmt::{Display, Write as _};
use std::ops::Add as _;
use std::sync::atomic::Ordering::Relaxed;

use super::{Cluster, Inner};
use crate::messages::MessageCounters;
use crate::services::ServiceCounters;

impl Cluster {
    /// The metrics in Prometheus' text format, as `/metrics` gives them, for programs that have a page of their own.
    #[must_use]
    pub fn metrics(&self) -> String {
        let mut text = String::new();
        members(&mut text, self);
        messages(&mut text, &self.message_counters());
        calls(&mut text, &self.service_counters());
        recoveries(&mut text, self);
        links(&mut text, self);
        text
    }
}

fn members(text: &mut String, cluster: &Cluster) {
    let (counters, status) = (cluster.counters(), cluster.status());
    for (name, help, value) in [
        ("ping_count", "Pings sent", counters.pings),
        ("ack_count", "Pings that were acknowledged", counters.acks),
        ("failed_ping_count", "Probes that received no response", counters.failed_probes),
        ("suspect_count", "Number of times a member was marked as suspect", counters.suspicions),
        ("gossip_sent", "Frames sent to members", counters.frames_sent),
        ("gossip_sent_bytes", "Total size of the frames sent to members, in bytes", counters.bytes_sent),
        ("gossip_received", "Frames received from members", counters.frames_received),
        ("malformed_frames", "Frames that could not be decoded", counters.malformed),
        ("topology_changes", "Number of times a member joined or left", counters.topology_changes),
        ("partition_detections", "Network partitions detected", counters.partitions),
    ] {
        metric(text, &format!("{name}_total"), "counter", help, &[("", value)]);
    }
    let [alive, suspect, dead] = [status.alive, status.suspect, status.dead].map(|count| count as u64);
    let members =
        [("{state=\"alive\"}", alive), ("{state=\"suspect\"}", suspect), ("{state=\"dead\"}", dead)];
    metric(text, "members", "gauge", "Known members, by state", &members);
    let parted = [("", status.parted as u64)];
    metric(text, "parted_members", "gauge", "Members on the other side of a partition", &parted);
    let quorum = [("", u64::from(status.has_quorum))];
    metric(
        text,
        "has_quorum",
        "gauge",
        "Whether this side of the cluster has quorum (1) or not (0)",
        &quorum,
    );
}

fn messages(text: &mut String, counters: &MessageCounters) {
    for (name, kind, help, values) in [
        ("messages_sent_total", "counter", "Messages sent", counters.sent),
        ("messages_sent_bytes_total", "counter", "Payload bytes sent in messages", counters.sent_bytes),
        ("messages_received_total", "counter", "Messages received", counters.received),
        (
            "messages_received_bytes_total",
            "counter",
            "Payload bytes received in messages",
            counters.received_bytes,
        ),
        (
            "messages_waiting",
            "gauge",
            "Sent messages that the receiving application has not yet accepted",
            counters.waiting.map(|count| count as u64),
        ),
    ] {
        let [low, normal, high, critical] = values;
        let values = [
            ("{priority=\"low\"}", low),
            ("{priority=\"normal\"}", normal),
            ("{priority=\"high\"}", high),
            ("{priority=\"critical\"}", critical),
        ];
        metric(text, name, kind, help, &values);
    }
    for (name, kind, help, value) in [
        ("active_connections", "gauge", "Open messaging connections", counters.active_connections as u64),
        (
            "connection_errors_total",
            "counter",
            "Failed attempts to open a connection",
            counters.connection_errors,
        ),
        ("retries_total", "counter", "Message streams that had to be reopened", counters.retries),
        ("failed_sends_total", "counter", "Messages that could not be delivered", counters.failed),
    ] {
        metric(text, name, kind, help, &[("", value)]);
    }
}

fn calls(text: &mut String, counters: &ServiceCounters) {
    for (name, help, value) in [
        ("queries_routed", "Service calls routed to a member", counters.queries_routed),
        ("routing_failures", "Service calls that received no response", counters.routing_failures),
        (
            "locality_hits",
            "Service calls routed to a member in the same rack or data center",
            counters.locality_hits,
        ),
        (
            "cross_dc_queries",
            "Service calls routed to a member outside the local rack and data center",
            counters.cross_dc_queries,
        ),
        (
            "hotspots_detected",
            "Hot keys detected (keys that receive too many calls for a single member)",
            counters.hotspots_detected,
        ),
        (
            "rebalance_operations",
            "Number of times a hot key was spread over more members",
            counters.rebalance_operations,
        ),
    ] {
        metric(text, &format!("{name}_total"), "counter", help, &[("", value)]);
    }
}

fn recoveries(text: &mut String, cluster: &Cluster) {
    let Inner { recoveries, transactions, health, .. } = &*cluster.0;
    let (checks, failed) = health.checks();
    for (name, help, value) in [
        (
            "failover_events",
            "Failed members whose work was taken over by other members",
            recoveries.failovers.load(Relaxed),
        ),
        ("leader_elections", "Leader elections won by this member", recoveries.elections.load(Relaxed)),
        ("session_migrations", "Sessions migrated to this member", cluster.sessions().counters().migrations),
        (
            "transaction_recoveries",
            "Transactions resolved by looking up their outcome in the registry",
            transactions.recoveries.load(Relaxed),
        ),
        (
            "rolling_restarts",
            "Rolling restarts started by this member",
            recoveries.rolling_restarts.load(Relaxed),
        ),
        ("health_checks", "Health checks performed", checks),
        ("failed_health_checks", "Health checks that found a problem", failed),
        (
            "route_optimizations",
            "Number of times a path was rerouted through a third member for lower latency",
            health.detours_taken(),
        ),
    ] {
        metric(text, &format!("{name}_total"), "counter", help, &[("", value)]);
    }
}

/// Averages of all connections to other members.
fn links(text: &mut String, cluster: &Cluster) {
    let links = cluster.0.health.all();
    let count = links.len().max(1) as f64;
    // Folded from 0.0, because the sum of no floating-point numbers is -0.0, which would be shown so.
    let latency = links.iter().map(|link| link.average.as_secs_f64() * 1e3).fold(0.0, f64::add);
    let loss = links.iter().map(|link| f64::from(link.lost_per_mille) / 1e3).fold(0.0, f64::add);
    let bytes: u64 = links.iter().map(|link| link.bytes_per_second).sum();
    for (name, help, value) in [
        ("average_latency_ms", "Average round-trip time to other members, in milliseconds", latency / count),
        ("packet_loss_rate", "Fraction of packets to other members that are lost", loss / count),
        (
            "bandwidth_mbps",
            "Combined traffic to and from all other members, in megabits per second",
            bytes as f64 * 8.0 / 1e6,
        ),
    ] {
        metric(text, name, "gauge", help, &[("", value)]);
    }
}

fn metric<V: Display>(text: &mut String, name: &str, kind: &str, help: &str, values: &[(&str, V)]) {
    // Writing to a string does not fail.
    let _ = writeln!(text, "# HELP meetpoint_cluster_{name} {help}.\n# TYPE meetpoint_cluster_{name} {kind}");
    for (labels, value) in values {
        let _ = writeln!(text, "meetpoint_cluster_{name}{labels} {value}");
    }
}
