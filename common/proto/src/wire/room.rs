//! Control messages for rooms. A room is a named group of nodes, and everyone in it is notified
//! when a node enters or leaves.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Refusal;
use crate::access::Attributes;
use crate::id::NodeId;

/// The most members of a room.
pub const MAX_ROOM_MEMBERS: usize = 1_000;
/// The most rooms that one node is in.
pub const MAX_ROOMS_PER_NODE: usize = 32;

/// A node in a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomMember {
    /// The node's key.
    pub id: NodeId,
    /// The node's name.
    pub name: String,
    /// Its attested owner and tags.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// Its own description, within the bounds of [`Profile::metadata`](super::Profile::metadata).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// The server's news about a room, in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RoomUpdate {
    /// These other nodes are in the room, or their description has changed.
    Joined(Vec<RoomMember>),
    /// The node has entered the room, and has been sent all members.
    Entered,
    /// Confirms the node's own leave. Later updates concern its next stay.
    Exited,
    /// Another node has left.
    Left(NodeId),
    /// The node may not enter the room, or not stay.
    Refused(Refusal),
}
