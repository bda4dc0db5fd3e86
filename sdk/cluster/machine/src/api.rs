//! Inputs and outputs of a member.

use std::collections::BTreeSet;
use std::time::Duration;

use meetpoint_proto::NodeId;

use crate::quorum::{Quorum, QuorumRecord};

/// An input to a [`Membership`](crate::Membership).
#[derive(Debug)]
pub enum Input<'a> {
    /// A frame from another node of the cluster, whose identity the connection has proven.
    Frame {
        /// The sender.
        from: NodeId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// The server or the user names a node that may be a member. This member asks it for its view.
    Contact(NodeId),
    /// A contact turned out to be a node without a member.
    NoMember(NodeId),
    /// The server has seen this node's control connection close. Its neighbours probe it at once; this is evidence, not a verdict.
    Disconnected(NodeId),
    /// An operator has removed this node from the cluster.
    Removed(NodeId),
    /// This member founded the cluster before its restart, and the others may come back within this time. Until one does, it does
    /// not consider itself the whole cluster.
    Return(Duration),
    /// An operator says that this dead member will not be back. From now on it does not count for the majority.
    Gone(NodeId),
    /// The program changes this member's details; at most [`MAX_DETAILS`](crate::MAX_DETAILS) bytes. The others learn of a change
    /// at most once a period.
    Details(Vec<u8>),
    /// The cluster may have agreed on a quorum rule. This member has no quorum until another member or [`Input::QuorumRecord`] tells it
    /// the record. Only for a member that has just started.
    AwaitQuorumRecord,
    /// A record from the registry. It counts if it is later than this member's.
    QuorumRecord(QuorumRecord),
    /// Leave the cluster gracefully.
    Leave,
}

/// An effect for the shell to carry out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a frame as a datagram, over a path that is opened if there is none. It may get lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The bytes: at most [`MAX_FRAME`](crate::MAX_FRAME) bytes.
        frame: Vec<u8>,
    },
    /// Keep paths to these members open; others may be closed when nothing else uses them.
    Neighbours(BTreeSet<NodeId>),
    /// An event for the program.
    Event(Event),
}

/// A change of the membership that the program may want to know of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A member has joined or returned. Of two members with the same name only one is reported at a time.
    Up {
        /// The member.
        node: NodeId,
        /// The member was known before, by its key or its name, and dead or gone.
        returned: bool,
    },
    /// A member does not answer. [`Event::Trusted`] or [`Event::Down`] follows.
    Suspected(NodeId),
    /// A suspected member has answered after all.
    Trusted(NodeId),
    /// A member no longer takes part.
    Down {
        /// The member.
        node: NodeId,
        /// The reason.
        reason: Reason,
    },
    /// A member has changed its details.
    Updated(NodeId),
    /// Many members went silent together, which points to a network failure. No [`Event::Down`] follows for them. The event is
    /// repeated if more such members are found.
    Partition {
        /// Members on this side.
        here: usize,
        /// Members on the other side.
        there: usize,
    },
    /// Most members of the other side are back.
    Healed,
    /// This side of the cluster has the quorum, or has it no longer.
    Quorum(bool),
    /// The cluster has another quorum rule.
    QuorumRule {
        /// The rule.
        rule: Quorum,
        /// The previous rule, as long as a side needs that too. Another event follows when all members have confirmed the change.
        previous: Option<Quorum>,
    },
    /// Another living member had this member's name before: this one has left again.
    NameTaken {
        /// The member that has the name.
        by: NodeId,
        /// When that member's process started.
        started_unix_ms: u64,
    },
}

impl Event {
    /// The member that the event is about.
    pub(crate) const fn member(&self) -> Option<NodeId> {
        match self {
            Self::Up { node, .. }
            | Self::Suspected(node)
            | Self::Trusted(node)
            | Self::Down { node, .. }
            | Self::Updated(node) => Some(*node),
            Self::Partition { .. }
            | Self::Healed
            | Self::Quorum(_)
            | Self::QuorumRule { .. }
            | Self::NameTaken { .. } => None,
        }
    }
}

/// Why a member no longer takes part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The member gave no sign of life for too long.
    HeartbeatTimeout,
    /// The member left gracefully.
    GracefulShutdown,
    /// An operator removed the member.
    Removed,
    /// Another process has the member's name now.
    Replaced,
}

impl Reason {
    /// The reason as a word, for logs and APIs.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::HeartbeatTimeout => "heartbeat_timeout",
            Self::GracefulShutdown => "graceful_shutdown",
            Self::Removed => "removed",
            Self::Replaced => "replaced",
        }
    }
}

/// Counters of what a member has done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Pings sent.
    pub pings: u64,
    /// Acknowledgements received for pings.
    pub acks: u64,
    /// Pings of others that this member has answered.
    pub answers: u64,
    /// Probes that nothing answered.
    pub failed_probes: u64,
    /// Members that became suspect.
    pub suspicions: u64,
    /// Frames sent.
    pub frames_sent: u64,
    /// Frames received.
    pub frames_received: u64,
    /// Bytes of the frames sent.
    pub bytes_sent: u64,
    /// Frames that could not be read.
    pub malformed: u64,
    /// Members that came or went.
    pub topology_changes: u64,
    /// Partitions noticed.
    pub partitions: u64,
}
