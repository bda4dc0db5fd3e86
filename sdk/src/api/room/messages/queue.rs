//! The reliable messages of one channel that one member has not acknowledged yet.
//!
//! This state machine adds limits and timeouts to an [`Outbox`]. Methods that abandon messages
//! return how many there were, and the caller must report them. The member learns of the gap from
//! the message numbers.

use bytes::Bytes;
use meetpoint_proto::delivery::{AckRanges, Outbox};
use web_time::{Duration, Instant};

use super::wire::Frame;
use super::{MissedReason, Payload};

/// A sender waits while even its fastest recipient has this much queued.
const WINDOW_BYTES: usize = 4 << 20;
/// A member that falls further behind misses messages.
const MAX_QUEUED_BYTES: usize = 16 << 20;
/// Messages are copied into one write up to this size. Larger ones are shared between recipients.
const BATCH_BYTES: usize = 16 << 10;

/// How long sending, flushing and leaving wait for a member that makes no progress.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long messages are kept for such a member. This covers a server restart or a locked phone.
pub(in crate::api::room) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a member may be without a path before it is reported. Finding a path takes up to 10 s.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a flush waits for a member to open the channel, counted from its first response.
const OPEN_TIMEOUT_WHILE_FLUSHING: Duration = Duration::from_secs(1);
/// How long a leaving node waits for a member to open the channel. Some members never do.
const OPEN_TIMEOUT_WHILE_LEAVING: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Queue {
    pub(super) id: u64,
    outbox: Outbox<Payload>,
    bytes: usize,
    /// The number of the newest message.
    last: u64,
    /// The value of `last` when the member most recently returned to the room.
    last_before_return: u64,
    progress_at: Instant,
    readiness: Readiness,
    /// The message after which an immediate acknowledgement is requested.
    wants_ack: Option<u64>,
    /// The newest message that the member will not get, until it has acknowledged that.
    gap: Option<Gap>,
    /// Whether the member has been reported as unreachable since its last progress.
    is_reported_unreachable: bool,
}

#[derive(Debug, Clone, Copy)]
struct Gap {
    number: u64,
    since: Instant,
    is_sent: bool,
}

/// What the member has last reported about the channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Readiness {
    Unknown,
    NotOpen { since: Instant },
    Ready,
}

/// How a queue affects its sender. For a broadcast, the greatest value among the recipients applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pace {
    /// A member that may never receive must not let the sender outrun those that do.
    is_receiving: bool,
    pub(super) has_space: bool,
}

impl Queue {
    pub(super) fn new(id: u64, now: Instant) -> Self {
        Self {
            id,
            outbox: Outbox::default(),
            bytes: 0,
            last: 0,
            last_before_return: 0,
            progress_at: now,
            readiness: Readiness::Unknown,
            wants_ack: None,
            gap: None,
            is_reported_unreachable: false,
        }
    }

    pub(super) fn push(&mut self, now: Instant, data: Payload) -> Result<(), MissedReason> {
        if self.bytes + data.queued_bytes() > MAX_QUEUED_BYTES {
            return Err(MissedReason::QueueFull);
        }
        if self.is_empty() {
            self.progress_at = now;
        }

        self.bytes += data.queued_bytes();
        self.last = self.outbox.push(data);
        Ok(())
    }

    /// Uses up the number of a message that the member will not get.
    pub(super) fn skip(&mut self, now: Instant) {
        self.last = self.outbox.push("".into());
        self.outbox.remove(self.last);
        self.note_gap(now);
    }

    fn note_gap(&mut self, now: Instant) {
        self.gap = Some(Gap { number: self.last, since: now, is_sent: false });
    }

    /// Returns whether a gap is worth a connection of its own.
    pub(super) fn has_recent_gap(&self, now: Instant) -> bool {
        self.gap.is_some_and(|gap| now < gap.since + DELIVERY_TIMEOUT)
    }

    /// Returns whether a flush can expect progress.
    pub(super) fn is_worth_waiting_for(&self, now: Instant) -> bool {
        match self.readiness {
            Readiness::NotOpen { since } => now < since + OPEN_TIMEOUT_WHILE_FLUSHING,
            Readiness::Unknown | Readiness::Ready => !self.is_stalled(now),
        }
    }

    /// Returns the number of waiting messages once, if the member has had no path for too long.
    #[must_use]
    pub(super) fn on_unreachable(&mut self, now: Instant) -> usize {
        if self.is_reported_unreachable || self.is_empty() || now < self.progress_at + UNREACHABLE_TIMEOUT {
            return 0;
        }

        self.is_reported_unreachable = true;
        self.outbox.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.outbox.is_empty()
    }

    /// Returns `None` if the sender should not wait for this queue.
    pub(super) fn pace(&self, now: Instant) -> Option<Pace> {
        let pace =
            Pace { is_receiving: self.readiness == Readiness::Ready, has_space: self.bytes < WINDOW_BYTES };
        (!self.is_stalled(now)).then_some(pace)
    }

    fn is_stalled(&self, now: Instant) -> bool {
        !self.is_empty() && now >= self.progress_at + STALL_TIMEOUT
    }

    /// Returns whether any message up to `number` is still queued.
    pub(super) fn holds(&self, number: u64) -> bool {
        self.outbox.oldest().is_some_and(|oldest| oldest <= number)
    }

    /// Requests a prompt acknowledgement of the newest message, and returns its number.
    pub(super) fn request_ack(&mut self) -> u64 {
        self.wants_ack = (!self.is_empty()).then_some(self.last);
        self.last
    }

    pub(super) fn on_return(&mut self, now: Instant) {
        self.last_before_return = self.last;
        self.progress_at = now;
    }

    /// Abandons what was queued before the member's return, because it has entered the room anew.
    #[must_use]
    pub(super) fn on_new_stay(&mut self) -> usize {
        self.remove_up_to(self.last_before_return)
    }

    pub(super) fn on_not_open(&mut self, now: Instant) {
        self.readiness = Readiness::NotOpen { since: now };
        self.progress_at = now;
    }

    pub(super) fn restart_timeouts(&mut self, now: Instant) {
        self.progress_at = now;
    }

    /// Starts again from the oldest message, on a new stream.
    #[must_use]
    pub(super) fn on_ready(&mut self, inbox_id: u64) -> usize {
        self.readiness = Readiness::Ready;
        self.gap = self.gap.map(|gap| Gap { is_sent: false, ..gap });

        let unknown = self.outbox.connected(inbox_id, &AckRanges::default());
        self.bytes -= unknown.iter().map(|(data, _)| data.queued_bytes()).sum::<usize>();
        unknown.len()
    }

    pub(super) fn on_ack(&mut self, now: Instant, number: u64) {
        self.progress_at = now;
        self.is_reported_unreachable = false;
        self.gap.take_if(|gap| gap.number <= number);
        self.remove_up_to(number);
    }

    /// Returns the next chunks to write to the stream.
    pub(super) fn next_batch(&mut self) -> Option<[Bytes; 2]> {
        let mut batch = Vec::new();
        while let Some((number, data)) = self.outbox.next_message() {
            Frame::Message { number, len: data.len(), is_text: data.is_text }.append_to(&mut batch);
            if batch.len() + data.len() > BATCH_BYTES {
                return Some([batch.into(), data.bytes.clone()]);
            }
            batch.extend_from_slice(data);
        }

        let has_new_gap = self.gap.as_mut().is_some_and(|gap| !std::mem::replace(&mut gap.is_sent, true));
        if self.wants_ack.take().is_some_and(|number| self.holds(number)) || has_new_gap {
            Frame::AckRequest(self.last).append_to(&mut batch);
        }
        (!batch.is_empty()).then(|| [batch.into(), Bytes::new()])
    }

    /// Returns a reason if it is time to abandon the queued messages.
    pub(super) fn expiry(&self, now: Instant, is_leaving: bool) -> Option<MissedReason> {
        let (limit, reason) = match (matches!(self.readiness, Readiness::NotOpen { .. }), is_leaving) {
            (false, false) => (DELIVERY_TIMEOUT, MissedReason::TimedOut),
            (false, true) => (STALL_TIMEOUT, MissedReason::SenderLeft),
            (true, false) => (STALL_TIMEOUT, MissedReason::ChannelNotOpen),
            (true, true) => (OPEN_TIMEOUT_WHILE_LEAVING, MissedReason::ChannelNotOpen),
        };
        (!self.is_empty() && now >= self.progress_at + limit).then_some(reason)
    }

    #[must_use]
    pub(super) fn abandon(&mut self, now: Instant) -> usize {
        if !self.is_empty() {
            self.note_gap(now);
        }
        self.remove_up_to(self.last)
    }

    fn remove_up_to(&mut self, number: u64) -> usize {
        let before = self.outbox.len();
        while let Some(oldest) = self.outbox.oldest().filter(|oldest| *oldest <= number) {
            self.bytes -= self.outbox.remove(oldest).map_or(0, |data| data.queued_bytes());
        }
        before - self.outbox.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_enters_anew_only_gets_later_messages() {
        let now = crate::clock::now();
        let mut queue = Queue::new(0, now);
        queue.push(now, "held".into()).unwrap();
        queue.on_return(now);
        queue.push(now, "new".into()).unwrap();

        assert_eq!(queue.on_new_stay(), 1);
        assert_eq!(queue.on_ready(1), 0);
        assert_eq!(queue.outbox.next_message(), Some((2, &"new".into())));
    }

    #[test]
    fn a_message_is_only_repeated_to_the_same_inbox() {
        let now = crate::clock::now();
        let mut queue = Queue::new(0, now);
        queue.push(now, "in flight".into()).unwrap();

        for (inbox_id, missed) in [(1, 0), (1, 0), (2, 1)] {
            assert_eq!(queue.on_ready(inbox_id), missed);
            assert_eq!(queue.next_batch().is_some(), missed == 0);
        }
        assert_eq!(queue.bytes, 0);
    }

    #[test]
    fn timeouts_count_from_the_last_progress() {
        let start = crate::clock::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut queue = Queue::new(0, start);
        queue.push(at(1000), "slow".into()).unwrap();
        assert!(!queue.is_stalled(at(1009)));

        queue.on_ack(at(1100), 0);
        queue.push(at(1200), "later".into()).unwrap();
        assert_eq!(queue.expiry(at(1219), false), None);
        assert_eq!(queue.expiry(at(1219), true), Some(MissedReason::SenderLeft));
        assert_eq!(queue.expiry(at(1220), false), Some(MissedReason::TimedOut));
        assert_eq!(queue.abandon(at(1220)), 2);
    }

    #[test]
    fn empty_messages_count_toward_the_limit() {
        let now = crate::clock::now();
        let mut queue = Queue::new(0, now);
        assert!((0..200_000).any(|_| queue.push(now, "".into()) == Err(MissedReason::QueueFull)));
    }
}
