//! The setting that determines whether an issuer's rooms can contain wildcards.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How the entries of an issuer's rooms claim are interpreted.
///
/// With `patterns`, a trailing `*` is a wildcard. With `plain`, each entry is the exact name of a
/// room. `auto` means `plain` if `oidc_url` is set or `node_claim` is `nonce`, and `patterns`
/// otherwise.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RoomSyntax {
    #[default]
    Auto,
    Plain,
    Patterns,
}

impl RoomSyntax {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Plain => "plain",
            Self::Patterns => "patterns",
        }
    }
}
