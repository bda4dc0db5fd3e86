//! The result of one readiness check, which `/readyz` reports in its answer or in its problem details.

use serde::Serialize;
use utoipa::ToSchema;

/// A check and its result.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub(super) struct Check {
    /// The part: `registry`, `broker`, `stun`, `disk`, and `relay` if the server relays.
    #[schema(example = "registry")]
    pub(super) name: &'static str,
    /// Whether the check passed.
    pub(super) ok: bool,
    /// The check's duration in milliseconds.
    #[schema(example = 3)]
    pub(super) ms: u64,
    /// Advice, if the check failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hint: Option<&'static str>,
}
