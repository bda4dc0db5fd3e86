//! Byte streams between nodes that are used like TCP's: [`Node::dial`], [`Node::listen`] and [`Stream`].
//!
//! A stream is a QUIC connection of the protocol `meetpoint-stream/1/SERVICE`, with a unidirectional QUIC stream from each side, so either
//! side may speak first. The code with which a side stops reading or closes is the number of bytes that it has read. By that the other side
//! tells a regular end from lost data.

use std::io;
use std::time::Duration;

use meetpoint_proto::{Code, NodeId};
use tokio::time::timeout;

use crate::api::permit::STREAM_PREFIX;
use crate::api::protocol::{ConnectError, PeerRef, Protocol};
use crate::node::Node;
use crate::quic::{ConnectError as HandshakeError, ProtocolError};

#[cfg(feature = "axum")]
mod axum;
mod duplex;
#[cfg(feature = "tower")]
mod tower;

pub use duplex::Stream;
#[cfg(feature = "tower")]
pub use tower::Connector;

/// The streams that wait for [`Listener::accept`].
const BACKLOG: usize = 1024;
/// The limit on [`Node::dial`]: more than an introduction and a handshake may take.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest name of a service, which is a part of the protocol's name.
const MAX_SERVICE_LEN: usize = 200;

/// A node as its key and its membership certificate prove it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerIdentity {
    /// The node's key. Give rights to this, because another node may have the name later.
    pub id: NodeId,
    /// The node's name.
    pub name: String,
    /// The capabilities that the node declares.
    pub capabilities: Vec<String>,
    /// A peer's attested owner.
    pub owner: Option<String>,
    /// A peer's attested tags.
    pub tags: Vec<String>,
}

/// Accepts the streams to one service, like a `TcpListener`. It keeps its node alive. Dropping it ends the service; accepted streams stay.
#[derive(Debug)]
pub struct Listener {
    protocol: Protocol,
    node: Node,
}

impl Listener {
    /// The next stream, and its peer. Up to 1,024 wait. Cancelling loses nothing.
    ///
    /// # Errors
    /// `NotConnected` once the node has ended.
    pub async fn accept(&self) -> io::Result<(Stream, PeerIdentity)> {
        let Some(connection) = self.protocol.accept().await else {
            let reason = self.node.dialer().connections.end_reason().unwrap_or_default();
            return Err(io::Error::new(io::ErrorKind::NotConnected, reason));
        };
        let peer = PeerIdentity {
            id: connection.peer(),
            name: connection.peer_name().to_owned(),
            capabilities: connection.peer_capabilities().to_vec(),
            owner: connection.peer_owner().map(str::to_owned),
            tags: connection.peer_tags().to_vec(),
        };
        Ok((Stream::new(self.node.clone(), connection), peer))
    }
}

impl Node {
    /// Accepts the streams that peers [dial](Node::dial) to a service. Its name, such as `ssh`, takes the place of TCP's port, and counts as
    /// one of the node's [protocols](Node::protocol).
    ///
    /// # Errors
    /// `AddrInUse` if the service has a listener, `InvalidInput` unless its name has 1 to 200 bytes, `Other` if there are too many.
    pub fn listen(&self, service: &str) -> io::Result<Listener> {
        match Protocol::with_backlog(&protocol_of(service)?, BACKLOG, self.dialer().clone()) {
            Ok(protocol) => Ok(Listener { protocol, node: self.clone() }),
            Err(ProtocolError::InUse) => {
                let text = format!(
                    "this node is already listening for service {service:?}; drop the existing listener \
                     first"
                );
                Err(io::Error::new(io::ErrorKind::AddrInUse, text))
            }
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Opens a stream to a service of a peer, like `TcpStream::connect`. Cancelling is as for [`Node::connect`].
    ///
    /// # Errors
    /// `ConnectionRefused` if the peer is absent or does not [listen](Node::listen), `HostUnreachable` if no path was found, `TimedOut` after
    /// 30 s, `PermissionDenied` if no rule allows this service, `NotConnected` if this node has ended.
    pub async fn dial(&self, peer: impl Into<PeerRef>, service: &str) -> io::Result<Stream> {
        let protocol = protocol_of(service)?;
        let Ok(connected) = timeout(DIAL_TIMEOUT, self.dialer().connect(&protocol, peer.into(), false)).await
        else {
            let cause = self
                .server_error()
                .unwrap_or_else(|| "the connection to the server is not open yet".to_owned());
            let text = format!("connection timed out after {} s: {cause}", DIAL_TIMEOUT.as_secs());
            return Err(io::Error::new(io::ErrorKind::TimedOut, text));
        };
        let connection = connected.map_err(|error| io::Error::new(kind_of(&error), error))?;
        Ok(Stream::new(self.clone(), connection))
    }
}

fn protocol_of(service: &str) -> io::Result<String> {
    if service.is_empty() || service.len() > MAX_SERVICE_LEN {
        let text = format!("invalid service name {service:?}: must be 1 to {MAX_SERVICE_LEN} bytes long");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    Ok(format!("{STREAM_PREFIX}{service}"))
}

fn kind_of(error: &ConnectError) -> io::ErrorKind {
    match error {
        ConnectError::Refused(refusal) if refusal.code == Code::NoPath => io::ErrorKind::HostUnreachable,
        ConnectError::Refused(refusal) if refusal.code == Code::AccessDenied => {
            io::ErrorKind::PermissionDenied
        }
        ConnectError::Handshake(HandshakeError::NoPath) => io::ErrorKind::HostUnreachable,
        ConnectError::Handshake(HandshakeError::TimedOut) => io::ErrorKind::TimedOut,
        ConnectError::NodeEnded | ConnectError::Handshake(HandshakeError::Closing) => {
            io::ErrorKind::NotConnected
        }
        ConnectError::Refused(_) | ConnectError::Handshake(_) => io::ErrorKind::ConnectionRefused,
    }
}
