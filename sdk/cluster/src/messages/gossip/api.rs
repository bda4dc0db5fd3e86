//! The program's view of topics and shared state.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::Stream;
use meetpoint::NodeId;
use meetpoint_cluster_machine::WriteError;
use tokio::sync::broadcast;

use super::Gossip;
use crate::messages::Messenger;
use crate::reader::CountingReader;

/// How many messages of a topic a slow subscriber may lag behind before it misses some.
pub(super) const MAX_SUBSCRIBER_LAG: usize = 1_024;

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

/// The subscribers of one topic.
#[derive(Debug)]
pub(super) struct Subscribers {
    pub(super) messages: broadcast::Sender<TopicMessage>,
    /// The number of messages that have not reached this member.
    pub(super) lost: Arc<AtomicU64>,
}

impl Subscribers {
    pub(super) fn new() -> Self {
        Self { messages: broadcast::Sender::new(MAX_SUBSCRIBER_LAG), lost: Arc::default() }
    }

    pub(super) fn subscribe(&self) -> Subscription {
        let missed = MissedCount {
            skipped: Arc::default(),
            lost: Arc::clone(&self.lost),
            lost_before: self.lost.load(Relaxed),
        };
        Subscription { reader: CountingReader::new(self.messages.subscribe()), missed }
    }
}

/// The number of messages that a [`Subscription`] has missed. It can be read while a task waits for
/// the next message.
#[derive(Debug, Clone)]
pub struct MissedCount {
    /// The messages that have reached this member while the subscriber was too far behind.
    skipped: Arc<AtomicU64>,
    lost: Arc<AtomicU64>,
    lost_before: u64,
}

impl MissedCount {
    /// Returns the current value of [`Subscription::missed`].
    #[must_use]
    pub fn get(&self) -> u64 {
        self.skipped.load(Relaxed) + self.lost.load(Relaxed) - self.lost_before
    }
}

/// The messages of a topic from the subscription on, also as a [`Stream`]. Made by [`Cluster::subscribe`](crate::Cluster::subscribe).
#[derive(Debug)]
pub struct Subscription {
    reader: CountingReader<TopicMessage>,
    missed: MissedCount,
}

impl Subscription {
    /// The next message; `None` once this member has left. Cancelling loses nothing.
    pub async fn next(&mut self) -> Option<TopicMessage> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// Returns how many messages this subscriber has missed, because it was more than 1,024 messages
    /// behind, or because this member's connections were too slow or down for too long.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.missed.get()
    }

    /// Returns a handle that follows [`missed`](Self::missed).
    #[must_use]
    pub fn missed_count(&self) -> MissedCount {
        self.missed.clone()
    }
}

/// As [`Subscription::next`].
impl Stream for Subscription {
    type Item = TopicMessage;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<TopicMessage>> {
        let next = self.reader.poll_next(cx);
        self.missed.skipped.store(self.reader.missed, Relaxed);
        next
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
    pub async fn set(&self, key: &str, value: impl Into<Bytes>) -> Result<(), WriteError> {
        self.gossip.write(self.messenger, key, Some(value.into())).await
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// [`WriteError::Key`].
    pub async fn delete(&self, key: &str) -> Result<(), WriteError> {
        self.gossip.write(self.messenger, key, None).await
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
