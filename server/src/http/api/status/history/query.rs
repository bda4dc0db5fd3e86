//! Query parameters of the history.

use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

/// The time that a history covers.
#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HistoryRange {
    #[default]
    Hour,
    Day,
}

/// Selects the history.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct HistoryQuery {
    /// The last `hour` in steps of a minute, which is the default, or the last `day` in steps of ten minutes.
    #[serde(default)]
    #[param(inline, example = "hour")]
    pub(crate) range: HistoryRange,
}
