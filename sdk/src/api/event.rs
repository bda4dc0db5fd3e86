//! The events of a node.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::Stream;
use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{
    ClusterNetwork, EffectiveNetwork, Evidence, NatBehavior, NetworkClass, NodeId, Reachability,
};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::ReusableBoxFuture;

use crate::tasks::TaskFailure;

/// Something that happened to the node or its peers.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// The node is a member of the cluster and present.
    Joined {
        /// This node.
        id: NodeId,
        /// The cluster's name.
        cluster: String,
        /// The cluster's network type.
        kind: ClusterNetwork,
        /// The effective network that follows from it now.
        effective: EffectiveNetwork,
        /// The node was a member before, and has come back. If only the leader of several servers has changed, no
        /// [`Event::Disconnected`] has come before.
        again: bool,
        /// The server that admitted it, as it was given: a URL, or a seed.
        server: String,
    },
    /// The server found out how the node can be reached. It comes again when [`Classification::reachability`] changes.
    Classified(Classification),
    /// The cluster's effective network has changed, and every member is judged again. A node that no longer fits has a
    /// minute to change that, and then gets [`Event::Rejected`].
    ClusterChanged {
        /// The new effective network.
        effective: EffectiveNetwork,
    },
    /// The node found out what its NAT does.
    Behavior(NatBehavior),
    /// A peer came, or what is known of it changed.
    PeerJoined(Peer),
    /// A peer went away.
    PeerLeft(NodeId),
    /// An operator has removed a peer from the cluster.
    PeerRemoved(NodeId),
    /// The node has no server now. It tries again by itself; paths to peers stay.
    Disconnected {
        /// Why the server has ended the connection, if it said so.
        refusal: Option<Refusal>,
        /// When the next attempt starts.
        retry_in: Duration,
    },
    /// The cluster does not take this node, and trying again would not help. The last event.
    Rejected(Refusal),
    /// No server admitted the node for as long as it was to try
    /// ([`Builder::give_up_after`](crate::Builder::give_up_after)). The text says why, for each server. The last event.
    GivenUp(String),
    /// A background task has failed, and the node has ended with it. The last event; a reader that begins later gets it too.
    TaskFailed(TaskFailure),
    /// The node has left. The last event.
    Left,
    /// This reader was too slow and has missed this many events.
    Missed(u64),
}

/// How a node can be reached, as its server found out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Classification {
    /// The node's class.
    pub class: NetworkClass,
    /// The evidence for the class.
    pub evidence: Evidence,
    /// The address at which the server has observed the node: a public one, if there is any.
    pub observed: Option<SocketAddr>,
    /// Whether the node can only be relayed.
    pub relayed: bool,
}

impl Classification {
    /// How peers outside the node's private network reach it.
    #[must_use]
    pub fn reachability(&self) -> Reachability {
        Reachability::of(self.class, self.relayed, self.observed)
    }
}

/// A member of the cluster that is present.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The peer's key.
    pub id: NodeId,
    /// The peer's name.
    pub name: String,
    /// The peer's network class; `None` until the server knows it.
    pub class: Option<NetworkClass>,
    /// Whether the node can only be relayed.
    pub relayed: bool,
}

/// A reader of events, and a [`Stream`] of them. It begins with the present state: that the node has joined, its class, and an
/// [`Event::PeerJoined`] for each peer that is there already.
#[derive(Debug)]
pub struct Events {
    present: VecDeque<Event>,
    /// Waits for the next event, and gives the receiver back.
    next: ReusableBoxFuture<'static, (Result<Event, RecvError>, broadcast::Receiver<Event>)>,
}

async fn receive(
    mut receiver: broadcast::Receiver<Event>,
) -> (Result<Event, RecvError>, broadcast::Receiver<Event>) {
    (receiver.recv().await, receiver)
}

impl Events {
    pub(crate) fn new(present: VecDeque<Event>, receiver: broadcast::Receiver<Event>) -> Self {
        Self { present, next: ReusableBoxFuture::new(receive(receiver)) }
    }

    /// The next event; `None` once the node has ended. Cancelling loses nothing.
    pub async fn next(&mut self) -> Option<Event> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Events {
    type Item = Event;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        if let Some(event) = self.present.pop_front() {
            return Poll::Ready(Some(event));
        }
        let (event, receiver) = ready!(self.next.poll(cx));
        self.next.set(receive(receiver));
        Poll::Ready(match event {
            Ok(event) => Some(event),
            Err(RecvError::Lagged(count)) => Some(Event::Missed(count)),
            Err(RecvError::Closed) => None,
        })
    }
}
