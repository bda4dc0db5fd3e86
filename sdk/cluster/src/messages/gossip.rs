//! Topics and shared state among neighbours: feeds the two machines, and passes their outputs to the program.

use std::collections::{BTreeSet, HashMap};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::Stream;
use meetpoint::NodeId;
use meetpoint_cluster_machine::{
    Change, Digest, Gossip as TopicGossip, Published, SharedState, TopicOutput, Topics, WriteError,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, broadcast};
use tokio::time::{MissedTickBehavior, interval, sleep_until};

use super::Messenger;
use crate::clock::Clock;
use crate::reader::CountingReader;

/// The topic of changes to shared state. Programs can't use it, since their topics are not empty.
const CHANGES: &str = "";
/// Time between two comparisons of the shared state with a neighbour.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);
/// How many messages of a topic a slow subscriber may lag behind before it misses some.
const MAX_SUBSCRIBER_LAG: usize = 1_024;
/// Bytes of changes in one message.
const MAX_CHANGES_LEN: usize = 256 << 10;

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
}

/// A message of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMessage {
    /// The key of the member that has published it.
    pub from: NodeId,
    /// The payload.
    pub payload: Bytes,
}

/// A key of the shared state, and its value now; `None`: it was deleted.
pub type StateChange = (String, Option<Bytes>);

/// The topics and the shared state of one member.
#[derive(Debug)]
pub(crate) struct Gossip {
    topics: Mutex<Topics>,
    state: Mutex<SharedState>,
    neighbours: Mutex<BTreeSet<NodeId>>,
    /// The neighbours with which the shared state has not been compared yet.
    fresh: Mutex<BTreeSet<NodeId>>,
    subscribers: Mutex<HashMap<String, broadcast::Sender<TopicMessage>>>,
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
            state: Mutex::new(SharedState::new(own)),
            neighbours: Mutex::default(),
            fresh: Mutex::default(),
            subscribers: Mutex::default(),
            changes: Mutex::new(broadcast::Sender::new(MAX_SUBSCRIBER_LAG)),
            first_changes: Mutex::default(),
            own,
            clock,
            wake: Notify::new(),
        })
    }

    pub(crate) fn set_neighbours(&self, neighbours: &BTreeSet<NodeId>) {
        self.topics.lock().set_neighbours(neighbours);
        let former = std::mem::replace(&mut *self.neighbours.lock(), neighbours.clone());
        self.fresh.lock().extend(neighbours.difference(&former));
        self.wake.notify_one();
    }

    /// Requests missing messages, and compares the shared state with neighbours; with a new neighbour at once.
    pub(crate) async fn run(self: Arc<Self>, messenger: Messenger) {
        let mut compare = interval(COMPARE_INTERVAL);
        compare.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut turn = 0;
        loop {
            let due = self.topics.lock().poll_timeout();
            let timeout = async {
                match due {
                    Some(due) => sleep_until(due.into()).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = timeout => self.topics.lock().handle_timeout(Instant::now()),
                // The next timeout may be another one, or there is a new neighbour.
                () = self.wake.notified() => {
                    let fresh = std::mem::take(&mut *self.fresh.lock());
                    fresh.into_iter().for_each(|neighbour| self.compare(&messenger, neighbour));
                }
                _ = compare.tick() => {
                    turn += 1;
                    *self.first_changes.lock() = None;
                    self.state.lock().tidy(self.clock.unix_ms());
                    let neighbours = self.neighbours.lock().clone();
                    if let Some(neighbour) = neighbours.iter().nth(turn % neighbours.len().max(1)) {
                        self.compare(&messenger, *neighbour);
                    }
                }
            }
            self.carry_out(&messenger);
        }
    }

    /// Compares the shared state with a neighbour's. Sends nothing if this member's state is empty.
    fn compare(&self, messenger: &Messenger, neighbour: NodeId) {
        let state = self.state.lock();
        if !state.is_empty() {
            send_gossip(messenger, neighbour, &GossipMessage::Compare(state.digest().sum()));
        }
    }

    /// Handles a neighbour's message.
    pub(crate) fn heard(&self, messenger: &Messenger, from: NodeId, payload: &[u8]) {
        let Ok((talk, _)) = postcard::take_from_bytes::<GossipMessage>(payload) else { return };
        match talk {
            GossipMessage::Topic(said) => {
                self.topics.lock().handle(Instant::now(), from, said);
                self.carry_out(messenger);
                self.wake.notify_one();
            }
            GossipMessage::Compare(sum) => {
                let digest = self.state.lock().digest();
                if digest.sum() != sum {
                    send_gossip(messenger, from, &GossipMessage::Digest { digest, is_answer: false });
                }
            }
            GossipMessage::Digest { digest, is_answer } => {
                let state = self.state.lock();
                let (differing, own) = (state.differing(&digest), state.digest());
                drop(state);
                send_changes(messenger, from, differing);
                if !is_answer {
                    send_gossip(messenger, from, &GossipMessage::Digest { digest: own, is_answer: true });
                }
            }
            GossipMessage::Changes(changes) => changes.into_iter().for_each(|change| self.changed(change)),
        }
    }

    fn carry_out(&self, messenger: &Messenger) {
        loop {
            let output = self.topics.lock().poll_output();
            match output {
                Some(TopicOutput::Send { to, gossip }) => {
                    send_gossip(messenger, to, &GossipMessage::Topic(gossip));
                }
                Some(TopicOutput::Deliver(message)) => self.deliver(message),
                None => return,
            }
        }
    }

    fn deliver(&self, Published { id, topic, payload }: Published) {
        if topic == CHANGES {
            if let Ok(change) = postcard::from_bytes(&payload) {
                self.changed(change);
            }
        } else if let Some(subscribers) = self.subscribers.lock().get(&topic) {
            // The last subscriber may have gone.
            let _ = subscribers.send(TopicMessage { from: id.from, payload });
        }
    }

    fn changed(&self, change: Change) {
        if self.state.lock().merge(&change) {
            let _ = self.changes.lock().send((change.key, change.value));
        }
    }

    pub(crate) fn publish(&self, messenger: &Messenger, topic: &str, payload: Bytes) {
        if let Some(subscribers) = self.subscribers.lock().get(topic) {
            let _ = subscribers.send(TopicMessage { from: self.own, payload: payload.clone() });
        }
        self.topics.lock().publish(topic, payload);
        self.carry_out(messenger);
    }

    pub(crate) fn subscribe(&self, topic: &str) -> Subscription {
        let mut subscribers = self.subscribers.lock();
        subscribers.retain(|_, subscribers| subscribers.receiver_count() > 0);
        let topic =
            subscribers.entry(topic.to_owned()).or_insert_with(|| broadcast::Sender::new(MAX_SUBSCRIBER_LAG));
        Subscription(CountingReader::new(topic.subscribe()))
    }

    pub(crate) fn last(&self, topic: &str) -> Option<TopicMessage> {
        let topics = self.topics.lock();
        topics.last(topic).map(|last| TopicMessage { from: last.id.from, payload: last.payload.clone() })
    }

    /// Ends all subscriptions and all readers of the shared state.
    pub(crate) fn close(&self) {
        self.subscribers.lock().clear();
        *self.changes.lock() = broadcast::Sender::new(1);
    }

    fn write(&self, messenger: &Messenger, key: &str, value: Option<Bytes>) -> Result<(), WriteError> {
        let change = self.state.lock().write(self.clock.unix_ms(), key, value.clone())?;
        let _ = self.changes.lock().send((key.to_owned(), value));
        let payload = postcard::to_vec(&change).unwrap_or_default();
        self.topics.lock().publish(CHANGES, payload.into());
        self.carry_out(messenger);
        Ok(())
    }
}

fn send_gossip(messenger: &Messenger, to: NodeId, talk: &GossipMessage) {
    messenger.gossip(to, postcard::to_vec(talk).unwrap_or_default().into());
}

/// As many messages as the changes need.
fn send_changes(messenger: &Messenger, to: NodeId, changes: Vec<Change>) {
    let (mut part, mut len) = (Vec::new(), 0);
    for change in changes {
        len += change.key.len() + change.value.as_ref().map_or(0, Bytes::len);
        part.push(change);
        if len >= MAX_CHANGES_LEN {
            send_gossip(messenger, to, &GossipMessage::Changes(std::mem::take(&mut part)));
            len = 0;
        }
    }
    if !part.is_empty() {
        send_gossip(messenger, to, &GossipMessage::Changes(part));
    }
}

/// The messages of a topic from the subscription on, also as a [`Stream`]. Made by [`Cluster::subscribe`](crate::Cluster::subscribe).
#[derive(Debug)]
pub struct Subscription(CountingReader<TopicMessage>);

impl Subscription {
    /// The next message; `None` once this member has left. Cancelling loses nothing.
    pub async fn next(&mut self) -> Option<TopicMessage> {
        self.0.next().await
    }

    /// How many messages this subscriber has missed so far because it was more than 1,024 behind. It delays no other.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.0.missed
    }
}

/// As [`Subscription::next`].
impl Stream for Subscription {
    type Item = TopicMessage;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<TopicMessage>> {
        self.0.poll_next(cx)
    }
}

/// Changes of the shared state, also as a [`Stream`]. Made by [`State::changes`].
#[derive(Debug)]
pub struct StateChanges(CountingReader<StateChange>);

impl StateChanges {
    /// The next change; `None` once this member has left. Cancelling loses nothing.
    pub async fn next(&mut self) -> Option<StateChange> {
        self.0.next().await
    }

    /// How many changes this reader has missed so far because it was more than 1,024 behind. [`State::all`] has the present values.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.0.missed
    }
}

/// As [`StateChanges::next`].
impl Stream for StateChanges {
    type Item = StateChange;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<StateChange>> {
        self.0.poll_next(cx)
    }
}

/// A small map that all members write and all have. Made by [`Cluster::state`](crate::Cluster::state).
///
/// The last write of a key wins, on all members alike. Writes reach the others within a few round trips, and a member that was
/// away within seconds after it is back. Do not use it for writes that need consensus.
#[derive(Debug, Clone, Copy)]
pub struct State<'a> {
    pub(crate) gossip: &'a Gossip,
    pub(crate) messenger: &'a Messenger,
}

impl State<'_> {
    /// A value, as this member knows it.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Bytes> {
        self.gossip.state.lock().get(key).cloned()
    }

    /// All keys with their values, in the order of the keys.
    #[must_use]
    pub fn all(&self) -> Vec<(String, Bytes)> {
        let state = self.gossip.state.lock();
        state.iter().map(|(key, value)| (key.to_owned(), value.clone())).collect()
    }

    /// Writes a value. Each member's keys and values are limited to 1 MiB in total.
    ///
    /// # Errors
    /// [`WriteError`]; nothing has changed.
    #[allow(clippy::unused_async, reason = "may need to await in a future release")]
    pub async fn set(&self, key: &str, value: impl Into<Bytes>) -> Result<(), WriteError> {
        self.gossip.write(self.messenger, key, Some(value.into()))
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// [`WriteError::Key`].
    #[allow(clippy::unused_async, reason = "may need to await in a future release")]
    pub async fn delete(&self, key: &str) -> Result<(), WriteError> {
        self.gossip.write(self.messenger, key, None)
    }

    /// Buffers changes for the first reader, because other members' state may arrive before the start has returned.
    pub(crate) fn keep_first_changes(&self) {
        *self.gossip.first_changes.lock() = Some(self.gossip.changes.lock().subscribe());
    }

    /// Returns the changes from now on, including this member's own. A first reader right after the member's start also gets the
    /// changes since the start.
    #[must_use]
    pub fn changes(&self) -> StateChanges {
        StateChanges(CountingReader::new(self.watch()))
    }

    /// Changes from now on, as a channel.
    #[must_use]
    pub fn watch(&self) -> broadcast::Receiver<StateChange> {
        let first = self.gossip.first_changes.lock().take();
        first.unwrap_or_else(|| self.gossip.changes.lock().subscribe())
    }
}
