//! TLS termination for client connections, used by the leader and by servers that forward clients
//! to it.

mod exporter;
mod stream;

use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_relay::HandshakeQueue;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

use self::exporter::Exporter;
pub(crate) use self::stream::TlsStream;
use crate::http::control::buffer::Buffer;
use crate::net::join_queue::JoinQueue;

/// The encoded ALPN list that the SDK offers for a control channel. Nothing else identifies a join
/// before the handshake. A join that is not recognized is still subject to the join limiter.
const CONTROL_ALPN: &[u8] = b"\x00\x13\x08http/1.1\x09stun.turn";
/// A record with the alert `user_canceled` (RFC 8446, section 6.1). It lets a node distinguish
/// shedding from a captive portal, behind which it would retry without backing off.
pub(crate) const SHED_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 90];

/// Performs the TLS handshakes of a listener. Clones share the queue.
#[derive(Clone)]
pub(crate) struct TlsTerminator {
    config: Arc<rustls::ServerConfig>,
    handshakes: Arc<HandshakeQueue>,
    joins: Arc<JoinQueue>,
    is_replicated: bool,
}

impl TlsTerminator {
    pub(crate) fn new(
        config: Arc<rustls::ServerConfig>,
        joins: &Arc<JoinQueue>,
        is_replicated: bool,
    ) -> Self {
        Self { config, handshakes: Arc::default(), joins: Arc::clone(joins), is_replicated }
    }

    /// Does the handshake. Also returns the channel binding, over which a node proves its cluster secret.
    pub(crate) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        mut stream: S,
    ) -> io::Result<(Box<TlsStream<S>>, Option<ChannelBinding>)> {
        let mut hello = Buffer::default();
        poll_fn(|cx| hello.poll_receive(cx, &mut stream)).await?;

        // This slot covers the handshake. The control channel then occupies its own.
        let is_join = hello.bytes.windows(CONTROL_ALPN.len()).any(|bytes| bytes == CONTROL_ALPN);
        let slot = if is_join { self.joins.wait(self.is_replicated).await } else { None };
        if is_join && slot.is_none() {
            stream.write_all(&SHED_ALERT).await?;
            stream.flush().await?;
            return Err(io::Error::new(io::ErrorKind::TimedOut, "too many joins are in progress"));
        }

        let exporter = Arc::new(Exporter::default());
        let mut config = rustls::ServerConfig::clone(&self.config);
        config.key_log = exporter.clone();
        let stream = self.handshakes.run(TlsStream::accept(stream, hello, Arc::new(config))).await?;

        let suite = stream.negotiated().negotiated_cipher_suite();
        let binding = suite.and_then(|suite| exporter.take_binding(suite));
        Ok((stream, binding))
    }
}
