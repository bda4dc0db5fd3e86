//! A message and its content.

use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;

use crate::api::room::RoomMember;

/// The memory that a queued message uses in addition to its content.
const OVERHEAD_BYTES: usize = 128;

/// A message that was received on a [`Channel`](super::Channel).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The sender, which has proved that it holds the key of this member.
    pub from: Arc<RoomMember>,
    /// The content.
    pub data: Payload,
}

/// The content of a message, which is either text or bytes. Clones share the same memory.
///
/// # Examples
///
/// ```
/// use meetpoint::messages::Payload;
///
/// assert_eq!(Payload::from("hi").as_text(), Some("hi"));
/// assert_eq!(Payload::from(b"hi").as_text(), None);
/// assert_eq!(&Payload::from("hi")[..], b"hi");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload {
    pub(super) bytes: Bytes,
    pub(super) is_text: bool,
}

impl Payload {
    /// Returns the content if it was sent as text.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        if self.is_text { str::from_utf8(&self.bytes).ok() } else { None }
    }

    /// Returns the content without copying it. Text is encoded as UTF-8.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// Returns how much this message counts toward the limit of a queue.
    pub(super) fn queued_bytes(&self) -> usize {
        self.len() + OVERHEAD_BYTES
    }
}

impl Deref for Payload {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

impl From<String> for Payload {
    fn from(text: String) -> Self {
        Self { bytes: text.into(), is_text: true }
    }
}

impl From<&str> for Payload {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Self {
        Self { bytes, is_text: false }
    }
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Self {
        Bytes::from(bytes).into()
    }
}

impl From<&[u8]> for Payload {
    fn from(bytes: &[u8]) -> Self {
        bytes.to_vec().into()
    }
}

impl<const N: usize> From<&[u8; N]> for Payload {
    fn from(bytes: &[u8; N]) -> Self {
        bytes.to_vec().into()
    }
}
