//! Query parameters of requests about nodes.

use std::num::NonZeroU16;

use serde::Deserialize;
use utoipa::IntoParams;

/// Selects the nodes to forget.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct AwayQuery {
    /// Forget the nodes that have been absent for at least this many days.
    #[param(value_type = u16, minimum = 1, maximum = 65535, example = "90")]
    pub(crate) away_days: NonZeroU16,
}

/// Selects the nodes to list.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SearchQuery {
    /// Only nodes that have this text in their name, system, version or observed address, in upper or lower case, or as their id or that
    /// of their join token.
    pub(crate) search: Option<String>,
}

/// A [`SearchQuery`] and the page asked for.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ListQuery {
    pub(crate) search: Option<String>,
    pub(crate) limit: Option<u32>,
    pub(crate) after: Option<String>,
}
