//! The queries of the routes about rules.

use serde::Deserialize;
use utoipa::IntoParams;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct PutQuery {
    /// Only checks the document, and runs its tests.
    pub(super) dry_run: Option<bool>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct PairQuery {
    /// The name or id of the node that connects.
    #[param(example = "alice")]
    pub(super) from: String,
    /// The name or id of its peer.
    #[param(example = "bob")]
    pub(super) to: String,
}
