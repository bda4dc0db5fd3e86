//! The metrics of logs and kept messages: sums over all clusters, because a label is never a name that a caller chose.

use meetpoint_logs::Metrics;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

pub(crate) fn register(registry: &mut Registry, metrics: &Metrics) {
    let Metrics { totals, quota, is_writable, appended, expired, refused_full } = *metrics;
    let gauges = [
        ("logs", "Logs of all clusters", totals.logs),
        ("logs_writable", "1 if logs take entries and messages are kept", is_writable.into()),
        ("logs_entries", "Entries in all logs", totals.entries),
        ("logs_bytes", "Size of all entries and kept messages", totals.bytes),
        (
            "logs_largest_cluster_bytes",
            "Size of the entries and kept messages of the largest cluster",
            totals.largest_cluster_bytes,
        ),
        ("logs_quota_bytes", "Limit for the entries and kept messages of one cluster", quota),
        ("logs_most_behind", "Entries that the slowest group is behind", totals.most_behind),
        ("logs_dead_letters", "Dead letters of all groups", totals.dead_letters),
        ("logs_aside", "Deprecated: the former name of logs_dead_letters", totals.dead_letters),
        ("kept_messages", "Messages that are kept for members", totals.kept),
    ];
    for (name, help, value) in gauges {
        registry.register(name, help, ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)));
    }
    let counters = [
        ("logs_appended", "Entries and kept messages that were stored", appended),
        ("logs_refused_full", "Changes that were refused because a limit was reached", refused_full),
        ("kept_messages_expired", "Kept messages that have expired", expired),
    ];
    for (name, help, value) in counters {
        registry.register(name, help, ConstCounter::new(value));
    }
}
