//! Access control within a cluster.
//!
//! The server vouches for each node's [`Attributes`] and evaluates the operator's [`Rules`] against
//! them. The result for a pair of nodes is a [`Permit`], which lists the actions they may perform
//! on each other.
//!
//! Only servers evaluate rules. Nodes never receive them, because the rules would reveal the names
//! and owners of unrelated nodes. Instead, a node receives and enforces one permit per peer.

mod action;
mod attributes;
mod comments;
mod document;
mod names;
mod pattern;
mod pattern_index;
mod rule_set;
mod rules;
mod selector;
#[cfg(test)]
mod tests;

pub use action::{Action, Allowed, CLUSTER_OPERATIONS};
pub use attributes::{
    Attributes, AttributesError, MAX_OWNER_BYTES, MAX_PASS_BYTES, MAX_PASS_ROOMS, MAX_TAGS, PassTerms, Permit,
};
pub use comments::strip_comments;
pub use document::{Document, DocumentError, MAX_RULES, Rule, Test, TestNode};
pub use names::{
    InvalidName, MAX_ROOM_NAME_BYTES, MAX_TAG_BYTES, check_room_name, check_room_pattern, check_tag,
};
pub use rules::{Matches, Rules, Subject};
pub use selector::Selector;
