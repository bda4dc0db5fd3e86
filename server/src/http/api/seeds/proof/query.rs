//! Query parameters for the seed proof endpoint.

use serde::Deserialize;
use utoipa::IntoParams;

/// The address to verify and the nonce to sign.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProofQuery {
    /// A nonce of 32 random bytes, encoded as lowercase base32.
    #[param(min_length = 52, max_length = 52)]
    pub(super) nonce: String,
    /// The address that this request was sent to, as `IP:PORT`.
    #[param(example = "20.0.0.1:8080")]
    pub(super) at: String,
}
