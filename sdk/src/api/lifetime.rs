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
//! - A `Lease`, `Room`, `Channel`, `Events`, `Directory` or `Logs` keeps nothing alive. After the
//!   node shuts down, these handles return end-of-stream or an error.
//!
//! Each established connection has a [supervisor](super::supervisor) task, which keeps the path to
//! the peer in use.
//!
//! The supervisor closes the connection immediately if the peer is lost or access rules no longer
//! allow the connection. The connection [lingers](crate::quic::linger) to deliver outstanding data
//! when the application drops the last handle, when it requests a graceful close, and when the node
//! leaves, is dropped or loses its runtime.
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
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::blocked_opens::BlockedOpens;
use super::permit::STREAM_PREFIX;
use super::shared::Identity;
use super::undelivered::Undelivered;
use crate::quic::close_reason::{CloseReason, is_local};
use crate::quic::datagrams::Datagrams;
use crate::quic::datagrams::outgoing::Outgoing;
use crate::quic::phrases::{LAPSED, NODE_DROPPED, NODE_LEAVES, PATH_LOST};
use crate::quic::streams::Streams;
use crate::quic::{self, Delivery, Flow, ROOM_PROTOCOL};

/// Maximum number of [`Undelivered`] reports that a node keeps.
const MAX_REPORTS: usize = 1024;

/// Settings that apply to all connections of a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    /// A limit on the total time of lingering.
    pub(crate) linger: Option<Duration>,
    pub(crate) datagram_max_age: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self { linger: None, datagram_max_age: Duration::from_millis(250) }
    }
}

/// All connections of a node.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    pub(crate) settings: Settings,
    pub(super) supervisors: TaskTracker,
    states: Mutex<Vec<Weak<State>>>,
    /// Canceled when the node begins to shut down.
    pub(crate) ending: CancellationToken,
    /// Canceled if the connections must close without lingering.
    pub(crate) aborting: CancellationToken,
    is_pass_rejected: AtomicBool,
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

    /// Returns the token that shuts down a protocol. Rooms keep connecting and sending until their
    /// queues are empty, and then close their connections themselves.
    pub(super) fn ending_of(&self, protocol: &str) -> &CancellationToken {
        if protocol == ROOM_PROTOCOL { &self.aborting } else { &self.ending }
    }

    /// Makes all connections close without lingering.
    pub(crate) fn abort(&self, reason: &str) {
        self.end_reason.get_or_init(|| reason.to_owned());
        self.aborting.cancel();
        self.end(reason);
    }

    /// Records whether the server is rejecting this node's pass.
    pub(crate) fn set_pass_rejected(&self, is_rejected: bool) {
        self.is_pass_rejected.store(is_rejected, Relaxed);
    }

    /// Corrects the reason for a lost peer. Peers silently drop their paths to a node without a
    /// valid pass, which looks like a network failure.
    pub(super) fn cause_of_loss(&self, reason: &'static str) -> &'static str {
        if reason == PATH_LOST && self.is_pass_rejected.load(Relaxed) { LAPSED } else { reason }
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

    pub(super) fn add(&self, state: &Arc<State>) {
        let mut states = self.states.lock();
        if states.len() == states.capacity() {
            states.retain(|state| state.strong_count() > 0);
            let remaining = states.len();
            states.reserve(remaining);
        }
        states.push(Arc::downgrade(state));
    }

    pub(crate) fn undelivered(&self) -> Vec<Undelivered> {
        self.undelivered.lock().iter().cloned().collect()
    }

    pub(super) fn report(&self, report: Undelivered) {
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
    pub(super) protocol: String,
    /// Shared through an `Arc` instead of being cloned, because [`Streams`] counts quinn's handles.
    pub(crate) quic: Arc<quinn::Connection>,
    pub(crate) streams: Streams,
    pub(super) flow: Arc<Flow>,
    pub(crate) delivery: Arc<Delivery>,
    /// The calls that are waiting because the peer's stream limit is reached.
    pub(super) blocked_opens: BlockedOpens,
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
    pub(super) close_reason: OnceLock<String>,
    /// What was wrong with the connection to the server when the last path to the peer was lost.
    pub(super) server_problem: OnceLock<Box<str>>,
    pub(super) is_lingering: AtomicBool,
    pub(super) node: Arc<Connections>,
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
            flow: Flow::of(&quic),
            delivery: quic::delivery(&quic),
            blocked_opens: BlockedOpens::default(),
            incoming: Datagrams::new(Arc::clone(&quic)),
            outgoing: Outgoing::new(Arc::clone(&quic), node.settings.datagram_max_age),
            quic,
            released: CancellationToken::new(),
            closing: CancellationToken::new(),
            ended: CancellationToken::new(),
            close_code: AtomicU64::new(0),
            close_reason: OnceLock::new(),
            server_problem: OnceLock::new(),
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

    /// Returns `true` if the connection carries a `Stream`.
    pub(super) fn is_dialed(&self) -> bool {
        self.protocol.starts_with(STREAM_PREFIX)
    }

    /// Returns `true` if the connection carries the messages of a room.
    pub(crate) fn is_for_room(&self) -> bool {
        self.protocol == ROOM_PROTOCOL
    }

    /// Returns `true` if the peer closed a `Stream` cleanly after reading all data that was
    /// written.
    pub(crate) fn has_peer_read_all(&self, end: &ConnectionError) -> bool {
        let ConnectionError::ApplicationClosed(close) = end else { return false };
        (close.reason.is_empty() || is_node_end(end))
            && close.error_code.into_inner() == self.delivery.submitted()
    }

    pub(super) fn local_close_reason(&self) -> Option<&str> {
        self.quic.close_reason().filter(is_local)?;
        self.close_reason.get().map(String::as_str).or(self.node.end_reason())
    }

    /// Returns the reason behind the error with which the connection closed.
    pub(crate) fn reason(&self, end: &ConnectionError) -> CloseReason {
        let own = self.local_close_reason().and_then(CloseReason::from_own_phrase);

        match own.unwrap_or_else(|| CloseReason::from_error(end)) {
            // A dropped `Stream` uses the code to report how much it has read.
            CloseReason::ClosedByPeer { message, .. } if self.is_dialed() && message.is_empty() => {
                CloseReason::ClosedByPeer { code: 0, message }
            }
            reason => reason,
        }
    }

    /// Describes why the connection closed, with all the details that this side knows.
    pub(crate) fn describe(&self, end: &ConnectionError) -> String {
        let reason = self.local_close_reason().filter(|reason| !reason.is_empty());
        let reason = reason.map_or_else(|| self.reason(end).to_string(), str::to_owned);

        match self.server_problem.get() {
            Some(problem) => format!("{reason}, and this node is disconnected from its server: {problem}"),
            None => reason,
        }
    }
}

/// Returns `true` if the peer closed the connection because its node left or was dropped.
pub(crate) fn is_node_end(error: &ConnectionError) -> bool {
    let ConnectionError::ApplicationClosed(close) = error else { return false };
    close.reason == NODE_LEAVES || close.reason == NODE_DROPPED
}
