//! The path table, which maps each peer to its real address or relay channel.
//!
//! QUIC addresses each peer by a fixed **synthetic address**, which consists of the byte `fd`, the
//! first 15 bytes of the peer's ID, and a constant port. This is a unique local address (RFC 4193)
//! that never appears on the wire. Every node derives the same address for a given peer, which
//! makes it easy to correlate logs.
//!
//! For outgoing datagrams, the table translates the synthetic address to the real route. For
//! incoming datagrams, it translates the real source back to the synthetic address. This lets a
//! path change, even between relayed and direct, without QUIC noticing.
//!
//! A path must pass an authenticated connectivity check before it is added to the table. Synthetic
//! addresses bypass QUIC's own path validation, so nothing else stops an attacker from tricking the
//! node into flooding a third party. The table is also the only thing that keeps datagrams from
//! unknown senders from reaching QUIC. Only the first packets of a handshake may be exchanged
//! without a path (see `mux::head_start`).
//!
//! The table does not choose paths. The agent decides which path is best and when to switch.

use std::collections::{HashMap, VecDeque};
use std::net::{SocketAddr, SocketAddrV6};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{RwLock, RwLockReadGuard};

pub(crate) use meetpoint_agent::SyntheticAddr;
use meetpoint_agent::data_channel::DataChannelId;
use meetpoint_agent::{Base, CandidatePair, Channel, DEFAULT_MAX_PEERS, Socket};
use meetpoint_proto::{NodeId, SortedMap, SortedSet, addr};
use thiserror::Error;
use tokio::sync::Notify;

use super::jumbo;
use super::keyed_notify::KeyedNotify;
use crate::clock;
use batch_pause::BatchPause;

mod batch_pause;
mod waits;

/// The table's room for peers that have lost their path, in addition to `max_peers`.
const SPARE_ENTRIES: usize = 4096;

/// Maximum number of validated candidate pairs to keep for each peer. Datagrams are accepted on any
/// of them.
///
/// Pairs other than the selected one stay valid, because datagrams may still be in flight on them
/// and the peer may switch pairs at any time. When hole punching has to guess ports, there can be
/// one pair for each of the peer's sockets.
const REMOTES_PER_PEER: usize = 128;

/// How datagrams are sent to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// Directly to this address.
    Direct(SocketAddr),
    /// Through this channel on a relay.
    Relayed(Channel),
    /// Via another peer, the carrier, which forwards the datagrams to the address in `to`.
    Forwarded { carrier: NodeId, to: SyntheticAddr },
    /// In a WebRTC data channel.
    DataChannel(DataChannelId),
}

/// How to send the next QUIC datagrams to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sending {
    pub(crate) route: Route,
    /// Whether the route may carry [jumbo packets](jumbo).
    pub(crate) is_jumbo: bool,
    /// Whether several datagrams may be sent with one system call.
    pub(crate) may_batch: bool,
}

/// An error from setting a path. The table is left unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub(crate) enum PathError {
    /// The table is full.
    #[error("too many peers have an active path; raise `max_peers`")]
    Full,
    /// Another peer has the same synthetic address.
    #[error("the peer's ID collides with the ID of a connected peer")]
    Collision,
}

/// Packets of at least this length are assumed to carry data. A QUIC packet that contains only a
/// PING and an ACK frame is shorter.
const MIN_DATA_PACKET_LEN: usize = 64;

/// A peer's packet counts since its path was last quiet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct PacketCounts {
    pub(crate) sent: u64,
    pub(crate) received: u64,
    /// Whether a packet longer than a keepalive has been sent since the driver started watching the
    /// peer.
    pub(crate) has_data: bool,
}

/// A problem of one connection. The packet counts do not reveal it if other connections to the same
/// peer are working.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symptom {
    /// Much of the data has been lost for seconds.
    HeavyLoss,
    /// Large packets are not being acknowledged.
    Stall,
}

/// The paths of all peers. The driver writes to the table, and the socket reads from it.
#[derive(Debug)]
pub(crate) struct PathTable {
    max_peers: usize,
    table: RwLock<Table>,
    /// The peers whose counters the driver is polling. This is locked after `table`.
    watched: parking_lot::Mutex<SortedSet<NodeId>>,
    /// The symptoms that the driver has not read yet.
    symptoms: parking_lot::Mutex<SortedSet<(NodeId, Symptom)>>,
    /// Notified when data is sent to a peer that the driver is not watching.
    activity: Notify,
    /// Notified when a peer gains or loses its path, departs, or restarts.
    changed: KeyedNotify<NodeId>,
}

#[derive(Debug, Default)]
struct Table {
    peers: HashMap<SyntheticAddr, Peer>,
    /// The peer that was validated on each pair.
    sources: HashMap<CandidatePair, SyntheticAddr>,
    /// The channel of each relayed pair.
    channels: HashMap<CandidatePair, Channel>,
    /// The reverse of `channels`.
    pairs: HashMap<Channel, CandidatePair>,
    /// The number of keys in `pairs` for each relay that is used through the main socket.
    relays: HashMap<SocketAddr, usize>,
    /// The process identifier that the server reported for each peer, including peers without a
    /// path.
    processes: HashMap<NodeId, u32>,
}

/// Why a peer is offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Departure {
    /// The peer has shut down but may come back.
    Left,
    /// The peer has shut down, and a node with another key has taken its name.
    Replaced,
    /// The peer was removed from the cluster.
    Removed,
    /// This node verifies its peers, and the peer's pass has expired.
    Expired,
    /// The server has suspended the pair's access until one of the two nodes rejoins.
    Lapsed,
}

#[derive(Debug)]
struct Peer {
    id: NodeId,
    /// `None` if the peer has no path, for example because another peer was validated at its
    /// address.
    route: Option<Route>,
    /// Whether the route may carry [jumbo packets](jumbo).
    is_jumbo: bool,
    batch_pause: BatchPause,
    /// The round-trip time of the route, as measured by connectivity checks.
    rtt: Option<Duration>,
    /// How often the route has changed, or has responded again after a silence.
    recoveries: u32,
    /// The departure reported by the server. `None` if the peer is online or merely unresponsive.
    departure: Option<Departure>,
    /// The validated pairs, most recent first. Each is a key in `Table::sources`.
    remotes: VecDeque<CandidatePair>,
    /// The number of QUIC transmits to the peer. A batch of datagrams counts as one.
    sent: AtomicU64,
    /// The number of QUIC datagrams received from the peer.
    received: AtomicU64,
    /// See [`PacketCounts::has_data`].
    has_data: AtomicBool,
    /// Whether the driver is polling these counters.
    is_watched: AtomicBool,
}

impl Peer {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            route: None,
            is_jumbo: false,
            batch_pause: BatchPause::default(),
            rtt: None,
            recoveries: 0,
            departure: None,
            remotes: VecDeque::new(),
            sent: AtomicU64::new(0),
            received: AtomicU64::new(0),
            has_data: AtomicBool::new(false),
            is_watched: AtomicBool::new(false),
        }
    }
}

impl Default for PathTable {
    fn default() -> Self {
        Self::new(DEFAULT_MAX_PEERS)
    }
}

impl PathTable {
    pub(crate) fn new(max_peers: usize) -> Self {
        Self {
            max_peers,
            table: RwLock::default(),
            watched: parking_lot::Mutex::default(),
            symptoms: parking_lot::Mutex::default(),
            activity: Notify::new(),
            changed: KeyedNotify::default(),
        }
    }

    /// Returns the node's `max_peers` setting, from which its other limits are derived.
    pub(crate) fn max_peers(&self) -> usize {
        self.max_peers
    }

    /// Returns the upper bound of [`Self::peer_count`].
    pub(crate) fn capacity(&self) -> usize {
        self.max_peers + SPARE_ENTRIES
    }

    /// Returns the number of peers, including those that have recently lost their path.
    pub(crate) fn peer_count(&self) -> usize {
        self.table.read().peers.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.peer_count() >= self.capacity()
    }

    /// Routes data for `peer` over `pair`. Data is accepted from this pair and from the peer's
    /// earlier pairs.
    ///
    /// If the pair belonged to another peer, it is reassigned. A NAT mapping belongs to one host at
    /// a time, and the most recent connectivity check identifies that host.
    pub(crate) fn set(&self, peer: &NodeId, pair: CandidatePair) -> Result<(), PathError> {
        let is_jumbo = pair.base == Base::Main && jumbo::is_jumbo(normalize(pair).remote);

        self.accept_from(peer, pair)?;
        self.table.write().select(peer, normalize(pair), is_jumbo);
        self.changed.notify(peer);
        Ok(())
    }

    /// Returns the process identifier that the server last reported for `peer`.
    pub(crate) fn process(&self, peer: &NodeId) -> Option<u32> {
        self.table.read().processes.get(peer).copied()
    }

    /// Records the process identifier that the server reported for `peer`.
    pub(crate) fn set_process(&self, peer: &NodeId, process: u32) {
        let processes = &mut self.table.write().processes;
        if processes.len() >= self.capacity() && !processes.contains_key(peer) {
            // Each connection remembers the identifier it started with, so it still detects a
            // restart after the map is cleared.
            processes.clear();
        }

        if processes.insert(*peer, process) != Some(process) {
            self.changed.notify(peer);
        }
    }

    /// Forgets the process identifier of an offline peer, unless the peer is still in the table.
    pub(crate) fn forget_process(&self, peer: &NodeId) {
        let mut table = self.table.write();
        if !table.peers.contains_key(&SyntheticAddr::of(peer)) {
            table.processes.remove(peer);
        }
    }

    /// Sets the channel for a relayed pair, or removes it if `channel` is `None`.
    pub(crate) fn set_channel(&self, pair: CandidatePair, channel: Option<Channel>) {
        self.table.write().set_channel(normalize(pair), channel);
    }

    /// Adds `pair` as a receive-only pair for `peer`.
    ///
    /// This only takes effect once the peer has a route. If a packet were accepted earlier, QUIC's
    /// response would have nowhere to go and would not be retransmitted for a full second. Dropping
    /// the packet is faster, because the peer retransmits it within milliseconds.
    pub(crate) fn accept_from(&self, peer: &NodeId, pair: CandidatePair) -> Result<(), PathError> {
        let displaced = self.table.write().accept_from(peer, normalize(pair), self.capacity())?;
        if let Some(displaced) = displaced {
            self.changed.notify(&displaced);
        }
        Ok(())
    }

    /// Removes a peer's path, which stops all traffic to and from that peer.
    ///
    /// The validated pairs are kept and become usable again once there is a new path, because the
    /// peer may still consider the old path valid and respond on it.
    pub(crate) fn remove(&self, peer: &NodeId) {
        self.table.write().remove(peer);
        self.changed.notify(peer);
    }

    /// Removes a peer that has no path, together with its validated pairs.
    pub(crate) fn forget(&self, peer: &NodeId) {
        self.table.write().forget(peer);
        self.watched.lock().remove(peer);
        self.symptoms.lock().retain(|(id, _)| id != peer);
    }

    /// Records whether the server reported the peer as offline (`Some`) or online (`None`).
    pub(crate) fn set_departure(&self, peer: &NodeId, departure: Option<Departure>) {
        let mut table = self.table.write();
        let entry = table.peers.get_mut(&SyntheticAddr::of(peer)).filter(|entry| entry.id == *peer);
        if let Some(entry) = entry {
            entry.departure = departure;
            drop(table);
            self.changed.notify(peer);
        }
    }

    pub(crate) fn has_expired(&self, peer: &NodeId) -> bool {
        self.departure(peer) == Some(Departure::Expired)
    }

    pub(crate) fn has_lapsed(&self, peer: &NodeId) -> bool {
        self.departure(peer) == Some(Departure::Lapsed)
    }

    /// Returns whether the server has reported that `peer` has shut down.
    pub(crate) fn has_left(&self, peer: &NodeId) -> bool {
        matches!(self.departure(peer), Some(Departure::Left | Departure::Replaced))
    }

    fn departure(&self, peer: &NodeId) -> Option<Departure> {
        let table = self.table.read();
        table.peers.get(&SyntheticAddr::of(peer)).filter(|entry| entry.id == *peer)?.departure
    }

    /// Returns the route over `pair`, whether or not the pair has been validated.
    pub(crate) fn route_for(&self, pair: CandidatePair) -> Option<Route> {
        self.table.read().route_for(normalize(pair))
    }

    /// Returns the route to `peer`, if it has one.
    pub(crate) fn route_to(&self, peer: &NodeId) -> Option<Route> {
        let table = self.table.read();
        table.peers.get(&SyntheticAddr::of(peer)).filter(|entry| entry.id == *peer)?.route
    }

    /// Returns whether the route to `peer` may carry [jumbo packets](jumbo).
    pub(crate) fn is_jumbo(&self, peer: &NodeId) -> bool {
        self.table.read().peers.get(&SyntheticAddr::of(peer)).is_some_and(|peer| peer.is_jumbo)
    }

    /// Records the round-trip time of the route to `peer`.
    pub(crate) fn set_rtt(&self, peer: &NodeId, rtt: Duration) {
        if let Some(peer) = self.table.write().peers.get_mut(&SyntheticAddr::of(peer)) {
            peer.rtt = Some(rtt);
        }
    }

    /// Returns the round-trip time of the route to `peer`, if it has been measured.
    pub(crate) fn rtt(&self, peer: &NodeId) -> Option<Duration> {
        self.table.read().peers.get(&SyntheticAddr::of(peer))?.rtt
    }

    /// Records that the route to `peer` responds again after a silence.
    pub(crate) fn note_recovery(&self, peer: &NodeId) {
        if let Some(entry) = self.table.write().peers.get_mut(&SyntheticAddr::of(peer)) {
            entry.recoveries = entry.recoveries.wrapping_add(1);
        }
        self.changed.notify(peer);
    }

    fn recoveries(&self, peer: &NodeId) -> Option<u32> {
        Some(self.table.read().peers.get(&SyntheticAddr::of(peer))?.recoveries)
    }

    /// Returns the peer with this synthetic address.
    pub(crate) fn peer_at(&self, addr: SocketAddr) -> Option<NodeId> {
        let addr = SyntheticAddr::from_socket_addr(addr)?;
        self.table.read().peers.get(&addr).map(|peer| peer.id)
    }

    /// Returns how to send a QUIC datagram to the synthetic address `addr`. Also updates the peer's
    /// counters.
    pub(crate) fn route(&self, addr: SocketAddr, len: usize) -> Option<Sending> {
        let addr = SyntheticAddr::from_socket_addr(addr)?;
        let table = self.table.read();
        let peer = table.peers.get(&addr)?;

        peer.sent.fetch_add(1, Ordering::Relaxed);
        if len >= MIN_DATA_PACKET_LEN {
            peer.has_data.store(true, Ordering::Relaxed);
        }

        // Load first, to avoid an atomic swap for every datagram.
        if !peer.is_watched.load(Ordering::Relaxed) && !peer.is_watched.swap(true, Ordering::Relaxed) {
            self.watched.lock().insert(peer.id);
            self.activity.notify_one();
        }

        Some(Sending {
            route: peer.route?,
            is_jumbo: peer.is_jumbo,
            may_batch: !peer.batch_pause.is_active(),
        })
    }

    /// Waits until data is sent to a peer that the driver is not watching. Sending the data marks
    /// the peer as watched.
    pub(crate) async fn wait_for_activity(&self) {
        self.activity.notified().await;
    }

    /// Returns the packet counts of all watched peers.
    pub(crate) fn packet_counts(&self) -> SortedMap<NodeId, PacketCounts> {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let table = self.table.read();
        let watched = self.watched.lock();

        // Collecting into a `SortedMap` would pull sorting code into the binary.
        let mut counts = SortedMap::new();
        for peer in watched.iter().filter_map(|id| table.peers.get(&SyntheticAddr::of(id))) {
            let has_data = peer.has_data.load(Ordering::Relaxed);
            counts.insert(
                peer.id,
                PacketCounts { sent: read(&peer.sent), received: read(&peer.received), has_data },
            );
        }

        counts
    }

    /// Records a symptom of a connection to `peer`.
    pub(crate) fn report(&self, peer: NodeId, symptom: Symptom) {
        if let Some(entry) = self.table.write().peers.get_mut(&SyntheticAddr::of(&peer)) {
            entry.batch_pause.start(clock::now());
        }
        self.symptoms.lock().insert((peer, symptom));
    }

    /// Returns the symptoms that were reported since the last call.
    pub(crate) fn take_symptoms(&self) -> SortedSet<(NodeId, Symptom)> {
        std::mem::take(&mut self.symptoms.lock())
    }

    /// Excludes a peer from [`Self::packet_counts`] until data is sent to it again.
    pub(crate) fn unwatch(&self, peer: &NodeId) {
        self.watched.lock().remove(peer);
        if let Some(peer) = self.table.read().peers.get(&SyntheticAddr::of(peer)) {
            peer.sent.store(0, Ordering::Relaxed);
            peer.received.store(0, Ordering::Relaxed);
            peer.has_data.store(false, Ordering::Relaxed);
            peer.is_watched.store(false, Ordering::Relaxed);
        }
    }

    /// Locks the table for looking up the senders of a batch of received datagrams.
    pub(crate) fn sources(&self) -> Sources<'_> {
        Sources(self.table.read())
    }
}

/// A read guard for looking up the senders of a whole batch with a single lock acquisition.
pub(crate) struct Sources<'a>(RwLockReadGuard<'a, Table>);

impl Sources<'_> {
    /// Returns the peer that was validated at `source` on the main socket.
    pub(crate) fn peer_for_source(&self, source: SocketAddr) -> Option<SyntheticAddr> {
        self.peer_for_pair(normalize(CandidatePair::main(source)))
    }

    /// Returns the peer that was validated on a relay channel.
    pub(crate) fn peer_for_channel(&self, channel: Channel) -> Option<SyntheticAddr> {
        self.peer_for_pair(*self.0.pairs.get(&channel)?)
    }

    /// Returns the peer with the synthetic address `from`, if it was validated via `carrier`.
    pub(crate) fn peer_via_carrier(&self, carrier: NodeId, from: SyntheticAddr) -> Option<SyntheticAddr> {
        self.peer_for_pair(CandidatePair { base: Base::Carrier(carrier), remote: from.socket_addr() })
    }

    /// Returns whether `peer` was validated on a data channel.
    pub(crate) fn is_data_channel_verified(&self, id: DataChannelId, peer: SyntheticAddr) -> bool {
        self.peer_for_pair(CandidatePair { base: Base::DataChannel(id), remote: peer.socket_addr() })
            == Some(peer)
    }

    /// Returns the ID and the real address of the peer at `addr`, if its path is direct.
    pub(crate) fn direct_addr(&self, addr: SyntheticAddr) -> Option<(NodeId, SocketAddr)> {
        let peer = self.0.peers.get(&addr)?;
        match peer.route? {
            Route::Direct(remote) => Some((peer.id, remote)),
            Route::Relayed(_) | Route::Forwarded { .. } | Route::DataChannel(_) => None,
        }
    }

    /// Returns whether `source` is a relay that this node uses through the main socket.
    pub(crate) fn is_relay(&self, source: SocketAddr) -> bool {
        self.0.relays.contains_key(&source)
    }

    /// Returns the peer that was validated on `pair`, provided that it currently has a route.
    fn peer_for_pair(&self, pair: CandidatePair) -> Option<SyntheticAddr> {
        let addr = self.0.sources.get(&pair).copied()?;
        self.0.peers.get(&addr)?.route.map(|_| addr)
    }

    /// Counts a QUIC packet from the synthetic address `sender`. Connectivity checks are not
    /// counted, because they may get through on a path that drops data.
    pub(crate) fn count_received(&self, sender: SocketAddr) {
        if let Some(peer) = SyntheticAddr::from_socket_addr(sender).and_then(|addr| self.0.peers.get(&addr)) {
            peer.received.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Table {
    fn select(&mut self, id: &NodeId, pair: CandidatePair, is_jumbo: bool) {
        let route = self.route_for(pair);
        if let Some(peer) = self.peers.get_mut(&SyntheticAddr::of(id)) {
            peer.recoveries = peer.recoveries.wrapping_add(u32::from(peer.route != route));
            peer.route = route;
            peer.is_jumbo = is_jumbo;
        }
    }

    /// Returns the route over `pair`. A relayed pair has no route until its channel is bound.
    fn route_for(&self, pair: CandidatePair) -> Option<Route> {
        match pair.base {
            Base::Main | Base::Extra(_) => Some(Route::Direct(pair.remote)),
            Base::Relay(_) => self.channels.get(&pair).copied().map(Route::Relayed),
            Base::DataChannel(id) => Some(Route::DataChannel(id)),
            Base::Carrier(carrier) => {
                let to = SyntheticAddr::from_socket_addr(pair.remote)?;
                Some(Route::Forwarded { carrier, to })
            }
        }
    }

    fn set_channel(&mut self, pair: CandidatePair, channel: Option<Channel>) {
        let previous = match channel {
            Some(channel) => {
                if self.pairs.insert(channel, pair).is_none() && channel.socket == Socket::Main {
                    *self.relays.entry(channel.server).or_default() += 1;
                }
                self.channels.insert(pair, channel).filter(|previous| *previous != channel)
            }
            None => self.channels.remove(&pair),
        };
        let Some(previous) = previous else { return };

        // Drop the previous channel, and update the peer's route if it was using that channel.
        self.release_channel(previous, pair);
        if let Some(peer) = self.sources.get(&pair).and_then(|addr| self.peers.get_mut(addr))
            && peer.route == Some(Route::Relayed(previous))
        {
            peer.route = channel.map(Route::Relayed);
        }
    }

    /// Removes a channel, unless it has been assigned to another pair in the meantime.
    fn release_channel(&mut self, channel: Channel, pair: CandidatePair) {
        if self.pairs.get(&channel) != Some(&pair) {
            return;
        }

        self.pairs.remove(&channel);
        if channel.socket == Socket::Main
            && let Some(count) = self.relays.get_mut(&channel.server)
        {
            *count -= 1;
            if *count == 0 {
                self.relays.remove(&channel.server);
            }
        }
    }

    /// Records `pair` as validated for a peer, adding the peer to the table if necessary. Returns
    /// the peer that has lost the pair, if any.
    fn accept_from(
        &mut self,
        id: &NodeId,
        pair: CandidatePair,
        capacity: usize,
    ) -> Result<Option<NodeId>, PathError> {
        let addr = SyntheticAddr::of(id);
        match self.peers.get(&addr) {
            Some(peer) if peer.id != *id => return Err(PathError::Collision),
            None if self.peers.len() >= capacity => return Err(PathError::Full),
            Some(_) | None => {}
        }

        let previous = self.sources.insert(pair, addr).filter(|previous| *previous != addr);
        let displaced = previous.and_then(|previous| self.withdraw(previous, pair));

        let peer = self.peers.entry(addr).or_insert_with(|| Peer::new(*id));
        peer.remotes.retain(|known| *known != pair);
        peer.remotes.push_front(pair);
        for evicted in peer.remotes.drain(REMOTES_PER_PEER.min(peer.remotes.len())..) {
            self.sources.remove(&evicted);
        }

        Ok(displaced)
    }

    /// Removes `pair` from the peer at `addr` and clears any route that used the pair.
    fn withdraw(&mut self, addr: SyntheticAddr, pair: CandidatePair) -> Option<NodeId> {
        let route = self.route_for(pair);
        let peer = self.peers.get_mut(&addr)?;

        peer.remotes.retain(|known| *known != pair);
        if peer.route == route {
            peer.route = None;
        }
        Some(peer.id)
    }

    fn remove(&mut self, id: &NodeId) {
        if let Some(peer) = self.peers.get_mut(&SyntheticAddr::of(id)).filter(|peer| peer.id == *id) {
            peer.route = None;
        }
    }

    fn forget(&mut self, id: &NodeId) {
        let addr = SyntheticAddr::of(id);
        let Some(peer) = self.peers.get(&addr).filter(|peer| peer.id == *id) else { return };

        for remote in &peer.remotes {
            self.sources.remove(remote);
        }
        self.peers.remove(&addr);
    }
}

/// Returns the canonical form of a pair, so that equivalent addresses compare equal.
///
/// IPv4-mapped addresses are converted to IPv4, the flow label is cleared, and the scope ID is only
/// kept for link-local addresses (RFC 4007, section 6).
fn normalize(pair: CandidatePair) -> CandidatePair {
    let remote = match addr::unmap(pair.remote) {
        SocketAddr::V6(v6) if v6.ip().is_unicast_link_local() => {
            SocketAddrV6::new(*v6.ip(), v6.port(), 0, v6.scope_id()).into()
        }
        other => SocketAddr::new(other.ip(), other.port()),
    };

    // `PunchSockets` tracks which socket a direct pair uses, so the table does not need to.
    let base = if matches!(pair.base, Base::Extra(_)) { Base::Main } else { pair.base };

    CandidatePair { base, remote }
}

#[cfg(test)]
mod tests;
