//! Query parameters for the access rule endpoints.

use serde::Deserialize;
use utoipa::IntoParams;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct PutQuery {
    /// Validate the document and run its tests without saving it.
    pub(super) dry_run: Option<bool>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct PairQuery {
    /// The name or ID of the node that initiates the connection.
    #[param(example = "alice")]
    pub(super) from: String,
    /// The name or ID of the node that it connects to.
    #[param(example = "bob")]
    pub(super) to: String,
}
