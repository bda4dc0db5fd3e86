//! The inputs and outputs of the server's state machine.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::PresenceId;
use meetpoint_stun::Payload;

use crate::config::ListenerId;
use crate::credentials::Secrets;
use crate::relay::{
    Addresses, AllocationId, Offload, OffloadId, OffloadTraffic, RelayId, RelayPolicy, ShardMessage,
};
use crate::restrictions::Restrictions;
use crate::shared::ShardId;
use crate::users::Users;

#[cfg(doc)]
use crate::{Relay, StunServer};

/// An event that the shell reports to the server.
#[derive(Debug)]
pub enum Input<'a> {
    /// A datagram arrived, or a frame of a stream ([`crate::frame`]). [`StunServer::datagram`] takes the same without
    /// copying what is relayed.
    Datagram {
        /// The listener that received it.
        listener: ListenerId,
        /// The local address that it was sent to, if the listener is bound to all addresses of the machine.
        local: Option<IpAddr>,
        /// The source, as the socket reports it; for a stream its remote address.
        source: SocketAddr,
        /// The whole datagram.
        payload: &'a [u8],
    },
    /// The wall time, at the start and about every second. Nonces and credentials need it; until it is known only
    /// anonymous requests get a response.
    Wall {
        /// Milliseconds since 1970.
        unix_ms: u64,
    },
    /// Send a reachability probe from the alternate address, if there is one. The caller has observed `to`.
    DialBack {
        /// The target.
        to: SocketAddr,
        /// The nonce that the probe carries.
        nonce: [u8; 16],
    },
    /// These secrets are accepted from now on. Allocations that were made with a secret that is gone are not refreshed
    /// any more; all others go on.
    Secrets(Secrets),
    /// These are the static users from now on. The allocations of a removed user are not refreshed any more.
    Users(Users),
    /// These restrictions apply from now on. The allocations that they forbid end.
    Restrictions(Arc<Restrictions>),
    /// A datagram arrived at a relay socket. [`StunServer::relayed`] takes the same without copying.
    Relayed {
        /// The relay socket.
        at: RelayId,
        /// The source, as the socket reports it.
        peer: SocketAddr,
        /// The whole datagram.
        payload: &'a [u8],
    },
    /// A socket of [`Output::OpenRelay`] is open.
    RelayOpened {
        /// The relay socket.
        id: RelayId,
    },
    /// A socket of [`Output::OpenRelay`] could not be opened.
    RelayFailed {
        /// The relay socket.
        id: RelayId,
        /// Another program has the port, so that another port is worth trying.
        is_port_taken: bool,
    },
    /// Like [`Input::RelayFailed`], but closing another socket would help.
    OutOfDescriptors {
        /// The socket.
        id: RelayId,
    },
    /// The offload of an [`Output::StopOffload`] relays nothing any more.
    OffloadStopped {
        /// The offload.
        id: OffloadId,
        /// All that it has relayed.
        traffic: OffloadTraffic,
    },
    /// An operator ends this allocation.
    EndAllocation(AllocationId),
    /// An ICMP message says that a datagram sent from a relay socket did not arrive (RFC 8656, section 11.5).
    Icmp {
        /// The relay socket.
        at: RelayId,
        /// Where the datagram went, with port 0 if the shell does not know it.
        peer: SocketAddr,
        /// ICMP's type, of the version of IP that `peer` has.
        kind: u8,
        /// ICMP's code.
        code: u8,
        /// The next hop's MTU in network order, if the message has it.
        data: [u8; 4],
    },
    /// The broker introduced two nodes: they may exchange packets between their relayed addresses. The last introduction
    /// of two nodes replaces earlier ones.
    Introduced {
        /// The presence of one node.
        a: PresenceId,
        /// The presence of the other.
        b: PresenceId,
        /// When the introduction expires. It ends earlier if either presence ends.
        until: Instant,
    },
    /// A node's presence has ended, and with it all its introductions.
    Parted {
        /// The presence.
        node: PresenceId,
    },
    /// The node of a presence was removed from its cluster. Its allocations end, and it gets no new ones.
    Removed {
        /// The presence.
        node: PresenceId,
    },
    /// A connection of a stream listener has ended. Its allocation ends too, since nobody else can have its 5-tuple
    /// (RFC 8656, section 6).
    Disconnected {
        /// The listener that accepted the connection.
        listener: ListenerId,
        /// The connection's remote address.
        source: SocketAddr,
    },
    /// Relay by this policy from now on. Each shard has to be told.
    Policy(Box<RelayPolicy>),
    /// The server's addresses have changed. Existing allocations keep their relayed addresses.
    Addresses(Box<Addresses>),
    /// A message that another shard sent by [`Output::ToShard`].
    FromShard(ShardMessage),
}

/// An effect for the shell to carry out. The shell must finish it before it polls for the next output.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a datagram, or write to the stream that `to` has with this listener.
    Transmit {
        /// The listener to send from.
        listener: ListenerId,
        /// The local address to send from, if the listener is bound to all addresses of the machine.
        local: Option<IpAddr>,
        /// The destination.
        to: SocketAddr,
        /// The whole datagram.
        payload: Payload,
    },
    /// Send a dial-back from the address of this listener, and from a port that has not sent anything before: a NAT may remember
    /// that its node has spoken with the listener's own port, even from before a restart of the node.
    Probe {
        /// The listener whose IP address to send from.
        from: ListenerId,
        /// The destination.
        to: SocketAddr,
        /// The whole datagram.
        payload: Payload,
    },
    /// An authenticated Binding request came from this source, with a nonce that was sent there: its sender receives at
    /// that address. Never reported for a stream, since nobody else can use the mapping of a connection.
    Observed {
        /// The username of the request: `<expiry>:<user>`, or the name of a static user.
        username: String,
        /// The source. An IPv4-mapped address is given as IPv4.
        source: SocketAddr,
        /// The listener that received it.
        listener: ListenerId,
    },
    /// A node has sent an authenticated Binding request over UDP with its pre-issued nonce. Unlike
    /// [`Output::Observed`], this does not prove that the node can receive at `source`.
    Claimed {
        /// The node's presence.
        presence: PresenceId,
        /// The source. An IPv4-mapped address is given as IPv4.
        source: SocketAddr,
    },
    /// Close the connection of a client whose right to its allocation was revoked.
    CloseStream {
        /// The stream listener.
        listener: ListenerId,
        /// The client's address.
        client: SocketAddr,
    },
    /// A node was granted an allocation.
    Allocated {
        /// The node's presence.
        presence: PresenceId,
        /// The allocation's relayed addresses, IPv4 first.
        relayed: [Option<SocketAddr>; 2],
    },
    /// There is no address of the target's family to probe it from.
    DialBackImpossible {
        /// The target.
        to: SocketAddr,
        /// The nonce that was to be sent.
        nonce: [u8; 16],
    },
    /// Send a datagram from a relay socket. A shell that calls [`StunServer::datagram`] gets [`Relay::ToPeer`] instead,
    /// which is not copied.
    TransmitRelayed {
        /// The relay socket to send from.
        from: RelayId,
        /// The destination.
        to: SocketAddr,
        /// The whole datagram.
        payload: Payload,
        /// The datagram must not be fragmented.
        dont_fragment: bool,
    },
    /// Open a UDP socket on exactly this address, and report [`Input::RelayOpened`] or [`Input::RelayFailed`].
    OpenRelay {
        /// The socket's id from now on.
        id: RelayId,
        /// The address to bind.
        bind: SocketAddr,
    },
    /// Close a relay socket, or do not open it any more.
    CloseRelay {
        /// The relay socket.
        id: RelayId,
    },
    /// Relay this channel without the server, within the allowances of [`StunServer::renew_offload`].
    StartOffload {
        /// The offload's id from now on.
        id: OffloadId,
        /// The channel.
        offload: Box<Offload>,
    },
    /// Stop an offload at once, whatever its allowance says, and report [`Input::OffloadStopped`].
    StopOffload {
        /// The offload.
        id: OffloadId,
    },
    /// Give this message to another shard as [`Input::FromShard`]. It may be lost.
    ToShard {
        /// The receiving shard.
        shard: ShardId,
        /// The message.
        message: ShardMessage,
    },
    /// Give a relay socket to another shard, with this message for its [`StunServer::adopt`]. The id is free again. If
    /// the other shard cannot take it, close the socket and drop the message.
    HandOver {
        /// The relay socket.
        id: RelayId,
        /// The receiving shard.
        shard: ShardId,
        /// The message.
        message: ShardMessage,
    },
}
