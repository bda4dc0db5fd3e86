//! The agent's configuration, inputs, outputs and events.

mod lease;
mod limit;
mod power;
mod room;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ed25519_dalek::SigningKey;
use meetpoint_proto::access::Permit;
use meetpoint_proto::explain::RelayLimit;
use meetpoint_proto::meet::{GuestMessage, IntroducerMessage};
pub use meetpoint_proto::srv::Rank as ServerRank;
use meetpoint_proto::wire::{
    ClientMessage, MemberReport, Offer, Pass, PeerInfo, Profile, Refusal, ServerMessage,
};
use meetpoint_proto::{
    ClusterName, ClusterNetwork, ClusterSecret, EffectiveNetwork, Evidence, JoinToken, MembershipCertificate,
    NatBehavior, NetworkClass, NetworkType, NodeId, NodeName,
};

use crate::data_channel::{DataChannelCommand, DataChannelEvent, DataChannelId};
pub use lease::{LeaseNews, LeaseWish};
pub use limit::{DEFAULT_MAX_PEERS, Limit};
pub use power::Power;
pub use room::RoomNews;

/// Stands for the address of a server whose name only a proxy can resolve: the dummy address of RFC 7600.
pub const UNKNOWN_SERVER_IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 0, 8));

/// A socket of the node, or another transport for its datagrams.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Socket {
    /// The socket that carries punch checks and QUIC. It never sends to the server's alternate address, so that a dial-back from
    /// there proves reachability.
    Main,
    /// A short-lived socket on a fresh port, for RFC 5780's filtering and mapping tests.
    Probe,
    /// A second such socket, which measures the round trips to the relays and sends dial-backs.
    /// The probe socket has to be silent for minutes.
    Survey,
    /// One of many sockets that are open while a symmetric NAT's ports are guessed. The one that reaches the peer stays.
    Extra(u16),
    /// A connection to the server's relay, where UDP does not reach it. Each frame on it (RFC 8489, section 6.2.2)
    /// is given and taken like a datagram.
    Stream(StreamId),
    /// Another peer, which carries datagrams between this node and a third one. The far end is then the
    /// [`SyntheticAddr`](crate::SyntheticAddr) of the third one.
    Carrier(NodeId),
    /// A WebRTC data channel. The far end is the peer's [`SyntheticAddr`](crate::SyntheticAddr).
    DataChannel(DataChannelId),
}

/// Names a connection to the relay; never used twice.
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

/// A TURN channel: the shell sends data through an allocation behind a ChannelData header (RFC 8656, section 12.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Channel {
    /// The transport to the server: the main socket or a stream.
    pub socket: Socket,
    /// The server's address. ChannelData is sent there, and accepted only from there.
    pub server: SocketAddr,
    /// The channel's number.
    pub number: u16,
}

/// Names one allocation that the node has had on a relay; never used twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AllocationId(pub u32);

/// The base of a candidate (RFC 8445, section 4): the local end at which datagrams leave and arrive.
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

/// A path to a peer (RFC 8445, section 4). One peer may be reached at one address from several bases, and from one base at
/// several addresses; each pair is checked, kept and given up for itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CandidatePair {
    /// This node's end.
    pub base: Base,
    /// The far end, as this base sees it: the peer, its NAT, its allocation on a relay, or for a carrier its
    /// [`SyntheticAddr`](crate::SyntheticAddr).
    pub remote: SocketAddr,
}

impl CandidatePair {
    /// The pair from the main socket.
    #[must_use]
    pub const fn main(remote: SocketAddr) -> Self {
        Self { base: Base::Main, remote }
    }
}

/// The node's configuration. Only the secrets change during its life.
#[derive(Clone)]
pub struct Config {
    /// The node's key.
    pub key: SigningKey,
    /// Cluster to join.
    pub cluster: ClusterName,
    /// Name to join under.
    pub name: NodeName,
    /// The join token, if the node joins with one.
    pub token: Option<JoinToken>,
    /// The cluster secrets to join with, the newest first; at most [`meetpoint_proto::wire::MAX_SECRETS`] are used.
    pub secrets: Vec<ClusterSecret>,
    /// The certificate that admits the node at servers that are not the cluster's home.
    pub membership: Option<MembershipCertificate>,
    /// The node's description of itself; refused by the server if it is not within its bounds.
    pub profile: Profile,
    /// The network type that the user declares.
    pub declared: Option<NetworkType>,
    /// The node's address, if the user gave it.
    pub node_addr: Option<SocketAddr>,
    /// The cluster type that the user insists on. With `Private` nothing leaves the private network.
    pub expect: Option<ClusterNetwork>,
    /// The key lives only as long as the process.
    pub ephemeral: bool,
    /// The node takes another name if the operator has given it one.
    pub renamable: bool,
    /// Software version, for the registry.
    pub version: String,
    /// The backoff for reconnecting.
    pub backoff: BackoffConfig,
}

/// Exponential backoff with jitter: each delay is between a quarter of its ceiling and all of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackoffConfig {
    /// First delay.
    pub base: Duration,
    /// Longest delay.
    pub max: Duration,
    /// How long the node tries to reach a server before it ends. `None`: for ever.
    pub give_up_after: Option<Duration>,
}

impl Default for BackoffConfig {
    fn default() -> Self {
        Self { base: Duration::from_secs(1), max: Duration::from_secs(30), give_up_after: None }
    }
}

/// One address of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interface {
    /// The address.
    pub ip: IpAddr,
    /// The on-link prefix length, in bits.
    pub prefix_len: u8,
}

/// The result of a trial connection to a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trial {
    /// The connection did not open.
    Failed,
    /// The connection opened, at a server that serves alone because it reaches no leader.
    Leaderless,
    /// The connection opened.
    Opened,
}

/// How much of the data to a peer is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataLoss {
    /// More data was sent after [`Input::Unheard`], and still nothing has come back.
    Silence,
    /// A large share has been lost for seconds.
    Heavy,
}

/// An input to [`Agent::handle`](crate::Agent::handle).
#[derive(Debug)]
pub enum Input<'a> {
    /// The machine's addresses, and the ports of the main socket by family. At start and whenever they change.
    Interfaces {
        /// All addresses, loopback included. The ones that other machines can most likely reach come first, because not all are
        /// offered.
        list: Vec<Interface>,
        /// The main socket's IPv4 port, if it has one.
        port_v4: Option<u16>,
        /// The main socket's IPv6 port, if it has one.
        port_v6: Option<u16>,
    },
    /// The addresses that the router has mapped to the main socket, as [`Output::MapPort`] asked; empty if it has
    /// mapped nothing, or no longer does.
    Mapped {
        /// Public addresses.
        addrs: Vec<SocketAddr>,
    },
    /// The result of [`Output::TraceRoute`].
    Route {
        /// The number from [`Output::TraceRoute`].
        number: u32,
        /// The address that answered to a time to live of 1, 2 and so on: a router, or at last the server itself. `None`: no
        /// answer.
        hops: Vec<Option<IpAddr>>,
    },
    /// The machine's route to the server has changed: its source address, or the router on it. Told
    /// after [`Input::Interfaces`], if they have changed too.
    Rerouted {
        /// The address from which the machine would send to the server now; `None` if it can't.
        source: Option<IpAddr>,
    },
    /// This machine's wall clock has jumped against its monotonic clock: it was set, or the machine has slept. The server's time is
    /// asked for, and connection and paths are checked.
    ClockSet,
    /// The control connection that [`Output::OpenControl`] asked for is open.
    ControlOpened {
        /// This node's end: the source address it uses towards the server.
        local: SocketAddr,
        /// The server's end; at [`UNKNOWN_SERVER_IP`] if only a proxy knows it.
        remote: SocketAddr,
    },
    /// The control connection could not be opened, or it ended. Never for a connection that [`Output::OpenControl`] or
    /// [`Output::CloseControl`] has replaced or closed since.
    ControlClosed,
    /// The control connection did not open: something else has answered in the server's place, as a captive portal does.
    ControlIntercepted,
    /// The control connection did not open, because the server is overloaded.
    ControlShed,
    /// There is one more server of the cluster, or the rank of one has changed. While the node is no member it tries a new one at
    /// once.
    Server {
        /// The server's number. A new server gets the next number, or that of a withdrawn server.
        server: usize,
        /// The server's priority and weight. `None`: it was withdrawn, and the node does not go there any more.
        rank: Option<ServerRank>,
    },
    /// Whether a server would take a control connection, as [`Output::TryServer`] asked.
    ServerTried {
        /// The server's number.
        server: usize,
        /// The result.
        trial: Trial,
    },
    /// A message of the server.
    ControlMessage(ServerMessage),
    /// A STUN-shaped datagram arrived ([`meetpoint_proto::stun::is_stun`]), or ChannelData of a relay that carries
    /// one, header and all.
    Datagram {
        /// The socket that it arrived on.
        socket: Socket,
        /// The sender's address.
        source: SocketAddr,
        /// The datagram's content.
        payload: &'a [u8],
    },
    /// The stream that [`Output::OpenStream`] asked for is open; or it could not be opened, or has ended.
    Stream {
        /// The stream.
        stream: StreamId,
        /// Whether it is open.
        open: bool,
    },
    /// A channel that [`Output::DataChannel`] has opened has changed.
    DataChannel {
        /// The peer.
        peer: NodeId,
        /// The channel.
        id: DataChannelId,
        /// The change.
        event: DataChannelEvent,
    },
    /// The probe socket that [`Output::OpenProbe`] asked for is there, or could not be made.
    ProbeOpened {
        /// The port it has on this machine, if it is there.
        port: Option<u16>,
    },
    /// The first `count` of the sockets that [`Output::OpenSockets`] asked for are open.
    SocketsOpened {
        /// The number of the first socket.
        first: u16,
        /// The number of open sockets.
        count: u16,
    },
    /// The application wants a path to a peer, and holds it until [`Input::Release`]. A number that
    /// is in use is replaced.
    Connect {
        /// The request's number, returned in [`Output::ConnectEnded`].
        request: u32,
        /// Name or id.
        peer: String,
        /// Wait until the peer joins.
        wait: bool,
    },
    /// The application no longer wants the path.
    CancelConnect {
        /// The number from [`Input::Connect`].
        request: u32,
    },
    /// Data goes to this peer or comes from it, and not just QUIC's own keepalives: its path is checked more often
    /// for some seconds. Told again while it lasts.
    Busy {
        /// The peer.
        peer: NodeId,
    },
    /// Data goes to this peer, and for longer than its answers take nothing has come back.
    Unheard {
        /// The peer.
        peer: NodeId,
    },
    /// Data has stopped flowing to and from this peer, which may be a sign of a broken path.
    Paused {
        /// The peer.
        peer: NodeId,
    },
    /// Packets of full size go to this peer: the agent finds out whether the path passes them.
    ProbeSize {
        /// The peer.
        peer: NodeId,
        /// The packets seem to be lost, so an earlier result no longer counts.
        is_doubted: bool,
    },
    /// The application's connections to a peer have begun or stopped waiting for a path.
    Stranded {
        /// The peer.
        peer: NodeId,
        /// Whether a connection is waiting.
        is_stranded: bool,
    },
    /// Data to this peer is lost: the agent takes another path, if this one is at fault.
    DataLost {
        /// The peer.
        peer: NodeId,
        /// The extent of the loss.
        loss: DataLoss,
    },
    /// These addresses of the next [`Input::Interfaces`] belong to tunnels, such as a VPN's.
    Tunnels(Vec<IpAddr>),
    /// The last connection to this peer is closed: its path is given up (and [`Output::Path`] says so).
    Release {
        /// The peer.
        peer: NodeId,
    },
    /// The connection that [`Output::OpenIntroducer`] asked for is open; or it could not be opened, or has ended.
    Introducer {
        /// The introducer.
        peer: NodeId,
        /// Whether it is open.
        open: bool,
    },
    /// A peer that may introduce this node said something.
    FromIntroducer {
        /// The peer.
        peer: NodeId,
        /// The message.
        message: IntroducerMessage,
    },
    /// The cluster secrets to join by from now on, the newest first. The present session stays.
    Secrets(Vec<ClusterSecret>),
    /// Forget the node's cluster, which is gone, and accept the next one of the same name. Has no effect while the node is
    /// connected to a server.
    ForgetCluster,
    /// Work waits for the server. If the server is silent, the node goes to another one before the idle timeout.
    ProbeServer,
    /// This node's report on the members of the application's cluster layer. It is sent to the server now and after each join.
    Members(MemberReport),
    /// The application's offers to other nodes. The server is told of changes, once a second at most, and after each join.
    Offers(Vec<Offer>),
    /// A request of the application about a lease.
    Lease {
        /// The application's number for the lease, never used twice.
        lease: u32,
        /// The request.
        wish: LeaseWish,
    },
    /// Paths may lead through other peers, once such a detour has been quicker for so long; `None`, as at the start: they may
    /// not.
    Detours(Option<Duration>),
    /// The first pass, before the control connection opens, or the answer to [`Output::FetchPass`]. `None`: the backend has failed.
    Pass(Option<Pass>),
    /// Enter a room, now and after each join.
    EnterRoom {
        /// A room that the node is not in.
        room: String,
        /// The node's description for the other members.
        metadata: BTreeMap<String, String>,
    },
    /// Leave this room.
    LeaveRoom(String),
    /// A change of the device's network or power state.
    Power(Power),
    /// Leave the cluster.
    Leave,
}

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

/// The selected pair: a check of this node was answered on it.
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
    /// From the connect call to the first verified packet; if the call had to wait for the peer to join,
    /// from the peer's arrival, and on the side that did not call from the introduction. Counted anew, from the
    /// same moment, for the first direct packet after a relayed path.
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

/// An event for the application.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The node is a member and present. Its view of the peers starts anew: the present peers follow as [`Event::Peer`].
    Joined {
        /// The cluster's effective network.
        effective: EffectiveNetwork,
        /// The cluster's type.
        kind: ClusterNetwork,
        /// Whether this process has joined before.
        again: bool,
    },
    /// The server has classified the node.
    Classified {
        /// The node's class.
        class: NetworkClass,
        /// The evidence for the class.
        evidence: Evidence,
        /// The mapping that the server observed.
        observed: Option<SocketAddr>,
        /// Whether the node can be reached only through a relay.
        relayed: bool,
    },
    /// The cluster's effective network type has changed. The server checks the node again; a node that breaks the rules has one
    /// minute to meet them.
    ClusterChanged {
        /// The new effective network.
        effective: EffectiveNetwork,
    },
    /// The node found out what NAT it sits behind.
    Behavior(NatBehavior),
    /// A peer came or changed.
    Peer(PeerInfo),
    /// A peer went away.
    PeerLeft {
        /// The peer.
        id: NodeId,
        /// The peer has only fallen silent: it may be asleep, or without a network.
        silent: bool,
    },
    /// An operator has removed a peer from the cluster.
    PeerRemoved(NodeId),
    /// A peer to which there may be a path was introduced again, under another name.
    PeerRenamed(NodeId),
    /// An introduced peer or a member of a room could not be verified.
    PeerRejected {
        /// The peer.
        id: NodeId,
        /// Why it is not trusted.
        reason: String,
    },
    /// The pass of a verified peer has expired. Its path is closed next.
    PeerExpired(NodeId),
    /// The control connection is lost, or there was none; the agent tries again by itself, maybe elsewhere.
    Disconnected {
        /// The server's refusal, if it sent one.
        refusal: Option<Refusal>,
        /// When the next attempt starts.
        retry_in: Duration,
    },
}
