//! The path table: which real address, or which channel of a relay, belongs to which peer.
//!
//! QUIC knows each peer by one **synthetic address** that never changes: `fd` and the first 15 bytes of the peer's id, with a
//! fixed port. It is in the unique local range (RFC 4193), is never on a wire, and is the same on every node, so the logs of two
//! nodes can be compared. The table gives the real route when a datagram leaves, and the synthetic address for the source of one
//! that arrives. So a path can change, also between relayed and direct, without QUIC noticing.
//!
//! A path must not be set before a keyed check was answered on it. Synthetic addresses bypass QUIC's own path validation, so
//! this table alone prevents that a node sends data to a victim, and that datagrams of unknown senders reach QUIC.
//!
//! Deliberately absent: which path is best, and when to change it. The agent decides that.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::net::{SocketAddr, SocketAddrV6};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{RwLock, RwLockReadGuard};

pub(crate) use meetpoint_agent::SyntheticAddr;
use meetpoint_agent::{Base, CandidatePair, Channel, Socket};
use meetpoint_proto::{NodeId, addr};
use thiserror::Error;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::jumbo;

/// Peers with a path at one time. A cluster may be larger, but a node has connections to few of its members.
pub(crate) const MAX_PEERS: usize = 4096;

/// Valid pairs of one peer from which datagrams are taken: the selected one, and former ones, since datagrams may be under way
/// and the peer may select another one at any time. Where ports are guessed, there may be a pair for each socket of the peer.
const REMOTES_PER_PEER: usize = 128;

/// How a peer's datagrams travel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// To this address.
    Direct(SocketAddr),
    /// In this channel of a relay.
    Relayed(Channel),
    /// By another peer, the carrier, which forwards them to this one.
    Forwarded { carrier: NodeId, to: SyntheticAddr },
}

/// Why a path was not set. The table is as it was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub(crate) enum PathError {
    /// The table is full.
    #[error("too many peers have an active path (limit {MAX_PEERS}); disconnect from one first")]
    Full,
    /// Another peer has the same synthetic address.
    #[error("the peer's ID collides with the ID of a connected peer")]
    Collision,
}

/// A QUIC packet with only a PING and an ACK frame is shorter than this.
const MIN_DATA_PACKET_LEN: usize = 64;

/// Packets counted since the peer has been known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Flow {
    pub(crate) sent: u64,
    pub(crate) received: u64,
    /// Whether a packet that is too long for a keepalive was sent since the peer has been watched.
    pub(crate) has_data: bool,
}

/// The paths of all peers, shared by the driver, which writes it, and the socket, which reads it.
#[derive(Debug, Default)]
pub(crate) struct PathTable {
    table: RwLock<Table>,
    /// The peers to which a connection loses much of its data.
    lossy: parking_lot::Mutex<BTreeSet<NodeId>>,
    /// Data is sent to a peer whose counts are not read.
    woken: Notify,
    /// A peer has got or lost its path, has gone, or is another process.
    rerouted: Notify,
}

#[derive(Debug, Default)]
struct Table {
    peers: HashMap<SyntheticAddr, Peer>,
    sources: HashMap<CandidatePair, SyntheticAddr>,
    /// The channels of relayed pairs, in both directions.
    channels: HashMap<CandidatePair, Channel>,
    pairs: HashMap<Channel, CandidatePair>,
    /// The number that the server gives for the process of each peer's node. Peers without a path are in it too.
    processes: HashMap<NodeId, u32>,
}

/// The way in which a peer has gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Departure {
    /// The peer's node has ended, and may come back.
    Left,
    /// The peer is no member any more.
    Removed,
}

#[derive(Debug)]
struct Peer {
    id: NodeId,
    /// `None` after another peer was verified at the address of this one.
    route: Option<Route>,
    /// The route may carry [long packets](jumbo).
    is_jumbo: bool,
    /// How the peer has gone, as the server says; `None`: it is there, or only silent.
    departure: Option<Departure>,
    /// Valid pairs, the newest first; each is a key of `sources`.
    remotes: VecDeque<CandidatePair>,
    /// QUIC's sends to it, of one datagram or a batch.
    sent: AtomicU64,
    /// QUIC's datagrams from it.
    received: AtomicU64,
    /// As [`Flow::has_data`].
    has_data: AtomicBool,
    /// The driver reads these counts.
    is_watched: AtomicBool,
}

impl Peer {
    fn new(id: NodeId) -> Self {
        let (sent, received) = (AtomicU64::new(0), AtomicU64::new(0));
        let has_data = AtomicBool::new(false);
        let is_watched = AtomicBool::new(false);
        let (route, departure, remotes) = (None, None, VecDeque::new());
        Self { id, route, is_jumbo: false, departure, remotes, sent, received, has_data, is_watched }
    }
}

impl PathTable {
    /// From now on data to `peer` goes by `pair`, and is taken from it and from the peer's former pairs. If another peer had the
    /// pair it loses it: a NAT's mapping belongs to one host at a time, and the newest check tells to which.
    pub(crate) fn set(&self, peer: &NodeId, pair: CandidatePair) -> Result<(), PathError> {
        let is_jumbo = pair.base == Base::Main && jumbo::is_jumbo(normal(pair).remote);
        self.table.write().set(peer, normal(pair), is_jumbo)?;
        self.rerouted.notify_waiters();
        Ok(())
    }

    /// Waits until `peer` has a path.
    pub(crate) async fn routed(&self, peer: &NodeId) {
        self.until(|| self.route_to(peer).is_some()).await;
    }

    /// Waits until `peer` has no path.
    pub(crate) async fn unrouted(&self, peer: &NodeId) {
        self.until(|| self.route_to(peer).is_none()).await;
    }

    /// Waits until `peer` has had no path for so long.
    pub(crate) async fn unrouted_for(&self, peer: &NodeId, duration: Duration) {
        self.lasting(duration, || self.route_to(peer).is_none()).await;
    }

    /// Waits until `peer` has had no path for so long after its node has ended.
    pub(crate) async fn left_for(&self, peer: &NodeId, duration: Duration) {
        self.lasting(duration, || self.departure(peer).is_some() && self.route_to(peer).is_none()).await;
    }

    /// Waits until the node of `peer` has left its server.
    pub(crate) async fn left(&self, peer: &NodeId) {
        self.until(|| self.departure(peer) == Some(Departure::Left)).await;
    }

    /// Waits until the node of `peer` is at a server.
    pub(crate) async fn returned(&self, peer: &NodeId) {
        self.until(|| self.departure(peer).is_none()).await;
    }

    /// Waits until `peer` is no member any more.
    pub(crate) async fn removed(&self, peer: &NodeId) {
        self.until(|| self.departure(peer) == Some(Departure::Removed)).await;
    }

    /// Waits until the node of `peer` is another process than `before`, or than the first one that the server tells of.
    ///
    /// A machine that lost power says no goodbye, and may as well be asleep: its connections wait for it. When its node is back as another
    /// process, they have nobody to wait for.
    pub(crate) async fn restarted(&self, peer: &NodeId, mut before: Option<u32>) {
        self.until(|| {
            let now = self.process(peer);
            let is_restart = before.is_some() && now.is_some() && now != before;
            before = now.or(before);
            is_restart
        })
        .await;
    }

    /// The process of the peer's node, as the server last said.
    pub(crate) fn process(&self, peer: &NodeId) -> Option<u32> {
        self.table.read().processes.get(peer).copied()
    }

    /// The server says which process the node of `peer` is.
    pub(crate) fn set_process(&self, peer: &NodeId, process: u32) {
        let processes = &mut self.table.write().processes;
        if processes.len() >= MAX_PEERS && !processes.contains_key(peer) {
            // Connections remember the process that they began with, so they still notice a restart.
            processes.clear();
        }
        if processes.insert(*peer, process) != Some(process) {
            self.rerouted.notify_waiters();
        }
    }

    /// Waits until the condition has held for `duration` without a break.
    async fn lasting(&self, duration: Duration, is_so: impl Fn() -> bool) {
        loop {
            self.until(&is_so).await;
            if timeout(duration, self.until(|| !is_so())).await.is_err() {
                return;
            }
        }
    }

    /// Waits until the route to `peer` differs from `from`, and returns the new route.
    pub(crate) async fn moved(&self, peer: &NodeId, from: Option<Route>) -> Option<Route> {
        self.until(|| self.route_to(peer) != from).await;
        self.route_to(peer)
    }

    async fn until(&self, mut is_so: impl FnMut() -> bool) {
        loop {
            let changed = self.rerouted.notified();
            if is_so() {
                return;
            }
            changed.await;
        }
    }

    /// Data by this relayed pair goes in this channel; `None`: there is none any more.
    pub(crate) fn set_channel(&self, pair: CandidatePair, channel: Option<Channel>) {
        self.table.write().set_channel(normal(pair), channel);
    }

    /// Takes data of `peer` from `pair` too, as soon as the peer has a route. Without one QUIC's answer would be lost and repeated
    /// after a second, while the peer repeats its packet after milliseconds. Nothing is sent to `pair`.
    pub(crate) fn accept_from(&self, peer: &NodeId, pair: CandidatePair) -> Result<(), PathError> {
        self.table.write().accept_from(peer, normal(pair)).map(|_| ())
    }

    /// Ends a peer's path: nothing is sent to it, nothing heard from it. When it has a path again, data is taken from its former
    /// pairs too: the peer may still have its end of the former path, and answer by that.
    pub(crate) fn remove(&self, peer: &NodeId) {
        self.table.write().remove(peer);
        self.rerouted.notify_waiters();
    }

    /// The server says that the peer has gone, or that it is there.
    pub(crate) fn set_departure(&self, peer: &NodeId, departure: Option<Departure>) {
        let mut table = self.table.write();
        let entry = table.peers.get_mut(&SyntheticAddr::of(peer)).filter(|entry| entry.id == *peer);
        if let Some(entry) = entry {
            entry.departure = departure;
            drop(table);
            self.rerouted.notify_waiters();
        }
    }

    fn departure(&self, peer: &NodeId) -> Option<Departure> {
        let table = self.table.read();
        table.peers.get(&SyntheticAddr::of(peer)).filter(|entry| entry.id == *peer)?.departure
    }

    /// The route to `peer`, if it has one.
    pub(crate) fn route_to(&self, peer: &NodeId) -> Option<Route> {
        let table = self.table.read();
        table.peers.get(&SyntheticAddr::of(peer)).filter(|entry| entry.id == *peer)?.route
    }

    /// Whether the route to `peer` may carry [long packets](jumbo).
    pub(crate) fn is_jumbo(&self, peer: &NodeId) -> bool {
        self.table.read().peers.get(&SyntheticAddr::of(peer)).is_some_and(|peer| peer.is_jumbo)
    }

    /// The peer with this synthetic address.
    pub(crate) fn peer_at(&self, addr: SocketAddr) -> Option<NodeId> {
        let addr = SyntheticAddr::from_socket_addr(addr)?;
        self.table.read().peers.get(&addr).map(|peer| peer.id)
    }

    /// The route for a datagram that QUIC sends to this synthetic address, and whether it may carry [long packets](jumbo).
    pub(crate) fn route(&self, addr: SocketAddr, len: usize) -> Option<(Route, bool)> {
        let addr = SyntheticAddr::from_socket_addr(addr)?;
        let table = self.table.read();
        let peer = table.peers.get(&addr)?;
        peer.sent.fetch_add(1, Ordering::Relaxed);
        if len >= MIN_DATA_PACKET_LEN {
            peer.has_data.store(true, Ordering::Relaxed);
        }
        if !peer.is_watched.load(Ordering::Relaxed) && !peer.is_watched.swap(true, Ordering::Relaxed) {
            self.woken.notify_one();
        }
        Some((peer.route?, peer.is_jumbo))
    }

    /// Waits until data is sent to a peer whose counters are not watched. The peer is watched from then on.
    pub(crate) async fn woken(&self) {
        self.woken.notified().await;
    }

    /// The counts of all peers that are watched.
    pub(crate) fn flows(&self) -> BTreeMap<NodeId, Flow> {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let table = self.table.read();
        let watched = table.peers.values().filter(|peer| peer.is_watched.load(Ordering::Relaxed));
        // `collect` would link a sort.
        let mut flows = BTreeMap::new();
        for peer in watched {
            let has_data = peer.has_data.load(Ordering::Relaxed);
            flows.insert(peer.id, Flow { sent: read(&peer.sent), received: read(&peer.received), has_data });
        }
        flows
    }

    pub(crate) fn note_lossy(&self, peer: NodeId) {
        self.lossy.lock().insert(peer);
    }

    pub(crate) fn take_lossy(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.lossy.lock())
    }

    /// Leaves a peer's counts out, until data is sent to it again.
    pub(crate) fn unwatch(&self, peer: &NodeId) {
        if let Some(peer) = self.table.read().peers.get(&SyntheticAddr::of(peer)) {
            peer.has_data.store(false, Ordering::Relaxed);
            peer.is_watched.store(false, Ordering::Relaxed);
        }
    }

    /// A view for one batch of received datagrams.
    pub(crate) fn sources(&self) -> Sources<'_> {
        Sources(self.table.read())
    }
}

/// Looks up the senders of a whole batch under one lock.
pub(crate) struct Sources<'a>(RwLockReadGuard<'a, Table>);

impl Sources<'_> {
    /// The peer verified at `source`, as the main socket sees it.
    pub(crate) fn verified(&self, source: SocketAddr) -> Option<SyntheticAddr> {
        self.verified_by(normal(CandidatePair::main(source)))
    }

    /// The peer verified behind a channel of a relay.
    pub(crate) fn relayed(&self, channel: Channel) -> Option<SyntheticAddr> {
        self.verified_by(*self.0.pairs.get(&channel)?)
    }

    /// The peer behind a carrier, who has this address.
    pub(crate) fn forwarded(&self, carrier: NodeId, from: SyntheticAddr) -> Option<SyntheticAddr> {
        self.verified_by(CandidatePair { base: Base::Carrier(carrier), remote: from.socket_addr() })
    }

    /// The peer with this address, and where datagrams to it go if the path is direct.
    pub(crate) fn direct(&self, addr: SyntheticAddr) -> Option<(NodeId, SocketAddr)> {
        let peer = self.0.peers.get(&addr)?;
        match peer.route? {
            Route::Direct(remote) => Some((peer.id, remote)),
            Route::Relayed(_) | Route::Forwarded { .. } => None,
        }
    }

    /// True for the address of a server that relays for this node by the main socket.
    pub(crate) fn is_relay(&self, source: SocketAddr) -> bool {
        // Few peers are relayed, so the list is short.
        !self.0.pairs.is_empty()
            && self.0.pairs.keys().any(|channel| channel.socket == Socket::Main && channel.server == source)
    }

    fn verified_by(&self, pair: CandidatePair) -> Option<SyntheticAddr> {
        let addr = self.0.sources.get(&pair).copied()?;
        self.0.peers.get(&addr)?.route.map(|_| addr)
    }

    /// Counts packets for QUIC from this synthetic address. Checks do not count, because they may pass where data does not.
    pub(crate) fn count_received(&self, sender: SocketAddr) {
        if let Some(peer) = SyntheticAddr::from_socket_addr(sender).and_then(|addr| self.0.peers.get(&addr)) {
            peer.received.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Table {
    fn set(&mut self, id: &NodeId, pair: CandidatePair, is_jumbo: bool) -> Result<(), PathError> {
        let route = self.route_by(pair);
        let peer = self.accept_from(id, pair)?;
        (peer.route, peer.is_jumbo) = (route, is_jumbo);
        Ok(())
    }

    fn route_by(&self, pair: CandidatePair) -> Option<Route> {
        match pair.base {
            Base::Main | Base::Extra(_) => Some(Route::Direct(pair.remote)),
            Base::Relay(_) => self.channels.get(&pair).copied().map(Route::Relayed),
            Base::Carrier(carrier) => {
                let to = SyntheticAddr::from_socket_addr(pair.remote)?;
                Some(Route::Forwarded { carrier, to })
            }
        }
    }

    fn set_channel(&mut self, pair: CandidatePair, channel: Option<Channel>) {
        let before = match channel {
            Some(channel) => {
                self.pairs.insert(channel, pair);
                self.channels.insert(pair, channel).filter(|before| *before != channel)
            }
            None => self.channels.remove(&pair),
        };
        let Some(before) = before else { return };
        self.pairs.remove(&before);
        if let Some(peer) = self.sources.get(&pair).and_then(|addr| self.peers.get_mut(addr))
            && peer.route == Some(Route::Relayed(before))
        {
            peer.route = channel.map(Route::Relayed);
        }
    }

    fn accept_from(&mut self, id: &NodeId, remote: CandidatePair) -> Result<&mut Peer, PathError> {
        let addr = SyntheticAddr::of(id);
        match self.peers.get(&addr) {
            Some(peer) if peer.id != *id => return Err(PathError::Collision),
            None if self.peers.len() >= MAX_PEERS => self.forget_one()?,
            Some(_) | None => {}
        }
        if let Some(before) = self.sources.insert(remote, addr)
            && before != addr
        {
            self.withdraw(before, remote);
        }
        let peer = self.peers.entry(addr).or_insert_with(|| Peer::new(*id));
        peer.remotes.retain(|known| *known != remote);
        peer.remotes.push_front(remote);
        for forgotten in peer.remotes.drain(REMOTES_PER_PEER.min(peer.remotes.len())..) {
            self.sources.remove(&forgotten);
        }
        Ok(peer)
    }

    fn withdraw(&mut self, addr: SyntheticAddr, remote: CandidatePair) {
        let route = self.route_by(remote);
        if let Some(peer) = self.peers.get_mut(&addr) {
            peer.remotes.retain(|known| *known != remote);
            if peer.route == route {
                peer.route = None;
            }
        }
    }

    fn remove(&mut self, id: &NodeId) {
        if let Some(peer) = self.peers.get_mut(&SyntheticAddr::of(id)).filter(|peer| peer.id == *id) {
            peer.route = None;
        }
    }

    /// Evicts a peer that has no path.
    fn forget_one(&mut self) -> Result<(), PathError> {
        let unrouted = self.peers.iter().find(|(_, peer)| peer.route.is_none()).map(|(addr, _)| *addr);
        let peer = unrouted.and_then(|addr| self.peers.remove(&addr)).ok_or(PathError::Full)?;
        for remote in peer.remotes {
            self.sources.remove(&remote);
        }
        Ok(())
    }
}

/// One form for each endpoint: IPv4 addresses not mapped into IPv6, no flow label, and a scope only for link-local addresses
/// (RFC 4007, section 6).
fn normal(pair: CandidatePair) -> CandidatePair {
    let remote = match addr::unmap(pair.remote) {
        SocketAddr::V6(v6) if v6.ip().is_unicast_link_local() => {
            SocketAddrV6::new(*v6.ip(), v6.port(), 0, v6.scope_id()).into()
        }
        other => SocketAddr::new(other.ip(), other.port()),
    };
    // For direct pairs `PunchSockets` knows which socket is used.
    let base = if matches!(pair.base, Base::Extra(_)) { Base::Main } else { pair.base };
    CandidatePair { base, remote }
}

#[cfg(test)]
mod tests;
