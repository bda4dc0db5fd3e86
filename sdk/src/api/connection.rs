//! A connection to a peer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meetpoint_proto::NodeId;
use quinn::{ConnectionError, RecvStream, SendDatagramError, SendStream, VarInt};
use tokio::sync::watch;

use super::path_info::PathInfo;
use super::shared::{Identity, PeerUse};
use crate::quic::datagrams::{Datagrams, mark};
use crate::quic::{DATAGRAM_BUFFER_LEN, MAX_DATAGRAM_LEN, Watch, max_datagram_len};

/// An encrypted connection to one peer, whose key it has proven. Cheap to clone; closed when the last
/// clone is dropped.
///
/// When the path below it changes, streams go on, and [`Connection::path`] tells. After some time without any path
/// ([`Builder::path_loss_timeout`](crate::Builder::path_loss_timeout)) it ends as if this side had closed it.
#[derive(Debug, Clone)]
pub struct Connection {
    local: NodeId,
    peer: NodeId,
    identity: Identity,
    quic: quinn::Connection,
    datagrams: Arc<Datagrams>,
    path: watch::Receiver<PathInfo>,
    held: Arc<Held>,
}

/// The state that a connection and its clones share.
#[derive(Debug)]
struct Held {
    in_use: Arc<PeerUse>,
    quic: quinn::Connection,
    watch: Watch,
}

impl Drop for Held {
    fn drop(&mut self) {
        let end = self.quic.close_reason();
        let closed_here = matches!(end, None | Some(ConnectionError::LocallyClosed));
        self.in_use.connection_ended(closed_here);
    }
}

/// Counts of a connection's packets and bytes since it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionStats {
    /// The present estimate of the round trip.
    pub rtt: Duration,
    /// Packets sent.
    pub sent_packets: u64,
    /// Sent packets that were lost.
    pub lost_packets: u64,
    /// Bytes sent, headers of QUIC included.
    pub sent_bytes: u64,
    /// Bytes received.
    pub received_bytes: u64,
}

impl Connection {
    pub(crate) fn new(
        local: NodeId,
        (peer, identity): (NodeId, Identity),
        quic: quinn::Connection,
        path: watch::Receiver<PathInfo>,
        (in_use, watch): (Arc<PeerUse>, Watch),
    ) -> Self {
        let held = Held { in_use, quic: quic.clone(), watch };
        let datagrams = Arc::new(Datagrams::new(quic.clone()));
        Self { local, peer, identity, quic, datagrams, path, held: Arc::new(held) }
    }

    /// Waits for its end, and does not hold the peer's path meanwhile.
    pub(crate) fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        let quic = self.quic.clone();
        async move { drop(quic.closed().await) }
    }

    /// The QUIC connection and its datagrams, for `webrtc`.
    #[cfg(feature = "webrtc")]
    pub(crate) fn parts(&self) -> (&quinn::Connection, &Datagrams) {
        (&self.quic, &self.datagrams)
    }

    /// The id of this node.
    #[must_use]
    pub fn local(&self) -> NodeId {
        self.local
    }

    /// The id of the peer: the key that it has proven.
    #[must_use]
    pub fn peer(&self) -> NodeId {
        self.peer
    }

    /// The peer's name, from its membership certificate. Another node may have it later, so decide by [`Connection::peer`]
    /// whom you trust with what.
    #[must_use]
    pub fn peer_name(&self) -> &str {
        &self.identity.name
    }

    /// The capabilities that the peer declares, from the same certificate.
    #[must_use]
    pub fn peer_capabilities(&self) -> &[String] {
        &self.identity.capabilities
    }

    /// The connection's path, now and whenever it changes.
    #[must_use]
    pub fn path(&self) -> watch::Receiver<PathInfo> {
        self.path.clone()
    }

    /// True if there is a path at present. Without one, what is sent waits for it.
    #[must_use]
    pub fn has_path(&self) -> bool {
        self.held.watch.has_path()
    }

    /// Counts of the connection's packets and bytes since it was opened.
    #[must_use]
    pub fn stats(&self) -> ConnectionStats {
        let stats = self.quic.stats();
        ConnectionStats {
            rtt: stats.path.rtt,
            sent_packets: stats.path.sent_packets,
            lost_packets: stats.path.lost_packets,
            sent_bytes: stats.udp_tx.bytes,
            received_bytes: stats.udp_rx.bytes,
        }
    }

    /// Opens a stream in both directions. The peer hears of it with the first byte sent.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn open_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        self.quic.open_bi().await
    }

    /// Opens a stream to the peer. The peer hears of it with the first byte sent.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn open_uni(&self) -> Result<SendStream, ConnectionError> {
        self.quic.open_uni().await
    }

    /// The peer's next stream in both directions.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn accept_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        self.quic.accept_bi().await
    }

    /// The peer's next stream to this node.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn accept_uni(&self) -> Result<RecvStream, ConnectionError> {
        self.quic.accept_uni().await
    }

    /// Sends an unreliable message, of at most [`Connection::max_datagram_size`] bytes.
    ///
    /// # Errors
    /// If it is too large, or the connection has ended.
    pub fn send_datagram(&self, message: Bytes) -> Result<(), SendDatagramError> {
        let datagram = mark::plain(message);
        if datagram.len() > MAX_DATAGRAM_LEN {
            return Err(SendDatagramError::TooLarge);
        }
        self.quic.send_datagram(datagram)
    }

    /// The peer's next unreliable message. Cancelling loses nothing.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn read_datagram(&self) -> Result<Bytes, ConnectionError> {
        self.datagrams.read().await
    }

    /// The largest unreliable message, in bytes; `None` if the peer takes none.
    #[must_use]
    pub fn max_datagram_size(&self) -> Option<usize> {
        max_datagram_len(&self.quic)?.checked_sub(mark::MARK_LEN)
    }

    /// How many bytes of unreliable messages wait to be sent, because the path is slower than they come. Of more than 1 MiB the oldest
    /// are dropped. To have none come late, send nothing while too many wait.
    #[must_use]
    pub fn waiting_datagram_bytes(&self) -> usize {
        DATAGRAM_BUFFER_LEN.saturating_sub(self.quic.datagram_send_buffer_space())
    }

    /// Closes the connection. The peer gets the code and the reason; data that is still in flight may be lost.
    pub fn close(&self, code: u32, reason: &str) {
        self.quic.close(VarInt::from_u32(code), reason.as_bytes());
    }

    /// Why the connection has ended; `None` while it lasts.
    #[must_use]
    pub fn close_reason(&self) -> Option<ConnectionError> {
        self.quic.close_reason()
    }

    /// Waits until the connection ends, and returns the reason.
    pub async fn closed(&self) -> ConnectionError {
        self.quic.closed().await
    }
}
