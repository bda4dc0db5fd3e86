//! Topics: a message that one member publishes reaches all others once, over a tree among neighbours.
//!
//! The protocol is Plumtree (Leitão, Pereira, Rodrigues: "Epidemic Broadcast Trees", 2007). A new message goes at once to *eager*
//! neighbours, and only its id to *lazy* ones. A neighbour that brings a message which is there already becomes lazy on both sides, so
//! after the first messages the eager links are a tree. When an id comes and its message does not follow, the member asks for
//! it, and that link becomes eager: so the tree mends itself.
//!
//! A publisher would stay the root of a flat tree, since nobody is quicker than itself. So it sends a new message to some of its eager
//! neighbours only, and they bring it to the others. A neighbour that had to ask for a message always gets the next ones.
//!
//! All members pass messages on, whether their program has subscribed or not. Links are expected to lose nothing while they last;
//! a message that is lost with one is requested over another, as long as some neighbour remembers it.
//!
//! Deliberately absent: subscriptions, and connections.

mod history;
mod seen;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint_proto::{NodeId, Timers};
use serde::{Deserialize, Serialize};

use history::History;
pub use history::MessageRange;
use seen::Seen;

/// How long a message may take after its id, before a neighbour is asked for it: a tree is slower than a direct link.
const GRAFT_TIMEOUT: Duration = Duration::from_millis(300);
/// The most messages cached for neighbours that ask for them, and their total bytes.
const MAX_CACHED_MESSAGES: usize = 1_024;
const MAX_CACHED_BYTES: usize = 4 << 20;
/// Copies that a publisher sends of a new message, besides those for neighbours that had to ask.
const MAX_PUBLISHER_FAN_OUT: usize = 6;
/// Announced messages that have not come yet. Further ones are requested without a delay.
const MAX_MISSING: usize = 4_096;

/// Names a published message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MessageId {
    /// The member that has published it.
    pub from: NodeId,
    /// A random number that identifies the publisher's process, and the message's sequence number.
    number: (u64, u64),
}

impl MessageId {
    const fn publisher(self) -> (NodeId, u64) {
        (self.from, self.number.0)
    }

    const fn sequence(self) -> u64 {
        self.number.1
    }

    fn successor(self) -> Option<Self> {
        Some(Self { number: (self.number.0, self.sequence().checked_add(1)?), ..self })
    }
}

/// A published message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// The message's id.
    pub id: MessageId,
    /// The topic.
    pub topic: String,
    /// The payload.
    pub payload: Bytes,
}

/// A message between neighbours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gossip {
    /// A message.
    Message(Published),
    /// The sender has these messages.
    Have(Vec<MessageId>),
    /// Send these messages, and from now on all messages.
    Graft(Vec<MessageId>),
    /// Send ids only from now on: the messages come another way.
    Prune,
}

/// An effect for the shell to carry out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a message to a neighbour.
    Send {
        /// The neighbour.
        to: NodeId,
        /// The message.
        gossip: Gossip,
    },
    /// Another member's message is here, for the first time.
    Deliver(Published),
}

/// Whether a neighbour gets new messages at once, or only their ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Link {
    /// The neighbour gets only ids.
    Lazy,
    /// The neighbour gets messages.
    Eager,
    /// The neighbour gets messages, because it had to ask for one.
    Asked,
}

/// The topics of one member.
#[derive(Debug)]
pub struct Topics {
    own: NodeId,
    process: u64,
    published: u64,
    neighbours: BTreeMap<NodeId, Link>,
    seen: Seen,
    history: History,
    kept: BTreeMap<MessageId, Published>,
    kept_order: VecDeque<MessageId>,
    kept_len: usize,
    /// Messages that were announced and have not arrived, with the neighbours that have them.
    missing: BTreeMap<MessageId, VecDeque<NodeId>>,
    timers: Timers<MessageId>,
    outputs: VecDeque<Output>,
}

impl Topics {
    /// A member without neighbours. `process` is a random number.
    #[must_use]
    pub fn new(own: NodeId, process: u64) -> Self {
        Self {
            own,
            process,
            published: 0,
            neighbours: BTreeMap::new(),
            seen: Seen::default(),
            history: History::default(),
            kept: BTreeMap::new(),
            kept_order: VecDeque::new(),
            kept_len: 0,
            missing: BTreeMap::new(),
            timers: Timers::new(),
            outputs: VecDeque::new(),
        }
    }

    /// These are the neighbours now. New ones are eager, until a message shows that they need not be.
    pub fn set_neighbours(&mut self, neighbours: &BTreeSet<NodeId>) {
        self.neighbours.retain(|known, _| neighbours.contains(known));
        for neighbour in neighbours.iter().filter(|neighbour| **neighbour != self.own) {
            self.neighbours.entry(*neighbour).or_insert(Link::Eager);
        }
    }

    /// Sends a message to all members, and returns it.
    pub fn publish(&mut self, topic: &str, payload: Bytes) -> Published {
        self.published += 1;
        let id = MessageId { from: self.own, number: (self.process, self.published) };
        let message = Published { id, topic: topic.to_owned(), payload };

        self.spread(message.clone(), None);
        message
    }

    /// The newest message of a topic that is remembered.
    #[must_use]
    pub fn last(&self, topic: &str) -> Option<&Published> {
        let cached = self.kept_order.iter().rev().filter_map(|id| self.kept.get(id));
        let mut messages = cached.filter(|message| message.topic == topic).peekable();

        // The last one to arrive may have been requested after its successors.
        let publisher = messages.peek()?.id.publisher();
        messages.filter(|message| message.id.publisher() == publisher).max_by_key(|message| message.id)
    }

    /// Adds a message that was published here, delivered or skipped to the [recent](Self::recent) ones.
    pub fn record(&mut self, now: Instant, id: MessageId, topic: &str) {
        self.history.insert(now, id, topic);
    }

    /// Returns the messages that were recorded within `age`, as far as they are remembered.
    #[must_use]
    pub fn recent(&self, now: Instant, age: Duration) -> Vec<MessageRange> {
        self.history.ranges(|handled_at| now.saturating_duration_since(handled_at) <= age)
    }

    /// Returns the topic of a recent message.
    #[must_use]
    pub fn topic_of(&self, id: MessageId) -> Option<&str> {
        self.history.topic(id)
    }

    /// Handles the recent messages of a neighbor, as if it had announced each of them.
    pub fn handle_recent(&mut self, now: Instant, from: NodeId, ranges: Vec<MessageRange>) {
        let ids = ranges.into_iter().flat_map(MessageRange::ids).take(history::MAX_MESSAGES);
        self.handle(now, from, Gossip::Have(ids.collect()));
    }

    /// Returns whether a message has been published here, delivered, or skipped.
    #[must_use]
    pub fn has_seen(&self, id: MessageId) -> bool {
        id.publisher() == (self.own, self.process) || self.seen.contains(id)
    }

    /// Returns whether a message is still in the cache from which requests are served.
    #[must_use]
    pub fn is_cached(&self, id: MessageId) -> bool {
        self.kept.contains_key(&id)
    }

    /// Returns whether there are still neighbors to ask for an announced message.
    #[must_use]
    pub fn is_missing(&self, id: MessageId) -> bool {
        self.missing.contains_key(&id)
    }

    /// Gives up on a message, so that it is never delivered. Returns `false` if it has been seen.
    pub fn skip(&mut self, now: Instant, id: MessageId) -> bool {
        if self.has_seen(id) {
            return false;
        }

        self.seen.insert(now, id);
        self.missing.remove(&id);
        self.timers.set(id, None);
        true
    }

    /// Handles a neighbour's message.
    pub fn handle(&mut self, now: Instant, from: NodeId, gossip: Gossip) {
        match gossip {
            Gossip::Message(message) if self.has_seen(message.id) => {
                if self.set(from, Link::Lazy) {
                    self.send(from, Gossip::Prune);
                }
            }
            Gossip::Message(message) => {
                self.set(from, Link::Eager);
                self.skip(now, message.id);
                self.outputs.push_back(Output::Deliver(message.clone()));
                self.spread(message, Some(from));
            }
            Gossip::Have(ids) => {
                for id in ids.into_iter().filter(|id| !self.has_seen(*id)).collect::<Vec<_>>() {
                    self.announced(now, from, id);
                }
            }
            Gossip::Graft(ids) => {
                self.set(from, Link::Asked);
                let kept: Vec<Published> = ids.iter().filter_map(|id| self.kept.get(id).cloned()).collect();
                kept.into_iter().for_each(|message| self.send(from, Gossip::Message(message)));
            }
            Gossip::Prune => {
                self.set(from, Link::Lazy);
            }
        }
    }

    /// Asks for messages that were announced and have not come.
    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some(id) = self.timers.pop_due(now) {
            // While earlier messages keep arriving, this one is probably queued behind them.
            if let Some(due) = self.seen.progress_before(id).map(|at| at + GRAFT_TIMEOUT)
                && due > now
            {
                self.timers.set(id, Some(due));
                continue;
            }

            let Some(holders) = self.missing.get_mut(&id) else { continue };
            let Some(holder) = holders.pop_front() else {
                self.missing.remove(&id);
                continue;
            };
            self.timers.set(id, Some(now + GRAFT_TIMEOUT));

            // After an outage, the holder may regard this member as its neighbor first.
            self.set(holder, Link::Eager);
            self.send(holder, Gossip::Graft(vec![id]));
        }
    }

    /// When [`Topics::handle_timeout`] is next due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// The next thing to do, oldest first.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Sets the kind of a link; true if it changed. Members that are not neighbours are ignored, and a neighbour that had to ask
    /// stays so until it gets a message twice.
    fn set(&mut self, id: NodeId, link: Link) -> bool {
        let known =
            self.neighbours.get_mut(&id).filter(|known| (**known, link) != (Link::Asked, Link::Eager));
        known.is_some_and(|known| std::mem::replace(known, link) != link)
    }

    fn send(&mut self, to: NodeId, gossip: Gossip) {
        self.outputs.push_back(Output::Send { to, gossip });
    }

    fn announced(&mut self, now: Instant, from: NodeId, id: MessageId) {
        if self.missing.len() >= MAX_MISSING && !self.missing.contains_key(&id) {
            return self.send(from, Gossip::Graft(vec![id]));
        }
        let holders = self.missing.entry(id).or_default();
        if holders.is_empty() && self.timers.get(&id).is_none() {
            self.timers.set(id, Some(now + GRAFT_TIMEOUT));
        }
        if !holders.contains(&from) {
            holders.push_back(from);
        }
    }

    /// Passes a message on, and remembers it.
    fn spread(&mut self, message: Published, source: Option<NodeId>) {
        let mut room = if source.is_none() { MAX_PUBLISHER_FAN_OUT } else { usize::MAX };
        let others: Vec<(NodeId, Link)> = self.neighbours.iter().map(|(id, link)| (*id, *link)).collect();
        for (to, link) in others.into_iter().filter(|(to, _)| Some(*to) != source) {
            let is_first = link == Link::Eager && room > 0;
            room -= usize::from(is_first);
            let gossip = if is_first || link == Link::Asked {
                Gossip::Message(message.clone())
            } else {
                Gossip::Have(vec![message.id])
            };
            self.send(to, gossip);
        }
        self.remember(message);
    }

    fn remember(&mut self, message: Published) {
        self.kept_len += message.payload.len();
        self.kept_order.push_back(message.id);
        self.kept.insert(message.id, message);
        while self.kept.len() > MAX_CACHED_MESSAGES || self.kept_len > MAX_CACHED_BYTES {
            let Some(oldest) = self.kept_order.pop_front().and_then(|id| self.kept.remove(&id)) else {
                break;
            };
            self.kept_len -= oldest.payload.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha20Rng;
    use rand_chacha::rand_core::{Rng, SeedableRng};

    use super::*;

    const LINK_DELAY: Duration = Duration::from_millis(20);

    /// Members with some neighbours each, and links that take a while.
    struct World {
        now: Instant,
        members: BTreeMap<NodeId, Topics>,
        /// Messages in flight, by arrival time: receiver, sender and message.
        links: BTreeMap<(Instant, u64), (NodeId, NodeId, Gossip)>,
        sent: u64,
        /// Copies of messages that each member has sent, and deliveries to each.
        copies: BTreeMap<NodeId, usize>,
        delivered: BTreeMap<NodeId, Vec<MessageId>>,
    }

    fn id(number: u8) -> NodeId {
        NodeId::from_bytes([number; 32])
    }

    impl World {
        fn new(members: u8, rings: usize) -> Self {
            let mut rng = ChaCha20Rng::from_seed([7; 32]);
            let mut neighbours: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
            for _ in 0..rings {
                let mut ring: Vec<NodeId> = (1..=members).map(id).collect();
                ring.sort_by_cached_key(|_| rng.next_u64());
                for (at, one) in ring.iter().enumerate() {
                    let next = ring[(at + 1) % ring.len()];
                    neighbours.entry(*one).or_default().insert(next);
                    neighbours.entry(next).or_default().insert(*one);
                }
            }
            let member = |(id, neighbours): (NodeId, BTreeSet<NodeId>)| {
                let mut topics = Topics::new(id, 1);
                topics.set_neighbours(&neighbours);
                (id, topics)
            };
            Self {
                now: crate::testing::start_of_time(),
                members: neighbours.into_iter().map(member).collect(),
                links: BTreeMap::new(),
                sent: 0,
                copies: BTreeMap::new(),
                delivered: BTreeMap::new(),
            }
        }

        fn carry_out(&mut self, from: NodeId) {
            while let Some(output) = self.members.get_mut(&from).and_then(Topics::poll_output) {
                match output {
                    Output::Deliver(message) => self.delivered.entry(from).or_default().push(message.id),
                    Output::Send { to, gossip } => {
                        *self.copies.entry(from).or_default() +=
                            usize::from(matches!(gossip, Gossip::Message(_)));
                        self.sent += 1;
                        self.links.insert((self.now + LINK_DELAY, self.sent), (to, from, gossip));
                    }
                }
            }
        }

        fn publish(&mut self, from: NodeId) {
            self.members.get_mut(&from).unwrap().publish("prices", Bytes::from_static(b"7"));
            self.carry_out(from);
        }

        fn run_for(&mut self, span: Duration) {
            let end = self.now + span;
            loop {
                let timeouts = self.members.values().filter_map(Topics::poll_timeout);
                let arrivals = self.links.first_key_value().map(|((at, _), _)| *at);
                let Some(next) = timeouts.chain(arrivals).min().filter(|next| *next <= end) else { break };
                self.now = next;
                if arrivals == Some(next)
                    && let Some((_, (to, from, gossip))) = self.links.pop_first()
                    && let Some(member) = self.members.get_mut(&to)
                {
                    member.handle(next, from, gossip);
                    self.carry_out(to);
                }
                for id in self.members.keys().copied().collect::<Vec<_>>() {
                    self.members.get_mut(&id).unwrap().handle_timeout(next);
                    self.carry_out(id);
                }
            }
            self.now = end;
        }

        /// Checks that each of the other members got each message once.
        fn check_delivered(&self, messages: usize) {
            for (id, delivered) in &self.delivered {
                let once: BTreeSet<&MessageId> = delivered.iter().collect();
                assert_eq!((delivered.len(), once.len()), (messages, messages), "{id}");
            }
        }
    }

    #[test]
    fn a_message_reaches_all_once_and_the_publisher_sends_few_copies() {
        let mut world = World::new(50, 8);
        for _ in 0..5 {
            world.publish(id(1));
            world.run_for(Duration::from_secs(1));
        }
        assert_eq!(world.delivered.len(), 49);
        world.check_delivered(5);
        world.copies.clear();
        world.publish(id(1));
        world.run_for(3 * LINK_DELAY);
        world.check_delivered(6);
        let all: usize = world.copies.values().sum();
        assert!(world.copies[&id(1)] <= 8 && all <= 60, "{} of {all}", world.copies[&id(1)]);
    }

    /// Members that pass messages on disappear between two messages: the others ask for the missing messages.
    #[test]
    fn a_broken_tree_mends() {
        let mut world = World::new(50, 4);
        world.publish(id(1));
        world.run_for(Duration::from_secs(1));
        for gone in 40..=50 {
            world.members.remove(&id(gone));
            world.delivered.remove(&id(gone));
        }
        for _ in 0..3 {
            world.publish(id(1));
            world.run_for(Duration::from_secs(2));
        }
        assert_eq!(world.delivered.len(), 38);
        world.check_delivered(4);
    }

    #[test]
    fn a_late_copy_is_not_delivered_however_long_the_burst() {
        let mut topics = Topics::new(id(1), 1);
        let now = crate::testing::start_of_time();
        let mut deliveries = |number| {
            let id = MessageId { from: id(2), number: (1, number) };
            let message = Published { id, topic: "t".into(), payload: Bytes::new() };
            topics.handle(now, id.from, Gossip::Message(message));
            std::iter::from_fn(|| topics.poll_output()).count()
        };

        // Neighboring messages swap places.
        assert!((0..40_000).all(|number| deliveries(number ^ 1) == 1));
        assert!([0, 1, 20_000, 39_999].into_iter().all(|number| deliveries(number) == 0));
    }

    #[test]
    fn a_message_is_not_requested_while_its_predecessors_arrive() {
        let mut topics = Topics::new(id(1), 1);
        topics.set_neighbours(&BTreeSet::from([id(2), id(3)]));
        let mut now = crate::testing::start_of_time();
        let numbered = |number| MessageId { from: id(2), number: (1, number) };
        topics.handle(now, id(3), Gossip::Have(vec![numbered(100)]));

        let requests = |topics: &mut Topics, now| {
            topics.handle_timeout(now);
            let outputs = std::iter::from_fn(|| topics.poll_output());
            outputs.filter(|output| matches!(output, Output::Send { gossip: Gossip::Graft(_), .. })).count()
        };
        for number in 1..10 {
            now += GRAFT_TIMEOUT / 2;
            let message = Published { id: numbered(number), topic: "t".into(), payload: Bytes::new() };
            topics.handle(now, id(2), Gossip::Message(message));
            assert_eq!(requests(&mut topics, now), 0);
        }
        assert_eq!(requests(&mut topics, now + GRAFT_TIMEOUT), 1);
    }

    #[test]
    fn a_new_neighbor_requests_the_recent_messages_that_it_lacks() {
        let start = crate::testing::start_of_time();
        let mut publisher = Topics::new(id(1), 1);
        let messages = [0, 10, 11, 12].map(|second| {
            let message = publisher.publish("t", Bytes::new());
            publisher.record(start + Duration::from_secs(second), message.id, "t");
            message
        });

        let now = start + Duration::from_secs(12);
        let mut neighbor = Topics::new(id(2), 1);
        // This member has not noticed yet that the publisher is its neighbor again.
        neighbor.skip(now, messages[2].id);
        neighbor.handle_recent(now, id(1), publisher.recent(now, Duration::from_secs(5)));
        neighbor.handle_timeout(now + GRAFT_TIMEOUT);

        let requests: Vec<Output> = std::iter::from_fn(|| neighbor.poll_output()).collect();
        let request =
            |index: usize| Output::Send { to: id(1), gossip: Gossip::Graft(vec![messages[index].id]) };
        assert_eq!(requests, [request(1), request(3)]);
    }

    #[test]
    fn memory_is_bounded() {
        let mut topics = Topics::new(id(1), 1);
        topics.set_neighbours(&BTreeSet::from([id(1), id(2)]));
        let now = crate::testing::start_of_time();
        for number in (0..4 * seen::MAX_RANGES as u64).step_by(2) {
            let message = MessageId { from: id(3), number: (1, number) };
            topics.handle(now, id(2), Gossip::Have(vec![MessageId { number: (2, number), ..message }]));
            let payload = Bytes::from_static(&[0; 8_192]);
            topics.handle(now, id(2), Gossip::Message(Published { id: message, topic: "t".into(), payload }));
            while topics.poll_output().is_some() {}
        }
        assert!(topics.seen.len() <= seen::MAX_RANGES);
        assert!(topics.kept.len() <= MAX_CACHED_MESSAGES && topics.kept_len <= MAX_CACHED_BYTES);
        assert_eq!(topics.missing.len(), MAX_MISSING);
    }
}
