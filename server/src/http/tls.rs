//! Terminates the TLS of clients, at the leader and at the servers that forward clients to it.

use std::io;
use std::sync::Arc;

use meetpoint_proto::secret::channel::ChannelBinding;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::unverified_tls::channel_binding;

/// Concurrent TLS handshakes: each costs about a millisecond of CPU time for signing.
const MAX_TLS_HANDSHAKES: usize = 256;

/// Does a limited number of TLS handshakes at a time. Clones share the limit.
#[derive(Clone)]
pub(crate) struct TlsTerminator {
    acceptor: TlsAcceptor,
    handshakes: Arc<Semaphore>,
}

impl TlsTerminator {
    pub(crate) fn new(config: Arc<rustls::ServerConfig>) -> Self {
        Self { acceptor: TlsAcceptor::from(config), handshakes: Arc::new(Semaphore::new(MAX_TLS_HANDSHAKES)) }
    }

    /// Does the handshake. Also returns the channel binding, over which a node proves its cluster secret.
    pub(crate) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<(Box<TlsStream<S>>, Option<ChannelBinding>)> {
        let _permit = self.handshakes.acquire().await.map_err(io::Error::other)?;
        let stream = Box::new(self.acceptor.accept(stream).await?);
        let binding = channel_binding(stream.get_ref().1);
        Ok((stream, binding))
    }
}
