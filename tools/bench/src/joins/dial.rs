//! Opens control connections with the SDK's TLS settings and timeout.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::wire::CONTROL_PATH;
use meetpoint_server::unverified_connector;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpSocket;
use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use crate::HarnessError;

/// The buffers are small, so that the nodes leave the machine's memory to the servers.
const BUFFER_BYTES: usize = 4 * 1024;
/// The SDK's timeout for opening a control channel.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of connections that may be started in one round of the scheduler.
const DIALS_PER_ROUND: usize = 4;

pub(super) trait Bytes: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Bytes for T {}

pub(super) type Socket = WebSocketStream<Box<dyn Bytes>>;

/// An open control connection.
pub(super) struct Opened {
    pub(super) socket: Socket,
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
}

/// Opens the connections of all nodes in a process.
pub(super) struct Dialer {
    tls: Option<TlsConnector>,
    turns: Semaphore,
}

impl Dialer {
    pub(super) fn new(tls: bool) -> Result<Self, HarnessError> {
        // Checking the fingerprint would not add to the server's work.
        let unverified = unverified_connector().map_err(HarnessError::io("TLS"))?;
        let mut config = ClientConfig::clone(unverified.config());
        config.alpn_protocols = vec![b"http/1.1".to_vec(), b"stun.turn".to_vec()];
        config.resumption = Resumption::disabled();

        let tls = tls.then(|| TlsConnector::from(Arc::new(config)));
        Ok(Self { tls, turns: Semaphore::new(DIALS_PER_ROUND) })
    }

    /// Opens a connection. If the process is saturated, its connected nodes are served first.
    pub(super) async fn dial(&self, source: Ipv4Addr, remote: SocketAddr) -> io::Result<Box<Opened>> {
        let turn = self.turns.acquire().await;
        yield_now().await;
        drop(turn);

        timeout(OPEN_TIMEOUT, self.open(source, remote)).await?
    }

    async fn open(&self, source: Ipv4Addr, remote: SocketAddr) -> io::Result<Box<Opened>> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        let stream = socket.connect(remote).await?;
        stream.set_nodelay(true)?;
        let local = stream.local_addr()?;

        let stream: Box<dyn Bytes> = match &self.tls {
            Some(connector) => Box::new(connector.connect(ServerName::from(remote.ip()), stream).await?),
            None => Box::new(stream),
        };

        let url = format!("ws://{remote}{CONTROL_PATH}");
        let limits = WebSocketConfig::default()
            .read_buffer_size(BUFFER_BYTES)
            .write_buffer_size(BUFFER_BYTES)
            .max_write_buffer_size(16 * BUFFER_BYTES);
        let (socket, _) =
            client_async_with_config(url, stream, Some(limits)).await.map_err(io::Error::other)?;
        Ok(Box::new(Opened { socket, local, remote }))
    }
}

/// Returns whether an overloaded server has closed the connection before the handshake.
pub(super) fn is_overload(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref()),
        Some(rustls::Error::AlertReceived(rustls::AlertDescription::UserCanceled))
    )
}
