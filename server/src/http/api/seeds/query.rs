//! Query parameters for the endpoints that modify a seed.

use serde::Deserialize;
use utoipa::IntoParams;

/// Selects a dry run.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct DryRunQuery {
    /// Report what would happen without changing anything.
    #[serde(default)]
    #[param(example = false)]
    pub(crate) dry_run: bool,
}
