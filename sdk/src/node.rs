//! A node: a member of a cluster, as the application sees it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::wire::{MemberReport, Offer};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, NodeId, Reachability};
use tokio::sync::{mpsc, oneshot, watch};

use crate::api::command::Command;
use crate::api::connection::Connection;
use crate::api::context::NodeContext;
use crate::api::event::{Classification, Events, Peer};
use crate::api::lease::{self, Lease, LeaseError};
use crate::api::protocol::{ConnectError, Dialer, PeerRef, Protocol};
use crate::api::room::{Room, RoomError};
use crate::api::shared::Shared;
use crate::driver::Stage;
use crate::node::addons::Addons;
use crate::node::shutdown::Shutdown;
use crate::node::start_error::{StartError, parse_secrets};
use crate::quic::ProtocolError;
use crate::server::signed_request::SignedRequest;
use crate::server::stream::OpenError;
use crate::socket::mux::{Mux, SocketStats};
use crate::tasks::{TaskFailure, Tasks};

mod addons;
pub(crate) mod builder;
mod explain;
mod first_join;
mod power;
mod shutdown;
pub(crate) mod start_error;
#[cfg(test)]
mod tests;
pub(crate) mod text;

/// A member of a cluster. Clones are cheap, and are the same node.
///
/// The node ends by [`Node::leave`], or without a goodbye to the server when the last clone is dropped. Its connections
/// [linger](crate::Builder::linger) in both cases. A drop does that in the background, except outside the tasks of a multi-threaded runtime, as
/// at the end of `main`: there it blocks until the connections are closed.
#[derive(Debug, Clone)]
pub struct Node {
    name: Arc<str>,
    context: Arc<NodeContext>,
    /// The protocol of [`Node::connect`] and [`Node::accept`].
    protocol: Protocol,
    addons: Arc<Addons>,
    mux: Arc<Mux>,
    stage: watch::Receiver<Stage>,
    shutdown: Arc<Shutdown>,
}

/// Protocols of nodes themselves begin with this.
const RESERVED: &str = "meetpoint";

/// The parts of a started node, from [`Builder::start`].
struct Started {
    name: String,
    context: NodeContext,
    protocol: Protocol,
    addons: Addons,
    mux: Arc<Mux>,
    stage: watch::Receiver<Stage>,
}

impl Node {
    fn new(started: Started) -> Self {
        let Started { name, context, protocol, addons, mux, stage } = started;
        let shutdown = Arc::new(Shutdown::new(context.dialer.clone(), context.cancel.clone()));
        Self {
            name: name.into(),
            context: context.into(),
            protocol,
            addons: addons.into(),
            mux,
            stage,
            shutdown,
        }
    }

    /// This node's key.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.dialer().id
    }

    /// The name with which this node was built, or that its first pass gave it.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The name by which the cluster knows this node. It differs from [`Node::name`] if the node is
    /// [`renamable`](crate::Builder::renamable) and the operator has renamed it, and changes only with an
    /// [`Event::Joined`](crate::Event::Joined).
    #[must_use]
    pub fn current_name(&self) -> String {
        let membership = self.shared().membership();
        membership.map_or_else(|| self.name().to_owned(), |membership| membership.certificate.name)
    }

    /// The cluster's name.
    #[must_use]
    pub fn cluster(&self) -> &str {
        self.context.cluster.as_str()
    }

    /// The cluster's network type, and its effective network now.
    #[must_use]
    pub fn network(&self) -> Option<(ClusterNetwork, EffectiveNetwork)> {
        self.shared().network()
    }

    /// How this node can be reached, as its server found out; `None` until the server knows.
    #[must_use]
    pub fn class(&self) -> Option<Classification> {
        self.shared().classification()
    }

    /// How peers outside this node's private network reach it; `None` until the server has classified it.
    #[must_use]
    pub fn reachability(&self) -> Option<Reachability> {
        self.class().map(|found| found.reachability())
    }

    /// The public addresses at which a server has last observed this node by STUN, one for each IP family at most. They outlast the loss of
    /// the server. There are none in an effectively PRIVATE cluster, in a network without UDP, or if the node has ended.
    /// Cancelling has no effect.
    pub async fn observed_addrs(&self) -> Vec<SocketAddr> {
        let (reply, answer) = oneshot::channel();
        // If the node has ended, the reply is dropped.
        let _ = self.commands().send(Command::ObservedAddrs(reply)).await;
        answer.await.unwrap_or_default()
    }

    /// The newest membership certificate and the cluster's key, in one line. With it this node can join at a server that is not the
    /// cluster's home ([`Builder::membership`](crate::Builder::membership)). It is no secret, and of use only with this node's key. It is
    /// valid for a day and renewed in time while the node is at the cluster's home server.
    ///
    /// `None` with a pass or under access rules, which only the home server knows. Delete a stored one then.
    #[must_use]
    pub fn membership(&self) -> Option<String> {
        let membership = self.shared().membership().filter(|_| !self.shared().needs_home());
        membership.map(|membership| membership.to_string())
    }

    /// Replaces the cluster secrets with which the node joins, the newest first. The node stays connected. A cancelled call changes nothing.
    ///
    /// # Errors
    /// [`StartError`] if one is not a secret, if there are more than eight, or if the node has ended. Then nothing has changed.
    pub async fn set_cluster_secrets(&self, secrets: &[String]) -> Result<(), StartError> {
        let secrets = parse_secrets(secrets)?;
        let ended = |_| StartError::Io("this node has shut down; start a new one".to_owned());
        self.commands().send(Command::Secrets(secrets)).await.map_err(ended)
    }

    /// Why this node has no server ([`Event::Disconnected`](crate::Event::Disconnected)): what happened when each was last tried. `None`
    /// while it has one.
    #[must_use]
    pub fn server_error(&self) -> Option<String> {
        self.shared().server_error()
    }

    /// The failure of a background task that has ended this node, if any. Calls then fail with `NodeEnded`.
    #[must_use]
    pub fn task_failure(&self) -> Option<TaskFailure> {
        self.tasks().failure()
    }

    /// By how many milliseconds this machine's clock is ahead of the server's; negative if it is behind. It is measured at each join and
    /// renewal of the membership, and soon after the clock was set.
    #[must_use]
    pub fn clock_ahead_ms(&self) -> Option<i64> {
        self.shared().clock_ahead_ms()
    }

    /// Lets this node join the next cluster of its cluster's name. Without this it refuses a server that shows another cluster key than
    /// before ([`Event::Disconnected`](crate::Event::Disconnected) with [`Code::BadSignature`](crate::Code::BadSignature)), as one does
    /// that has lost its registry. Nothing happens while the node is at a server.
    /// A cancelled call changes nothing.
    pub async fn forget_cluster(&self) {
        let _ = self.commands().send(Command::ForgetCluster).await;
    }

    /// Tells the node of one more server of its cluster, by URL. It goes there when it has lost its server, and is then the only
    /// judge of whether to trust it. Nothing happens if the node has ended or the text is no URL.
    /// A cancelled call changes nothing.
    pub async fn add_server(&self, url: impl Into<String>) {
        let _ = self.commands().send(Command::Server(url.into())).await;
    }

    /// The URLs of the cluster's servers, as its server has named them; none if the cluster has only one. The node goes to these when it
    /// loses its server. They change only with an [`Event::Joined`](crate::Event::Joined). Store them for
    /// [`Builder::known_servers`](crate::Builder::known_servers).
    #[must_use]
    pub fn known_servers(&self) -> Vec<String> {
        self.shared().known_servers()
    }

    /// Tells the server that this node is a member of a cluster layer, such as `meetpoint-cluster`, and how the other members look
    /// from here. The server shows what all members say on its dashboard and at `GET /v1/clusters/{cluster}/members`.
    ///
    /// Each report replaces the previous one, and is repeated after each reconnect. Each list is cut off after 250 nodes. Servers of the
    /// first release are not told. Nothing happens if the node has ended.
    /// A cancelled call changes nothing.
    pub async fn report_members(&self, report: MemberReport) {
        let _ = self.commands().send(Command::Members(report)).await;
    }

    /// Tells the server what other nodes can use here, and who uses it, for the operator: the server shows it on its dashboard and at
    /// `GET /v1/clusters/{cluster}/nodes`. It gives nobody a right to anything.
    ///
    /// Each call replaces the previous offers, which are repeated after each reconnect. Changes are sent once a second at most, so this can
    /// be called at each change. Names have the form of node names (others are left out); 64 offers and 128 users in all are shown. Servers
    /// of the first release are not told. Nothing happens if the node has ended.
    /// A cancelled call changes nothing.
    pub async fn set_offers(&self, offers: Vec<Offer>) {
        let _ = self.commands().send(Command::Offers(offers)).await;
    }

    /// Connects to the cluster's home server for a request that this node signs, such as `GET /path`. `None` while the node is not present
    /// there: another server could repeat the request at the home.
    #[doc(hidden)]
    pub async fn signed_request(&self, request: String) -> Option<Result<SignedRequest, OpenError>> {
        let (home, clock_ahead_ms) = (self.shared().home()?, self.clock_ahead_ms().unwrap_or_default());
        Some(SignedRequest::open(&home, &self.context.key, clock_ahead_ms, request).await)
    }

    /// Whether access rules or a pass apply to this node. Its peers may then be strangers to each other.
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        self.shared().needs_home()
    }

    /// The members that are present, by name, without this node. In a cluster of more than 100 the server announces
    /// only the first 100; every other can be connected to by name or id all the same.
    #[must_use]
    pub fn peers(&self) -> Vec<Peer> {
        self.shared().peers()
    }

    /// The events from now on, after those that describe the present state: that the node has joined, its class, and the peers that
    /// are present.
    #[must_use]
    pub fn events(&self) -> Events {
        self.shared().subscribe()
    }

    /// Datagrams counted since the start.
    #[must_use]
    pub fn socket_stats(&self) -> SocketStats {
        self.mux.stats()
    }

    pub(crate) fn dialer(&self) -> &Dialer {
        self.protocol.dialer()
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.dialer().shared
    }

    fn tasks(&self) -> &Tasks {
        &self.dialer().tasks
    }

    fn commands(&self) -> &mpsc::Sender<Command> {
        &self.dialer().commands
    }

    /// Connects to a peer that is present. The case of its name makes no difference.
    ///
    /// While the node has no server this waits for one, unless there is a path to the peer already. To wait for a limited time, use
    /// [`tokio::time::timeout`].
    ///
    /// Cancelling leaves no connection. The search for a path goes on for some seconds, and other calls for this peer share it.
    ///
    /// # Errors
    /// [`ConnectError`]; nothing is left behind. `PeerOffline` among them if the peer is not here, or no node has this name.
    pub async fn connect(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.protocol.connect(peer).await
    }

    /// Connects to a peer, and waits for it to join if it is not present. If it leaves during the attempt, this waits for its return.
    /// Cancelling is as for [`Node::connect`].
    ///
    /// # Errors
    /// [`ConnectError`]; nothing is left behind.
    pub async fn connect_when_present(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.protocol.connect_when_present(peer).await
    }

    /// The next connection of a peer; `None` once the node has ended. Cancelling loses nothing.
    pub async fn accept(&self) -> Option<Connection> {
        self.protocol.accept().await
    }

    /// Enters a room, whose members see each other. Its name has the form of a node's, but its case counts. If the node's pass lacks the
    /// room, one fresh pass is tried. While the node is not at its home server, this waits. Cancelling leaves the room.
    ///
    /// # Errors
    /// [`RoomError`]; nothing is left behind.
    pub async fn room(&self, name: &str) -> Result<Room, RoomError> {
        self.room_with(name, BTreeMap::new()).await
    }

    /// Enters a room like [`Node::room`], with metadata for its members, within the limits of
    /// [`Builder::metadata`](crate::Builder::metadata). Cancelling leaves the room.
    ///
    /// # Errors
    /// [`RoomError`]; nothing is left behind.
    pub async fn room_with(&self, name: &str, metadata: BTreeMap<String, String>) -> Result<Room, RoomError> {
        Room::enter(self.dialer(), name, metadata).await
    }

    /// Takes a lease: a name that no other node of the cluster holds at the same time. Waits until it is free; whoever has waited longest
    /// gets it first. `ttl` (1 s to 1 h) is the time after which others can have it once this node is gone. Cancelling gives up the
    /// place in the queue, or the lease if it was just granted.
    ///
    /// # Errors
    /// [`LeaseError`]; then this node does not hold it.
    pub async fn lease(&self, name: &str, ttl: Duration) -> Result<Lease, LeaseError> {
        lease::take(self.dialer(), name, ttl, true).await
    }

    /// Takes a lease like [`Node::lease`], but does not wait for another holder. A cancelled call holds no lease.
    ///
    /// # Errors
    /// [`LeaseError`]; [`LeaseError::Held`] says who holds it.
    pub async fn try_lease(&self, name: &str, ttl: Duration) -> Result<Lease, LeaseError> {
        lease::take(self.dialer(), name, ttl, false).await
    }

    /// Decides something for all nodes of the cluster: the first value of up to 255 bytes that any of them writes under a name stays, and
    /// all get that one. It is remembered for a week, or until a node names it in `forget` (64 names at most). While there is no server,
    /// this waits. The value of a cancelled call may be decided.
    ///
    /// # Errors
    /// [`LeaseError`]. After [`LeaseError::Refused`] and [`LeaseError::NodeEnded`] the value may be decided.
    pub fn decide(
        &self,
        name: &str,
        value: &[u8],
        forget: &[&str],
    ) -> impl Future<Output = Result<Vec<u8>, LeaseError>> + Send + use<> {
        lease::decide(self.dialer().clone(), name, value, forget)
    }

    /// Another protocol, with connections of its own beside those of [`Node::connect`] and [`Node::accept`]. The node
    /// accepts it for as long as the handle or a clone of it is held.
    ///
    /// The name (ALPN, RFC 7301) has 1 to 255 bytes and is the same on both sides. End it with a version, as in
    /// `chat/1`. Names that begin with `meetpoint` are the node's own.
    ///
    /// # Errors
    /// [`ProtocolError`]; then nothing has changed.
    pub fn protocol(&self, name: &str) -> Result<Protocol, ProtocolError> {
        if name.starts_with(RESERVED) {
            return Err(ProtocolError::InUse);
        }
        Protocol::new(name, self.dialer().clone())
    }
}
