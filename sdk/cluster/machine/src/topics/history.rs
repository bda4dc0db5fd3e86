//! Remembers which messages a member has handled recently, without their payloads.
//!
//! A new neighbor may lack some of them, for example because it was considered dead. It can then
//! request them, or at least count them as missed.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::MessageId;

pub(super) const MAX_MESSAGES: usize = 16_384;
/// Programs cannot subscribe to a longer topic, so it is not worth the memory.
const MAX_TOPIC_LEN: usize = 255;

/// Consecutive messages of one publisher.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageRange {
    first: MessageId,
    /// The sequence number of the last message.
    last: u64,
}

impl MessageRange {
    pub(super) fn ids(self) -> impl Iterator<Item = MessageId> {
        let Self { first, last } = self;
        (first.sequence()..=last)
            .map(move |sequence| MessageId { number: (first.number.0, sequence), ..first })
    }
}

#[derive(Debug, Default)]
pub(super) struct History {
    entries: BTreeMap<MessageId, Entry>,
    order: VecDeque<MessageId>,
}

#[derive(Debug)]
struct Entry {
    handled_at: Instant,
    topic: Box<str>,
}

impl History {
    pub(super) fn insert(&mut self, now: Instant, id: MessageId, topic: &str) {
        if topic.len() > MAX_TOPIC_LEN {
            return;
        }

        if self.order.len() >= MAX_MESSAGES
            && let Some(oldest) = self.order.pop_front()
        {
            self.entries.remove(&oldest);
        }

        self.order.push_back(id);
        self.entries.insert(id, Entry { handled_at: now, topic: topic.into() });
    }

    pub(super) fn topic(&self, id: MessageId) -> Option<&str> {
        self.entries.get(&id).map(|entry| &*entry.topic)
    }

    /// Returns the messages that were handled at a time for which `is_included` returns `true`.
    pub(super) fn ranges(&self, is_included: impl Fn(Instant) -> bool) -> Vec<MessageRange> {
        let mut ranges: Vec<MessageRange> = Vec::new();

        for (id, _) in self.entries.iter().filter(|(_, entry)| is_included(entry.handled_at)) {
            match ranges.last_mut() {
                Some(range)
                    if range.first.publisher() == id.publisher() && range.last + 1 == id.sequence() =>
                {
                    range.last = id.sequence();
                }
                _ => ranges.push(MessageRange { first: *id, last: id.sequence() }),
            }
        }
        ranges
    }
}
