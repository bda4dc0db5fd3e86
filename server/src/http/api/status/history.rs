//! Endpoint that returns key metrics for the last hour or day.

mod query;
pub(crate) mod sampler;

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::App;
use crate::http::middleware::extract::{Query, Reader};
use crate::telemetry::history::{INTERVAL, Sample};
use crate::util::clock::UnixMs;

use query::{HistoryQuery, HistoryRange};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// A time series of key metrics.
#[derive(Serialize, ToSchema)]
pub(crate) struct HistoryView {
    /// One data point per interval, oldest first.
    items: Vec<HistoryPoint>,
}

/// The average values for one interval, across all clusters.
#[derive(Serialize, ToSchema)]
struct HistoryPoint {
    /// The time of the last sample in the interval, in milliseconds since the Unix epoch.
    unix_ms: i64,
    /// The number of online nodes.
    nodes: f64,
    /// The number of successful joins per minute.
    joins_per_minute: f64,
    /// The fraction of connected node pairs that use a direct path, from 0 to 1. `null` if no pairs
    /// are connected. At most 5,000 pairs per cluster are sampled.
    direct_share: Option<f64>,
    /// The combined relay throughput of all servers and seeds, in bytes per second.
    relayed_bytes_per_second: f64,
}

impl HistoryView {
    fn new(samples: &[Sample], step_ms: i64) -> Self {
        let steps = samples.chunk_by(|a, b| a.unix_ms / step_ms == b.unix_ms / step_ms);
        Self { items: steps.filter_map(HistoryPoint::mean_of).collect() }
    }
}

impl HistoryPoint {
    fn mean_of(samples: &[Sample]) -> Option<Self> {
        let mean = |value: fn(&Sample) -> u64| {
            samples.iter().map(|sample| value(sample) as f64).sum::<f64>() / samples.len() as f64
        };
        let direct = mean(|sample| sample.direct_pairs);
        let pairs = direct + mean(|sample| sample.relayed_pairs);
        Some(Self {
            unix_ms: samples.last()?.unix_ms,
            nodes: mean(|sample| sample.nodes),
            joins_per_minute: mean(|sample| sample.joins) * 60.0 / INTERVAL.as_secs_f64(),
            direct_share: (pairs > 0.0).then_some(direct / pairs),
            relayed_bytes_per_second: mean(|sample| sample.relayed_bytes) / INTERVAL.as_secs_f64(),
        })
    }
}

/// Get key metrics for the last hour or day
///
/// The leader keeps the history in memory, so it is reset after a restart or a failover.
#[utoipa::path(
    get, path = "/v1/history", tag = "status", operation_id = "get_history", security(("viewer" = []), ("admin" = [])),
    params(HistoryQuery),
    responses(
        (status = OK, body = HistoryView, description = "A time series of key metrics")
    )
)]
pub(crate) async fn get(
    _: Reader,
    State(app): State<App>,
    Query(HistoryQuery { range }): Query<HistoryQuery>,
) -> Json<HistoryView> {
    let (range_ms, step_ms) = match range {
        HistoryRange::Hour => (HOUR_MS, MINUTE_MS),
        HistoryRange::Day => (24 * HOUR_MS, 10 * MINUTE_MS),
    };
    Json(HistoryView::new(&app.diagnostics.history.after(UnixMs::now().0 - range_ms), step_ms))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_point_has_the_means_of_its_step() {
        let samples = [
            Sample { unix_ms: 1, nodes: 10, direct_pairs: 3, relayed_pairs: 1, joins: 4, relayed_bytes: 600 },
            Sample { unix_ms: 9, nodes: 20, ..Sample::default() },
            Sample { unix_ms: 10, joins: 7, ..Sample::default() },
        ];
        let expected = json!([
            { "unix_ms": 9, "nodes": 15.0, "joins_per_minute": 2.0, "direct_share": 0.75, "relayed_bytes_per_second": 5.0 },
            { "unix_ms": 10, "nodes": 0.0, "joins_per_minute": 7.0, "direct_share": null, "relayed_bytes_per_second": 0.0 },
        ]);
        assert_eq!(json!(HistoryView::new(&samples, 10).items), expected);
    }
}
