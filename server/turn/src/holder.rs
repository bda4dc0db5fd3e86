//! Identifies who holds an allocation: a node, or another client using operator-issued credentials.
//!
//! A node receives its credentials in the welcome message. The user part of these credentials is
//! `node:<presence>`, where `<presence>` is the ID of the node's session. Credentials for other
//! clients are never issued with this prefix ([`is_node_user`]), so nodes and other clients cannot
//! impersonate each other.

use meetpoint_proto::PresenceId;

use crate::credentials::TimeLimited;

/// The prefix of the user in a node's credentials. A presence has no colon.
const NODE_PREFIX: &str = "node:";

/// The holder of an allocation, which decides to whom it may relay inside the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Holder {
    /// A node, known by its presence.
    Node(PresenceId),
    /// A client with credentials from the operator.
    Other,
}

impl Holder {
    /// The holder for a user; `None` for a user that has the node prefix but names no presence.
    pub(crate) fn of(user: &str) -> Option<Self> {
        match user.strip_prefix(NODE_PREFIX) {
            Some(presence) => presence.parse().ok().map(Self::Node),
            None => Some(Self::Other),
        }
    }
}

/// The user to mint a node's credentials for.
#[must_use]
pub fn node_user(presence: &PresenceId) -> String {
    format!("{NODE_PREFIX}{presence}")
}

/// True for users that only a node's credentials may have.
#[must_use]
pub fn is_node_user(user: &str) -> bool {
    user.starts_with(NODE_PREFIX)
}

/// The presence that a username (`<expiry>:<user>`, as in [`crate::Output::Observed`]) names, if it is a node's.
#[must_use]
pub fn node_presence(username: &str) -> Option<PresenceId> {
    user_presence(TimeLimited::parse(username)?.user?)
}

/// The inverse of [`node_user`].
#[must_use]
pub fn user_presence(user: &str) -> Option<PresenceId> {
    match Holder::of(user)? {
        Holder::Node(presence) => Some(presence),
        Holder::Other => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_users_with_a_valid_node_prefix_are_nodes() {
        let presence = PresenceId::from_bytes([7; 16]);
        let check = |user: &str, holder: Option<Holder>, is_reserved: bool| {
            assert_eq!((Holder::of(user), is_node_user(user)), (holder, is_reserved), "{user}");
            let expected = holder.filter(|_| is_reserved).map(|_| presence);
            assert_eq!(node_presence(&format!("1800000000:{user}")), expected, "{user}");
        };
        check(&node_user(&presence), Some(Holder::Node(presence)), true);
        check(&presence.to_string(), Some(Holder::Other), false);
        check(&format!("x{}", node_user(&presence)), Some(Holder::Other), false);
        check("alice", Some(Holder::Other), false);
        check("node", Some(Holder::Other), false);
        check("node:", None, true);
        check("node:alice", None, true);
        check(&format!("{}x", node_user(&presence)), None, true);
        assert_eq!(node_presence(&node_user(&presence)), None, "without an expiry");
        assert_eq!(node_presence("1800000000"), None, "a bare timestamp");
    }
}
