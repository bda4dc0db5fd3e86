//! The metrics of logs and kept messages: sums over all clusters, because a label is never a name that a caller chose.

use meetpoint_logs::Metrics;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

pub(crate) fn register(registry: &mut Registry, metrics: &Metrics) {
    let Metrics { totals, quota, is_writable, appended, expired, refused_full } = *metrics;
    let gauges = [
        ("logs", "Number of logs across all clusters", totals.logs),
        (
            "logs_writable",
            "1 if new log entries and stored messages are being accepted, otherwise 0",
            is_writable.into(),
        ),
        ("logs_entries", "Number of entries across all logs", totals.entries),
        ("logs_bytes", "Total size of all log entries and stored messages", totals.bytes),
        (
            "logs_largest_cluster_bytes",
            "Total size of the largest cluster's log entries and stored messages",
            totals.largest_cluster_bytes,
        ),
        ("logs_quota_bytes", "Per-cluster storage quota for log entries and stored messages", quota),
        ("logs_most_behind", "Lag of the slowest consumer group, in entries", totals.most_behind),
        ("logs_dead_letters", "Number of dead letters across all consumer groups", totals.dead_letters),
        ("logs_aside", "Deprecated alias of logs_dead_letters", totals.dead_letters),
        ("kept_messages", "Number of stored messages waiting for delivery", totals.kept),
    ];
    for (name, help, value) in gauges {
        registry.register(name, help, ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)));
    }
    let counters = [
        ("logs_appended", "Number of log entries and stored messages written", appended),
        ("logs_refused_full", "Number of writes rejected because a limit was reached", refused_full),
        ("kept_messages_expired", "Number of stored messages that expired undelivered", expired),
    ];
    for (name, help, value) in counters {
        registry.register(name, help, ConstCounter::new(value));
    }
}
