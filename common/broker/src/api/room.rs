//! Types for managing rooms.

use meetpoint_proto::NodeId;

/// Identifies a [`RoomBan`] within a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoomBanKey {
    /// The room's name.
    pub room: String,
    /// The nodes that the ban applies to.
    pub target: BanTarget,
}

/// The nodes that a [`RoomBan`] applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum BanTarget {
    /// All nodes, because the room was closed.
    Everyone,
    /// A member that was removed.
    Node(NodeId),
    /// The owner of a removed member, who may hold passes for other keys. The owner's nodes that
    /// are already in the room may stay.
    Owner(String),
}

/// Prevents nodes from entering a room with a pass that was issued before a removal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomBan {
    /// Passes that were issued in this second or earlier are rejected.
    pub cutoff_unix_s: u64,
    /// Passes without an issue time are rejected until this time.
    pub until_unix_s: u64,
    /// The moderator's reason.
    pub reason: Option<String>,
}

/// Describes the nodes that a removal would affect.
#[derive(Debug, Default)]
pub struct RemovalPreview {
    /// The number of these nodes that are currently in the room.
    pub member_count: usize,
    /// The owner, if a single node is removed.
    pub owner: Option<String>,
    /// The issue and expiration time of each node's pass, in seconds since the Unix epoch.
    pub pass_times: Vec<(Option<u64>, u64)>,
    /// The number of bans that the cluster already has.
    pub ban_count: usize,
}

/// A node entered or left a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomChange {
    /// The room's name.
    pub room: String,
    /// The node.
    pub node: NodeId,
    /// The node's owner.
    pub owner: Option<String>,
    /// Why the node left, or `None` if it entered.
    pub departure: Option<Departure>,
    /// The number of members after the change.
    pub member_count: usize,
}

/// The reason why a node is no longer in a room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    /// The node left the room voluntarily.
    Left,
    /// The node's session closed.
    Disconnected,
    /// The node lost its permission, or its request to update its metadata was rejected.
    Denied,
    /// A moderator removed the node.
    Removed,
    /// A moderator closed the room.
    Closed,
}

impl Departure {
    /// All reasons.
    pub const ALL: [Self; 5] = [Self::Left, Self::Disconnected, Self::Denied, Self::Removed, Self::Closed];

    /// Returns the stable keyword that is used in events and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Left => "left",
            Self::Disconnected => "disconnected",
            Self::Denied => "denied",
            Self::Removed => "removed",
            Self::Closed => "closed",
        }
    }
}
