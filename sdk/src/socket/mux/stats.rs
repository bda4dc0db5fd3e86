//! Counts of a node's datagrams.

use std::sync::atomic::AtomicU64;

/// Datagrams counted since the start.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SocketStats {
    /// QUIC packets from verified peers.
    pub quic: u64,
    /// STUN messages given to the driver.
    pub stun: u64,
    /// STUN messages dropped because the driver was behind.
    pub stun_dropped: u64,
    /// Datagrams other than STUN from a source no check has verified; dropped.
    pub unverified: u64,
    /// Datagrams of protocols that a node does not use; dropped.
    pub stray: u64,
    /// QUIC sends, of one datagram or a batch, dropped because the peer has no path.
    pub no_path: u64,
    /// QUIC sends, of one datagram or a batch, that the system refused.
    pub send_failed: u64,
    /// Reads that failed.
    pub receive_failed: u64,
    /// Sends, connections and look-ups of names that were stopped because they would have left the private network, at a node that insists
    /// on a PRIVATE cluster. Counted for the whole node, not only for its socket.
    pub blocked: u64,
    /// Datagrams that this node has carried from one peer to another.
    pub carried: u64,
}

#[derive(Debug, Default)]
pub(super) struct Counters {
    pub(super) quic: AtomicU64,
    pub(super) stun: AtomicU64,
    pub(super) stun_dropped: AtomicU64,
    pub(super) unverified: AtomicU64,
    pub(super) stray: AtomicU64,
    pub(super) no_path: AtomicU64,
    pub(super) send_failed: AtomicU64,
    pub(super) receive_failed: AtomicU64,
    pub(super) carried: AtomicU64,
}
