//! The result of a single readiness check, which `/readyz` includes in both success and error
//! responses.

use serde::Serialize;
use utoipa::ToSchema;

/// The result of a single readiness check.
#[derive(Debug, Clone, Serialize, ToSchema)]
pub(crate) struct Check {
    /// The component that was checked: `registry`, `broker`, `stun`, `disk` or `relay`. The relay
    /// is checked only if it is enabled.
    #[schema(example = "registry")]
    pub(crate) name: &'static str,
    /// Whether the check passed.
    pub(crate) ok: bool,
    /// How long the check took, in milliseconds.
    #[schema(example = 3)]
    pub(crate) ms: u64,
    /// A suggested fix. Included only if the check failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hint: Option<&'static str>,
}
