//! The argument type that selects a peer.

use meetpoint_proto::NodeId;
use meetpoint_proto::name::folded_name;

use super::event::Peer;

/// Identifies a peer by name or by ID.
///
/// You rarely need to use this type directly. Methods such as [`Node::connect`] accept anything
/// that converts into it: a string that contains a name or an ID, a [`NodeId`], or a reference to a
/// [`Peer`] or a [`RoomMember`].
///
/// # Examples
///
/// ```no_run
/// # async fn example(node: meetpoint::Node) -> Result<(), Box<dyn std::error::Error>> {
/// let by_name = node.connect("bob").await?;
/// let by_id = node.connect(by_name.peer()).await?;
/// # Ok(())
/// # }
/// ```
///
/// [`Node::connect`]: crate::Node::connect
/// [`RoomMember`]: crate::RoomMember
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerRef(pub(crate) String);

impl From<&str> for PeerRef {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl From<String> for PeerRef {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&String> for PeerRef {
    fn from(text: &String) -> Self {
        Self(text.clone())
    }
}

impl From<NodeId> for PeerRef {
    fn from(id: NodeId) -> Self {
        Self(id.to_string())
    }
}

impl From<&Peer> for PeerRef {
    fn from(peer: &Peer) -> Self {
        peer.id.into()
    }
}

/// A name or an ID in a canonical form, for use as the key of a map.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum PeerKey {
    Id(NodeId),
    Name(String),
}

impl PeerKey {
    /// Text that is a valid ID never matches a name, so that no node can impersonate another.
    pub(crate) fn parse(name_or_id: &str) -> Self {
        name_or_id.parse().map_or_else(|_| Self::Name(folded_name(name_or_id)), Self::Id)
    }

    /// Returns the two keys that refer to a node.
    pub(crate) fn both(id: NodeId, name: &str) -> [Self; 2] {
        [Self::Id(id), Self::Name(folded_name(name))]
    }
}
