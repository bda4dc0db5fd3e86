//! The result of one readiness check, which `/readyz` reports in its answer or in its problem details.

use serde::Serialize;
use utoipa::ToSchema;

/// A check and its result.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub(crate) struct Check {
    /// The part: `registry`, `broker`, `stun`, `disk`, and `relay` if the server relays.
    #[schema(example = "registry")]
    pub(crate) name: &'static str,
    /// Whether the check passed.
    pub(crate) ok: bool,
    /// The check's duration in milliseconds.
    #[schema(example = 3)]
    pub(crate) ms: u64,
    /// Advice, if the check failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hint: Option<&'static str>,
}
