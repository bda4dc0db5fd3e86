//! Named application protocols, each with its own connections.
//!
//! All protocols between two nodes share one path, which avoids duplicate NAT mappings and consent
//! checks. Each protocol opens its own QUIC connections over that path, so a bulk transfer on one
//! protocol does not delay the others.
//!
//! In a benchmark, a bulk transfer ran on five streams over a 20 Mbit/s link with a 40 ms
//! round-trip time. A 100-byte message completed a round trip in 73 ms on a separate connection.
//! When it shared the transfer's connection, it took 430 ms even at a higher priority, because all
//! streams share the congestion window, the send buffer and flow control.
//!
//! Each additional connection costs one round trip for the handshake, 63 KiB of memory at each end,
//! and a keepalive every 100 seconds.
//!
//! This design is also compatible with older nodes, which reject the handshake if they do not
//! recognize the protocol's ALPN identifier. The caller gets a distinct error in that case,
//! [`HandshakeError::ProtocolNotAccepted`].
//!
//! There are deliberately no priorities between protocols. Streams within one connection can be
//! prioritized with `SendStream::set_priority`.
//!
//! [`HandshakeError::ProtocolNotAccepted`]: crate::HandshakeError::ProtocolNotAccepted

use std::sync::Arc;

use tokio::sync::Mutex;

use super::connect_error::ConnectError;
use super::connection::Connection;
use super::dialer::{Dialer, Wait, describe};
use super::peer_ref::PeerRef;
use super::permit::Direction;
use crate::quic::phrases::DENIED;
use crate::quic::{ACCEPT_QUEUE, Accepting, ProtocolError};

/// Protocol names with this prefix are reserved for internal use.
const RESERVED: &str = "meetpoint";

/// A handle for opening and accepting connections for a single application protocol.
///
/// Create a handle with [`Node::protocol`]. Its connections are separate from those of other
/// protocols, and from those of [`Node::connect`] and [`Node::accept`].
///
/// Clones share the same queue of incoming connections. When the last clone is dropped, the node
/// stops accepting new connections for the protocol, but connections that you have already opened
/// or accepted stay open. The handle does not keep the node alive.
///
/// [`Node::accept`]: crate::Node::accept
/// [`Node::connect`]: crate::Node::connect
/// [`Node::protocol`]: crate::Node::protocol
#[derive(Debug, Clone)]
pub struct Protocol(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    name: String,
    dialer: Dialer,
    accepting: Mutex<Accepting<Connection>>,
}

impl Protocol {
    pub(crate) fn new(name: &str, dialer: Dialer) -> Result<Self, ProtocolError> {
        Self::with_filter(name, ACCEPT_QUEUE, dialer, |_, connection| Some(connection))
    }

    /// Registers a protocol that the application has named.
    pub(crate) fn of_application(name: &str, dialer: Dialer) -> Result<Self, ProtocolError> {
        if name.starts_with(RESERVED) {
            return Err(ProtocolError::InUse);
        }
        Self::new(name, dialer)
    }

    /// Registers a protocol with a queue of up to `backlog` incoming connections. Only the
    /// connections that `filter` returns are queued.
    pub(super) fn with_filter(
        name: &str,
        backlog: usize,
        dialer: Dialer,
        filter: impl Fn(&Dialer, Connection) -> Option<Connection> + Send + Sync + 'static,
    ) -> Result<Self, ProtocolError> {
        let owner = dialer.clone();
        let protocol = name.to_owned();
        // A queued connection keeps its path in use, and can still be accepted after the peer has
        // left.
        let adopt = move |(peer, quic)| {
            let in_use = owner.shared.use_peer(peer);
            filter(&owner, owner.connection(Direction::Inbound, &protocol, peer, quic, in_use).ok()?)
        };
        let accepting = Mutex::new(dialer.quic.accept_with(name.as_bytes(), backlog, adopt)?);
        Ok(Self(Arc::new(Inner { name: name.to_owned(), dialer, accepting })))
    }

    pub(crate) fn dialer(&self) -> &Dialer {
        &self.0.dialer
    }

    /// Returns the name of the protocol, which is its ALPN identifier (RFC 7301).
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Connects to an online peer using this protocol.
    ///
    /// This works like [`Node::connect`] and reuses any existing path to the peer. If there is no
    /// path and this node is disconnected from the server, the call waits until the node
    /// reconnects.
    ///
    /// # Errors
    ///
    /// Returns [`ConnectError::Handshake`] with [`HandshakeError::ProtocolNotAccepted`] if the peer
    /// has not registered this protocol. The other errors are the same as for [`Node::connect`].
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
    /// let chat = node.protocol("chat/1")?;
    /// let connection = chat.connect("bob").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`HandshakeError::ProtocolNotAccepted`]: crate::HandshakeError::ProtocolNotAccepted
    /// [`Node::connect`]: crate::Node::connect
    pub async fn connect(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.0.dialer.connect(&self.0.name, peer.into(), Wait::ForServer).await
    }

    /// Connects to a peer using this protocol, waiting for it to come online if necessary.
    ///
    /// If the peer goes offline during the attempt, this method waits for it to return and tries
    /// again.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Protocol::connect`], except that it waits if the peer is
    /// offline or has not joined yet.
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
    /// let chat = node.protocol("chat/1")?;
    /// let connection = chat.connect_when_present("bob").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Node::connect`]: crate::Node::connect
    pub async fn connect_when_present(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.0.dialer.connect(&self.0.name, peer.into(), Wait::ForPeer).await
    }

    /// Waits for the next incoming connection for this protocol, or returns `None` if the node has
    /// shut down. [`Node::state`](crate::Node::state) then holds the reason.
    ///
    /// Use [`Connection::peer`] or [`Connection::peer_name`] to identify the peer. Up to 64
    /// connections can be waiting to be accepted, plus one for each peer after the first. While
    /// that queue is full, new connections are closed, and the close reason tells the peer that
    /// this node is busy.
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
    /// # async fn handle_chat(_: meetpoint::Connection) {}
    /// let chat = node.protocol("chat/1")?;
    /// while let Some(connection) = chat.accept().await {
    ///     tokio::spawn(handle_chat(connection));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn accept(&self) -> Option<Connection> {
        let Inner { dialer, accepting, .. } = &*self.0;
        let next = async {
            loop {
                let connection = accepting.lock().await.next().await?;
                if self.admit(&connection) {
                    return Some(connection);
                }
            }
        };
        dialer.connections.ending.run_until_cancelled(next).await?
    }

    /// Returns whether the application may accept a queued connection, and if so, traces that.
    pub(super) fn admit(&self, connection: &Connection) -> bool {
        // If the permit was revoked while the connection was queued, its data would still be
        // readable.
        if connection.state().close_reason.get().is_some_and(|reason| reason == DENIED) {
            return false;
        }

        if let Some(span) = self.0.dialer.shared.traced_introductions.accepted(&connection.peer()) {
            describe(&span, &self.0.name, connection);
        }
        true
    }
}
