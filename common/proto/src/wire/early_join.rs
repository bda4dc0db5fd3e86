//! The *early join*: a `hello`, and optionally a `proof`, in the WebSocket upgrade request.
//!
//! Each of the two messages saves one round trip. The node repeats the `hello` as its first frame,
//! so the handshake proceeds as usual if a server or a proxy ignores the header.

use data_encoding::BASE64URL_NOPAD;

use super::{ClientMessage, Hello, Proof, decode_client, encode};

/// The request header that contains an [`EarlyJoin`].
pub const EARLY_JOIN_HEADER: &str = "meetpoint-join";
/// The maximum length of the header's value. Common proxies accept at least twice as much.
const MAX_HEADER_LEN: usize = 2048;

/// The handshake messages that a node sends with its upgrade request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlyJoin {
    /// The node's `hello`.
    pub hello: Box<Hello>,
    /// The node's signatures over the [channel transcript](crate::join::Transcript::for_channel).
    pub proof: Option<Proof>,
}

impl EarlyJoin {
    /// Encodes the messages as a header value. Returns `None` if the value would be too long.
    #[must_use]
    pub fn into_header(self) -> Option<String> {
        let messages = [Some(ClientMessage::Hello(self.hello)), self.proof.map(ClientMessage::Proof)];
        let parts: Vec<String> = messages
            .iter()
            .flatten()
            .map(|message| BASE64URL_NOPAD.encode(encode(message).as_bytes()))
            .collect();

        let value = parts.join(".");
        (value.len() <= MAX_HEADER_LEN).then_some(value)
    }

    /// Decodes a header value, and also returns the text of its `hello` frame. Returns `None` if
    /// the value is invalid.
    #[must_use]
    pub fn from_header(value: &str) -> Option<(Self, String)> {
        if value.len() > MAX_HEADER_LEN {
            return None;
        }
        let mut frames = value
            .split('.')
            .map(|part| String::from_utf8(BASE64URL_NOPAD.decode(part.as_bytes()).ok()?).ok());

        let frame = frames.next()??;
        let Ok(ClientMessage::Hello(hello)) = decode_client(&frame) else { return None };

        let proof = match frames.next().flatten().map(|frame| decode_client(&frame)) {
            Some(Ok(ClientMessage::Proof(proof))) => Some(proof),
            _ => None,
        };
        Some((Self { hello, proof }, frame))
    }
}
