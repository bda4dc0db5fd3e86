//! Delivers messages to a shard's thread.
//!
//! The inbox is a bounded channel combined with a waker. The waker is needed because the thread
//! blocks on its sockets instead of running in the async runtime.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;

use meetpoint_io::frame_queue;
use meetpoint_turn::{Addresses, ListenerId, RelayId, RelayPolicy, ShardId, ShardMessage};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::stun_channel::StunRequest;

use super::batch::Batch;
use super::query::Query;
use super::system::Wakeup;

/// The most messages that wait for a shard.
const MAX_WAITING_MESSAGES: usize = 2048;
/// The most of them from senders that wait for room. When there are more, the readers of TCP connections wait, and so TCP slows
/// the clients down. The rest is for other shards, which can't wait: one fast connection would otherwise take every free place.
const MAX_BACKPRESSURED_MESSAGES: usize = 1024;

/// A message in the channel, with its sender's place among [`MAX_BACKPRESSURED_MESSAGES`].
type Queued = (Message, Option<OwnedSemaphorePermit>);

/// An event of a TCP or TLS connection, for its shard.
#[derive(Debug)]
pub(crate) enum StreamInput {
    /// The connection is open. Messages for the client go to `replies`; if that is full, they are lost, as datagrams would be.
    Opened { listener: ListenerId, source: SocketAddr, replies: frame_queue::Sender },
    /// A whole STUN message, or ChannelData with its padding.
    Frame { listener: ListenerId, source: SocketAddr, bytes: Vec<u8> },
    /// The connection has ended.
    Closed { listener: ListenerId, source: SocketAddr },
}

/// One shard's handle to a shared port.
#[derive(Debug)]
pub(crate) struct SharedHandle {
    pub(super) id: RelayId,
    pub(super) socket: Arc<UdpSocket>,
    /// Whether this shard reads the socket. The others only send.
    pub(super) is_reader: bool,
}

/// A message to a shard.
#[derive(Debug)]
pub(crate) enum Message {
    /// An event of a TCP or TLS connection.
    Stream(StreamInput),
    /// A request of the broker.
    Broker(StunRequest),
    /// A query of a [`RelayHandle`](super::RelayHandle).
    Query(Query),
    /// The relay's policy from now on.
    Policy(Box<RelayPolicy>),
    /// The server's addresses from now on.
    Addresses(Box<Addresses>),
    /// Packets from clients of another shard to clients of this one.
    Inside(Batch),
    /// A message from the STUN machine of another shard.
    FromShard(ShardMessage),
    /// A relay socket that another shard hands over to this one, with the message of its machine.
    /// There is no socket if allocations share ports.
    Adopt(Option<Arc<UdpSocket>>, ShardMessage),
    /// The socket of a shared port.
    SharedSocket(SharedHandle),
}

/// The shard's thread has ended, and so the server ends.
#[derive(Debug, thiserror::Error)]
#[error("server is shutting down")]
pub(crate) struct ShardGone;

/// The sending end of a shard's channel.
#[derive(Debug, Clone)]
pub(crate) struct Inbox {
    sender: mpsc::Sender<Queued>,
    backpressure: Arc<Semaphore>,
    wake: Arc<Wakeup>,
}

impl Inbox {
    /// Makes a channel, and returns both ends.
    pub(crate) fn new() -> io::Result<(Self, InboxReceiver)> {
        let wake = Arc::new(Wakeup::new()?);
        let (sender, receiver) = mpsc::channel(MAX_WAITING_MESSAGES);
        let backpressure = Arc::new(Semaphore::new(MAX_BACKPRESSURED_MESSAGES));
        Ok((Self { sender, backpressure, wake: Arc::clone(&wake) }, InboxReceiver { receiver, wake }))
    }

    /// Sends a message, and waits for room if the channel is full.
    pub(crate) async fn send(&self, message: Message) -> Result<(), ShardGone> {
        let place = Arc::clone(&self.backpressure).acquire_owned().await.map_err(|_| ShardGone)?;
        self.sender.send((message, Some(place))).await.map_err(|_| ShardGone)?;
        self.wake();
        Ok(())
    }

    /// Sends a message without waiting. Returns false if there is no room, or the shard's thread has ended.
    pub(crate) fn try_send(&self, message: Message) -> bool {
        let is_sent = self.sender.try_send((message, None)).is_ok();
        if is_sent {
            self.wake();
        }
        is_sent
    }

    /// Wakes the thread, even if there is no message.
    pub(super) fn wake(&self) {
        self.wake.wake();
    }
}

/// The receiving end of a shard's channel.
#[derive(Debug)]
pub(crate) struct InboxReceiver {
    receiver: mpsc::Receiver<Queued>,
    wake: Arc<Wakeup>,
}

impl InboxReceiver {
    /// The next message, if there is one. When there is none, the wake-up is reset and the channel is checked once more, so
    /// that a later message wakes the thread again.
    pub(crate) fn next(&mut self) -> Option<Message> {
        let (message, _place) = self.receiver.try_recv().ok().or_else(|| {
            self.wake.reset();
            self.receiver.try_recv().ok()
        })?;
        Some(message)
    }

    pub(super) fn wakeup(&self) -> &Wakeup {
        &self.wake
    }
}

/// The inboxes of all shards.
#[derive(Debug, Clone)]
pub(crate) struct Inboxes(Arc<[Inbox]>);

impl Inboxes {
    pub(crate) fn new(inboxes: Vec<Inbox>) -> Self {
        Self(inboxes.into())
    }

    /// All inboxes, in the order of the shards' ids.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Inbox> {
        self.0.iter()
    }

    pub(super) fn at(&self, shard: ShardId) -> Option<&Inbox> {
        self.0.get(usize::from(shard.0))
    }

    /// The inbox of the shard that has the connections from this source.
    pub(crate) fn of(&self, source: SocketAddr) -> Option<&Inbox> {
        let index = usize::from(source.port()).checked_rem(self.0.len())?;
        self.0.get(index)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Waker};

    use super::*;

    fn message() -> Message {
        Message::Inside(Batch::default())
    }

    fn is_ready(sending: Pin<&mut impl Future>) -> bool {
        sending.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    /// Sends as a fast TCP client does, until the inbox makes it wait.
    fn fill(inbox: &Inbox) {
        while is_ready(pin!(inbox.send(message()))) {}
    }

    #[test]
    fn fast_connection_leaves_room_for_datagrams_of_other_shards() {
        let (inbox, mut messages) = Inbox::new().unwrap();
        fill(&inbox);
        let mut waiting = pin!(inbox.send(message()));
        assert!(!is_ready(waiting.as_mut()));
        assert!(inbox.try_send(message()));
        assert!(messages.next().is_some());
        assert!(is_ready(waiting));
    }

    #[test]
    fn waiting_connection_is_released_when_the_shard_ends() {
        let (inbox, messages) = Inbox::new().unwrap();
        fill(&inbox);
        let mut waiting = pin!(inbox.send(message()));
        assert!(!is_ready(waiting.as_mut()));
        drop(messages);
        assert!(is_ready(waiting));
    }
}
