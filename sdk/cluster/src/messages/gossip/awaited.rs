//! Holds back the receipts for announcements until the announced messages have arrived.
//!
//! A neighbor keeps a message for as long as this member holds the receipt.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use meetpoint_cluster_machine::MessageId;

use crate::messages::mailbox::Receipt;

/// This is more than one neighbor can announce before it considers this member too far behind.
const MAX_MESSAGES: usize = 100_000;
/// Each neighbor announces a message once.
const MAX_RECEIPTS_PER_MESSAGE: usize = 32;
/// How long a message may take. Members of earlier releases ignore requests for old messages.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Awaited(HashMap<MessageId, Entry>);

#[derive(Debug)]
struct Entry {
    since: Instant,
    receipts: Vec<Receipt>,
    /// The topic, if another neighbor has reported that it has dropped the message.
    topic: Option<String>,
}

impl Awaited {
    pub(super) fn hold(&mut self, now: Instant, id: MessageId, receipt: Receipt) {
        if self.0.len() >= MAX_MESSAGES && !self.0.contains_key(&id) {
            return receipt.taken();
        }

        let entry = self.0.entry(id).or_insert(Entry { since: now, receipts: Vec::new(), topic: None });
        if entry.receipts.len() >= MAX_RECEIPTS_PER_MESSAGE {
            return receipt.taken();
        }
        entry.receipts.push(receipt);
    }

    pub(super) fn release(&mut self, id: MessageId) {
        if let Some(entry) = self.0.remove(&id) {
            entry.receipts.into_iter().for_each(Receipt::taken);
        }
    }

    /// Records that one neighbor has dropped a message. Returns `true` if another one still has it.
    pub(super) fn on_dropped(&mut self, id: MessageId, topic: &str) -> bool {
        let Some(entry) = self.0.get_mut(&id) else { return false };

        entry.topic = Some(topic.to_owned());
        true
    }

    /// Stops waiting for overdue messages, and returns those whose topic is known.
    pub(super) fn expire(
        &mut self,
        now: Instant,
        is_requested: impl Fn(MessageId) -> bool,
    ) -> Vec<(MessageId, String)> {
        let is_overdue =
            |id: &MessageId, entry: &mut Entry| now >= entry.since + ARRIVAL_TIMEOUT && !is_requested(*id);

        let mut lost = Vec::new();
        for (id, entry) in self.0.extract_if(is_overdue) {
            entry.receipts.into_iter().for_each(Receipt::taken);
            lost.extend(entry.topic.map(|topic| (id, topic)));
        }
        lost
    }
}
