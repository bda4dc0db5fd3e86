//! The listener's entry points for the fuzz targets.

use std::io;
use std::sync::Arc;

use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::http::control::buffer::Buffer;
pub use crate::http::control::socket::receive_messages;
use crate::http::listener::tls::TlsStream;

/// Accepts a TLS connection as the HTTP listener does.
pub async fn accept_tls(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    config: Arc<ServerConfig>,
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin> {
    TlsStream::accept(stream, Buffer::default(), config).await
}
