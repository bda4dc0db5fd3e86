//! The path to a peer, as the application sees it.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_agent::Base;
use meetpoint_proto::NodeId;

/// The present path to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PathInfo {
    /// Direct or relayed.
    pub kind: PathKind,
    /// The source address of the peer's datagrams: its own, its NAT's, or on a detour the carrier's.
    pub remote: SocketAddr,
    /// The round trip of the newest check; an estimate until the first one is answered.
    pub rtt: Duration,
    /// Time from the connect call to the first verified packet. If the call had to wait for the peer to join, it is counted
    /// from then, and on the accepting side from the introduction.
    pub elapsed: Duration,
    /// The carrier and the time saved, if the path is a detour.
    pub detour: Option<Detour>,
}

/// A path through another node, which carries the datagrams because that is quicker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Detour {
    /// The node that carries them. It can't read them.
    pub through: NodeId,
    /// The round trip without the detour.
    pub instead_of: Duration,
}

/// The kinds of paths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum PathKind {
    /// Straight to the peer's own address or its NAT's.
    Direct,
    /// Through a server's relay, which can't read the data.
    Relayed,
    /// Through another node, because that is quicker ([`Builder::detours`](crate::Builder::detours)).
    Detour,
}

impl PathKind {
    /// The word used in events.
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
