//! Path and query parameters for the relay quota, revocation and usage endpoints.

use serde::Deserialize;
use utoipa::IntoParams;

/// Identifies a relay user.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct UserPath {
    /// The user's name, percent-encoded. For credentials obtained with a pass (JWT), the user is
    /// `CLUSTER/OWNER`.
    #[param(min_length = 1, max_length = 508, example = "alice")]
    pub(super) user: String,
}

/// Filters for relay usage records.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct UsageQuery {
    /// Return only days that start with this date prefix, such as `2026-11` or `2026-11-22`.
    pub(super) period: Option<String>,
    /// Return only records for this user.
    pub(super) user: Option<String>,
}
