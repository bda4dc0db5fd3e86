//! The actions that the agent requests from the driver.

use std::net::SocketAddr;

use meetpoint_proto::access::Permit;
use meetpoint_proto::explain::RelayLimit;
use meetpoint_proto::meet::GuestMessage;
use meetpoint_proto::wire::{ClientMessage, Refusal};
use meetpoint_proto::{MembershipCertificate, NodeId};

#[cfg(doc)]
use super::{BackoffConfig, Input};
use super::{
    CandidatePair, Channel, Event, LeaseNews, Limit, Path, RoomNews, Socket, StreamId, StreamTransport,
};
use crate::data_channel::{DataChannelCommand, DataChannelId};

/// An action that the driver must perform.
#[derive(Debug)]
pub enum Output {
    /// Count and log that the node has reached a limit.
    LimitReached(Limit),
    /// Open the control connection to a server, and close any previous one.
    OpenControl {
        /// The server's number, in the order of [`Agent::with_servers`](crate::Agent::with_servers)
        /// and then of [`Input::Server`].
        server: usize,
    },
    /// Test whether this server accepts a control connection, and respond with
    /// [`Input::ServerTried`]. The current connection stays open.
    TryServer {
        /// The server's number.
        server: usize,
    },
    /// Close the control connection.
    CloseControl,
    /// Send a message on the control connection.
    SendControl(ClientMessage),
    /// Send a datagram.
    Transmit {
        /// The socket to send from.
        socket: Socket,
        /// The destination.
        to: SocketAddr,
        /// The datagram's content.
        payload: Vec<u8>,
        /// The time to live of a datagram that opens this node's NAT and must not reach the peer's.
        /// If the system can't set it for a single datagram, the datagram must not be sent.
        ttl: Option<u8>,
    },
    /// Open `count` sockets on fresh ports. Their numbers are consecutive, and wrap around.
    OpenSockets {
        /// The number of the first socket.
        first: u16,
        /// The number of sockets.
        count: u16,
        /// IPv6, else IPv4.
        ipv6: bool,
    },
    /// Close all sockets that [`Output::OpenSockets`] has opened, except these.
    CloseSockets {
        /// The numbers of the sockets that stay open.
        keep: Vec<u16>,
    },
    /// Start or stop requesting a port mapping for the main socket from the router. Stopping
    /// releases an existing mapping. The driver requests none before the first such output, which
    /// is emitted on each change.
    MapPort {
        /// Whether a port mapping would be of use.
        wanted: bool,
    },
    /// Find the first routers on the route to the server. Send this datagram from fresh sockets
    /// with a time to live of 1, 2 and so on, until [`ends_route`](crate::ends_route) is true for
    /// the address that responds (RFC 792: time exceeded). Report the hops with [`Input::Route`].
    /// Nothing waits for the result, so ignore this output if the system does not report the sender
    /// of such responses.
    TraceRoute {
        /// The number to return in [`Input::Route`].
        number: u32,
        /// The server.
        to: SocketAddr,
        /// A STUN Binding.
        payload: Vec<u8>,
        /// The longest time to live.
        most: u8,
    },
    /// Open the probe socket on a fresh port of this address family.
    OpenProbe {
        /// IPv6, else IPv4.
        ipv6: bool,
    },
    /// Drop the probe socket.
    CloseProbe,
    /// Open the survey socket on a fresh port of this address family. Datagrams for it follow
    /// immediately.
    OpenSurvey {
        /// IPv6, else IPv4.
        ipv6: bool,
    },
    /// Drop the survey socket.
    CloseSurvey,
    /// Replace the main socket, because it gets no responses although a fresh port does. Use a new
    /// port unless the user has chosen one, and report it with [`Input::Interfaces`].
    ReplaceSocket {
        /// The STUN server that does not respond. Only the socket that sends to it is affected.
        server: SocketAddr,
    },
    /// Open a stream to the relay that [`Agent::relay_access`](crate::Agent::relay_access)
    /// describes, and respond with [`Input::Stream`].
    OpenStream {
        /// The id of the new stream.
        stream: StreamId,
        /// The source to report for the stream's frames. For TCP and TLS it is the address to dial.
        to: SocketAddr,
        /// How to reach the relay.
        transport: StreamTransport,
    },
    /// Close a stream, or stop opening it. No [`Input::Stream`] follows.
    CloseStream {
        /// The stream.
        stream: StreamId,
    },
    /// The path to a peer responds again after a silence. Data that was sent meanwhile may be lost.
    PathRecovered {
        /// The peer.
        peer: NodeId,
    },
    /// Open, connect or close a WebRTC data channel.
    DataChannel {
        /// The peer.
        peer: NodeId,
        /// The channel.
        id: DataChannelId,
        /// The action.
        command: DataChannelCommand,
    },
    /// Send the data for this pair on this channel from now on. `None` means that the pair is gone.
    /// This output precedes any [`Output::Path`] or [`Output::Hear`] that needs the channel.
    Channel {
        /// A pair through an allocation.
        pair: CandidatePair,
        /// The channel.
        channel: Option<Channel>,
    },
    /// A channel to a peer without a path has been requested on a stream. A stream keeps its frames
    /// in order, so the first packet of a handshake can already be sent on the channel.
    ChannelRequested {
        /// The peer.
        peer: NodeId,
        /// The pair, which is not verified.
        pair: CandidatePair,
        /// The channel.
        channel: Channel,
    },
    /// A relay's rate limit is dropping packets to or from a peer. This repeats every few seconds
    /// for as long as the limit is exceeded.
    RateLimited {
        /// The peer.
        peer: NodeId,
        /// The limit that was exceeded.
        limit: RelayLimit,
    },
    /// Authorize this peer's key for incoming connections, and send and accept its data on this
    /// path. This is emitted again when the path moves, and when its round-trip time has changed by
    /// more than a fifth. The path has only moved if `pair` differs.
    Path {
        /// The peer.
        peer: NodeId,
        /// The path. `None` means that there is no longer one, which also revokes the
        /// authorization.
        path: Option<Path>,
    },
    /// Authorize this peer's key for incoming connections, and also accept its data on this pair,
    /// where a check with a shared ticket has arrived. The two sides may select different pairs, at
    /// different times. This output alone does not allow sending on the pair. It applies until an
    /// [`Output::Path`] without a path.
    Hear {
        /// The peer.
        peer: NodeId,
        /// The pair that the check came on.
        pair: CandidatePair,
    },
    /// Open a connection on the existing path to a peer that may introduce this node to others
    /// ([`meetpoint_proto::meet`]), and respond with [`Input::Introducer`].
    OpenIntroducer {
        /// The introducer.
        peer: NodeId,
    },
    /// Close the connection to an introducer. No [`Input::Introducer`] follows.
    CloseIntroducer {
        /// The introducer.
        peer: NodeId,
    },
    /// Send a message to an introducer.
    ToIntroducer {
        /// The introducer.
        peer: NodeId,
        /// The message.
        message: GuestMessage,
    },
    /// A connect request has ended.
    ConnectEnded {
        /// The number from [`Input::Connect`].
        request: u32,
        /// The peer, which now has a path, or the reason for the failure.
        result: Result<NodeId, Refusal>,
    },
    /// The node's new membership certificate, which it shows to servers that are not the cluster's
    /// home.
    Membership(Box<MembershipCertificate>),
    /// A change of a lease, or the result of a request about it.
    Lease {
        /// The number from [`Input::Lease`].
        lease: u32,
        /// The change or the result.
        news: LeaseNews,
    },
    /// Request a pass (JWT) from the application's backend, and respond with [`Input::Pass`] within
    /// a limited time.
    FetchPass,
    /// Enforce this permit, also on open connections. A new path begins with
    /// [`Agent::peer_permit`](crate::Agent::peer_permit).
    Permit {
        /// The peer.
        peer: NodeId,
        /// The permit.
        permit: Box<Permit>,
    },
    /// Whether the cluster now has access rules. If it does, the node forwards no datagrams for its
    /// peers.
    Rules(bool),
    /// The node's owner has exhausted the daily relay quota, or may use the relay again.
    RelayQuota {
        /// Whether only direct paths are available.
        exhausted: bool,
    },
    /// A change of a room.
    Room {
        /// The room.
        room: String,
        /// The change.
        news: RoomNews,
    },
    /// An event for the application.
    Event(Event),
    /// The agent has stopped, and emits no further outputs. All paths and pending connect requests
    /// are cancelled.
    Ended(Ended),
}

/// The reason why an agent has stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ended {
    /// [`Input::Leave`] is done.
    Left,
    /// The server has rejected the node, and retrying would not help.
    Rejected(Refusal),
    /// No server has admitted the node within [`BackoffConfig::give_up_after`].
    NoServer,
}
