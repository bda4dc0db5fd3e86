//! Datagram counters for a node's sockets.

use std::sync::atomic::AtomicU64;

/// Counters for a node's UDP traffic since it started.
///
/// Returned by [`Node::socket_stats`](crate::Node::socket_stats).
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SocketStats {
    /// The number of QUIC packets received from verified peers.
    pub quic: u64,
    /// The number of STUN messages received and queued for processing.
    pub stun: u64,
    /// The number of STUN messages dropped because the node could not process them fast enough.
    pub stun_dropped: u64,
    /// The number of non-STUN datagrams dropped because their source had not been verified by a
    /// connectivity check.
    pub unverified: u64,
    /// The number of datagrams dropped because they did not belong to any protocol that the node
    /// uses.
    pub stray: u64,
    /// The number of QUIC transmissions dropped because there was no path to the peer.
    ///
    /// A batch of datagrams counts as one transmission.
    pub no_path: u64,
    /// The number of QUIC transmissions that the operating system rejected.
    ///
    /// A batch of datagrams counts as one transmission.
    pub send_failed: u64,
    /// The number of socket reads that failed.
    pub receive_failed: u64,
    /// The number of datagrams, connections and DNS lookups that were blocked because they would
    /// have left the private network.
    ///
    /// This only increases on a node that requires a PRIVATE cluster. It covers all of the node's
    /// traffic, not just its UDP socket.
    pub blocked: u64,
    /// The number of datagrams that this node has forwarded from one peer to another.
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
