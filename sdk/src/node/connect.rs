//! Opens and accepts connections to peers.

use super::Node;
use crate::api::connect_error::{ConnectError, WaitingFor};
use crate::api::connection::Connection;
use crate::api::dialer::Wait;
use crate::api::peer_ref::PeerRef;
use crate::api::protocol::Protocol;
use crate::quic::{ConnectError as HandshakeError, PING_PROTOCOL, ProtocolError};

impl Node {
    /// Connects to a peer that is currently online.
    ///
    /// You can specify the peer by name or by ID (see [`PeerRef`]). Names are not case-sensitive.
    /// The peer receives the connection from [`Node::accept`]. To wait for a peer that is offline,
    /// use [`Node::connect_when_present`].
    ///
    /// If this node is disconnected from the server and does not already have a path to the peer,
    /// the call waits until the node reconnects. Use [`tokio::time::timeout`] to limit the wait.
    ///
    /// After a restart of the server, nodes take a moment to reconnect, so the call waits for a
    /// registered peer instead of failing. This grace period ends 10 seconds after a standalone
    /// server starts, or 30 seconds after replicated servers elect a new leader.
    ///
    /// # Errors
    ///
    /// - [`ConnectError::Refused`] if the peer is offline or does not exist
    ///   ([`Code::PeerOffline`]), if no path to it was found ([`Code::NoPath`]), or if access rules
    ///   forbid the protocol ([`Code::AccessDenied`]). In a cluster with access rules, an offline
    ///   or inaccessible peer is usually reported as [`Code::UnknownPeer`], to avoid revealing
    ///   whether it exists. The server can also reject the request with other codes.
    /// - [`ConnectError::Handshake`] if a path was found, but the QUIC handshake failed.
    /// - [`ConnectError::NodeEnded`] if this node has shut down.
    ///
    /// # Cancel safety
    ///
    /// Canceling this method abandons the attempt and leaves no connection open. The search for a
    /// path continues for a few seconds, so another call for the same peer does not have to start
    /// over.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let connection = node.connect("bob").await?;
    /// println!("connected to {}", connection.peer());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Handling a peer that is offline:
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::{Code, ConnectError};
    ///
    /// match node.connect("bob").await {
    ///     Ok(connection) => println!("connected to {}", connection.peer()),
    ///     Err(ConnectError::Refused(refusal)) if refusal.code == Code::PeerOffline => {
    ///         println!("bob is offline");
    ///     }
    ///     Err(error) => return Err(error.into()),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Code::AccessDenied`]: crate::Code::AccessDenied
    /// [`Code::NoPath`]: crate::Code::NoPath
    /// [`Code::PeerOffline`]: crate::Code::PeerOffline
    /// [`Code::UnknownPeer`]: crate::Code::UnknownPeer
    pub async fn connect(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.protocol.handle.connect(peer).await
    }

    /// Connects to a peer, waiting for it to come online if necessary.
    ///
    /// If the peer goes offline during the attempt, this method waits for it to return and tries
    /// again. There is no time limit, so use [`tokio::time::timeout`] if you need one.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Node::connect`], except that it waits if the peer is offline or
    /// has not joined yet.
    ///
    /// # Cancel safety
    ///
    /// As with [`Node::connect`], canceling this method abandons the attempt and leaves no
    /// connection open.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use tokio::time::timeout;
    ///
    /// let connecting = node.connect_when_present("bob");
    /// let connection = timeout(Duration::from_secs(60), connecting).await??;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn connect_when_present(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.protocol.handle.connect_when_present(peer).await
    }

    /// Waits for the next incoming connection, or returns `None` if the node has shut down.
    /// [`Node::state`] then holds the reason.
    ///
    /// This method returns connections that peers open with [`Node::connect`] or
    /// [`Node::connect_when_present`]. Up to 64 of them can be waiting to be accepted, plus one for
    /// each peer after the first. While that queue is full, new connections are closed.
    ///
    /// Until you call this method for the first time, a connection waits for at most 10 seconds and
    /// is then rejected. Ten seconds after the first [`Node::listen`], it is rejected immediately.
    /// Use [`Builder::queue_connections`](crate::Builder::queue_connections) if you start accepting
    /// later than that.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is used in `tokio::select!` and another branch completes
    /// first, no connection is lost.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// # async fn handle(_: meetpoint::Connection) {}
    /// while let Some(connection) = node.accept().await {
    ///     println!("connection from {}", connection.peer_name());
    ///     tokio::spawn(handle(connection));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn accept(&self) -> Option<Connection> {
        self.protocol.accept().await
    }

    /// Registers an application protocol and returns a handle for opening and accepting its
    /// connections.
    ///
    /// Each protocol's connections are separate from those of other protocols and from those made
    /// with [`Node::connect`] and [`Node::accept`]. The node accepts connections for the protocol
    /// until the returned [`Protocol`] and all of its clones are dropped.
    ///
    /// `name` is used as the ALPN identifier (RFC 7301), so both peers must use the same one. It is
    /// a good idea to include a version, as in `chat/1`.
    ///
    /// # Errors
    ///
    /// - [`ProtocolError::Name`] if the name is empty or longer than 255 bytes.
    /// - [`ProtocolError::InUse`] if the protocol is already registered, or if the name starts with
    ///   the reserved prefix `meetpoint`.
    /// - [`ProtocolError::TooMany`] if the node already has 32 protocols, including up to three
    ///   that it uses internally.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let chat = node.protocol("chat/1")?;
    /// let files = node.protocol("files/1")?;
    ///
    /// // A large file transfer does not hold up the chat messages.
    /// let chat_connection = chat.connect("bob").await?;
    /// let file_connection = files.connect("bob").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn protocol(&self, name: &str) -> Result<Protocol, ProtocolError> {
        let registered = self.registered.lock().protocols.remove(name);
        registered.map_or_else(|| Protocol::of_application(name, self.dialer().clone()), Ok)
    }

    /// Returns the step at which an attempt to connect to `peer` currently has to wait.
    ///
    /// Use this to explain a timeout that you have applied yourself.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) {
    /// use std::time::Duration;
    ///
    /// if tokio::time::timeout(Duration::from_secs(5), node.connect("bob")).await.is_err() {
    ///     eprintln!("timed out while waiting for {}", node.waiting_for("bob"));
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn waiting_for(&self, peer: impl Into<PeerRef>) -> WaitingFor {
        self.dialer().waiting_for(&peer.into())
    }

    /// Like [`Node::connect`], but also reaches peers that never call [`Node::accept`].
    #[doc(hidden)]
    pub async fn connect_for_ping(&self, peer: &str) -> Result<Connection, ConnectError> {
        match self.dialer().connect(PING_PROTOCOL, peer.into(), Wait::ForServer).await {
            // Older nodes always accept the default protocol.
            Err(ConnectError::Handshake(HandshakeError::ProtocolNotAccepted)) => self.connect(peer).await,
            outcome => outcome,
        }
    }
}
