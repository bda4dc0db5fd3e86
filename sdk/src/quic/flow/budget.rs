//! Counts the unread data of all connections, and divides the remaining memory among them.
//!
//! * The first quarter of the budget is *common*: any connection can fill it.
//! * The *reserve*, up to seven eighths, is mainly for connections whose streams block each other.
//!   They use it one at a time, because an equal share might not be enough for any of them. The
//!   connection with the most unread data goes first, and is called the *leader*. It only
//!   qualifies while the application may be waiting for its data.
//! * The next sixteenth is for connections that the application is reading.
//! * In the last sixteenth, the packets of all other connections are discarded.
//!
//! The limit for one peer is divided in the same way, except that it has no separate reserve.

use std::collections::HashMap;
use std::sync::Arc;

use meetpoint_agent::Limit;
use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use web_time::Instant;

use crate::limits::LimitLog;

/// The unread stream data that every connection may hold outside of the budget.
pub(in crate::quic) const INITIAL_WINDOW: u64 = 40 << 10;

/// The memory that a node may use for received data that the application has not read yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReceiveLimits {
    pub(crate) per_peer: u64,
    pub(crate) total: u64,
}

impl ReceiveLimits {
    /// The lowest value of either limit.
    pub(crate) const MIN: u64 = 1 << 20;

    /// Returns the limit for one peer, which never gets the whole budget.
    fn peer_share(self) -> u64 {
        self.per_peer.min(self.total / 4 * 3)
    }

    /// Returns the largest window with which one paused stream does not block its connection.
    pub(in crate::quic) fn max_stream_window(self) -> u32 {
        u32::try_from(self.peer_share() / 4 * 3).unwrap_or(u32::MAX)
    }
}

impl Default for ReceiveLimits {
    /// The reserve can hold the default number of streams, each with a full window.
    fn default() -> Self {
        Self { per_peer: 768 << 20, total: 1 << 30 }
    }
}

/// The unread data of all of a node's connections.
#[derive(Debug, Default)]
pub(in crate::quic) struct Budget {
    limits: ReceiveLimits,
    log: Arc<LimitLog>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    total: Usage,
    peers: HashMap<NodeId, Peer>,
    next_id: u64,
    leader: Option<Leader>,
    /// When a leader last received credit.
    progressed_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Peer {
    usage: Usage,
    connections: u64,
}

#[derive(Debug, Clone, Copy)]
struct Leader {
    id: u64,
    unread: u64,
}

/// What one or more connections use.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) unread: u64,
    /// Memory that has been read, but that the same connection will probably need again.
    pub(super) retained: u64,
    /// The connections that are currently consuming credit.
    pub(super) active: u64,
}

impl Usage {
    fn replace(&mut self, old: Self, new: Self) {
        self.unread = self.unread - old.unread + new.unread;
        self.retained = self.retained - old.retained + new.retained;
        self.active = self.active - old.active + new.active;
    }

    /// Returns the bytes that are left until `sixteenths` of `limit` are unread.
    fn room(self, limit: u64, sixteenths: u64) -> u64 {
        (limit / 16 * sixteenths).saturating_sub(self.unread)
    }
}

/// The bytes that are left for one connection in each part of the budget.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Room {
    /// The connection's share of the common part.
    pub(super) common: u64,
    pub(super) reserve: u64,
    /// What the peer's own limit would allow of the reserve.
    pub(super) peer_reserve: u64,
    pub(super) for_readers: u64,
    pub(super) total: u64,
    /// The number of other active connections.
    pub(super) competitors: u64,
}

impl Budget {
    pub(in crate::quic) fn new(limits: ReceiveLimits, log: Arc<LimitLog>) -> Self {
        Self { limits, log, state: Mutex::default() }
    }

    /// Opens an account for a connection, unless the peer's initial windows would exceed its limit.
    pub(in crate::quic) fn admit(self: &Arc<Self>, peer: NodeId) -> Option<Account> {
        let mut state = self.state.lock();
        let connections = &mut state.peers.entry(peer).or_default().connections;
        if *connections >= self.limits.peer_share() / INITIAL_WINDOW {
            self.log.reached(Limit::ReceiveBudget);
            return None;
        }

        *connections += 1;
        state.next_id += 1;
        Some(Account { budget: Arc::clone(self), peer, id: state.next_id, usage: Usage::default() })
    }

    #[cfg(test)]
    pub(in crate::quic) fn unread(&self) -> u64 {
        self.state.lock().total.unread
    }
}

/// One connection's part of the budget. Dropping it returns the memory.
#[derive(Debug)]
pub(in crate::quic) struct Account {
    budget: Arc<Budget>,
    peer: NodeId,
    id: u64,
    usage: Usage,
}

impl Account {
    /// Records the connection's usage, and returns what is left for it.
    pub(super) fn update(&mut self, usage: Usage) -> Room {
        let State { total, peers, leader, .. } = &mut *self.budget.state.lock();
        let peer = &mut peers.entry(self.peer).or_default().usage;
        total.replace(self.usage, usage);
        peer.replace(self.usage, usage);
        self.usage = usage;
        if let Some(leader) = leader.as_mut().filter(|leader| leader.id == self.id) {
            leader.unread = usage.unread;
        }

        let limit = self.budget.limits.total;
        let peer_limit = self.budget.limits.peer_share();
        let reserve = total.room(limit, 14).saturating_sub(total.retained - usage.retained);
        let peer_reserve = peer.room(peer_limit, 14);
        let common = (limit / 4 + leader.map_or(0, |leader| leader.unread)).saturating_sub(total.unread);
        let share = |bytes: u64, users: &Usage| bytes / (users.active - usage.active + 1);

        Room {
            common: share(common.min(reserve), total).min(share(peer_reserve, peer)),
            reserve: reserve.min(peer_reserve),
            peer_reserve,
            for_readers: total.room(limit, 15).min(peer.room(peer_limit, 15)),
            total: total.room(limit, 16).min(peer.room(peer_limit, 16)),
            competitors: total.active - usage.active,
        }
    }

    /// Competes for the reserve or releases it, and returns whether this connection is the leader.
    pub(super) fn lead(&self, needs_reserve: bool) -> bool {
        let leader = &mut self.budget.state.lock().leader;
        leader.take_if(|leader| leader.id == self.id);

        let is_leader = needs_reserve && leader.is_none_or(|leader| leader.unread < self.usage.unread);
        if is_leader {
            *leader = Some(Leader { id: self.id, unread: self.usage.unread });
        }
        is_leader
    }

    /// Notes that the leader has received credit, so waiting for the reserve is worthwhile.
    pub(super) fn note_progress(&self, now: Instant) {
        self.budget.state.lock().progressed_at = Some(now);
    }

    pub(super) fn progressed_at(&self) -> Option<Instant> {
        self.budget.state.lock().progressed_at
    }

    pub(super) fn report_shortage(&self) {
        self.budget.log.reached(Limit::ReceiveBudget);
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.lead(false);
        self.update(Usage::default());

        let peers = &mut self.budget.state.lock().peers;
        let peer = peers.entry(self.peer).or_default();
        peer.connections -= 1;
        if peer.connections == 0 {
            peers.remove(&self.peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_limited_per_peer_and_return_everything() {
        let limits = ReceiveLimits { per_peer: 100 * INITIAL_WINDOW, total: 200 * INITIAL_WINDOW };
        let budget = Arc::new(Budget::new(limits, Arc::default()));
        let mut accounts = Vec::new();

        for number in 0..10 {
            accounts.extend(std::iter::from_fn(|| budget.admit(NodeId::from_bytes([number; 32]))));
        }
        assert_eq!(accounts.len(), 1_000);

        accounts[0].update(Usage { unread: 7, retained: 1, active: 1 });
        assert!(accounts[0].lead(true));
        drop(accounts);

        let state = budget.state.lock();
        assert_eq!(state.total.unread + state.total.retained + state.total.active, 0);
        assert!(state.peers.is_empty() && state.leader.is_none());
    }
}
