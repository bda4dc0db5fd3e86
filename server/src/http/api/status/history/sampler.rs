//! Background task that periodically records samples for the metrics history.

use std::collections::BTreeSet;
use std::time::Instant;

use meetpoint_broker::Broker;
use meetpoint_proto::ClusterName;
use meetpoint_proto::wire::TicketOutcome;
use tokio::time::{MissedTickBehavior, interval};

use crate::http::App;
use crate::telemetry::history::{INTERVAL, Sample};
use crate::util::clock::UnixMs;

/// The pairs of a cluster that are counted. They are ordered by public keys, so the first ones are a random choice.
const MAX_PAIRS: usize = 5000;

/// Takes a sample at once and after each interval. Never returns.
pub(crate) async fn run(app: App) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut joins_before = 0;
    let mut bytes_before = app.service.fleet().relayed_bytes();
    loop {
        ticks.tick().await;
        let Some(mut sample) = count_clusters(&app).await else { continue };
        let joins = app.diagnostics.metrics.meetings.joins();
        let bytes = app.service.fleet().relayed_bytes();
        sample.joins = joins.saturating_sub(joins_before);
        sample.relayed_bytes = bytes.saturating_sub(bytes_before);
        joins_before = joins;
        bytes_before = bytes;
        app.diagnostics.history.record(sample);
    }
}

/// Counts nodes and pairs, by one query for each cluster so that the broker serves nodes in between. `None` if the broker has ended.
async fn count_clusters(app: &App) -> Option<Sample> {
    let mut sample = Sample { unix_ms: UnixMs::now().0, ..Sample::default() };
    for cluster in cluster_names(app) {
        sample = app.broker.query(move |broker| add_cluster(sample, broker, &cluster)).await.ok()?;
    }
    Some(sample)
}

fn cluster_names(app: &App) -> BTreeSet<ClusterName> {
    let own = app.service.cache().clusters();
    let foreign = app.service.cache().foreign();
    own.values().map(|cluster| &cluster.name).chain(foreign.keys()).cloned().collect()
}

fn add_cluster(mut sample: Sample, broker: &Broker, cluster: &ClusterName) -> Sample {
    sample.nodes += broker.present(cluster) as u64;
    for path in broker.paths(Instant::now(), cluster, None, MAX_PAIRS) {
        sample.direct_pairs += u64::from(matches!(path.outcome, TicketOutcome::Direct { .. }));
        sample.relayed_pairs += u64::from(matches!(path.outcome, TicketOutcome::Relayed));
    }
    sample
}
