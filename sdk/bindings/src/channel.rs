//! A message channel that keeps its room open.

use std::sync::Arc;

use meetpoint::messages::{Message, Missed, Payload};
use meetpoint::{PeerRef, RoomMember};

use crate::failure::Failure;
use crate::room::Room;

/// A [`meetpoint::messages::Channel`] that prevents its room from being garbage-collected. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Channel {
    pub(crate) inner: meetpoint::messages::Channel,
    pub(crate) room: Arc<Room>,
}

impl Channel {
    /// Queues a message for the member with the given name or ID, or for all members.
    ///
    /// Messages are sent in the order of the calls. The returned future only applies backpressure,
    /// and may be dropped.
    ///
    /// # Errors
    /// As [`meetpoint::messages::Channel::send`] and [`meetpoint::messages::Channel::broadcast`].
    pub fn send(
        &self,
        to: Option<&str>,
        data: &Payload,
    ) -> Result<impl Future<Output = ()> + Send + use<>, Failure> {
        self.inner.enqueue(to.map(PeerRef::from).as_ref(), data).map_err(|error| self.room.explain(error))
    }

    /// Waits for the next message. This is cancel safe.
    ///
    /// # Errors
    /// As [`Room::next`].
    pub async fn recv(&self) -> Result<Message, Failure> {
        self.inner.recv().await.map_err(|error| self.room.explain(error))
    }

    /// See [`meetpoint::messages::Channel::missed`].
    pub async fn missed(&self) -> Option<Missed> {
        self.inner.missed().await
    }

    /// See [`meetpoint::messages::Channel::next_gap`].
    pub async fn next_gap(&self) -> Option<Arc<RoomMember>> {
        self.inner.next_gap().await
    }

    /// See [`meetpoint::messages::Channel::flush`].
    pub async fn flush(&self) -> Vec<Arc<RoomMember>> {
        self.inner.flush().await
    }
}
