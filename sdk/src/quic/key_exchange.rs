//! Selects the key exchange for connections between nodes.

use std::str::FromStr;

use meetpoint_io::post_quantum::X25519MLKEM768;
use rustls::crypto::SupportedKxGroup;
use rustls::crypto::ring::kx_group::X25519;

/// Whether connections to peers use the post-quantum key exchange X25519MLKEM768.
///
/// See [`Builder::post_quantum`](crate::Builder::post_quantum).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum PostQuantum {
    /// Use it if the peer supports it, and X25519 otherwise.
    #[default]
    Prefer,
    /// Reject peers that do not support it.
    Require,
    /// Always use X25519.
    Off,
}

impl PostQuantum {
    /// Returns the TLS groups in order of preference.
    pub(super) fn groups(self) -> Vec<&'static dyn SupportedKxGroup> {
        match self {
            Self::Prefer => vec![X25519MLKEM768, X25519],
            Self::Require => vec![X25519MLKEM768],
            Self::Off => vec![X25519],
        }
    }
}

impl FromStr for PostQuantum {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "prefer" => Ok(Self::Prefer),
            "require" => Ok(Self::Require),
            "off" => Ok(Self::Off),
            _ => Err("expected `prefer`, `require` or `off`".to_owned()),
        }
    }
}
