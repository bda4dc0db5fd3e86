//! Query parameters for the join token endpoints.

use serde::Deserialize;
use utoipa::IntoParams;

/// Links a new token to an invitation. This is a query parameter because older servers reject
/// unknown fields in the request body.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OriginQuery {
    /// The ID of the join token that was used to invite a machine. If set, the new token belongs to
    /// that machine, and `label` is the machine's name.
    #[param(pattern = "^[a-z2-7]{16}$")]
    pub(crate) invitation: Option<String>,
}
