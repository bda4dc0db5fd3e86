//! Room events reported to the application.

use meetpoint_proto::NodeId;
use meetpoint_proto::wire::{Refusal, RoomMember};

/// A change of a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoomNews {
    /// Another node is in the room, or its description has changed.
    Joined(Box<RoomMember>),
    /// The node has entered, and all members have been reported. Told once.
    Entered,
    /// The node's own order, or the completeness of the list of members, has changed. Initially,
    /// they are 0 and `true`.
    Listed {
        /// The position of this node in the order of entry.
        order: u64,
        /// Whether the node is connected, and the server knows all members.
        is_complete: bool,
    },
    /// A member has left, but may return by reconnecting.
    Left(NodeId),
    /// A member has left for good, or has entered anew. It may have been reported as `Left` before.
    StayEnded(NodeId),
    /// The node may not enter, or not stay. Nothing follows.
    Refused(Refusal),
}
