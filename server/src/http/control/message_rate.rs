//! Limits the rate at which a node's control messages are read.
//!
//! A hub sends a few messages for each of its peers, often for all of them at once. These messages
//! have their own, much larger allowance. Otherwise, the hub's keepalives would wait behind them.

use std::time::{Duration, Instant};

use meetpoint_proto::rate::TokenBucket;

/// The number of general messages that a node may send in a burst, for example when it rejoins.
const MESSAGE_BURST: u32 = 256;
/// The minimum interval between general messages once the burst is used up.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(10);
/// The burst of messages about single peers. It covers a request and a report for 16,384 peers.
const PEER_MESSAGE_BURST: u32 = 32_768;
const PEER_MESSAGE_INTERVAL: Duration = Duration::from_micros(500);
/// Longer messages count as general ones, because they take longer to decode.
const MAX_PEER_MESSAGE_BYTES: usize = 512;

const PEER_MESSAGE_TYPES: [&str; 9] = [
    "black_hole",
    "cancel_connect",
    "connect",
    "decline",
    "path_ended",
    "rate_limited",
    "relayed",
    "ticket_result",
    "unsolicited",
];

/// The allowances of one connection.
pub(super) struct MessageRate {
    general: TokenBucket,
    per_peer: TokenBucket,
    is_reported: bool,
}

impl MessageRate {
    pub(super) const fn new() -> Self {
        Self {
            general: TokenBucket::new(MESSAGE_BURST, MESSAGE_INTERVAL),
            per_peer: TokenBucket::new(PEER_MESSAGE_BURST, PEER_MESSAGE_INTERVAL),
            is_reported: false,
        }
    }

    /// Counts a message, and returns how long reading must pause.
    pub(super) fn delay(&mut self, now: Instant, text: &str) -> Duration {
        if is_about_one_peer(text) { self.per_peer.delay(now) } else { self.general.delay(now) }
    }

    /// Returns `true` on the first call, so that each connection is only reported once.
    pub(super) fn should_report(&mut self) -> bool {
        !std::mem::replace(&mut self.is_reported, true)
    }
}

/// Classifies a message without decoding it, which only the leader does. The decoder rejects a
/// message with a second `type` field.
fn is_about_one_peer(text: &str) -> bool {
    let parts = text.strip_prefix(r#"{"type":""#).and_then(|rest| rest.split_once('"'));
    text.len() <= MAX_PEER_MESSAGE_BYTES && parts.is_some_and(|(kind, _)| PEER_MESSAGE_TYPES.contains(&kind))
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::wire::{ClientMessage, decode_client, encode_client};

    use super::*;

    #[test]
    fn messages_about_peers_have_their_own_allowance() {
        let now = Instant::now();
        let mut rate = MessageRate::new();
        for (message, burst) in [
            (ClientMessage::CancelConnect { request: 1 }, PEER_MESSAGE_BURST),
            (ClientMessage::Renew, MESSAGE_BURST),
        ] {
            let text = encode_client(&message);
            assert!((0..burst).all(|_| rate.delay(now, &text).is_zero()));
            assert!(!rate.delay(now, &text).is_zero());
        }

        assert!(decode_client(r#"{"type":"connect","type":"renew"}"#).is_err());
    }
}
