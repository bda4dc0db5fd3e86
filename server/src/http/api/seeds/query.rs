//! Query parameters of requests that change a seed.

use serde::Deserialize;
use utoipa::IntoParams;

/// Selects a dry run.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct DryRunQuery {
    /// Only answer what would happen, and change nothing.
    #[serde(default)]
    #[param(example = false)]
    pub(crate) dry_run: bool,
}
