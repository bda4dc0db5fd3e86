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
    /// Return only this year, month or day (UTC), such as `2027`, `2027-01` or `2027-01-05`.
    #[param(
        pattern = "^([0-9]{4}(-(0[1-9]|1[0-2])(-(0[1-9]|[12][0-9]))?|-(0[13-9]|1[0-2])-30|-(0[13578]|1[02])-31)?)?$"
    )]
    pub(super) period: Option<String>,
    /// Return only records for this user.
    pub(super) user: Option<String>,
}
