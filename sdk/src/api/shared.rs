//! Node state that is shared between the driver and the application.
//!
//! The driver keeps the state up to date, and the application reads it directly, without a round
//! trip to the driver task.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};

use meetpoint_proto::access::Permit;
use meetpoint_proto::explain::{BlackHole, RateLimited};
use meetpoint_proto::name::{is_same_name, means_node};
use meetpoint_proto::{
    ClusterNetwork, EffectiveNetwork, MembershipCertificate, NatBehavior, NodeId, SortedMap,
};
use parking_lot::Mutex;
use tokio::sync::{Notify, broadcast, mpsc, watch};
use web_time::Instant;

use super::connect_history::ConnectHistory;
use super::event::{Classification, Event, Events, Peer};
use super::explain::{OwnNetwork, Sighting};
use super::path_info::PathInfo;
use super::peer_ref::PeerKey;
use super::room::{Messengers, RoomMates};
use super::standing::Standing;
use super::state::NodeState;
use crate::clock;
use crate::quic::HandshakeQueue;
use crate::server::stream::OpenOptions;
use crate::socket::keyed_notify::KeyedNotify;
use crate::trace::{Causes, Introductions};

/// How many events a subscriber can fall behind before it starts to miss them.
const EVENT_QUEUE: usize = 256;

/// The state shared between the driver and the application's handles.
#[derive(Debug)]
pub(crate) struct Shared {
    state: Mutex<State>,
    summary: watch::Receiver<NodeState>,
    /// The options for opening a stream to the current server, or `None` while disconnected.
    server: watch::Sender<Option<OpenOptions>>,
    /// Notifies the driver of peers that are no longer in use.
    unused: mpsc::UnboundedSender<Unused>,
    /// The connection attempts that are being traced, keyed by peer name or ID.
    pub(crate) traced_connects: Causes<String>,
    pub(crate) traced_introductions: Introductions,
    /// Notifies the driver that the application has dropped a `Room`.
    pub(crate) room_dropped: Notify,
    pub(super) room_mates: RoomMates,
    pub(super) messengers: Messengers,
    /// Notified when a peer goes offline.
    pub(super) departures: KeyedNotify<PeerKey>,
    pub(crate) is_suspended: AtomicBool,
    /// Whether the node has a session, but the server has stopped responding.
    pub(crate) is_server_overdue: AtomicBool,
}

#[derive(Debug)]
struct State {
    /// Set to `None` when the node shuts down, which ends all subscriptions. The queue is only
    /// allocated for the first subscriber.
    events: Option<OnceLock<broadcast::Sender<Event>>>,
    standing: Standing,
    /// Publishes the summary of `standing`. Dropping it at shutdown wakes all who wait for a change.
    summary: Option<watch::Sender<NodeState>>,
    /// When the node last reconnected to a server.
    rejoined_at: Option<Instant>,
    history: ConnectHistory,
    membership: Option<MembershipCertificate>,
    /// Whether access rules or a pass restrict the node to its home server.
    needs_home: bool,
    /// How far the local clock was ahead of the server's when the server last reported its time.
    clock_ahead_ms: Option<i64>,
    /// Why the node is disconnected from the server, or `None` while it is connected.
    server_error: Option<String>,
    /// The current server, if it is the cluster's home server.
    home: Option<OpenOptions>,
    /// Whether the control channel uses long polling.
    polls: bool,
    /// Whether the server has advertised a relay.
    has_relay: bool,
    is_over_relay_quota: bool,
    no_udp: Option<NoUdp>,
    /// The URLs of the cluster's servers, as last reported by a server.
    known_servers: Vec<String>,
    peers: SortedMap<NodeId, Peer>,
    /// The networks of online peers, learned from introductions.
    sightings: HashMap<NodeId, Sighting>,
    own_network: OwnNetwork,
    paths: HashMap<NodeId, PeerPath>,
    uses: HashMap<NodeId, Weak<PeerUse>>,
}

impl State {
    fn update_summary(&self) {
        let Some(sender) = &self.summary else { return };
        let summary = self.standing.summary(self.server_error.as_deref());

        if *sender.borrow() != summary {
            sender.send_replace(summary);
        }
    }

    /// Removes a lost path that no connection is watching.
    fn prune_path(&mut self, peer: &NodeId) {
        let Some(known) = self.paths.get(peer) else { return };
        if !known.is_open && known.path.receiver_count() == 0 && known.permit.receiver_count() == 0 {
            self.paths.remove(peer);
        }
    }

    /// Looks up a peer by name. Older registries allow names that differ only in case, so an exact
    /// match is preferred.
    fn named(&self, name: &str) -> Option<&Peer> {
        let namesakes = self.peers.values().filter(|peer| is_same_name(&peer.name, name));
        namesakes.max_by_key(|peer| peer.name == name)
    }
}

/// The name and capabilities from a peer's certificate.
#[derive(Debug, Clone, Default)]
pub(crate) struct Identity {
    pub(crate) name: Arc<str>,
    pub(crate) capabilities: Arc<[String]>,
}

/// The path to a peer.
#[derive(Debug)]
struct PeerPath {
    identity: Identity,
    path: watch::Sender<PathInfo>,
    permit: watch::Sender<Permit>,
    /// `false` if the path is lost and connections are waiting for a new one.
    is_open: bool,
    black_hole: Option<BlackHole>,
    rate_limited: watch::Sender<Option<RateLimited>>,
}

/// The reason a node is not using UDP.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NoUdp {
    /// The server does not respond on this UDP port.
    Blocked(u16),
    RelayOnly,
}

/// A notification that the last connection to a peer has closed.
#[derive(Debug)]
pub(crate) struct Unused {
    pub(crate) peer: NodeId,
    /// Whether the path can be reused, because there is no sign that the peer has left.
    pub(crate) is_reusable: bool,
}

/// A guard shared by all connections to a peer. Once the guard is dropped, the path may be
/// released.
#[derive(Debug)]
pub(crate) struct PeerUse {
    peer: NodeId,
    pub(crate) handshakes: HandshakeQueue,
    is_reusable: AtomicBool,
    /// Unbounded, because `Drop` cannot wait. Each guard sends at most one message.
    unused: mpsc::UnboundedSender<Unused>,
}

impl PeerUse {
    /// Records whether the path can be reused after a connection has closed or a handshake has
    /// finished.
    pub(crate) fn set_reusable(&self, is_reusable: bool) {
        self.is_reusable.store(is_reusable, Relaxed);
    }
}

impl Drop for PeerUse {
    fn drop(&mut self) {
        // If the driver has exited, there is nothing to release.
        let _ = self.unused.send(Unused { peer: self.peer, is_reusable: self.is_reusable.load(Relaxed) });
    }
}

impl Shared {
    pub(crate) fn new() -> (Arc<Self>, mpsc::UnboundedReceiver<Unused>) {
        let (unused, receiver) = mpsc::unbounded_channel();
        let standing = Standing::default();
        let (summary_sender, summary) = watch::channel(standing.summary(None));
        let state = State {
            events: Some(OnceLock::new()),
            standing,
            summary: Some(summary_sender),
            rejoined_at: None,
            history: ConnectHistory::default(),
            membership: None,
            needs_home: false,
            clock_ahead_ms: None,
            server_error: None,
            home: None,
            polls: false,
            has_relay: false,
            is_over_relay_quota: false,
            no_udp: None,
            known_servers: Vec::new(),
            peers: SortedMap::new(),
            sightings: HashMap::new(),
            own_network: OwnNetwork::default(),
            paths: HashMap::new(),
            uses: HashMap::new(),
        };
        (
            Arc::new(Self {
                state: Mutex::new(state),
                summary,
                server: watch::Sender::new(None),
                unused,
                traced_connects: Causes::default(),
                traced_introductions: Introductions::default(),
                room_dropped: Notify::new(),
                room_mates: RoomMates::default(),
                messengers: Messengers::new(),
                departures: KeyedNotify::default(),
                is_suspended: AtomicBool::new(false),
                is_server_overdue: AtomicBool::new(false),
            }),
            receiver,
        )
    }

    /// Applies an event to the state and broadcasts it. Both happen under the same lock, so that a
    /// new subscriber sees each event exactly once.
    pub(crate) fn publish(&self, event: Event) {
        let mut state = self.state.lock();
        state.standing.apply(&event);
        state.update_summary();

        match &event {
            Event::Joined { again, .. } => state.rejoined_at = again.then(clock::now),
            Event::PeerJoined(peer) => {
                state.peers.insert(peer.id, peer.clone());
            }
            Event::PeerLeft(id) => {
                let listed = state.peers.remove(id).map(|peer| peer.name);
                let name = listed.or_else(|| Some(state.paths.get(id)?.identity.name.to_string()));
                for key in PeerKey::both(*id, &name.unwrap_or_default()) {
                    self.departures.notify(&key);
                }
                state.sightings.remove(id);
            }
            _ => {}
        }
        if let Some(events) = state.events.as_ref().and_then(OnceLock::get) {
            // Sending fails only if there are no subscribers.
            let _ = events.send(event);
        }
    }

    /// Clears the state and ends all subscriptions. Called when the node shuts down.
    pub(crate) fn end(&self) {
        self.set_server(None, false);
        let mut state = self.state.lock();
        state.events = None;
        state.standing.end();
        state.update_summary();
        state.summary = None;
        state.peers.clear();
        state.paths.clear();
    }

    /// Records the server that the node is connected to, or `None` if it is disconnected.
    pub(crate) fn set_server(&self, server: Option<OpenOptions>, is_home: bool) {
        self.state.lock().home = server.clone().filter(|_| is_home);
        self.server.send_replace(server);
    }

    pub(super) fn rejoined_at(&self) -> Option<Instant> {
        self.state.lock().rejoined_at
    }

    pub(crate) fn home(&self) -> Option<OpenOptions> {
        self.state.lock().home.clone()
    }

    pub(crate) fn set_polls(&self, polls: bool) {
        self.state.lock().polls = polls;
    }

    pub(crate) fn polls(&self) -> bool {
        self.state.lock().polls
    }

    pub(crate) fn set_has_relay(&self, has_relay: bool) {
        self.state.lock().has_relay = has_relay;
    }

    pub(crate) fn set_over_relay_quota(&self, exhausted: bool) {
        self.state.lock().is_over_relay_quota = exhausted;
    }

    pub(crate) fn is_over_relay_quota(&self) -> bool {
        self.state.lock().is_over_relay_quota
    }

    pub(crate) fn has_relay(&self) -> bool {
        self.state.lock().has_relay
    }

    /// Replaces the list of the cluster's servers and returns the previous list.
    pub(crate) fn replace_known_servers(&self, urls: Vec<String>) -> Vec<String> {
        std::mem::replace(&mut self.state.lock().known_servers, urls)
    }

    pub(crate) fn known_servers(&self) -> Vec<String> {
        self.state.lock().known_servers.clone()
    }

    pub(crate) fn set_server_error(&self, error: Option<String>) {
        let mut state = self.state.lock();
        let has_failed = error.is_some();
        state.server_error = error;

        // Success is published by the event that follows.
        if has_failed {
            state.update_summary();
        }
    }

    pub(crate) fn server_error(&self) -> Option<String> {
        self.state.lock().server_error.clone()
    }

    /// Like [`Self::server_error`], but also reports a connection that has not timed out yet.
    pub(super) fn server_problem(&self) -> Option<String> {
        let silence = "the server has stopped responding, or this node's network is down";
        self.server_error().or_else(|| self.is_server_overdue.load(Relaxed).then(|| silence.to_owned()))
    }

    /// Returns a watch channel that holds the node's current server.
    pub(crate) fn server(&self) -> watch::Receiver<Option<OpenOptions>> {
        self.server.subscribe()
    }

    pub(crate) fn subscribe(&self) -> Events {
        let state = self.state.lock();
        let present = state.standing.replay(state.peers.values().cloned().map(Event::PeerJoined)).collect();
        let receiver = match &state.events {
            Some(events) => events.get_or_init(|| broadcast::Sender::new(EVENT_QUEUE)).subscribe(),
            // The sender is dropped immediately, so the stream ends after the current state.
            None => broadcast::Sender::new(1).subscribe(),
        };
        Events::new(present, receiver)
    }

    /// Returns a watch channel for the node's state, with the current value marked as seen.
    pub(crate) fn summary(&self) -> watch::Receiver<NodeState> {
        let mut summary = self.summary.clone();
        summary.mark_unchanged();
        summary
    }

    pub(crate) fn classification(&self) -> Option<Classification> {
        self.state.lock().standing.classification
    }

    /// Returns the behavior of this node's NAT, if it is known.
    pub(crate) fn behavior(&self) -> Option<NatBehavior> {
        self.state.lock().standing.behavior
    }

    /// Records the networks of both nodes of an introduction. The peer's is only kept while it is
    /// online.
    pub(crate) fn note_introduction(&self, own: OwnNetwork, peer: NodeId, sighting: Sighting) {
        self.room_mates.set_sighting(peer, &sighting);

        let mut state = self.state.lock();
        state.own_network = own;
        if state.peers.contains_key(&peer) {
            state.sightings.insert(peer, sighting);
        }
    }

    pub(super) fn own_network(&self) -> OwnNetwork {
        self.state.lock().own_network.clone()
    }

    pub(super) fn sighting(&self, peer: &NodeId) -> Option<Sighting> {
        let listed = self.state.lock().sightings.get(peer).cloned();
        listed.or_else(|| self.room_mates.sighting(peer))
    }

    /// Runs `act` with exclusive access to the history of connection attempts.
    pub(crate) fn with_connect_history<T>(&self, act: impl FnOnce(&mut ConnectHistory) -> T) -> T {
        act(&mut self.state.lock().history)
    }

    /// Returns whether the server lists a peer as online.
    pub(crate) fn is_listed(&self, peer: &NodeId) -> bool {
        self.state.lock().peers.contains_key(peer)
    }

    /// Looks up an online peer by name or ID.
    pub(crate) fn find_peer(&self, word: &str) -> Option<Peer> {
        let state = self.state.lock();
        match word.parse() {
            Ok(id) => state.peers.get(&id).cloned(),
            Err(_) => state.named(word).cloned(),
        }
    }

    /// Like [`Self::find_peer`], but also finds the members of this node's rooms.
    pub(crate) fn find_online(&self, word: &str) -> Option<Peer> {
        self.find_peer(word).or_else(|| self.room_mates.find(word))
    }

    /// Normalizes an ID, or the name of an online peer, to its canonical form. Any other string is
    /// returned unchanged.
    pub(crate) fn spelling(&self, word: &str) -> String {
        match word.parse::<NodeId>() {
            Ok(id) => id.to_string(),
            Err(_) => self.state.lock().named(word).map_or_else(|| word.to_owned(), |peer| peer.name.clone()),
        }
    }

    pub(crate) fn network(&self) -> Option<(ClusterNetwork, EffectiveNetwork)> {
        self.state.lock().standing.network()
    }

    pub(crate) fn set_membership(&self, membership: MembershipCertificate) {
        self.state.lock().membership = Some(membership);
    }

    /// Updates the clock offset, given the server's current time.
    pub(crate) fn set_server_time(&self, server_unix_ms: Option<u64>) {
        self.state.lock().clock_ahead_ms =
            server_unix_ms.map(|server| clock::unix_ms().cast_signed() - server.cast_signed());
    }

    pub(crate) fn clock_ahead_ms(&self) -> Option<i64> {
        self.state.lock().clock_ahead_ms
    }

    pub(crate) fn membership(&self) -> Option<MembershipCertificate> {
        self.state.lock().membership.clone()
    }

    /// Returns the online peers, sorted by name.
    pub(crate) fn peers(&self) -> Vec<Peer> {
        let mut peers: Vec<Peer> = self.state.lock().peers.values().cloned().collect();
        peers.sort_by(|a, b| a.name.cmp(&b.name));
        peers
    }

    /// Adds or updates the path to a peer. `permit` is used only for a new entry. Later changes
    /// arrive through [`Shared::set_permit`].
    pub(crate) fn set_path(
        &self,
        peer: NodeId,
        identity: Identity,
        permit: Permit,
        info: PathInfo,
        black_hole: Option<BlackHole>,
    ) {
        let mut state = self.state.lock();
        state.prune_path(&peer);
        match state.paths.get_mut(&peer) {
            Some(known) => {
                (known.identity, known.is_open) = (identity, true);
                known.black_hole = black_hole;
                known.path.send_replace(info);
            }
            None => {
                state.paths.insert(
                    peer,
                    PeerPath {
                        identity,
                        permit: watch::Sender::new(permit),
                        path: watch::Sender::new(info),
                        is_open: true,
                        black_hole,
                        rate_limited: watch::Sender::new(None),
                    },
                );
            }
        }
    }

    pub(crate) fn set_permit(&self, peer: &NodeId, permit: Permit) {
        if let Some(known) = self.state.lock().paths.get(peer) {
            known.permit.send_replace(permit);
        }
    }

    /// Returns a watch channel for the permit of a peer that has a path or a connection.
    pub(crate) fn permit(&self, peer: &NodeId) -> Option<watch::Receiver<Permit>> {
        self.state.lock().paths.get(peer).map(|known| known.permit.subscribe())
    }

    pub(crate) fn set_needs_home(&self, needs_home: bool) {
        self.state.lock().needs_home = needs_home;
    }

    pub(crate) fn needs_home(&self) -> bool {
        self.state.lock().needs_home
    }

    /// Updates the name of a peer that has a path. Existing connections keep the old name.
    pub(crate) fn rename_peer(&self, peer: &NodeId, name: &str) {
        if let Some(known) = self.state.lock().paths.get_mut(peer) {
            known.identity.name = name.into();
        }
    }

    /// Marks the path to a peer as lost. Connections that are watching it will see the next path.
    ///
    /// The path is kept even without such connections, because a handshake that has just completed
    /// on it may still become one.
    pub(crate) fn lose_path(&self, peer: &NodeId) {
        if let Some(known) = self.state.lock().paths.get_mut(peer) {
            known.is_open = false;
        }
    }

    /// Removes the lost path to a peer, unless a connection is watching it.
    pub(crate) fn forget_path(&self, peer: &NodeId) {
        self.lose_path(peer);
        self.state.lock().prune_path(peer);
    }

    pub(crate) fn black_hole(&self, peer: &NodeId) -> Option<BlackHole> {
        self.state.lock().paths.get(peer)?.black_hole
    }

    pub(crate) fn set_rate_limited(&self, peer: &NodeId, report: RateLimited) {
        if let Some(known) = self.state.lock().paths.get(peer) {
            known.rate_limited.send_replace(Some(report));
        }
    }

    /// Returns a watch channel for the latest report that a relay limited the traffic with a peer.
    pub(crate) fn rate_limited(&self, peer: &NodeId) -> Option<watch::Receiver<Option<RateLimited>>> {
        self.state.lock().paths.get(peer).map(|known| known.rate_limited.subscribe())
    }

    pub(crate) fn set_no_udp(&self, no_udp: Option<NoUdp>) {
        self.state.lock().no_udp = no_udp;
    }

    pub(crate) fn no_udp(&self) -> Option<NoUdp> {
        self.state.lock().no_udp
    }

    /// Returns the number of peers that currently have a path.
    pub(crate) fn path_count(&self) -> usize {
        self.state.lock().paths.values().filter(|known| known.is_open).count()
    }

    pub(crate) fn path(&self, peer: &NodeId) -> Option<watch::Receiver<PathInfo>> {
        let state = self.state.lock();
        state.paths.get(peer).filter(|known| known.is_open).map(|known| known.path.subscribe())
    }

    /// Returns the path to a peer, including a lost path that has not been removed yet.
    pub(crate) fn last_path(&self, peer: &NodeId) -> Option<watch::Receiver<PathInfo>> {
        self.state.lock().paths.get(peer).map(|known| known.path.subscribe())
    }

    /// Returns the peer with this name or ID if a connection uses its path, which may be lost.
    pub(super) fn find_connected(&self, name_or_id: &str) -> Option<NodeId> {
        let state = self.state.lock();
        let mut used = state.paths.iter().filter(|(_, known)| known.path.receiver_count() > 0);

        used.find(|(id, known)| means_node(name_or_id, id, &known.identity.name)).map(|(id, _)| *id)
    }

    /// Returns the name of a peer that has a path.
    pub(crate) fn peer_name(&self, peer: &NodeId) -> Option<Arc<str>> {
        self.identity(peer).map(|identity| identity.name)
    }

    /// Returns the name and capabilities of a peer that has a path.
    pub(crate) fn identity(&self, peer: &NodeId) -> Option<Identity> {
        self.state.lock().paths.get(peer).map(|known| known.identity.clone())
    }

    /// Returns a guard that marks the path to a peer as in use.
    pub(crate) fn use_peer(&self, peer: NodeId) -> Arc<PeerUse> {
        let mut state = self.state.lock();
        if let Some(held) = state.uses.get(&peer).and_then(Weak::upgrade) {
            return held;
        }
        let held = Arc::new(PeerUse {
            peer,
            handshakes: HandshakeQueue::new(),
            is_reusable: AtomicBool::new(true),
            unused: self.unused.clone(),
        });
        state.uses.insert(peer, Arc::downgrade(&held));
        held
    }

    /// If no connections to the peer remain, removes its entry and returns `true`.
    pub(crate) fn unused(&self, peer: &NodeId) -> bool {
        let mut state = self.state.lock();
        let unused = state.uses.get(peer).is_none_or(|held| held.strong_count() == 0);
        if unused {
            state.uses.remove(peer);
        }
        unused
    }
}
