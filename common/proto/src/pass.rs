//! Parses and verifies passes, the JWTs that bind a node's key to its owner, name, tags and rooms.
//!
//! The server and the SDK share this code, so that they read a pass in the same way. Error messages
//! never include claim values, because they are written to logs.

mod jwt;
mod mapping;
mod peer;

use data_encoding::BASE64;
use serde_json::Value;
use thiserror::Error;

use crate::{ClusterName, NodeId, NodeName};
pub use jwt::{Claims, Jwt, check_expiry, decode};
pub use mapping::{ClaimNames, ClaimReader, Grant};
pub use peer::{MAX_PEER_PASS_BYTES, PeerClaims};

/// The reason why a pass is rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PassError {
    /// The pass is malformed, or is not valid for this purpose.
    #[error("{0}")]
    Invalid(String),
    /// The pass has expired.
    #[error("it expired {ago_s} s ago according to this machine's clock")]
    Expired {
        /// The number of seconds since the expiry.
        ago_s: u64,
    },
}

/// Returns the audience of an issuer for which none was specified.
#[must_use]
pub fn default_audience(cluster: &ClusterName) -> String {
    format!("meetpoint:{cluster}")
}

/// Returns the name of a node with a pass that has no name. It contains 100 bits of the key.
///
/// # Errors
///
/// Fails only if the syntax of names no longer allows the text form of an ID.
pub fn derived_name(node: NodeId) -> Result<NodeName, PassError> {
    format!("node-{:.20}", node.to_string()).parse::<NodeName>().map_err(|error| invalid(error.to_string()))
}

/// Reads a string, or an integer as a string. Key IDs and user IDs occur in both forms.
#[must_use]
pub fn identifier(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        // Large integers are parsed as floats, and rounding them could merge two users.
        Value::Number(number) if !number.is_f64() => Some(number.to_string()),
        _ => None,
    }
}

/// Decodes the PEM sections with this label, yielding `None` for a malformed one. The parser in
/// rustls is not used because it skips `RSA PUBLIC KEY`.
pub fn pem_sections(text: &str, label: &str) -> impl Iterator<Item = Option<Vec<u8>>> {
    let bodies = text
        .split("-----BEGIN ")
        .skip(1)
        .filter_map(move |rest| rest.strip_prefix(label)?.strip_prefix("-----"));

    bodies.map(|rest| {
        let (body, _) = rest.split_once("-----END ")?;
        BASE64.decode(body.split_whitespace().collect::<String>().as_bytes()).ok()
    })
}

fn invalid(reason: impl Into<String>) -> PassError {
    PassError::Invalid(reason.into())
}
