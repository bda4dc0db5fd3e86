//! The parameters of the routes about the relay's users.

use serde::Deserialize;
use utoipa::IntoParams;

/// A user of the relay.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct UserPath {
    /// The user, percent-encoded. That of a pass is `CLUSTER/OWNER`.
    #[param(min_length = 1, max_length = 508, example = "alice")]
    pub(super) user: String,
}

/// Selects days and users.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct UsageQuery {
    /// Only the days that begin with this: `2026-11` or `2026-11-22`.
    pub(super) period: Option<String>,
    /// Only this user.
    pub(super) user: Option<String>,
}
