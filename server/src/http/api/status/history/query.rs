//! Query parameters for the metrics history endpoint.

use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

/// The time range of the metrics history.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HistoryRange {
    #[default]
    Hour,
    Day,
}

/// Selects the time range of the metrics history.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct HistoryQuery {
    /// The time range: `hour` (the default) for the last hour in one-minute intervals, or `day` for
    /// the last day in ten-minute intervals.
    #[serde(default)]
    #[param(inline, example = "hour")]
    pub(crate) range: HistoryRange,
}
