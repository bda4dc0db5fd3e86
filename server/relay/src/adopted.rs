//! STUN and TURN connections that were accepted by the HTTP listener and handed over to the relay.

use std::net::SocketAddr;

use meetpoint_io::ByteStream;

use crate::sockets::StreamKind;

/// A client's connection, after its handshakes.
pub(crate) struct Adopted {
    pub(crate) stream: Box<dyn ByteStream>,
    /// The client's address. The port is 0 if a reverse proxy did not pass it on.
    pub(crate) source: SocketAddr,
    pub(crate) kind: StreamKind,
    /// Reports whether the connection limits allow this connection.
    pub(crate) admitted: tokio::sync::oneshot::Sender<std::io::Result<()>>,
}
