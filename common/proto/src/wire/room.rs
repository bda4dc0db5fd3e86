//! Control messages for rooms. A room is a named group of nodes, and everyone in it is notified
//! when a node enters or leaves.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Pass, Refusal};
use crate::access::Attributes;
use crate::id::NodeId;

/// The most members of a room.
pub const MAX_ROOM_MEMBERS: usize = 1_000;
/// The most rooms that one node is in.
pub const MAX_ROOMS_PER_NODE: usize = 32;
/// How long disconnected members may take to return. It exceeds their longest default backoff.
pub const ROOM_RETURN_TIMEOUT: Duration = Duration::from_secs(40);

/// Records the removals that preceded a node's entry into a room. Any later removal ends the stay,
/// even if the node has renewed its pass since.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoomStay {
    /// When the node was last removed from the room, or 0.
    pub removed_unix_s: u64,
    /// When the room was last closed, or 0.
    pub closed_unix_s: u64,
    /// Proves that the node has been in the room, and may therefore read a moderator's reason. It
    /// also preserves the node's [order](RoomMember::order).
    pub proof: [u8; 16],
}

/// The details of a successful entry into a room.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoomReceipt {
    /// The value to send when re-entering automatically.
    pub stay: RoomStay,
    /// The disconnected members that may still return, or `None` if any member may.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaited: Option<Vec<NodeId>>,
    /// How much longer to wait for those members.
    pub wait_ms: u64,
    /// The node's own [order](RoomMember::order).
    pub order: u64,
    /// Members of an earlier server may be missing. Another receipt follows when the list is complete.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
}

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
    /// The member's pass, if it is marked for verification by peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pass: Option<Pass>,
    /// Identifies the member's stay, and is higher for later entries. It is 0 from older servers.
    #[serde(default)]
    pub order: u64,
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
