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

/// Stands for the address of a server whose name only a proxy can resolve: the dummy address of RFC 7600.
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
