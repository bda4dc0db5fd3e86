//! Query parameters of requests about nodes.

use std::num::NonZeroU16;

use serde::Deserialize;
use utoipa::IntoParams;

/// Selects the nodes to forget.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct AwayQuery {
    /// Forget the nodes that have been absent for at least this many days.
    #[param(value_type = u16, minimum = 1, maximum = 65535, example = "90")]
    pub(in crate::http) away_days: NonZeroU16,
}
