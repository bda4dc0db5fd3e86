//! Server-verified node attributes, and the permissions that apply between two nodes.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::pattern::matches;
use super::{Allowed, InvalidName, check_tag};
use crate::wire::Pass;

/// The longest owner: the limit of a subject in OIDC.
pub const MAX_OWNER_BYTES: usize = 255;
/// The most tags of a node.
pub const MAX_TAGS: usize = 64;
/// The maximum total length of a node's tags. JSON escaping can double it, and the result must fit
/// into one frame together with the largest permit.
const MAX_TOTAL_TAG_BYTES: usize = 4_096;
/// The longest pass.
pub const MAX_PASS_BYTES: usize = 16_384;
/// The most rooms that a pass names.
pub const MAX_PASS_ROOMS: usize = 32;

/// A node's owner and tags. They come from its pass, its join token or the operator, never from the node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Attributes {
    /// The user to whom the node belongs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The node's tags.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
}

/// Why attributes are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum AttributesError {
    /// The owner is empty or too long, or has a control character.
    #[error("invalid owner: must be 1 to {MAX_OWNER_BYTES} bytes long and contain no control characters")]
    Owner,
    /// A tag is invalid.
    #[error("invalid tags: {0}")]
    Tag(#[from] InvalidName),
    /// There are too many tags, or they are too long in total.
    #[error(
        "too many tags: {count} with {bytes} bytes in total (limit {MAX_TAGS} tags and {MAX_TOTAL_TAG_BYTES} bytes)"
    )]
    Tags {
        /// The number of distinct tags.
        count: usize,
        /// Their total length.
        bytes: usize,
    },
}

impl Attributes {
    /// Checks the bounds, and sorts the tags.
    ///
    /// # Errors
    /// [`AttributesError`]
    pub fn new(owner: Option<String>, mut tags: Vec<String>) -> Result<Self, AttributesError> {
        if owner.as_ref().is_some_and(|owner| {
            !(1..=MAX_OWNER_BYTES).contains(&owner.len()) || owner.contains(char::is_control)
        }) {
            return Err(AttributesError::Owner);
        }

        tags.iter().try_for_each(|tag| check_tag(tag))?;
        tags.sort();
        tags.dedup();

        let bytes = tags.iter().map(String::len).sum();
        if tags.len() > MAX_TAGS || bytes > MAX_TOTAL_TAG_BYTES {
            return Err(AttributesError::Tags { count: tags.len(), bytes });
        }
        Ok(Self { owner, tags })
    }

    /// Whether there is neither an owner nor a tag.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.owner.is_none() && self.tags.is_empty()
    }
}

/// What a verified pass grants besides [`Attributes`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassTerms {
    /// The rooms that the node may enter. See [`check_room_pattern`](super::check_room_pattern).
    pub rooms: Vec<String>,
    /// The end of the pass, in seconds since 1970.
    pub until_unix_s: u64,
    /// The `iat` claim, if the pass has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issued_unix_s: Option<u64>,
    /// The pass itself, if its issuer allows the server to show it to other nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_peers: Option<Pass>,
}

impl PassTerms {
    /// Whether the pass names this room.
    #[must_use]
    pub fn has_room(&self, room: &str) -> bool {
        self.rooms.iter().any(|pattern| matches(pattern, room))
    }
}

/// What a node and one peer may do at each other. The default allows nothing, and ends their path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Permit {
    /// The peer's owner and tags.
    #[serde(skip_serializing_if = "Attributes::is_empty")]
    pub peer: Attributes,
    /// What the peer may do at this node.
    #[serde(skip_serializing_if = "Allowed::is_empty")]
    pub inbound: Allowed,
    /// What this node may do at the peer.
    #[serde(skip_serializing_if = "Allowed::is_empty")]
    pub outbound: Allowed,
    /// The peer's pass, if it is marked for verification by peers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pass: Option<Pass>,
}

impl Permit {
    /// The permit in a cluster without rules.
    #[must_use]
    pub fn unlimited(peer: Attributes) -> Self {
        Self { peer, inbound: Allowed::all(), outbound: Allowed::all(), pass: None }
    }

    /// Whether nothing is allowed in either direction.
    #[must_use]
    pub const fn is_denial(&self) -> bool {
        self.inbound.is_empty() && self.outbound.is_empty()
    }
}
