//! Types shared between a shard and the platform-specific socket code.

use std::net::{IpAddr, SocketAddr};

/// The most datagrams that are received from one socket at a time. A higher number had no measurable effect, and the other sockets would
/// wait longer.
pub(super) const MAX_DATAGRAMS_PER_CALL: usize = 64;
/// Room for the longest datagram, since a relayed one must not be cut off.
pub(super) const MAX_DATAGRAM_BYTES: usize = 65_536;
/// The most sockets that are reported as ready at a time.
pub(super) const MAX_EVENTS_PER_POLL: usize = 256;

/// The properties of a socket that determine the lengths of its addresses and control messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SocketKind {
    pub(super) is_ipv6: bool,
    /// The socket is bound to all addresses of the machine. On Linux it reports to which one a datagram was sent.
    pub(super) has_local: bool,
}

/// A socket that has something to read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ready {
    /// The number under which the socket is watched.
    pub(super) token: u64,
    /// Whether its error queue has entries.
    pub(super) has_errors: bool,
}

/// The ICMP error for a datagram that did not arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct IcmpError {
    /// The datagram's destination.
    pub(super) peer: SocketAddr,
    pub(super) kind: u8,
    pub(super) code: u8,
    /// The next hop's MTU, in network order.
    pub(super) data: [u8; 4],
}

/// The socket that a packet leaves from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Via {
    /// A listener, by its index.
    Listener {
        index: u8,
        /// The source address, if the listener is bound to all addresses of the machine.
        local: Option<IpAddr>,
    },
    /// A relay socket, by its index.
    Relay { index: u32, dont_fragment: bool },
}

/// A datagram that waits to be sent. Its bytes are in the outbox's arena.
pub(super) struct Packet {
    pub(super) via: Via,
    pub(super) to: SocketAddr,
    pub(super) start: usize,
    pub(super) len: usize,
}
