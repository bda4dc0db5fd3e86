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

/// An action that the shell has to carry out.
#[derive(Debug)]
pub enum Output {
    /// Count and log that the node has reached a limit.
    LimitReached(Limit),
    /// Open the control connection to a rendezvous (closing any former one).
    OpenControl {
        /// The server's number, in the order of [`Agent::with_servers`](crate::Agent::with_servers) and then of [`Input::Server`].
        server: usize,
    },
    /// See whether this server would open a control connection, without keeping it; the present one stays.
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
        /// The time to live of a datagram that opens this node's NAT and must not reach the peer's. If the system can't set it for
        /// a single datagram, the datagram must not be sent.
        ttl: Option<u8>,
    },
    /// Open `count` sockets on fresh ports, numbered in a row; numbers wrap.
    OpenSockets {
        /// The number of the first socket.
        first: u16,
        /// The number of sockets.
        count: u16,
        /// IPv6, else IPv4.
        ipv6: bool,
    },
    /// Close all that [`Output::OpenSockets`] ever opened but these.
    CloseSockets {
        /// The numbers of the sockets that stay open.
        keep: Vec<u16>,
    },
    /// Start or stop asking the router for a port mapping to the main socket; on stop, release an existing one. The shell asks for
    /// none before the first such output. Sent on each change.
    MapPort {
        /// Whether a port mapping would be of use.
        wanted: bool,
    },
    /// Find the first routers on the route to the server: send this datagram from fresh sockets with a time to live of 1, 2 and so
    /// on, until [`ends_route`](crate::ends_route) is true of the address that answers (RFC 792: time exceeded), and report the
    /// hops by [`Input::Route`]. Nothing waits for the result; if the system does not tell the sender of such answers, ignore this
    /// output.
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
    /// Make the probe socket, on a fresh port of this family.
    OpenProbe {
        /// IPv6, else IPv4.
        ipv6: bool,
    },
    /// Drop the probe socket.
    CloseProbe,
    /// Make the survey socket, on a fresh port of this family. Datagrams for it follow at once.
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
    /// Open, connect or close a WebRTC data channel.
    DataChannel {
        /// The peer.
        peer: NodeId,
        /// The channel.
        id: DataChannelId,
        /// The action.
        command: DataChannelCommand,
    },
    /// Data on this pair goes in this channel from now on; `None`: the pair is gone. [`Output::Path`] and [`Output::Hear`]
    /// follow the channel that their pair needs.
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
    /// Authorise this peer's key for incoming connections and, from now on, send its data by
    /// this path; accept its data from there too. Told again when the path moves, and when its
    /// round trip has changed by more than a fifth: only another `pair` is another path.
    Path {
        /// The peer.
        peer: NodeId,
        /// The path; `None`: there is none any more, drop the authorisation too.
        path: Option<Path>,
    },
    /// Authorise this peer's key for incoming connections and accept its data on this pair
    /// too: a check under a ticket of both came from there. The two sides may select different
    /// pairs, at different moments. Nothing is sent there because of this alone; it
    /// ends with [`Output::Path`] without a path.
    Hear {
        /// The peer.
        peer: NodeId,
        /// The pair that the check came on.
        pair: CandidatePair,
    },
    /// Open a connection to a peer that may introduce this node to others, on the path that there is
    /// ([`meetpoint_proto::meet`]); answer with [`Input::Introducer`].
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
        /// The peer, now with a path; or why not.
        result: Result<NodeId, Refusal>,
    },
    /// The node's new membership certificate, which it shows to servers that are not the cluster's home.
    Membership(Box<MembershipCertificate>),
    /// A change of a lease, or the result of a request about it.
    Lease {
        /// The number from [`Input::Lease`].
        lease: u32,
        /// The change or the result.
        news: LeaseNews,
    },
    /// Ask the application's backend for a pass, and answer with [`Input::Pass`] within a limited time.
    FetchPass,
    /// Enforce this permit, also on open connections. A new path begins with [`Agent::peer_permit`](crate::Agent::peer_permit).
    Permit {
        /// The peer.
        peer: NodeId,
        /// The permit.
        permit: Box<Permit>,
    },
    /// The cluster has got access rules, or has none any more. Under rules the node forwards no datagrams for its peers.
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
    /// The agent has ended: it left, or was rejected for good. Nothing follows; connect requests
    /// that wait, and all paths, end with it.
    Ended(Ended),
}

/// How an agent ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ended {
    /// [`Input::Leave`] is done.
    Left,
    /// The server refused the node, and trying again would not help.
    Rejected(Refusal),
    /// No server has admitted the node within [`BackoffConfig::give_up_after`].
    NoServer,
}
