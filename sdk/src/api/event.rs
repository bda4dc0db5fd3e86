//! Events that report changes to a node and its peers.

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

/// A change in the state of a node or one of its peers.
///
/// Use [`Node::events`] to subscribe to events. [`Event::Rejected`], [`Event::GivenUp`],
/// [`Event::TaskFailed`] and [`Event::Left`] are final. Each of them means that the node has shut
/// down and cannot be restarted.
///
/// [`Node::events`]: crate::Node::events
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// The node joined the cluster and is online. This event is also emitted after every reconnect.
    Joined {
        /// The ID of this node.
        id: NodeId,
        /// The name of the cluster.
        cluster: String,
        /// The configured network type of the cluster.
        kind: ClusterNetwork,
        /// Whether the cluster is currently operating as private or public.
        effective: EffectiveNetwork,
        /// `true` if the node was already a member and has rejoined. When replicated servers elect
        /// a new leader, the node can rejoin without a preceding [`Event::Disconnected`].
        again: bool,
        /// The URL or seed address of the server that admitted the node, exactly as configured.
        server: String,
    },
    /// The server determined how the node can be reached.
    ///
    /// This event is emitted again whenever [`Classification::reachability`] changes.
    Classified(Classification),
    /// The cluster changed from effectively private to effectively public, or vice versa.
    ///
    /// The server rechecks all members against its admission rules. A node that no longer qualifies
    /// gets a one-minute grace period. If it still does not qualify then, it receives
    /// [`Event::Rejected`] if it has never qualified for a public cluster. Otherwise, and after a
    /// change to private, it receives [`Event::Disconnected`] and keeps trying.
    ClusterChanged {
        /// Whether the cluster is now operating as private or public.
        effective: EffectiveNetwork,
    },
    /// The node discovered how its NAT behaves.
    ///
    /// This event is emitted again when the node learns more. When the node moves to another
    /// network, all properties become unknown until they have been measured again.
    Behavior(NatBehavior),
    /// A peer came online, or the information about an online peer changed.
    PeerJoined(Peer),
    /// A peer went offline.
    PeerLeft(NodeId),
    /// An operator removed a peer from the cluster.
    PeerRemoved(NodeId),
    /// The node is disconnected from the server.
    ///
    /// The node reconnects automatically, and existing paths to peers are not affected. This
    /// includes a node that fails a check that it has passed before, for example because UDP is
    /// temporarily blocked. [`Node::server_error`] describes the cause.
    ///
    /// [`Node::server_error`]: crate::Node::server_error
    Disconnected {
        /// The reason the server gave for closing the connection, if any.
        refusal: Option<Refusal>,
        /// The delay before the next connection attempt.
        retry_in: Duration,
    },
    /// The server rejected the node's identity or credentials, or the node failed a check that it
    /// has never passed. This is the final event.
    Rejected(Refusal),
    /// The node could not join any server within the limit set by [`Builder::give_up_after`]. This
    /// is the final event.
    ///
    /// The string describes the failure for each server.
    ///
    /// [`Builder::give_up_after`]: crate::Builder::give_up_after
    GivenUp(String),
    /// The node shut down because a background task failed. This is the final event.
    TaskFailed(TaskFailure),
    /// The node left the cluster after a call to [`Node::leave`]. This is the final event.
    ///
    /// [`Node::leave`]: crate::Node::leave
    Left,
    /// The subscriber fell behind, and the given number of events were skipped.
    ///
    /// Call [`Node::peers`] to get the current list of peers.
    ///
    /// [`Node::peers`]: crate::Node::peers
    Missed(u64),
}

/// The server's assessment of how a node can be reached.
///
/// Returned by [`Node::class`] and reported by [`Event::Classified`].
///
/// [`Node::class`]: crate::Node::class
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Classification {
    /// The network class that the server assigned to the node.
    pub class: NetworkClass,
    /// How the server determined the class.
    pub evidence: Evidence,
    /// The node's address as seen by the server. If there are several, a public one is preferred.
    pub observed: Option<SocketAddr>,
    /// Whether the node can be reached only through a relay.
    pub relayed: bool,
}

impl Classification {
    /// Returns how peers outside the node's private network can reach it.
    #[must_use]
    pub fn reachability(&self) -> Reachability {
        Reachability::of(self.class, self.relayed, self.observed)
    }
}

/// Another node in the cluster that is online.
///
/// Returned by [`Node::peers`] and reported by [`Event::PeerJoined`].
///
/// [`Node::peers`]: crate::Node::peers
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The peer's ID, which is its public key.
    pub id: NodeId,
    /// The peer's name.
    pub name: String,
    /// The peer's network class, or `None` if the server has not determined it yet.
    pub class: Option<NetworkClass>,
    /// Whether the peer can be reached only through a relay.
    pub relayed: bool,
}

/// A subscription to a node's events, created by [`Node::events`].
///
/// Receive events with [`Events::next`], or through the [`Stream`] implementation. The first events
/// describe the node's current state, including an [`Event::PeerJoined`] for each peer that is
/// already online.
///
/// Up to 256 events are buffered. If you fall further behind, the oldest ones are replaced with an
/// [`Event::Missed`]. A subscription does not keep the node alive.
///
/// [`Node::events`]: crate::Node::events
#[derive(Debug)]
pub struct Events {
    present: VecDeque<Event>,
    /// Resolves to the next event, and returns the receiver for reuse.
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

    /// Waits for the next event.
    ///
    /// Returns `None` once the node has shut down and all remaining events have been received.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is used in `tokio::select!` and another branch completes
    /// first, no event is lost.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut events = node.events();
    /// while let Some(event) = events.next().await {
    ///     println!("{event:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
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
