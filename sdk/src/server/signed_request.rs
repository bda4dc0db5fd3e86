//! REST API requests signed with the node's key.

use data_encoding::BASE64URL_NOPAD;
use meetpoint_proto::directory::Signed;

use super::stream::{self, OpenError, OpenOptions, ServerStream};
use crate::clock::unix_ms;
use crate::key::NodeKey;

/// An open connection to a server, together with the headers for one signed HTTP request.
///
/// The caller writes the request to `stream`, including both headers.
pub struct SignedRequest {
    /// The connection to the server. No request has been sent on it yet.
    pub stream: ServerStream,
    /// The value for the `Host` header.
    pub host: String,
    /// The value for the `Authorization` header, which contains the node's signature.
    pub authorization: String,
}

impl SignedRequest {
    /// Connects, and signs with the server's time, so that a machine with a wrong clock is not refused.
    pub(crate) async fn open(
        server: &OpenOptions,
        key: &NodeKey,
        clock_ahead_ms: i64,
        request: String,
    ) -> Result<Self, OpenError> {
        let (stream, _) = stream::stream(server).await?;
        let signed = Signed::new(key.signing_key(), unix_ms().saturating_sub_signed(clock_ahead_ms), request);
        Ok(Self { stream, host: server.server.authority(), authorization: authorization(&signed) })
    }
}

/// The value of the `Authorization` header, which identifies the node.
pub(crate) fn authorization(signed: &Signed) -> String {
    // Texts and numbers always have a JSON form.
    format!("Node {}", BASE64URL_NOPAD.encode(&serde_json::to_vec(signed).unwrap_or_default()))
}
