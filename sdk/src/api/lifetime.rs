//! Manages the lifetime of connections and defines what each handle keeps alive.
//!
//! - A `Node` keeps the driver, the sockets and the default protocol alive.
//! - A `Stream`, `Listener` or `Connector` holds a `Node`, and a `Stream` also holds its
//!   connection. If the node shuts down while these handles still exist, their operations fail with
//!   the shutdown reason.
//! - A `Protocol` keeps its name registered and holds the connections that are waiting to be
//!   accepted. After the node shuts down, `accept` returns `None` and `connect` fails.
//! - A `Connection`, `SendStream`, `RecvStream` or `WebRtcConn` keeps its connection open. After
//!   the node shuts down, data that was already received can still be read. Once that data has been
//!   consumed, all operations fail.
//! - A `Lease`, `Room`, `Events`, `Directory` or `Logs` keeps nothing alive. After the node shuts
//!   down, these handles return end-of-stream or an error.
//!
//! Each established connection has a [`Supervisor`] task, which keeps the path to the peer in use.
//! The supervisor closes the connection immediately if the peer is lost or access rules no longer
//! allow the connection. The connection [lingers](crate::quic::linger) to deliver outstanding data
//! when the application drops the last handle, when it requests a graceful close, and when the node
//! leaves or is dropped.
//!
//! Connections do not linger after `Connection::close`, or when the node is rejected or fails. The
//! node's sockets close when the driver exits, regardless of any remaining handles.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use meetpoint_proto::NodeId;
use meetpoint_proto::access::{Attributes, Permit};
use parking_lot::Mutex;
use quinn::{ConnectionError, VarInt};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::permit::{Direction, allows, denied};
use super::shared::{Identity, PeerUse};
use super::undelivered::Undelivered;
use crate::quic::datagrams::Datagrams;
use crate::quic::datagrams::outgoing::Outgoing;
use crate::quic::streams::Streams;
use crate::quic::{self, CLOSE_LOST, DENIED, is_turned_away, linger};

/// The close reasons that a node sends on shutdown, once the peer has acknowledged all data. Peers
/// match on the exact text.
pub(crate) const NODE_LEAVES: &str = "the node leaves the cluster";
pub(crate) const NODE_DROPPED: &str = "the node was dropped";

/// How long a graceful close waits for an unresponsive peer. This is long enough to repair a path.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of [`Undelivered`] reports that a node keeps.
const MAX_REPORTS: usize = 1024;

/// Settings that apply to all connections of a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    pub(crate) linger: Duration,
    pub(crate) datagram_max_age: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self { linger: Duration::from_secs(60), datagram_max_age: Duration::from_millis(250) }
    }
}

/// All connections of a node.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    pub(crate) settings: Settings,
    supervisors: TaskTracker,
    states: Mutex<Vec<Weak<State>>>,
    /// Canceled when the node begins to shut down.
    pub(crate) ending: CancellationToken,
    end_reason: OnceLock<String>,
    undelivered: Mutex<VecDeque<Undelivered>>,
}

impl Connections {
    pub(crate) fn new(settings: Settings) -> Self {
        Self { settings, ..Self::default() }
    }

    /// Makes all connections linger and then close. Only the first reason is kept.
    pub(crate) fn end(&self, reason: &str) {
        self.end_reason.get_or_init(|| reason.to_owned());
        self.ending.cancel();
        self.supervisors.close();
    }

    /// Returns the reason the node is shutting down, or `None` if it is still running.
    pub(crate) fn end_reason(&self) -> Option<&str> {
        self.end_reason.get().map(String::as_str)
    }

    /// Waits until all connections are closed, after [`Connections::end`].
    pub(crate) async fn closed(&self) {
        self.supervisors.wait().await;
    }

    /// Returns the connections that are still open.
    pub(crate) fn open(&self) -> Vec<Arc<State>> {
        let states = self.states.lock();
        states.iter().filter_map(Weak::upgrade).filter(|state| !state.ended.is_cancelled()).collect()
    }

    fn add(&self, state: &Arc<State>) {
        let mut states = self.states.lock();
        if states.len() == states.capacity() {
            states.retain(|state| state.strong_count() > 0);
        }
        states.push(Arc::downgrade(state));
    }

    pub(crate) fn undelivered(&self) -> Vec<Undelivered> {
        self.undelivered.lock().iter().cloned().collect()
    }

    fn report(&self, report: Undelivered) {
        tracing::debug!("{report}");
        let mut reports = self.undelivered.lock();
        if reports.len() == MAX_REPORTS {
            reports.pop_front();
        }
        reports.push_back(report);
    }
}

/// The state that the handles of a connection share with its supervisor.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) peer: NodeId,
    pub(crate) identity: Identity,
    /// The peer's owner and tags at the time of the handshake.
    pub(super) attributes: Attributes,
    pub(super) permit: watch::Receiver<Permit>,
    protocol: String,
    /// Shared through an `Arc` instead of being cloned, because [`Streams`] counts quinn's handles.
    pub(crate) quic: Arc<quinn::Connection>,
    pub(crate) streams: Streams,
    pub(crate) incoming: Datagrams,
    pub(crate) outgoing: Outgoing,
    /// Canceled when the last `Connection` is dropped.
    pub(super) released: CancellationToken,
    /// Canceled by `Connection::close_gracefully`.
    pub(super) closing: CancellationToken,
    /// Canceled after the supervisor has reported any undelivered data and exited.
    pub(super) ended: CancellationToken,
    /// The error code to send when the connection closes after lingering.
    pub(crate) close_code: AtomicU64,
    close_reason: OnceLock<String>,
    is_lingering: AtomicBool,
    node: Arc<Connections>,
}

impl State {
    pub(super) fn new(
        node: Arc<Connections>,
        peer: NodeId,
        identity: Identity,
        permit: watch::Receiver<Permit>,
        protocol: &str,
        quic: quinn::Connection,
    ) -> Self {
        let quic = Arc::new(quic);
        let attributes = permit.borrow().peer.clone();
        Self {
            peer,
            identity,
            attributes,
            permit,
            protocol: protocol.to_owned(),
            streams: Streams::new(&quic),
            incoming: Datagrams::new(Arc::clone(&quic)),
            outgoing: Outgoing::new(Arc::clone(&quic), node.settings.datagram_max_age),
            quic,
            released: CancellationToken::new(),
            closing: CancellationToken::new(),
            ended: CancellationToken::new(),
            close_code: AtomicU64::new(0),
            close_reason: OnceLock::new(),
            is_lingering: AtomicBool::new(false),
            node,
        }
    }

    /// Closes the connection immediately. If it is already closed, the original reason is kept.
    pub(super) fn close(&self, code: VarInt, reason: &str) {
        if self.quic.close_reason().is_none() {
            self.close_reason.get_or_init(|| reason.to_owned());
            quic::close(&self.quic, code, reason);
        }
    }

    /// Returns `true` if the connection is delivering its remaining data before it closes.
    pub(crate) fn is_lingering(&self) -> bool {
        self.is_lingering.load(Relaxed)
    }

    pub(crate) fn regular_close_code(&self) -> VarInt {
        VarInt::from_u64(self.close_code.load(Relaxed)).unwrap_or(VarInt::MAX)
    }

    pub(super) fn local_close_reason(&self) -> Option<&str> {
        self.quic.close_reason().filter(|end| *end == ConnectionError::LocallyClosed)?;
        self.close_reason.get().map(String::as_str).or(self.node.end_reason())
    }

    /// Describes why the connection closed. quinn reports every local close as just "closed".
    pub(crate) fn describe(&self, end: &ConnectionError) -> String {
        let reason = self.local_close_reason().filter(|reason| !reason.is_empty());
        reason.map_or_else(|| end.to_string(), str::to_owned)
    }
}

/// The task that monitors a connection and closes it when necessary.
pub(super) struct Supervisor {
    pub(super) state: Arc<State>,
    pub(super) path: Arc<PeerUse>,
    pub(super) direction: Direction,
}

/// The outcome of supervising a connection.
enum End<'a> {
    /// The connection was closed by the peer, the application or the driver.
    Closed,
    /// The peer acknowledged all data that was written.
    Flushed(&'a str),
    Lost(&'a str),
}

impl Supervisor {
    /// Runs until the connection is closed. `lost` must complete when the peer is lost.
    pub(super) fn run(self, lost: impl Future<Output = &'static str>) -> impl Future<Output = ()> {
        let running = self.state.node.supervisors.token();
        self.state.node.add(&self.state);
        async move {
            let is_allowed = |permit: &Permit| allows(permit, self.direction, &self.state.protocol);
            let end = tokio::select! {
                biased;
                _ = self.state.quic.closed() => End::Closed,
                () = denied(self.state.permit.clone(), is_allowed) => End::Lost(DENIED),
                never = self.state.outgoing.run() => match never {},
                reason = lost => End::Lost(reason),
                end = self.linger_when_unused() => end,
            };
            self.finish(&end);
            drop(running);
        }
    }

    async fn linger_when_unused(&self) -> End<'_> {
        let State { quic, streams, released, closing, node, .. } = &*self.state;
        let dropped = async {
            released.cancelled().await;
            streams.dropped(quic).await;
            // No caller is waiting, so the connection can use the full linger time to ride out an
            // outage.
            self.linger(node.settings.linger, "").await
        };
        let reason = tokio::select! {
            biased;
            () = node.ending.cancelled() => node.end_reason().unwrap_or_default(),
            () = closing.cancelled() => "",
            end = dropped => return end,
        };
        self.linger(STALL_TIMEOUT, reason).await
    }

    async fn linger<'a>(&self, stall_timeout: Duration, reason: &'a str) -> End<'a> {
        let State { quic, streams, outgoing, node, .. } = &*self.state;
        self.state.is_lingering.store(true, Relaxed);
        let flushed = async {
            outgoing.drain_to(0).await;
            linger::flush(quic, streams, stall_timeout).await
        };
        match timeout(node.settings.linger, flushed).await {
            Ok(true) => End::Flushed(reason),
            Ok(false) => End::Lost("the peer stopped responding before it acknowledged all data"),
            Err(_) => End::Lost("the linger timeout expired before the peer acknowledged all data"),
        }
    }

    fn finish(&self, end: &End<'_>) {
        let state = &*self.state;
        match *end {
            End::Closed => {}
            End::Flushed(reason) => state.close(state.regular_close_code(), reason),
            End::Lost(reason) => state.close(CLOSE_LOST, reason),
        }
        let error = state.quic.close_reason().unwrap_or(ConnectionError::LocallyClosed);
        let is_regular =
            matches!(error, ConnectionError::LocallyClosed | ConnectionError::ApplicationClosed(_));
        self.path.set_reusable(is_regular && !is_node_end(&error) && !matches!(end, End::Lost(_)));
        let cut_off = match end {
            _ if is_turned_away(&error) => Some(Vec::new()),
            End::Flushed(_) => None,
            End::Closed | End::Lost(_) => state.streams.cut_off(),
        };
        if let Some(streams) = cut_off {
            state.node.report(Undelivered {
                peer: state.peer,
                peer_name: state.identity.name.to_string(),
                protocol: state.protocol.clone(),
                streams,
                reason: state.describe(&error),
            });
        }
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // Close the connection so that calls from another runtime do not wait forever.
        self.state.close(CLOSE_LOST, "the node's runtime shut down");
        self.state.ended.cancel();
    }
}

/// Returns `true` if the peer closed the connection because its node left or was dropped.
pub(crate) fn is_node_end(error: &ConnectionError) -> bool {
    matches!(error, ConnectionError::ApplicationClosed(close) if close.reason == NODE_LEAVES || close.reason == NODE_DROPPED)
}
