//! Watches the messages to a joining node, and reports the outcome to the limits on joins.

use std::time::Duration;

use super::join_limiter::JoinPermit;
use crate::net::join_queue::JoinSlot;

/// How the messages that conclude a join begin. A follower only sees them in encoded form.
const WELCOME: &str = r#"{"type":"welcome""#;
const REJECTED: &str = r#"{"type":"rejected""#;

/// A join in progress on a WebSocket.
pub(super) struct JoinProgress {
    slot: JoinSlot,
    /// `None` if the leader's end of a control link holds the permit.
    permit: Option<JoinPermit>,
}

impl JoinProgress {
    /// The value is boxed because the task of a connection outlives it.
    pub(super) fn new(slot: JoinSlot, permit: Option<JoinPermit>) -> Box<Self> {
        Box::new(Self { slot, permit })
    }

    /// Handles a message that is sent `service_time` after the node's last one. Returns `None` if
    /// the node has joined.
    pub(super) fn observe(self: Box<Self>, text: &str, service_time: Duration) -> Option<Box<Self>> {
        if text.starts_with(WELCOME) {
            let Self { slot, permit } = *self;
            slot.complete(service_time);
            if let Some(permit) = permit {
                permit.complete();
            }
            return None;
        }

        if text.starts_with(REJECTED) {
            self.slot.reject();
        }
        Some(self)
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::Code;
    use meetpoint_proto::wire::{Refusal, ServerMessage, encode};

    use super::*;

    #[test]
    fn encoded_messages_begin_with_their_type() {
        assert!(encode(&ServerMessage::Rejected(Refusal::new(Code::ServerFull))).starts_with(REJECTED));
    }
}
