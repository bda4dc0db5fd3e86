//! The internal state of the broker: connections, members, clusters and tickets.

mod access;
mod allowance;
mod announced;
mod backlog;
mod class_counts;
mod cluster;
mod directory;
mod groups;
mod leases;
mod names;
mod pace;
mod paths;
mod presence;
mod refused;
mod removals;
mod reports;
mod room_returns;
mod stamps;
mod symptoms;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::join::Transcript;
use meetpoint_proto::wire::{Challenge, Hello, Refusal};
use meetpoint_proto::{Capability, ClusterName, LeaseName, NodeId, NodeName, PresenceId, TicketId};

use crate::api::{AdmissionProof, ConnId, Site};

pub(crate) use access::{
    AbsentNode, Attestation, Authorization, ClusterAccess, Denial, GRACE, PeerExpiry, RoomEntry, Watch,
};
pub(crate) use announced::{AnnouncedPresence, LatestAnnouncement};
pub(crate) use class_counts::ClassCounts;
pub(crate) use cluster::Cluster;
pub(crate) use directory::{DirectoryEntry, DirectoryVersion};
pub(crate) use leases::{Expiry, Turn};
pub(crate) use pace::PACE_SEQ;
pub(crate) use paths::PathReport;
pub(crate) use presence::{
    Claims, Classification, DialBack, Identity, Liveness, MemberCertificate, Observation, Occasion, Place,
    Presence, ProbationStart, Request, Stage, TestResult,
};
pub(crate) use reports::Report;
pub(crate) use symptoms::{Rewrite, SilentJoin};

/// A control connection.
#[derive(Debug)]
pub(crate) struct Conn {
    pub(crate) source: SocketAddr,
    /// The site of the server through which the node came. `None`: this server's own.
    pub(crate) site: Option<Arc<Site>>,
    /// The connection uses long polling.
    pub(crate) polls: bool,
    /// The `Origin` header, if a browser has opened the connection.
    pub(crate) origin: Option<Box<str>>,
    /// The challenge that was sent before `hello`, until `hello` arrives.
    pub(crate) early_challenge: Option<Box<Challenge>>,
    /// A server holds the connection beyond the end of this broker.
    pub(crate) is_resumable: bool,
    /// That server can take over the keep-alive.
    pub(crate) takes_orders: bool,
    pub(crate) attestation: Option<Box<Attestation>>,
    pub(crate) phase: Phase,
}

impl Conn {
    pub(crate) fn new(source: SocketAddr, phase: Phase) -> Self {
        Self {
            source,
            site: None,
            polls: false,
            origin: None,
            early_challenge: None,
            is_resumable: false,
            takes_orders: false,
            attestation: None,
            phase,
        }
    }
}

/// The phase of a connection.
#[derive(Debug)]
pub(crate) enum Phase {
    /// Waits for hello.
    Greeting,
    /// Waits for proof.
    Challenged(Box<Joining>),
    /// Waits for the registry.
    Admitting(Box<Joining>),
    /// Waits until it is known whether the member that has its key or its name still answers.
    Contending(Box<Contender>),
    /// Belonged to a member of an earlier broker, and waits for the registry.
    Resuming(Box<Presence>),
    /// Belongs to a member.
    Member(Box<Presence>),
}

/// A join that has not ended.
#[derive(Debug)]
pub(crate) struct Joining {
    pub(crate) hello: Hello,
    pub(crate) cluster: ClusterName,
    pub(crate) name: NodeName,
    pub(crate) capabilities: Vec<Capability>,
    pub(crate) transcript: Transcript,
    pub(crate) presence: PresenceId,
    pub(crate) rights: Rights,
    /// Whether the proof came with the request that opened the connection.
    pub(crate) is_early: bool,
}

/// The proofs of a joining node, besides that of its key.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rights {
    /// The proof that the registry has to check.
    pub(crate) admission: Option<AdmissionProof>,
    /// Until when a visitor is a member, in seconds since 1970.
    pub(crate) visitor_until_unix_s: Option<u64>,
}

/// A node whose key or name a member has.
#[derive(Debug)]
pub(crate) struct Contender {
    pub(crate) joining: Box<Joining>,
    /// The refusal for the node, if the member answers.
    pub(crate) refusal: Refusal,
}

/// A running ticket.
#[derive(Debug)]
pub(crate) struct Ticket {
    /// The number of the connect request for which the ticket was issued.
    pub(crate) request: Option<u32>,
    pub(crate) cluster: ClusterName,
    pub(crate) asker: ConnId,
    pub(crate) target: ConnId,
    /// The nodes of both sides, in this order.
    pub(crate) nodes: [NodeId; 2],
    /// The time after which a direct path was found, as the first side says that has one.
    pub(crate) direct_after: Option<Duration>,
    /// The NAT behavior of one side was not known.
    pub(crate) is_nat_unknown: bool,
    /// The node that is suspected of having a moved mapping, if this ticket is such a retry.
    pub(crate) moved: Option<NodeId>,
    /// Whether the target waits for the requester's checks.
    pub(crate) is_target_passive: bool,
    /// Whether the ticket still counts toward the pace of both nodes.
    pub(crate) is_starting: bool,
    /// When the attempt began, or `None` if it must not be retried with another strategy.
    pub(crate) retry_from: Option<Instant>,
}

/// The entries that are reevaluated after a member has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Review {
    OwnRequests,
    WaitingRequests,
    Relays,
}

/// The broker's deadlines. Large variants are boxed, because each member has several timers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    Handshake(ConnId),
    /// The oldest deferred challenges are sent.
    DeferredJoins,
    /// A challenge has been deferred for the longest time.
    Challenge(ConnId),
    Keepalive(ConnId),
    /// A member was asked for a sign of life, because another node wants its key or its name.
    Liveness(ConnId),
    /// The membership certificate ends.
    Certificate(ConnId),
    /// The observation, then one dial-back after the other.
    Discovery(ConnId),
    Probation(ConnId),
    Retest(ConnId),
    Request(ConnId, u32),
    Ticket(TicketId),
    /// A ticket stops delaying further introductions.
    Started(TicketId),
    /// A ticket is about to expire.
    Expiring(TicketId),
    /// A node with many tickets is pinged to measure its lag.
    Pace(ConnId),
    Review(ConnId, Review),
    /// A ticket should have led to a direct path by now.
    Retry(TicketId),
    /// More permits and room updates may be sent.
    Backlog(ConnId),
    /// The grace period after a node's last presence ends.
    Grace(Box<(ClusterName, NodeId)>),
    /// The nodes of an earlier broker have had their time to come back.
    Recovery(ClusterName),
    /// All members of an earlier broker have returned to their rooms, or have had the time to.
    RoomsComplete(ClusterName),
    /// A member's permits for peers that this broker has never seen need a review.
    UnknownPeers(ConnId),
    /// The next listings follow new rules.
    Listings(ClusterName),
    /// The next members are notified of a removal.
    Removals(ClusterName),
    /// The next members are checked for an outdated directory.
    Lagging(ClusterName),
    /// A lease may be over.
    Lease(Box<(ClusterName, LeaseName)>),
    /// Connect requests stop waiting for a node that was cut off.
    Return(Box<(ClusterName, NodeId)>),
    /// An ephemeral node has not come back.
    Forget(Box<(ClusterName, NodeId)>),
    /// An announcement ends, then its time stamp is forgotten.
    Announcement(Box<(ClusterName, NodeId)>),
}
