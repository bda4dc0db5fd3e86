//! The keys that identify callers for rate limiting.

use std::net::IpAddr;

use meetpoint_proto::NodeId;
use meetpoint_relay::Source;

/// Events with the same key are counted together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    /// A caller that has not authenticated.
    Source(Source),
    /// The admin token.
    Admin,
    /// The viewer token.
    Viewer,
    /// A scoped token, by its digest.
    Token([u8; 32]),
    /// A node that has signed with its key.
    Node(NodeId),
    /// The hash of a node and the peer that it requests.
    Pair(u64),
}

impl Key {
    pub(crate) fn source(ip: IpAddr) -> Self {
        Self::Source(Source::of(ip))
    }
}
