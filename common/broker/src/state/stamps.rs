//! Replay protection for a node's signed messages.
//!
//! A message is rejected if it is a duplicate or is older than the last accepted message.
//!
//! If a node's clock runs ahead and is then corrected, its new messages look older than the ones
//! already accepted. To avoid rejecting them, each message's timestamp is capped at its arrival
//! time. Capping alone would let an attacker replay a future-dated message, since the copy would
//! get a later arrival time. To prevent this, the broker also remembers the original timestamps.

use crate::api::Stamp;

/// The number of time stamps remembered for a node. At one message every ten seconds they span the ten minutes for which a
/// signature is valid. If a node sends more, messages older than all remembered ones are rejected.
const MAX_STAMPS: usize = 60;

/// The time stamps of a node's accepted messages.
#[derive(Debug, Default)]
pub(crate) struct Stamps {
    /// The signing time of the last message, capped at its arrival.
    last_ms: u64,
    /// When the messages were signed, in the order of their arrival.
    signed_ms: Vec<u64>,
}

impl Stamps {
    /// Whether a message is the last one again, or was signed in the same millisecond.
    pub(crate) fn is_last(&self, stamp: Stamp) -> bool {
        self.signed_ms.last() == Some(&stamp.signed_ms)
    }

    /// Whether the message is a replay, or older than the last accepted one.
    pub(crate) fn is_replay(&self, stamp: Stamp) -> bool {
        // Ignore a `last_ms` in the future: this machine's clock was set back.
        let is_older = stamp.counted_ms() < self.last_ms && self.last_ms <= stamp.arrived_ms;
        let is_forgotten = self.signed_ms.len() == MAX_STAMPS
            && self.signed_ms.iter().all(|signed_ms| stamp.signed_ms < *signed_ms);
        is_older || is_forgotten || self.signed_ms.contains(&stamp.signed_ms)
    }

    /// Records an accepted message.
    pub(crate) fn note(&mut self, stamp: Stamp) {
        if self.is_last(stamp) {
            return;
        }
        if self.signed_ms.len() == MAX_STAMPS {
            let oldest = self.signed_ms.iter().min().copied();
            self.signed_ms.retain(|signed_ms| Some(*signed_ms) != oldest);
        }
        self.signed_ms.push(stamp.signed_ms);
        self.last_ms = stamp.counted_ms();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: u64 = 60_000;
    const NOON_MS: u64 = 1_800_000_000_000;

    fn stamp(signed_ms: u64, arrived_ms: u64) -> Stamp {
        Stamp { signed_ms, arrived_ms }
    }

    #[test]
    fn node_whose_clock_was_ahead_is_heard_and_not_replayed() {
        let mut stamps = Stamps::default();
        let early = stamp(NOON_MS + 4 * MINUTE_MS, NOON_MS);
        stamps.note(early);
        // The clock is set right.
        let right = stamp(NOON_MS + 1_000, NOON_MS + 1_003);
        assert!(!stamps.is_replay(right));
        stamps.note(right);
        for arrived_ms in [2_000, 4 * MINUTE_MS, 9 * MINUTE_MS].map(|after_ms| NOON_MS + after_ms) {
            assert!(stamps.is_replay(Stamp { arrived_ms, ..early }), "recorded, and sent at {arrived_ms}");
            assert!(stamps.is_replay(stamp(NOON_MS + 999, arrived_ms)), "signed before the last one");
            assert!(!stamps.is_replay(stamp(arrived_ms - 1, arrived_ms)));
        }
    }

    #[test]
    fn messages_count_after_the_servers_clock_is_set_back() {
        let mut stamps = Stamps::default();
        let early = stamp(NOON_MS + 4 * MINUTE_MS, NOON_MS + 4 * MINUTE_MS);
        stamps.note(early);
        assert!(!stamps.is_replay(stamp(NOON_MS, NOON_MS)));
        assert!(stamps.is_replay(Stamp { arrived_ms: NOON_MS, ..early }));
    }

    #[test]
    fn messages_older_than_the_remembered_ones_are_refused() {
        let mut stamps = Stamps::default();
        // Ahead, and so often that not all of them are remembered.
        for second in 0..100 {
            stamps.note(stamp(NOON_MS + (200 + second) * 1_000, NOON_MS + second * 1_000));
        }
        assert_eq!(stamps.signed_ms.len(), MAX_STAMPS);
        for second in 0..100 {
            let recorded = stamp(NOON_MS + (200 + second) * 1_000, NOON_MS + 400_000);
            assert!(stamps.is_replay(recorded), "{second}");
        }
        assert!(!stamps.is_replay(stamp(NOON_MS + 300_000, NOON_MS + 300_001)));
    }
}
