//! Who may do what in a cluster: attested [`Attributes`], the operator's [`Rules`], and the [`Permit`] for a pair of nodes.
//!
//! Only servers evaluate rules. A node gets a permit for each peer and enforces that, because a copy of the rules would tell it the names
//! and owners of strangers.

mod action;
mod attributes;
mod document;
mod rule_set;
mod rules;
mod selector;
#[cfg(test)]
mod tests;

pub use action::{Action, Allowed, CLUSTER_OPERATIONS};
pub use attributes::{
    Attributes, AttributesError, MAX_OWNER_BYTES, MAX_PASS_BYTES, MAX_PASS_ROOMS, MAX_TAGS, PassTerms, Permit,
};
pub use document::{Document, DocumentError, MAX_RULES, Rule, Test, TestNode};
pub use rules::{Matches, Rules, Subject};
pub use selector::Selector;
