//! Remembers which messages a member has seen, so that each is delivered once.
//!
//! A publisher numbers its messages consecutively, so a burst of any length needs only one range.

use std::collections::BTreeMap;
use std::time::Instant;

use super::MessageId;

/// With more ranges, the half that has not grown for the longest time is forgotten.
pub(super) const MAX_RANGES: usize = 16_384;

/// The ranges of consecutive messages, by their first ID.
#[derive(Debug, Default)]
pub(super) struct Seen(BTreeMap<MessageId, Range>);

#[derive(Debug, Clone, Copy)]
struct Range {
    /// The sequence number of the last message.
    last: u64,
    grown_at: Instant,
}

impl Seen {
    pub(super) fn contains(&self, id: MessageId) -> bool {
        self.preceding(id).is_some_and(|(_, range)| id.sequence() <= range.last)
    }

    /// Returns when the nearest range before `id` last grew.
    pub(super) fn progress_before(&self, id: MessageId) -> Option<Instant> {
        self.preceding(id).map(|(_, range)| range.grown_at)
    }

    /// Adds a message that has not been seen before.
    pub(super) fn insert(&mut self, now: Instant, id: MessageId) {
        let before = self.preceding(id).filter(|(_, range)| range.last.checked_add(1) == Some(id.sequence()));
        let first = before.map_or(id, |(first, _)| first);

        let after = id.successor().and_then(|next| self.0.remove(&next));
        let last = after.map_or(id.sequence(), |range| range.last);
        self.0.insert(first, Range { last, grown_at: now });

        if self.0.len() > MAX_RANGES {
            let mut ranges: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
            ranges.sort_by_key(|(_, range)| range.grown_at);
            self.0.extend(ranges.drain(MAX_RANGES / 2..));
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the last range of the same process that does not start after `id`.
    fn preceding(&self, id: MessageId) -> Option<(MessageId, Range)> {
        let (first, range) = self.0.range(..=id).next_back()?;
        (first.publisher() == id.publisher()).then_some((*first, *range))
    }
}
