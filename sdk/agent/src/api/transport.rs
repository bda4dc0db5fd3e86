//! The sockets, streams and candidate pairs on which datagrams travel.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::NodeId;

use crate::data_channel::DataChannelId;

/// A socket of the node, or another transport for its datagrams.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Socket {
    /// The socket that carries punch checks and QUIC. It never sends to the server's alternate
    /// address, so that a dial-back from there proves reachability.
    Main,
    /// A short-lived socket on a fresh port, for RFC 5780's filtering and mapping tests.
    Probe,
    /// A second such socket, which measures the round trips to the relays and sends dial-backs.
    /// The probe socket has to be silent for minutes.
    Survey,
    /// One of many sockets that are open while a symmetric NAT's ports are guessed. The one that
    /// reaches the peer stays.
    Extra(u16),
    /// A connection to a relay that UDP cannot reach. Each frame on it (RFC 8489, section 6.2.2) is
    /// handled like a datagram.
    Stream(StreamId),
    /// Another peer, which carries datagrams between this node and a third one. The far end is then
    /// the [`SyntheticAddr`](crate::SyntheticAddr) of the third one.
    Carrier(NodeId),
    /// A WebRTC data channel. The far end is the peer's [`SyntheticAddr`](crate::SyntheticAddr).
    DataChannel(DataChannelId),
}

/// Identifies a connection to a relay. IDs are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u32);

/// How a stream reaches a relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamTransport {
    /// The relay's port for TURN over TCP.
    Tcp,
    /// The relay's port for TURN over TLS.
    Tls,
    /// The relay's HTTP port. If the relay lists none, this is the port of the control channel.
    HttpPort,
    /// The route of the control channel, from which the server forwards the stream to a seed.
    ViaServer,
}

/// A TURN channel. The driver uses it to send data through an allocation, with a ChannelData header
/// (RFC 8656, section 12.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Channel {
    /// The transport to the server: the main socket or a stream.
    pub socket: Socket,
    /// The server's address. ChannelData is sent there, and accepted only from there.
    pub server: SocketAddr,
    /// The channel's number.
    pub number: u16,
}

/// Identifies an allocation on a relay. IDs are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AllocationId(pub u32);

/// The base of a candidate (RFC 8445, section 4): the local end at which datagrams leave and
/// arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Base {
    /// The main socket.
    Main,
    /// A socket that was opened to guess ports from.
    Extra(u16),
    /// This allocation of the node: the server relays between it and the peer.
    Relay(AllocationId),
    /// Another peer, which carries datagrams to this one: a detour.
    Carrier(NodeId),
    /// A WebRTC data channel. The far end is the peer's [`SyntheticAddr`](crate::SyntheticAddr).
    DataChannel(DataChannelId),
}

/// A possible path to a peer (RFC 8445, section 4). A peer may be reachable at one address from
/// several bases, and from one base at several addresses. Each pair is checked, kept alive and
/// discarded separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CandidatePair {
    /// This node's end.
    pub base: Base,
    /// The far end, as this base sees it: the peer, its NAT, its allocation on a relay, or for a
    /// carrier its [`SyntheticAddr`](crate::SyntheticAddr).
    pub remote: SocketAddr,
}

impl CandidatePair {
    /// The pair from the main socket.
    #[must_use]
    pub const fn main(remote: SocketAddr) -> Self {
        Self { base: Base::Main, remote }
    }
}

/// The selected candidate pair, on which a check from this node has received a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Path {
    /// Where its datagrams go and come from.
    pub pair: CandidatePair,
    /// Direct or relayed. For a detour, the kind of the pair that it replaces.
    pub kind: PathKind,
    /// Round trip of the newest check.
    pub rtt: Duration,
    /// For a detour, the round trip on the pair that it replaces.
    pub instead_of: Option<Duration>,
    /// The time from the connect call to the first verified packet. If the call had to wait for the
    /// peer to join, it is measured from the peer's arrival. On the side that did not call, it is
    /// measured from the introduction. After a relayed path, it is measured again, from the same
    /// start, for the first direct packet.
    pub elapsed: Duration,
}

/// Whether a relay carries the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PathKind {
    /// Datagrams go to the peer's own address or its NAT's.
    Direct,
    /// A server relays them, for this node or for the peer.
    Relayed,
}
