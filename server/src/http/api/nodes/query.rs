//! Query parameters for the node endpoints.

use std::num::NonZeroU16;

use serde::Deserialize;
use utoipa::IntoParams;

/// Selects the offline nodes to delete.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct AwayQuery {
    /// Delete nodes that have been offline for at least this many days.
    #[param(value_type = u16, minimum = 1, maximum = 65535, example = "90")]
    pub(crate) away_days: NonZeroU16,
}

/// Selects the nodes to list.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SearchQuery {
    /// Return only nodes that match this text. A node matches if its name, operating system,
    /// version or observed address contains the text (case-insensitive), or if its ID or join token
    /// ID equals the text.
    pub(crate) search: Option<String>,
    /// Return only the nodes of this owner. The comparison is exact and case-sensitive.
    pub(crate) owner: Option<String>,
}

/// A [`SearchQuery`] and the page asked for.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ListQuery {
    pub(crate) search: Option<String>,
    pub(crate) owner: Option<String>,
    pub(crate) limit: Option<u32>,
    pub(crate) after: Option<String>,
}
