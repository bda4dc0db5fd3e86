//! Limits the stream data and datagrams that peers can make a node hold in memory.
//!
//! QUIC cannot take back flow control credit, so every byte of a connection's receive window is
//! reserved here before it is offered to the peer. The reservation lasts as long as the connection.
//!
//! A peer never gets all of the memory that is free, so peers that use up their share slow down only
//! themselves. Large windows come from the first five eighths of the budget, and one peer gets at
//! most half of what is left of those. The next quarter is reserved for small windows, and the last
//! eighth for new connections.

use std::collections::HashMap;
use std::sync::Arc;

use meetpoint_proto::NodeId;
use parking_lot::Mutex;

/// The receive window of a new connection. After a few doublings, it is a quarter larger than the
/// window of a stream, which leaves room for quinn's practice of granting credit in eighths.
pub(super) const INITIAL_WINDOW: u64 = 40 << 10;
/// The space for unread datagrams that every connection has without reserving it.
const INITIAL_DATAGRAM_SPACE: u64 = 8 << 10;
/// The window that a connection can get even if others have used up the memory for large windows.
const BASIC_WINDOW: u64 = 640 << 10;

/// The memory that a node may use for received data that the application has not read yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReceiveLimits {
    pub(crate) per_peer: u64,
    pub(crate) total: u64,
}

impl ReceiveLimits {
    /// The lowest value of either limit.
    pub(crate) const MIN: u64 = 1 << 20;
}

impl Default for ReceiveLimits {
    fn default() -> Self {
        Self { per_peer: 128 << 20, total: 512 << 20 }
    }
}

/// The receive windows of all of a node's connections.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    limits: ReceiveLimits,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    total: u64,
    peers: HashMap<NodeId, PeerUsage>,
}

#[derive(Debug, Clone, Copy, Default)]
struct PeerUsage {
    bytes: u64,
    connections: u64,
}

impl Budget {
    pub(crate) fn new(limits: ReceiveLimits) -> Self {
        Self { limits, usage: Mutex::default() }
    }

    /// Reserves the initial window of a connection. Returns `None` if there is no room for it.
    pub(super) fn admit(self: &Arc<Self>, peer: NodeId) -> Option<Reservation> {
        let mut usage = self.usage.lock();
        let free = self.limits.total - usage.total;
        let held = usage.peers.get(&peer).copied().unwrap_or_default();

        // The second condition keeps one peer from taking all free memory with many connections.
        if held.bytes + INITIAL_WINDOW > self.limits.per_peer
            || (held.connections + 1) * INITIAL_WINDOW > free
        {
            return None;
        }

        usage.total += INITIAL_WINDOW;
        let held = PeerUsage { bytes: held.bytes + INITIAL_WINDOW, connections: held.connections + 1 };
        usage.peers.insert(peer, held);
        Some(Reservation {
            budget: Arc::clone(self),
            peer,
            window: INITIAL_WINDOW,
            datagram_space: INITIAL_DATAGRAM_SPACE,
        })
    }

    /// Reserves the memory for doubling a buffer of `size` bytes, or as much of it as possible.
    fn extend(&self, peer: NodeId, size: u64, priority: Priority) -> u64 {
        let Usage { total, peers } = &mut *self.usage.lock();
        let held = peers.entry(peer).or_default();

        let available = self.limits.total - *total + held.bytes;
        let growth = size.min(self.share(available, size, priority).saturating_sub(held.bytes));

        *total += growth;
        held.bytes += growth;
        growth
    }

    /// Returns how large a peer's windows may grow, given the memory that other peers do not use.
    fn share(&self, available: u64, window: u64, priority: Priority) -> u64 {
        let eighth = self.limits.total / 8;
        let large = (available.saturating_sub(3 * eighth) / 2).min(self.limits.per_peer / 8 * 7);
        // The rest of the peer's own limit is divided between small windows and new connections.
        let small = (available.saturating_sub(eighth) / 2).min(self.limits.per_peer / 16 * 15);

        match priority {
            Priority::Low => large / 2,
            Priority::High if window < BASIC_WINDOW => small,
            Priority::High => large,
        }
    }
}

/// How much a connection needs a larger window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// The window would only buffer more unread data. It may use half of the peer's share.
    Low,
    /// The window slows down a transfer or blocks other streams.
    High,
}

/// The receive buffers of one connection. Dropping it returns the memory to the budget.
#[derive(Debug)]
pub(super) struct Reservation {
    budget: Arc<Budget>,
    peer: NodeId,
    window: u64,
    datagram_space: u64,
}

impl Reservation {
    pub(super) const fn peer(&self) -> NodeId {
        self.peer
    }

    pub(super) const fn window(&self) -> u64 {
        self.window
    }

    /// Doubles the window, as far as the budget allows. Returns whether it has grown.
    pub(super) fn grow(&mut self, priority: Priority) -> bool {
        let growth = self.budget.extend(self.peer, self.window, priority);
        self.window += growth;
        growth > 0
    }

    /// Tries to reserve space for `bytes` of unread datagrams. Returns whether there is enough.
    pub(super) fn fit_datagrams(&mut self, bytes: u64) -> bool {
        if bytes > self.datagram_space {
            self.datagram_space += self.budget.extend(self.peer, self.datagram_space, Priority::High);
        }

        bytes <= self.datagram_space
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let reserved = self.window + self.datagram_space - INITIAL_DATAGRAM_SPACE;
        let Usage { total, peers } = &mut *self.budget.usage.lock();
        *total -= reserved;

        let held = peers.entry(self.peer).or_default();
        held.bytes -= reserved;
        held.connections -= 1;
        if held.connections == 0 {
            peers.remove(&self.peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn peer(number: u8) -> NodeId {
        NodeId::from_bytes([number; 32])
    }

    fn largest_window(budget: &Arc<Budget>, peer: NodeId) -> Reservation {
        let mut reservation = budget.admit(peer).unwrap();
        while reservation.grow(Priority::High) {}
        reservation
    }

    /// Takes everything that one peer can get.
    fn exhaust(budget: &Arc<Budget>, peer: NodeId) -> Vec<Reservation> {
        let mut held = vec![largest_window(budget, peer)];
        held.extend(std::iter::from_fn(|| budget.admit(peer)));
        held
    }

    fn sum(reservations: &[Reservation]) -> u64 {
        reservations.iter().map(Reservation::window).sum()
    }

    #[test]
    fn a_peer_that_uses_up_its_share_does_not_affect_another() {
        let budget = Arc::<Budget>::default();

        let greedy = exhaust(&budget, peer(1));

        assert!((127 * MIB..=128 * MIB).contains(&sum(&greedy)));
        assert!(largest_window(&budget, peer(2)).window() >= 90 * MIB);
    }

    #[test]
    fn a_peer_with_the_largest_window_can_still_open_connections() {
        let budget = Arc::<Budget>::default();

        assert!(exhaust(&budget, peer(1)).len() > 400);
    }

    #[test]
    fn a_peer_with_the_largest_window_gets_a_basic_one_for_its_next_connection() {
        let budget = Arc::<Budget>::default();
        let _first = largest_window(&budget, peer(1));

        assert_eq!(largest_window(&budget, peer(1)).window(), BASIC_WINDOW);
    }

    #[test]
    fn unread_datagrams_count_toward_the_share_of_their_sender() {
        let budget = Arc::<Budget>::default();

        let mut held: Vec<_> = (0..1_000).map(|_| budget.admit(peer(1)).unwrap()).collect();
        for reservation in &mut held {
            (1..=1_024).for_each(|kib| _ = reservation.fit_datagrams(kib << 10));
        }

        assert_eq!(held[0].datagram_space, MIB);
        assert_eq!(held[999].datagram_space, INITIAL_DATAGRAM_SPACE);
        assert!(budget.usage.lock().total <= 128 * MIB);
        drop(held);
        assert_eq!(budget.usage.lock().total, 0);
    }

    #[test]
    fn paused_streams_leave_half_of_the_share_for_transfers() {
        let budget = Arc::<Budget>::default();
        let mut paused = budget.admit(peer(1)).unwrap();

        while paused.grow(Priority::Low) {}

        assert_eq!(largest_window(&budget, peer(1)).window(), 56 * MIB);
    }

    #[test]
    fn many_large_windows_leave_a_basic_share_for_each_further_peer() {
        let budget = Arc::<Budget>::default();

        let held: Vec<_> = (0..200).map(|number| largest_window(&budget, peer(number))).collect();

        assert!(held.iter().all(|reservation| reservation.window() >= BASIC_WINDOW));
        assert!(sum(&held) <= 512 * MIB);
        assert_eq!(largest_window(&budget, peer(30)).window(), BASIC_WINDOW);
    }

    #[test]
    fn greedy_peers_stay_within_the_total_and_return_everything() {
        let budget = Arc::<Budget>::default();

        let held: Vec<_> = (0..10).flat_map(|number| exhaust(&budget, peer(number))).collect();
        assert!(sum(&held) <= 512 * MIB);
        assert!(budget.admit(peer(10)).is_some());

        drop(held);
        let usage = budget.usage.lock();
        assert_eq!((usage.total, usage.peers.len()), (0, 0));
    }
}
