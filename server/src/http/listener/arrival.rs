//! An incoming client connection, either accepted directly or forwarded by another server.

use std::net::SocketAddr;

use meetpoint_proto::secret::channel::ChannelBinding;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_util::either::Either;

use crate::net::hop::Hop;
use crate::service::broker_channel::Via;

/// A connection that is no socket of its own, such as a TLS stream or a stream of a multiplexed connection.
pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync> ByteStream for S {}

/// A connection straight from the client, or forwarded by another server.
pub(crate) type Wire = Either<TcpStream, Box<dyn ByteStream>>;

/// Whether a client uses TLS.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Security {
    /// The first byte has not been examined yet.
    Unknown,
    Plain,
    /// The connection begins with a TLS handshake.
    Handshake,
    /// The client's TLS has ended before this stream, with this channel binding.
    Terminated(Option<ChannelBinding>),
}

/// A client's connection.
pub(crate) struct Arrival {
    pub(crate) wire: Wire,
    pub(crate) security: Security,
    pub(crate) source: SocketAddr,
    /// The forwarding server's address that the client connected to, if that server reports it.
    pub(crate) at: Option<SocketAddr>,
    /// The server that has forwarded the connection.
    pub(crate) via: Option<Via>,
    /// The link of the seed that has forwarded the connection.
    pub(crate) hop: Option<Hop>,
}

impl From<(TcpStream, SocketAddr)> for Arrival {
    fn from((stream, source): (TcpStream, SocketAddr)) -> Self {
        Self {
            wire: Either::Left(stream),
            security: Security::Unknown,
            source,
            at: None,
            via: None,
            hop: None,
        }
    }
}
