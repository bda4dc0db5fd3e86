//! [`Node`], the main entry point of the crate.

use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_agent::Limit;
use meetpoint_proto::wire::{MemberReport, Offer};
use meetpoint_proto::{ClusterNetwork, EffectiveNetwork, NodeId, Reachability};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use crate::api::command::Command;
#[cfg(doc)]
use crate::api::connect_error::ConnectError;
#[cfg(doc)]
use crate::api::connection::Connection;
use crate::api::context::NodeContext;
use crate::api::default_protocol::DefaultProtocol;
use crate::api::dialer::Dialer;
use crate::api::event::{Classification, Events, Peer};
use crate::api::shared::Shared;
use crate::api::state::NodeState;
use crate::driver::Stage;
use crate::node::addons::Addons;
use crate::node::builder::Registered;
use crate::node::shutdown::Shutdown;
use crate::node::start_error::{StartError, parse_secrets};
#[cfg(not(target_family = "wasm"))]
use crate::server::signed_request::SignedRequest;
#[cfg(not(target_family = "wasm"))]
use crate::server::stream::OpenError;
use crate::socket::mux::{Mux, SocketStats};
use crate::tasks::{TaskFailure, Tasks};

#[cfg_attr(target_family = "wasm", path = "node/web/addons.rs")]
mod addons;
pub(crate) mod builder;
mod connect;
mod coordination;
mod explain;
mod first_join;
#[cfg(target_family = "wasm")]
#[path = "node/web/lifecycle.rs"]
mod lifecycle;
mod power;
mod shutdown;
pub(crate) mod start_error;
#[cfg(test)]
mod tests;
pub(crate) mod text;
pub(crate) mod transient;

/// A member of a cluster, which can connect to other members and accept connections from them.
///
/// Create a node with [`Node::builder`]. It runs on the Tokio runtime that started it, and on one
/// background thread that all nodes of that runtime share. It reconnects automatically if it loses
/// its connection to the server.
///
/// `Node` is cheap to clone, and all clones refer to the same node.
///
/// # Shutdown
///
/// Call [`Node::leave`] to shut down gracefully. The node also shuts down when its last clone is
/// dropped, but in that case it does not notify the server. Each [`Stream`], [`Listener`] and
/// `Connector` counts as a clone. Whether the node leaves or is dropped, open connections first
/// [linger](crate::Builder::linger) to deliver the data that has already been written.
///
/// After a drop, lingering normally happens in the background. However, if the node runs on a
/// multi-threaded runtime and is dropped outside of a task, as at the end of `#[tokio::main]`, the
/// drop blocks until the connections are closed.
///
/// If the runtime shuts down while the node is still running, the node shuts down too, and dropping
/// the runtime blocks until the connections have lingered.
///
/// After the node has shut down, you can still read data that has already arrived, but any other
/// operation fails immediately.
///
/// # Examples
///
/// ```no_run
/// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
/// use meetpoint::Node;
///
/// let node = Node::builder("https://rendezvous.example:8080")
///     .name("alice")
///     .join_token(token)
///     .start()
///     .await?;
///
/// let connection = node.connect("bob").await?;
/// let mut send = connection.open_uni().await?;
/// send.write_all(b"hello").await?;
/// send.finish()?;
///
/// node.leave().await;
/// # Ok(())
/// # }
/// ```
///
/// [`Listener`]: crate::Listener
/// [`Stream`]: crate::Stream
#[derive(Debug, Clone)]
pub struct Node {
    name: Arc<str>,
    context: Arc<NodeContext>,
    /// The default protocol, used by [`Node::connect`] and [`Node::accept`].
    pub(crate) protocol: DefaultProtocol,
    pub(crate) registered: Arc<Mutex<Registered>>,
    addons: Arc<Addons>,
    mux: Arc<Mux>,
    stage: watch::Receiver<Stage>,
    shutdown: Arc<Shutdown>,
}

/// The components that [`Builder::start`] assembles into a node.
///
/// [`Builder::start`]: crate::Builder::start
struct Started {
    name: String,
    context: NodeContext,
    protocol: DefaultProtocol,
    registered: Registered,
    addons: Addons,
    mux: Arc<Mux>,
    stage: watch::Receiver<Stage>,
}

impl Node {
    fn new(started: Started) -> Self {
        let Started { name, context, protocol, registered, addons, mux, stage } = started;
        #[cfg(target_family = "wasm")]
        lifecycle::follow(&context);

        let shutdown = Arc::new(Shutdown::new(context.dialer.clone(), context.cancel.clone()));
        Self {
            name: name.into(),
            context: context.into(),
            protocol,
            registered: Arc::new(Mutex::new(registered)),
            addons: addons.into(),
            mux,
            stage,
            shutdown,
        }
    }

    /// Returns the ID of this node, which is its public key.
    ///
    /// By default, the ID changes each time the node starts. For a stable ID, provide a key with
    /// [`Builder::key_file`] or [`Builder::key`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// println!("{} has the ID {}", node.name(), node.id());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::key`]: crate::Builder::key
    /// [`Builder::key_file`]: crate::Builder::key_file
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.dialer().id
    }

    /// Returns the name this node started with.
    ///
    /// This is the value given to [`Builder::name`] or, if the node joins with a
    /// [pass](crate::Builder::pass), the name assigned by its first pass. It never changes. If the
    /// node can be renamed, use [`Node::current_name`] instead.
    ///
    /// [`Builder::name`]: crate::Builder::name
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns this node's current name in the cluster.
    ///
    /// This differs from [`Node::name`] if the node is [renamable](crate::Builder::renamable) and
    /// the operator has renamed it. Every change is accompanied by an [`Event::Joined`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// if node.current_name() != node.name() {
    ///     println!("this node was renamed to {}", node.current_name());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Event::Joined`]: crate::Event::Joined
    #[must_use]
    pub fn current_name(&self) -> String {
        let membership = self.shared().membership();
        membership.map_or_else(|| self.name().to_owned(), |membership| membership.certificate.name)
    }

    /// Returns the name of the cluster this node belongs to.
    #[must_use]
    pub fn cluster(&self) -> &str {
        self.context.cluster.as_str()
    }

    /// Returns a watch channel with this node's connection to the server, the cluster's effective
    /// network, and the node's reachability and NAT.
    ///
    /// The channel always holds the latest state, so you cannot fall behind. It closes after the
    /// node has shut down, which makes `changed` and `wait_for` return an error. As with any watch
    /// channel, drop a borrowed value promptly, because it blocks the node's next update.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::NodeState;
    ///
    /// // Wait until peers on the internet can connect to this node.
    /// node.state().wait_for(NodeState::is_upgraded).await?;
    ///
    /// let mut state = node.state();
    /// while state.changed().await.is_ok() {
    ///     println!("{:?}", *state.borrow_and_update());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn state(&self) -> watch::Receiver<NodeState> {
        self.shared().summary()
    }

    /// Returns the cluster's configured network type and whether it is currently operating as
    /// private or public.
    ///
    /// A `DYNAMIC` cluster operates as private until a public seed (an address at which nodes can
    /// reach the server) is registered. Changes are reported by [`Event::ClusterChanged`]. Returns
    /// `None` if the node has not received this information from the server yet.
    ///
    /// [`Event::ClusterChanged`]: crate::Event::ClusterChanged
    #[must_use]
    pub fn network(&self) -> Option<(ClusterNetwork, EffectiveNetwork)> {
        self.shared().network()
    }

    /// Returns the server's classification of this node's network.
    ///
    /// Returns `None` until the server has classified the node for the first time. Most
    /// applications only need the summary that [`Node::reachability`] provides.
    #[must_use]
    pub fn class(&self) -> Option<Classification> {
        self.shared().classification()
    }

    /// Returns how peers outside this node's private network can reach it.
    ///
    /// Returns `None` until the server has classified the node. Changes are reported by
    /// [`Event::Classified`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Reachability;
    ///
    /// match node.reachability() {
    ///     Some(Reachability::RelayOnly) => println!("all connections will be relayed"),
    ///     Some(reachability) => println!("reachability: {reachability}"),
    ///     None => println!("not classified yet"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Event::Classified`]: crate::Event::Classified
    #[must_use]
    pub fn reachability(&self) -> Option<Reachability> {
        self.class().map(|found| found.reachability())
    }

    /// Returns this node's public addresses, as most recently observed by a server using STUN.
    ///
    /// There is at most one address per IP family, and the addresses remain available while the
    /// node is disconnected from the server. The list is empty if the cluster is effectively
    /// private, if the network blocks UDP, or if the node has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// for addr in node.observed_addrs().await {
    ///     println!("public address: {addr}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn observed_addrs(&self) -> Vec<SocketAddr> {
        let (reply, answer) = oneshot::channel();
        // If the node has shut down, the reply sender is dropped and the default is returned.
        let _ = self.commands().send(Command::ObservedAddrs(reply)).await;
        answer.await.unwrap_or_default()
    }

    /// Returns this node's latest membership certificate and the cluster's public key, encoded as a
    /// single line of text.
    ///
    /// Store this value and pass it to [`Builder::membership`] on the next start. The node can then
    /// join through servers other than its *home server* (the server that holds the cluster's
    /// registry). The certificate does not need to be kept secret, because it is useless without
    /// this node's private key. It is valid for one day and is renewed automatically while the node
    /// is connected to its home server.
    ///
    /// Returns `None` if the node joins with a [pass](crate::Builder::pass) or is subject to access
    /// rules, because only the home server can enforce those restrictions. In that case, delete any
    /// value that you stored earlier.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// if let Some(membership) = node.membership() {
    ///     std::fs::write("alice.membership", membership)?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::membership`]: crate::Builder::membership
    #[must_use]
    pub fn membership(&self) -> Option<String> {
        let membership = self.shared().membership().filter(|_| !self.shared().needs_home());
        membership.map(|membership| membership.to_string())
    }

    /// Replaces the cluster secrets that the node uses to join.
    ///
    /// List the newest secret first. The node stays connected, so you can use this method to rotate
    /// secrets without a restart. See also [`Builder::cluster_secret`].
    ///
    /// # Errors
    ///
    /// If an error is returned, the node keeps its previous secrets.
    ///
    /// - [`StartError::Secret`] if one of the secrets is malformed.
    /// - [`StartError::TooManySecrets`] if there are more than eight secrets.
    /// - [`StartError::Io`] if the node has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the secrets are not changed.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node, new: String, old: String)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// // Keep the old secret until the server knows the new one.
    /// node.set_cluster_secrets(&[new, old]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::cluster_secret`]: crate::Builder::cluster_secret
    pub async fn set_cluster_secrets(&self, secrets: &[String]) -> Result<(), StartError> {
        let secrets = parse_secrets(secrets)?;
        let ended = |_| StartError::Io("this node has shut down; start a new one".to_owned());
        self.commands().send(Command::Secrets(secrets)).await.map_err(ended)
    }

    /// Returns the reason this node is disconnected from the server, or `None` if it is connected.
    ///
    /// The message describes the latest failure for each server that the node has tried. See also
    /// [`Event::Disconnected`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// if let Some(error) = node.server_error() {
    ///     eprintln!("disconnected from the server: {error}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Event::Disconnected`]: crate::Event::Disconnected
    #[must_use]
    pub fn server_error(&self) -> Option<String> {
        self.shared().server_error()
    }

    /// Returns the background task failure that shut this node down, if there was one.
    ///
    /// After such a failure, other methods return errors such as [`ConnectError::NodeEnded`].
    #[must_use]
    pub fn task_failure(&self) -> Option<TaskFailure> {
        self.tasks().failure()
    }

    /// Returns the offset of the local clock from the server's clock, in milliseconds.
    ///
    /// The value is positive if the local clock is ahead, and negative if it is behind. It is
    /// measured when the node joins, when its membership certificate is renewed, and shortly after
    /// the system clock changes. Returns `None` if the server's time is unknown.
    #[must_use]
    pub fn clock_ahead_ms(&self) -> Option<i64> {
        self.shared().clock_ahead_ms()
    }

    /// Forgets the cluster's public key, so that the node can join a new cluster with the same
    /// name.
    ///
    /// If a server loses its registry, the cluster is recreated with a new key. A node normally
    /// rejects a server whose cluster key has changed and emits [`Event::Disconnected`] with
    /// [`Code::BadSignature`]. Call this method if you want the node to accept the new key. The
    /// call has no effect while the node is connected to a server.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the node keeps the cluster key.
    ///
    /// [`Code::BadSignature`]: crate::Code::BadSignature
    /// [`Event::Disconnected`]: crate::Event::Disconnected
    pub async fn forget_cluster(&self) {
        let _ = self.commands().send(Command::ForgetCluster).await;
    }

    /// Adds a server that the node can fall back to if it loses its current one.
    ///
    /// Adding a server does not make it trusted. The node authenticates it like any other server.
    /// The call has no effect if `url` is invalid or the node has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the server is not added.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// node.add_server("https://backup.example:8080").await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn add_server(&self, url: impl Into<String>) {
        let _ = self.commands().send(Command::Server(url.into())).await;
    }

    /// Returns the URLs of the cluster's servers, as last reported by the server.
    ///
    /// The node falls back to these servers if it loses its current one. The list is empty if the
    /// cluster has only one server. It is updated when the node joins and whenever the [home
    /// server](Node::membership) sends a new list.
    ///
    /// Store the list and pass it to [`Builder::known_servers`], so that the node can start even if
    /// its configured server is unavailable.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// std::fs::write("servers.txt", node.known_servers().join("\n"))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::known_servers`]: crate::Builder::known_servers
    #[must_use]
    pub fn known_servers(&self) -> Vec<String> {
        self.shared().known_servers()
    }

    /// Reports this node's view of the other members' health to the server.
    ///
    /// This method is intended for membership layers built on top of this crate, such as
    /// `meetpoint-cluster`. The server shows the reports from all members on its dashboard and at
    /// `GET /v1/clusters/{cluster}/members`.
    ///
    /// Each report replaces the previous one and is resent automatically after a reconnect. Each
    /// list in the report is truncated to 250 nodes. The call has no effect if the node has shut
    /// down, or if the server is too old to support reports.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the previous report remains in effect.
    #[doc(hidden)]
    pub async fn report_members(&self, report: MemberReport) {
        let _ = self.commands().send(Command::Members(report)).await;
    }

    /// Tells the server which services this node offers and which nodes are using them.
    ///
    /// Each [`Offer`] describes one service. The server shows the services on its dashboard and at
    /// `GET /v1/clusters/{cluster}/nodes`. The list is purely informational and does not grant
    /// access to anything.
    ///
    /// Each call replaces the previous list, and the latest list is resent automatically after a
    /// reconnect. Updates are sent at most once per second, so you can call this method on every
    /// change. Entries that are not valid [node names](crate::Builder::name) are omitted. The
    /// server shows up to 64 services and, across all services, up to 128 nodes that use them. The
    /// call has no effect if the node has shut down, or if the server is too old to support this
    /// feature.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, the previous list remains in effect.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Offer;
    ///
    /// let offer = Offer { name: "ssh".to_owned(), used_by: vec!["bob".to_owned()] };
    /// node.set_offers(vec![offer]).await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_offers(&self, offers: Vec<Offer>) {
        let _ = self.commands().send(Command::Offers(offers)).await;
    }

    /// Opens a connection to the home server for sending a request, such as `GET /path`, signed
    /// with this node's key.
    ///
    /// Returns `None` if the node is not currently connected to its home server. Any other server
    /// could capture the signed request and replay it against the home server.
    #[doc(hidden)]
    #[cfg(not(target_family = "wasm"))]
    pub async fn signed_request(&self, request: String) -> Option<Result<SignedRequest, OpenError>> {
        let (home, clock_ahead_ms) = (self.shared().home()?, self.clock_ahead_ms().unwrap_or_default());
        Some(SignedRequest::open(&home, &self.context.key, clock_ahead_ms, request).await)
    }

    /// Returns `true` if this node is subject to access rules or joins with a
    /// [pass](crate::Builder::pass).
    ///
    /// In either case, do not assume that the node's peers know or trust each other.
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        self.shared().needs_home()
    }

    /// Returns the other nodes that are currently online, sorted by name.
    ///
    /// If the cluster has more than 100 members, the server announces only the first 100. You can
    /// still connect to the others by name or ID. To be notified of changes, use [`Node::events`].
    ///
    /// The list does not change while this node is disconnected. After a restart of the server,
    /// peers have 40 seconds to reconnect before they are removed from it.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// for peer in node.peers() {
    ///     println!("{} ({})", peer.name, peer.id);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn peers(&self) -> Vec<Peer> {
        self.shared().peers()
    }

    /// Subscribes to this node's events.
    ///
    /// The returned stream starts with events that describe the current state: [`Event::Joined`],
    /// [`Event::Classified`] and [`Event::Behavior`](crate::Event::Behavior) if they are known, and
    /// an [`Event::PeerJoined`] for each peer that is online. These are followed by
    /// [`Event::Disconnected`](crate::Event::Disconnected) during an outage, and by the final event
    /// if the node has shut down. After that, the stream yields new events as they occur. Each call
    /// creates an independent subscription.
    ///
    /// Every change has its own event, even if it happened while the node was disconnected.
    /// Applying the events in order therefore gives the same result as [`Node::state`] and
    /// [`Node::peers`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Event;
    ///
    /// let mut events = node.events();
    /// while let Some(event) = events.next().await {
    ///     match event {
    ///         Event::PeerJoined(peer) => println!("{} is online", peer.name),
    ///         Event::PeerLeft(id) => println!("{id} went offline"),
    ///         Event::Disconnected { retry_in, .. } => println!("reconnecting in {retry_in:?}"),
    ///         _ => {}
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Event::Classified`]: crate::Event::Classified
    /// [`Event::Joined`]: crate::Event::Joined
    /// [`Event::PeerJoined`]: crate::Event::PeerJoined
    #[must_use]
    pub fn events(&self) -> Events {
        self.shared().subscribe()
    }

    /// Returns cumulative datagram counters for this node's sockets since the node started.
    ///
    /// For statistics about a single connection, use [`Connection::stats`].
    #[must_use]
    pub fn socket_stats(&self) -> SocketStats {
        self.mux.stats()
    }

    /// Returns each limit that this node has reached since it started, and how often.
    ///
    /// The node also logs a warning for each limit, at most once per minute.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn example(node: meetpoint::Node) {
    /// for (limit, count) in node.limits_reached() {
    ///     println!("reached {} {count} times: {}", limit.name(), limit.advice());
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn limits_reached(&self) -> Vec<(Limit, u64)> {
        self.mux.limits.counts()
    }

    pub(crate) fn dialer(&self) -> &Dialer {
        self.protocol.handle.dialer()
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
}
