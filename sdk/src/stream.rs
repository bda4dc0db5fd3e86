//! TCP-like byte streams between nodes: [`Node::dial`], [`Node::listen`] and [`Stream`].
//!
//! Each stream is a QUIC connection with the protocol `meetpoint-stream/1/SERVICE`. Both sides open
//! a unidirectional QUIC stream on it, so either side can send first. When one side stops reading
//! or closes the connection, it sets the QUIC error code to the number of bytes it has read. This
//! lets the other side distinguish a clean close from data loss.

use std::io;
use std::time::Duration;

use futures_util::stream::{StreamExt as _, unfold};
use meetpoint_proto::{Code, NodeId};

use crate::api::connect_error::ConnectError;
use crate::api::dialer::Wait;
use crate::api::peer_ref::PeerRef;
use crate::api::protocol::Protocol;
use crate::api::service;
use crate::node::Node;
use crate::quic::ConnectError as HandshakeError;
use crate::quic::close_reason::{CloseReason, StreamClosed};
use crate::quic::phrases::NODE_LEAVES;

#[cfg(feature = "axum")]
mod axum;
mod duplex;
mod halves;
#[cfg(feature = "tonic")]
mod tonic;
#[cfg(feature = "tower")]
mod tower;

pub use duplex::Stream;
pub use halves::{OwnedReadHalf, OwnedWriteHalf};
#[cfg(feature = "tower")]
pub use tower::Connector;

/// How long [`Node::dial`] waits for a path. The handshake has its own timeout.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The authenticated identity of the node at the other end of a [`Stream`].
///
/// Returned by [`Listener::accept`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerIdentity {
    /// The node's ID, which is its public key. Use this for authorization decisions, because a name
    /// can later be assigned to a different node.
    pub id: NodeId,
    /// The node's name, as stated in its membership certificate.
    pub name: String,
    /// The capabilities that the node declared with [`Builder::capability`].
    ///
    /// [`Builder::capability`]: crate::Builder::capability
    pub capabilities: Vec<String>,
    /// The user who owns the node, if any. This value is provided by the server.
    pub owner: Option<String>,
    /// The node's tags. These are provided by the server.
    pub tags: Vec<String>,
}

/// Accepts incoming streams for a service, like a [`TcpListener`].
///
/// Create a listener with [`Node::listen`]. It keeps the node alive. Dropping it stops the service,
/// but streams that have already been accepted stay open.
///
/// With the `axum` feature, you can pass a listener to `axum::serve`.
///
/// [`TcpListener`]: tokio::net::TcpListener
#[derive(Debug)]
pub struct Listener {
    protocol: Protocol,
    node: Node,
}

impl Listener {
    /// Waits for the next incoming stream and returns it together with the peer's identity.
    ///
    /// Up to 1,024 streams can be waiting to be accepted, plus one for each peer after the first.
    ///
    /// # Errors
    ///
    /// Returns an error of kind [`NotConnected`] if the node has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is used in `tokio::select!` and another branch completes
    /// first, no stream is lost.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use tokio::io::AsyncWriteExt;
    ///
    /// let listener = node.listen("greeter")?;
    /// let (mut stream, peer) = listener.accept().await?;
    /// stream.write_all(format!("hello, {}", peer.name).as_bytes()).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`NotConnected`]: std::io::ErrorKind::NotConnected
    pub async fn accept(&self) -> io::Result<(Stream, PeerIdentity)> {
        let Some(connection) = self.protocol.accept().await else {
            let text = self.node.dialer().connections.end_reason().unwrap_or_default().to_owned();
            let reason = CloseReason::from_own_phrase(&text).unwrap_or(CloseReason::NodeEnded);
            return Err(io::Error::new(io::ErrorKind::NotConnected, StreamClosed { reason, text }));
        };

        let stream = Stream::new(self.node.clone(), connection);
        let peer = stream.peer();
        Ok((stream, peer))
    }

    /// Converts the listener into an asynchronous sequence of incoming streams, which ends when the
    /// node shuts down.
    ///
    /// If the node shuts down for any reason other than [`Node::leave`], the last item is the error
    /// from [`Listener::accept`]. With the `tonic` feature, you can pass the result to tonic's
    /// `serve_with_incoming`.
    pub fn into_incoming(self) -> impl futures_util::Stream<Item = io::Result<Stream>> + Send + Unpin {
        let incoming = unfold(Some(self), |listener| async {
            let listener = listener?;
            match listener.accept().await {
                Ok((stream, _peer)) => Some((Ok(stream), Some(listener))),
                Err(_) if listener.node.dialer().connections.end_reason() == Some(NODE_LEAVES) => None,
                Err(error) => Some((Err(error), None)),
            }
        });
        incoming.fuse().boxed()
    }
}

impl Node {
    /// Starts listening for streams that peers open with [`Node::dial`].
    ///
    /// This is the equivalent of [`TcpListener::bind`], with a service name such as `ssh` in place
    /// of a port number. Each listener counts toward the node's limit of 32
    /// [protocols](Node::protocol).
    ///
    /// # Errors
    ///
    /// Returns an I/O error of one of these kinds:
    ///
    /// - [`InvalidInput`] if the service name is empty or longer than 200 bytes.
    /// - [`AddrInUse`] if this node is already listening for the service.
    /// - [`Other`] if the node has too many protocols.
    ///
    /// # Examples
    ///
    /// An echo server:
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let listener = node.listen("echo")?;
    /// loop {
    ///     let (stream, _peer) = listener.accept().await?;
    ///     tokio::spawn(async move {
    ///         let (mut reader, mut writer) = stream.into_split();
    ///         tokio::io::copy(&mut reader, &mut writer).await
    ///     });
    /// }
    /// # }
    /// ```
    ///
    /// [`AddrInUse`]: std::io::ErrorKind::AddrInUse
    /// [`InvalidInput`]: std::io::ErrorKind::InvalidInput
    /// [`Other`]: std::io::ErrorKind::Other
    /// [`TcpListener::bind`]: tokio::net::TcpListener::bind
    pub fn listen(&self, service: &str) -> io::Result<Listener> {
        let registered = self.registered.lock().services.remove(service);
        let protocol = registered.map_or_else(|| service::register(service, self.dialer().clone()), Ok)?;

        self.protocol.on_listen();
        Ok(Listener { protocol, node: self.clone() })
    }

    /// Opens a byte stream to a service on a peer.
    ///
    /// This is the equivalent of [`TcpStream::connect`]. You can specify the peer by name or by ID.
    /// It must be online and must have called [`Node::listen`] with the same service name.
    ///
    /// If you dial the same peer many times concurrently, the calls are queued. They do not time
    /// out while earlier ones are completing.
    ///
    /// # Errors
    ///
    /// Returns an I/O error of one of these kinds:
    ///
    /// - [`InvalidInput`] if the service name is empty or longer than 200 bytes.
    /// - [`ConnectionRefused`] if the peer is offline or is not listening for the service, or if
    ///   the attempt failed for a reason not listed here.
    /// - [`HostUnreachable`] if no path to the peer was found.
    /// - [`PermissionDenied`] if access rules do not allow this node to use the service.
    /// - [`TimedOut`] if the handshake timed out, or if there was no path after 30 seconds.
    /// - [`NotConnected`] if this node has shut down.
    ///
    /// Use [`is_transient`](crate::is_transient) to decide whether to try again.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a Tokio runtime that has timers enabled.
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
    /// use tokio::io::AsyncWriteExt;
    ///
    /// let mut stream = node.dial("bob", "mail").await?;
    /// stream.write_all(b"hello").await?;
    /// stream.shutdown().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`ConnectionRefused`]: std::io::ErrorKind::ConnectionRefused
    /// [`HostUnreachable`]: std::io::ErrorKind::HostUnreachable
    /// [`InvalidInput`]: std::io::ErrorKind::InvalidInput
    /// [`NotConnected`]: std::io::ErrorKind::NotConnected
    /// [`PermissionDenied`]: std::io::ErrorKind::PermissionDenied
    /// [`TcpStream::connect`]: tokio::net::TcpStream::connect
    /// [`TimedOut`]: std::io::ErrorKind::TimedOut
    pub async fn dial(&self, peer: impl Into<PeerRef>, service: &str) -> io::Result<Stream> {
        self.dial_with(peer.into(), service, Wait::AtMost(DIAL_TIMEOUT)).await
    }

    /// Opens a byte stream to a service on a peer, waiting for the peer to come online if
    /// necessary.
    ///
    /// There is no time limit, so use [`tokio::time::timeout`] if you need one. Once the peer is
    /// online, it has about three seconds to start listening. A peer that takes longer should use
    /// [`Builder::listen`](crate::Builder::listen).
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Node::dial`], except that it waits if the peer is offline or
    /// this node is disconnected from the server. If the peer is online but does not respond, the
    /// call keeps trying for about a minute.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node) -> std::io::Result<()> {
    /// let stream = node.dial_when_present("bob", "mail").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn dial_when_present(&self, peer: impl Into<PeerRef>, service: &str) -> io::Result<Stream> {
        self.dial_with(peer.into(), service, Wait::ForPeer).await
    }

    async fn dial_with(&self, peer: PeerRef, service: &str, wait: Wait) -> io::Result<Stream> {
        let protocol = service::protocol_of(service)?;
        let connected = self.dialer().connect(&protocol, peer, wait).await;
        let connection = connected.map_err(|error| io::Error::new(kind_of(&error), error))?;
        Ok(Stream::new(self.clone(), connection))
    }
}

fn kind_of(error: &ConnectError) -> io::ErrorKind {
    match error {
        ConnectError::Refused(refusal) if refusal.code == Code::NoPath => io::ErrorKind::HostUnreachable,
        ConnectError::Refused(refusal)
            if matches!(refusal.code, Code::AccessDenied | Code::UntrustedPeer) =>
        {
            io::ErrorKind::PermissionDenied
        }
        ConnectError::Handshake(HandshakeError::NoPath) => io::ErrorKind::HostUnreachable,
        ConnectError::TimedOut(_) | ConnectError::Handshake(HandshakeError::TimedOut) => {
            io::ErrorKind::TimedOut
        }
        ConnectError::Handshake(HandshakeError::OverBudget) => io::ErrorKind::OutOfMemory,
        ConnectError::NodeEnded | ConnectError::Handshake(HandshakeError::Closing) => {
            io::ErrorKind::NotConnected
        }
        ConnectError::Refused(_) | ConnectError::Handshake(_) => io::ErrorKind::ConnectionRefused,
    }
}
