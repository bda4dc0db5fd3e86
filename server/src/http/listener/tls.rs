//! TLS termination for client connections, used by the leader and by servers that forward clients
//! to it.

mod exporter;
mod stream;

use std::io;
use std::sync::Arc;

use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_relay::HandshakeQueue;
use tokio::io::{AsyncRead, AsyncWrite};

use self::exporter::Exporter;
pub(crate) use self::stream::TlsStream;

/// Performs the TLS handshakes of a listener. Clones share the queue.
#[derive(Clone)]
pub(crate) struct TlsTerminator {
    config: Arc<rustls::ServerConfig>,
    handshakes: Arc<HandshakeQueue>,
}

impl TlsTerminator {
    pub(crate) fn new(config: Arc<rustls::ServerConfig>) -> Self {
        Self { config, handshakes: Arc::default() }
    }

    /// Does the handshake. Also returns the channel binding, over which a node proves its cluster secret.
    pub(crate) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<(Box<TlsStream<S>>, Option<ChannelBinding>)> {
        let exporter = Arc::new(Exporter::default());
        let mut config = rustls::ServerConfig::clone(&self.config);
        config.key_log = exporter.clone();
        let stream = self.handshakes.run(TlsStream::accept(stream, Arc::new(config))).await?;
        let suite = stream.negotiated().negotiated_cipher_suite();
        let binding = suite.and_then(|suite| exporter.take_binding(suite));
        Ok((stream, binding))
    }
}
