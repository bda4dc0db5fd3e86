//! Connections of STUN and TURN clients that another listener has accepted: that of HTTP.

use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::sockets::StreamKind;

pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// A client's connection, after its handshakes.
pub(crate) struct Adopted {
    pub(crate) stream: Box<dyn ByteStream>,
    /// The port is 0 if a reverse proxy has not told it.
    pub(crate) source: SocketAddr,
    pub(crate) kind: StreamKind,
}
