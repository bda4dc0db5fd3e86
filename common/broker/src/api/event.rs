//! Events that the broker emits for the log, the registry and the event stream.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::wire::TicketOutcome;
use meetpoint_proto::{
    ClusterName, Code, Evidence, NatBehavior, NetworkClass, NodeId, NodeName, PresenceId, TicketId,
};

use super::{Limit, PathView, RoomChange};

/// An event of the broker.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// A node has joined.
    Joined {
        /// The node's presence.
        presence: PresenceId,
        /// The node's cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// The node's name.
        name: NodeName,
    },
    /// A node entered or left a room.
    Room {
        /// The room's cluster.
        cluster: ClusterName,
        /// The change.
        change: RoomChange,
    },
    /// The wall clock was set, or the machine has slept. All members get new certificates, some by joining anew.
    ClockSet {
        /// The time that the clock would have shown, in milliseconds since 1970.
        from_ms: u64,
        /// The time that the clock shows.
        to_ms: u64,
    },
    /// A node's presence has ended.
    Left {
        /// The presence.
        presence: PresenceId,
        /// The node's cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// The node's owner.
        owner: Option<String>,
        /// Whether the node sent `leave`.
        graceful: bool,
    },
    /// A join was refused, or a member was rejected.
    Rejected {
        /// The source address of the connection.
        source: SocketAddr,
        /// The reason.
        code: Code,
        /// The cluster and the node, if it was a member.
        member: Option<(ClusterName, NodeId)>,
        /// The member's owner.
        owner: Option<String>,
    },
    /// A member no longer passes the rules, and has [`meetpoint_proto::rules::PROBATION_MS`] to pass them again.
    OnProbation {
        /// The node's cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// The code with which the member will be rejected.
        code: Code,
        /// The row of the rules that decides.
        row: &'static str,
    },
    /// A node's class was determined.
    Classified {
        /// The node's cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// The class.
        class: NetworkClass,
        /// The evidence for the class.
        evidence: Evidence,
        /// The observed address.
        observed: Option<SocketAddr>,
        /// Whether the node can only be relayed.
        relayed: bool,
        /// The row of the rules that decided.
        row: &'static str,
    },
    /// Two nodes were introduced.
    Introduced {
        /// The nodes' cluster.
        cluster: ClusterName,
        /// The ticket.
        ticket: TicketId,
        /// The node that asked.
        from: NodeId,
        /// The node that was asked for.
        to: NodeId,
        /// The presences of `from` and `to`.
        presences: [PresenceId; 2],
    },
    /// A member has reported a change of its path to another member.
    Path {
        /// The members' cluster.
        cluster: ClusterName,
        /// The path as it is known now.
        path: PathView,
    },
    /// Two members have given up their path.
    PathEnded {
        /// The members' cluster.
        cluster: ClusterName,
        /// Both members, the lower id first.
        nodes: [NodeId; 2],
    },
    /// A member has reached a limit.
    LimitReached {
        /// The member.
        node: NodeId,
        /// The limit.
        limit: Limit,
    },
    /// A ticket has ended.
    TicketEnded {
        /// The cluster.
        cluster: ClusterName,
        /// The ticket.
        ticket: TicketId,
        /// If there is a direct path: the time from the introduction to the first verified packet.
        direct_after: Option<Duration>,
        /// Both sides; the one that asked comes first.
        sides: [TicketSide; 2],
    },
}

/// The state of one side of a ticket that has ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TicketSide {
    /// The node's class when it was introduced.
    pub class: Option<NetworkClass>,
    /// The behavior of the node's NAT, as it reported it then.
    pub behavior: Option<NatBehavior>,
    /// How the ticket ended, as the node says.
    pub said: Option<TicketOutcome>,
}
