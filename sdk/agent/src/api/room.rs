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
    /// A member has left.
    Left(NodeId),
    /// A member that has left will not return by reconnecting.
    StayEnded(NodeId),
    /// The node may not enter, or not stay. Nothing follows.
    Refused(Refusal),
}
