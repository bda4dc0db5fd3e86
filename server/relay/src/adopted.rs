//! Connections of STUN and TURN clients that another listener has accepted: that of HTTP.

use std::net::SocketAddr;

use meetpoint_io::ByteStream;

use crate::sockets::StreamKind;

/// A client's connection, after its handshakes.
pub(crate) struct Adopted {
    pub(crate) stream: Box<dyn ByteStream>,
    /// The port is 0 if a reverse proxy has not told it.
    pub(crate) source: SocketAddr,
    pub(crate) kind: StreamKind,
}
