//! Read-only views of the broker's state, for display to operators.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::directory::Announcement;
use meetpoint_proto::wire::{CandidateKind, MemberWork, Offer, TicketOutcome};
use meetpoint_proto::{
    ClusterName, Code, Evidence, NatBehavior, NetworkClass, NodeId, NodeName, PresenceId, Reachability,
};

/// An introduction of two nodes. In each pair of values the node that asked comes first.
#[derive(Debug, Clone)]
pub struct PairAttempt {
    /// The time since the introduction.
    pub ago: Duration,
    /// The nodes.
    pub nodes: [NodeId; 2],
    /// The nodes' classes at that time.
    pub classes: [Option<NetworkClass>; 2],
    /// The behavior of both sides' NATs, as they reported it then.
    pub behaviors: [Option<NatBehavior>; 2],
    /// The kinds of candidates that the other node got of each.
    pub offered: [Vec<CandidateKind>; 2],
    /// How the ticket ended, as each node says, if it said so in time.
    pub said: [Option<TicketOutcome>; 2],
    /// The ticket has ended.
    pub over: bool,
}

/// How two present members are connected, as they last said.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathView {
    /// The nodes; the lower id first.
    pub nodes: [NodeId; 2],
    /// The outcome of the nodes' last ticket.
    pub outcome: TicketOutcome,
    /// The round trip that was measured then.
    pub rtt: Option<Duration>,
    /// The time since the report.
    pub ago: Duration,
}

/// The state of a member of the cluster layer, as other members report it. Later variants are worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberState {
    /// The member answers.
    Alive,
    /// The member does not answer, and may be dead.
    Suspect,
    /// The member is on the other side of a partition.
    Parted,
    /// The member has not answered for too long.
    Dead,
}

impl MemberState {
    /// All states, from best to worst.
    pub const ALL: [Self; 4] = [Self::Alive, Self::Suspect, Self::Parted, Self::Dead];

    /// The state's name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
            Self::Parted => "parted",
            Self::Dead => "dead",
        }
    }
}

/// A member of the cluster layer, as the other members see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberView {
    /// The node.
    pub node: NodeId,
    /// The node's name; `None` if this server has not seen the node, or not lately.
    pub name: Option<NodeName>,
    /// The member's state, as most of the others report it.
    pub state: MemberState,
    /// The number of members that report this state.
    pub reported_by: usize,
    /// The number of other members that report at all.
    pub reporters: usize,
    /// The node's side of a partition; the largest side is 1. `None` if there is no partition, or if the node does not report.
    pub side: Option<usize>,
    /// The member's work for the others, as it reports it.
    pub work: Option<MemberWork>,
}

/// A present member.
#[derive(Debug, Clone)]
pub struct PresenceView {
    /// The id of its presence.
    pub id: PresenceId,
    /// The node's cluster.
    pub cluster: ClusterName,
    /// The node.
    pub node: NodeId,
    /// The node's name.
    pub name: NodeName,
    /// The source address of its control connection.
    pub source: SocketAddr,
    /// Whether its control channel uses long polling.
    pub polls: bool,
    /// Whether the node is a page.
    pub is_page: bool,
    /// The origin of the website, if a browser has opened the connection.
    pub origin: Option<String>,
    /// The node's class; `None` until that is determined.
    pub class: Option<(NetworkClass, Evidence)>,
    /// Whether the node can only be relayed.
    pub relayed: bool,
    /// How peers outside the node's private network reach it; `None` until it is classified.
    pub reachability: Option<Reachability>,
    /// Whether the node breaks the rules at present. It is rejected unless that changes.
    pub on_probation: bool,
    /// The node's observed addresses, the newest first.
    pub observed: Vec<SocketAddr>,
    /// The node claims a public IPv6 address.
    pub has_ipv6: bool,
    /// Whether the node has reported no address of its own, because it uses only the relay.
    pub is_relay_only: bool,
    /// The behavior of the node's NAT, as it reports it.
    pub behavior: Option<NatBehavior>,
    /// The smoothed round trip of the control channel.
    pub rtt: Option<Duration>,
    /// The services that the node offers to others, and their users, as it reports them.
    pub offers: Arc<[Offer]>,
    /// When the node joined.
    pub since: Instant,
}

/// What the admission rules would decide on a present member if its cluster had another effective network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    /// The node's name.
    pub name: NodeName,
    /// Why the node would be rejected; `None` if it would be admitted, or checked by STUN.
    pub rejection: Option<Code>,
}

/// A node that was refused and has not joined since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedView {
    /// The node.
    pub node: NodeId,
    /// The name that the node asked for.
    pub name: NodeName,
    /// Whether the node has said that its key ends with its process.
    pub ephemeral: bool,
    /// The reason.
    pub code: Code,
    /// The particulars, if any.
    pub detail: Option<String>,
    /// The node's source address.
    pub source: IpAddr,
    /// When the node was first refused for this reason.
    pub since: Instant,
    /// When the node was last refused.
    pub last: Instant,
}

/// A node that is present, by a control connection or by its announcements.
#[derive(Debug, Clone)]
pub struct PeerView {
    /// The node.
    pub node: NodeId,
    /// The node's name.
    pub name: NodeName,
    /// The node's source address.
    pub source: IpAddr,
    /// Whether the node has a control connection, so that others can be introduced to it.
    pub is_connected: bool,
    /// The smoothed round trip of the control channel.
    pub rtt: Option<Duration>,
    /// The start of the node's presence.
    pub since: Instant,
    /// When the node was last heard from.
    pub heard: Instant,
    /// The node's announcement of itself, if there is one.
    pub said: Option<Arc<Announcement>>,
}

impl PeerView {
    /// The region that the node has announced.
    #[must_use]
    pub fn region(&self) -> Option<&str> {
        self.said.as_ref()?.region.as_deref()
    }
}

/// The present nodes of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Census {
    /// The number of present nodes.
    pub present: usize,
    /// The number of nodes in each region, counting only nodes that announce one.
    pub regions: BTreeMap<String, usize>,
    /// The present nodes that announce no region.
    pub without_region: BTreeSet<NodeId>,
}

/// Why a node can't announce itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotAnnounced {
    /// The node would be refused as a member too.
    Refused(Code),
    /// The node has signed a later message already.
    Stale,
    /// Too many nodes of the cluster have announced themselves.
    Full,
}
