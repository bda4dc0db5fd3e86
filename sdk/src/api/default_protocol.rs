//! The protocol of `Node::connect` and `Node::accept`.
//!
//! Every node has this protocol, whether or not its application ever calls `accept`. To keep peers
//! from waiting forever, connections are only held for [`GRACE_PERIOD`] until the first call. They
//! cannot be rejected immediately, because that call may be about to happen.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_io::time::{sleep, timeout};
use parking_lot::Mutex;

use super::connection::Connection;
use super::dialer::Dialer;
use super::protocol::Protocol;
use crate::quic::phrases::{BUSY, NOT_ACCEPTED};
use crate::quic::{
    ACCEPT_QUEUE, CLOSE_BUSY, CLOSE_NOT_ACCEPTED, DEFAULT_PROTOCOL, PING_PROTOCOL, ProtocolError, SessionInfo,
};

const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// A node's default protocol.
#[derive(Debug, Clone)]
pub(crate) struct DefaultProtocol {
    pub(crate) handle: Protocol,
    early: Arc<Mutex<Early>>,
}

/// The connections that arrived before the first call to `accept`.
#[derive(Debug)]
struct Early {
    /// Whether the application has called `accept`, or has declared that it will.
    is_accepting: bool,
    has_listened: bool,
    connections: VecDeque<Connection>,
}

impl DefaultProtocol {
    pub(crate) fn new(dialer: Dialer, is_accepting: bool) -> Result<Self, ProtocolError> {
        let early = Early { is_accepting, has_listened: false, connections: VecDeque::new() };
        let early = Arc::new(Mutex::new(early));

        let filter = {
            let early = Arc::clone(&early);
            move |dialer: &Dialer, connection| hold(&early, dialer, connection)
        };
        let handle = Protocol::with_filter(DEFAULT_PROTOCOL, ACCEPT_QUEUE, dialer, filter)?;
        Ok(Self { handle, early })
    }

    pub(crate) async fn accept(&self) -> Option<Connection> {
        while let Some(connection) = self.start_accepting() {
            if self.handle.admit(&connection) {
                return Some(connection);
            }
        }
        self.handle.accept().await
    }

    /// Stops rejecting connections, and returns the oldest one that is being held.
    fn start_accepting(&self) -> Option<Connection> {
        let Dialer { quic, connections, .. } = self.handle.dialer();
        let mut early = self.early.lock();
        early.is_accepting = true;
        quic.reject_default_protocol(false);

        if connections.ending.is_cancelled() { None } else { early.connections.pop_front() }
    }

    /// Notes that the application serves streams. Unless it also calls `accept` within the grace
    /// period, later handshakes are rejected, so that no peer sends data that will never be read.
    pub(crate) fn on_listen(&self) {
        if std::mem::replace(&mut self.early.lock().has_listened, true) {
            return;
        }

        let Dialer { quic, connections, background, .. } = self.handle.dialer().clone();
        let early = Arc::clone(&self.early);
        background.spawn("accept deadline", async move {
            connections.ending.run_until_cancelled(sleep(GRACE_PERIOD)).await;
            let early = early.lock();
            quic.reject_default_protocol(!early.is_accepting);
        });
    }
}

/// Holds a connection until the first call to `accept`, or returns it if there has been one.
fn hold(shared: &Arc<Mutex<Early>>, dialer: &Dialer, connection: Connection) -> Option<Connection> {
    let mut early = shared.lock();
    if early.is_accepting {
        return Some(connection);
    }

    let session = SessionInfo::of(&connection.state().quic);
    if session.is_some_and(|session| session.protocol == PING_PROTOCOL.as_bytes()) {
        dialer.background.spawn("ping", async move { while connection.accept_uni().await.is_ok() {} });
    } else if !dialer.quic.may_queue(early.connections.len()) {
        connection.state().close(CLOSE_BUSY, BUSY);
    } else {
        dialer.background.spawn("unaccepted connection", reject_when_due(Arc::clone(shared), &connection));
        early.connections.push_back(connection);
    }
    None
}

/// Rejects a connection after the grace period. If the peer closes it first, its data has been
/// acknowledged, so it stays available.
fn reject_when_due(early: Arc<Mutex<Early>>, connection: &Connection) -> impl Future<Output = ()> + use<> {
    let ended = connection.ended();
    let id = connection.state().quic.stable_id();

    async move {
        let has_closed = timeout(GRACE_PERIOD, ended).await.is_ok();
        let mut early = early.lock();
        if has_closed || early.is_accepting {
            return;
        }

        let position = early.connections.iter().position(|held| held.state().quic.stable_id() == id);
        if let Some(connection) = position.and_then(|position| early.connections.remove(position)) {
            connection.state().close(CLOSE_NOT_ACCEPTED, NOT_ACCEPTED);
        }
    }
}
