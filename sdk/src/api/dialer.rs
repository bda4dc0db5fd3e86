//! Finds paths to peers and opens connections over them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::FutureExt as _;
use meetpoint_io::time::sleep;
use meetpoint_proto::access::Permit;
use meetpoint_proto::explain::Outcome;
use meetpoint_proto::name::means_node;
use meetpoint_proto::text::trim;
use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{Code, NetworkClass, NodeId};
use tokio::sync::{mpsc, oneshot, watch};
use web_time::Duration;

use super::command::{Command, HeadStart};
use super::connect_error::{ConnectError, WaitingFor};
use super::connection::Connection;
use super::dial_queue::DialQueue;
use super::explain::explain_failure;
use super::lifetime::{Connections, State};
use super::path_info::{PathInfo, PathKind};
use super::peer_ref::{PeerKey, PeerRef};
use super::permit::{Direction, STREAM_PREFIX, allows};
use super::shared::{PeerUse, Shared};
use super::supervisor::Supervisor;
use crate::clock;
use crate::quic::phrases::NOT_PERMITTED;
use crate::quic::{CLOSE_LOST, ConnectError as QuicError, Liveness, Quic};
use crate::tasks::{SyncBoxFuture, Tasks};
use crate::trace::Span;

/// How many times `connect_when_present` retries a failed handshake. A peer that is shutting down
/// rejects new connections, but still appears online until it has notified the server. A failed
/// handshake may just mean that the peer is about to go offline.
const MAX_HANDSHAKE_RETRIES: u32 = 30;
const HANDSHAKE_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long `dial_when_present` retries a peer that is listed as online but does not respond. The
/// server needs almost this long to notice that a node has lost power.
const SILENT_PEER_TIMEOUT: Duration = Duration::from_secs(60);
const SILENT_PEER_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a connection attempt waits before its handshake starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Until the server has responded and the search for a path has finished.
    ForServer,
    /// The same, but with a time limit.
    AtMost(Duration),
    /// Also until the peer is online.
    ForPeer,
}

/// Finds paths to peers and opens connections over them. Shared by all protocols of a node.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    pub(crate) id: NodeId,
    pub(crate) shared: Arc<Shared>,
    pub(crate) commands: mpsc::Sender<Command>,
    requests: Arc<AtomicU32>,
    dials: Arc<DialQueue>,
    pub(crate) quic: Quic,
    /// Spawns tasks on the application's runtime.
    pub(crate) tasks: Tasks,
    /// Spawns tasks that must keep running while that runtime shuts down.
    pub(crate) background: Tasks,
    pub(crate) connections: Arc<Connections>,
}

impl Dialer {
    pub(crate) fn new(
        id: NodeId,
        shared: Arc<Shared>,
        commands: mpsc::Sender<Command>,
        quic: Quic,
        connections: Arc<Connections>,
    ) -> Self {
        let requests = Arc::new(AtomicU32::new(1));
        let tasks = Tasks::in_current_runtime();
        let background = tasks.on(&quic.runtimes.background);
        Self { id, shared, commands, requests, dials: Arc::default(), quic, tasks, background, connections }
    }

    /// Allocates an ID for a request to the driver.
    pub(crate) fn number(&self) -> u32 {
        self.requests.fetch_add(1, Ordering::Relaxed)
    }

    /// Connects to a peer using the given protocol, which does not have to be registered on this
    /// node.
    pub(crate) fn connect<'a>(
        &'a self,
        protocol: &'a str,
        peer: PeerRef,
        wait: Wait,
    ) -> SyncBoxFuture<'a, Result<Connection, ConnectError>> {
        Box::pin(async move {
            let span = Span::client("connect");
            let connecting = async {
                match wait {
                    Wait::ForPeer => self.connect_when_present(protocol, &peer, &span).await,
                    _ => self.try_connect(protocol, &peer, wait, &span).await,
                }
            };
            let outcome = self.connections.ending_of(protocol).run_until_cancelled(connecting).await;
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
        let mut silent_since = None;
        let key = PeerKey::parse(trim(&peer.0));
        let departures = self.shared.departures.subscribe(&key);

        loop {
            // A departure does not cancel the attempt, because the peer may just have lost its
            // server connection and still be able to respond.
            let departure = departures.notified();
            let outcome = self.try_connect(protocol, peer, Wait::ForPeer, span).await;
            let has_left = departure.now_or_never().is_some();

            match outcome {
                // The failure belongs to the peer's previous session, so wait for it to rejoin.
                Err(ConnectError::Refused(_) | ConnectError::Handshake(_)) if has_left => silent_since = None,
                Err(error)
                    if protocol.starts_with(STREAM_PREFIX)
                        && is_silence(&error)
                        && clock::since(*silent_since.get_or_insert_with(clock::now))
                            < SILENT_PEER_TIMEOUT =>
                {
                    sleep(SILENT_PEER_RETRY_INTERVAL).await;
                }
                Err(ConnectError::Handshake(error))
                    if retries < MAX_HANDSHAKE_RETRIES && may_be_starting_or_leaving(&error, protocol) =>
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
        wait: Wait,
        span: &Span,
    ) -> Result<Connection, ConnectError> {
        let (reply, mut answer) = oneshot::channel();
        let (head_start, may_start) = oneshot::channel();
        // Older servers match names case-sensitively, so use the casing that the peer registered.
        let word = self.shared.spelling(trim(&peer.0));
        let _traced = self.shared.traced_connects.note(&word, span);
        let command = Command::Connect { peer: word.clone(), wait: wait == Wait::ForPeer, reply, head_start };
        self.commands.send(command).await.map_err(|_| ConnectError::NodeEnded)?;

        let mut early = None;
        let finding = async {
            tokio::select! {
                biased;
                answer = &mut answer => answer,
                Ok(HeadStart { peer, permit, rtt, needs_one_packet }) = may_start => {
                    if allows(&permit, Direction::Outbound, protocol) {
                        early = self.quic.start_early(peer, rtt, protocol.as_bytes(), needs_one_packet);
                    }
                    answer.await
                }
            }
        };
        let answer = match wait {
            Wait::AtMost(limit) => {
                let found = self.dials.run(limit, finding).await;
                found.ok_or_else(|| ConnectError::TimedOut(self.waiting_for(peer)))?
            }
            Wait::ForServer | Wait::ForPeer => finding.await,
        };

        let answer = answer.map_err(|_| ConnectError::NodeEnded)?;
        let answer = answer.and_then(|(peer, in_use)| Ok((self.requested_peer(&word, peer)?, in_use)));
        let (peer, in_use) = answer.map_err(|refusal| self.not_met(&word, refusal))?;
        let PathInfo { kind, rtt, elapsed, .. } = *self.shared.path(&peer).ok_or(QuicError::NoPath)?.borrow();
        let elapsed_ms = u32::try_from(elapsed.as_millis()).unwrap_or(u32::MAX);
        let outcome = match kind {
            PathKind::Direct | PathKind::Detour => Outcome::Direct { elapsed_ms },
            PathKind::Relayed => Outcome::Relayed,
        };
        self.note_meeting(peer, outcome);
        self.permit(Direction::Outbound, protocol, &peer)?;

        let queue = &in_use.handshakes;
        let quic =
            self.quic.connect_from(queue, early, &peer, rtt, protocol.as_bytes(), Liveness::WATCHED).await;
        in_use.set_reusable(matches!(quic, Ok(_) | Err(QuicError::ProtocolNotAccepted)));
        self.connection(Direction::Outbound, protocol, peer, quic?, in_use)
    }

    /// Checks that a request has led to the peer that this caller meant. Calls by name and by ID
    /// share a request, and the server may since have given that name to another key.
    fn requested_peer(&self, name_or_id: &str, peer: NodeId) -> Result<NodeId, Refusal> {
        // Without a name, the path is already gone, and the caller gets an error for that instead.
        let is_meant = self.shared.peer_name(&peer).is_none_or(|name| means_node(name_or_id, &peer, &name));
        if is_meant { Ok(peer) } else { Err(Refusal::new(Code::PeerOffline)) }
    }

    /// Returns the step at which an attempt to connect to `peer` currently has to wait.
    pub(crate) fn waiting_for(&self, peer: &PeerRef) -> WaitingFor {
        let shared = &self.shared;
        let online = shared.find_online(trim(&peer.0));

        match (online, shared.server_problem()) {
            _ if shared.is_suspended.load(Ordering::Relaxed) => WaitingFor::Resume,
            (Some(peer), _) if shared.path(&peer.id).is_some() => WaitingFor::Handshake,
            (_, Some(error)) => WaitingFor::Server { error },
            (None, None) => WaitingFor::Peer,
            _ if shared.is_over_relay_quota() => WaitingFor::RelayQuota,
            _ if shared.has_relay() => WaitingFor::Path,
            _ if shared.classification().is_none_or(|found| found.class == NetworkClass::Unreachable) => {
                WaitingFor::Udp
            }
            _ => WaitingFor::DirectPath,
        }
    }

    /// Converts a rejection into an error and records a failed path search for [`Node::explain`].
    ///
    /// [`Node::explain`]: crate::Node::explain
    fn not_met(&self, word: &str, refusal: Refusal) -> ConnectError {
        if let Some(peer) = self.shared.find_online(word).filter(|_| refusal.code == Code::NoPath) {
            self.note_meeting(peer.id, Outcome::Failed);
        }
        ConnectError::Refused(explain_failure(&self.shared, word, refusal))
    }

    fn note_meeting(&self, peer: NodeId, outcome: Outcome) {
        self.shared.with_connect_history(|history| history.note(clock::now(), peer, outcome));
    }

    /// Returns the peer's permit, or an error if it does not allow this connection.
    fn permit(
        &self,
        direction: Direction,
        protocol: &str,
        peer: &NodeId,
    ) -> Result<watch::Receiver<Permit>, ConnectError> {
        let permit = self.shared.permit(peer).ok_or(QuicError::NoPath)?;
        if !allows(&permit.borrow(), direction, protocol) {
            let detail = format!("the access rules do not allow {protocol} connections to this peer");
            return Err(ConnectError::Refused(Refusal::new(Code::AccessDenied).detail(detail)));
        }
        Ok(permit)
    }

    /// Wraps an established QUIC connection and starts its supervisor.
    pub(super) fn connection(
        &self,
        direction: Direction,
        protocol: &str,
        peer: NodeId,
        quic: quinn::Connection,
        in_use: Arc<PeerUse>,
    ) -> Result<Connection, ConnectError> {
        let path = self.shared.last_path(&peer).ok_or(QuicError::NoPath)?;
        let rate_limited = self.shared.rate_limited(&peer).ok_or(QuicError::NoPath)?;
        let permit = self
            .permit(direction, protocol, &peer)
            .inspect_err(|_| quic.close(CLOSE_LOST, NOT_PERMITTED.as_bytes()))?;
        let identity = self.shared.identity(&peer).unwrap_or_default();
        let state =
            Arc::new(State::new(Arc::clone(&self.connections), peer, identity, permit, protocol, quic));

        if !state.is_dialed() {
            state.flow.multiplex(&state.quic);
        }

        // An async block would store each of these futures twice if they were not boxed.
        let datagrams = Arc::clone(&state.incoming.backlog);
        let over_budget = Box::pin(self.quic.control_flow(peer, Arc::clone(&state.quic), datagrams)?);
        let lost = Box::pin(self.quic.lost(peer, Arc::clone(&state.quic)));
        let lost = async move {
            tokio::select! {
                reason = lost => reason,
                reason = over_budget => reason,
            }
        };

        let supervisor = Supervisor {
            state: Arc::clone(&state),
            path: in_use,
            direction,
            endpoint: self.quic.clone(),
            shared: Arc::clone(&self.shared),
        };
        self.background.spawn("connection", Box::pin(supervisor.run(lost)));
        Ok(Connection::new(self.id, state, path, rate_limited, Arc::clone(self.quic.paths())))
    }
}

/// Returns `true` if an attempt failed because the peer did not respond.
fn is_silence(error: &ConnectError) -> bool {
    match error {
        ConnectError::Refused(refusal) => refusal.code == Code::NoPath,
        error => matches!(error, ConnectError::Handshake(QuicError::TimedOut)),
    }
}

/// Returns `true` if a handshake may have failed only because the peer is starting or leaving.
fn may_be_starting_or_leaving(error: &QuicError, protocol: &str) -> bool {
    match error {
        // A peer is visible a moment before it can call `listen`.
        QuicError::ProtocolNotAccepted => protocol.starts_with(STREAM_PREFIX),
        error => matches!(error, QuicError::Refused | QuicError::Lost(_) | QuicError::NoPath),
    }
}

pub(super) fn describe(span: &Span, protocol: &str, connection: &Connection) {
    span.set("meetpoint.peer", connection.peer_name());
    span.set("meetpoint.protocol", protocol);
    span.set("meetpoint.path", connection.path().borrow().kind.as_str());
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::access::Permit;

    use super::*;
    use crate::api::shared::Identity;
    use crate::{Event, NodeKey, Peer};

    #[test]
    fn a_handshake_that_completes_as_its_path_is_lost_can_still_watch_it() {
        let (shared, _) = Shared::new();
        let peer = NodeKey::ephemeral().unwrap().id();
        let path = PathInfo {
            kind: PathKind::Direct,
            remote: ([192, 0, 2, 1], 4000).into(),
            rtt: Duration::ZERO,
            elapsed: Duration::ZERO,
            detour: None,
        };
        shared.set_path(peer, Identity::default(), Permit::default(), path, None);

        shared.lose_path(&peer);
        assert!(shared.path(&peer).is_none());
        assert!(shared.last_path(&peer).is_some());

        shared.forget_path(&peer);
        assert!(shared.last_path(&peer).is_none());
    }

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
        let keys = ["BOB".to_owned(), bob.to_string(), carol.to_string()].map(|peer| PeerKey::parse(&peer));
        let subscriptions = keys.each_ref().map(|key| shared.departures.subscribe(key));
        let departures = subscriptions.each_ref().map(|subscription| subscription.notified());

        shared.publish(Event::PeerLeft(bob));
        assert_eq!(departures.map(|departure| departure.now_or_never().is_some()), [true, true, false]);
    }
}
