//! The inputs that the driver passes to the agent.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use meetpoint_proto::meet::IntroducerMessage;
use meetpoint_proto::wire::{MemberReport, Offer, Pass, ServerMessage};
use meetpoint_proto::{ClusterSecret, NodeId};

#[cfg(doc)]
use super::Output;
use super::{LeaseWish, Power, ServerRank, Socket, StreamId};
use crate::data_channel::{DataChannelEvent, DataChannelId};

/// An input to [`Agent::handle`](crate::Agent::handle).
#[derive(Debug)]
pub enum Input<'a> {
    /// The machine's addresses, and the main socket's port for each address family. Send this at
    /// startup and whenever they change.
    Interfaces {
        /// All addresses, including loopback. Only some are advertised, so list those first that
        /// other machines are most likely to reach.
        list: Vec<Interface>,
        /// The main socket's IPv4 port, if it has one.
        port_v4: Option<u16>,
        /// The main socket's IPv6 port, if it has one.
        port_v6: Option<u16>,
    },
    /// The addresses that the router has mapped to the main socket after [`Output::MapPort`]. The
    /// list is empty if there is no mapping.
    Mapped {
        /// Public addresses.
        addrs: Vec<SocketAddr>,
    },
    /// The result of [`Output::TraceRoute`].
    Route {
        /// The number from [`Output::TraceRoute`].
        number: u32,
        /// The address that responded to a time to live of 1, 2 and so on: a router, or finally the
        /// server itself. `None` means that there was no response.
        hops: Vec<Option<IpAddr>>,
    },
    /// The source address or the router on the route to the server has changed. If the interfaces
    /// have changed too, send [`Input::Interfaces`] first.
    Rerouted {
        /// The address from which the machine would now send to the server, or `None` if there is
        /// no route.
        source: Option<IpAddr>,
    },
    /// The wall clock has jumped relative to the monotonic clock, because it was set or the machine
    /// has slept. The agent requests the server's time, and checks the connection and all paths.
    ClockSet,
    /// The control connection requested by [`Output::OpenControl`] is open.
    ControlOpened {
        /// This node's end: the source address it uses towards the server.
        local: SocketAddr,
        /// The server's end. Its IP address is [`UNKNOWN_SERVER_IP`] if only a proxy knows it.
        remote: SocketAddr,
    },
    /// The control connection has closed or failed to open. Do not send this for a connection that
    /// [`Output::OpenControl`] has replaced or [`Output::CloseControl`] has closed.
    ControlClosed,
    /// The control connection did not open, because something else responded in place of the
    /// server, such as a captive portal.
    ControlIntercepted,
    /// The control connection did not open, because the server is overloaded.
    ControlShed,
    /// A server of the cluster has been discovered, or its rank has changed. A node that has not
    /// joined tries a new server immediately.
    Server {
        /// The server's number. A new server gets the next number, or that of a withdrawn server.
        server: usize,
        /// The server's priority and weight, or `None` if it was withdrawn and should no longer be
        /// used.
        rank: Option<ServerRank>,
    },
    /// The result of [`Output::TryServer`].
    ServerTried {
        /// The server's number.
        server: usize,
        /// The result.
        trial: Trial,
    },
    /// A message of the server.
    ControlMessage(ServerMessage),
    /// A datagram has arrived that looks like STUN ([`meetpoint_proto::stun::is_stun`]), or a
    /// relay's ChannelData that contains one. ChannelData includes its header.
    Datagram {
        /// The socket that it arrived on.
        socket: Socket,
        /// The sender's address.
        source: SocketAddr,
        /// The datagram's content.
        payload: &'a [u8],
    },
    /// The stream requested by [`Output::OpenStream`] has opened, failed to open or closed.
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
    /// The result of [`Output::OpenProbe`].
    ProbeOpened {
        /// The socket's local port, or `None` if it could not be opened.
        port: Option<u16>,
    },
    /// The first `count` of the sockets requested by [`Output::OpenSockets`] are open.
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
    /// Data other than QUIC's keepalives is flowing to or from this peer, so its path is checked
    /// more often for a few seconds. Repeat this input while the data flows.
    Busy {
        /// The peer.
        peer: NodeId,
    },
    /// QUIC packets are arriving from this peer. Repeat this input every two seconds while they do.
    Heard {
        /// The peer.
        peer: NodeId,
    },
    /// Data is being sent to this peer, and its responses are overdue.
    Unheard {
        /// The peer.
        peer: NodeId,
    },
    /// Data has stopped flowing to and from this peer, which may be a sign of a broken path.
    Paused {
        /// The peer.
        peer: NodeId,
    },
    /// Full-size packets are being sent to this peer, so the agent tests whether the path can carry
    /// them.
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
    /// Data to this peer is being lost. The agent switches to another path if the current one is at
    /// fault.
    DataLost {
        /// The peer.
        peer: NodeId,
        /// The extent of the loss.
        loss: DataLoss,
    },
    /// These addresses of the next [`Input::Interfaces`] belong to tunnels, such as a VPN's.
    Tunnels(Vec<IpAddr>),
    /// The last connection to this peer has closed. The agent releases its path, and confirms this
    /// with [`Output::Path`].
    Release {
        /// The peer.
        peer: NodeId,
    },
    /// The connection requested by [`Output::OpenIntroducer`] has opened, failed to open or closed.
    Introducer {
        /// The introducer.
        peer: NodeId,
        /// Whether it is open.
        open: bool,
    },
    /// A message has arrived from a peer that may introduce this node.
    FromIntroducer {
        /// The peer.
        peer: NodeId,
        /// The message.
        message: IntroducerMessage,
    },
    /// The cluster secrets for future joins, newest first. The current session is not affected.
    Secrets(Vec<ClusterSecret>),
    /// Forget the node's cluster, which is gone, and accept the next one of the same name. Has no
    /// effect while the node is connected to a server.
    ForgetCluster,
    /// The application is waiting for the server. If the server is silent, the node switches to
    /// another one before the idle timeout.
    ProbeServer,
    /// This node's report on the members of the application's cluster layer. It is sent to the
    /// server now and after each join.
    Members(MemberReport),
    /// The application's offers to other nodes. They are sent to the server after each join, and at
    /// most once a second when they change.
    Offers(Vec<Offer>),
    /// A request of the application about a lease.
    Lease {
        /// The application's number for the lease, never used twice.
        lease: u32,
        /// The request.
        wish: LeaseWish,
    },
    /// Allows detours through other peers, once a detour has been faster for this long. `None`, the
    /// default, disables them.
    Detours(Option<Duration>),
    /// The first pass (JWT), before the control connection opens, or the result of
    /// [`Output::FetchPass`]. `None` means that the backend has failed.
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

/// The placeholder for the address of a server whose name only a proxy can resolve. This is the
/// dummy address of RFC 7600.
pub const UNKNOWN_SERVER_IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 0, 8));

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
