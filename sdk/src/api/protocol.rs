//! The protocols of a node: each has a name, and connections of its own.
//!
//! All protocols of two nodes use the one path between them, so NAT mappings and consent checks exist once. On that path each
//! connection is a QUIC connection of its own, and not a part of one that all protocols share. Measured over a link of 20
//! Mbit/s and 40 ms round trip: while one protocol transfers data by five streams, a message of 100
//! bytes takes 73 ms there and back by another protocol's connection. On the same connection it takes 430 ms, also with a
//! higher priority, because the streams share congestion window, send buffer and flow control. For that, a further connection
//! costs a handshake of one round trip, 63 KiB of memory at each end, and a keepalive every 100 s.
//!
//! Released nodes do the same: a node refuses a handshake whose protocol (ALPN) it does not know, by an error of its
//! own ([`HandshakeError::ProtocolNotAccepted`](crate::HandshakeError::ProtocolNotAccepted)).
//!
//! Deliberately absent: priorities between protocols. Streams of one connection have priorities (`SendStream::set_priority`).

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use meetpoint_proto::access::Permit;
use meetpoint_proto::explain::Outcome;
use meetpoint_proto::name::means_node;
use meetpoint_proto::text::trim;
use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{Code, NodeId};
use thiserror::Error;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::sleep;

use super::command::Command;
use super::connection::Connection;
use super::event::{Event, Events, Peer};
use super::lifetime::{Connections, State, Supervisor};
use super::path_info::{PathInfo, PathKind};
use super::permit::{Direction, allows};
use super::shared::{PeerUse, Shared};
use crate::quic::{
    ACCEPT_QUEUE, Accepting, CLOSE_LOST, ConnectError as QuicError, DENIED, Liveness, NOT_PERMITTED,
    ProtocolError, Quic,
};
use crate::tasks::{SyncBoxFuture, Tasks};
use crate::trace::Span;

/// A peer that leaves closes its connections and refuses new ones, but is present until it has said goodbye to the server. A connect
/// that waits for the peer repeats such a failed handshake this many times, because it may come from the presence that ends.
const MAX_HANDSHAKE_RETRIES: u32 = 30;
const HANDSHAKE_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A protocol that this node accepts, besides the one of [`Node::connect`](crate::Node::connect) and
/// [`Node::accept`](crate::Node::accept). Made by [`Node::protocol`](crate::Node::protocol).
///
/// Clones share one queue of accepted connections. When the last clone is dropped the node does not accept the protocol any
/// more; connections that there are stay. A handle does not keep the node running.
#[derive(Debug, Clone)]
pub struct Protocol(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    name: String,
    dialer: Dialer,
    accepting: Mutex<Accepting<Connection>>,
}

impl Protocol {
    pub(crate) fn new(name: &str, dialer: Dialer) -> Result<Self, ProtocolError> {
        Self::with_backlog(name, ACCEPT_QUEUE, dialer)
    }

    /// A protocol for which up to `backlog` connections wait.
    pub(crate) fn with_backlog(name: &str, backlog: usize, dialer: Dialer) -> Result<Self, ProtocolError> {
        let owner = dialer.clone();
        let protocol = name.to_owned();
        // A connection holds its path while it waits, and can be accepted after the peer has gone.
        let adopt = move |(peer, quic)| {
            owner.connection(Direction::Inbound, &protocol, peer, quic, owner.shared.use_peer(peer)).ok()
        };
        let accepting = Mutex::new(dialer.quic.accept_with(name.as_bytes(), backlog, adopt)?);
        Ok(Self(Arc::new(Inner { name: name.to_owned(), dialer, accepting })))
    }

    pub(crate) fn dialer(&self) -> &Dialer {
        &self.0.dialer
    }

    /// The protocol's name (ALPN, RFC 7301).
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Connects to a peer that is present, over the path that there is or one that is found now. While the node has no server, this
    /// waits for one. Cancelling is as for [`Node::connect`](crate::Node::connect).
    ///
    /// # Errors
    /// [`ConnectError`]; nothing is left behind. If the peer does not accept this protocol it is
    /// [`HandshakeError::ProtocolNotAccepted`](crate::HandshakeError::ProtocolNotAccepted).
    pub async fn connect(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.0.dialer.connect(&self.0.name, peer.into(), false).await
    }

    /// Connects to a peer, and waits for it to join if it is not present. If it leaves during the attempt, this waits for its return.
    /// Cancelling is as for [`Node::connect`](crate::Node::connect).
    ///
    /// # Errors
    /// As [`Protocol::connect`].
    pub async fn connect_when_present(&self, peer: impl Into<PeerRef>) -> Result<Connection, ConnectError> {
        self.0.dialer.connect(&self.0.name, peer.into(), true).await
    }

    /// The next connection of a peer; `None` once the node has ended. Cancelling loses nothing.
    ///
    /// [`Connection::peer`] and [`Connection::peer_name`] tell whose it is. 64 connections wait at most; a peer whose
    /// connection finds no place is told so.
    pub async fn accept(&self) -> Option<Connection> {
        let Inner { name, dialer, accepting } = &*self.0;
        let next = async {
            loop {
                let connection = accepting.lock().await.next().await?;
                // The permit may have ended while the connection waited, and its data could still be read.
                if connection.local_close_reason() != Some(DENIED) {
                    return Some(connection);
                }
            }
        };
        let connection = dialer.connections.ending.run_until_cancelled(next).await??;
        if let Some(span) = dialer.shared.traced_introductions.accepted(&connection.peer()) {
            describe(&span, name, &connection);
        }
        Some(connection)
    }
}

/// Why there is no connection.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The server could not introduce the two nodes, or no path was found.
    #[error("{}: {}", .0.code, .0.hint)]
    Refused(Refusal),
    /// There is a path, but the handshake failed.
    #[error(transparent)]
    Handshake(#[from] QuicError),
    /// This node has left, was rejected, or has failed ([`Node::task_failure`](crate::Node::task_failure)).
    #[error("this node has shut down; start a new one")]
    NodeEnded,
}

/// A peer, by name or by id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerRef(pub(crate) String);

impl From<&str> for PeerRef {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl From<String> for PeerRef {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&String> for PeerRef {
    fn from(text: &String) -> Self {
        Self(text.clone())
    }
}

impl From<NodeId> for PeerRef {
    fn from(id: NodeId) -> Self {
        Self(id.to_string())
    }
}

impl From<&Peer> for PeerRef {
    fn from(peer: &Peer) -> Self {
        peer.id.into()
    }
}

/// Finds paths to peers and connects over them, for all protocols of a node.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    pub(crate) id: NodeId,
    pub(crate) shared: Arc<Shared>,
    pub(crate) commands: mpsc::Sender<Command>,
    requests: Arc<AtomicU32>,
    pub(crate) quic: Quic,
    pub(crate) tasks: Tasks,
    pub(crate) connections: Arc<Connections>,
}

impl Dialer {
    pub(crate) fn new(
        id: NodeId,
        shared: Arc<Shared>,
        commands: mpsc::Sender<Command>,
        quic: Quic,
        tasks: Tasks,
        connections: Arc<Connections>,
    ) -> Self {
        Self { id, shared, commands, requests: Arc::new(AtomicU32::new(1)), quic, tasks, connections }
    }

    /// A number for a request to the driver.
    pub(crate) fn number(&self) -> u32 {
        self.requests.fetch_add(1, Ordering::Relaxed)
    }

    /// Connects to a peer by the protocol of this name, which this node does not have to accept itself.
    pub(crate) fn connect<'a>(
        &'a self,
        protocol: &'a str,
        peer: PeerRef,
        wait: bool,
    ) -> SyncBoxFuture<'a, Result<Connection, ConnectError>> {
        Box::pin(async move {
            let span = Span::client("connect");
            let connecting = async {
                match wait {
                    true => self.connect_when_present(protocol, &peer, &span).await,
                    false => self.try_connect(protocol, &peer, false, &span).await,
                }
            };
            let outcome = self.connections.ending.run_until_cancelled(connecting).await;
            let outcome = outcome.unwrap_or(Err(ConnectError::NodeEnded));
            match &outcome {
                Ok(connection) => describe(&span, protocol, connection),
                Err(error) => {
                    span.set("meetpoint.peer", &peer.0);
                    span.fail(error);
                }
            }
            outcome
        })
    }

    async fn connect_when_present(
        &self,
        protocol: &str,
        peer: &PeerRef,
        span: &Span,
    ) -> Result<Connection, ConnectError> {
        let mut retries = 0;
        loop {
            let mut has_left = false;
            let watching = async {
                departure(self.shared.subscribe(), trim(&peer.0)).await;
                // The attempt goes on: a peer that has only lost its server may still answer.
                has_left = true;
                pending().await
            };
            let outcome = tokio::select! {
                biased;
                never = watching => never,
                outcome = self.try_connect(protocol, peer, true, span) => outcome,
            };
            match outcome {
                // The failure concerns a presence that has ended, so wait for the next one.
                Err(ConnectError::Refused(_) | ConnectError::Handshake(_)) if has_left => {}
                Err(ConnectError::Handshake(QuicError::Refused | QuicError::Lost(_) | QuicError::NoPath))
                    if retries < MAX_HANDSHAKE_RETRIES =>
                {
                    retries += 1;
                    sleep(HANDSHAKE_RETRY_INTERVAL).await;
                }
                outcome => return outcome,
            }
        }
    }

    async fn try_connect(
        &self,
        protocol: &str,
        peer: &PeerRef,
        wait: bool,
        span: &Span,
    ) -> Result<Connection, ConnectError> {
        let (reply, answer) = oneshot::channel();
        // Servers of earlier releases find a node only by the spelling that its owner has chosen.
        let word = self.shared.spelling(trim(&peer.0));
        let _traced = self.shared.traced_connects.note(&word, span);
        let command = Command::Connect { peer: word.clone(), wait, reply };
        self.commands.send(command).await.map_err(|_| ConnectError::NodeEnded)?;
        let answer = answer.await.map_err(|_| ConnectError::NodeEnded)?;
        let (peer, in_use) = answer.map_err(|refusal| self.not_met(&word, refusal))?;
        let PathInfo { kind, rtt, elapsed, .. } = *self.shared.path(&peer).ok_or(QuicError::NoPath)?.borrow();
        let elapsed_ms = u32::try_from(elapsed.as_millis()).unwrap_or(u32::MAX);
        let outcome = match kind {
            PathKind::Direct | PathKind::Detour => Outcome::Direct { elapsed_ms },
            PathKind::Relayed => Outcome::Relayed,
        };
        self.note_meeting(peer, outcome);
        self.permit(Direction::Outbound, protocol, &peer)?;
        let quic = self.quic.connect(&peer, rtt, protocol.as_bytes(), Liveness::WATCHED).await;
        in_use.set_reusable(matches!(quic, Ok(_) | Err(QuicError::ProtocolNotAccepted)));
        self.connection(Direction::Outbound, protocol, peer, quic?, in_use)
    }

    /// Notes that no path was found, for [`Node::explain`](crate::Node::explain).
    fn not_met(&self, word: &str, refusal: Refusal) -> ConnectError {
        if let Some(peer) = self.shared.find_peer(word).filter(|_| refusal.code == Code::NoPath) {
            self.note_meeting(peer.id, Outcome::Failed);
        }
        ConnectError::Refused(refusal)
    }

    fn note_meeting(&self, peer: NodeId, outcome: Outcome) {
        self.shared.with_connect_history(|history| history.note(Instant::now(), peer, outcome));
    }

    /// The peer's permit, if it allows this connection.
    fn permit(
        &self,
        direction: Direction,
        protocol: &str,
        peer: &NodeId,
    ) -> Result<watch::Receiver<Permit>, ConnectError> {
        let permit = self.shared.permit(peer).ok_or(QuicError::NoPath)?;
        if !allows(&permit.borrow(), direction, protocol) {
            let detail = format!("no access rule allows protocol {protocol} with this peer");
            return Err(ConnectError::Refused(Refusal::new(Code::AccessDenied).detail(detail)));
        }
        Ok(permit)
    }

    /// Starts the supervisor of a connection whose handshake is done.
    fn connection(
        &self,
        direction: Direction,
        protocol: &str,
        peer: NodeId,
        quic: quinn::Connection,
        in_use: Arc<PeerUse>,
    ) -> Result<Connection, ConnectError> {
        let path = self.shared.last_path(&peer).ok_or(QuicError::NoPath)?;
        let permit =
            self.permit(direction, protocol, &peer).inspect_err(|_| quic.close(CLOSE_LOST, NOT_PERMITTED))?;
        let identity = self.shared.identity(&peer).unwrap_or_default();
        let state =
            Arc::new(State::new(Arc::clone(&self.connections), peer, identity, permit, protocol, quic));
        let lost = Box::pin(self.quic.lost(peer, Arc::clone(&state.quic)));
        self.tasks
            .spawn("connection", Supervisor { state: Arc::clone(&state), path: in_use, direction }.run(lost));
        Ok(Connection::new(self.id, state, path, Arc::clone(self.quic.paths())))
    }
}

fn describe(span: &Span, protocol: &str, connection: &Connection) {
    span.set("meetpoint.peer", connection.peer_name());
    span.set("meetpoint.protocol", protocol);
    span.set("meetpoint.path", connection.path().borrow().kind.as_str());
}

/// Waits until the peer with this name or id leaves its server. Never returns if the events end first.
async fn departure(mut events: Events, name_or_id: &str) {
    let mut id = None;
    while let Some(event) = events.next().await {
        match event {
            Event::PeerJoined(peer) if means_node(name_or_id, &peer.id, &peer.name) => id = Some(peer.id),
            Event::PeerLeft(left) if id == Some(left) => return,
            _ => {}
        }
    }
    pending::<()>().await;
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::NodeKey;

    #[test]
    fn only_the_wanted_peer_counts_as_departed() {
        let (shared, _) = Shared::new();
        let [bob, carol] = ["bob", "carol"].map(|name| {
            let id = NodeKey::ephemeral().unwrap().id();
            shared.publish(Event::PeerJoined(Peer {
                id,
                name: name.to_owned(),
                class: None,
                relayed: false,
            }));
            id
        });
        let wanted = [("BOB".to_owned(), true), (bob.to_string(), true), (carol.to_string(), false)];
        let readers = wanted.map(|(peer, has_left)| (shared.subscribe(), peer, has_left));
        shared.publish(Event::PeerLeft(bob));
        for (events, peer, has_left) in readers {
            assert_eq!(departure(events, &peer).now_or_never().is_some(), has_left, "{peer}");
        }
    }
}
