//! QUIC connections to peers.

use std::sync::Arc;

use bytes::Bytes;
use meetpoint_proto::NodeId;
use meetpoint_proto::access::Action;
use meetpoint_proto::explain::{RateLimited, RelayLimit};
use quinn::{ConnectionError, RecvStream, SendDatagramError, SendStream};
use tokio::sync::watch;
use tokio_util::sync::DropGuard;
use web_time::Duration;

use super::lifetime::State;
use super::path_info::PathInfo;
use super::permit::denied;
use crate::clock;
use crate::quic::datagrams::mark;
use crate::quic::max_datagram_len;
use crate::socket::paths::PathTable;

mod close;

/// An encrypted and authenticated QUIC connection to a peer.
///
/// You get a connection from [`Node::connect`] or [`Node::accept`], or from the corresponding
/// methods of [`Protocol`]. Either side can open reliable streams with [`Connection::open_bi`] and
/// [`Connection::open_uni`], and send unreliable datagrams with [`Connection::send_datagram`].
///
/// `Connection` is cheap to clone, and all clones refer to the same connection.
///
/// # Closing
///
/// The connection stays open as long as you hold a `Connection` handle or one of its streams. Once
/// they have all been dropped, it [waits](crate::Builder::linger) for the peer to acknowledge any
/// outstanding data and then closes. It also closes when its node shuts down, or when you call
/// [`Connection::close`] or [`Connection::close_gracefully`]. Streams and datagrams that arrived
/// before the connection closed can still be accepted and read.
///
/// # Path changes
///
/// The network path to the peer can change at any time without interrupting streams. Use
/// [`Connection::path`] to observe it. If there is no path for longer than
/// [`Builder::path_loss_timeout`], the connection closes with [`CloseReason::PathLost`].
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
/// let connection = node.connect("bob").await?;
///
/// let (mut send, mut recv) = connection.open_bi().await?;
/// send.write_all(b"ping").await?;
/// send.finish()?;
/// let response = recv.read_to_end(1024).await?;
/// # Ok(())
/// # }
/// ```
///
/// [`Builder::path_loss_timeout`]: crate::Builder::path_loss_timeout
/// [`CloseReason::PathLost`]: crate::CloseReason::PathLost
/// [`Node::accept`]: crate::Node::accept
/// [`Node::connect`]: crate::Node::connect
/// [`Protocol`]: crate::Protocol
#[derive(Debug, Clone)]
pub struct Connection {
    local: NodeId,
    state: Arc<State>,
    path: watch::Receiver<PathInfo>,
    rate_limited: watch::Receiver<Option<RateLimited>>,
    paths: Arc<PathTable>,
    _release: Arc<DropGuard>,
}

/// Statistics for a connection, returned by [`Connection::stats`].
///
/// The counters start at zero when the connection is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionStats {
    /// The current estimate of the round-trip time.
    pub rtt: Duration,
    /// The number of packets sent.
    pub sent_packets: u64,
    /// The number of sent packets that were lost.
    pub lost_packets: u64,
    /// The number of bytes sent, including QUIC headers.
    pub sent_bytes: u64,
    /// The number of bytes received, including QUIC headers.
    pub received_bytes: u64,
    /// The number of outgoing datagrams that were dropped, either because they exceeded
    /// [`Builder::datagram_max_age`] or because the 1 MiB send queue was full.
    ///
    /// [`Builder::datagram_max_age`]: crate::Builder::datagram_max_age
    pub dropped_datagrams: u64,
    /// The relay's rate limit, if it has dropped packets to or from this peer in the last 10
    /// seconds. In that case the limit is the bottleneck, and [`RelayLimit::flag`] returns the
    /// server flag that raises it.
    pub relay_limit: Option<RelayLimit>,
}

impl Connection {
    pub(super) fn new(
        local: NodeId,
        state: Arc<State>,
        path: watch::Receiver<PathInfo>,
        rate_limited: watch::Receiver<Option<RateLimited>>,
        paths: Arc<PathTable>,
    ) -> Self {
        let _release = Arc::new(state.released.clone().drop_guard());
        Self { local, state, path, rate_limited, paths, _release }
    }

    /// Returns a future that completes when the connection closes. The future does not keep the
    /// connection alive.
    pub(crate) fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        self.state.ended.clone().cancelled_owned()
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// Returns the ID of the local node.
    #[must_use]
    pub fn local(&self) -> NodeId {
        self.local
    }

    /// Returns the ID of the peer, which is the public key it authenticated with.
    ///
    /// # Examples
    ///
    /// Accepting connections only from known nodes:
    ///
    /// ```no_run
    /// # async fn example(node: meetpoint::Node, trusted: Vec<meetpoint::NodeId>)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// while let Some(connection) = node.accept().await {
    ///     if !trusted.contains(&connection.peer()) {
    ///         connection.close(1, "unknown node");
    ///         continue;
    ///     }
    ///     // Handle the connection.
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn peer(&self) -> NodeId {
        self.state.peer
    }

    /// Returns the name of the peer, as stated in its membership certificate.
    ///
    /// A name can later be assigned to a different node, so base authorization decisions on
    /// [`Connection::peer`] instead.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// println!("connected to {} ({})", connection.peer_name(), connection.peer());
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn peer_name(&self) -> &str {
        &self.state.identity.name
    }

    /// Returns the capabilities listed in the peer's membership certificate.
    ///
    /// The peer declares these itself, using [`Builder::capability`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let can_print = connection.peer_capabilities().iter().any(|name| name == "print");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::capability`]: crate::Builder::capability
    #[must_use]
    pub fn peer_capabilities(&self) -> &[String] {
        &self.state.identity.capabilities
    }

    /// Returns the user who owned the peer when the connection was opened, if it had an owner.
    ///
    /// This value is provided by the server, so the peer cannot forge it.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// if connection.peer_owner() != Some("user-42") {
    ///     connection.close(1, "this device belongs to another user");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn peer_owner(&self) -> Option<&str> {
        self.state.attributes.owner.as_deref()
    }

    /// Returns the tags the peer had when the connection was opened.
    ///
    /// Like the [owner](Connection::peer_owner), tags are provided by the server, so the peer
    /// cannot forge them.
    #[must_use]
    pub fn peer_tags(&self) -> &[String] {
        &self.state.attributes.tags
    }

    /// Returns `true` if the peer is currently allowed to perform `action` on this node.
    ///
    /// If the cluster has no access rules, every action is allowed. Permissions can change while
    /// the connection is open. Use [`Connection::peer_denied`] to detect when one is revoked.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Action;
    ///
    /// if !connection.peer_may(Action::Offer("ssh")) {
    ///     connection.close(1, "access denied");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn peer_may(&self, action: Action<'_>) -> bool {
        self.state.permit.borrow().inbound.contains(action)
    }

    /// Returns `true` if this node is currently allowed to perform `action` on the peer.
    ///
    /// This is the counterpart of [`Connection::peer_may`] for the opposite direction.
    #[must_use]
    pub fn may(&self, action: Action<'_>) -> bool {
        self.state.permit.borrow().outbound.contains(action)
    }

    /// Waits until the peer is no longer allowed to perform `action` on this node.
    ///
    /// Returns immediately if [`Connection::peer_may`] is already `false`. Closing the connection
    /// does not cause this method to return, so you may want to `select!` on it together with
    /// [`Connection::closed`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Action;
    ///
    /// tokio::select! {
    ///     () = connection.peer_denied(Action::Offer("ssh")) => {
    ///         connection.close(1, "access revoked");
    ///     }
    ///     reason = connection.closed() => println!("connection closed: {reason}"),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn peer_denied(&self, action: Action<'_>) {
        denied(self.state.permit.clone(), move |permit| permit.inbound.contains(action)).await;
    }

    /// Returns a watch channel that holds the connection's current path.
    ///
    /// The channel is updated whenever the path changes. If the path is lost, the channel keeps its
    /// last value. Use [`Connection::has_path`] to check whether there is currently a path.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let path = *connection.path().borrow();
    /// println!("{} path, round-trip time {:?}", path.kind.as_str(), path.rtt);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Waiting for a direct path before starting a large transfer:
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use std::time::Duration;
    ///
    /// use meetpoint::PathKind;
    ///
    /// let mut path = connection.path();
    /// let direct = path.wait_for(|path| path.kind == PathKind::Direct);
    ///
    /// // Some NATs never allow a direct path, so limit the wait.
    /// if tokio::time::timeout(Duration::from_secs(10), direct).await.is_err() {
    ///     println!("continuing without a direct path");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn path(&self) -> watch::Receiver<PathInfo> {
        self.path.clone()
    }

    /// Returns `true` if there is currently a network path to the peer.
    ///
    /// While there is no path, outgoing data is buffered until a new one is found.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// if !connection.has_path() {
    ///     println!("reconnecting to {}", connection.peer_name());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn has_path(&self) -> bool {
        self.paths.route_to(&self.state.peer).is_some()
    }

    /// Returns a snapshot of the connection's statistics.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let stats = connection.stats();
    /// println!("lost {} of {} packets", stats.lost_packets, stats.sent_packets);
    /// # Ok(())
    /// # }
    /// ```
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
            relay_limit: self.rate_limited.borrow().and_then(|report| report.current(clock::now())),
        }
    }

    /// Opens a bidirectional stream.
    ///
    /// The peer is not notified until you send data on the stream, so write to the [`SendStream`]
    /// before you wait for a response. If the peer's [stream limit](crate::Builder::max_streams) is
    /// reached, the call waits for other streams to close.
    ///
    /// # Errors
    ///
    /// Returns a [`ConnectionError`] if the connection is closed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, no stream is opened.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let (mut send, mut recv) = connection.open_bi().await?;
    /// send.write_all(b"ping").await?;
    /// send.finish()?;
    ///
    /// let response = recv.read_to_end(1024).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn open_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        let State { quic, streams, flow, blocked_opens, .. } = self.state();
        let (send, recv) = blocked_opens.watch(quic.open_bi()).await?;

        streams.track(quic, &send);
        flow.on_open(send.id());
        flow.on_accept(quic, recv.id());
        Ok((send, recv))
    }

    /// Opens a unidirectional stream for sending data to the peer.
    ///
    /// The peer is not notified until you send data on the stream. If the peer's [stream
    /// limit](crate::Builder::max_streams) is reached, the call waits for other streams to close.
    ///
    /// # Errors
    ///
    /// Returns a [`ConnectionError`] if the connection is closed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is canceled, no stream is opened.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let mut send = connection.open_uni().await?;
    /// send.write_all(b"hello").await?;
    /// send.finish()?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn open_uni(&self) -> Result<SendStream, ConnectionError> {
        let State { quic, streams, flow, blocked_opens, .. } = self.state();
        let send = blocked_opens.watch(quic.open_uni()).await?;

        streams.track(quic, &send);
        flow.on_open(send.id());
        Ok(send)
    }

    /// Waits for the next bidirectional stream opened by the peer.
    ///
    /// A stream can be accepted only after the peer has sent data on it.
    ///
    /// # Errors
    ///
    /// Returns a [`ConnectionError`] if the connection is closed and all streams that arrived
    /// earlier have been accepted.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is used in `tokio::select!` and another branch completes
    /// first, no stream is lost.
    ///
    /// # Examples
    ///
    /// Echoing each request back to the peer:
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// while let Ok((mut send, mut recv)) = connection.accept_bi().await {
    ///     let request = recv.read_to_end(1024).await?;
    ///     send.write_all(&request).await?;
    ///     send.finish()?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn accept_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        let State { quic, streams, flow, .. } = self.state();
        let (send, recv) = flow.watch_accept(quic.accept_bi()).await?;

        streams.track(quic, &send);
        flow.on_accept(quic, recv.id());
        Ok((send, recv))
    }

    /// Waits for the next unidirectional stream opened by the peer.
    ///
    /// A stream can be accepted only after the peer has sent data on it.
    ///
    /// # Errors
    ///
    /// Returns a [`ConnectionError`] if the connection is closed and all streams that arrived
    /// earlier have been accepted.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is used in `tokio::select!` and another branch completes
    /// first, no stream is lost.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// let mut recv = connection.accept_uni().await?;
    /// let message = recv.read_to_end(1024).await?;
    /// println!("{}", String::from_utf8_lossy(&message));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn accept_uni(&self) -> Result<RecvStream, ConnectionError> {
        let State { quic, streams, flow, .. } = self.state();
        let recv = flow.watch_accept(quic.accept_uni()).await?;

        streams.track_receiver(quic);
        flow.on_accept(quic, recv.id());
        Ok(recv)
    }

    /// Sends an unreliable datagram to the peer.
    ///
    /// Datagrams may be lost or arrive out of order, and should be no larger than
    /// [`Connection::max_datagram_size`]. This method never blocks. If the path is congested, the
    /// datagram is queued and then dropped if it cannot be sent within
    /// [`Builder::datagram_max_age`].
    ///
    /// # Errors
    ///
    /// - [`SendDatagramError::TooLarge`] if the message does not fit in a datagram.
    /// - [`SendDatagramError::UnsupportedByPeer`] if the peer does not support datagrams.
    /// - [`SendDatagramError::ConnectionLost`] if the connection is closed.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Bytes;
    ///
    /// connection.send_datagram(Bytes::from_static(b"position 3 7"))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// [`Builder::datagram_max_age`]: crate::Builder::datagram_max_age
    pub fn send_datagram(&self, message: Bytes) -> Result<(), SendDatagramError> {
        self.state.outgoing.send(mark::plain(message))
    }

    /// Waits for the next datagram from the peer.
    ///
    /// Up to 1 MiB of incoming datagrams are buffered. When the buffer is full, the oldest ones are
    /// dropped.
    ///
    /// # Errors
    ///
    /// Returns a [`ConnectionError`] if the connection is closed and all buffered datagrams have
    /// been read.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If it is used in `tokio::select!` and another branch completes
    /// first, no datagram is lost.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// while let Ok(datagram) = connection.read_datagram().await {
    ///     println!("received {} bytes", datagram.len());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn read_datagram(&self) -> Result<Bytes, ConnectionError> {
        self.state.incoming.read().await
    }

    /// Returns the maximum size of a datagram, in bytes.
    ///
    /// The limit is normally a little under 1,200 bytes. Returns `None` if the peer does not
    /// support datagrams.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection, frame: Vec<u8>)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Bytes;
    ///
    /// let max_size = connection.max_datagram_size().ok_or("datagrams are not supported")?;
    /// for chunk in frame.chunks(max_size) {
    ///     connection.send_datagram(Bytes::copy_from_slice(chunk))?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn max_datagram_size(&self) -> Option<usize> {
        max_datagram_len(&self.state.quic)?.checked_sub(mark::MARK_LEN)
    }

    /// Returns the number of bytes in the datagram send queue.
    ///
    /// The queue grows when you send datagrams faster than the path can carry them, so you can use
    /// this value to adapt your sending rate.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection, frame: meetpoint::Bytes)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// // Skip this frame if the path is congested.
    /// if connection.waiting_datagram_bytes() < 16 * 1024 {
    ///     connection.send_datagram(frame)?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn waiting_datagram_bytes(&self) -> usize {
        self.state.outgoing.len()
    }
}
