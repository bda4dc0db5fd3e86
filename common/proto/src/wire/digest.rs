//! Digests of the handshake frames, which are signed as part of the join transcript.

use sha2::{Digest, Sha256};

use super::{Challenge, ClientMessage, Hello, ServerMessage, encode};

/// SHA-256 of the frame in which a hello or a challenge came. Only its receiver has it; the sender knows the frame, which
/// is the message as [`encode`] writes it.
///
/// The digest is no part of a message's content, so all digests compare as equal.
#[derive(Debug, Clone, Copy, Default)]
pub struct FrameDigest(Option<[u8; 32]>);

impl PartialEq for FrameDigest {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for FrameDigest {}

impl FrameDigest {
    pub(super) fn of(frame: &str) -> Self {
        Self(Some(Sha256::digest(frame).into()))
    }

    fn or_of(self, frame: impl FnOnce() -> String) -> [u8; 32] {
        self.0.unwrap_or_else(|| Sha256::digest(frame()).into())
    }
}

impl Hello {
    pub(crate) fn frame_digest(&self) -> [u8; 32] {
        self.digest.or_of(|| encode(&ClientMessage::Hello(Box::new(self.clone()))))
    }
}

impl Challenge {
    pub(crate) fn frame_digest(&self) -> [u8; 32] {
        self.digest.or_of(|| encode(&ServerMessage::Challenge(self.clone())))
    }
}
