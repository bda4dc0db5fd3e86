//! A connection to a peer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meetpoint_proto::NodeId;
use meetpoint_proto::access::Action;
use quinn::{ConnectionError, RecvStream, SendDatagramError, SendStream, VarInt};
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

use super::lifetime::State;
use super::path_info::PathInfo;
use super::permit::denied;
use crate::quic::datagrams::mark;
use crate::quic::max_datagram_len;
use crate::socket::paths::PathTable;

/// An encrypted connection to one peer, whose key it has proven. Cheap to clone.
///
/// The connection lasts while a clone or one of its streams is held. Then it [lingers](crate::Builder::linger) until the peer has
/// acknowledged all that was written, and closes. It also ends with its node. What has arrived can be accepted and read after the end.
///
/// When the path below it changes, streams go on, and [`Connection::path`] tells. After some time without any path
/// ([`Builder::path_loss_timeout`](crate::Builder::path_loss_timeout)) it ends as if this side had closed it.
#[derive(Debug, Clone)]
pub struct Connection {
    local: NodeId,
    state: Arc<State>,
    path: watch::Receiver<PathInfo>,
    paths: Arc<PathTable>,
    _release: Arc<DropGuard>,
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
    /// Datagrams that were not sent, because they had waited for [too long](crate::Builder::datagram_max_age) or 1 MiB of newer ones waited.
    pub dropped_datagrams: u64,
}

impl Connection {
    pub(super) fn new(
        local: NodeId,
        state: Arc<State>,
        path: watch::Receiver<PathInfo>,
        paths: Arc<PathTable>,
    ) -> Self {
        let _release = Arc::new(state.released.clone().drop_guard());
        Self { local, state, path, paths, _release }
    }

    /// Waits until the connection ends, without keeping it alive.
    pub(crate) fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        self.state.ended.clone().cancelled_owned()
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// The id of this node.
    #[must_use]
    pub fn local(&self) -> NodeId {
        self.local
    }

    /// The id of the peer: the key that it has proven.
    #[must_use]
    pub fn peer(&self) -> NodeId {
        self.state.peer
    }

    /// The peer's name, from its membership certificate. Another node may have it later, so decide by [`Connection::peer`]
    /// whom you trust with what.
    #[must_use]
    pub fn peer_name(&self) -> &str {
        &self.state.identity.name
    }

    /// The capabilities that the peer declares, from the same certificate.
    #[must_use]
    pub fn peer_capabilities(&self) -> &[String] {
        &self.state.identity.capabilities
    }

    /// The user to whom the peer belonged when the connection was opened. The server attests it, so the peer can't choose it.
    #[must_use]
    pub fn peer_owner(&self) -> Option<&str> {
        self.state.attributes.owner.as_deref()
    }

    /// The peer's tags, attested like [`Connection::peer_owner`].
    #[must_use]
    pub fn peer_tags(&self) -> &[String] {
        &self.state.attributes.tags
    }

    /// Whether the peer may do this at this node now. Without access rules it may do everything.
    #[must_use]
    pub fn peer_may(&self, action: Action<'_>) -> bool {
        self.state.permit.borrow().inbound.contains(action)
    }

    /// Whether this node may do this at the peer now.
    #[must_use]
    pub fn may(&self, action: Action<'_>) -> bool {
        self.state.permit.borrow().outbound.contains(action)
    }

    /// Waits until [`Connection::peer_may`] is false. The end of the connection does not end the wait. Cancelling has no effect.
    pub async fn peer_denied(&self, action: Action<'_>) {
        denied(self.state.permit.clone(), move |permit| permit.inbound.contains(action)).await;
    }

    /// The connection's path, now and whenever it changes.
    #[must_use]
    pub fn path(&self) -> watch::Receiver<PathInfo> {
        self.path.clone()
    }

    /// True if there is a path at present. Without one, what is sent waits for it.
    #[must_use]
    pub fn has_path(&self) -> bool {
        self.paths.route_to(&self.state.peer).is_some()
    }

    /// Counts of the connection's packets and bytes since it was opened.
    #[must_use]
    pub fn stats(&self) -> ConnectionStats {
        let stats = self.state.quic.stats();
        ConnectionStats {
            rtt: stats.path.rtt,
            sent_packets: stats.path.sent_packets,
            lost_packets: stats.path.lost_packets,
            sent_bytes: stats.udp_tx.bytes,
            received_bytes: stats.udp_rx.bytes,
            dropped_datagrams: self.state.outgoing.dropped(),
        }
    }

    /// Opens a stream in both directions. The peer hears of it with the first byte sent. While 256 are open, this waits.
    /// Cancelling opens none.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn open_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        self.state.quic.open_bi().await.inspect(|(send, _)| self.state.streams.track(send))
    }

    /// Opens a stream to the peer. The peer hears of it with the first byte sent. While 256 are open, this waits.
    /// Cancelling opens none.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn open_uni(&self) -> Result<SendStream, ConnectionError> {
        self.state.quic.open_uni().await.inspect(|send| self.state.streams.track(send))
    }

    /// The peer's next stream in both directions. Cancelling loses nothing.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn accept_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        self.state.quic.accept_bi().await.inspect(|(send, _)| self.state.streams.track(send))
    }

    /// The peer's next stream to this node. Cancelling loses nothing.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn accept_uni(&self) -> Result<RecvStream, ConnectionError> {
        self.state.quic.accept_uni().await
    }

    /// Sends an unreliable message, of at most [`Connection::max_datagram_size`] bytes. It is dropped if it can not leave
    /// [in time](crate::Builder::datagram_max_age).
    ///
    /// # Errors
    /// If it is too large, or the connection has ended.
    pub fn send_datagram(&self, message: Bytes) -> Result<(), SendDatagramError> {
        self.state.outgoing.send(mark::plain(message))
    }

    /// The peer's next unreliable message. Cancelling loses nothing.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn read_datagram(&self) -> Result<Bytes, ConnectionError> {
        self.state.incoming.read().await
    }

    /// The largest unreliable message, in bytes; `None` if the peer takes none.
    #[must_use]
    pub fn max_datagram_size(&self) -> Option<usize> {
        max_datagram_len(&self.state.quic)?.checked_sub(mark::MARK_LEN)
    }

    /// How many bytes of unreliable messages wait to be sent, because the path is slower than they come. A sender can lower its rate by it.
    #[must_use]
    pub fn waiting_datagram_bytes(&self) -> usize {
        self.state.outgoing.len()
    }

    /// Closes the connection at once. The peer gets the code and the reason; data that is still in flight may be lost.
    pub fn close(&self, code: u32, reason: &str) {
        self.state.close(VarInt::from_u32(code), reason);
    }

    /// Takes no more data, [lingers](crate::Builder::linger) and closes, even if other handles are held.
    /// [`Node::undelivered`](crate::Node::undelivered) then tells what may not have arrived. Cancelling ends only the wait.
    pub async fn close_gracefully(&self) {
        self.state.closing.cancel();
        self.state.ended.cancelled().await;
    }

    /// The reason behind [`ConnectionError::LocallyClosed`], such as "all paths to the peer were
    /// lost" or "the node was dropped".
    #[must_use]
    pub fn local_close_reason(&self) -> Option<&str> {
        self.state.local_close_reason()
    }

    /// Why the connection has ended; `None` while it lasts.
    #[must_use]
    pub fn close_reason(&self) -> Option<ConnectionError> {
        self.state.quic.close_reason()
    }

    /// Waits until the connection ends, and returns the reason. Cancelling has no effect.
    pub async fn closed(&self) -> ConnectionError {
        self.state.quic.closed().await
    }
}
