//! Public information about the network path to a peer.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_agent::Base;
use meetpoint_proto::NodeId;

/// Information about the network path to a peer, provided by [`Connection::path`].
///
/// [`Connection::path`]: crate::Connection::path
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PathInfo {
    /// Whether the path is direct, relayed or a [`Detour`] through another node.
    pub kind: PathKind,
    /// The address from which the peer's packets arrive.
    ///
    /// On a direct path, this is the address of the peer or its NAT. On a detour, it is the address
    /// of the forwarding node. In a page, it is `0.0.0.0:0` if the browser hides the address.
    pub remote: SocketAddr,
    /// The round-trip time measured by the latest connectivity check, or an estimate if no check
    /// has completed yet.
    pub rtt: Duration,
    /// How long it took to establish the path.
    ///
    /// This is measured from the `connect` call to the first verified packet, and excludes any time
    /// spent waiting for the peer to come online. On the accepting side, it is measured from the
    /// moment the server introduced the two nodes.
    pub elapsed: Duration,
    /// Details of the detour, if the path is a [`PathKind::Detour`].
    pub detour: Option<Detour>,
}

/// Details of a path that is routed through another node to reduce latency.
///
/// See [`Builder::detours`].
///
/// [`Builder::detours`]: crate::Builder::detours
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Detour {
    /// The node that forwards the traffic. It cannot read the data.
    pub through: NodeId,
    /// The round-trip time without the detour.
    pub instead_of: Duration,
}

/// How traffic is routed to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum PathKind {
    /// Traffic goes directly to the peer or its NAT.
    Direct,
    /// Traffic goes through a server's relay, which cannot read the data.
    Relayed,
    /// Traffic goes through another node, because that is faster. See [`Builder::detours`].
    ///
    /// [`Builder::detours`]: crate::Builder::detours
    Detour,
}

impl PathKind {
    /// Returns the lowercase name of this kind: `"direct"`, `"relayed"` or `"detour"`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Relayed => "relayed",
            Self::Detour => "detour",
        }
    }
}

impl From<meetpoint_agent::Path> for PathInfo {
    fn from(path: meetpoint_agent::Path) -> Self {
        let detour = match (path.pair.base, path.instead_of) {
            (Base::Carrier(through), Some(instead_of)) => Some(Detour { through, instead_of }),
            _ => None,
        };
        let kind = match path.kind {
            _ if detour.is_some() => PathKind::Detour,
            meetpoint_agent::PathKind::Direct => PathKind::Direct,
            meetpoint_agent::PathKind::Relayed => PathKind::Relayed,
        };
        Self { kind, remote: path.pair.remote, rtt: path.rtt, elapsed: path.elapsed, detour }
    }
}
