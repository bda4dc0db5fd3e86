//! Query parameters of a seed proof.

use serde::Deserialize;
use utoipa::IntoParams;

/// The address to prove, and the nonce to sign.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProofQuery {
    /// 32 random bytes in lower-case base32.
    #[param(min_length = 52, max_length = 52)]
    pub(super) nonce: String,
    /// The address asked, as `IP:PORT`.
    #[param(example = "20.0.0.1:8080")]
    pub(super) at: String,
}
