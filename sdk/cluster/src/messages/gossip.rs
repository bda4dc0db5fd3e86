//! Topics and shared state among neighbors: feeds the two machines, and passes their outputs to the
//! program.
//!
//! Each neighbor either receives a message, or is notified that it has missed it. [`backlog`] is the
//! sender's side of this rule, and [`awaited`] the receiver's. A new neighbor is told about all
//! messages since its start, so that the rule also holds across outages. [`state`] compares the
//! shared state.

mod api;
mod awaited;
mod backlog;
mod state;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::NodeId;
use meetpoint_cluster_machine::{
    Change, Digest, Gossip as TopicGossip, MessageId, MessageRange, Published, SharedState, TopicOutput,
    Topics,
};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, broadcast, watch};
use tokio::time::{MissedTickBehavior, interval, sleep_until};

use super::Messenger;
use super::mailbox::Receipt;
use crate::clock::Clock;
use api::{MAX_SUBSCRIBER_LAG, Subscribers};
pub use api::{MissedCount, State, StateChange, StateChanges, Subscription, TopicMessage};
use awaited::Awaited;
use backlog::Backlogs;
pub(super) use backlog::Charge;

/// The topic of changes to shared state. Programs can't use it, since their topics are not empty.
const CHANGES: &str = "";
/// Time between two comparisons of the shared state with a neighbour.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

/// A message between neighbours.
#[derive(Debug, Serialize, Deserialize)]
enum GossipMessage {
    Topic(TopicGossip),
    /// A checksum of the sender's state. A receiver whose checksum differs answers with a digest.
    Compare(u64),
    /// A digest of the sender's state, by bucket. It requests the receiver's digest, unless `is_answer` is set.
    Digest {
        digest: Digest,
        is_answer: bool,
    },
    Changes(Vec<Change>),
    /// The sender will not pass this message on. Earlier releases ignore the notification.
    Dropped {
        id: MessageId,
        topic: String,
    },
    /// The sender has handled these messages since the receiver started. Earlier releases ignore this.
    Recent(Vec<MessageRange>),
}

/// The topics and the shared state of one member.
#[derive(Debug)]
pub(crate) struct Gossip {
    /// This is locked before all other fields, and while its outputs are handled.
    topics: Mutex<Topics>,
    backlogs: Arc<Backlogs>,
    awaited: Mutex<Awaited>,
    state: Mutex<SharedState>,
    /// Whether a neighbor has sent its complete state.
    is_synchronized: watch::Sender<bool>,
    neighbours: Mutex<BTreeSet<NodeId>>,
    are_neighbours_new: AtomicBool,
    /// The neighbours with which the shared state has not been compared yet.
    fresh: Mutex<BTreeSet<NodeId>>,
    subscribers: Mutex<HashMap<String, Subscribers>>,
    changes: Mutex<broadcast::Sender<StateChange>>,
    /// The changes since the member's start, for a program that reads them soon after it.
    first_changes: Mutex<Option<broadcast::Receiver<StateChange>>>,
    own: NodeId,
    clock: Arc<Clock>,
    wake: Notify,
}

impl Gossip {
    pub(crate) fn new(own: NodeId, process: u64, clock: Arc<Clock>) -> Arc<Self> {
        Arc::new(Self {
            topics: Mutex::new(Topics::new(own, process)),
            backlogs: Arc::default(),
            awaited: Mutex::default(),
            state: Mutex::new(SharedState::new(own)),
            is_synchronized: watch::Sender::new(false),
            neighbours: Mutex::default(),
            are_neighbours_new: AtomicBool::new(false),
            fresh: Mutex::default(),
            subscribers: Mutex::default(),
            changes: Mutex::new(broadcast::Sender::new(MAX_SUBSCRIBER_LAG)),
            first_changes: Mutex::default(),
            own,
            clock,
            wake: Notify::new(),
        })
    }

    /// The caller may hold the membership's lock, which sending also takes. The topics therefore
    /// learn of the change when they are used next.
    pub(crate) fn set_neighbours(&self, neighbours: &BTreeSet<NodeId>) {
        let former = std::mem::replace(&mut *self.neighbours.lock(), neighbours.clone());
        self.fresh.lock().extend(neighbours.difference(&former));
        self.are_neighbours_new.store(true, Relaxed);

        self.wake.notify_one();
        self.backlogs.changed.notify_waiters();
    }

    pub(super) fn has_neighbours(&self) -> bool {
        !self.neighbours.lock().is_empty()
    }

    /// Requests missing messages, and compares the shared state with neighbours; with a new neighbour at once.
    pub(crate) async fn run(self: Arc<Self>, messenger: Messenger) {
        let mut compare = interval(COMPARE_INTERVAL);
        compare.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut turn = 0;
        loop {
            let due = self.topics().poll_timeout();
            let timeout = async {
                match due {
                    Some(due) => sleep_until(due.into()).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = timeout => {
                    let mut topics = self.topics();
                    topics.handle_timeout(Instant::now());
                    self.carry_out(&messenger, &mut topics, None);
                }
                // The next timeout may be another one, or there is a new neighbour.
                () = self.wake.notified() => {
                    let fresh = std::mem::take(&mut *self.fresh.lock());
                    for neighbour in fresh {
                        self.announce_recent(&messenger, neighbour);
                        self.compare(&messenger, neighbour);
                    }
                }
                _ = compare.tick() => {
                    turn += 1;
                    // The first tick is immediate, and the start can last until the second one.
                    if turn > 2 {
                        *self.first_changes.lock() = None;
                    }
                    self.state.lock().tidy(self.clock.unix_ms());
                    self.expire_awaited(&messenger);

                    let neighbours = self.neighbours.lock().clone();
                    if let Some(neighbour) = neighbours.iter().nth(turn % neighbours.len().max(1)) {
                        self.compare(&messenger, *neighbour);
                    }
                }
            }
        }
    }

    /// Handles a neighbour's message.
    pub(super) fn heard(&self, messenger: &Messenger, from: NodeId, payload: &[u8], receipt: Receipt) {
        let Ok((message, _)) = postcard::take_from_bytes(payload) else { return receipt.taken() };

        match message {
            GossipMessage::Topic(gossip) => return self.on_topic(messenger, from, gossip, receipt),
            GossipMessage::Compare(sum) => self.on_compare(messenger, from, sum),
            GossipMessage::Digest { digest, is_answer } => {
                self.on_digest(messenger, from, &digest, is_answer);
            }
            GossipMessage::Changes(changes) => changes.into_iter().for_each(|change| self.changed(change)),
            GossipMessage::Dropped { id, topic } => {
                let mut topics = self.topics();
                let is_available = self.awaited.lock().on_dropped(id, &topic);
                if !is_available {
                    self.give_up(messenger, &mut topics, id, &topic);
                }
            }
            GossipMessage::Recent(ranges) => {
                let mut topics = self.topics();
                topics.handle_recent(Instant::now(), from, ranges);
                self.carry_out(messenger, &mut topics, None);
                self.wake.notify_one();
            }
        }
        receipt.taken();
    }

    /// Sends a message to all members, and waits while all neighbors are far behind.
    pub(crate) async fn publish(&self, messenger: &Messenger, topic: &str, payload: Bytes) {
        if !self.has_neighbours() {
            messenger.note_undelivered();
        }

        self.notify_subscribers(topic, TopicMessage { from: self.own, payload: payload.clone() });
        {
            let mut topics = self.topics();
            let message = topics.publish(topic, payload);
            topics.record(Instant::now(), message.id, topic);
            self.carry_out(messenger, &mut topics, Some(message));
        }

        tokio::task::consume_budget().await;
        loop {
            let changed = self.backlogs.changed.notified();
            if self.backlogs.has_space(&self.neighbours.lock()) {
                return;
            }
            changed.await;
        }
    }

    pub(crate) fn subscribe(&self, topic: &str) -> Subscription {
        let mut subscribers = self.subscribers.lock();
        subscribers.retain(|_, subscribers| subscribers.messages.receiver_count() > 0);
        subscribers.entry(topic.to_owned()).or_insert_with(Subscribers::new).subscribe()
    }

    pub(crate) fn last(&self, topic: &str) -> Option<TopicMessage> {
        let topics = self.topics();
        topics.last(topic).map(|last| TopicMessage { from: last.id.from, payload: last.payload.clone() })
    }

    /// Ends all subscriptions and all readers of the shared state.
    pub(crate) fn close(&self) {
        self.subscribers.lock().clear();
        *self.changes.lock() = broadcast::Sender::new(1);
        self.set_neighbours(&BTreeSet::new());
    }

    fn topics(&self) -> MutexGuard<'_, Topics> {
        let mut topics = self.topics.lock();
        if self.are_neighbours_new.swap(false, Relaxed) {
            topics.set_neighbours(&self.neighbours.lock());
        }
        topics
    }

    fn on_topic(&self, messenger: &Messenger, from: NodeId, gossip: TopicGossip, receipt: Receipt) {
        let now = Instant::now();
        let mut topics = self.topics();

        match &gossip {
            TopicGossip::Have(ids) if let Some(id) = ids.iter().find(|id| !topics.has_seen(**id)) => {
                self.awaited.lock().hold(now, *id, receipt);
            }
            TopicGossip::Graft(ids) => {
                let evicted = ids.iter().filter(|id| !topics.is_cached(**id));
                for response in evicted.filter_map(|id| self.response_for_evicted(&topics, from, *id)) {
                    self.send(messenger, from, &response, None);
                }
                receipt.taken();
            }
            _ => receipt.taken(),
        }

        topics.handle(now, from, gossip);
        self.carry_out(messenger, &mut topics, None);
        self.wake.notify_one();
    }

    /// Returns the response to a request for a message that is no longer cached.
    fn response_for_evicted(
        &self,
        topics: &Topics,
        neighbor: NodeId,
        id: MessageId,
    ) -> Option<GossipMessage> {
        match self.backlogs.announced(neighbor, id) {
            Some(message) => Some(GossipMessage::Topic(TopicGossip::Message(message))),
            None => Some(GossipMessage::Dropped { id, topic: topics.topic_of(id)?.to_owned() }),
        }
    }

    /// Tells a new neighbor which messages this member has handled since that neighbor started.
    fn announce_recent(&self, messenger: &Messenger, neighbor: NodeId) {
        let started = messenger.members().lock().member(&neighbor).map(|known| known.profile.started_unix_ms);
        let Some(started_unix_ms) = started else { return };

        let age = Duration::from_millis(self.clock.unix_ms().saturating_sub(started_unix_ms));
        let ranges = self.topics().recent(Instant::now(), age);
        if !ranges.is_empty() {
            self.send(messenger, neighbor, &GossipMessage::Recent(ranges), None);
        }
    }

    /// Handles the outputs of one input. `new` is the message that this member has just published.
    fn carry_out(&self, messenger: &Messenger, topics: &mut Topics, mut new: Option<Published>) {
        while let Some(output) = topics.poll_output() {
            match output {
                // The delivery of a message precedes its copies and announcements.
                TopicOutput::Deliver(message) => {
                    topics.record(Instant::now(), message.id, &message.topic);
                    self.deliver(new.insert(message));
                }
                TopicOutput::Send { to, gossip } => {
                    let message = match &new {
                        Some(new) if self.backlogs.is_too_far_behind(to) => {
                            GossipMessage::Dropped { id: new.id, topic: new.topic.clone() }
                        }
                        _ => GossipMessage::Topic(gossip),
                    };
                    self.send(messenger, to, &message, new.as_ref());
                }
            }
        }
    }

    /// Queues gossip for a neighbor. `new` is the new message that it passes on or announces.
    fn send(&self, messenger: &Messenger, to: NodeId, message: &GossipMessage, new: Option<&Published>) {
        let payload = postcard::to_vec(message).unwrap_or_default();
        let is_announcement = matches!(message, GossipMessage::Topic(TopicGossip::Have(_)));
        let announced = if is_announcement { new.cloned() } else { None };

        let Some(charge) = self.backlogs.charge(to, payload.len(), announced) else { return };
        let is_own = new.is_some_and(|new| new.id.from == self.own);
        messenger.gossip(to, payload.into(), charge, is_own);
    }

    fn deliver(&self, Published { id, topic, payload }: &Published) {
        self.awaited.lock().release(*id);

        if topic != CHANGES {
            self.notify_subscribers(topic, TopicMessage { from: id.from, payload: payload.clone() });
        } else if let Ok(change) = postcard::from_bytes(payload) {
            self.changed(change);
        }
    }

    fn notify_subscribers(&self, topic: &str, message: TopicMessage) {
        if let Some(subscribers) = self.subscribers.lock().get(topic) {
            // The last subscriber may have gone.
            let _ = subscribers.messages.send(message);
        }
    }

    fn expire_awaited(&self, messenger: &Messenger) {
        let mut topics = self.topics();
        let lost = self.awaited.lock().expire(Instant::now(), |id| topics.is_missing(id));

        for (id, topic) in lost {
            self.give_up(messenger, &mut topics, id, &topic);
        }
    }

    /// Counts a message as missed, and notifies the neighbors, because they may rely on this member.
    fn give_up(&self, messenger: &Messenger, topics: &mut Topics, id: MessageId, topic: &str) {
        let now = Instant::now();
        if !topics.skip(now, id) {
            return;
        }

        topics.record(now, id, topic);
        if let Some(subscribers) = self.subscribers.lock().get(topic) {
            subscribers.lost.fetch_add(1, Relaxed);
        }

        let notification = GossipMessage::Dropped { id, topic: topic.to_owned() };
        let neighbours = self.neighbours.lock().clone();
        for neighbour in neighbours {
            self.send(messenger, neighbour, &notification, None);
        }
    }
}
