//! Reliable, ordered delivery of messages from one member to another.
//!
//! The sender numbers its messages and keeps each in its [`Outbox`] until the receiver says that its program has taken it. When
//! the connection is lost, all others are sent again on the next one. The receiver's [`Inbox`] knows which numbers it has, so no
//! message is delivered twice. Both belong to a process: a receiver that was restarted has lost its inbox, and nobody can tell
//! whether the former process has taken a message that it was sent. The sender learns just that ([`DeliveryOutcome::Unknown`]).
//!
//! Deliberately absent: connections, priorities (each has its own outbox and inbox) and the content of messages.

use std::collections::BTreeMap;

/// The outcome of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// The other program has taken it.
    Taken,
    /// The message was never sent.
    NotSent,
    /// The message was sent, and may have been taken.
    Unknown,
}

#[derive(Debug)]
struct Entry<M> {
    message: M,
    /// Connections that were lost, or could not be made, since the message was queued.
    losses: u32,
    /// The receiver's process that the message was sent to.
    sent_to: Option<u64>,
}

/// The unacknowledged messages of one priority to one member.
#[derive(Debug)]
pub struct Outbox<M> {
    entries: BTreeMap<u64, Entry<M>>,
    last: u64,
    /// The receiver's process on the present connection.
    receiver: Option<u64>,
    /// The number of the last message sent on the present connection.
    sent: u64,
}

impl<M> Default for Outbox<M> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), last: 0, receiver: None, sent: 0 }
    }
}

impl<M> Outbox<M> {
    /// Queues a message, and returns its number.
    pub fn push(&mut self, message: M) -> u64 {
        self.last += 1;
        self.entries.insert(self.last, Entry { message, losses: 0, sent_to: None });
        self.last
    }

    /// The number of unacknowledged messages.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether all messages were acknowledged.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the number of the oldest unacknowledged message.
    #[must_use]
    pub fn oldest(&self) -> Option<u64> {
        self.entries.keys().next().copied()
    }

    /// Handles a new connection to this process of the receiver, which has already taken the messages in `taken`. Returns the
    /// messages whose outcome is now decided.
    pub fn connected(&mut self, receiver: u64, taken: &AckRanges) -> Vec<(M, DeliveryOutcome)> {
        (self.receiver, self.sent) = (Some(receiver), 0);
        let fate = |number: &u64, entry: &Entry<M>| match entry.sent_to {
            Some(former) if former != receiver => Some(DeliveryOutcome::Unknown),
            _ if taken.contains(*number) => Some(DeliveryOutcome::Taken),
            _ => None,
        };
        self.settle(fate)
    }

    /// The next message for the present connection.
    pub fn next_message(&mut self) -> Option<(u64, &M)> {
        let receiver = self.receiver?;
        let (&number, entry) = self.entries.range_mut(self.sent + 1..).next()?;
        (self.sent, entry.sent_to) = (number, Some(receiver));
        Some((number, &entry.message))
    }

    /// The receiver's program has taken this message, or the receiver has refused it.
    pub fn remove(&mut self, number: u64) -> Option<M> {
        self.entries.remove(&number).map(|entry| entry.message)
    }

    /// Removes and returns the first unsent message that matches the predicate.
    pub fn withdraw(&mut self, is_it: impl Fn(&M) -> bool) -> Option<M> {
        let mut unsent = self.entries.range(self.sent + 1..).filter(|(_, entry)| entry.sent_to.is_none());
        let number = unsent.find(|(_, entry)| is_it(&entry.message)).map(|(number, _)| *number)?;
        self.remove(number)
    }

    /// The connection is lost, or could not be made. Messages that have seen more losses than `most` are given up.
    pub fn lost(&mut self, most: u32) -> Vec<(M, DeliveryOutcome)> {
        self.receiver = None;
        self.entries.values_mut().for_each(|entry| entry.losses += 1);
        self.settle(|_, entry| (entry.losses > most).then_some(entry.fate()))
    }

    /// Gives all messages up: the member is gone.
    pub fn give_up(&mut self) -> Vec<(M, DeliveryOutcome)> {
        self.settle(|_, entry| Some(entry.fate()))
    }

    fn settle(
        &mut self,
        fate: impl Fn(&u64, &Entry<M>) -> Option<DeliveryOutcome>,
    ) -> Vec<(M, DeliveryOutcome)> {
        let settled: Vec<(u64, DeliveryOutcome)> =
            self.entries.iter().filter_map(|(number, entry)| Some((*number, fate(number, entry)?))).collect();
        settled.into_iter().filter_map(|(number, fate)| Some((self.remove(number)?, fate))).collect()
    }
}

impl<M> Entry<M> {
    fn fate(&self) -> DeliveryOutcome {
        if self.sent_to.is_some() { DeliveryOutcome::Unknown } else { DeliveryOutcome::NotSent }
    }
}

/// The numbers of the messages that a program has taken, as ranges. Programs may take messages of different names in another
/// order than they came, so there may be gaps; as ranges they take no more memory than the messages that wait.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AckRanges {
    /// First and last number of each range.
    ranges: BTreeMap<u64, u64>,
}

impl AckRanges {
    /// Builds the set from the output of [`AckRanges::ranges`]. Invalid ranges are ignored.
    #[must_use]
    pub fn from_ranges(ranges: impl IntoIterator<Item = (u64, u64)>) -> Self {
        Self { ranges: ranges.into_iter().filter(|(first, last)| first <= last).collect() }
    }

    /// First and last number of each range.
    pub fn ranges(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.ranges.iter().map(|(first, last)| (*first, *last))
    }

    fn contains(&self, number: u64) -> bool {
        self.ranges.range(..=number).next_back().is_some_and(|(_, last)| number <= *last)
    }

    fn insert(&mut self, number: u64) {
        let before = self.ranges.range(..number).next_back();
        let first = before.filter(|(_, last)| **last + 1 == number).map_or(number, |(first, _)| *first);
        let last = self.ranges.remove(&(number + 1)).unwrap_or(number);
        self.ranges.insert(first, last);
    }
}

/// Tracks which messages have arrived from one member's process, in one priority.
#[derive(Debug, Default)]
pub struct Inbox {
    sender: u64,
    /// Counts connections. Messages from an older one are ignored, since they are sent again on the newest.
    stream: u64,
    received: u64,
    taken: AckRanges,
}

impl Inbox {
    /// Handles a new connection from this process of the sender. Returns an id for the connection, and the messages already taken.
    pub fn connected(&mut self, sender: u64) -> (u64, &AckRanges) {
        if self.sender != sender {
            *self = Self { sender, stream: self.stream, ..Self::default() };
        }
        self.stream += 1;
        (self.stream, &self.taken)
    }

    /// Records a message from this connection. False if it is to be ignored: it is a duplicate, or a newer connection will bring it.
    pub fn receive(&mut self, stream: u64, number: u64) -> bool {
        if stream != self.stream {
            return false;
        }
        let is_new = number > self.received;
        self.received = self.received.max(number);
        is_new
    }

    /// Returns the number of the newest message that has arrived.
    #[must_use]
    pub fn received(&self) -> u64 {
        self.received
    }

    /// The program has taken a message of this process of the sender.
    pub fn take(&mut self, sender: u64, number: u64) {
        if self.sender == sender && number <= self.received && !self.taken.contains(number) {
            self.taken.insert(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use rand_chacha::ChaCha20Rng;
    use rand_chacha::rand_core::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn only_unsent_messages_can_be_withdrawn() {
        let mut outbox = Outbox::default();
        outbox.push("sent");
        outbox.connected(1, &AckRanges::default());
        assert_eq!(outbox.next_message(), Some((1, &"sent")));
        outbox.push("waits");
        for lost in [false, true] {
            assert_eq!(outbox.withdraw(|message| *message == "sent"), None, "{lost}");
            outbox.lost(3);
        }
        assert_eq!(outbox.withdraw(|message| *message == "waits"), Some("waits"));
        assert_eq!(outbox.len(), 1);
    }

    /// A sender, and a receiver whose program takes messages with a delay. Both are disconnected and restarted at random.
    struct World {
        rng: ChaCha20Rng,
        outbox: Outbox<u64>,
        inbox: Inbox,
        /// The receiver's process.
        process: u64,
        is_connected: bool,
        stream: u64,
        queue: VecDeque<(u64, u64)>,
        delivered: Vec<u64>,
        fates: BTreeMap<u64, DeliveryOutcome>,
    }

    impl World {
        fn note(&mut self, settled: Vec<(u64, DeliveryOutcome)>) {
            for (message, fate) in settled {
                assert_eq!(self.fates.insert(message, fate), None, "{message} has one fate");
            }
        }

        fn step(&mut self, message: u64, may_restart: bool) {
            match self.rng.next_u32() % 16 {
                0..4 => drop(self.outbox.push(message)),
                4..8 if self.is_connected => {
                    if let Some((number, message)) = self.outbox.next_message()
                        && self.inbox.receive(self.stream, number)
                    {
                        self.queue.push_back((number, *message));
                    }
                }
                8..12 => {
                    if let Some((number, message)) = self.queue.pop_front() {
                        self.delivered.push(message);
                        self.inbox.take(1, number);
                        if self.is_connected {
                            let taken =
                                self.outbox.remove(number).map(|message| (message, DeliveryOutcome::Taken));
                            self.note(taken.into_iter().collect());
                        }
                    }
                }
                12..14 if !self.is_connected => {
                    let (stream, taken) = self.inbox.connected(1);
                    let settled = self.outbox.connected(self.process, taken);
                    self.stream = stream;
                    self.note(settled);
                    self.is_connected = true;
                }
                14 if self.is_connected => {
                    self.is_connected = false;
                    let settled = self.outbox.lost(3);
                    self.note(settled);
                }
                15 if may_restart && self.rng.next_u32().is_multiple_of(8) => {
                    self.is_connected = false;
                    let settled = self.outbox.lost(3);
                    self.note(settled);
                    self.process += 1;
                    (self.inbox, self.queue) = (Inbox::default(), VecDeque::new());
                }
                _ => {}
            }
        }
    }

    #[test]
    fn acknowledged_messages_were_delivered_once_and_in_order() {
        for seed in 0..64 {
            let may_restart = seed % 2 == 0;
            let rng = ChaCha20Rng::from_seed([seed; 32]);
            let (outbox, inbox) = (Outbox::default(), Inbox::default());
            let mut world = World {
                rng,
                outbox,
                inbox,
                process: 1,
                is_connected: false,
                stream: 0,
                queue: VecDeque::new(),
                delivered: Vec::new(),
                fates: BTreeMap::new(),
            };
            (1..=4_000).for_each(|message| world.step(message, may_restart));
            assert!(world.delivered.len() > 100, "{}", world.delivered.len());
            assert!(world.delivered.is_sorted_by(|a, b| a < b), "seed {seed}: once, and in order");
            for (message, fate) in &world.fates {
                let is_delivered = world.delivered.binary_search(message).is_ok();
                match fate {
                    DeliveryOutcome::Taken => assert!(is_delivered, "seed {seed}: {message}"),
                    DeliveryOutcome::NotSent => assert!(!is_delivered, "seed {seed}: {message}"),
                    DeliveryOutcome::Unknown => {}
                }
            }
        }
    }

    #[test]
    fn outcomes_after_lost_connections_are_correct() {
        let all = |up_to| AckRanges::from_ranges([(1, up_to)]);
        let mut outbox = Outbox::default();
        for message in ["a", "b", "c"] {
            outbox.push(message);
        }
        assert_eq!(outbox.next_message(), None, "there is no connection");
        assert_eq!(outbox.connected(7, &all(0)), []);
        assert_eq!(outbox.next_message(), Some((1, &"a")));
        assert_eq!(outbox.next_message(), Some((2, &"b")));
        assert_eq!(outbox.lost(3), []);
        // The receiver's program took the first message, and the acknowledgement got lost.
        assert_eq!(outbox.connected(7, &all(1)), [("a", DeliveryOutcome::Taken)]);
        assert_eq!(outbox.next_message(), Some((2, &"b")));
        // Another process: it never saw the second, and the former one may have taken it.
        assert_eq!(outbox.lost(3), []);
        assert_eq!(outbox.connected(8, &all(0)), [("b", DeliveryOutcome::Unknown)]);
        assert_eq!(outbox.lost(3), []);
        assert_eq!(outbox.lost(3), [("c", DeliveryOutcome::NotSent)]);
        assert!(outbox.is_empty());
    }

    /// Messages left in the buffers of a lost connection would overtake the retransmitted ones.
    #[test]
    fn messages_from_an_older_connection_are_ignored() {
        let mut inbox = Inbox::default();
        let (older, _) = inbox.connected(1);
        assert!(inbox.receive(older, 1));
        let (newer, _) = inbox.connected(1);
        assert_eq!(
            [(older, 2), (newer, 1), (newer, 2)].map(|(stream, number)| inbox.receive(stream, number)),
            [false, false, true]
        );
    }

    #[test]
    fn adjacent_ranges_merge() {
        let mut taken = AckRanges::default();
        for (number, ranges) in [
            (2, &[(2, 2)][..]),
            (5, &[(2, 2), (5, 5)]),
            (3, &[(2, 3), (5, 5)]),
            (1, &[(1, 3), (5, 5)]),
            (4, &[(1, 5)]),
        ] {
            taken.insert(number);
            assert_eq!(taken.ranges().collect::<Vec<_>>(), ranges, "{number}");
        }
        let has = |number| taken.contains(number);
        assert_eq!([0, 1, 5, 6].map(has), [false, true, true, false]);
    }
}
